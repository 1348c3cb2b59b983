//! Which replicas have no room left. Unlike their other errors, that does not pass.

use windlass_cluster::replica::FULL;
use windlass_engine::OpenRun;
use windlass_history::run::kind::is_watch;

use crate::runner::Runner;

/// How the operating system says it of a directory.
const DISK_FULL: &str = "No space left on device";

impl Runner {
    pub(super) fn note_replica_error(&self, cluster: Option<String>, error: Option<&str>) {
        let mut full = self.full_replicas.lock();
        if error.is_some_and(|it| it.starts_with(FULL) || it.contains(DISK_FULL)) {
            full.insert(cluster);
        } else {
            full.remove(&cluster);
        }
    }

    /// Whether this process has found that at its last write.
    pub fn is_replica_full(&self, run: &OpenRun) -> bool {
        let full = self.full_replicas.lock();
        (full.contains(&None) || full.contains(&run.cluster)) && !is_watch(run)
    }
}
