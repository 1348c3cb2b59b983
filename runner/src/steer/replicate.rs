//! Replicates what commands record while no runner is active. A colleague who takes over then has
//! it too, and can hand back a history that continues this journal's.

use windlass_cluster::lease::LeaseRecord;
use windlass_engine::RunId;
use windlass_history::run::recorded::is_permission_missing;
use windlass_history::run::replica::{IN_CLUSTER, ReplicaStatus};

use crate::drive::ownership::existing_holder;
use crate::drive::session::Session;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::owner::standing_of;
use crate::replica::{ReplicaOptions, SavedReplica, replica_status};
use crate::runner::{Runner, RunnerFuture};

impl Runner {
    pub(crate) fn note_unreplicated(&self, run: RunId) {
        self.unreplicated.lock().insert(run);
    }

    /// Warns if this fails. The next runner then closes the gap.
    pub async fn replicate_requests(&self) {
        let runs = std::mem::take(&mut *self.unreplicated.lock());
        let quiet = self.reporting_to(|_| {});
        let mut causes = Vec::new();
        for run in runs {
            let failure = quiet.replicate_run(run).await.err();
            causes.push((run, failure.map(|it| it.message)));
        }
        for (run, cause) in causes {
            let cause = match self.lagging_replica(run).await {
                Ok(None) => continue,
                Ok(Some(replica)) => cause.or(replica.state.error),
                Err(failure) => Some(failure.message),
            };
            self.report(RunnerEvent::JournalWarning(&format!(
                "run {run:#}: a takeover would miss this until a runner updates the replica{}",
                cause.map_or_default(|it| format!(": {it}"))
            )));
        }
    }

    /// The replica of an open run, if it lacks events that no runner is about to add.
    async fn lagging_replica(&self, run: RunId) -> Result<Option<ReplicaStatus>, Failure> {
        if SavedReplica::current(self.journal_dir()?)?.is_none() {
            return Ok(None);
        }
        let state = self.view()?.run(run)?.view.state;
        let replica = replica_status(&self.view()?, state.cluster.as_deref())?;
        let Some(replica) = replica.filter(|it| it.behind > 0 && state.ended.is_none()) else {
            return Ok(None);
        };
        // The run's start has warned that it has none.
        let is_denied =
            replica.is_default && replica.state.error.as_deref().is_some_and(is_permission_missing);
        let is_followed = self.worker().await.is_some()
            && (replica.target != IN_CLUSTER || !self.undriven().await.contains_key(&run));
        Ok((!is_denied && !is_followed).then_some(replica))
    }

    fn replicate_run(&self, run: RunId) -> RunnerFuture<'_, ()> {
        Box::pin(async move {
            if SavedReplica::current(self.journal_dir()?)?.is_none() {
                return Ok(());
            }
            let state = self.view()?.run(run)?.view.state;
            let goes_on = state.ended.is_none() && !state.awaits_recovery();
            let Some(id) = self.lease_cluster(&state).filter(|_| goes_on) else {
                return Ok(());
            };
            let cluster = self.look_at(id).await?;
            let lease = self.read_lease(&cluster).await?;
            // A killed runner stays the holder, and the journal's lock proves that it is gone. Any
            // other holder may be a copy of this journal, which writes to the same replica.
            let us = existing_holder(self)?;
            let is_ours =
                |it: &LeaseRecord| it.is_free() || us.as_ref().is_some_and(|us| it.is_of(us));
            if !lease.record.as_ref().is_some_and(is_ours)
                || standing_of(run, &self.readable(run), &lease, None).is_taken_over()
            {
                let message = "the cluster's lease is not this journal's";
                return Err(Failure::new(FailureClass::Busy, message, "windlass status"));
            }
            let options = ReplicaOptions { defaults_to_cluster: true, ..ReplicaOptions::default() };
            let clock = self.clock_of_run(&state);
            let session = Session::open(self, &clock, None, &options)?;
            let replicas = session.replicas.clone();
            let flushed = async {
                replicas.attach(&cluster, &clock, true).await?.finish(self).await;
                Ok(())
            }
            .await;
            session.close().await.and(flushed)
        })
    }
}
