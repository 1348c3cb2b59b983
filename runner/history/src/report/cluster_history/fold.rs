//! Joins the changes that a run's waits recorded, whichever step or worker saw them.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use windlass_activities::card::ClusterActivity as _;
use windlass_activities::condition::recorded::SubjectKind;
use windlass_activities::recorder::{
    ClusterChanges, Hold, HopState, NodeStage, NodeState, OperatorState, PoolCompletion,
};
use windlass_activities::update::control_plane::{AwaitControlPlane, ControlPlaneUpdated};
use windlass_activities::update::watch::WatchLog;
use windlass_engine::{CommandId, Event, Json, Observation, Record, Timestamp};

use super::{ClusterHistory, Hop, Moment, NodeUpdate, OperatorUpdate, PoolUpdate};

/// A node is uncordoned, and a wait ends, within minutes. If we see that later, we were away.
const NOTICE_LIMIT: Duration = Duration::from_mins(10);

impl ClusterHistory {
    /// Reads one run's records. Those of earlier builds have only the times of hops.
    pub fn of<'a>(records: impl IntoIterator<Item = &'a Record>) -> Self {
        let mut fold = HistoryFold::default();
        for record in records {
            fold.apply(record);
        }
        fold.finish()
    }
}

/// When the cluster finished what a step waited for, if that was long before the step ended.
pub fn finished_unseen(
    output: &Json,
    started_at: Timestamp,
    ended_at: Timestamp,
) -> Option<Timestamp> {
    #[derive(Deserialize)]
    struct Completed {
        completed_at: Timestamp,
    }
    let at = output.to::<Completed>().ok()?.completed_at;
    (at >= started_at && is_late(at, ended_at)).then_some(at)
}

/// Whether windlass must have been away between something and its notice of it.
pub fn is_late(at: Timestamp, seen_at: Timestamp) -> bool {
    seen_at.since(at) > NOTICE_LIMIT
}

#[derive(Default)]
struct HistoryFold {
    run_started_at: Option<Timestamp>,
    awaited_hop: Option<CommandId>,
    hops: Vec<Hop>,
    nodes: BTreeMap<String, NodeTrack>,
    finished: Vec<NodeUpdate>,
    completions: Vec<PoolCompletion>,
    /// When each was seen.
    holds: Vec<(Hold, Timestamp)>,
    watch: WatchLog,
}

struct NodeTrack {
    /// Its state before the update.
    before: NodeState,
    update: Option<NodeUpdate>,
    /// Whether it was seen to drain or go down in that.
    was_disrupted: bool,
}

impl HistoryFold {
    fn apply(&mut self, record: &Record) {
        self.run_started_at.get_or_insert(record.at);
        self.watch.apply(record);
        let observation = Observation::of(&record.event);
        if let Some(changes) = observation.and_then(|one| one.read(ClusterChanges::KIND)) {
            self.changed(changes);
        } else if let Event::ActivityScheduled { command, activity, .. } = &record.event
            && activity == AwaitControlPlane::NAME.as_str()
        {
            self.awaited_hop = Some(*command);
        } else if let Event::ActivityCompleted { command, output, .. } = &record.event
            && self.awaited_hop == Some(*command)
            && let Ok(updated) = output.to::<ControlPlaneUpdated>()
        {
            self.hop(HopState {
                from: self.hops.last().map(|hop| hop.version.clone()),
                version: updated.release.version.to_string(),
                started_at: updated.started_at,
                completed_at: updated.completed_at,
            });
        }
    }

    fn changed(&mut self, changes: ClusterChanges) {
        let seen = Moment { at: changes.at, is_seen: true };
        if let Some(hop) = changes.hop {
            self.hop(hop);
        }
        for operator in &changes.operators {
            self.operator(operator, seen);
        }
        for node in changes.nodes {
            self.node(node, seen);
        }
        self.completions.extend(changes.pools);
        for hold in changes.holds {
            self.holds.push((hold.clone(), changes.at));
            self.hold(hold);
        }
    }

