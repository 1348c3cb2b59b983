//! How long a cluster's nodes took in the journal's earlier updates.

use std::collections::BTreeSet;

use windlass_cluster::ClusterId;
use windlass_history::report::cluster_history::ClusterHistory;
use windlass_workflows::{CLUSTER_UPDATE, EUS_UPDATE, WATCH};

use super::view::JournalView;

/// Hardware and workloads change, so older updates say little.
const RUNS: usize = 3;

/// In seconds, for the nodes outside the control plane. An open run is left out: it would change
/// the plan from one minute to the next.
pub(crate) fn node_times(journal: &JournalView, cluster: &ClusterId) -> Vec<u64> {
    let runs = journal.runs_on(cluster.as_str()).runs;
    let updates = runs.into_iter().rev().filter(|run| {
        run.ended.is_some() && [EUS_UPDATE, CLUSTER_UPDATE, WATCH].contains(&run.workflow.as_str())
    });
    let mut counted = BTreeSet::new();
    let of_runs = updates.map(|run| {
        // Damage is reported when the journal is opened for writing.
        let records: Vec<_> = journal.records_of(run.run).map_while(Result::ok).collect();
        times_in(&ClusterHistory::of(&records), &mut counted)
    });
    let timed = of_runs.filter(|times| !times.is_empty());
    timed.take(RUNS).flatten().collect()
}

/// A run and a watch may have seen the same update. `counted` has each node with its configuration.
fn times_in(history: &ClusterHistory, counted: &mut BTreeSet<(String, String)>) -> Vec<u64> {
    let mut times = Vec::new();
    for node in &history.nodes {
        if node.pool.as_deref().is_some_and(|pool| pool != "master")
            && history.is_typical(node)
            && let Some(took) = node.took()
            && counted.insert((node.node.clone(), node.config.clone()))
        {
            times.push(took.as_secs());
        }
    }
    times
}

#[cfg(test)]
mod tests {
    use windlass_activities::update::watch::{Gap, GapCause, Stage};
    use windlass_engine::Timestamp;

    use super::*;
    use windlass_history::report::cluster_history::{Moment, NodeUpdate};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_micros(second * 1_000_000)
    }

    fn node(name: &str, from: i64, to: i64) -> NodeUpdate {
        let [started, back] =
            [from, to].map(|second| Some(Moment { at: at(second), is_seen: true }));
        NodeUpdate {
            node: name.to_owned(),
            pool: Some("worker".to_owned()),
            started,
            down: started,
            back,
            is_done: true,
            has_rebooted: true,
            ..NodeUpdate::default()
        }
    }

    #[test]
    fn only_updates_that_a_watch_saw_whole_count_and_each_once() {
        let mut history = ClusterHistory {
            nodes: vec![
                node("before-the-watch", 0, 100),
                node("whole", 100, 400),
                node("in-a-gap", 900, 950),
                NodeUpdate { started: None, ..node("crashed", 1000, 1060) },
                NodeUpdate { down: None, ..node("no-reboot", 1100, 1110) },
            ],
            ..ClusterHistory::default()
        };
        history.watch.stage = Some(Stage::Complete { version: "4.18.5".to_owned() });
        history.watch.joined_at = Some(at(0));
        history.watch.gaps.push(Gap {
            from: at(500),
            to: at(900),
            cause: GapCause::NotRunning,
            hops: Vec::new(),
        });
        let mut counted = BTreeSet::new();
        assert_eq!(times_in(&history, &mut counted), [300]);
        assert!(times_in(&history, &mut counted).is_empty());
    }
}
