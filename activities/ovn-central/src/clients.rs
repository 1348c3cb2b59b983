//! Workloads configured with the database addresses, and restarts for those that need one.

mod leaders;
mod pods;
mod rollout;
mod workload;

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::shell::quote;
use windlass_cluster::views::{DaemonSet, Deployment, PodTemplate, View as _};
use windlass_cluster::{Cluster, Patch, Query, retry_on_conflict};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::lasting::LastingWrite;
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::{Permission, within};
use windlass_engine::{ActivityContext, ActivityError};

use crate::observe::{PAUSE, POLLS};
use crate::placement::required_label;
use crate::rbac::{PATCH_DEPLOYMENT, READ_CENTRAL, READ_DEPLOYMENT, READ_SET};
use crate::template::{AddressVariable, describe_change};
use crate::{ExactRequests, NAMESPACE, OvnNamespace};

use leaders::DatabaseOutage;
pub use pods::{ListStalePods, OvsPod, OvsPodRestarted, RestartOvsPod};
pub use rollout::{AwaitClient, ClientRolledOut};
use workload::ClientWorkload;

/// The variable that lists the addresses.
const OVN_DB_IPS: &str = "OVN_DB_IPS";

/// Update order: ovs-ovn, which programs each node's datapath, then the controller. The rest can
/// wait.
const FIRST: [&str; 2] = ["ovs-ovn", CONTROLLER];
const CONTROLLER: &str = "kube-ovn-controller";

/// A workload configured with the database addresses.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OvnClient {
    pub kind: ClientKind,
    /// For example `ovs-ovn`, `kube-ovn-controller`, `ovs-ovn-dpdk`, `ovn-ic-controller`.
    pub name: String,
    /// The container that has the variable.
    pub container: String,
    /// The configured addresses.
    pub addresses: Vec<IpAddr>,
    /// Whether the strategy is `OnDelete`, so pods must be deleted to pick up a change.
    pub on_delete: bool,
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub namespace: OvnNamespace,
    /// Whether it runs one replica on each member's node, as the install script's controller does;
    /// its replicas then follow the members.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub per_member: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum ClientKind {
    Deployment,
    DaemonSet,
}

impl OvnClient {
    /// Its addresses, and the command that gives it those of the `members`.
    pub fn correction(&self, members: &[IpAddr]) -> String {
        let kind = match self.kind {
            ClientKind::Deployment => "deployment",
            ClientKind::DaemonSet => "daemonset",
        };
        format!(
            "{0} has {1}: run `kubectl set env -n {2} {kind}/{0} -c {3} {OVN_DB_IPS}={4}`",
            self.name,
            crate::list(&self.addresses),
            self.namespace,
            self.container,
            crate::list(members)
        )
    }

    /// Says what becomes of a pod with old addresses on a node that is not ready, for that `cause`.
    fn describe_left_pod(&self, pod: &str, cause: &str) -> String {
        let next = if self.on_delete {
            let pod = quote(pod);
            format!("run `kubectl delete pod -n {} {pod}`", self.namespace)
        } else {
            "Kubernetes replaces it".to_owned()
        };
        format!(
            "{cause}, so pod {pod} keeps the old database addresses; when the node is back, {next}"
        )
    }
}

/// Lists the workloads that carry `OVN_DB_IPS`: ovs-ovn first, then the controller, then whatever
/// else does.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListClients {
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub namespace: OvnNamespace,
}

