//! Everything that the checks read from the cluster.

use std::collections::BTreeSet;

use semver::Version;
use serde_json::Value;
use windlass_cluster::views::{
    ApiResource, ClusterNetwork, ClusterVersion, ConfigMap, DaemonSet, Infrastructure,
    MachineConfigPool, Namespace, NetworkOperator, Node, NodeNetworkPolicy, NodeNetworkState,
    OvnConfig, Proxy, SdnConfig, Service, Webhook,
};
use windlass_cluster::{CallError, Cluster, Query};
use windlass_openshift::registry::MirrorRules;

use super::outage::{OutageWebhooks, list_webhooks};
use super::{CheckMigration, DAEMON_SETS, MTU, OUTAGE_IMAGES, OUTAGE_WEBHOOKS, PROXY_CHECK};
use crate::egress::{EgressObjects, Unconvertible, egress_routers};
use crate::machines::INSTALL_CONFIG;
use crate::rbac::{ONLY_ON_OVN, OVN};
use crate::{CLUSTER, NetworkPlugin};

/// Where the network operator keeps the MTU that it once measured on one host.
pub(crate) const PROBED_MTU: (&str, &str) = ("openshift-network-operator", "mtu");

#[derive(Default)]
pub(super) struct NetworkFacts {
    pub(super) network: ClusterNetwork,
    pub(super) operator: NetworkOperator,
    pub(super) release: Option<Version>,
    pub(super) pools: Vec<MachineConfigPool>,
    pub(super) nodes: Vec<Node>,
    pub(super) policies: Vec<NodeNetworkPolicy>,
    pub(super) states: Vec<NodeNetworkState>,
    /// The old plugin's namespace.
    pub(super) namespace: Option<Namespace>,
    pub(super) installed: Option<ConfigMap>,
    pub(super) login_needs_pods: bool,
    pub(super) infrastructure: Infrastructure,
    /// The old plugin's objects.
    pub(super) egress: EgressObjects,
    /// The new plugin's objects, once a migration to it is requested.
    pub(super) moved_egress: EgressObjects,
    pub(super) unconvertible: Vec<Unconvertible>,
    pub(super) egress_routers: Vec<String>,
    /// Which of the following could not be read.
    pub(super) unchecked: Unchecked,
    pub(super) has_proxy: bool,
    pub(super) probed_mtu: Option<u32>,
    pub(super) webhooks: Vec<Webhook>,
    pub(super) outage_webhooks: OutageWebhooks,
    pub(super) mirrors: MirrorRules,
    pub(super) feature_gates: Vec<Value>,
    pub(super) attachments: Vec<Value>,
    pub(super) sriov_states: Vec<Value>,
    pub(super) ptp_configs: Vec<Value>,
    /// In the old plugin's namespace.
    pub(super) old_daemons: Vec<DaemonSet>,
    pub(super) cluster_roles: Vec<Value>,
    pub(super) network_policies: Vec<Value>,
    pub(super) services: Vec<Service>,
    /// The kinds in use that OpenShift SDN has no equivalent for.
    pub(super) ovn_only_kinds: Vec<&'static str>,
}

impl NetworkFacts {
    pub(super) async fn read_required(
        cluster: &Cluster,
        from: NetworkPlugin,
    ) -> Result<Self, windlass_engine::ActivityError> {
        let all = Query::default();
        let operator: NetworkOperator = cluster.must_get(None, CLUSTER).await?;
        let version: ClusterVersion = cluster.must_get(None, "version").await?;
        let (egress, moved_egress) =
            EgressObjects::read_both(cluster, from, &operator.spec.migration.network_type).await?;
        Ok(Self {
            network: cluster.must_get(None, CLUSTER).await?,
            operator,
            release: version.status.desired.version.parse().ok(),
            pools: cluster.list(&all).await?,
            nodes: cluster.list(&all).await?,
            policies: cluster.list_if_served(&all).await?,
            states: cluster.list_if_served(&all).await?,
            namespace: cluster.get(None, from.namespace()).await?,
            installed: cluster.get(Some(INSTALL_CONFIG.0), INSTALL_CONFIG.1).await?,
            login_needs_pods: cluster.login_needs_pods().await,
            infrastructure: cluster.get(None, CLUSTER).await?.unwrap_or_default(),
            unconvertible: Unconvertible::among(cluster, &egress).await?,
            egress,
            moved_egress,
            egress_routers: egress_routers(cluster, from).await?,
            ..Self::default()
        })
    }

