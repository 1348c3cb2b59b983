//! Continuing open runs: which are meant, and whether this process or a running worker gets them.

mod claim;
mod copies;
mod reach;
mod requests;
mod suspended;
mod watches;

use windlass_engine::control::Request;
use windlass_engine::journal::JournalError;
use windlass_engine::{OpenRun, RunId};
use windlass_history::report::adviser::Adviser;
use windlass_history::report::parked::{WAY_TO_REST, needs_rest};
use windlass_history::report::suggestion::Suggestion;
use windlass_history::run::kind::RunKind;
use windlass_history::run::recorded::moved_to;

use crate::connect::access::ClusterAccess;
use crate::connect::locate::ReachedCluster;
use crate::drive::session::Session;
use crate::failure::{Failure, FailureCause, FailureClass};
use crate::journal::{JournalView, refuse_unfinished_import};
use crate::replica::ReplicaOptions;
use crate::restore::recovery_needed;
use crate::runner::{Runner, RunnerFuture};
use crate::steer::request::Delivery;

#[derive(Clone, Debug, Default)]
pub struct ResumeOptions {
    /// An id, or a unique prefix or suffix of one; all open runs if absent. A parked run continues
    /// only if it is named.
    pub run: Option<String>,
    /// Approve the plan's undecided gates in advance.
    pub approve_all: bool,
    /// Start the waiting step outside its maintenance window.
    pub override_window: bool,
    pub reason: Option<String>,
    pub replica: ReplicaOptions,
}

#[must_use]
pub enum Resumed {
    Ready(Box<Session>),
    /// `unreverted` is the last run, if it ended with temporary changes in place.
    NothingOpen {
        unreverted: Option<RunId>,
    },
    /// A worker was already running, and was sent the window override.
    Forwarded {
        run: RunId,
        delivery: Delivery,
    },
    /// A worker was already running, and drives the run now.
    HandedOver(RunId),
    /// All of these runs are paused or parked.
    Suspended(Vec<OpenRun>),
    /// The runs that could continue now belong to other journals, other workers drive them, or they
    /// have ended since the journal's backup.
    AdoptedElsewhere,
}

impl Runner {
    /// Claims the journal for the open runs. If they are on one cluster, it also claims that,
    /// waiting out an API outage. Other clusters count unless `access` names a context.
    pub fn resume<'a>(
        &'a self,
        access: &'a ClusterAccess,
        options: &'a ResumeOptions,
    ) -> RunnerFuture<'a, Resumed> {
        Box::pin(async move {
            match self.try_to_resume(access, options).await {
                // The cluster was away when the journal was first compared with it.
                Err(failure) if failure.cause == FailureCause::CaughtUp => {
                    self.try_to_resume(access, options).await
                }
                Err(failure) if failure.cause == FailureCause::RunnerStopping => {
                    if !self.outwait_stopping_worker().await {
                        return Err(failure);
                    }
                    self.try_to_resume(access, options).await
                }
                outcome => outcome,
            }
        })
    }

    fn try_to_resume<'a>(
        &'a self,
        access: &'a ClusterAccess,
        options: &'a ResumeOptions,
    ) -> RunnerFuture<'a, Resumed> {
        Box::pin(async move {
            let journal = self.view()?;
            let is_open = |run: &RunId| journal.state(*run).is_some_and(|it| it.ended.is_none());
            let named = options.run.as_ref().filter(|_| !self.is_shared());
            let open_copy = named.and_then(|it| journal.resolve(it).ok()).filter(is_open);
            self.update_from_replica(&options.replica).await?;
            self.hold_restored().await?;
            // The run may have been started after the journal's backup.
            let is_unknown = |name: &String| journal.resolve(name).is_err();
            if journal.open_heads().runs.is_empty() || options.run.iter().any(is_unknown) {
                self.update_through(access).await?;
            }
            let only = match &options.run {
                Some(run) => Some(self.selection(access).await?.resolve(run)?),
                // An override is for one step, and so for one run.
                None if options.override_window => Some(self.selection(access).await?.only_open()?),
                None => None,
            };
            // Catching up has closed the copy, which was all there was to do.
            if open_copy.is_some_and(|run| only == Some(run) && !is_open(&run)) {
                return Ok(Resumed::AdoptedElsewhere);
            }
            let resumption = Resumption { runner: self, access, options, journal, only };
            match resumption.run().await {
                Err(failure) if self.restore.borrow().is_some() => {
                    Err(self.held_for(failure).await)
                }
                outcome => outcome,
            }
        })
    }
}

struct Resumption<'a> {
    runner: &'a Runner,
    access: &'a ClusterAccess,
    options: &'a ResumeOptions,
    journal: JournalView,
    only: Option<RunId>,
}

