//! The initial shape of a management cluster's hosted clusters.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::hosted_backup::BackupShape;
use super::hosted_etcd::EtcdShape;
use crate::world::shape::ClusterShape;

/// The hosted clusters and the operator that runs them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HostedShape {
    pub clusters: Vec<HostedClusterShape>,
    /// Whether there is a second, empty management cluster to move to.
    pub second_management: bool,
    /// A factor on the durations of operators and machines. Timeouts are not affected.
    pub pace: f64,
    /// The newest minor release that the operator supports: 18 for 4.18. By default two above the
    /// management cluster's. It is also the operator's own release.
    pub newest_supported: Option<u64>,
    /// The same for the second management cluster, if it differs.
    pub target_newest_supported: Option<u64>,
    /// The first minor release whose control-plane operator writes ControlPlaneComponents.
    pub components_since: u64,
    /// Whether the CRDs validate `pausedUntil`, as newer ones do.
    pub validates_pause: bool,
    /// Agents that are bound to no cluster.
    pub spare_agents: usize,
    /// Whether the registry has only the releases that are installed at the start.
    pub stale_mirror: bool,
    /// How long a paused pool keeps the user data of an outdated configuration, regardless of the
    /// pace. A restart of the operator ends that time.
    pub user_data_minutes: f64,
    pub storage: VolumeReach,
    pub backup: BackupShape,
}

/// Which management nodes can attach a volume of the class that etcd and boot disks use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum VolumeReach {
    /// All, so that a claim is bound at once.
    Shared,
    /// Those in the zone of its first consumer.
    Zone,
    /// That of its first consumer.
    Node,
}

/// One hosted cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each says one thing about the cluster, as its file does"
)]
pub struct HostedClusterShape {
    pub namespace: String,
    pub name: String,
    pub platform: HostedPlatform,
    /// A release of the update graph; by default the management cluster's.
    pub version: Option<String>,
    /// By default the stable channel of its release; empty for none.
    pub channel: Option<String>,
    /// Whether every control-plane component has one replica.
    pub single_replica: bool,
    /// Whether two etcd members share a management node.
    pub crowded_etcd: bool,
    /// Whether the API server's certificate was renewed after its pods started.
    pub stale_certificate: bool,
    /// Whether a NodeHealthCheck watches its nodes. It remediates nothing.
    pub node_health_check: bool,
    /// Whether its nodes reach the API through an HTTPS proxy.
    pub proxy: bool,
    /// Whether its API has a load balancer without a host name.
    pub unnamed_api: bool,
    /// On AWS, whether it is `PublicAndPrivate`. Only the first operator has credentials for that.
    pub private: bool,
    /// On KubeVirt, whether each machine has a pod and a boot disk on the management cluster.
    pub boot_disks: bool,
    pub pools: Vec<NodePoolShape>,
    pub etcd: EtcdShape,
    pub events: Vec<HostedEvent>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum HostedPlatform {
    Agent,
    KubeVirt,
    Aws,
}

/// One node pool.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each says one thing about the pool, as its file does"
)]
pub struct NodePoolShape {
    pub name: String,
    pub nodes: usize,
    pub upgrade: UpgradeType,
    /// By default its cluster's.
    pub version: Option<String>,
    /// Whether it has a MachineHealthCheck.
    pub auto_repair: bool,
    /// The length of a reboot in an in-place update, regardless of the pace.
    pub reboot_minutes: Option<f64>,
    /// Whether the first node to be updated in place degrades, until its state is reset.
    pub degrades: bool,
    /// Whether its in-place update once takes one node more than `maxUnavailable` allows.
    pub overshoots: bool,
    /// Whether its machines can be moved between management nodes, on KubeVirt.
    pub live_migratable: bool,
    /// Whether its first nodes have a volume that is never detached.
    pub stuck_volumes: bool,
}

/// How a pool's nodes get a new release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UpgradeType {
    InPlace,
    /// A rolling update with one extra machine.
    Replace,
    /// Machines are replaced only when a client deletes them.
    OnDelete,
}

