//! The futures behind `ctx.run`, `ctx.call` and `ctx.child`. Each issues its command on first poll.

use std::any::Any;
use std::future::Future;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use serde::de::DeserializeOwned;

use super::calls::{Approval, PendingCommand};
use crate::activity::{Activity, Effect};
use crate::json::Json;
use crate::replay::{CommandKind, CommandOutcome};
use crate::retry::RetryPolicy;
use crate::time::{Clock, Timestamp};
use crate::workflow::RequestedActivity;
use crate::workflow_error::{WorkflowError, WorkflowResult};

/// How the attempts of an activity are bounded. Not journaled: it may change between builds.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct ActivityOptions {
    /// Time limit per attempt. Default: 120 s.
    pub timeout: Duration,
    /// Maximum time between progress reports. Default: no limit.
    pub heartbeat: Option<Duration>,
    /// The policy for transient failures. Default: 10 attempts within about 15 minutes.
    pub retry: RetryPolicy,
}

/// Enough for one round trip on a bad link; waits set their own limit.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);

/// Long enough for an in-flight request to arrive, short enough not to delay a restart.
const DEFAULT_SETTLE: Duration = Duration::from_secs(5);

impl Default for ActivityOptions {
    fn default() -> Self {
        Self { timeout: DEFAULT_TIMEOUT, heartbeat: None, retry: RetryPolicy::default() }
    }
}

/// All of a call's attempt settings.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub(crate) struct Policy {
    pub(crate) limits: ActivityOptions,
    pub(crate) settle: Duration,
    pub(crate) fails_when_exhausted: bool,
    pub(crate) start_by: Option<Timestamp>,
    /// Like `start_by`, without the checks that come with that.
    pub(crate) expires_at: Option<Timestamp>,
    /// When the step's preconditions were checked, and how long that holds.
    pub(crate) checked: Option<(Timestamp, Duration)>,
    /// The generation of the kept change that the step ends.
    pub(crate) ends: Option<u64>,
    /// The same for one that it lifts only while an attempt runs.
    pub(crate) lifts: Option<u64>,
    /// The signals that make the step expire, and how many of each the workflow has seen.
    pub(crate) seen_signals: [Option<(&'static str, usize)>; MAX_SIGNALS],
    /// The same for the pauses that the workflow heeds.
    pub(crate) seen_pauses: Option<usize>,
    /// It only reads or reverts, and is part of the way to rest.
    pub(crate) despite_pause: bool,
    /// An attempt in flight ends as soon as none could begin.
    pub(crate) is_interruptible: bool,
    /// It continues a disruption that must not stop halfway.
    pub(crate) finishes: bool,
    /// It reverts a change, or ends work that has begun.
    pub(crate) is_revert: bool,
    /// Unless it is a revert, no attempt begins after a cancellation.
    pub(crate) stops_at_cancel: bool,
}

/// How many kinds of signal can make one step expire.
const MAX_SIGNALS: usize = 2;

impl Default for Policy {
    fn default() -> Self {
        Self {
            limits: ActivityOptions::default(),
            settle: DEFAULT_SETTLE,
            fails_when_exhausted: false,
            start_by: None,
            expires_at: None,
            checked: None,
            ends: None,
            lifts: None,
            seen_signals: [None; MAX_SIGNALS],
            seen_pauses: None,
            despite_pause: false,
            is_interruptible: false,
            finishes: false,
            is_revert: false,
            stops_at_cancel: false,
        }
    }
}

/// On a clock that runs fast, a check holds at least for this long in real time.
const SHORTEST_VALIDITY: Duration = Duration::from_secs(5);

/// A clock that is set back by less than this leaves checks valid.
const CLOCK_STEP: Duration = Duration::from_secs(60);

impl Policy {
    pub(crate) fn can_expire(&self) -> bool {
        self.start_by.is_some() || self.checked.is_some()
    }

    pub(crate) fn latest_start(&self) -> Option<Timestamp> {
        self.start_by.into_iter().chain(self.expires_at).min()
    }

    /// Why no attempt may start now.
    pub(crate) fn expired(&self, clock: &dyn Clock) -> Option<String> {
        let now = clock.now();
        let minute = |at: Timestamp| at.to_datetime().format("%Y-%m-%d %H:%M UTC");
        if let Some(latest) = self.latest_start().filter(|latest| now > *latest) {
            return Some(format!("its latest start was {}", minute(latest)));
        }
        let (at, holds) = self.checked?;
        if at.since(now) > CLOCK_STEP.mul_f64(clock.speed()) {
            return Some(format!("the clock was set back after its checks of {}", minute(at)));
        }
        (now.since(at) > holds.max(SHORTEST_VALIDITY.mul_f64(clock.speed())))
            .then(|| format!("the checks of {} are too old", minute(at)))
    }
}

/// State shared by all kinds of step call.
pub(super) struct Invocation {
    call: PendingCommand,
    name: &'static str,
    class: Effect,
    pub(super) display_fields: &'static [&'static str],
    policy: Policy,
    approval: Option<String>,
    /// A cancellation has ended it before it could have an effect.
    has_not_begun: bool,
}

