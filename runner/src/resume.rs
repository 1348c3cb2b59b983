//! Continuing the open runs of a cluster.

use windlass_activities::windows::FindWindow;
use windlass_cluster::Cluster;
use windlass_cluster::lease::AcquireMode;
use windlass_engine::control::{Action, Request};
use windlass_engine::journal::JournalError;
use windlass_engine::view::{RunView, StepKind};
use windlass_engine::{Activity as _, Json, OpenCommand, OpenRun, RunId};
use windlass_workflows::{Override, WINDOW_SIGNAL};

use crate::connect::{ClusterAccess, wrong_cluster};
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::journal::{JournalView, refuse_unfinished_import};
use crate::ownership;
use crate::reconnect::Reconnect;
use crate::replica::{self, ReplicaOptions};
use crate::request::{Delivery, user_request};
use crate::runner::{Runner, RunnerFuture};
use crate::session::Session;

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
    /// All of these runs are paused or parked.
    Suspended(Vec<OpenRun>),
    /// The runs that could continue now belong to other journals.
    AdoptedElsewhere,
}

impl Runner {
    /// Claims the journal and the cluster for the open runs, waiting out an API outage.
    pub fn resume<'a>(
        &'a self,
        access: &'a ClusterAccess,
        options: &'a ResumeOptions,
    ) -> RunnerFuture<'a, Resumed> {
        Box::pin(async move {
            let journal = self.view()?;
            let only = match &options.run {
                Some(run) => Some(journal.resolve(run)?),
                // An override is for one step, and so for one run.
                None if options.override_window => Some(journal.only_open()?),
                None => None,
            };
            Resumption {
                runner: self,
                access,
                options,
                journal,
                only,
            }
            .run()
            .await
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
        let open = open_runs(&self.journal, self.only)?;
        let Some(first) = open.first() else {
            let last = self.journal.runs().runs.pop();
            let unreverted = last
                .filter(|last| !last.held.is_empty())
                .map(|last| last.run);
            return Ok(Resumed::NothingOpen { unreverted });
        };
        if self.only.is_some()
            && let Some(failure) = paused(first)
        {
            return Err(failure);
        }
        let overridden = self.only.filter(|_| self.options.override_window);
        let request = overridden
            .map(|run| window_override(&self.journal, run, self.options))
            .transpose()?;
        if let Some(owner) = self.journal.worker().await {
            let request = request.ok_or(JournalError::Locked { owner })?;
            let delivery = self
                .runner
                .send(request, &self.access.settings.clock)
                .await?;
            return Ok(Resumed::Forwarded {
                run: first.run,
                delivery,
            });
        }
        self.claim(&open, request).await
    }

    async fn claim(
        &self,
        open: &[OpenRun],
        mut window_override: Option<Request>,
    ) -> Result<Resumed, Failure> {
        let runner = self.runner;
        let settings = &self.access.settings;
        let reconnect = Reconnect {
            runner,
            journal: &self.journal,
            open,
            settings,
        };
        let cluster = reconnect.retry(|| runner.connect(self.access)).await?;
        let runs = self.runs_of(&cluster, open)?;
        let mut session = Session::open(runner, cluster.clone(), &settings.clock, self.only)?;
        let mut runnable: Vec<&OpenRun> = runs.iter().filter(|run| self.is_runnable(run)).collect();
        if runnable.is_empty() {
            self.update_replica(session).await?;
            return Ok(Resumed::Suspended(runs));
        }
        let id = session.journal.id();
        let ownership = reconnect
            .retry(|| {
                Box::pin(ownership::acquire(
                    runner,
                    &cluster,
                    id,
                    &AcquireMode::IfFree,
                    &[],
                ))
            })
            .await?;
        session
            .attach_replica(&self.options.replica, Some(ownership))
            .await?;
        session.exclude_runs_adopted_elsewhere();
        runnable.retain(|run| !session.excluded.contains(&run.run));
        let checked = self.check_adopted_elsewhere(&session, &runs);
        if runnable.is_empty() {
            session.close().await?;
            return checked.map(|()| Resumed::AdoptedElsewhere);
        }
        for run in runnable {
            runner.warn_of_plain_http(run, &cluster);
            if let Some(request) = window_override.take() {
                session.record(&request)?;
            }
            self.unpark_and_approve(&mut session, run)?;
        }
        Ok(Resumed::Ready(Box::new(session)))
    }

    fn runs_of(&self, cluster: &Cluster, open: &[OpenRun]) -> Result<Vec<OpenRun>, Failure> {
        let mut runs = Vec::new();
        for run in open {
            if self.runner.belongs_to(
                cluster,
                run.run,
                run.cluster.as_deref(),
                self.only.is_some(),
            )? {
                runs.push(run.clone());
            }
        }
        if runs.is_empty() {
            return Err(wrong_cluster(format!(
                "no open run belongs to cluster {}",
                cluster.id()
            )));
        }
        Ok(runs)
    }

    /// Reports the reason if the run is not runnable.
    fn is_runnable(&self, run: &OpenRun) -> bool {
        if let Some(failure) = paused(run) {
            self.runner.report(RunnerEvent::RunSkipped(&failure));
            return false;
        }
        if run.parked.is_some() && self.only.is_none() {
            self.runner.report(RunnerEvent::RunStaysParked(run.run));
            return false;
        }
        true
    }

    /// Such a run is an error if the user named it, and is reported otherwise.
    fn check_adopted_elsewhere(&self, session: &Session, runs: &[OpenRun]) -> Result<(), Failure> {
        let ownership = session.resources.ownership.as_ref();
        for failure in runs
            .iter()
            .filter_map(|run| ownership?.refusal_to_drive(run.run))
        {
            if self.only.is_some() {
                return Err(failure);
            }
            self.runner.report(RunnerEvent::RunSkipped(&failure));
        }
        Ok(())
    }

    /// Updates or replaces the replica although nothing is driven. An unchanged one in a cluster is
    /// left to the next worker.
    async fn update_replica(&self, mut session: Session) -> Result<(), Failure> {
        let options = &self.options.replica;
        if !replica::needs_lease(&self.journal.dir, options)? {
            session.attach_replica(options, None).await?;
        } else if options.changes_anything() {
            session.claim(options).await?;
        }
        session.close().await
    }

    fn unpark_and_approve(&self, session: &mut Session, run: &OpenRun) -> Result<(), Failure> {
        let mut record =
            |action| session.record(&user_request(run.run, self.options.reason.clone(), action));
        if run.parked.is_some() {
            record(Action::Unpark)?;
        }
        if self.options.approve_all {
            let plan = self.journal.plan_of(run.run).map(|plan| plan.digest);
            for gate in undecided_gates(&self.journal, run.run) {
                record(Action::Approve {
                    gate,
                    in_advance: true,
                    seen: None,
                    plan: plan.clone(),
                })?;
            }
        }
        Ok(())
    }
}

