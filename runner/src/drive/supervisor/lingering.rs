//! A command in the foreground guards a cluster whose run waits for a person, for as long as other
//! runs keep it busy.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::watch;
use windlass_engine::Worker;

use super::watches::is_watch_key;
use super::{ClusterPhase, Supervisor};

pub(super) struct Lingering {
    is_wanted: watch::Sender<bool>,
    /// The clusters whose workers only stay to keep their changes.
    clusters: watch::Sender<BTreeSet<String>>,
    seen: watch::Receiver<BTreeSet<String>>,
}

impl Default for Lingering {
    fn default() -> Self {
        let (clusters, seen) = watch::channel(BTreeSet::new());
        Self {
            is_wanted: watch::Sender::new(true),
            clusters,
            seen,
        }
    }
}

impl Lingering {
    pub(super) fn apply_to(&self, worker: Worker, cluster: &str) -> Worker {
        let clusters = self.clusters.clone();
        let cluster = cluster.to_owned();
        let report = move |is_lingering| {
            clusters.send_if_modified(|all| {
                if is_lingering {
                    all.insert(cluster.clone())
                } else {
                    all.remove(&cluster)
                }
            });
        };
        report(false);
        worker.lingering(self.is_wanted.subscribe(), report)
    }

    pub(super) async fn changed(&mut self) {
        // It holds a sender itself, so this can't fail.
        let _ = self.seen.changed().await;
    }

    /// The phases of the clusters and fleets that keep this process busy.
    pub(super) fn busy<'a>(
        &self,
        phases: &'a BTreeMap<String, ClusterPhase>,
    ) -> Vec<&'a ClusterPhase> {
        let lingering = self.clusters.borrow();
        let busy = phases.iter().filter(|(cluster, phase)| match phase {
            _ if is_watch_key(cluster) => false,
            ClusterPhase::Driving(..) => !lingering.contains(*cluster),
            ClusterPhase::StandingBy(_) => false,
            ClusterPhase::Claiming(_) | ClusterPhase::Releasing | ClusterPhase::Resting(_) => true,
        });
        busy.map(|(_, phase)| phase).collect()
    }
}

impl Supervisor {
    pub(super) fn dismiss_if_all_linger(&self) {
        if !self.is_server() {
            let is_busy = self.is_watching() || !self.lingering.busy(&self.clusters).is_empty();
            (self.lingering.is_wanted)
                .send_if_modified(|it| std::mem::replace(it, is_busy) != is_busy);
        }
    }
}