impl Invocation {
    pub(super) fn new(
        call: PendingCommand,
        name: &'static str,
        class: Effect,
        stops_at_cancel: bool,
    ) -> Self {
        Self {
            call,
            name,
            class,
            display_fields: &[],
            policy: Policy { stops_at_cancel, ..Policy::default() },
            approval: None,
            has_not_begun: false,
        }
    }

    fn expire_on(&mut self, signal: &'static str, seen: usize) {
        let mut places = self.policy.seen_signals.iter_mut();
        if let Some(place) = places.find(|it| it.is_none_or(|(name, _)| name == signal)) {
            *place = Some((signal, seen));
        } else {
            let name = self.name;
            let text = format!("{name} relies on more than {MAX_SIGNALS} kinds of signal");
            let _: Poll<()> = self.call.violate(text);
        }
    }

    fn poll<O: DeserializeOwned>(
        &mut self,
        input: &mut dyn FnMut() -> serde_json::Result<Json>,
        summary: &dyn Fn() -> String,
    ) -> Poll<WorkflowResult<O>> {
        let recorded = ready!(self.poll_recorded(input, summary))?;
        self.deliver(recorded.to())
    }

    fn deliver<O>(&mut self, output: serde_json::Result<O>) -> Poll<WorkflowResult<O>> {
        match output {
            Ok(output) => Poll::Ready(Ok(output)),
            Err(e) => self.call.violate(format!(
                "the recorded result of {} can't be read by this build: {e}",
                self.name
            )),
        }
    }

    fn poll_recorded(
        &mut self,
        input: &mut dyn FnMut() -> serde_json::Result<Json>,
        summary: &dyn Fn() -> String,
    ) -> Poll<WorkflowResult<Json>> {
        let input = match self.call.id.is_none().then(input).transpose() {
            Ok(input) => input,
            Err(e) => {
                return self
                    .call
                    .violate(format!("the input of {} can't be recorded: {e}", self.name));
            }
        };
        let ask = || {
            CommandKind::Activity(Box::new(RequestedActivity {
                name: self.name,
                class: self.class,
                input: input.unwrap_or_else(Json::null),
                display_fields: self.display_fields,
                summary: summary(),
                approval: self.approval.take(),
                options: self.policy,
            }))
        };
        match self.call.poll(ask) {
            Poll::Pending => Poll::Pending,
            Poll::Ready(CommandOutcome::Completed(output)) => Poll::Ready(Ok(output)),
            Poll::Ready(CommandOutcome::Failed(error)) => {
                Poll::Ready(Err(WorkflowError::Activity { summary: summary(), error }))
            }
            Poll::Ready(outcome) => {
                self.has_not_begun = matches!(outcome, CommandOutcome::NotBegun);
                Poll::Ready(Err(WorkflowError::Cancelled))
            }
        }
    }
}

