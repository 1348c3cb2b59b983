//! A run that another journal, or a runbook, has taken over. Nothing in this journal reaches it.

use std::sync::Arc;
use std::time::Duration;

use windlass_cluster::lease::Adopter;
use windlass_cluster::{Cluster, lease};
use windlass_engine::RunId;

use crate::drive::ownership::existing_holder;
use crate::failure::{Failure, FailureClass};
use crate::runner::{Runner, RunnerFuture};

/// A stop waits this long for a cluster that does not answer.
const LOOK_LIMIT: Duration = Duration::from_secs(3);

impl Runner {
    /// Fails if the cluster's lease says that the run goes on elsewhere. A lease that can't be read
    /// holds no stop back: the warning comes when the stop can't be put there either.
    pub fn refuse_if_adopted(&self, run: RunId) -> RunnerFuture<'_, ()> {
        Box::pin(async move {
            let adoption = self.adoption_of(run).await;
            adoption.map_or(Ok(()), |(_, adopter)| Err(out_of_reach(run, &adopter)))
        })
    }

    /// The run's cluster, and who has taken the run over there.
    pub(crate) async fn adoption_of(&self, run: RunId) -> Option<(Arc<Cluster>, Adopter)> {
        let state = self.first_state(run)?;
        let id = state.cluster.as_deref().filter(|id| *id != Cluster::NONE)?;
        self.known_context(id)?;
        // A runner that drives the run holds the lease, and must get the stop at once.
        if self.driver_of(&state).await.is_some() && !self.undriven().await.contains_key(&run) {
            return None;
        }
        let look = async {
            let cluster = self.connect_to(id).await.ok()?;
            let adopter = self.adopter_of(&cluster, run).await.ok()??;
            Some((cluster, adopter))
        };
        tokio::time::timeout(LOOK_LIMIT, look).await.ok()?
    }

    /// `None` unless it is another journal.
    pub(crate) async fn adopter_of(
        &self,
        cluster: &Cluster,
        run: RunId,
    ) -> Result<Option<Adopter>, Failure> {
        let adopter = lease::read_adopter(cluster, run).await.map_err(|error| {
            let message = format!("the cluster's lease can't be read: {error}");
            Failure::new(FailureClass::Unavailable, message, "retry")
        })?;
        let Some(us) = existing_holder(self)? else {
            return Ok(None);
        };
        Ok(adopter.filter(|adopter| adopter.journal != us.journal))
    }
}

pub(crate) fn out_of_reach(run: RunId, adopter: &Adopter) -> Failure {
    let end_copy = format!(
        "`windlass pause`, `cancel` and `freeze` reach it from here; `windlass cancel {run:#} \
         --abandon --reason '…'` ends this copy"
    );
    if adopter.is_runbook() {
        return Failure::new(
            FailureClass::Busy,
            format!("run {run:#} was taken over by a runbook, which this does not reach"),
            format!("tell the person who runs it; {end_copy}"),
        );
    }
    Failure::new(
        FailureClass::Busy,
        format!(
            "run {run:#} was adopted by {} into journal {}, which this does not reach",
            adopter.who, adopter.journal
        ),
        format!(
            "give the command there, or take the run back with `windlass adopt` once that runner \
             has stopped; {end_copy}"
        ),
    )
}