/// A change that another actor makes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HostedEvent {
    #[serde(default)]
    pub from: HostedMoment,
    #[serde(default)]
    pub after_minutes: f64,
    /// Whether the object is in the hosted cluster rather than in the management cluster.
    #[serde(default)]
    pub inside: bool,
    /// Merged into the object of the same kind and name, or added.
    pub object: Value,
}

/// What an event's minutes count from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HostedMoment {
    #[default]
    Start,
    /// The first request for a new release of the control plane.
    ControlPlaneUpdate,
    /// The first request for a new release of a pool.
    PoolUpdate,
}

/// The pace of [`HostedShape::only`].
const QUICK: f64 = 0.1;
/// The time between rotations of an ignition token, each of which wakes the janitor of Secrets.
const TOKEN_ROTATION_MINUTES: f64 = 330.0;

impl Default for HostedShape {
    fn default() -> Self {
        let cluster = |name: &str, platform, upgrade, pools: &[(&str, usize)]| HostedClusterShape {
            name: name.into(),
            platform,
            pools: pools
                .iter()
                .map(|(name, nodes)| NodePoolShape::new(name, *nodes, upgrade))
                .collect(),
            ..HostedClusterShape::default()
        };
        let replace = UpgradeType::Replace;
        Self {
            clusters: vec![
                cluster(
                    "shop",
                    HostedPlatform::Agent,
                    UpgradeType::InPlace,
                    &[("shop-a", 2), ("shop-b", 1)],
                ),
                cluster("lab", HostedPlatform::KubeVirt, replace, &[("lab-a", 2)]),
                cluster("web", HostedPlatform::Aws, replace, &[("web-a", 2), ("web-b", 1)]),
            ],
            second_management: false,
            pace: 1.0,
            newest_supported: None,
            target_newest_supported: None,
            components_since: 0,
            validates_pause: true,
            spare_agents: 2,
            stale_mirror: false,
            user_data_minutes: TOKEN_ROTATION_MINUTES,
            storage: VolumeReach::Shared,
            backup: BackupShape::default(),
        }
    }
}

impl HostedShape {
    /// One of the default clusters alone, with short durations.
    pub fn only(name: &str) -> Self {
        let mut shape = Self { pace: QUICK, ..Self::default() };
        shape.clusters.retain(|cluster| cluster.name == name);
        shape
    }

    /// The cluster of this name, or else the first. Without any, the default one is added.
    pub fn cluster_mut(&mut self, name: &str) -> &mut HostedClusterShape {
        if self.clusters.is_empty() {
            self.clusters.push(HostedClusterShape::default());
        }
        let named = self.clusters.iter().position(|cluster| cluster.name == name);
        &mut self.clusters[named.unwrap_or(0)]
    }
}

impl Default for HostedClusterShape {
    fn default() -> Self {
        Self {
            namespace: "clusters".into(),
            name: "shop".into(),
            platform: HostedPlatform::Agent,
            version: None,
            channel: None,
            single_replica: false,
            crowded_etcd: false,
            stale_certificate: false,
            node_health_check: false,
            proxy: false,
            unnamed_api: false,
            private: false,
            boot_disks: false,
            pools: vec![],
            etcd: EtcdShape::default(),
            events: vec![],
        }
    }
}

impl NodePoolShape {
    pub fn new(name: &str, nodes: usize, upgrade: UpgradeType) -> Self {
        Self {
            name: name.into(),
            nodes,
            upgrade,
            version: None,
            auto_repair: true,
            reboot_minutes: None,
            degrades: false,
            overshoots: false,
            live_migratable: true,
            stuck_volumes: false,
        }
    }
}

impl Default for NodePoolShape {
    fn default() -> Self {
        Self::new("workers", 2, UpgradeType::Replace)
    }
}

/// The hosted part of a shape, which becomes a management cluster if it is none.
pub fn managed(shape: &mut ClusterShape) -> &mut HostedShape {
    shape.hosted.get_or_insert_default()
}

/// The hosted cluster that a hazard hits: the named one, or else the first.
pub fn target<'a>(shape: &'a mut ClusterShape, name: &str) -> &'a mut HostedClusterShape {
    managed(shape).cluster_mut(name)
}
