//! Replicates what commands record while no runner is active. A colleague who takes over then has
//! it too, and can hand back a history that continues this journal's.

use std::sync::PoisonError;

use windlass_cluster::lease::LeaseRecord;
use windlass_engine::RunId;

use crate::drive::session::Session;
use crate::owner::RunStanding;
use crate::replica::{ReplicaOptions, SavedReplica};
use crate::runner::{Runner, RunnerFuture};

impl Runner {
    pub(crate) fn note_unreplicated(&self, run: RunId) {
        self.unreplicated
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(run);
    }

    /// If this fails, `status` shows the replica's lag, and the next runner closes it.
    pub async fn replicate_requests(&self) {
        let runs = std::mem::take(
            &mut *self
                .unreplicated
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        );
        let quiet = self.reporting_to(|_| {});
        for run in runs {
            if let Err(failure) = quiet.replicate_run(run).await {
                tracing::debug!(%run, %failure, "the replica lacks the last request");
            }
        }
    }

    fn replicate_run(&self, run: RunId) -> RunnerFuture<'_, ()> {
        Box::pin(async move {
            if SavedReplica::current(self.journal_dir()?)?.is_none() {
                return Ok(());
            }
            let state = self.view()?.run(run)?.view.state;
            if !self.has_list(&state) || state.awaits_recovery() {
                return Ok(());
            }
            let look = async {
                let cluster = self.look_at(state.cluster.as_deref()?).await.ok()?;
                // A holder may be a copy of this journal, which writes to the same replica.
                let lease = self.read_lease(&cluster).await.ok()?;
                let is_ours = lease.record.as_ref().is_some_and(LeaseRecord::is_free)
                    && !RunStanding::of(run, &self.readable(run), &lease, None).is_taken_over();
                is_ours.then_some(cluster)
            };
            let Some(cluster) = look.await else {
                return Ok(());
            };
            let options = ReplicaOptions {
                defaults_to_cluster: true,
                ..ReplicaOptions::default()
            };
            let clock = self.clock_of_run(&state);
            let session = Session::open(self, &clock, None, &options)?;
            let replicas = session.replicas.clone();
            let flushed = async {
                replicas
                    .attach(&cluster, &clock, true)
                    .await?
                    .finish(self)
                    .await;
                Ok(())
            }
            .await;
            session.close().await.and(flushed)
        })
    }
}
