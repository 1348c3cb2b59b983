//! The initial shape of a simulated cluster.

mod add_ons;
pub mod hosted;
pub mod hosted_backup;
pub mod hosted_etcd;
pub mod kuryr;
mod olm;
pub mod ovn_central;
mod parts;
pub mod vsphere;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::graph::{UpdateGraph, kubernetes, name_of, next_extended, ordinal, parse};
use super::snapshot::SnapshotFile;
use hosted::HostedShape;
use kuryr::KuryrShape;
use ovn_central::KubeOvnShape;

pub use add_ons::{AddOns, MirrorRegistryShape, RhelShape};
pub use olm::{OlmOperator, OlmShape, OlmTrouble};
pub use parts::{
    AlertShape, CredentialsMode, CredentialsShape, Extra, MirrorShape, NetworkPlugin, NodeSize,
    Platform, PodRequests,
};

/// The size, versions and options of a simulated cluster. With the scenario, it fully determines
/// the simulation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each says one thing about the cluster, as its file does"
)]
pub struct ClusterShape {
    /// Seeds every random choice.
    pub seed: u64,
    /// Number of control-plane nodes.
    pub control_plane: usize,
    /// The pools other than `master`; always includes `worker`.
    pub pools: Vec<PoolShape>,
    /// `spec.clusterID`; derived from the seed if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The installed release.
    pub version: String,
    /// The channel that the cluster follows.
    pub channel: String,
    /// The capacity of each node.
    pub node_size: NodeSize,
    /// `maxPods` of the KubeletConfig of each pool that has one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub max_pods: BTreeMap<String, u32>,
    /// Application pods on each worker.
    pub workloads_per_node: usize,
    /// Resource requests of each application pod.
    pub pod_requests: PodRequests,
    /// Number of unmanaged pods, one per worker.
    pub bare_pods: usize,
    /// Number of pods with data on a local disk, one per worker.
    pub local_volumes: usize,
    /// Number of pods pinned to a node, one per worker.
    pub pinned_pods: usize,
    /// Single-replica Deployments whose budget requires one pod, which blocks eviction.
    pub single_replicas: usize,
    /// Pods selected by two budgets, which blocks eviction.
    pub doubly_guarded: usize,
    /// Minutes that a worker may be NotReady before its health check deletes the machine; none
    /// means no health checks.
    pub health_check_minutes: Option<u32>,
    /// Whether NodeHealthChecks watch the workers, too.
    pub node_health_checks: bool,
    /// Days until the kube-apiserver-to-kubelet signer expires.
    pub signer_days: i64,
    /// Gates that an administrator must acknowledge, by the minor version they appear in.
    pub admin_gates: Vec<AdminGate>,
    /// Uses of APIs that a later release removes.
    pub removed_apis: Vec<RemovedApi>,
    /// Operators installed by OLM.
    pub installed_operators: Vec<OperatorShape>,
    /// Cluster operators that forbid a minor update from the start.
    pub not_upgradeable: Vec<NotUpgradeableShape>,
    /// Whether an override exempts an object from the version operator.
    pub overrides: bool,
    /// Optional platform features.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub extras: Vec<Extra>,
    pub platform: Platform,
    pub network: NetworkPlugin,
    /// Whether namespaces have egress IPs, egress firewalls and multicast, if the plugin supports
    /// them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub egress: bool,
    /// Applies only if the plugin is Kuryr.
    #[serde(skip_serializing_if = "KuryrShape::is_default")]
    pub kuryr: KuryrShape,
    /// Where components get their cloud credentials from.
    pub credentials: CredentialsShape,
    /// Whether the cluster has no external access: updates come only from `spec.upstream`,
    /// signatures only from ConfigMaps, and images only from the simulated mirror.
    pub disconnected: bool,
    /// Image mirrors.
    pub mirrors: Vec<MirrorShape>,
    /// Alerts that fire regardless of cluster state.
    pub alerts: Vec<AlertShape>,
    /// The size of etcd's database, and so of a backup; 64 KiB if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etcd_bytes: Option<usize>,
    /// Whether each control-plane reboot causes a brief API outage. With a single node it always
    /// does.
    pub api_outage_on_master_reboot: bool,
    /// Components installed on top of the platform.
    #[serde(skip_serializing_if = "AddOns::is_default")]
    pub add_ons: AddOns,
    pub timing: Timing,
    /// The update graph; `None` derives an EUS-to-EUS graph from `version`.
    pub graph: Option<UpdateGraph>,
    /// Overlays: merged into the generated object of the same kind and name, or added.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub objects: Vec<serde_json::Value>,
    /// Kube-OVN on plain Kubernetes, instead of OpenShift.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kube_ovn: Option<KubeOvnShape>,
    /// Makes it a management cluster with these hosted clusters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hosted: Option<HostedShape>,
    /// A real cluster's snapshot, which replaces the generated nodes, machines and workloads.
    #[serde(skip)]
    pub copied: Option<std::sync::Arc<SnapshotFile>>,
}