impl Resumption<'_> {
    async fn run(&self) -> Result<Resumed, Failure> {
        refuse_unfinished_import(&self.journal.dir, self.only)?;
        let mut open = open_runs(&self.journal, self.only)?;
        // A fleet would go on to other clusters.
        open.retain(|run| {
            RunKind::of(run) != RunKind::Fleet || self.access.named_context().is_none()
        });
        self.leave_watches(&mut open);
        let has_foreign = Box::pin(self.keep_own(&mut open)).await?;
        if open.is_empty() && has_foreign {
            return Ok(Resumed::AdoptedElsewhere);
        }
        let cancelled = self.runner.obey_listed_cancels(&mut open).await?;
        let Some(first) = open.first() else {
            let last = self.journal.runs().runs.pop();
            let unreverted = last
                .filter(|last| !last.held.is_empty() && moved_to(last).is_none())
                .map(|last| last.run);
            return Ok(Resumed::NothingOpen { unreverted });
        };
        if self.only.is_some() && RunKind::of(first) == RunKind::Fleet {
            self.runner.secure_suspended(self.access, first).await?;
        }
        Box::pin(self.secure(&open)).await?;
        // With a context, only the cluster tells which of them are meant.
        let are_meant = self.only.is_some() || self.access.named_context().is_none();
        if are_meant
            && open.iter().all(|run| run.is_overtaken() || self.runner.stays_parked(run))
            && !self.options.replica.changes_anything()
        {
            return Ok(Resumed::Suspended(open));
        }
        // A parked run that is not named stays parked.
        let continuing = open.iter().filter(|run| self.only.is_some() || run.parked.is_none());
        let requests = continuing.flat_map(|run| self.unpark_and_approve(run));
        self.admit_all(requests.collect()).await?;
        if self.only.is_some()
            && let Some(failure) = paused(first)
        {
            return Err(failure);
        }
        let overridden = self.only.filter(|_| self.options.override_window);
        let request = overridden.map(|run| self.window_override(run)).transpose()?;
        self.admit_all(Vec::from_iter(request.clone())).await?;
        // A live worker is sent these at once, and a dead one's claim only delays them.
        let is_for_worker = self.only.is_some() && (request.is_some() || first.parked.is_some());
        self.runner.outwait_dead_workers(&open, !is_for_worker).await?;
        let Some(owner) = self.runner.rival_of(self.only.map(|_| first)).await else {
            let open = self.runner.leave_claimed(open).await;
            return self.claim(&open, request).await;
        };
        let is_driven = !self.runner.undriven().await.contains_key(&first.run);
        // That runner has been sent the cancels, and nothing else was left to do.
        if is_driven && cancelled == open.len() {
            return Ok(Resumed::HandedOver(first.run));
        }
        if self.only.is_none() || self.options.replica.changes_anything() {
            return Err(JournalError::Locked { owner }.into());
        }
        match request {
            Some(request) if is_driven => Ok(Resumed::Forwarded {
                run: first.run,
                delivery: self.runner.send(request, &self.access.settings.clock).await?,
            }),
            None if is_driven && first.parked.is_none() => {
                Err(JournalError::Locked { owner }.into())
            }
            request => self.hand_over(first, request).await,
        }
    }

    /// Tells the running worker how to reach the run's cluster, and to continue the run.
    async fn hand_over(
        &self,
        run: &OpenRun,
        window_override: Option<Request>,
    ) -> Result<Resumed, Failure> {
        let mut clock = self.access.settings.clock.clone();
        match RunKind::of(run) {
            RunKind::Cluster => {
                let ReachedCluster { cluster, access } = self.reach(run.cluster.as_deref()).await?;
                self.runs_of(&cluster, std::slice::from_ref(run))?;
                self.runner.remember(&cluster, &access, self.names_context())?;
                clock = access.settings.clock;
            }
            RunKind::Watch => {
                self.select_watches(std::slice::from_ref(run)).await?;
            }
            RunKind::Fleet => {}
        }
        for request in window_override.into_iter().chain(self.unpark_and_approve(run)) {
            self.runner.send(request, &clock).await?;
        }
        self.runner.offer(run).await?;
        Ok(Resumed::HandedOver(run.run))
    }
}

/// A manual pause is never lifted implicitly.
fn paused(run: &OpenRun) -> Option<Failure> {
    let pause = run.paused.as_ref()?;
    if let Some(held) = recovery_needed(run) {
        return Some(held);
    }
    if run.is_overtaken() {
        let message = format!("run {:#} is held: {}", run.run, pause.reason);
        let next = format!("windlass explain {:#}", run.run);
        return Some(Failure::new(FailureClass::NeedsPerson, message, next));
    }
    let mut message = format!("run {:#} was paused by {}: {}", run.run, pause.by, pause.reason);
    if needs_rest(run) {
        message = format!("{message} ({WAY_TO_REST})");
    }
    Some(Failure::new(
        FailureClass::NeedsPerson,
        message,
        Adviser::of_own(run).next(Suggestion::Resume),
    ))
}

/// The journal's runs that could be driven.
fn open_runs(journal: &JournalView, only: Option<RunId>) -> Result<Vec<OpenRun>, Failure> {
    let Some(run) = only else {
        let read = journal.open_runs();
        return match read.damage {
            Some(damage) => Err(damage.into()),
            None => Ok(read.runs),
        };
    };
    let read = journal.run(run)?;
    if let Some(damage) = read.damage {
        return Err(damage.into());
    }
    if read.view.status().is_end() {
        let next = format!("windlass history {run:#}");
        let message = format!("run {run:#} has already ended: {}", read.view.status());
        return Err(Failure::usage(message, next).because(FailureCause::RunEnded));
    }
    Ok(vec![read.view.state])
}
