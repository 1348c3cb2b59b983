//! The freezes that this server has seen on clusters. No history has them once its run has ended.

use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_cluster::lease::{Stop, StopKind};
use windlass_engine::RunId;
use windlass_runner::Failure;
use windlass_runner::stops::list_stops;

use super::Tracker;

/// How often a frozen cluster is asked whether it still is. No other one is asked.
const LOOK_EVERY: Duration = Duration::from_secs(30);

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct SeenFreezes {
    pub(crate) cluster: String,
    /// The cluster's name on screens.
    pub(crate) name: String,
    /// The run from whose page they were seen. Whoever may view it may see them.
    pub(crate) run: RunId,
    pub(crate) freezes: Vec<Stop>,
}

/// The freezes in force, and those that are announced.
pub(crate) async fn freezes_on(cluster: &Cluster) -> Result<Vec<Stop>, Failure> {
    let mut stops = list_stops(cluster).await?.stops;
    stops.retain(|stop| stop.kind == StopKind::Freeze);
    Ok(stops)
}

impl Tracker {
    pub(crate) fn seen_freezes(&self) -> Vec<SeenFreezes> {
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

    /// Never returns. A freeze also ends by its date, or in a terminal.
    pub(super) async fn keep_looking_at_freezes(&self) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            for seen in self.seen_freezes() {
                if let Err(failure) = self.look_again(seen).await {
                    tracing::debug!(cause = failure.message, "could not look at a freeze");
                }
            }
        }
    }

    async fn look_again(&self, seen: SeenFreezes) -> Result<(), Failure> {
        self.drivers.refuse_if_away()?;
        let (runner, id) = (self.runner.clone(), seen.cluster.clone());
        let look = async move {
            let (cluster, _) = runner.reach_known(&id).await?;
            freezes_on(&cluster).await
        };
        let freezes = self.drivers.aside("freezes", look)?.await?;
        // A page may have read a newer list meanwhile.
        let is_newest = self.lock().freezes.get(&seen.cluster) == Some(&seen);
        if is_newest {
            self.on_freezes(SeenFreezes { freezes, ..seen });
        }
        Ok(())
    }
}