/// One machine config pool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PoolShape {
    /// The pool's name and its nodes' role.
    pub name: String,
    /// Number of nodes.
    pub nodes: usize,
    /// `spec.maxUnavailable`: a number or a percentage.
    #[serde(default = "one")]
    pub max_unavailable: String,
    /// Whether the pool is paused from the start.
    #[serde(default)]
    pub paused: bool,
}

/// One key of the `admin-gates` ConfigMap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AdminGate {
    /// The minor release that ships it: 17 for 4.17, continuing from 23 for 5.0.
    pub minor: u64,
    /// The key, e.g. `ack-4.17-kube-1.31-api-removals-in-4.18`.
    pub key: String,
    /// The text that the administrator acknowledges.
    pub text: String,
}

/// A removed API that is still in use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemovedApi {
    /// The APIRequestCount's name, e.g. `flowschemas.v1beta3.flowcontrol.apiserver.k8s.io`.
    pub name: String,
    /// The Kubernetes release that removes it, e.g. `1.32`.
    pub removed_in: String,
    /// Requests in the last day.
    pub requests: u64,
    /// The requesting user.
    pub user: String,
}

/// An operator that OLM installed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OperatorShape {
    /// The ClusterServiceVersion's name.
    pub name: String,
    pub namespace: String,
    /// The newest minor version it supports, e.g. `4.18`.
    pub max_openshift: Option<String>,
}

/// Why a cluster operator forbids a minor update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NotUpgradeableShape {
    pub operator: String,
    /// The reason of its `Upgradeable` condition.
    pub reason: String,
    /// The message of its `Upgradeable` condition.
    pub message: String,
}

/// Median durations; the spread is log-normal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Timing {
    /// From the accepted update to the machine-config operator's turn.
    pub operators_minutes: f64,
    /// The spread of that duration.
    pub sigma: f64,
    /// The chance that an update takes ten times as long.
    pub heavy_tail: f64,
    /// Writing the new operating system image.
    pub write_minutes: f64,
    /// Kubelet downtime during a reboot.
    pub reboot_minutes: f64,
    /// The chance that pools are `RenderDegraded` for some seconds in an update.
    pub render_degraded: f64,
}

impl Default for Timing {
    /// Three control-plane nodes add about half an hour to the operators' share: a median of 70
    /// minutes, as measured on real clusters.
    fn default() -> Self {
        Self {
            operators_minutes: 42.0,
            sigma: 0.35,
            heavy_tail: 0.0,
            write_minutes: 2.5,
            reboot_minutes: 4.0,
            render_degraded: 0.5,
        }
    }
}

