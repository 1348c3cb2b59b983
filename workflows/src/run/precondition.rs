//! What must hold right before a disruption, or before an approved step that waits for a window.
//!
//! Days can pass between a run's preflight and its steps, so each such step names a
//! [`Precondition`]: either the [`RecheckSubject`] that repeats the checks of the start for it, or
//! the [`Exception`] that says why it needs none. To name a subject is enough. The step then gets
//! the watch by day, the wait until a finding heals, and the gate `despite-N`. A procedure calls
//! [`Run::recheck`] itself only where the order matters, such as before a wait for health that
//! would park the run. The step notices that, and does not check twice.

use std::sync::Arc;

use windlass_activities::openshift::recheck::RecheckSubject;
use windlass_engine::{Timestamp, WorkflowResult};

use super::disruption::CHECKS_HOLD;
use super::worse::Intent;
use super::{Boxed, Rechecked, Run};
use crate::patch::Patch;

/// Why a step starts without a recheck. Its own guards still apply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Exception {
    /// The step repairs a fault, which would block its own cure.
    Repair,
    /// The step continues work that has started, and to stop half-way is worse than to go on.
    UnderWay,
    /// No finding of the start's checks can make the step do harm.
    Harmless,
}

/// Made from a reference to a [`RecheckSubject`], or from an [`Exception`].
///
/// ```no_run
/// # use windlass_workflows::{Exception, Run};
/// # fn procedure(run: &Run) {
/// run.disruption("reboot", "reboot the node", Exception::Repair);
/// # }
/// ```
///
/// A disruption that names neither does not compile:
///
/// ```compile_fail,E0061
/// # use windlass_workflows::Run;
/// # fn procedure(run: &Run) {
/// run.disruption("reboot", "reboot the node");
/// # }
/// ```
#[derive(Clone)]
pub struct Precondition(Option<Arc<dyn Subject>>, pub(super) Intent);

impl From<Exception> for Precondition {
    fn from(exception: Exception) -> Self {
        if exception == Exception::Repair {
            Self(None, Intent::Repair)
        } else {
            Self(None, Intent::Aside)
        }
    }
}

impl<S: RecheckSubject> From<&S> for Precondition {
    fn from(subject: &S) -> Self {
        let intent = if subject.is_repair() { Intent::Repair } else { Intent::Work };
        Self(Some(Arc::new(subject.clone())), intent)
    }
}

/// A [`RecheckSubject`] without its type.
trait Subject: Send + Sync {
    fn next_step(&self) -> String;
    fn watch_by_day(&self, run: &Run);
    fn recheck<'a>(&'a self, run: &'a Run) -> Boxed<'a, Rechecked>;
}

impl<S: RecheckSubject> Subject for S {
    fn next_step(&self) -> String {
        self.steps().into_iter().next().unwrap_or_default()
    }

    fn watch_by_day(&self, run: &Run) {
        // Up to 0.6, the subject of an earlier step stayed in force, as a hop's did during the updates
        // of operators before it. Those histories have rechecks with that subject in their input.
        if !run.watches_other_than(self) || run.patched_onward(Patch::DisruptionsRecheck) {
            run.recheck_by_day(self);
        }
    }

    fn recheck<'a>(&'a self, run: &'a Run) -> Boxed<'a, Rechecked> {
        Box::pin(run.recheck(self))
    }
}

/// The last time that the checks for a step have passed.
pub(super) struct PassedChecks {
    step: String,
    at: Timestamp,
}

impl Precondition {
    /// Has the subject's checks repeated beside the waits that follow.
    pub(crate) fn watch_by_day(&self, run: &Run) {
        if let Some(subject) = &self.0 {
            subject.watch_by_day(run);
        }
    }

    /// When the subject's checks last passed. `None` for an exception, and if a finding has been
    /// reported since, or its acceptance withdrawn.
    pub(super) fn passed_at(&self, run: &Run) -> Option<Timestamp> {
        let step = self.0.as_ref()?.next_step();
        let state = run.state();
        let passed = state.passed_checks.as_ref()?;
        let is_blocked = state.rechecks.obstacles.iter().any(|it| it.step == step);
        (passed.step == step && !is_blocked).then_some(passed.at)
    }

    /// Rechecks the subject, unless its checks have passed at `since` or later. `None` if that has
    /// taken no step.
    pub(super) async fn recheck_unless_passed(
        &self,
        run: &Run,
        since: Timestamp,
    ) -> WorkflowResult<Option<Rechecked>> {
        let Some(subject) = &self.0 else {
            return Ok(None);
        };
        let has_passed = self.passed_at(run).is_some_and(|at| at >= since);
        if has_passed || !run.patched_onward(Patch::DisruptionsRecheck) {
            return Ok(None);
        }
        subject.recheck(run).await.map(Some)
    }

    /// Like [`Self::recheck_unless_passed`], but any checks count that have not expired.
    pub(super) async fn recheck_unless_fresh(
        &self,
        run: &Run,
    ) -> WorkflowResult<Option<Rechecked>> {
        let now = run.now();
        let fresh = self.passed_at(run).filter(|at| now.since(*at) <= CHECKS_HOLD);
        self.recheck_unless_passed(run, fresh.unwrap_or(now)).await
    }

    /// Ends the watch by day, since the step has started.
    pub(super) fn end_watch(&self, run: &Run) {
        if self.0.is_some() {
            run.end_rechecks();
        }
    }
}

impl Run {
    /// Says that the run's start has just made all the subject's checks, and starts the watch by
    /// day. A step that follows at once then needs no recheck.
    pub(crate) fn note_checks_of_start(&self, subject: &impl RecheckSubject) {
        self.recheck_by_day(subject);
        self.note_passed_checks(subject.next_step());
    }

    /// After a step has expired. Checks from before the clock was set back would look fresh,
    /// however old they are.
    pub(super) fn forget_checks_ahead_of_clock(&self) {
        let passed_at = self.state().passed_checks.as_ref().map(|it| it.at);
        if passed_at.is_some_and(|at| at > self.now())
            && self.patched_onward(Patch::ChecksFollowTheClock)
        {
            self.state().passed_checks = None;
        }
    }

    pub(super) fn note_passed_checks(&self, step: String) {
        let at = self.now();
        self.state().passed_checks = Some(PassedChecks { step, at });
    }
}
