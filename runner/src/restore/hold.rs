//! Holds the runs that the notice of a restore lists.

use windlass_engine::control::{Action, RESTORE_CHECK, Request};
use windlass_engine::{OpenRun, RunId, Until};
use windlass_workflows::VSPHERE_HARDWARE;

use super::course::RunCourse;
use super::witness::answered;
use crate::drive::make_safe::MakeSafe;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::replica::ReplicaOptions;
use crate::runner::{Runner, RunnerFuture};

impl Runner {
    /// Pauses the runs that were open when a restore was noticed, unless that has been done. In etcd
    /// it waits for the claims of the snapshot's workers to end.
    pub fn hold_restored(&self) -> RunnerFuture<'static, ()> {
        self.aside(|runner| async move {
            // A hold forks a history, and no replica continues it then.
            runner.update_copies(&runner.unheld()?.1).await?;
            let (sign, runs) = runner.unheld()?;
            for review in runner.compare(&runs).await? {
                // Another process may have held it, and a person decided, since the list was read.
                let Some(state) = runner.still_unheld(review.run)? else {
                    continue;
                };
                let request = Request {
                    run: review.run,
                    by: RESTORE_CHECK.to_owned(),
                    reason: Some(review.hold_reason(&sign)),
                    what: Action::Pause,
                };
                let sent = runner.send(request, &runner.clock_of_run(&state)).await;
                if sent.is_err() && runner.still_unheld(review.run)?.is_some() {
                    return sent.map(drop);
                }
                if let Err(mut failure) = runner.start_vms_of(&state).await {
                    failure.message.insert_str(0, "a lost step may have left a VM off: ");
                    runner.report(RunnerEvent::RunSkipped(&failure));
                }
            }
            Ok(())
        })
    }

    /// No worker looks after a held run.
    async fn start_vms_of(&self, run: &OpenRun) -> Result<(), Failure> {
        if let Some(id) = run.cluster.as_deref().filter(|_| run.workflow == VSPHERE_HARDWARE) {
            let cluster = answered(self.connect_to(id)).await?;
            if self.read_lease(&cluster).await?.driver.is_none() {
                let make_safe = MakeSafe::on(self, &cluster);
                for write in make_safe.start_left_vms(run).await {
                    make_safe.record(write).await;
                }
            }
        }
        Ok(())
    }

    /// As [`hold_restored`](Self::hold_restored), and also if only the lease of an open run knows of
    /// the restore. A worker would find that when it claims the cluster.
    pub fn check_leases(&self) -> RunnerFuture<'static, ()> {
        self.aside(|runner| async move {
            runner.update_from_replica(&ReplicaOptions::default()).await?;
            runner.hold_restored().await?;
            let mut open = runner.view()?.open_runs().runs;
            open.retain(|run| !run.awaits_recovery());
            let taken = runner.update_copies(&open).await?;
            let mut open = runner.view()?.open_runs().runs;
            open.retain(|run| !run.awaits_recovery() && taken.iter().all(|it| it.run != run.run));
            let reviews = runner.compare(&open).await?;
            let Some(stale) = reviews.iter().find(|review| review.is_stale) else {
                return Ok(());
            };
            let sign = format!("for run {:#}, {}", stale.run, stale.lease);
            runner.leave_notice(&sign, None)?;
            runner.hold_restored().await
        })
    }

    /// How a worker has ended. A server holds the runs of a restored journal when it starts over,
    /// and any other worker does it now.
    pub(crate) async fn conclude<T>(
        &self,
        outcome: Result<T, Failure>,
        until: Until,
    ) -> Result<T, Failure> {
        let noticed = self.restore.borrow().clone();
        match noticed.map_or(outcome, Err) {
            Err(failure) if until != Until::Stopped => Err(self.held_for(failure).await),
            outcome => outcome,
        }
    }

    /// Holds the runs if `failure` is due to a restore, and returns it.
    pub(crate) async fn held_for(&self, failure: Failure) -> Failure {
        let held = match self.start_over(&failure).await {
            Ok(true) => self.hold_restored().await,
            outcome => outcome.map(drop),
        };
        if let Err(failure) = held {
            self.report(RunnerEvent::JournalCallFailed(&failure));
        }
        failure
    }

    /// The sign of the last restore, and the runs that must be held for it.
    pub(crate) fn unheld(&self) -> Result<(String, Vec<OpenRun>), Failure> {
        let notice = match self.restore_notice() {
            // There is no journal yet.
            Err(failure) if failure.kind == FailureClass::NotFound => None,
            notice => notice?,
        };
        let Some(notice) = notice else {
            return Ok(Default::default());
        };
        let mut unheld = Vec::new();
        for run in self.view()?.open_runs().runs {
            if let Some(seq) = notice.runs.get(&run.run) {
                unheld.extend(self.unless_held_from(run.run, *seq)?);
            }
        }
        Ok((notice.sign, unheld))
    }

    fn still_unheld(&self, run: RunId) -> Result<Option<OpenRun>, Failure> {
        match self.restore_notice()?.unwrap_or_default().runs.get(&run) {
            Some(seq) => self.unless_held_from(run, *seq),
            None => Ok(None),
        }
    }

    fn unless_held_from(&self, run: RunId, seq: u64) -> Result<Option<OpenRun>, Failure> {
        let history = self.sound_history(run)?.unwrap_or_default();
        let was_held = RunCourse::of(&history, None).was_held_from(seq);
        let is_due = |run: &OpenRun| run.ended.is_none() && !was_held && !run.awaits_recovery();
        Ok(OpenRun::fold(&history).filter(is_due))
    }
}