impl Default for ClusterShape {
    fn default() -> Self {
        Self {
            seed: 1,
            control_plane: 3,
            pools: vec![PoolShape::new("worker", 4), PoolShape::new("infra", 2)],
            cluster_id: None,
            version: "4.16.21".into(),
            channel: "stable-4.16".into(),
            node_size: NodeSize::default(),
            max_pods: BTreeMap::new(),
            workloads_per_node: 8,
            pod_requests: PodRequests::default(),
            bare_pods: 0,
            local_volumes: 0,
            pinned_pods: 0,
            single_replicas: 0,
            doubly_guarded: 0,
            health_check_minutes: Some(5),
            node_health_checks: false,
            signer_days: 250,
            admin_gates: vec![AdminGate::api_removals(17)],
            removed_apis: vec![RemovedApi {
                name: "flowschemas.v1beta3.flowcontrol.apiserver.k8s.io".into(),
                removed_in: "1.32".into(),
                requests: 12,
                user: "system:serviceaccount:shop-0:traffic-shaper".into(),
            }],
            installed_operators: vec![OperatorShape {
                name: "elasticsearch-operator.v5.8.15".into(),
                namespace: "openshift-operators-redhat".into(),
                max_openshift: Some("4.18".into()),
            }],
            not_upgradeable: vec![],
            overrides: false,
            extras: vec![],
            platform: Platform::default(),
            network: NetworkPlugin::default(),
            egress: false,
            kuryr: KuryrShape::default(),
            credentials: CredentialsShape::default(),
            disconnected: false,
            mirrors: vec![],
            alerts: vec![],
            etcd_bytes: None,
            api_outage_on_master_reboot: false,
            add_ons: AddOns::default(),
            timing: Timing::default(),
            graph: None,
            objects: vec![],
            kube_ovn: None,
            hosted: None,
            copied: None,
        }
    }
}

impl PoolShape {
    /// A pool that updates one node at a time.
    pub fn new(name: &str, nodes: usize) -> Self {
        Self { name: name.into(), nodes, max_unavailable: one(), paused: false }
    }
}

impl AdminGate {
    /// The gate of a release after which Kubernetes drops APIs.
    pub fn api_removals(minor: u64) -> Self {
        let kube = kubernetes(minor + 1);
        let release = name_of(minor);
        let next = name_of(minor + 1);
        Self {
            minor,
            key: format!("ack-{release}-kube-1.{kube}-api-removals-in-{next}"),
            text: format!(
                "Kubernetes 1.{kube} and therefore OpenShift {next} remove several APIs which \
                 require admin consideration. Please see the knowledge article \
                 https://access.redhat.com/articles/7090000 for details and instructions."
            ),
        }
    }
}

/// The last minor version with Kuryr.
const LAST_WITH_KURYR: u64 = 14;
/// The last minor version with OpenShift SDN.
const LAST_WITH_SDN: u64 = 16;

fn one() -> String {
    "1".into()
}

/// An invalid shape.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum ShapeError {
    /// `--nodes` is not `CONTROL+WORKERS`.
    #[error("read the node counts {0:?}: write CONTROL+WORKERS, e.g. 3+6")]
    Nodes(String),
    /// `--pools` is not `NAME=COUNT,…`.
    #[error("read the pools {0:?}: write NAME=COUNT separated by commas, e.g. worker=4,infra=2")]
    Pools(String),
    /// `--with` names something that is not simulated.
    #[error("add {0:?} to the cluster: name some of {known}", known = ClusterShape::ADD_ONS.join(", "))]
    AddOn(String),
    /// A pool that may not be declared.
    #[error("use a pool named {0:?}: it is built in, or named twice; choose another name")]
    PoolName(String),
}

/// The pool of the node that only provides an etcd vote.
pub(crate) const ARBITER: &str = "arbiter";
/// The first minor release that supports an arbiter in two-node clusters.
const ARBITER_SINCE: u64 = 20;

impl ClusterShape {
    /// The smallest management cluster: three workers and no other applications.
    pub fn management(hosted: HostedShape) -> Self {
        Self {
            pools: vec![PoolShape::new("worker", 3)],
            workloads_per_node: 0,
            hosted: Some(hosted),
            ..Self::default()
        }
    }

    /// Sets the release and its dependent settings: the channel, the next gate, and limits and removals
    /// that lie beyond the next EUS update.
    #[must_use]
    pub fn with_version(mut self, version: &str) -> Self {
        let installed = ordinal(&parse(version));
        let minor = version.rsplit_once('.').map_or(version, |(minor, _)| minor);
        self.channel = format!("stable-{minor}");
        version.clone_into(&mut self.version);
        self.admin_gates = vec![AdminGate::api_removals(installed + 1)];
        self.allow_updates_to(next_extended(installed).max(installed + 2));
        self
    }

