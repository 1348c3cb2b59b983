//! Follows the nodes' pulls.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{
    Condition, Conditions as _, MachineConfigNode, MachineConfigPool, PinnedImageSet, View as _,
};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow,
};
use windlass_common::condition::find_silence;
use windlass_common::rbac::{LIST_POOLS, MACHINE_CONFIG, Permission, on};
use windlass_common::silent::SilentNode;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::{LIST_SETS, SETS, has_our_set, is_ours};

/// A node tries again by itself, and a registry may be away for a moment.
const FAILURE_PERSISTS: Duration = minutes(10);

/// Returns how many nodes have all images; `None` if the sets were deleted first.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitImages {
    /// Whether the run waits for a window at the same time.
    pub is_ahead_of_window: bool,
}

impl AwaitImages {
    fn limit(&self) -> Duration {
        minutes(if self.is_ahead_of_window { 24 * 60 } else { 60 })
    }
}

impl ClusterActivity for AwaitImages {
    card!("await-images", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<usize>;

    fn summary(&self) -> String {
        "wait until the nodes have the images".to_owned()
    }

    fn assumed(&self) -> Option<Option<usize>> {
        Some(Some(0))
    }

    fn permissions() -> Vec<Permission> {
        vec![
            LIST_SETS,
            LIST_POOLS,
            on("list", MACHINE_CONFIG, "machineconfignodes"),
            on("list", "", "nodes"),
        ]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        if self.is_ahead_of_window { Spread::ZERO } else { Spread::minutes(30, 60) }
    }

    fn limits(&self) -> ActivityOptions {
        slow(self.limit() + minutes(5))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<usize>, ActivityError> {
        let cluster = cx.world();
        let all = Query::default();
        let until = cx.now().plus(self.limit());
        let mut streak = FailureStreak::default();
        loop {
            let sets: Vec<PinnedImageSet> = cluster.list(&all).await?;
            let sets = sets.iter().map(PinnedImageSet::name).filter(|set| is_ours(set));
            let sets: Vec<&str> = sets.collect();
            if sets.is_empty() {
                return Ok(None);
            }
            let pools: Vec<MachineConfigPool> = cluster.list(&all).await?;
            let pull = PullProgress::of(&sets, &pools, &cluster.list(&all).await?);
            let mut progress = format!("{} of {} nodes have the images", pull.done, pull.nodes);
            if pull.nodes > 0 && pull.done == pull.nodes {
                return Ok(Some(pull.done));
            }
            if let Some(silence) = pull.only_silent_left(cluster).await? {
                progress = format!("{progress}, and {silence}");
                // Ahead of a window it costs nothing to wait for the node's return.
                if !self.is_ahead_of_window {
                    return Err(ActivityError::permanent(SilentNode::CODE, progress));
                }
            }
            let now = cx.now();
            let failure = streak.record(pull.failure, now);
            let late = (now >= until)
                .then(|| format!("after {} h, {progress}", self.limit().as_secs() / 3600));
            let degraded = pools.iter().filter(|pool| has_our_set(pool)).find_map(|pool| {
                let why = degraded_by_pull(pool)?.explanation();
                Some(format!("pool {} is degraded: {why}", pool.name()))
            });
            if let Some(why) = degraded.or(failure).or(late) {
                return Err(ActivityError::permanent("pull-failed", why));
            }
            cx.progress(progress);
            cx.sleep(minutes(1)).await;
        }
    }
}

pub(super) fn degraded_by_pull(pool: &MachineConfigPool) -> Option<&Condition> {
    pool.holds("PinnedImageSetsDegraded")
}

/// Failures that were seen without a break.
#[derive(Default)]
struct FailureStreak {
    since: Option<Timestamp>,
}

impl FailureStreak {
    /// Returns the failure once it persists.
    fn record(&mut self, failure: Option<String>, now: Timestamp) -> Option<String> {
        if failure.is_none() {
            self.since = None;
        } else if now.since(*self.since.get_or_insert(now)) >= FAILURE_PERSISTS {
            return failure;
        }
        None
    }
}

#[derive(Default, PartialEq, Eq, Debug)]
struct PullProgress {
    nodes: usize,
    done: usize,
    failure: Option<String>,
    /// The names of the nodes that lack images.
    unfinished: Vec<String>,
}

impl PullProgress {
    /// Names the unfinished nodes, if all of them are silent.
    async fn only_silent_left(&self, cluster: &Cluster) -> Result<Option<String>, ActivityError> {
        if self.done == 0 {
            return Ok(None);
        }
        let mut silences = Vec::new();
        // One at a time, since the first is usually not silent, and a cluster may have hundreds.
        for name in &self.unfinished {
            let Some(silent) = find_silence(cluster, name).await? else {
                return Ok(None);
            };
            silences.push(silent.to_string());
        }
        Ok(Some(silences.join(", ")))
    }

    /// A pool's own count includes nodes that have not heard of a set.
    ///
    /// upstream: pinned-images-progress
    fn of(sets: &[&str], pools: &[MachineConfigPool], nodes: &[MachineConfigNode]) -> Self {
        let mut progress = Self::default();
        for node in nodes {
            let pool = pools.iter().find(|pool| pool.name() == node.spec.pool.name);
            // The controller may not have told all pools yet.
            let is_meant = SETS
                .iter()
                .any(|(set, role)| sets.contains(set) && *role == node.spec.pool.name.as_str());
            if !is_meant && !pool.is_some_and(has_our_set) {
                continue;
            }
            progress.nodes += 1;
            let mut sets = node.status.pinned_image_sets.iter();
            let set = sets.find(|set| is_ours(&set.name));
            if set.is_some_and(|it| {
                it.current_generation > 0 && it.current_generation == it.desired_generation
            }) {
                progress.done += 1;
                continue;
            }
            progress.unfinished.push(node.name().to_owned());
            let error = set.map_or("", |set| set.last_failed_generation_error.as_str());
            if !error.is_empty() && !is_timeout(error) {
                progress.failure = Some(format!("node {}: {error}", node.name()));
            }
        }
        progress
    }
}

/// The daemon pulls for two minutes at a time, and reports each break as a failure.
fn is_timeout(error: &str) -> bool {
    error.contains("incomplete after timeout") || error.contains("context deadline exceeded")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};
    use windlass_cluster::testing::FakeApiServer;
    use windlass_common::testing::silence;

    use super::*;

    #[test]
    fn two_short_failures_are_not_one_long_one() {
        let mut streak = FailureStreak::default();
        for (minute, fails, gives_up) in
            [(0, true, false), (1, false, false), (180, true, false), (190, true, true)]
        {
            let now = Timestamp::from_micros(0).plus(minutes(minute));
            let failure = streak.record(fails.then(String::new), now);
            assert_eq!(failure.is_some(), gives_up, "{minute}");
        }
    }

    #[test]
    fn only_our_set_counts_and_a_break_is_no_failure() {
        let node = |pool: &str, set: Value| {
            let node = json!({
                "metadata": {"name": "a"},
                "spec": {"pool": {"name": pool}},
                "status": {"pinnedImageSets": [set]},
            });
            from_value::<MachineConfigNode>(node).unwrap()
        };
        let done =
            |name: &str| json!({"name": name, "currentGeneration": 1, "desiredGeneration": 1});
        let failed = |error: &str| {
            json!({
                "name": "windlass-worker",
                "desiredGeneration": 1,
                "lastFailedGenerationError": error,
            })
        };
        let mut nodes = vec![
            node("master", done("windlass-master")),
            node("worker", done("theirs")),
            node("worker", failed("requeue: prefetching images incomplete after timeout: 2m0s")),
            node("apart", done("theirs")),
        ];
        let slow =
            PullProgress { nodes: 3, done: 1, failure: None, unfinished: vec!["a".to_owned(); 2] };
        let sets = SETS.map(|(name, _)| name);
        assert_eq!(PullProgress::of(&sets, &[], &nodes), slow);
        // Workers that need no image have no set to wait for.
        assert_eq!(PullProgress::of(&sets[..1], &[], &nodes).nodes, 1);
        nodes.push(node("worker", failed("manifest unknown")));
        let failure = PullProgress::of(&sets, &[], &nodes).failure;
        assert_eq!(failure.as_deref(), Some("node a: manifest unknown"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_node_is_named_once_all_others_have_the_images() {
        let server = FakeApiServer::healthy();
        server.edit("/api/v1/nodes", "worker-0", silence);
        let cluster = server.cluster().await;
        let named = "node worker-0 has been silent since 2026-03-01 12:00:00Z";
        for (unfinished, expected) in [("worker-0 worker-1", None), ("worker-0", Some(named))] {
            let pull = PullProgress {
                done: 3,
                unfinished: unfinished.split(' ').map(str::to_owned).collect(),
                ..PullProgress::default()
            };
            let found = pull.only_silent_left(&cluster).await.unwrap();
            assert_eq!(found.as_deref(), expected);
        }
    }
}