/// Overrides the window for the currently waiting step only.
fn window_override(
    journal: &JournalView,
    run: RunId,
    options: &ResumeOptions,
) -> Result<Request, Failure> {
    let view = journal.run(run)?.view;
    let waits = view
        .state
        .open
        .values()
        .any(|open| matches!(open, OpenCommand::Signal { signal } if signal == WINDOW_SIGNAL));
    let searched = view.steps.iter().rev().find_map(|step| match &step.kind {
        StepKind::Activity { name, input, .. } if name == FindWindow::NAME.as_str() => {
            input.to::<FindWindow>().ok()
        }
        StepKind::Activity { .. }
        | StepKind::Timer { .. }
        | StepKind::Signal { .. }
        | StepKind::Gate { .. } => None,
    });
    let (true, Some(searched)) = (waits, searched) else {
        let message = format!("run {run:#} is not waiting for a maintenance window");
        return Err(Failure::usage(message, format!("windlass explain {run:#}")));
    };
    let signal = Override {
        step: searched.step,
        reason: options.reason.clone().unwrap_or_default(),
    };
    let payload = Json::of(&signal).map_err(|e| {
        Failure::new(
            FailureClass::Failed,
            format!("the override can't be recorded: {e}"),
            "retry",
        )
    })?;
    Ok(user_request(
        run,
        options.reason.clone(),
        Action::Signal {
            signal: WINDOW_SIGNAL.to_owned(),
            payload,
        },
    ))
}

/// A manual pause is never lifted implicitly.
fn paused(run: &OpenRun) -> Option<Failure> {
    let pause = run.paused.as_ref()?;
    let message = format!(
        "run {:#} was paused by {}: {}",
        run.run, pause.by, pause.reason
    );
    Some(Failure::new(
        FailureClass::NeedsPerson,
        message,
        format!(
            "`windlass unpause {:#}`, then `windlass resume {:#}`",
            run.run, run.run
        ),
    ))
}

/// The journal's runs that could be driven.
fn open_runs(journal: &JournalView, only: Option<RunId>) -> Result<Vec<OpenRun>, Failure> {
    let Some(run) = only else {
        let read = journal.runs();
        return match read.damage {
            Some(damage) => Err(damage.into()),
            None => Ok(read
                .runs
                .into_iter()
                .filter(|run| run.ended.is_none())
                .collect()),
        };
    };
    let read = journal.run(run)?;
    if let Some(damage) = read.damage {
        return Err(damage.into());
    }
    if read.view.status().is_end() {
        let next = format!("windlass history {run:#}");
        return Err(Failure::new(
            FailureClass::Usage,
            format!("run {run:#} has already ended: {}", read.view.status()),
            next,
        ));
    }
    Ok(vec![read.view.state])
}

/// The gates of the run's plan that are not decided yet.
fn undecided_gates(journal: &JournalView, run: RunId) -> Vec<String> {
    let records: Vec<_> = journal.records_of(run).map_while(Result::ok).collect();
    let planned = journal
        .plan_of(run)
        .map(|plan| plan.gates())
        .unwrap_or_default();
    let view = RunView::fold(&records);
    let decided = |name: &String| {
        view.as_ref().is_some_and(|v| {
            v.gates
                .iter()
                .any(|g| g.name == *name && g.decision.is_some())
        })
    };
    planned.into_iter().filter(|gate| !decided(gate)).collect()
}
