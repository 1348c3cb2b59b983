//! How long a cluster's nodes took in the journal's earlier updates.

use windlass_cluster::ClusterId;
use windlass_workflows::{CLUSTER_UPDATE, EUS_UPDATE};

use super::view::JournalView;
use crate::report::cluster_history::ClusterHistory;

/// Hardware and workloads change, so older updates say little.
const RUNS: usize = 3;

/// In seconds, for the nodes outside the control plane. An open run is left out: it would change
/// the plan from one minute to the next.
pub(crate) fn node_times(journal: &JournalView, cluster: &ClusterId) -> Vec<u64> {
    let runs = journal.runs_on(cluster.as_str()).runs;
    let updates = runs.into_iter().rev().filter(|run| {
        run.ended.is_some() && [EUS_UPDATE, CLUSTER_UPDATE].contains(&run.workflow.as_str())
    });
    let of_runs = updates.map(|run| {
        // Damage is reported when the journal is opened for writing.
        let records: Vec<_> = journal.records_of(run.run).map_while(Result::ok).collect();
        let mut nodes = ClusterHistory::of(&records).nodes;
        nodes.retain(|node| (node.pool.as_deref()).is_some_and(|pool| pool != "master"));
        let times = nodes.iter().filter_map(|node| Some(node.took()?.as_secs()));
        times.collect::<Vec<u64>>()
    });
    let timed = of_runs.filter(|times| !times.is_empty());
    timed.take(RUNS).flatten().collect()
}
