//! Exclusive access to a journal, and the runs to drive.

use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_engine::archive::import_run;
use windlass_engine::control::{Request, record_offline};
use windlass_engine::journal::{Journal, JournalId, LockOwner};
use windlass_engine::{Clock, OpenRun, RunId};

use crate::connect::reconnect::Reconnect;
use crate::drive::claim::{ClaimAttempts, Claimant, Claimed, ClusterClaim, claimed_by};
use crate::drive::make_safe::SafeWrite;
use crate::drive::ownership::Ownership;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureCause, FailureClass};
use crate::journal::open_on;
use crate::owner::{LongerHistory, import_histories};
use crate::replica::{ReplicaOptions, Replicas};
use crate::runner::{Runner, RunnerFuture};
use crate::shared::{JournalMember, UnitClaim};

/// A locked journal, ready to [`drive`](Self::drive). If its runs are on one cluster, it holds
/// that cluster's lease; other clusters are claimed as their runs need them.
#[must_use = "a dropped session keeps the lease until it expires"]
pub struct Session {
    pub(crate) runner: Runner,
    pub(crate) journal: Box<dyn Journal>,
    pub(crate) id: JournalId,
    /// With a journal in etcd, which has claims instead of a lock.
    pub(crate) member: Option<JournalMember>,
    /// A cluster's claim, until its lease is acquired.
    reserved: Option<UnitClaim>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) claim: Option<ClusterClaim>,
    pub(crate) runs: Vec<RunId>,
    only: Option<RunId>,
}

impl Session {
    /// The run that the user named or started, if it is just one.
    pub fn only_run(&self) -> Option<RunId> {
        self.only
    }

    pub fn runs(&self) -> &[RunId] {
        &self.runs
    }

    pub fn clock(&self) -> &Arc<dyn Clock> {
        &self.clock
    }

