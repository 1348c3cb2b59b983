//! What ended runs left behind, for a follow-up run to take over.

use windlass_cluster::{ClusterId, PoolName};
use windlass_engine::OpenRun;
use windlass_history::run::change::ChangeId;
use windlass_workflows::paused_pool;

use super::view::JournalView;

/// The ended runs of a cluster, oldest first, with the temporary changes that no later run took
/// over. Those without any are left out.
pub(crate) fn left_behind(journal: &JournalView, cluster: &ClusterId) -> Vec<OpenRun> {
    let runs = journal.runs_on(cluster.as_str()).runs;
    let has_left = |run: &&OpenRun| run.ended.is_some() && !run.held.is_empty();
    let mut leaving: Vec<OpenRun> = runs.iter().filter(has_left).cloned().collect();
    if leaving.is_empty() {
        return leaving;
    }
    let holders = journal.last_holders(&runs);
    leaving.retain_mut(|run| {
        let mut held = std::mem::take(&mut run.held);
        held.retain(|key, _| holders.get(&ChangeId::of(run, key)) == Some(&run.run));
        run.held = held;
        !run.held.is_empty()
    });
    leaving
}

/// The pools that runs of this journal left paused and that no later run took over.
pub(crate) fn left_paused(journal: &JournalView, cluster: &ClusterId) -> Vec<PoolName> {
    let runs = left_behind(journal, cluster);
    let keys = runs.iter().flat_map(|run| run.held.keys());
    keys.filter_map(|key| paused_pool(key)).map(PoolName::new).collect()
}
