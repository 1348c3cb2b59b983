//! Records what nodes, operators and pools do, with the cluster's own times where it keeps them.
//!
//! Every [`wait_for`](crate::wait::wait_for) shows it its snapshots. Only changes of stage are recorded,
//! so the history grows with the nodes and not with the hours. A worker that loads a run starts
//! with the state of everything; from that a reader learns what happened in its absence.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{
    ClusterOperator, Condition, Conditions as _, HistoryEntry, HistoryState, MachineConfigPool,
    Node, Status, View,
};
use windlass_cluster::{Objects, Snapshot, membership};
use windlass_engine::{Observer, Timestamp};

use crate::condition::recorded::SubjectKind;
use crate::condition::{Concern, Reason, fails_at_rest};
use crate::seen::SeenObjects;

/// A node takes five or six changes of stage for an update. One that has more is flapping.
const MOST_CHANGES: u32 = 12;

/// A budget holds most drains for a minute or two, while a pod moves. That is not worth a record.
const SHORTEST_HOLD: Duration = Duration::from_mins(5);

/// The most causes of delay that are recorded for one update of a node or an operator.
const MOST_HOLDS: usize = 3;

/// What has changed since the last record. Times are by the cluster's clock.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterChanges {
    /// When windlass saw it.
    pub at: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hop: Option<HopState>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub operators: Vec<OperatorState>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<NodeState>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pools: Vec<PoolCompletion>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub holds: Vec<Hold>,
}

impl ClusterChanges {
    /// Its kind of [`Observation`](windlass_engine::Observation).
    pub const KIND: &'static str = "cluster";
}

/// The newest entry of the cluster's update history.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HopState {
    /// The version of the entry before it.
    pub from: Option<String>,
    pub version: String,
    pub started_at: Option<Timestamp>,
    pub completed_at: Option<Timestamp>,
}

impl HopState {
    /// The first of these entries.
    pub fn of(history: &[HistoryEntry]) -> Option<Self> {
        let entry = history.first()?;
        Some(Self {
            from: history.get(1).map(|before| before.version.clone()),
            version: entry.version.clone(),
            started_at: entry.started_time.map(Timestamp::from),
            completed_at: match entry.state {
                HistoryState::Completed => entry.completion_time.map(Timestamp::from),
                HistoryState::Partial => None,
            },
        })
    }
}

/// An operator that has started on the hop's version, or has reached it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OperatorState {
    pub name: String,
    pub done: bool,
    /// When `Progressing` changed to match, if it did in this hop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
}

/// A node that has entered a stage.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeState {
    pub name: String,
    pub pool: Option<String>,
    pub stage: NodeStage,
    /// The configuration that it has.
    pub config: String,
    /// The configuration that it moves to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// The start of its boot id.
    pub boot: String,
    /// Tells a node from its replacement of the same name. Only a settled node has it on record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uid: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cordoned_at: Option<Timestamp>,
    /// When `Ready` last changed.
    pub ready_changed_at: Option<Timestamp>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeStage {
    /// Ready, and the machine-config daemon is not updating it.
    Settled,
    /// The daemon is at work, and has not asked for a drain.
    Working,
    Draining,
    /// Before or after the reboot.
    Drained,
    /// Not ready.
    Down,
}

/// A pool whose nodes all have its configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolCompletion {
    pub pool: String,
    pub config: String,
    pub at: Timestamp,
}

/// What delays a node or an operator.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Hold {
    /// `node worker-0`, `operator dns`.
    pub subject: String,
    pub what: String,
}

/// Records what has changed in a snapshot.
pub fn record_changes(snapshot: &Snapshot) {
    record(snapshot.now, |recorder| recorder.changes(snapshot));
}

/// Records the reasons that are delays of a node or an operator.
pub fn record_holds(reasons: &[Reason], now: Timestamp) {
    record(now, |recorder| ClusterChanges {
        holds: recorder.new_holds(reasons, now),
        ..ClusterChanges::default()
    });
}

fn record(at: Timestamp, find: impl FnOnce(&mut Recorder) -> ClusterChanges) {
    let Some(observer) = Observer::current() else {
        return;
    };
    let changes = observer.with_memory(find);
    if changes != ClusterChanges::default() {
        observer.record(ClusterChanges::KIND, &ClusterChanges { at, ..changes });
    }
}

