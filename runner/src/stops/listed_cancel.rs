//! No runner takes up a paused run, so the command that resumes it looks for its cancel.

use std::collections::BTreeSet;
use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_engine::OpenRun;
use windlass_engine::control::Request;

use super::RunWord;
use crate::failure::Failure;
use crate::owner::RunStanding;
use crate::runner::{Runner, RunnerFuture};

impl Runner {
    /// Records the cancels that the lists have for the paused ones among these runs, and brings
    /// their states up to date. A run whose cluster does not answer stays paused.
    pub fn obey_listed_cancels<'a>(&'a self, runs: &'a mut [OpenRun]) -> RunnerFuture<'a, ()> {
        Box::pin(async move {
            let is_paused = |run: &&OpenRun| {
                run.paused.is_some() && !run.awaits_recovery() && self.has_list(run)
            };
            let paused: Arc<[OpenRun]> = runs.iter().filter(is_paused).cloned().collect();
            let clusters: BTreeSet<String> = paused
                .iter()
                .filter_map(|run| run.cluster.clone())
                .collect();
            let runner = self.clone();
            let read = move |cluster: Arc<Cluster>| async move {
                runner.listed_cancels(&cluster, &paused).await
            };
            let mut cancels = Vec::new();
            for answer in self.on_each(clusters.into_iter().collect(), read).await {
                match answer {
                    Ok(found) => cancels.extend(found),
                    Err(failure) => tracing::debug!(%failure, "a paused run may be cancelled"),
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
            Ok(())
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
                if RunStanding::of(run, &history, &lease, None).is_current() {
                    cancels.extend(RunWord::of(run, &history).cancel_request(&stops));
                }
            }
        }
        Ok(cancels)
    }
}