    /// Lets a connected cluster that is older than 4.16 go on to 4.18, so that people can practise the
    /// migration between two EUS updates.
    pub fn extend_past_sdn(&mut self) {
        let installed = ordinal(&parse(&self.version));
        if installed >= LAST_WITH_SDN || self.graph.is_some() || self.disconnected {
            return;
        }
        let mut graph = UpdateGraph::eus(&self.version);
        for from in (installed + 1..=LAST_WITH_SDN).filter(|it| it.is_multiple_of(2)) {
            graph.continue_from(from);
        }
        self.graph = Some(graph);
        self.admin_gates.push(AdminGate::api_removals(LAST_WITH_SDN + 1));
        self.allow_updates_to(next_extended(LAST_WITH_SDN));
    }

    /// Moves the operators' limits and the removals of APIs beyond this minor release.
    fn allow_updates_to(&mut self, last: u64) {
        for api in &mut self.removed_apis {
            api.removed_in = format!("1.{}", kubernetes(last + 1));
        }
        for operator in &mut self.installed_operators {
            operator.max_openshift = operator.max_openshift.take().map(|_| name_of(last));
        }
    }

    /// Adds an extra and its prerequisites.
    #[must_use]
    pub fn with(mut self, extra: Extra) -> Self {
        if extra == Extra::Aro {
            self.platform = Platform::Azure;
        }
        self.extras.push(extra);
        self
    }

    pub fn has(&self, extra: Extra) -> bool {
        self.extras.contains(&extra)
    }

    /// Whether it has an arbiter pool, which is updated with the control plane.
    pub fn has_arbiter(&self) -> bool {
        ordinal(&parse(&self.version)) >= ARBITER_SINCE
            && self.pools.iter().any(|pool| pool.name == ARBITER)
    }

    /// Sets the node counts from `3+6`; custom pools keep their size as long as workers are left
    /// over.
    pub fn with_nodes(mut self, text: &str) -> Result<Self, ShapeError> {
        let bad = || ShapeError::Nodes(text.into());
        let (control, workers) = text.split_once('+').ok_or_else(bad)?;
        let control: usize = control.trim().parse().map_err(|_| bad())?;
        let workers: usize = workers.trim().parse().map_err(|_| bad())?;
        if control == 0 {
            return Err(bad());
        }
        self.control_plane = control;
        let custom: usize = self.pools.iter().filter(|p| p.name != "worker").map(|p| p.nodes).sum();
        if custom >= workers {
            self.pools.retain(|p| p.name == "worker");
        }
        let custom = if custom >= workers { 0 } else { custom };
        for pool in self.pools.iter_mut().filter(|p| p.name == "worker") {
            pool.nodes = workers - custom;
        }
        Ok(self)
    }

    /// Sets the pools from `infra=2,worker=4`; `worker` is added, empty, when it is not named.
    pub fn with_pools(mut self, text: &str) -> Result<Self, ShapeError> {
        let mut pools: Vec<PoolShape> = vec![];
        for part in text.split(',') {
            let bad = || ShapeError::Pools(text.into());
            let (name, nodes) = part.split_once('=').ok_or_else(bad)?;
            let name = name.trim();
            let nodes = nodes.trim().parse().map_err(|_| bad())?;
            let well_formed = !name.is_empty()
                && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
            if !well_formed {
                return Err(bad());
            }
            if matches!(name, "master" | "control-plane") || pools.iter().any(|p| p.name == name) {
                return Err(ShapeError::PoolName(name.into()));
            }
            pools.push(PoolShape::new(name, nodes));
        }
        if !pools.iter().any(|p| p.name == "worker") {
            pools.push(PoolShape::new("worker", 0));
        }
        self.pools = pools;
        if self.has_arbiter() {
            self.control_plane = 2;
        }
        Ok(self)
    }

    /// Adapts the shape for Kuryr: OpenStack, and a release that still supports it.
    pub fn use_kuryr(&mut self) {
        self.network = NetworkPlugin::Kuryr;
        self.platform = Platform::OpenStack;
        let version = super::graph::parse(&self.version);
        if ordinal(&version) > LAST_WITH_KURYR {
            self.version = format!("4.{LAST_WITH_KURYR}.38");
            self.channel = format!("stable-4.{LAST_WITH_KURYR}");
        }
    }

