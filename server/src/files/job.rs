//! Plans a file in the background, and applies the plan if it is the one that was agreed to.
//!
//! A start plans again, as `windlass apply --digest` does. So it relies on nothing in this server's
//! memory, and never on what a cluster was like when the plan was shown.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use tokio::sync::watch;
use windlass_apply::application::Application;
use windlass_engine::secrets::{scrub, scrub_value};
use windlass_engine::{Clock as _, RunId, SystemClock};
use windlass_history::report::format;
use windlass_history::report::identity::Identity;
use windlass_runner::{Failure, FailureClass, Runner, on_own_thread_with};

use super::listing::{latest_runs, name_of, served};
use super::model::{FileAction, FilePlan, FileSettings, MaintenanceFile};
use super::on_disk::FilesOnDisk;
use super::outcome::{FileJob, FileOutcome, as_refusal, mark};
use super::view::FileView;
use super::{FileWork, ServedFiles};
use crate::access::{Caller, Role};
use crate::params::Params;
use crate::steer::worker::vouch_for_caller;
use crate::tracker::Tracker;

/// Enough for a thousand clusters.
const PLAN_LIMIT: Duration = Duration::from_hours(2);

/// The plan that a person agrees to.
pub(crate) struct PlanConsent {
    digest: String,
    reason: Option<String>,
    leave_out_blocked: bool,
}

/// What a job has got to.
#[derive(Default)]
struct JobResult {
    plan: Option<FilePlan>,
    started: Option<RunId>,
    /// Whether that run is new.
    is_start: bool,
}

impl PlanConsent {
    pub(crate) const FIELDS: [&str; 3] = ["digest", "reason", "leave_out_blocked"];

    pub(crate) fn read(fields: &Params, file: &MaintenanceFile) -> Result<Self, Failure> {
        let summary = file.summary.as_ref().map_err(Failure::clone)?;
        let digest = fields.get("digest").ok_or_else(|| {
            Failure::usage("a start needs the digest of its plan", "plan the file first")
        })?;
        let reason = fields.get("reason").map(str::to_owned);
        if reason.is_none() && summary.reason.is_none() {
            return Err(Failure::usage(
                "a start needs a reason, and the file has none",
                "give one, such as the number of a ticket",
            ));
        }
        Ok(Self {
            digest: digest.to_owned(),
            reason,
            leave_out_blocked: fields.get("leave_out_blocked") == Some("true"),
        })
    }

    fn check(&self, plan: &FilePlan) -> Result<(), Failure> {
        let refuse = |message, next| Err(Failure::new(FailureClass::NeedsPerson, message, next));
        if let Some(obstacle) = &plan.obstacle {
            return Err(obstacle.clone());
        }
        if let Some(now) = plan.digest.as_ref().filter(|now| **now != self.digest) {
            let message = format!("nothing was changed: the plan is now another one, {now}");
            return refuse(message, "read it, then start that plan");
        }
        if !plan.blocked.is_empty() && !self.leave_out_blocked {
            let count = format::count(plan.blocked.len(), "cluster");
            let message = format!("nothing was changed: {count} can't start");
            return refuse(message, "resolve the blockers, or leave those clusters out");
        }
        Ok(())
    }
}

/// Plans the file, and with a consent applies it. `None` if that takes longer than `wait`; it goes
/// on then. A second request for a plan joins the first.
pub(crate) async fn submit(
    tracker: &Tracker,
    view: &FileView,
    consent: Option<PlanConsent>,
    wait: Duration,
) -> Result<Option<Arc<FileOutcome>>, Failure> {
    view.require_operator(tracker.caller())?;
    view.file.summary.as_ref().map_err(Failure::clone)?;
    tracker.drivers.refuse_in_outage()?;
    let mut outcome = begin(tracker, &view.file, consent)?.outcome;
    let ended = tokio::time::timeout(wait, outcome.wait_for(Option::is_some)).await;
    let ended = ended.ok().and_then(|ended| Option::clone(&*ended.ok()?));
    Ok(ended.map(|ended| ended.seen_by(tracker.caller())))
}

