//! A run that another journal, or a runbook, has taken over. A stop in this journal would not reach
//! it.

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
            let Some(state) = self.first_state(run) else {
                return Ok(());
            };
            let id = state.cluster.as_deref().unwrap_or(Cluster::NONE);
            if id == Cluster::NONE || self.known_context(id).is_none() {
                return Ok(());
            }
            // A runner that drives the run holds the lease, and must get the stop at once.
            if self.driver_of(&state).await.is_some() && !self.undriven().await.contains_key(&run) {
                return Ok(());
            }
            let look = async {
                let cluster = self.connect_to(id).await?;
                self.adopter_of(&cluster, run).await
            };
            match tokio::time::timeout(LOOK_LIMIT, look).await {
                Ok(Ok(Some(adopter))) => Err(out_of_reach(run, &adopter)),
                Ok(Ok(None) | Err(_)) | Err(_) => Ok(()),
            }
        })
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
    let end_copy = format!("`windlass cancel {run:#} --abandon --reason '…'` ends this copy");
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
            "give the command there, or take the run back with `windlass adopt --from cluster \
             --force`; {end_copy}"
        ),
    )
}