    pub fn update_graph(&self) -> UpdateGraph {
        let mut graph = self.graph.clone().unwrap_or_else(|| UpdateGraph::eus(&self.version));
        if self.disconnected {
            graph = graph.published();
        }
        if self.has(Extra::MultiArch) { graph.for_payload(true) } else { graph }
    }

    /// Each pool with the names of its nodes, the control plane first: `master`, or `control-plane`
    /// on plain Kubernetes.
    pub fn nodes_by_pool(&self) -> Vec<(String, Vec<String>)> {
        if let Some(copied) = &self.copied {
            return copied.nodes_by_pool();
        }
        let control_plane = if self.kube_ovn.is_some() { "control-plane" } else { "master" };
        let master = (control_plane.to_owned(), self.control_plane);
        let pools =
            std::iter::once(master).chain(self.pools.iter().map(|p| (p.name.clone(), p.nodes)));
        pools
            .map(|(pool, n)| (pool.clone(), (0..n).map(|i| format!("{pool}-{i}")).collect()))
            .collect()
    }

    /// The node of this name; `worker/0` is the first of its pool.
    pub fn node_named(&self, name: &str) -> Option<String> {
        let pools = self.nodes_by_pool();
        if let Some((pool, index)) = name.split_once('/') {
            let (_, nodes) = pools.into_iter().find(|(known, _)| known == pool)?;
            return nodes.into_iter().nth(index.parse().ok()?);
        }
        pools.into_iter().flat_map(|(_, nodes)| nodes).find(|node| node == name)
    }

    /// The control-plane topology: `SingleReplica`, `HighlyAvailable` or `HighlyAvailableArbiter`.
    pub fn topology(&self) -> &'static str {
        match self.control_plane {
            1 => "SingleReplica",
            _ if self.has_arbiter() => "HighlyAvailableArbiter",
            _ => "HighlyAvailable",
        }
    }

    /// Number of nodes that run applications.
    pub fn workers(&self) -> usize {
        self.pools.iter().filter(|pool| pool.name != ARBITER).map(|p| p.nodes).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Read<'a> = (usize, &'a [(&'a str, usize)]);

    fn check(read: Result<ClusterShape, ShapeError>, expected: Result<Read<'_>, ShapeError>) {
        let seen = read.map(|s| {
            (s.control_plane, s.pools.iter().map(|p| (p.name.clone(), p.nodes)).collect::<Vec<_>>())
        });
        let expected = expected.map(|(c, pools)| {
            (c, pools.iter().map(|(n, k)| ((*n).to_owned(), *k)).collect::<Vec<_>>())
        });
        assert_eq!(seen, expected);
    }

    #[test]
    fn node_counts_are_read() {
        let nodes = |text| ClusterShape::default().with_nodes(text);
        check(nodes("3+6"), Ok((3, &[("worker", 4), ("infra", 2)])));
        check(nodes("3+100"), Ok((3, &[("worker", 98), ("infra", 2)])));
        check(nodes("1+2"), Ok((1, &[("worker", 2)])));
        for bad in ["", "3", "0+3", "3+x", "-1+2"] {
            check(nodes(bad), Err(ShapeError::Nodes(bad.into())));
        }
    }

    #[test]
    fn pools_are_read() {
        let pools = |text| ClusterShape::default().with_pools(text);
        check(pools("infra=2,worker=4"), Ok((3, &[("infra", 2), ("worker", 4)])));
        check(pools("gpu=1"), Ok((3, &[("gpu", 1), ("worker", 0)])));
        let newer = ClusterShape::default()
            .with_version("4.20.3")
            .with_pools("worker=2,arbiter=1")
            .expect("pools");
        assert_eq!(
            (newer.control_plane, newer.workers(), newer.topology()),
            (2, 2, "HighlyAvailableArbiter")
        );
        check(pools("worker=2,arbiter=1"), Ok((3, &[("worker", 2), ("arbiter", 1)])));
        check(pools("master=1"), Err(ShapeError::PoolName("master".into())));
        check(pools("gpu=1,gpu=2"), Err(ShapeError::PoolName("gpu".into())));
        for bad in ["", "gpu", "gpu=x", "GPU=1", "=1"] {
            check(pools(bad), Err(ShapeError::Pools(bad.into())));
        }
    }
}