/// What a run has on record. It outlasts a wait, because a node's update may span several.
#[derive(Default)]
struct Recorder {
    seen_operators: SeenObjects<ClusterOperator>,
    seen_nodes: SeenObjects<Node>,
    seen_pools: SeenObjects<MachineConfigPool>,
    hop: Option<HopState>,
    /// Whether each is done with the hop.
    operators: BTreeMap<String, bool>,
    nodes: BTreeMap<String, RecordedNode>,
    /// The configuration that each last completed.
    pools: BTreeMap<String, String>,
    /// By subject, without their numbers.
    holds: BTreeMap<String, BTreeSet<String>>,
}

struct RecordedNode {
    state: NodeState,
    /// Changes of stage since it was last given a configuration.
    changes: u32,
    /// The time of a cordon that is not part of its update.
    earlier_cordon: Option<Timestamp>,
}

impl Recorder {
    fn changes(&mut self, snapshot: &Snapshot) -> ClusterChanges {
        let hop = self.new_hop(snapshot);
        if hop.is_some() {
            self.seen_operators = SeenObjects::default();
        }
        let is_of_release = |operator: &&ClusterOperator| {
            let mut all = snapshot.release_operators();
            all.any(|other| other.name() == operator.name())
        };
        ClusterChanges {
            hop,
            operators: changed(&mut self.seen_operators, &snapshot.operators)
                .filter(is_of_release)
                .filter_map(|operator| self.operator(operator))
                .collect(),
            nodes: changed(&mut self.seen_nodes, &snapshot.nodes)
                .filter_map(|node| self.node(node, snapshot))
                .collect(),
            pools: changed(&mut self.seen_pools, &snapshot.pools)
                .filter_map(|pool| {
                    let at = pool.holds("Updated")?.since()?;
                    let config = &pool.status.configuration.name;
                    let known = self.pools.insert(pool.name().to_owned(), config.clone());
                    (known.as_ref() != Some(config)).then(|| PoolCompletion {
                        pool: pool.name().to_owned(),
                        config: config.clone(),
                        at,
                    })
                })
                .collect(),
            ..ClusterChanges::default()
        }
    }

    fn new_hop(&mut self, snapshot: &Snapshot) -> Option<HopState> {
        let hop = HopState::of(&snapshot.version()?.status.history)?;
        let known = self.hop.replace(hop.clone());
        if known.as_ref().map(|known| known.started_at) != Some(hop.started_at) {
            self.operators.clear();
            self.holds.retain(|subject, _| SubjectKind::Node.is_kind_of(subject));
        }
        (known.as_ref() != Some(&hop)).then_some(hop)
    }

    fn operator(&mut self, operator: &ClusterOperator) -> Option<OperatorState> {
        let hop = self.hop.as_ref()?;
        let done = operator.rolled_out() == Some(&hop.version);
        let is_progressing = operator.says("Progressing") == Status::True;
        let is_news = match self.operators.get(operator.name()) {
            Some(was_done) => done && !was_done,
            None => done || is_progressing,
        };
        if !is_news {
            return None;
        }
        self.operators.insert(operator.name().to_owned(), done);
        let since = operator.condition("Progressing").and_then(Condition::since);
        Some(OperatorState {
            name: operator.name().to_owned(),
            done,
            since: since.filter(|_| done != is_progressing && since >= hop.started_at),
        })
    }

    fn node(&mut self, node: &Node, snapshot: &Snapshot) -> Option<NodeState> {
        let mut state = state_of(node, snapshot);
        let is_settled = state.stage == NodeStage::Settled;
        let Some(known) = self.nodes.get_mut(node.name()) else {
            let first = RecordedNode {
                earlier_cordon: state.cordoned_at.take_if(|_| is_settled),
                state: state.clone(),
                changes: 0,
            };
            self.nodes.insert(state.name.clone(), first);
            return Some(state);
        };
        if is_settled {
            known.earlier_cordon = state.cordoned_at;
        }
        state.cordoned_at = state.cordoned_at.filter(|at| Some(*at) != known.earlier_cordon);
        let has_moved = (&state.boot, &state.config) != (&known.state.boot, &known.state.config);
        let was_settled = known.state.stage == NodeStage::Settled;
        if state.target.is_some() && state.target != known.state.target {
            known.changes = 0;
        }
        let is_news = match state.stage {
            NodeStage::Settled => !was_settled || has_moved,
            _ if known.changes >= MOST_CHANGES => false,
            // After a reboot it only precedes the uncordon by seconds.
            NodeStage::Working => was_settled,
            NodeStage::Draining | NodeStage::Drained | NodeStage::Down => {
                state.stage != known.state.stage
            }
        };
        if !is_news {
            return None;
        }
        known.changes += 1;
        known.state = state.clone();
        if is_settled {
            self.holds.remove(&SubjectKind::Node.named(&state.name));
        }
        Some(state)
    }