/// The options of a call. They are not compared in a replay, so they may change between builds.
macro_rules! options {
    () => {
        /// Bounds each attempt and each outcome check. A timed-out attempt has an unknown outcome.
        /// Default: 120 s.
        pub fn timeout(mut self, limit: Duration) -> Self {
            self.invocation.policy.limits.timeout = limit;
            self
        }

        /// Bounds the time between [progress](crate::ActivityContext::progress) reports. Default:
        /// no limit.
        pub fn heartbeat(mut self, limit: Duration) -> Self {
            self.invocation.policy.limits.heartbeat = Some(limit);
            self
        }

        /// Sets the retry policy for transient failures. Default: 10 attempts within about 15
        /// minutes.
        pub fn retry(mut self, policy: RetryPolicy) -> Self {
            self.invocation.policy.limits.retry = policy;
            self
        }

        /// Returns the last error to the workflow when retries are exhausted, so that it can
        /// compensate. By default the run parks.
        ///
        /// A step of [`Effect::Once`] still parks if its outcome check is inconclusive: it may have
        /// taken effect.
        pub fn fail_when_exhausted(mut self) -> Self {
            self.invocation.policy.fails_when_exhausted = true;
            self
        }

        /// The delay before the outcome check of an attempt in doubt, counted from its timeout, its
        /// lost reply or the first restart after a crash. Make it longer than the server can take
        /// to process a request. Default: 5 s.
        pub fn settle(mut self, time: Duration) -> Self {
            self.invocation.policy.settle = time;
            self
        }

        /// Starts no attempt after this time, however the run was delayed. The step then fails with
        /// [`ActivityError::EXPIRED`](crate::ActivityError::EXPIRED). It also does so if the run
        /// was cancelled after the step was recorded, or a [kept](crate::WorkflowContext::keep)
        /// change is not in force.
        ///
        /// An attempt in doubt gets its outcome check first, so a step of [`Effect::Once`] that
        /// expires has not happened. A step of another class may have, in an earlier attempt.
        pub fn start_by(mut self, latest: Timestamp) -> Self {
            self.invocation.policy.start_by = Some(latest);
            self
        }

        /// Like [`start_by`](Self::start_by), for a workflow that only has other things to do from
        /// then on. No kept change is checked, and no [`Permit`](crate::Permit) learns of the time.
        pub fn expires_at(mut self, at: Timestamp) -> Self {
            self.invocation.policy.expires_at = Some(at);
            self
        }

        /// Like [`start_by`](Self::start_by), for a step that relies on checks: they were made `at`
        /// this time, and hold for this long.
        pub fn checked(mut self, at: Timestamp, holds: Duration) -> Self {
            self.invocation.policy.checked = Some((at, holds));
            self
        }

        /// Like [`start_by`](Self::start_by), for a step that relies on what signals have said: the
        /// workflow has `seen` this many of them [unread](crate::WorkflowContext::unread), and one
        /// more makes the step expire. A step can rely on two kinds of signal.
        pub fn unless_signalled(mut self, signal: &'static str, seen: usize) -> Self {
            self.invocation.expire_on(signal, seen);
            self
        }

        /// Has the step expire instead of waiting, if the run
        /// [is paused](crate::WorkflowContext::is_paused_after) by a pause after the first `seen`.
        pub fn unless_paused(mut self, seen: usize) -> Self {
            self.invocation.policy.seen_pauses = Some(seen);
            self
        }

        /// Aborts an attempt in flight when the run is cancelled, or when a
        /// [signal](Self::unless_signalled) or a [pause](Self::unless_paused) makes the step
        /// expire. For a step that makes many small changes, and may stop after any of them. It
        /// does not apply to [`Effect::Once`] and [`Effect::Irreversible`].
        pub fn interruptible(mut self) -> Self {
            self.invocation.policy.is_interruptible = !self.invocation.class.needs_outcome_check();
            self
        }

        /// Says that this step continues a disruption which must not stop halfway. For a
        /// [`Permit`](crate::Permit), it then does not [disrupt](crate::PendingWrite::disrupts).
        pub fn finishes(mut self) -> Self {
            self.invocation.policy.finishes = true;
            self
        }

        /// Says that this step reverts a change, or ends work that has begun. Neither a
        /// [`Permit`](crate::Permit) nor a replica that has failed holds it back, and it may begin in
        /// a cancelled run. The cancellation itself can still arrive at this call: repeat it then.
        pub fn reverts(mut self) -> Self {
            self.invocation.policy.is_revert = true;
            self
        }

        /// After it has returned [`WorkflowError::Cancelled`]: whether it is certain that the step
        /// has had no effect. Await it as `&mut call` to ask this.
        pub fn has_not_begun(&self) -> bool {
            self.invocation.has_not_begun
        }

        /// Says that this step ends a [kept](crate::WorkflowContext::keep) change, so that the
        /// worker does not restore it. It is kept until the step starts, and again if that fails.
        pub fn ends(mut self, key: &str) -> Self {
            self.invocation.policy.ends = self.invocation.call.kept_generation(key);
            self
        }

        /// Says that each attempt lifts a [kept](crate::WorkflowContext::keep) change, and makes it
        /// again before it returns. The worker keeps it whenever no attempt runs: after a failure,
        /// when it stops, and at once after a crash.
        pub fn lifts(mut self, key: &str) -> Self {
            self.invocation.policy.lifts = self.invocation.call.kept_generation(key);
            self
        }

        /// Attaches an approval, which a step of [`Effect::Irreversible`] requires.
        pub fn approved(mut self, approval: &Approval) -> Self {
            self.invocation.approval = Some(approval.gate.clone());
            self
        }
    };
}