    fn hop(&mut self, state: HopState) {
        let Some(started_at) = state.started_at else {
            return;
        };
        match self.hops.iter_mut().rfind(|hop| hop.started_at == started_at) {
            Some(hop) => {
                hop.version = state.version;
                hop.completed_at = state.completed_at;
            }
            None => self.hops.push(Hop {
                from: state.from,
                version: state.version,
                started_at,
                completed_at: state.completed_at,
                operators: Vec::new(),
            }),
        }
    }

    fn operator(&mut self, state: &OperatorState, seen: Moment) {
        let moment = state.since.map_or(seen, exact);
        let outdated = stale_holds(&self.holds, &SubjectKind::Operator.named(&state.name), moment);
        let Some(operator) = self.operator_named(&state.name) else {
            return;
        };
        if !state.done {
            operator.started.get_or_insert(moment);
        } else if operator.ended.is_none() {
            operator.ended = Some(moment);
            operator.holds.retain(|hold| !outdated.contains(hold));
        }
    }

    /// Its part in the latest hop.
    fn operator_named(&mut self, name: &str) -> Option<&mut OperatorUpdate> {
        let operators = &mut self.hops.last_mut()?.operators;
        if !operators.iter().any(|known| known.operator == name) {
            operators
                .push(OperatorUpdate { operator: name.to_owned(), ..OperatorUpdate::default() });
        }
        operators.iter_mut().find(|known| known.operator == name)
    }

    fn node(&mut self, state: NodeState, seen: Moment) {
        let first = || NodeTrack { before: state.clone(), update: None, was_disrupted: false };
        let track = self.nodes.entry(state.name.clone()).or_insert_with(first);
        track.was_disrupted |= !matches!(state.stage, NodeStage::Settled | NodeStage::Working);
        let before = &track.before;
        let update = track.update.get_or_insert_with(|| NodeUpdate {
            node: state.name.clone(),
            pool: state.pool.clone(),
            ..NodeUpdate::default()
        });
        update.has_rebooted |= state.boot != before.boot;
        let was_back = update.back.is_some();
        advance(update, before, &state, seen);
        if let Some(back) = update.back.filter(|_| !was_back && !update.holds.is_empty()) {
            let outdated = stale_holds(&self.holds, &SubjectKind::Node.named(&state.name), back);
            update.holds.retain(|hold| !outdated.contains(hold));
        }
        if state.stage == NodeStage::Settled {
            // A node that has joined, was replaced or was only unready has not been updated. Nor
            // has one that took a configuration without a drain or a reboot.
            let is_replaced = before.uid.is_some() && state.uid != before.uid;
            let is_reconfigured =
                content(&state.config) != content(&before.config) && !before.config.is_empty();
            let has_booted = state.boot != before.boot;
            let update = track.update.take();
            if !is_replaced && (has_booted || is_reconfigured && track.was_disrupted) {
                self.finished.extend(update);
            }
            track.was_disrupted = false;
            track.before = state;
        }
    }

    fn hold(&mut self, Hold { subject, what }: Hold) {
        let is_in_hop = self.hops.last().is_some_and(|hop| hop.completed_at.is_none());
        let holds = match SubjectKind::read(&subject) {
            Some((SubjectKind::Node, name)) => {
                let update = self.nodes.get_mut(name).and_then(|track| track.update.as_mut());
                update.map(|update| &mut update.holds)
            }
            Some((SubjectKind::Operator, name)) if is_in_hop => {
                self.operator_named(name).map(|operator| &mut operator.holds)
            }
            Some(_) | None => None,
        };
        if let Some(holds) = holds.filter(|holds| !holds.contains(&what)) {
            holds.push(what);
        }
    }

