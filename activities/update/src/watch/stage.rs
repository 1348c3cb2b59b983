//! How far an update has come, judged from the cluster alone.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{
    ClusterVersion, Condition, Conditions as _, HistoryState, MachineConfigPool, Node, View as _,
};
use windlass_cluster::{NodeName, PoolName, Snapshot};
use windlass_common::condition::moves;
use windlass_common::condition::rolled_out_config;
use windlass_common::release::{Minor, Release};
use windlass_engine::Timestamp;

use super::releases::ConfigReleases;
use super::{Overview, SkippedPools};

/// `version` is that of the control plane, or the one that it moves to.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Stage {
    /// No update has begun.
    Idle {
        version: String,
    },
    ControlPlane {
        version: String,
    },
    /// In the middle of an EUS update.
    BetweenHops {
        version: String,
        goal: Minor,
    },
    /// These pools are rolling out, or are paused with nodes under way.
    Pools {
        version: String,
        pools: Vec<PoolName>,
    },
    /// Only these paused pools are left.
    Paused {
        version: String,
        pools: Vec<PoolName>,
    },
    Complete {
        version: String,
    },
}

impl Stage {
    pub fn version(&self) -> &str {
        let (Self::Idle { version }
        | Self::ControlPlane { version }
        | Self::BetweenHops { version, .. }
        | Self::Pools { version, .. }
        | Self::Paused { version, .. }
        | Self::Complete { version }) = self;
        version
    }

    /// Whether the cluster should get further by itself.
    pub const fn is_moving(&self) -> bool {
        matches!(self, Self::ControlPlane { .. } | Self::Pools { .. })
    }

    pub(super) fn of(
        snapshot: &Snapshot,
        cluster: &ClusterVersion,
        settled_at: Option<&str>,
        skipped: &SkippedPools,
    ) -> Self {
        if let Some(release) = release_under_way(cluster) {
            return Self::ControlPlane { version: release.title() };
        }
        let version = cluster.status.desired.version.clone();
        if settled_at == Some(version.as_str()) {
            return Self::Idle { version };
        }
        let mut rolling = Vec::new();
        let mut paused = Vec::new();
        for pool in pools_behind(snapshot, skipped) {
            if pool.spec.paused && !snapshot.nodes_of(pool).any(moves) {
                paused.push(PoolName::new(pool.name()));
            } else {
                rolling.push(PoolName::new(pool.name()));
            }
        }
        match goal_beyond(snapshot, cluster, &version) {
            _ if !rolling.is_empty() => Self::Pools { version, pools: rolling },
            Some(goal) => Self::BetweenHops { version, goal },
            None if paused.is_empty() => Self::Complete { version },
            None => Self::Paused { version, pools: paused },
        }
    }
}

/// The cluster when a stage was first seen.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Sighting {
    pub stage: Stage,
    /// By the cluster's clock.
    pub at: Timestamp,
    /// The release that the whole cluster had when the watch began; none in the middle of an update.
    pub settled_at: Option<String>,
    /// Its image. A move to the multi-architecture image keeps the version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    settled_image: Option<String>,
    #[serde(default)]
    pub skipped: SkippedPools,
    pub overview: Overview,
    /// The uid of each node, since a replacement may have the same name.
    #[serde(default)]
    nodes: BTreeMap<NodeName, String>,
}

impl Sighting {
    /// The nodes that were deleted or replaced during this stage, if it updates any.
    pub fn nodes_lost_by(&self, next: &Self) -> Vec<NodeName> {
        if !self.stage.is_moving() {
            return Vec::new();
        }
        let nodes = self.nodes.iter();
        let lost = nodes.filter(|(name, uid)| next.nodes.get(*name) != Some(*uid));
        lost.map(|(name, _)| name.clone()).collect()
    }

    /// When the latest hop began, or was seen to be requested.
    pub(super) fn hop_began(&self) -> Timestamp {
        let is_in_hop = matches!(self.stage, Stage::ControlPlane { .. });
        match &self.overview.hop {
            Some(hop) if !is_in_hop || hop.completed_at.is_none() => {
                hop.started_at.unwrap_or(self.at)
            }
            Some(_) | None => self.at,
        }
    }

    pub(super) fn first(
        snapshot: &Snapshot,
        cluster: &ClusterVersion,
        skipped: SkippedPools,
        releases: &ConfigReleases,
    ) -> Self {
        let settled_at = settled_at(snapshot, cluster, &skipped, releases);
        let image = &cluster.status.desired.image;
        Self {
            nodes: node_uids(snapshot),
            stage: Stage::of(snapshot, cluster, settled_at.as_deref(), &skipped),
            at: snapshot.now,
            settled_image: settled_at.is_some().then(|| image.clone()),
            settled_at,
            overview: Overview::of(snapshot, cluster, &skipped),
            skipped,
        }
    }

    pub(super) fn next(
        &self,
        snapshot: &Snapshot,
        cluster: &ClusterVersion,
        skipped: SkippedPools,
    ) -> Self {
        Self {
            nodes: node_uids(snapshot),
            stage: Stage::of(snapshot, cluster, self.still_settled_at(cluster), &skipped),
            at: snapshot.now,
            settled_at: self.settled_at.clone(),
            settled_image: self.settled_image.clone(),
            overview: Overview::of(snapshot, cluster, &skipped),
            skipped,
        }
    }