    fn new_holds(&mut self, reasons: &[Reason], now: Timestamp) -> Vec<Hold> {
        let is_new = |reason: &&Reason| {
            let is_of_one = matches!(
                SubjectKind::read(&reason.subject),
                Some((SubjectKind::Node | SubjectKind::Operator, _))
            );
            let is_brief = reason.since.is_some_and(|since| now.since(since) < SHORTEST_HOLD);
            if reason.concern >= Concern::Odd || is_brief || !is_of_one {
                return false;
            }
            let known = self.holds.entry(reason.subject.clone()).or_default();
            let words = reason.what.replace(|letter: char| letter.is_ascii_digit(), "");
            known.len() < MOST_HOLDS && known.insert(words)
        };
        let hold =
            |reason: &Reason| Hold { subject: reason.subject.clone(), what: reason.what.clone() };
        reasons.iter().filter(is_new).map(hold).collect()
    }
}

fn changed<'a, K: View>(
    seen: &mut SeenObjects<K>,
    now: &'a Objects<K>,
) -> impl Iterator<Item = &'a K> + use<'a, K> {
    seen.advance_to(now).changed.into_iter().map(|(object, _)| object)
}

fn state_of(node: &Node, snapshot: &Snapshot) -> NodeState {
    let stage = if node.says("Ready") != Status::True {
        NodeStage::Down
    } else if node.is_draining() {
        NodeStage::Draining
    } else if node.is_drained_by_operator() {
        NodeStage::Drained
    } else if matches!(node.config_state(), "Done" | "") || fails_at_rest(node) {
        NodeStage::Settled
    } else {
        NodeStage::Working
    };
    let is_moving = stage != NodeStage::Settled && node.desired_config() != node.current_config();
    let pool = membership(node, snapshot.pools.values().map(Arc::as_ref));
    NodeState {
        name: node.name().to_owned(),
        pool: pool.map(|pool| pool.name().to_owned()),
        stage,
        config: node.current_config().to_owned(),
        target: is_moving.then(|| node.desired_config().to_owned()),
        boot: node.status.node_info.boot_id.chars().take(8).collect(),
        uid: (stage == NodeStage::Settled).then(|| node.uid_text().chars().rev().take(8).collect()),
        cordoned_at: node.cordoned_at(),
        ready_changed_at: node.condition("Ready").and_then(Condition::since),
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::NodeName;
    use windlass_cluster::testing::fixtures::{at, healthy, node};

    use super::*;

    #[test]
    fn a_flapping_node_is_recorded_a_few_times_and_ends_settled() {
        let mut snapshot = healthy();
        let mut recorder = Recorder::default();
        assert_eq!(recorder.changes(&snapshot).nodes.len(), 5);
        assert_eq!(recorder.changes(&snapshot), ClusterChanges::default());
        let mut stages = Vec::new();
        for ready in [Status::Unknown, Status::True].repeat(100) {
            node(&mut snapshot, "worker-1", |node| {
                node.status.conditions[0].status = ready;
            });
            let changes = recorder.changes(&snapshot);
            stages.extend(changes.nodes.iter().map(|node| node.stage));
        }
        assert_eq!(stages, [NodeStage::Down, NodeStage::Settled].repeat(6));
    }

    #[test]
    fn a_node_that_degrades_without_being_chosen_has_begun_no_update() {
        let mut snapshot = healthy();
        let mut recorder = Recorder::default();
        recorder.changes(&snapshot);
        for (annotation, expect) in
            [(("state", "Degraded"), None), (("desiredConfig", "r1"), Some(NodeStage::Working))]
        {
            node(&mut snapshot, "worker-1", |node| {
                crate::testing::annotate(node, &[annotation]);
            });
            let changes = recorder.changes(&snapshot);
            assert_eq!(changes.nodes.first().map(|node| node.stage), expect);
        }
    }

    #[test]
    fn a_hold_is_recorded_once_whatever_its_numbers() {
        let mut recorder = Recorder::default();
        let mut check = |reason: Reason, expect: usize| {
            assert_eq!(recorder.new_holds(&[reason], at(0)).len(), expect);
        };
        let blocked = |what: &str| {
            Reason::waiting("node a", what).graded(Concern::BlockedDrain(NodeName::new("a")))
        };
        check(Reason::waiting("node a", "is being drained"), 0);
        check(blocked("does not drain: 3 pods").since(Some(at(-4))), 0);
        check(blocked("does not drain: 3 pods").since(Some(at(-5))), 1);
        check(blocked("does not drain: 2 pods"), 0);
        check(blocked("does not drain: a finalizer"), 1);
    }
}