    fn finish(mut self) -> ClusterHistory {
        let watch = std::mem::take(&mut self.watch);
        for hop in watch.gaps.iter().flat_map(|gap| &gap.hops) {
            self.hop(hop.clone());
        }
        self.hops.sort_by_key(|hop| hop.started_at);
        let is_in_run = |at: Timestamp| Some(at) >= self.run_started_at;
        let mut hops = self.hops;
        hops.retain(|hop| hop.completed_at.is_none_or(is_in_run));
        hops.iter_mut().for_each(order_operators);
        // A node that has been down since before the run is not being updated.
        let open = self.nodes.into_values().filter_map(|track| track.update);
        let open = open.filter(|update| {
            update.started.is_some() || update.down.is_some_and(|down| is_in_run(down.at))
        });
        let mut nodes: Vec<NodeUpdate> = self.finished.into_iter().chain(open).collect();
        nodes.sort_by_key(|update| update.moments().next());
        let mut pools = pools(&nodes, &self.completions);
        for pool in &mut pools {
            // Other nodes may have finished before the watch began.
            pool.is_start_known &= Some(pool.started_at) > watch.joined_at;
        }
        ClusterHistory { hops, nodes, pools, watch }
    }
}

/// A worker that wakes up first sees the state from before its sleep, and finds it overdue.
fn stale_holds(holds: &[(Hold, Timestamp)], subject: &str, end: Moment) -> Vec<String> {
    let stale = holds.iter().filter(|(hold, at)| hold.subject == subject && *at > end.at);
    stale.map(|(hold, _)| hold.what.clone()).collect()
}

/// The hash in `rendered-POOL-HASH`, which is the same for equal configurations of two pools.
fn content(config: &str) -> &str {
    config.rsplit('-').next().unwrap_or(config)
}

const fn exact(at: Timestamp) -> Moment {
    Moment { at, is_seen: false }
}

/// Adds what a new state says to a node's update.
fn advance(update: &mut NodeUpdate, before: &NodeState, state: &NodeState, seen: Moment) {
    update.config.clone_from(state.target.as_ref().unwrap_or(&state.config));
    update.keeps_config = content(&update.config) == content(&before.config);
    let has_rebooted = state.boot != before.boot;
    if let Some(at) = state.cordoned_at
        && update.started.is_none_or(|started| started.is_seen)
    {
        update.started = Some(exact(at));
    }
    let ready_changed_at = state.ready_changed_at.map(exact);
    match state.stage {
        NodeStage::Down if has_rebooted => {}
        NodeStage::Down => {
            // The last outage before the new boot is the reboot.
            update.down = ready_changed_at.or(Some(seen));
        }
        NodeStage::Working | NodeStage::Draining if !has_rebooted => {
            update.started.get_or_insert(seen);
        }
        NodeStage::Drained if !has_rebooted => {
            update.drained.get_or_insert(seen);
        }
        NodeStage::Working | NodeStage::Draining | NodeStage::Drained | NodeStage::Settled => {
            // After a very short reboot `Ready` has not changed.
            let is_new = has_rebooted && state.ready_changed_at != before.ready_changed_at;
            let back = ready_changed_at.filter(|_| is_new).unwrap_or(seen);
            update.back.get_or_insert(back);
        }
    }
    if state.stage == NodeStage::Settled {
        update.is_done = true;
        let is_timely = |back: Moment| !is_late(back.at, seen.at);
        let was_watched = update.started.is_some() && update.back.is_some_and(is_timely);
        update.uncordoned = was_watched.then_some(seen);
    }
    // A watch that catches up after a sleep shows old stages late.
    if let Some(next) = update.down.or(update.back) {
        for earlier in [&mut update.started, &mut update.drained] {
            earlier.take_if(|moment| moment.is_seen && moment.at > next.at);
        }
    }
}

/// Sorts a hop's operators by time. None can have ended after the hop.
fn order_operators(hop: &mut Hop) {
    for operator in &mut hop.operators {
        if let (Some(ended), Some(at)) = (&mut operator.ended, hop.completed_at)
            && ended.at > at
        {
            *ended = Moment { at, is_seen: true };
        }
    }
    hop.operators.sort_by_key(|operator| (operator.started.or(operator.ended), operator.ended));
}