    /// Releases everything without driving. The runs stay resumable.
    pub fn close(self) -> RunnerFuture<'static, ()> {
        Box::pin(async move {
            self.journal.close()?;
            if let Some(claim) = self.claim {
                claim.release(&self.runner).await;
            }
            self.replicas.finish().await;
            Ok(())
        })
    }

    pub(crate) fn open(
        runner: &Runner,
        clock: &Arc<dyn Clock>,
        only: Option<RunId>,
        replica: &ReplicaOptions,
    ) -> Result<Self, Failure> {
        let store = runner.etcd_or_create()?;
        let member = store.as_ref().map(JournalMember::join).transpose()?;
        let (journal, id, tail): (Box<dyn Journal>, _, _) = if let Some(member) = &member {
            let session = member.session();
            for warning in session.server().warnings() {
                runner.report(RunnerEvent::JournalWarning(&warning));
            }
            (Box::new(session.journal()), session.journal_id(), None)
        } else {
            let mut journal = open_on(runner.media.clone(), runner.unchecked_dir()?, clock)?;
            let id = journal.id();
            let tail = journal.tail();
            (Box::new(journal), id, Some(tail))
        };
        let mut session = Self {
            runner: runner.clone(),
            replicas: Arc::new(Replicas::new(runner, id, tail, replica)),
            journal,
            id,
            member,
            reserved: None,
            clock: clock.clone(),
            claim: None,
            runs: only.into_iter().collect(),
            only,
        };
        // A journal in etcd has no replica.
        if let (Some(reason), None) = (&replica.lost, &session.member) {
            session.record_lost_replica(reason)?;
        }
        Ok(session)
    }

    /// Claims a cluster in a shared journal, or returns the worker that has it. The lock of a folder
    /// covers all clusters.
    pub(crate) async fn reserving(
        mut self,
        unit: &str,
    ) -> Result<Result<Self, LockOwner>, Failure> {
        Ok(self.reserve(unit).await?.map(|()| self))
    }

    async fn reserve(&mut self, unit: &str) -> Result<Result<(), LockOwner>, Failure> {
        let Some(member) = self.member.as_ref().filter(|_| self.reserved.is_none()) else {
            return Ok(Ok(()));
        };
        let claim = member.claim(unit).await?;
        Ok(claim.map(|claim| self.reserved = Some(claim)))
    }

    /// As [`claim`](Self::claim), and waits out an outage unless another worker could try instead.
    pub(crate) async fn claim_in_outage(
        &mut self,
        cluster: &Arc<Cluster>,
        reconnect: &Reconnect<'_>,
    ) -> Result<(), Failure> {
        if self.member.is_some() {
            return self.claim(cluster).await;
        }
        let attempts = ClaimAttempts::ThroughOutage(reconnect);
        self.take(cluster, reconnect.open, attempts).await
    }

    /// Acquires the lease if it is free, then attaches the replica.
    pub(crate) async fn claim(&mut self, cluster: &Arc<Cluster>) -> Result<(), Failure> {
        let unit = cluster.id().as_str();
        let reserved = self.reserve(unit).await?;
        reserved.map_err(|holder| claimed_by(unit, &holder))?;
        let open = self.runner.view()?.runs_on(unit).runs;
        let attempts = ClaimAttempts::One(self.reserved.take());
        self.take(cluster, &open, attempts).await
    }

    async fn take(
        &mut self,
        cluster: &Arc<Cluster>,
        open: &[OpenRun],
        attempts: ClaimAttempts<'_>,
    ) -> Result<(), Failure> {
        let claimant = self.claimant();
        match claimant.take(cluster, &self.clock, open, attempts).await? {
            Claimed::Held(claim) => self.keep(*claim),
            Claimed::Taken(holder) => Err(claimed_by(cluster.id().as_str(), &holder)),
            Claimed::Behind(histories) => {
                self.import(histories)?;
                let message = "the journal was behind its replica, and has caught up";
                let failure =
                    Failure::new(FailureClass::NeedsPerson, message, "repeat the command");
                Err(failure.because(FailureCause::CaughtUp))
            }
        }
    }

    pub(crate) fn import(&mut self, histories: Vec<LongerHistory>) -> Result<(), Failure> {
        let journal = self.journal.as_mut();
        import_histories(&self.runner, histories, &mut |it| import_run(journal, it).map(drop))
    }

    /// The session keeps the lease, or releases it if the replica can't be attached.
    pub(crate) async fn attach_replica(
        &mut self,
        cluster: &Arc<Cluster>,
        ownership: Option<Ownership>,
    ) -> Result<(), Failure> {
        let unit = self.reserved.take();
        let claimant = self.claimant();
        let claim = claimant.replicate(cluster, &self.clock, unit, ownership);
        let claim = claim.await?;
        self.keep(claim)
    }

    fn claimant(&self) -> Claimant<'_> {
        Claimant {
            runner: &self.runner,
            journal: self.id,
            member: self.member.as_ref(),
            replicas: &self.replicas,
        }
    }

    fn keep(&mut self, mut claim: ClusterClaim) -> Result<(), Failure> {
        self.record_safe_writes(claim.take_safe_writes());
        let holds = claim.take_holds();
        self.claim = Some(claim);
        holds.iter().try_for_each(|hold| self.record(hold))
    }

    pub(crate) fn record_safe_writes(&mut self, writes: Vec<SafeWrite>) {
        for write in writes {
            let outcome = self.record(&write.note());
            write.conclude(outcome);
        }
    }

    pub(crate) fn refusal_to_drive(&self, run: RunId) -> Option<Failure> {
        self.claim.as_ref()?.refusal_to_drive(&self.runner, run)
    }

    pub(crate) fn record(&mut self, request: &Request) -> Result<(), Failure> {
        let request = self.runner.admitted(request.clone())?;
        record_offline(self.journal.as_mut(), &request, self.clock.now())??;
        Ok(())
    }
}
