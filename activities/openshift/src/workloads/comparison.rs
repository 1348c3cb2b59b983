//! What a run knows for its comparison. The workflow keeps it, and gives it to the step and the
//! watch.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Not;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::NodeName;
use windlass_common::card::minutes;
use windlass_common::check::AcceptedFindings;
use windlass_engine::Timestamp;

use super::hashes::Hashes;
use super::pod::PATIENCE;
use super::reader::Place;
use super::report::{Worse, WorseChanges};
use super::settings::WorkloadSettings;

/// How long a node is followed after its update, and how far back the rules count.
pub(super) const FOLLOWED: Duration = minutes(2 * 60);

/// The waits for workloads that are about to stop a run take [`PATIENCE`] at most in this time.
const HOLD_PERIOD: Duration = minutes(4 * 60);

/// A short wait still costs the pool its pace, since it comes to rest first.
const SHORTEST_HOLD: Duration = minutes(5);

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Comparison {
    #[serde(skip_serializing_if = "WorkloadSettings::is_default")]
    pub settings: WorkloadSettings,
    pub place: Place,
    /// Whether a node must have its pool's target to count as updated. Otherwise a reboot does.
    #[serde(skip_serializing_if = "Not::not")]
    pub by_pools: bool,
    /// A node pool whose nodes are updated from the start, and get their pods with each drain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new_pool: Option<String>,
    #[serde(skip_serializing_if = "Not::not")]
    pub is_canary_cluster: bool,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub canaries: BTreeSet<NodeName>,
    /// Once other nodes roll, a pod on a canary is like any other.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_past_canaries: bool,
    /// `None` while a disruption is under way.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub calm_since: Option<Timestamp>,
    /// Only findings of workloads and lost nodes.
    #[serde(skip_serializing_if = "AcceptedFindings::is_empty")]
    pub accepted: AcceptedFindings,
    #[serde(skip_serializing_if = "Worse::is_empty")]
    pub worse: Worse,
    /// The workloads that the run has rolled out, by namespace. No names stand for all of that
    /// namespace. They are on the run's own cluster, also if its workloads are on a hosted one. Only
    /// the last list gets them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub own_rollouts: BTreeMap<String, BTreeSet<String>>,
    /// The IDs of the worse workloads whose last ready pods are on the nodes that would go next.
    #[serde(skip)]
    pub last_pods: BTreeSet<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) baseline: Option<Baseline>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) holds: Vec<RoundHold>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Baseline {
    /// When the first list was read.
    pub(super) began: Timestamp,
    /// That time, or the end of the last outage. Nothing earlier counts.
    pub(super) since: Timestamp,
    /// When the last list was read.
    pub(super) listed_at: Timestamp,
    /// Each workload that has run at any list, and still has pods. So no night forgives the last.
    pub(super) workloads: Hashes,
    /// Those of them whose pods already restarted often when they were added.
    #[serde(default, skip_serializing_if = "Hashes::is_empty")]
    pub(super) restless: Hashes,
    /// The boot and the configuration of each node that was old at the first list.
    pub(super) old_nodes: Hashes,
}

/// A wait for workloads that were about to stop the run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct RoundHold {
    pub(super) at: Timestamp,
    pub(super) seconds: u64,
}

/// The result of a list. It has only what the [`Comparison`] lacks.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct WorkloadsRead {
    /// `None` if not even the nodes could be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Hashes::is_empty")]
    pub(super) added: Hashes,
    /// Those of the added ones whose pods restart often.
    #[serde(skip_serializing_if = "Hashes::is_empty")]
    pub(super) restless: Hashes,
    #[serde(skip_serializing_if = "Hashes::is_empty")]
    pub(super) removed: Hashes,
    /// Only in the first.
    #[serde(skip_serializing_if = "Hashes::is_empty")]
    pub(super) old_nodes: Hashes,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) hold: Option<RoundHold>,
    /// Whether a lost node has ended the wait before its workloads were judged.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_cut_short: bool,
    #[serde(skip_serializing_if = "WorseChanges::is_empty")]
    pub changes: WorseChanges,
}

impl Comparison {
    pub fn new(settings: WorkloadSettings, place: Place) -> Self {
        Self { settings, place, ..Self::default() }
    }

    /// `None` before the first list.
    pub fn listed_at(&self) -> Option<Timestamp> {
        Some(self.baseline.as_ref()?.listed_at)
    }

    pub fn take_in(&mut self, read: WorkloadsRead) {
        self.worse.apply(read.changes);
        self.holds.extend(read.hold);
        let Some(at) = read.at else { return };
        let baseline = self.baseline.get_or_insert_with(|| Baseline {
            began: at,
            since: at,
            listed_at: at,
            workloads: Hashes::default(),
            restless: Hashes::default(),
            old_nodes: read.old_nodes,
        });
        baseline.listed_at = at;
        baseline.workloads.0.extend(read.added.0);
        baseline.restless.0.extend(read.restless.0);
        for known in [&mut baseline.workloads, &mut baseline.restless] {
            known.0.retain(|it| !read.removed.contains(*it));
        }
    }

    /// Says that an outage has ended, in which pods and nodes were meant to be down.
    pub fn count_from(&mut self, now: Timestamp) {
        if let Some(baseline) = &mut self.baseline {
            baseline.since = now;
        }
    }

    pub(super) fn is_in_wave(&self, node: &str) -> bool {
        self.canaries.iter().any(|it| it.as_str() == node)
    }

    pub(super) fn has_run(&self, workload: u32) -> bool {
        let baseline = self.baseline.as_ref();
        baseline.is_some_and(|it| it.workloads.contains(workload))
    }

    pub(super) fn is_first_list(&self, now: Timestamp) -> bool {
        self.baseline.iter().all(|it| it.began == now)
    }

    pub(super) fn was_restless(&self, workload: u32) -> bool {
        let baseline = self.baseline.as_ref();
        baseline.is_some_and(|it| it.restless.contains(workload))
    }

    /// Whether no node is followed any more.
    pub(super) fn has_rested(&self, now: Timestamp) -> bool {
        self.calm_since.is_some_and(|it| now.since(it) > FOLLOWED)
    }

    /// How much longer the run may wait for workloads that are about to stop it.
    pub(super) fn hold_left(&self, now: Timestamp) -> Duration {
        let recent = self.holds.iter().filter(|it| now.since(it.at) < HOLD_PERIOD);
        let used = recent.map(|it| Duration::from_secs(it.seconds).max(SHORTEST_HOLD));
        PATIENCE.saturating_sub(used.sum())
    }
}
