//! Saves the states of a worker's replicas. They share a file, so they also share its writes.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::MutexGuard;
use tokio::sync::{Mutex, OwnedMutexGuard};
use windlass_engine::Clock;
use windlass_engine::replica::ReplicaWatch;

use super::configure::sleep_real_time;
use super::saved::{LastKnownReplica, SavedReplica};

const SAVED_EVERY: Duration = Duration::from_secs(1);

/// By cluster.
type Unsaved = BTreeMap<Option<String>, (SavedReplica, ReplicaWatch)>;

#[derive(Default)]
pub(super) struct StateFile {
    rewriting: Arc<Mutex<()>>,
    /// Held from one routine save until the next is due.
    pace: Mutex<()>,
    unsaved: parking_lot::Mutex<Unsaved>,
}

impl StateFile {
    /// Hold this while the saved settings are read and rewritten.
    pub(super) async fn lock(&self) -> OwnedMutexGuard<()> {
        self.rewriting.clone().lock_owned().await
    }

    /// Has the next save include this replica.
    pub(super) fn note_change(&self, replica: &SavedReplica, watch: &ReplicaWatch) {
        self.unsaved().insert(replica.cluster.clone(), (replica.clone(), watch.clone()));
    }

    /// For a replica that is detached: its settings may change now.
    pub(super) fn forget(&self, replica: &SavedReplica) {
        self.unsaved().remove(&replica.cluster);
    }

    /// Returns once this replica's change is saved. All callers together write once a second.
    pub(super) async fn save_when_due(
        &self,
        dir: &Path,
        replica: &SavedReplica,
        clock: &Arc<dyn Clock>,
    ) {
        let _pace = self.pace.lock().await;
        if self.unsaved().contains_key(&replica.cluster) {
            self.save(dir).await;
            sleep_real_time(clock, SAVED_EVERY).await;
        }
    }

    pub(super) async fn save(&self, dir: &Path) {
        let rewriting = self.lock().await;
        let unsaved = std::mem::take(&mut *self.unsaved());
        let (default, named) = unsaved
            .into_values()
            .map(|(replica, watch)| {
                let last_known = LastKnownReplica {
                    vouches: replica.required || (replica.vouches && !watch.is_attached()),
                    state: watch.state(),
                };
                (replica, last_known)
            })
            .partition(|(replica, _)| replica.is_default);
        let dir = dir.to_owned();
        let written = tokio::task::spawn_blocking(move || {
            let _rewriting = rewriting;
            SavedReplica::update(&dir, named)?;
            SavedReplica::update(&dir, default)
        });
        // This state is for display only; decisions query the replica itself.
        if let Ok(Err(error)) = written.await {
            tracing::warn!(%error, "could not save the state of the replica");
        }
    }

    fn unsaved(&self) -> MutexGuard<'_, Unsaved> {
        self.unsaved.lock()
    }
}