    /// `None` once the cluster has accepted another image.
    pub(super) fn still_settled_at(&self, cluster: &ClusterVersion) -> Option<&str> {
        let image = self.settled_image.as_ref();
        let is_same = image.is_none_or(|image| *image == cluster.status.desired.image);
        self.settled_at.as_deref().filter(|_| is_same)
    }
}

fn node_uids(snapshot: &Snapshot) -> BTreeMap<NodeName, String> {
    let nodes = snapshot.nodes.values();
    let nodes = nodes.map(|it| (NodeName::new(it.name()), it.uid_text().to_owned()));
    nodes.collect()
}

/// The release that was requested, or that the control plane moves to.
pub(super) fn release_under_way(cluster: &ClusterVersion) -> Option<Release> {
    let desired = &cluster.status.desired;
    if let Some(asked) = &cluster.spec.desired_update {
        let is_accepted = if asked.image.is_empty() {
            asked.version.is_empty() || asked.version == desired.version
        } else {
            asked.image == desired.image
        };
        if !is_accepted {
            return Some(release(&asked.version, &asked.image));
        }
    }
    match cluster.status.history.first() {
        Some(head) if head.state == HistoryState::Completed && head.image == desired.image => None,
        Some(_) | None => Some(release(&desired.version, &desired.image)),
    }
}

fn release(version: &str, image: &str) -> Release {
    match version.parse() {
        Ok(version) => Release { version, image: image.to_owned() },
        Err(_) => Release::unnamed(image),
    }
}

fn minor_of(version: &str) -> Option<Minor> {
    Some(Minor::of(&version.parse().ok()?))
}

/// The release that an EUS channel leads to, if `version` is short of it.
pub(super) fn eus_goal(cluster: &ClusterVersion, version: &str) -> Option<Minor> {
    let goal: Minor = cluster.spec.channel.strip_prefix("eus-")?.parse().ok()?;
    (minor_of(version)? < goal).then_some(goal)
}

/// The goal of an EUS update in which `version` is only a stop on the way.
pub(super) fn goal_beyond(
    snapshot: &Snapshot,
    cluster: &ClusterVersion,
    version: &str,
) -> Option<Minor> {
    let minor = minor_of(version)?;
    let mut history = cluster.status.history.iter();
    let previous = history.find(|it| it.version != version);
    let is_patch = previous.and_then(|it| minor_of(&it.version)) == Some(minor);
    let mut kubelets = snapshot.nodes.values().filter_map(|it| it.kubelet_minor());
    let has_older_node = kubelets.any(|kubelet| kubelet < minor.kubernetes());
    if minor.is_eus() || (is_patch && !has_older_node) {
        return None;
    }
    eus_goal(cluster, version)
}

pub(super) fn is_updated(node: &Node, pool: &MachineConfigPool) -> bool {
    node.current_config() == pool.spec.configuration.name && !moves(node)
}

/// The pools with work left. An unready or joining node is none: it may have nothing to do with
/// the update. A paused pool's status may never catch up with its nodes.
pub(super) fn pools_behind<'a>(
    snapshot: &'a Snapshot,
    skipped: &SkippedPools,
) -> Vec<&'a MachineConfigPool> {
    let mut behind = Vec::new();
    for pool in snapshot.pools.values() {
        let is_reported = pool.spec.paused
            || pool.status.machine_count == 0
            || rolled_out_config(pool) == pool.spec.configuration.name;
        let mut nodes = snapshot.nodes_of(pool);
        if !is_reported
            || skipped.contains(pool)
            || nodes.any(|node| !node.current_config().is_empty() && !is_updated(node, pool))
        {
            behind.push(pool.as_ref());
        }
    }
    behind
}

pub(super) fn hop_completed_at(cluster: &ClusterVersion) -> Option<Timestamp> {
    Some(cluster.completed()?.completion_time?.into())
}

fn settled_at(
    snapshot: &Snapshot,
    cluster: &ClusterVersion,
    skipped: &SkippedPools,
    releases: &ConfigReleases,
) -> Option<String> {
    let head = cluster.status.history.first()?;
    let mut behind = pools_behind(snapshot, skipped).into_iter();
    let is_settled = head.state == HistoryState::Completed
        && !behind
            .any(|pool| skipped.contains(pool) || lacks_release(snapshot, cluster, pool, releases));
    is_settled.then(|| head.version.clone())
}

/// Tells the rest of an update from a later change of a MachineConfig.
fn lacks_release(
    snapshot: &Snapshot,
    cluster: &ClusterVersion,
    pool: &MachineConfigPool,
    releases: &ConfigReleases,
) -> bool {
    let version = &cluster.status.desired.version;
    let known = releases.of_pool(snapshot, pool).nodes;
    if known.values().any(|release| release != version) {
        return true;
    }
    let previous = cluster.status.history.get(1);
    if known.len() == snapshot.nodes_of(pool).count()
        && previous.is_none_or(|it| it.version != *version)
    {
        return false;
    }
    // Only signs are left: a release can't be read, or the last update kept the version.
    let behind_since = pool.condition("Updated").and_then(Condition::since);
    if behind_since <= hop_completed_at(cluster) {
        return true;
    }
    let Some(master) = snapshot.nodes.values().find(|node| node.is_control_plane()) else {
        return false;
    };
    let kubelet = &master.status.node_info.kubelet_version;
    snapshot.nodes_of(pool).any(|node| node.status.node_info.kubelet_version != *kubelet)
}
