//! The clusters that a hub knows, and their logins. A login is read from the hub for each
//! connection and stays in memory. Like any foreign kubeconfig, it can't name this machine's files,
//! programs or a proxy.

use std::collections::BTreeMap;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use futures::future::BoxFuture;
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::api::Query;
use crate::client::Cluster;
use crate::connect::access::ApiAccess;
use crate::connect::error::ConnectError;
use crate::connect::hive;
use crate::connect::hub_login::{HubInventory, HubLogin};
use crate::connect::kubeconfig::{Connection, Kubeconfig};
use crate::connect::plugin::Interactivity;
use crate::settings::Settings;
use crate::transport::{ApiResponse, ApiTransport, Projection};
use crate::views::{ApiResource, ListPage};

const MANAGED_CLUSTERS: ApiResource<'static> =
    ApiResource { api_version: "cluster.open-cluster-management.io/v1", plural: "managedclusters" };
const CLUSTER_DEPLOYMENTS: ApiResource<'static> =
    ApiResource { api_version: "hive.openshift.io/v1", plural: "clusterdeployments" };
/// Newest first; a hub serves at least one of them.
const CAPI_CLUSTERS: [ApiResource<'static>; 2] = [
    ApiResource { api_version: "cluster.x-k8s.io/v1beta2", plural: "clusters" },
    ApiResource { api_version: "cluster.x-k8s.io/v1beta1", plural: "clusters" },
];
const SECRETS: ApiResource<'static> = ApiResource { api_version: "v1", plural: "secrets" };

/// A cluster in a hub's list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HubEntry {
    pub login: HubLogin,
    /// The OpenShift cluster id, if the hub knows it.
    pub id: Option<String>,
    pub labels: BTreeMap<String, String>,
    /// Why the hub thinks that it can't be used now.
    pub obstacle: Option<String>,
}

impl HubInventory {
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Acm { .. } => "ManagedCluster",
            Self::Hive => "ClusterDeployment",
            Self::ClusterApi => "Cluster",
        }
    }

    fn resources(&self) -> &'static [ApiResource<'static>] {
        match self {
            Self::Acm { .. } => &[MANAGED_CLUSTERS],
            Self::Hive => &[CLUSTER_DEPLOYMENTS],
            Self::ClusterApi => &CAPI_CLUSTERS,
        }
    }

    fn entry(&self, object: &Value) -> HubEntry {
        let metadata = &object["metadata"];
        let name = metadata["name"].as_str().unwrap_or_default();
        let mut claims = object["status"]["clusterClaims"].as_array().into_iter().flatten();
        let id = match claims.find(|claim| claim["name"] == "id.openshift.io") {
            Some(claim) => &claim["value"],
            None => &object["spec"]["clusterMetadata"]["clusterID"],
        };
        HubEntry {
            id: id.as_str().map(str::to_owned),
            login: HubLogin {
                inventory: self.clone(),
                // A ManagedCluster has a namespace of its own name.
                namespace: metadata["namespace"].as_str().unwrap_or(name).to_owned(),
                name: name.to_owned(),
            },
            labels: BTreeMap::deserialize(&metadata["labels"]).unwrap_or_default(),
            obstacle: self.obstacle(object).map(str::to_owned),
        }
    }

    fn obstacle(&self, object: &Value) -> Option<&'static str> {
        let has = |kind: &str, status: &str| {
            let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
            conditions.any(|one| one["type"] == kind && one["status"] == status)
        };
        let spec = &object["spec"];
        match self {
            _ if object["metadata"]["deletionTimestamp"].is_string() => Some("being deleted"),
            Self::Acm { .. } if spec["hubAcceptsClient"] != true => Some("not accepted"),
            Self::Acm { .. } if !has("ManagedClusterConditionAvailable", "True") => {
                Some("not available")
            }
            Self::Hive if spec["installed"] != true => Some("not installed"),
            Self::Hive if spec["powerState"] == "Hibernating" || has("Hibernating", "True") => {
                Some("hibernating")
            }
            Self::Hive if has("Unreachable", "True") => Some("unreachable"),
            Self::ClusterApi if object["status"]["phase"] != "Provisioned" => {
                Some("not provisioned")
            }
            Self::Acm { .. } | Self::Hive | Self::ClusterApi => None,
        }
    }
}

impl fmt::Display for HubLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.inventory.kind();
        match self.inventory {
            HubInventory::Acm { .. } => write!(f, "{kind} {}", self.name),
            HubInventory::Hive | HubInventory::ClusterApi => {
                write!(f, "{kind} {}/{}", self.namespace, self.name)
            }
        }
    }
}

