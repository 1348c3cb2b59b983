//! The watch between two lists of all pods.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{ClusterActivity, Planning, card, minutes};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError, FailureKind, Observer};

use super::comparison::Comparison;
use super::reader::{Place, READ_WORKLOADS, Reader};
use super::report::WorseChanges;
use super::tracker::{Tracker, UNREAD};

/// The signal with the [`WorseChanges`] of [`WatchWorkloads`].
pub const WORSE_SIGNAL: &str = "worse-than-before";

/// Between two looks at nodes that the shared watches show, and at nodes that must be listed.
const PAUSE: Duration = minutes(1);
const PAUSE_OF_LISTS: Duration = minutes(2);

/// A health check may delete a node that is down, and the next round starts as soon as it has.
const PAUSE_WHILE_DOWN: Duration = Duration::from_secs(10);

/// Once no node is followed, it only looks for workloads that recover.
const PAUSE_AT_REST: Duration = minutes(30);

/// 600 lists of a node's pods take two minutes under the rate limit.
const FIRST_LOOK: Duration = minutes(5);

/// Follows the updated nodes and the failing workloads, until something has changed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WatchWorkloads {
    pub comparison: Comparison,
    /// Whether a list of all pods is under way. That may wait, fail again and again, or be held by a
    /// pause or a gate, so the watch goes on following the nodes.
    pub is_beside_list: bool,
}

/// In the run's memory, and so new with each runner.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum FirstLook {
    #[default]
    NotStarted,
    /// It has not ended, or the run has yet to hear what it has found.
    Open,
    Done,
}

fn with_first_look<T>(work: impl FnOnce(&mut FirstLook) -> T) -> Option<T> {
    Some(Observer::current()?.with_memory(work))
}

/// For a step after which a disruption may start: waits until a new runner's watch has told the run
/// what has happened while no runner looked. Otherwise one more node would go.
pub async fn await_first_look(cx: &ActivityContext<Cluster>) {
    let began = cx.now();
    while with_first_look(|it| *it == FirstLook::Open) == Some(true) {
        if cx.now().since(began) >= FIRST_LOOK {
            return end_first_look();
        }
        cx.sleep(Duration::from_secs(1)).await;
    }
}

/// A list of all pods takes its place too.
pub(super) fn end_first_look() {
    with_first_look(|it| *it = FirstLook::Done);
}

impl ClusterActivity for WatchWorkloads {
    card!("watch-workloads", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<WorseChanges>;

    fn summary(&self) -> String {
        "look for workloads and nodes that are worse than before".to_owned()
    }

    fn assumed(&self) -> Option<Self::Output> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        READ_WORKLOADS.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        if self.is_beside_list {
            return Ok(Some(self.next_changes_of_nodes(&cx).await));
        }
        Ok(Some(self.next_changes(&cx).await))
    }
}

impl WatchWorkloads {
    /// Looks until there are any. It outlasts failed reads.
    async fn next_changes(&self, cx: &ActivityContext<Cluster>) -> WorseChanges {
        let comparison = &self.comparison;
        with_first_look(|it| {
            if *it == FirstLook::NotStarted {
                *it = FirstLook::Open;
            }
        });
        let mut tracker = Tracker::load(comparison);
        let mut reader = None;
        loop {
            let looked = Box::pin(self.look(cx.world(), &mut reader, &mut tracker)).await;
            let mut is_refused = false;
            if let Err(error) = looked {
                // A hosted cluster's kubeconfig may have been renewed.
                reader = None;
                is_refused = error.kind == FailureKind::Permanent;
                if is_refused {
                    let text = format!("workloads are not compared: {}", error.message);
                    tracker.warnings.insert(UNREAD.to_owned(), text);
                }
            }
            tracker.store();
            let changes = tracker.changes(comparison, false);
            if !changes.is_empty() {
                return changes;
            }
            end_first_look();
            let pause = if self.is_at_rest(&tracker, cx.world()) {
                reader = None;
                if tracker.workloads.is_empty() && comparison.worse.workloads.is_empty() {
                    // The next disruption starts another watch.
                    return std::future::pending().await;
                }
                PAUSE_AT_REST
            } else if is_refused || comparison.place != Place::Watched {
                PAUSE_OF_LISTS
            } else if tracker.nodes.has_undecided() {
                PAUSE_WHILE_DOWN
            } else {
                PAUSE
            };
            cx.sleep(pause).await;
        }
    }

    /// The list has just looked, so this begins with a pause.
    async fn next_changes_of_nodes(&self, cx: &ActivityContext<Cluster>) -> WorseChanges {
        let comparison = &self.comparison;
        let mut tracker = Tracker::load(comparison);
        let mut reader = None;
        while !self.is_at_rest(&tracker, cx.world()) {
            cx.sleep(PAUSE).await;
            let looked = Box::pin(self.look(cx.world(), &mut reader, &mut tracker)).await;
            // The list fails likewise, and says why.
            if looked.is_err() {
                reader = None;
                continue;
            }
            tracker.store_nodes();
            let found = tracker.nodes.news(&comparison.worse);
            if !found.is_empty() {
                return WorseChanges { found, ..WorseChanges::default() };
            }
        }
        drop(reader);
        std::future::pending().await
    }

    /// Whether no node is followed any more, and none is about to count as lost.
    fn is_at_rest(&self, tracker: &Tracker, cluster: &Cluster) -> bool {
        self.comparison.has_rested(cluster.time()) && !tracker.nodes.has_undecided()
    }

    async fn look<'a>(
        &self,
        cluster: &'a Cluster,
        reader: &mut Option<Reader<'a>>,
        tracker: &mut Tracker,
    ) -> Result<(), ActivityError> {
        let comparison = &self.comparison;
        let connected = match reader.take() {
            Some(connected) => connected,
            None => Reader::connect(cluster, &comparison.place).await?,
        };
        let reader = reader.insert(connected);
        if !comparison.has_rested(cluster.time()) {
            reader.subscribe(&comparison.place);
        }
        let nodes = reader.nodes(comparison.by_pools).await?;
        let now = cluster.time();
        tracker.see_nodes(&nodes, comparison, now);
        drop(nodes);
        if self.is_beside_list {
            return Ok(());
        }
        tracker.read_due(reader, comparison, now).await
    }
}
