//! No runner takes up a paused run, and one may leave a run at a gate before it has read the list. So
//! the command that resumes such a run looks for its cancel.

use std::collections::BTreeSet;
use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_engine::OpenRun;
use windlass_engine::control::Request;

use super::RunWord;
use crate::failure::Failure;
use crate::owner::standing_of;
use crate::runner::{Runner, RunnerFuture};

impl Runner {
    /// Records the cancels that the lists have for such runs, and brings their states up to date. A
    /// run whose cluster does not answer stays as it is. Returns how many runs had a cancel.
    pub fn obey_listed_cancels<'a>(&'a self, runs: &'a mut [OpenRun]) -> RunnerFuture<'a, usize> {
        Box::pin(async move {
            // Of several runs, none is to wait for the cluster of another that is only at a gate.
            let is_alone = runs.len() == 1;
            let is_waiting = |run: &&OpenRun| {
                let waits = run.paused.is_some() || is_alone && run.needs_input();
                waits && !run.awaits_recovery() && self.has_list(run)
            };
            let waiting: Arc<[OpenRun]> = runs.iter().filter(is_waiting).cloned().collect();
            let clusters: BTreeSet<String> =
                waiting.iter().filter_map(|run| run.cluster.clone()).collect();
            let runner = self.clone();
            let read = move |cluster: Arc<Cluster>| async move {
                runner.listed_cancels(&cluster, &waiting).await
            };
            let mut cancels = Vec::new();
            for answer in self.on_each(clusters.into_iter().collect(), read).await {
                match answer {
                    Ok(found) => cancels.extend(found),
                    Err(failure) => tracing::debug!(%failure, "a waiting run may be cancelled"),
                }
            }
            for state in runs {
                let Some(cancel) = cancels.iter().find(|it| it.run == state.run) else {
                    continue;
                };
                let clock = self.clock_of_run(state);
                let recorded = self.record_request(cancel.clone(), &clock).await;
                *state = self.state_of(state.run)?;
                // The run's runner may have been faster.
                if !state.cancelling {
                    recorded?;
                }
            }
            Ok(cancels.len())
        })
    }

    /// Leaves out the copies that are out of date, which an event of their own would fork.
    async fn listed_cancels(
        &self,
        cluster: &Cluster,
        runs: &[OpenRun],
    ) -> Result<Vec<Request>, Failure> {
        let lease = self.read_lease(cluster).await?;
        let stops = lease.stops().stops;
        let mut cancels = Vec::new();
        for &OpenRun { run, .. } in runs {
            if stops.iter().any(|stop| stop.ends(run)) {
                let history = self.history(run)?;
                if standing_of(run, &history, &lease, None).is_current() {
                    cancels.extend(RunWord::of(run, &history).cancel_request(&stops));
                }
            }
        }
        Ok(cancels)
    }
}