fn pools(nodes: &[NodeUpdate], completions: &[PoolCompletion]) -> Vec<PoolUpdate> {
    let mut pools: Vec<PoolUpdate> = Vec::new();
    for node in nodes {
        let (Some(pool), Some(first)) = (&node.pool, node.moments().next()) else {
            continue;
        };
        let rollout = (pool, &node.config);
        if !pools.iter().any(|known| (&known.pool, &known.config) == rollout) {
            let completion = completions
                .iter()
                .find(|done| (&done.pool, &done.config) == rollout && done.at >= first.at);
            pools.push(PoolUpdate {
                pool: pool.clone(),
                config: node.config.clone(),
                started_at: first.at,
                is_start_known: node.started.is_some(),
                completed_at: completion.map(|done| done.at),
            });
        }
    }
    pools
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(minute: i64) -> Timestamp {
        Timestamp::from_micros(minute * 60_000_000)
    }

    fn node(minute: i64, stage: NodeStage, boot: &str, ready_minute: i64) -> ClusterChanges {
        let node = NodeState {
            name: "a".to_owned(),
            pool: None,
            stage,
            config: "c".to_owned(),
            target: None,
            boot: boot.to_owned(),
            uid: None,
            cordoned_at: (stage != NodeStage::Settled).then_some(at(1)),
            ready_changed_at: Some(at(ready_minute)),
        };
        ClusterChanges { at: at(minute), nodes: vec![node], ..ClusterChanges::default() }
    }

    fn hold(minute: i64, what: &str) -> ClusterChanges {
        let hold = Hold { subject: "node a".to_owned(), what: what.to_owned() };
        ClusterChanges { at: at(minute), holds: vec![hold], ..ClusterChanges::default() }
    }

    #[test]
    fn only_a_node_that_drained_or_rebooted_is_listed() {
        use NodeStage::{Down, Draining, Settled, Working};
        for (stage, config, boot, uid, is_typical) in [
            (Working, "rendered-worker-1a", "1", "a", None),
            (Working, "rendered-canary-2b", "1", "a", None),
            (Draining, "rendered-canary-2b", "1", "a", Some(false)),
            (Draining, "rendered-canary-2b", "2", "a", Some(true)),
            (Down, "rendered-canary-1a", "2", "a", Some(false)),
            (Down, "rendered-canary-2b", "2", "replaced", None),
        ] {
            let mut fold = HistoryFold::default();
            for (stage, config, boot, uid) in [
                (Settled, "rendered-canary-1a", "1", "a"),
                (stage, "rendered-canary-1a", "1", "a"),
                (Settled, config, boot, uid),
            ] {
                let mut changes = node(1, stage, boot, 0);
                changes.nodes[0].config = config.to_owned();
                changes.nodes[0].uid = Some(uid.to_owned());
                changes.nodes[0].cordoned_at = None;
                fold.changed(changes);
            }
            let history = fold.finish();
            let found = history.nodes.first().map(|it| history.is_typical(it));
            assert_eq!(found, is_typical, "{stage:?} {config} {boot} {uid}");
        }
    }

    #[test]
    fn what_a_watch_shows_late_is_not_taken_for_the_present() {
        let mut fold = HistoryFold::default();
        for changes in [
            node(0, NodeStage::Settled, "old", 0),
            node(1, NodeStage::Draining, "old", 0),
            hold(10, "does not drain"),
            hold(600, "has not come back"),
            node(601, NodeStage::Drained, "old", 0),
            node(601, NodeStage::Down, "old", 20),
            node(601, NodeStage::Settled, "new", 25),
        ] {
            fold.changed(changes);
        }
        let expect = NodeUpdate {
            node: "a".to_owned(),
            config: "c".to_owned(),
            started: Some(exact(at(1))),
            down: Some(exact(at(20))),
            back: Some(exact(at(25))),
            is_done: true,
            has_rebooted: true,
            keeps_config: true,
            holds: vec!["does not drain".to_owned()],
            ..NodeUpdate::default()
        };
        assert_eq!(fold.finish().nodes, [expect]);
    }
}
