//! A pause that no one has lifted outlasts its run, and holds the next run with that goal.

use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_cluster::lease::{Stop, StopKind, StopList};
use windlass_engine::{OpenRun, RunId};

use super::freeze::list_stops;
use crate::connect::access::ClusterAccess;
use crate::failure::{Failure, FailureCause, FailureClass};
use crate::runner::Runner;

impl Runner {
    /// The pauses that the lists have for these runs. There is one answer for each cluster that this
    /// machine can find.
    pub async fn listed_pauses(&self, runs: &[RunId]) -> Vec<Result<Vec<Stop>, Failure>> {
        let clusters = match self.clusters_of(runs) {
            Ok(clusters) => clusters,
            Err(failure) => return vec![Err(failure)],
        };
        let runs: Arc<[RunId]> = runs.into();
        let read = move |cluster: Arc<Cluster>| async move {
            let mut stops = list_stops(&cluster).await?.stops;
            stops.retain(|stop| runs.iter().any(|run| stop.pauses(*run)));
            Ok(stops)
        };
        let mut answers = self.on_each(clusters, read).await;
        // To steer a server's runs, a person needs no kubeconfig for its clusters.
        answers.retain(|answer| !matches!(answer, Err(it) if it.kind == FailureClass::Usage));
        answers
    }

    fn clusters_of(&self, runs: &[RunId]) -> Result<Vec<String>, Failure> {
        let journal = self.view()?;
        let starts = journal.records_of_each(runs).filter_map(|it| OpenRun::begin(&it));
        let listed = starts.filter(|start| self.has_list(start));
        Ok(listed.filter_map(|start| start.cluster).collect())
    }

    /// Fails unless the stop is a freeze, or the pause of a run that is over or may be lost.
    pub(super) async fn refuse_to_lift(
        &self,
        (cluster, access): (&Cluster, &ClusterAccess),
        list: &StopList,
        stop: &Stop,
    ) -> Result<(), Failure> {
        let id = &stop.id;
        let run = match (stop.kind, stop.run) {
            (StopKind::Freeze, _) => return Ok(()),
            (StopKind::Pause, Some(run)) => run,
            (StopKind::Pause | StopKind::Cancel | StopKind::Reject | StopKind::Rollback, _) => {
                return Err(Failure::usage(
                    format!("stop {id} is not a freeze"),
                    "a new `windlass start` shows it, and overrules it",
                ));
            }
        };
        if list.stops.iter().any(|other| other.ends(run)) {
            return Ok(());
        }
        let next = if self.goes_on_here(cluster, run).await? {
            format!("windlass unpause {run:#}")
        } else if let Some(machine) = self.machine_driving(access, run).await? {
            format!("windlass unpause {run:#}, on {machine}")
        } else {
            return Ok(());
        };
        let message = format!("stop {id} is the pause of run {run:#}, which is still open");
        Err(Failure::usage(message, next))
    }

    async fn goes_on_here(&self, cluster: &Cluster, run: RunId) -> Result<bool, Failure> {
        if self.first_state(run).is_none() {
            return Ok(false);
        }
        let state = self.state_of(run)?;
        let is_open = state.ended.is_none() && !state.cancelling;
        Ok(is_open && !self.standing_on(cluster, run).await?.is_taken_over())
    }

    /// Without a live runner, a run that waits for its owner can't be told from a lost one.
    async fn machine_driving(
        &self,
        access: &ClusterAccess,
        run: RunId,
    ) -> Result<Option<String>, Failure> {
        let others = match self.runs_elsewhere(access).await {
            // A login that may read no replica must be able to lift a lost run's pause.
            Err(failure) if failure.cause == FailureCause::PermissionMissing => return Ok(None),
            others => others?,
        };
        let mut others = others.iter();
        let driven = others.find(|other| other.state.run == run && other.driver.is_some());
        Ok(driven.map(|other| other.machine().to_owned()))
    }
}
