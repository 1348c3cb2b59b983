//! Pools that ended runs left paused, for a follow-up run to take over.

use windlass_cluster::{ClusterId, PoolName};
use windlass_workflows::paused_pool;

use super::view::JournalView;

/// The pools that runs of this journal left paused and that no later run took over.
pub(crate) fn left_paused(journal: &JournalView, cluster: &ClusterId) -> Vec<PoolName> {
    let runs = journal.runs().runs;
    let cluster = cluster.to_string();
    let has_left = |run: &&windlass_engine::OpenRun| {
        run.ended.is_some()
            && run.cluster.as_ref() == Some(&cluster)
            && run.held.keys().any(|key| paused_pool(key).is_some())
    };
    let leaving: Vec<_> = runs.iter().filter(has_left).collect();
    if leaving.is_empty() {
        return Vec::new();
    }
    let holders = journal.last_holders(&runs);
    let mut pools = Vec::new();
    for run in leaving {
        let is_last =
            |key: &&String| holders.get(&(Some(cluster.clone()), (*key).clone())) == Some(&run.run);
        pools.extend(
            run.held
                .keys()
                .filter(is_last)
                .filter_map(|key| paused_pool(key))
                .map(PoolName::new),
        );
    }
    pools
}
