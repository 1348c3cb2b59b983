//! Reads what a run's standing needs. It writes nothing.

use std::sync::Arc;
use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_cluster::lease::{self, LeaseRecord};
use windlass_engine::{Event, OpenRun, Record, RunId};
use windlass_history::run::kind::RunKind;
use windlass_history::run::recorded::{EndCause, is_ended_login, outcome_there};
use windlass_history::run::standing::{RunOwner, RunStanding};

use super::copies::ClusterCopies;
use super::lease::LeaseReading;
use super::standing::{standing_of, standing_refusal};
use crate::drive::ownership::existing_holder;
use crate::failure::{Failure, FailureCause, FailureClass};
use crate::replica::{ReplicaOptions, ReplicaSource};
use crate::runner::{Runner, RunnerFuture};

/// A run of this journal, beside its cluster.
pub(crate) struct RunLook {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) lease: LeaseReading,
    pub(crate) standing: RunStanding,
    /// This journal's history of the run.
    pub(crate) history: Vec<Record>,
    /// Read only if the lease shows something foreign or newer.
    pub(crate) copies: ClusterCopies,
}

impl Runner {
    pub(crate) async fn read_lease(&self, cluster: &Cluster) -> Result<LeaseReading, Failure> {
        let record = lease::read(cluster).await.map_err(|error| {
            let message = format!("the cluster's lease can't be read: {error}");
            let failure = Failure::new(FailureClass::Unavailable, message, "retry");
            if error.is_forbidden() {
                failure.because(FailureCause::PermissionMissing)
            } else {
                failure
            }
        })?;
        self.reading_of(cluster, record).await
    }

    pub(crate) async fn reading_of(
        &self,
        cluster: &Cluster,
        record: Option<LeaseRecord>,
    ) -> Result<LeaseReading, Failure> {
        let id = cluster.id().to_string();
        let here = move |runner: &Self| (existing_holder(runner), runner.clock_of(Some(&id)));
        let (us, clock) = self.read_unblocked(here).await;
        Ok(LeaseReading::new(record, us?.as_ref(), clock.now(), cluster.clock_skew()))
    }

    /// By the lease alone.
    pub(crate) async fn standing_on(
        &self,
        cluster: &Cluster,
        run: RunId,
    ) -> Result<RunStanding, Failure> {
        let lease = self.read_lease(cluster).await?;
        Ok(standing_of(run, &self.readable(run), &lease, None))
    }

    /// The command that shows or drives a damaged run reports the damage.
    pub(crate) fn readable(&self, run: RunId) -> Vec<Record> {
        let records = self.view().map(|journal| journal.records_of(run));
        let records = records.into_iter().flatten();
        self.followed_history(run).unwrap_or_else(|| records.map_while(Result::ok).collect())
    }

