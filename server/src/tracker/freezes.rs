//! The freezes that this server has seen on clusters. No history has them once its run has ended.
//!
//! Anyone can set or lift one from any machine, so only the cluster knows. The server asks the
//! clusters without an open run in the background, and only while someone has a page that shows them.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_cluster::lease::Stop;
use windlass_engine::{OpenRun, RunId};
use windlass_history::run::kind::RunKind;
use windlass_runner::Failure;

use super::Tracker;

/// The shortest time between two looks. A look at more clusters rests a second for each.
const LOOK_EVERY: Duration = Duration::from_secs(30);

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct SeenFreezes {
    pub(crate) cluster: String,
    /// The cluster's name on screens.
    pub(crate) name: String,
    /// One of the cluster's runs. Whoever may view it may see them.
    pub(crate) run: RunId,
    pub(crate) freezes: Vec<Stop>,
}

/// `None` for a fleet and a watch. Next to a watch, a freeze would seem to stop the update.
pub(crate) fn freezable(run: &OpenRun) -> Option<&str> {
    let id = run.cluster.as_deref().filter(|id| *id != Cluster::NONE);
    id.filter(|_| RunKind::of(run) == RunKind::Cluster)
}

impl Tracker {
    /// What the last look has found. The call prompts the next one.
    pub(crate) fn seen_freezes(&self) -> Vec<SeenFreezes> {
        self.freezes_wanted.notify_one();
        self.lock().freezes.values().cloned().collect()
    }

    pub(crate) fn on_freezes(&self, seen: SeenFreezes) {
        let known = &mut self.lock().freezes;
        if seen.freezes.is_empty() {
            known.remove(&seen.cluster);
        } else {
            known.insert(seen.cluster.clone(), seen);
        }
    }

    /// Never returns.
    pub(super) async fn keep_looking_at_freezes(&self) {
        loop {
            self.freezes_wanted.notified().await;
            let idle = self.idle_clusters();
            if idle.is_empty() {
                continue;
            }
            if let Err(failure) = self.look_at_freezes(&idle).await {
                tracing::debug!(cause = failure.message, "could not look at the freezes");
            }
            tokio::time::sleep(LOOK_EVERY.max(Duration::from_secs(idle.len() as u64))).await;
        }
    }

    /// The last run of each cluster that has no open one, by the cluster's id.
    fn idle_clusters(&self) -> BTreeMap<String, OpenRun> {
        let runs = self.lock();
        let mut ended: Vec<&OpenRun> = runs.ended.values().collect();
        ended.sort_by_key(|run| run.started_at);
        let mut last: BTreeMap<&str, &OpenRun> = BTreeMap::new();
        for run in ended {
            last.extend(freezable(run).map(|id| (id, run)));
        }
        let open = runs.open.values();
        for id in open.filter_map(|run| freezable(run.tracked.state())) {
            last.remove(id);
        }
        let owned = |(id, run): (&str, &OpenRun)| (id.to_owned(), run.clone());
        last.into_iter().map(owned).collect()
    }

    async fn look_at_freezes(&self, idle: &BTreeMap<String, OpenRun>) -> Result<(), Failure> {
        self.drivers.refuse_if_away()?;
        let before = self.lock().freezes.clone();
        let (runner, ids) = (self.runner.clone(), idle.keys().cloned().collect());
        let look = async move { runner.freezes_of_each(ids).await };
        for (cluster, freezes) in self.drivers.aside("freezes", look)?.await {
            let known = before.get(&cluster);
            let is_news = known.map_or_default(|it| it.freezes.as_slice()) != freezes;
            // A page may have read a newer list meanwhile.
            if is_news && self.lock().freezes.get(&cluster) == known {
                let mut run = idle[&cluster].clone();
                self.runner.add_names([&mut run]);
                self.on_freezes(SeenFreezes {
                    cluster,
                    name: self.runner.run_label(&run),
                    run: run.run,
                    freezes,
                });
            }
        }
        Ok(())
    }
}