impl HubLogin {
    /// Boxed, because a request to the hub may itself renew a login.
    pub(super) fn read<'a>(
        &'a self,
        hub: &'a Connection,
        settings: Settings,
        attendance: Interactivity,
    ) -> BoxFuture<'a, Result<ApiAccess, ConnectError>> {
        Box::pin(async move {
            let hub = Cluster::open(hub, hub.access()?, None, settings, attendance).await?;
            let (kubeconfig, deployment) = self.kubeconfig(&hub).await?;
            // A parser's message could quote the credentials.
            let invalid = |_| self.missing("its address, certificates or kubeconfig are invalid");
            let mut target = Kubeconfig::foreign(&kubeconfig).map_err(invalid)?;
            if let Some(deployment) = deployment {
                hive::redirect(&mut target.cluster, &deployment)
                    .map_err(|why| self.missing(why))?;
            }
            let access = ApiAccess::to(target).map_err(invalid)?;
            if !access.verifies_server() {
                return Err(self.missing("its address does not start with https://"));
            }
            Ok(access)
        })
    }

    /// With the ClusterDeployment, if it is Hive's.
    async fn kubeconfig(&self, hub: &Cluster) -> Result<(Vec<u8>, Option<Value>), ConnectError> {
        let namespace = Some(self.namespace.as_str());
        match &self.inventory {
            HubInventory::Acm { account } => {
                let cluster = self.get(hub, MANAGED_CLUSTERS, None, &self.name).await?;
                let config = &cluster["spec"]["managedClusterClientConfigs"][0];
                if !config["url"].is_string() {
                    return Err(self.missing("it has no API address"));
                }
                let token = self.secret(hub, account, "token").await?;
                let token = String::from_utf8_lossy(&token);
                Ok((token_kubeconfig(config, &token), None))
            }
            HubInventory::Hive => {
                let deployment = self.get(hub, CLUSTER_DEPLOYMENTS, namespace, &self.name);
                let deployment = deployment.await?;
                let reference = &deployment["spec"]["clusterMetadata"]["adminKubeconfigSecretRef"];
                let secret = reference["name"].as_str().filter(|name| !name.is_empty());
                let secret = secret.ok_or_else(|| self.missing("it names no admin kubeconfig"))?;
                let kubeconfig = self.secret(hub, secret, "kubeconfig").await?;
                Ok((kubeconfig, Some(deployment)))
            }
            HubInventory::ClusterApi => {
                let secret = format!("{}-kubeconfig", self.name);
                Ok((self.secret(hub, &secret, "value").await?, None))
            }
        }
    }

    async fn secret(&self, hub: &Cluster, name: &str, key: &str) -> Result<Vec<u8>, ConnectError> {
        let secret = self.get(hub, SECRETS, Some(&self.namespace), name).await?;
        let encoded = secret["data"][key].as_str().filter(|text| !text.is_empty());
        encoded
            .and_then(|text| BASE64.decode(text).ok())
            .ok_or_else(|| self.missing(&format!("Secret {name} has no key {key}")))
    }

    async fn get(
        &self,
        hub: &Cluster,
        resource: ApiResource<'_>,
        namespace: Option<&str>,
        name: &str,
    ) -> Result<Value, ConnectError> {
        let response = hub.send_get(resource, namespace, name, Projection::Full);
        let found = response.await.and_then(|response| {
            let parsed = response.map(|response| response.parse(str::parse));
            parsed.transpose()
        });
        found
            .map_err(|error| ConnectError::from_call(error, &hub.transport.address))?
            .ok_or_else(|| self.missing(&format!("{}/{name} does not exist", resource.plural)))
    }

    fn missing(&self, cause: &str) -> ConnectError {
        ConnectError::NoHubLogin { cluster: self.to_string(), cause: cause.to_owned() }
    }
}

/// `config` is one of a ManagedCluster's client configs.
fn token_kubeconfig(config: &Value, token: &str) -> Vec<u8> {
    let cluster =
        json!({"server": config["url"], "certificate-authority-data": config["caBundle"]});
    let kubeconfig = json!({
        "clusters": [{"name": "it", "cluster": cluster}],
        "users": [{"name": "it", "user": {"token": token}}],
        "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
        "current-context": "it",
    });
    kubeconfig.to_string().into_bytes()
}

impl Cluster {
    /// Connects to a cluster with the login that `hub` keeps for it.
    pub async fn connect_through(
        hub: &Connection,
        login: &HubLogin,
        settings: Settings,
    ) -> Result<Self, ConnectError> {
        let attendance = Interactivity::Attended;
        let access = login.read(hub, settings.clone(), attendance).await?;
        Self::open(hub, access, Some(login), settings, attendance).await
    }

    /// With `login`, `connection` leads to the hub, and `access` to the cluster.
    pub(super) async fn open(
        connection: &Connection,
        access: ApiAccess,
        login: Option<&HubLogin>,
        settings: Settings,
        attendance: Interactivity,
    ) -> Result<Self, ConnectError> {
        let address = access.server();
        let proxy = access.proxy.clone();
        let client = access.client(attendance).await?;
        let mut transport = ApiTransport::new(Some(connection.clone()), client, settings.clock);
        transport.address = address;
        transport.proxy = proxy;
        transport.silence_limit = settings.silence_limit;
        transport.hub_login = login.cloned();
        Self::over(transport, settings.external, settings.cloud).await
    }

    /// The clusters that this hub lists; `None` if it does not serve their kind.
    pub async fn hub_entries(
        &self,
        inventory: &HubInventory,
        query: &Query,
    ) -> Result<Option<Vec<HubEntry>>, ConnectError> {
        for resource in inventory.resources() {
            let mut entries = Vec::new();
            let mut on_page = |response: &ApiResponse| {
                let page: ListPage<Value> = response.parse(|text| serde_json::from_str(text))?;
                Ok(page.hand_over(|object| entries.push(inventory.entry(&object))))
            };
            let listed = self.send_list(*resource, query, Projection::Full, &mut on_page);
            match listed.await {
                Ok(()) => return Ok(Some(entries)),
                Err(error) if error.is_not_found() => {}
                Err(error) => return Err(ConnectError::from_call(error, &self.transport.address)),
            }
        }
        Ok(None)
    }
}