/// A running activity; awaiting it gives its output.
#[must_use = "an activity runs only when it is awaited"]
pub struct ActivityCall<A: Activity> {
    pub(super) invocation: Invocation,
    pub(super) activity: A,
}

impl<A: Activity> ActivityCall<A> {
    options!();

    /// The same call without its type. Code that handles many kinds of activity is then compiled
    /// only once.
    pub fn erased(self) -> ErasedCall {
        ErasedCall {
            invocation: self.invocation,
            activity: Box::new(self.activity),
            read_output: read_output::<A::Output>,
        }
    }
}

impl<A: Activity> Unpin for ActivityCall<A> {}

impl<A: Activity> Future for ActivityCall<A> {
    type Output = WorkflowResult<A::Output>;

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { invocation, activity } = self.get_mut();
        invocation.poll(&mut || Json::of(activity), &|| activity.summary())
    }
}

/// See [`ActivityCall::erased`]. Awaiting it gives the activity's output, to be downcast.
#[must_use = "an activity runs only when it is awaited"]
pub struct ErasedCall {
    invocation: Invocation,
    activity: Box<dyn Recordable>,
    read_output: fn(&Json) -> serde_json::Result<Box<dyn Any + Send>>,
}

trait Recordable: Send + Sync {
    fn input(&self) -> serde_json::Result<Json>;
    fn description(&self) -> String;
}

impl<A: Activity> Recordable for A {
    fn input(&self) -> serde_json::Result<Json> {
        Json::of(self)
    }

    fn description(&self) -> String {
        self.summary()
    }
}

fn read_output<O: DeserializeOwned + Send + 'static>(
    recorded: &Json,
) -> serde_json::Result<Box<dyn Any + Send>> {
    Ok(Box::new(recorded.to::<O>()?))
}

impl ErasedCall {
    options!();
}

impl Future for ErasedCall {
    type Output = WorkflowResult<Box<dyn Any + Send>>;

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { invocation, activity, read_output } = self.get_mut();
        let recorded =
            invocation.poll_recorded(&mut || activity.input(), &|| activity.description());
        invocation.deliver(read_output(&ready!(recorded)?))
    }
}

/// A running step; awaiting it gives its output.
#[must_use = "a step runs only when it is awaited"]
pub struct StepCall<O> {
    invocation: Invocation,
    /// Taken when the step is scheduled.
    input: Option<serde_json::Result<Json>>,
    summary: Option<String>,
    output: PhantomData<fn() -> O>,
}

impl<O> StepCall<O> {
    pub(super) fn new(invocation: Invocation, input: serde_json::Result<Json>) -> Self {
        Self { invocation, input: Some(input), summary: None, output: PhantomData }
    }

    options!();

    /// Describes the step in the history and in errors: `charge 10 EUR`. Default: the step's name.
    pub fn summary(mut self, text: impl Into<String>) -> Self {
        self.summary = Some(text.into());
        self
    }
}

impl<O: DeserializeOwned> Future for StepCall<O> {
    type Output = WorkflowResult<O>;

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { invocation, input, summary, .. } = self.get_mut();
        let summary = summary.as_deref().unwrap_or(invocation.name);
        invocation
            .poll(&mut || input.take().unwrap_or_else(|| Ok(Json::null())), &|| summary.to_owned())
    }
}

/// A running child workflow; awaiting it gives its result.
#[must_use = "a child starts only when it is awaited"]
pub struct ChildCall<O>(pub(super) StepCall<O>);

impl<O: DeserializeOwned> Future for ChildCall<O> {
    type Output = WorkflowResult<O>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(cx)
    }
}