    /// Of the optional reads, those that can block this method. Returns the checks that lack one.
    pub(super) async fn read_what_blocks(
        &mut self,
        cluster: &Cluster,
        asked: &CheckMigration,
    ) -> BTreeSet<String> {
        let mut unread = Vec::new();
        if asked.live {
            match probed_mtu(cluster).await {
                Ok(mtu) => self.probed_mtu = mtu,
                // What the hosts report comes first.
                Err(_) => unread.extend(self.states.is_empty().then_some(MTU)),
            }
            match daemons_of(cluster, asked.from).await {
                Ok(daemons) => self.old_daemons = daemons,
                Err(_) => unread.push(DAEMON_SETS),
            }
            // As `network`, it would keep that check's other findings from healing.
            match list_objects(cluster, "config.openshift.io/v1", "featuregates").await {
                Ok(gates) => self.feature_gates = gates,
                Err(_) => unread.push("feature-gates"),
            }
        } else {
            match has_proxy(cluster).await {
                Ok(has_proxy) => self.has_proxy = has_proxy,
                Err(_) => unread.push(PROXY_CHECK),
            }
            match outage_webhooks(cluster).await {
                Ok(webhooks) => self.outage_webhooks = webhooks,
                Err(_) => unread.push(OUTAGE_WEBHOOKS),
            }
            match MirrorRules::read(cluster).await {
                Ok(mirrors) => self.mirrors = mirrors,
                Err(_) => unread.push(OUTAGE_IMAGES),
            }
        }
        unread.into_iter().map(str::to_owned).collect()
    }

    /// Reads what only checks need. Each is noted as not checked if the login may not read it.
    pub(super) async fn read_optional(
        &mut self,
        cluster: &Cluster,
        from: NetworkPlugin,
    ) -> Result<(), CallError> {
        let unchecked = &mut self.unchecked;
        let objects = |api_version, plural| list_objects(cluster, api_version, plural);
        self.probed_mtu = unchecked.note("the hosts' MTU", probed_mtu(cluster).await)?;
        self.has_proxy = unchecked.note("the cluster's proxy", has_proxy(cluster).await)?;
        let webhooks = unchecked.note("admission webhooks", list_webhooks(cluster).await)?;
        self.outage_webhooks = unchecked.note(
            "the pods of admission webhooks",
            OutageWebhooks::among(cluster, &webhooks).await,
        )?;
        self.webhooks = webhooks.into_iter().map(|(_, hook)| hook).collect();
        self.mirrors = unchecked.note("image mirrors", MirrorRules::read(cluster).await)?;
        if from != NetworkPlugin::Kuryr {
            self.feature_gates = unchecked
                .note("feature gates", objects("config.openshift.io/v1", "featuregates").await)?;
        }
        if from != NetworkPlugin::OvnKubernetes {
            self.attachments = unchecked.note(
                "secondary networks",
                objects("k8s.cni.cncf.io/v1", "network-attachment-definitions").await,
            )?;
            self.sriov_states = unchecked.note(
                "SR-IOV",
                objects("sriovnetwork.openshift.io/v1", "sriovnetworknodestates").await,
            )?;
            self.ptp_configs =
                unchecked.note("PTP", objects("ptp.openshift.io/v1", "ptpconfigs").await)?;
        }
        self.read_workloads(cluster, from).await
    }

    async fn read_workloads(
        &mut self,
        cluster: &Cluster,
        from: NetworkPlugin,
    ) -> Result<(), CallError> {
        let unchecked = &mut self.unchecked;
        let objects = |api_version, plural| list_objects(cluster, api_version, plural);
        if from != NetworkPlugin::Kuryr && self.namespace.is_some() {
            self.old_daemons =
                unchecked.note("your own DaemonSets", daemons_of(cluster, from).await)?;
        }
        if from == NetworkPlugin::OvnKubernetes {
            self.ovn_only_kinds = unchecked
                .note("features that OpenShift SDN lacks", ovn_only_kinds(cluster).await)?;
        }
        if from == NetworkPlugin::OpenShiftSdn {
            self.services =
                unchecked.note("external IPs", cluster.list_if_served(&Query::default()).await)?;
            self.cluster_roles = unchecked.note(
                "rights to egress firewalls",
                objects("rbac.authorization.k8s.io/v1", "clusterroles").await,
            )?;
            self.network_policies = unchecked.note(
                "network policies",
                objects("networking.k8s.io/v1", "networkpolicies").await,
            )?;
        }
        Ok(())
    }