impl ClusterActivity for ListClients {
    card!("list-database-clients", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Vec<OvnClient>;

    fn summary(&self) -> String {
        "list the workloads that have the addresses of the databases".to_owned()
    }

    fn assumed(&self) -> Option<Vec<OvnClient>> {
        None
    }

    fn permissions() -> Vec<Permission> {
        vec![
            within(NAMESPACE, "list", "apps", "deployments"),
            within(NAMESPACE, "list", "apps", "daemonsets"),
        ]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<OvnClient>, ActivityError> {
        let query = Query { namespace: Some(self.namespace.to_string()), ..Query::default() };
        let sets: Vec<DaemonSet> = cx.world().list(&query).await?;
        let deployments: Vec<Deployment> = cx.world().list(&query).await?;
        let sets = sets.iter().map(|set| {
            let on_delete = set.spec.update_strategy.kind == "OnDelete";
            clients(
                &self.namespace,
                ClientKind::DaemonSet,
                set.name(),
                &set.spec.template,
                on_delete,
            )
        });
        let deployments = deployments.iter().map(|one| {
            let found = clients(
                &self.namespace,
                ClientKind::Deployment,
                one.name(),
                &one.spec.template,
                false,
            )?;
            Ok(found
                .into_iter()
                .map(|client| OvnClient { per_member: runs_per_member(one, &client), ..client })
                .collect())
        });
        let mut found = sets.chain(deployments).collect::<Result<Vec<_>, _>>()?.concat();
        let place =
            |name: &str| FIRST.iter().position(|first| *first == name).unwrap_or(FIRST.len());
        found.sort_by(|a, b| {
            (place(&a.name), &a.name, a.kind).cmp(&(place(&b.name), &b.name, b.kind))
        });
        Ok(found)
    }
}

const PATCH_SET: Permission = within(NAMESPACE, "patch", "apps", "daemonsets");

/// A workload's containers with configured addresses. An empty address list means they use the
/// Services.
fn clients(
    namespace: &OvnNamespace,
    kind: ClientKind,
    name: &str,
    template: &PodTemplate,
    on_delete: bool,
) -> Result<Vec<OvnClient>, ActivityError> {
    let mut variables = Vec::new();
    for container in template
        .spec
        .containers
        .iter()
        .filter(|one| one.env.iter().any(|variable| variable.name == OVN_DB_IPS))
    {
        let read = AddressVariable::read(&template.spec, &container.name, OVN_DB_IPS)
            .map_err(|why| unreadable(name, &why))?;
        let name = name.to_owned();
        let container = container.name.clone();
        variables.push(OvnClient {
            kind,
            name,
            container,
            addresses: read.addresses,
            on_delete,
            namespace: namespace.clone(),
            per_member: false,
        });
    }
    variables.retain(|client| !client.addresses.is_empty());
    Ok(variables)
}

/// With more replicas than labelled nodes, such a controller's rollout never completes.
fn runs_per_member(deployment: &Deployment, client: &OvnClient) -> bool {
    let replicas = deployment.spec.replicas.and_then(|replicas| usize::try_from(replicas).ok());
    client.name == CONTROLLER
        && replicas == Some(client.addresses.len())
        && required_label(&deployment.spec.template.spec).is_some()
}

fn unreadable(name: &str, why: &str) -> ActivityError {
    let message =
        format!("the database addresses of {name} can't be read: {why}; check it, then plan again");
    ActivityError::permanent("addresses-unreadable", message)
}

/// Sets a workload's database addresses. Refuses if it has neither the old nor the new ones.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SetDatabaseAddresses {
    /// The workload before the change.
    pub client: OvnClient,
    /// The desired addresses.
    pub addresses: Vec<IpAddr>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AddressesSet {
    pub already: bool,
}

impl SetDatabaseAddresses {
    fn patch(&self, mut operations: Vec<Value>) -> Patch {
        if self.client.per_member {
            operations.push(
                json!({"op": "replace", "path": "/spec/replicas", "value": self.addresses.len()}),
            );
        }
        Patch::Json(Value::Array(operations))
    }
}

impl ClusterActivity for SetDatabaseAddresses {
    card!("set-database-addresses", Guarded, TwoWay);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = AddressesSet;

    fn summary(&self) -> String {
        let scale = if self.client.per_member {
            format!(", with {} replicas", self.addresses.len())
        } else {
            String::new()
        };
        format!(
            "set the database addresses of {} to {}{scale}",
            self.client.name,
            crate::list(&self.addresses)
        )
    }

    fn requests(&self) -> Vec<String> {
        let change = describe_change(&self.client.container, OVN_DB_IPS, &self.addresses);
        let patch = self.patch(vec![change]);
        vec![ClientWorkload::patch_line(&self.client, &patch)]
    }

    fn lasting_writes(&self) -> Vec<LastingWrite> {
        crate::interference::workload_writes(&self.requests())
    }

    fn assumed(&self) -> Option<AddressesSet> {
        Some(AddressesSet { already: false })
    }

    fn permissions() -> Vec<Permission> {
        [READ_CENTRAL, &[READ_DEPLOYMENT, PATCH_DEPLOYMENT, READ_SET, PATCH_SET]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<AddressesSet, ActivityError> {
        let outage = || leaders::outage(&cx, &self.client.namespace);
        Box::pin(self.run_unless(&cx, outage)).await
    }
}

impl ExactRequests for SetDatabaseAddresses {
    async fn exact_requests(&self, cluster: &Cluster) -> Result<Vec<String>, ActivityError> {
        let client = &self.client;
        let found = ClientWorkload::read(cluster, client).await?;
        let configured =
            AddressVariable::read(&found.template().spec, &client.container, OVN_DB_IPS)
                .map_err(|why| unreadable(&client.name, &why))?;
        let patch = self.patch(configured.change(&self.addresses));
        Ok(vec![ClientWorkload::patch_line(client, &patch)])
    }
}

impl SetDatabaseAddresses {
    async fn run_unless<F: Future<Output = DatabaseOutage>>(
        &self,
        cx: &ActivityContext<Cluster>,
        outage: impl Fn() -> F,
    ) -> Result<AddressesSet, ActivityError> {
        let client = &self.client;
        let found = ClientWorkload::read(cx.world(), client).await?;
        let configured =
            AddressVariable::read(&found.template().spec, &client.container, OVN_DB_IPS)
                .map_err(|why| unreadable(&client.name, &why))?;
        if configured.addresses == self.addresses {
            return Ok(AddressesSet { already: true });
        }
        if configured.addresses != client.addresses {
            return Err(changed(client, &configured.addresses, &self.addresses));
        }
        // The patch starts a rollout.
        poll::until(cx, PAUSE, Limit::Looks(POLLS), || async {
            let Some(why) = outage().await? else {
                return Ok(Look::Done(()));
            };
            let why = format!("{} is left alone while {why}", client.name);
            let at_limit = Err(ActivityError::transient("quorum-guard", why.clone()));
            Ok(Look::NotYet { why, at_limit })
        })
        .await?;
        let patch = self.patch(configured.change(&self.addresses));
        found.patch(cx.world(), &patch).await.map_err(retry_on_conflict)?;
        Ok(AddressesSet { already: false })
    }
}

fn changed(client: &OvnClient, found: &[IpAddr], wished: &[IpAddr]) -> ActivityError {
    let [found, was, wished] = [found, &client.addresses, wished].map(crate::list);
    let message = format!(
        "{} has the database addresses {found}; they were {was} when this was planned and should \
         become {wished}: someone else changed them; find out who, then plan again",
        client.name
    );
    ActivityError::permanent("changed-by-other", message)
}

#[cfg(test)]
pub(crate) mod tests;