fn begin(
    tracker: &Tracker,
    file: &MaintenanceFile,
    consent: Option<PlanConsent>,
) -> Result<FileJob, Failure> {
    let served = served(tracker)?;
    let mut work = served.work();
    let work = work.entry(file.id.clone()).or_default();
    match &work.job {
        Some(job) if !job.is_start && consent.is_none() => return Ok(job.clone()),
        Some(job) => {
            let doing = if job.is_start { "starting" } else { "planning" };
            let message = format!("{} is {doing} this file", job.by);
            return Err(Failure::new(FailureClass::Busy, message, "wait for that"));
        }
        None => {}
    }
    let (report, outcome) = watch::channel(None);
    let job = FileJob {
        is_start: consent.is_some(),
        by: tracker.caller().name.clone(),
        since: SystemClock.now(),
        outcome,
    };
    work.job = Some(job.clone());
    let tracker = tracker.seen_by(Arc::new(tracker.caller().clone()));
    let served = served.clone();
    let file = file.clone();
    // A task, so that it outlives the request.
    tokio::spawn(async move {
        let outcome = Arc::new(run(&tracker, &served, &file, consent).await);
        let done = FileWork { job: None, last: Some(outcome.clone()) };
        served.work().insert(file.id, done);
        report.send_replace(Some(outcome));
    });
    Ok(job)
}

async fn run(
    tracker: &Tracker,
    served: &ServedFiles,
    file: &MaintenanceFile,
    consent: Option<PlanConsent>,
) -> FileOutcome {
    // The semaphore is never closed.
    let _turn = served.turns.acquire().await;
    let source = served.source.clone();
    let own = file.clone();
    let caller = tracker.caller().clone();
    let runner = tracker.runner().clone();
    let work = on_own_thread_with("plan", move || async move {
        let mut result = JobResult::default();
        let done = result.reach(&runner, &source, &own, &caller, consent).await;
        (result, done.err())
    });
    let ended = match work {
        Ok(work) => AssertUnwindSafe(work).catch_unwind().await.map_err(|_| {
            let next = "this is a bug in windlass, please report it with the server's log";
            Failure::new(FailureClass::Damaged, "planning has crashed", next)
        }),
        Err(failure) => Err(failure),
    };
    let (result, failure) = ended.unwrap_or_else(|failure| (JobResult::default(), Some(failure)));
    if let Some(run) = result.started.filter(|_| result.is_start) {
        vouch_for_caller(tracker, run, Identity::ALL_EVENTS).await;
    }
    tracker.refresh().await;
    let latest = name_of(file).and_then(|name| latest_runs(tracker).remove(name));
    FileOutcome {
        by: tracker.caller().name.clone(),
        at: SystemClock.now(),
        plan: result.plan,
        failure: failure.map(as_refusal),
        started: result.started,
        basis: (file.text.clone(), latest.as_ref().map(mark)),
    }
}

impl JobResult {
    async fn reach(
        &mut self,
        runner: &Runner,
        source: &FilesOnDisk,
        file: &MaintenanceFile,
        caller: &Caller,
        consent: Option<PlanConsent>,
    ) -> Result<(), Failure> {
        let (plan, application) = planned(source, file, caller).await?;
        let plan = self.plan.insert(plan);
        let Some(consent) = consent else {
            return Ok(());
        };
        consent.check(plan)?;
        plan.check_skips(caller)?;
        let action = plan.action;
        if action == FileAction::Start {
            caller.check_rules_are_recorded(&runner.approval_rules()?)?;
        }
        let settings = FileSettings {
            by: caller.name.clone(),
            reason: consent.reason,
            with_approvals: plan.void_approvals(caller).is_none(),
        };
        self.started = source.apply(application, settings).await?;
        self.is_start = action == FileAction::Start;
        if !matches!(action, FileAction::Nothing | FileAction::Continue) {
            self.plan = None;
        }
        // The consent was for the change, not for the plan that follows.
        if action == FileAction::Replace {
            self.plan = Some(planned(source, file, caller).await?.0);
        }
        Ok(())
    }
}

async fn planned(
    source: &FilesOnDisk,
    file: &MaintenanceFile,
    caller: &Caller,
) -> Result<(FilePlan, Application), Failure> {
    let made = tokio::time::timeout(PLAN_LIMIT, source.plan(file)).await;
    let (mut plan, application) = made.map_err(|_| {
        let message = format!("no plan within {}", format::duration(PLAN_LIMIT));
        Failure::new(FailureClass::Unavailable, message, "split the file")
    })??;
    // A hub may list other clusters than when the request came.
    caller.require(Role::Operator, &plan.clusters)?;
    plan.text = scrub(&plan.text).into_owned();
    scrub_value(&mut plan.json);
    for skip in &mut plan.skips {
        *skip = scrub(skip).into_owned();
    }
    plan.obstacle = plan.obstacle.map(as_refusal);
    Ok((plan, application))
}