    /// Whether the release is 4.`minor` or later.
    pub(super) fn is_at_least(&self, minor: u64) -> bool {
        self.release.as_ref().is_some_and(|release| (release.major, release.minor) >= (4, minor))
    }

    /// The target of a requested offline migration.
    pub(super) fn offline_migration(&self) -> Option<&str> {
        let migration = &self.operator.spec.migration;
        Some(migration.network_type.as_str())
            .filter(|to| !to.is_empty() && migration.mode != "Live")
    }

    pub(super) fn platform(&self) -> &str {
        &self.infrastructure.status.platform_status.kind
    }

    pub(super) fn ovn(&self) -> OvnConfig {
        self.operator.spec.default_network.ovn.clone().unwrap_or_default()
    }

    pub(super) fn sdn(&self) -> SdnConfig {
        self.operator.spec.default_network.sdn.clone().unwrap_or_default()
    }
}

/// The subjects whose reads were forbidden, each with the permission it needs.
#[derive(Default)]
pub(super) struct Unchecked(Vec<String>);

impl Unchecked {
    fn note<T: Default>(
        &mut self,
        subject: &str,
        read: Result<T, CallError>,
    ) -> Result<T, CallError> {
        match read {
            Err(error) if error.is_forbidden() => {
                self.0.push(format!("{subject} ({})", error.call.permission()));
                Ok(T::default())
            }
            outcome => outcome,
        }
    }

    pub(super) fn warning(&self) -> Option<String> {
        let subjects = self.0.join(", ");
        (!subjects.is_empty()).then(|| {
            format!(
                "not checked, because this login lacks permissions: {subjects}; `windlass rbac` \
                 prints the roles"
            )
        })
    }
}

/// The items of a JSON list that may be absent.
pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// A JSON string that may be absent.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

async fn probed_mtu(cluster: &Cluster) -> Result<Option<u32>, CallError> {
    let probed: Option<ConfigMap> = cluster.get(Some(PROBED_MTU.0), PROBED_MTU.1).await?;
    Ok(probed.and_then(|map| map.data.get("mtu")?.parse().ok()))
}

async fn outage_webhooks(cluster: &Cluster) -> Result<OutageWebhooks, CallError> {
    OutageWebhooks::among(cluster, &list_webhooks(cluster).await?).await
}

async fn has_proxy(cluster: &Cluster) -> Result<bool, CallError> {
    let proxy: Option<Proxy> = cluster.get(None, CLUSTER).await?;
    Ok(proxy.is_some_and(|it| !it.status.no_proxy.is_empty()))
}

async fn daemons_of(cluster: &Cluster, plugin: NetworkPlugin) -> Result<Vec<DaemonSet>, CallError> {
    let within = Query { namespace: Some(plugin.namespace().to_owned()), ..Query::default() };
    cluster.list_if_served(&within).await
}

async fn ovn_only_kinds(cluster: &Cluster) -> Result<Vec<&'static str>, CallError> {
    let mut used = Vec::new();
    for kind in ONLY_ON_OVN {
        let version =
            if kind.group == OVN { "k8s.ovn.org/v1" } else { "policy.networking.k8s.io/v1alpha1" };
        if !list_objects(cluster, version, kind.resource).await?.is_empty() {
            used.push(kind.resource);
        }
    }
    Ok(used)
}

async fn list_objects(
    cluster: &Cluster,
    api_version: &'static str,
    plural: &'static str,
) -> Result<Vec<Value>, CallError> {
    let resource = ApiResource { api_version, plural };
    let mut objects = Vec::new();
    cluster.each_object(resource, None, |object| objects.push(object)).await?;
    Ok(objects)
}