    /// The id of the cluster whose lease names the run's owner, if this journal can find it.
    pub(crate) fn lease_cluster<'a>(&self, state: &'a OpenRun) -> Option<&'a str> {
        let id = state.cluster.as_deref().filter(|id| *id != Cluster::NONE)?;
        let has_lease = RunKind::of(state) == RunKind::Cluster;
        (has_lease && self.known_context(id).is_some()).then_some(id)
    }

    /// Asks the run's own cluster. `None` if there is none to ask.
    pub(crate) async fn look_at_run(&self, state: &OpenRun) -> Option<Result<RunLook, Failure>> {
        let id = self.lease_cluster(state)?;
        let look = async { self.look_on(self.look_at(id).await?, state.run).await };
        Some(look.await)
    }

    pub(crate) fn look_on(&self, cluster: Arc<Cluster>, run: RunId) -> RunnerFuture<'_, RunLook> {
        Box::pin(async move {
            let lease = self.read_lease(&cluster).await?;
            let history = self.readable(run);
            let mut standing = standing_of(run, &history, &lease, None);
            let mut copies = ClusterCopies::default();
            if !standing.is_current() && standing.owner != RunOwner::Runbook {
                // The lease has said whose run it is, also to a login that can read no replica.
                copies = self.read_copies(&cluster).await.unwrap_or_else(|failure| {
                    tracing::debug!(%run, %failure, "no replica is compared");
                    ClusterCopies::default()
                });
                standing = standing_of(run, &history, &lease, Some(&copies));
            }
            Ok(RunLook { cluster, lease, standing, history, copies })
        })
    }

    /// Whether the run can have another owner. A runner that drives it holds the lease, but a server
    /// may hold none for a paused or parked run. A run that has finished here has ended everywhere.
    pub async fn may_be_old_copy(&self, run: RunId) -> bool {
        let state = self.view().ok().and_then(|journal| journal.state(run));
        let Some(state) = state.filter(|state| self.lease_cluster(state).is_some()) else {
            return false;
        };
        let is_adoption = |record: &Record| matches!(record.event, Event::RunAdopted { .. });
        match EndCause::of(&state) {
            None if state.is_suspended() && !self.is_shared() => true,
            None => {
                self.driver_of(&state).await.is_none() || self.undriven().await.contains_key(&run)
            }
            Some(EndCause::Abandoned | EndCause::Moved) => true,
            // A closed copy has the changes of its owner on record.
            Some(EndCause::Completed | EndCause::Failed | EndCause::Cancelled) => {
                !state.held.is_empty() && self.readable(run).iter().any(is_adoption)
            }
        }
    }

    /// As [`look_at_run`](Self::look_at_run), but only for what [may be an old copy](Self::may_be_old_copy).
    pub(crate) async fn look_at_copy(&self, run: RunId) -> Option<Result<RunLook, Failure>> {
        if !self.may_be_old_copy(run).await {
            return None;
        }
        // The runner has the same kubeconfig, and a login plugin would wait for a sign-in.
        let obstacle = self.undriven().await.remove(&run).flatten();
        if let Some(why) = obstacle.filter(|why| is_ended_login(why) && !self.is_shared()) {
            let next = "log in again with `oc login`";
            return Some(Err(Failure::with_advice(FailureClass::Unavailable, &why, next)));
        }
        self.look_at_run(&self.first_state(run)?).await
    }

    /// The history of a run that another journal has given up, if this one lacks a part of it. Work
    /// that continues the run needs that part, which may have other windows and blackouts.
    pub(crate) async fn owners_history(
        &self,
        copy: &OpenRun,
    ) -> Result<Option<Vec<Record>>, Failure> {
        if !matches!(EndCause::of(copy), None | Some(EndCause::Moved | EndCause::Abandoned)) {
            return Ok(None);
        }
        let run = copy.run;
        let look = match Box::pin(self.look_at_copy(run)).await.transpose() {
            Err(failure)
                if (copy.ended.is_none() || failure.kind == FailureClass::Unavailable)
                    && failure.cause != FailureCause::PermissionMissing =>
            {
                return Err(failure);
            }
            // A login that can't read the lease can start no run. A closed copy is refused below.
            look => look.unwrap_or_default(),
        };
        let end = look.as_ref().and_then(|it| it.standing.ended_elsewhere());
        let end = end.or(copy.ended.as_ref().and_then(outcome_there));
        if end.is_none_or(|end| end == EndCause::Completed) {
            return Ok(None);
        }
        let history = look.as_ref().and_then(|RunLook { lease, copies, .. }| {
            copies.history_in(lease.adopter(run).or(lease.journal.as_deref())?, run)
        });
        match history.filter(|it| EndCause::of_history(it).is_some()) {
            Some(history) => Ok(Some(history.to_vec())),
            None => Err(Failure::usage(
                format!(
                    "run {run:#} has ended in another journal, and its last windows and blackouts \
                     can't be read from the cluster"
                ),
                "continue in that journal, or name the workflow, its windows and its blackouts, \
                 and add --no-inherit",
            )),
        }
    }

    /// False if the run's cluster has not shown its lease in this time.
    pub async fn answers(&self, run: &OpenRun, limit: Duration) -> bool {
        match self.lease_cluster(run) {
            Some(id) => self.lease_within(id, limit).await.is_some(),
            None => true,
        }
    }

    pub(crate) async fn lease_within(&self, id: &str, limit: Duration) -> Option<LeaseReading> {
        let read = async { self.read_lease(&*self.look_at(id).await?).await };
        tokio::time::timeout(limit, read).await.ok()?.ok()
    }

    /// Where a run of this journal stands. `None` if only this journal can have it.
    pub async fn standing(&self, run: RunId) -> Option<RunStanding> {
        let look = Box::pin(self.look_at_copy(run)).await?;
        Some(look.map_or_else(|_| RunStanding::unknown(run), |look| look.standing))
    }

    /// Fails if a request in this journal would not reach the run, or would fork its history. A copy
    /// that only its replica shows to be behind catches up instead. Returns why the cluster was not
    /// asked, if it does not answer.
    pub fn refuse_old_copy(&self, run: RunId) -> RunnerFuture<'_, Option<Failure>> {
        Box::pin(self.prepare_copy(run, None))
    }

    /// Like [`refuse_old_copy`](Self::refuse_old_copy). It also fails if only the lost steps have
    /// opened the gate that is being `approved`, because nobody here has seen its question.
    pub(crate) async fn prepare_copy(
        &self,
        run: RunId,
        approved: Option<&str>,
    ) -> Result<Option<Failure>, Failure> {
        let Some(look) = self.look_at_copy(run).await else {
            return Ok(None);
        };
        let known = match &look {
            Ok(look) => match standing_refusal(&look.standing) {
                Some(refusal) => return Err(refusal),
                None => look.history.len(),
            },
            Err(_) => self.readable(run).len(),
        };
        Box::pin(self.update_before_request(look.as_ref().ok())).await;
        let Some(name) = approved else {
            return Ok(look.err());
        };
        let opens =
            |it: &Record| matches!(&it.event, Event::GateOpened { gate, .. } if gate == name);
        let is_new = self.readable(run).iter().skip(known).any(opens);
        // A worker's gate may open at any moment, and an approval ahead allows for that.
        if is_new && self.worker().await.is_none() {
            return Err(Failure::usage(
                format!("gate {name} is not approved: it has opened since this journal's backup"),
                format!("read its question with `windlass status {run:#}`"),
            ));
        }
        Ok(look.err())
    }

    /// The cluster's replicas and ended histories, and the directory that this journal replicates
    /// to. A journal in etcd copies nothing, so it reads none.
    pub(crate) async fn read_copies(
        &self,
        cluster: &Arc<Cluster>,
    ) -> Result<ClusterCopies, Failure> {
        if self.is_shared() {
            return Ok(ClusterCopies::default());
        }
        let in_cluster = ReplicaSource::Cluster(cluster.clone());
        let in_cluster = in_cluster.copies_with_ended(self).await;
        let Some(directory) = ReplicaOptions::default().directory(self.unchecked_dir()?)? else {
            return in_cluster;
        };
        let directory = ReplicaSource::Directory(directory);
        match (in_cluster, directory.copies_with_ended(self).await) {
            (Ok(mut copies), Ok(more)) => {
                copies.extend(more);
                Ok(copies)
            }
            (Ok(copies), Err(failure)) | (Err(failure), Ok(copies)) => {
                tracing::debug!(%failure, "only one of two places has its replicas read");
                Ok(copies)
            }
            (Err(_), Err(failure)) => Err(failure),
        }
    }
}
