//! The workflow API: all commands, and the only permitted sources of time and randomness.

mod calls;
mod combine;
mod pause;
mod steps;

use std::future::Future;
use std::panic::{Location, RefUnwindSafe};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::FutureExt as _;
use serde::Serialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

pub use calls::{Approval, Gate, GateCall, SignalCall, TimerCall};
pub use combine::{All, Either, Race};
pub(crate) use steps::Policy;
pub use steps::{ActivityCall, ActivityOptions, ChildCall, ErasedCall, StepCall};

use crate::activity::{Activity, Effect, UNDONE_SIGNAL, Undone, UndoneRecord};
use crate::def::{StepDef, WorkflowDef};
use crate::ids::{CommandId, RunId};
use crate::json::Json;
use crate::origin::{CHILD, Child};
use crate::replay::{CommandKind, SharedReplayState};
use crate::time::Timestamp;
use crate::workflow_error::{WorkflowError, WorkflowResult};
use calls::PendingCommand;
use combine::{Branch, Cancellable};
use steps::Invocation;

/// The workflow's side of the engine. Cheap to clone; all clones are the same run.
///
/// A workflow may await only what comes from here, and async functions that do the same.
#[derive(Clone)]
pub struct WorkflowContext {
    shared: Arc<SharedReplayState>,
    activity_check: Option<ActivityCheck>,
    stops_at_cancel: bool,
}

type ActivityCheck = Arc<dyn Fn(&str) -> Result<(), String> + Send + Sync + RefUnwindSafe>;

impl WorkflowContext {
    pub(crate) fn new(shared: Arc<SharedReplayState>) -> Self {
        Self { shared, activity_check: None, stops_at_cancel: false }
    }

    /// After a cancellation, this context and its clones begin no write unless it
    /// [reverts](ActivityCall::reverts) something. Such a step returns
    /// [`WorkflowError::Cancelled`], also in place of repeating an attempt that a crash cut short.
    ///
    /// By default a workflow may clean up with any step once it has got the cancellation.
    #[must_use]
    pub fn stopping_at_cancel(self) -> Self {
        Self { stops_at_cancel: true, ..self }
    }

    /// Restricts the activities that this context and its clones may [run](Self::run).
    ///
    /// `check` gets the name of each. If it returns an error, the run parks with that message and
    /// the activity is not scheduled.
    #[must_use]
    pub fn with_activity_check(
        self,
        check: impl Fn(&str) -> Result<(), String> + Send + Sync + RefUnwindSafe + 'static,
    ) -> Self {
        Self { activity_check: Some(Arc::new(check)), ..self }
    }

    /// Runs an activity. Nothing is scheduled until the call is first awaited.
    #[track_caller]
    pub fn run<A: Activity>(&self, activity: A) -> ActivityCall<A> {
        self.check_activity(A::NAME.as_str());
        let mut invocation = self.invoke(A::NAME.as_str(), A::EFFECT);
        invocation.display_fields = A::DISPLAY_FIELDS;
        ActivityCall { invocation, activity }
    }

    /// Runs a step. Nothing is scheduled until the call is first awaited; [`StepCall`] has its
    /// options.
    #[track_caller]
    pub fn call<I: Serialize, O>(&self, step: &StepDef<I, O>, input: I) -> StepCall<O> {
        StepCall::new(self.invoke(step.name(), step.effect()), Json::of(&input))
    }

    /// Runs the newest revision of a workflow as a child, with a history of its own and this run's
    /// labels.
    ///
    /// Its key must be unused among all runs of that workflow, so put this run's key or id into it.
    /// Its failure arrives as [`WorkflowError::Activity`] with the code `child-failed`,
    /// `child-cancelled` or `child-exists`. If this run is cancelled, the child is too, and is
    /// waited for. If the call is dropped, the child is cancelled.
    #[track_caller]
    pub fn child<I: Serialize, O>(
        &self,
        def: &WorkflowDef<I, O>,
        key: &str,
        input: I,
    ) -> ChildCall<O> {
        self.child_named(def.name(), key, &input)
    }

    #[track_caller]
    pub(crate) fn child_named<O>(
        &self,
        workflow: &str,
        key: &str,
        input: &impl Serialize,
    ) -> ChildCall<O> {
        let child = Json::of(input).and_then(|input| {
            Json::of(&Child { workflow: workflow.to_owned(), key: key.to_owned(), input })
        });
        ChildCall(
            StepCall::new(self.invoke(CHILD, Effect::Declare), child)
                .summary(format!("run {workflow} {key}")),
        )
    }

    fn check_activity(&self, name: &str) {
        if let Some(Err(message)) = self.activity_check.as_ref().map(|check| check(name)) {
            self.shared.lock().violation.get_or_insert(message);
        }
    }

    #[track_caller]
    fn invoke(&self, name: &'static str, class: Effect) -> Invocation {
        Invocation::new(
            PendingCommand::new(self.shared.clone(), Location::caller()),
            name,
            class,
            self.stops_at_cancel,
        )
    }

    /// Ends this run, and starts the newest revision of the same workflow with an empty history:
    /// for loops that never end.
    ///
    /// Key, labels, parent and unread signals carry over, and handles follow. It returns only in a
    /// run that was cancelled.
    pub async fn continue_as_new<I: Serialize, O>(
        &self,
        def: &WorkflowDef<I, O>,
        input: I,
    ) -> WorkflowResult<O> {
        let input = Json::of(&input)
            .map_err(|e| WorkflowError::Failed(format!("the new input can't be recorded: {e}")))?;
        if self.shared.lock().is_cancelled {
            return Err(WorkflowError::Cancelled);
        }
        self.shared.lock().continued = Some((def.name(), input));
        std::future::pending().await
    }

    /// Waits for a duration, counted from the event that is being processed; durable and absolute.
    #[track_caller]
    pub fn sleep(&self, duration: Duration) -> TimerCall {
        TimerCall::new(self.shared.clone(), self.now().plus(duration), Location::caller())
    }

    /// Waits until a wall-clock time.
    #[track_caller]
    pub fn sleep_until(&self, at: Timestamp) -> TimerCall {
        TimerCall::new(self.shared.clone(), at, Location::caller())
    }

    /// Waits for an external signal. Early signals are buffered.
    ///
    /// A payload that is not a `T` returns [`WorkflowError::Failed`]. With `?` one bad sender ends
    /// the run; catch it to wait for the next.
    #[track_caller]
    pub fn signal<T: DeserializeOwned>(&self, name: impl Into<String>) -> SignalCall<T> {
        SignalCall::new(self.shared.clone(), name.into(), Location::caller())
    }

    /// The signals of this name that have arrived and were not awaited, oldest first. They stay
    /// unread, and nothing is recorded.
    pub fn unread(&self, signal: &str) -> Vec<Json> {
        let shared = self.shared.lock();
        let signals = shared.early_signals.get(signal).into_iter().flatten();
        signals.cloned().collect()
    }

    /// Waits until more than `seen` of those are [unread](Self::unread). This is no command, so use
    /// it only in a [race](Self::race) with one.
    pub fn more_unread(
        &self,
        signal: &'static str,
        seen: usize,
    ) -> impl Future<Output = ()> + Send + Unpin + use<> {
        let shared = self.shared.clone();
        // The workflow is polled after each signal.
        std::future::poll_fn(move |_| {
            if shared.lock().unread_signals(signal) > seen {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
    }

    /// Waits for a person to [approve](crate::RunHandle::approve); a rejection gives
    /// [`WorkflowError::Rejected`].
    #[track_caller]
    pub fn gate(&self, gate: Gate) -> GateCall {
        GateCall::new(self.shared.clone(), gate, Location::caller())
    }

    /// Whether this gate would pass at once, because it was approved before it opened. Passing it
    /// uses that approval up.
    pub fn is_approved_in_advance(&self, gate: &str) -> bool {
        self.shared.lock().is_approved_in_advance(gate)
    }

    /// The time of the event that is being processed: the same on each replay.
    pub fn now(&self) -> Timestamp {
        self.shared.lock().now
    }

    /// The run's own id.
    pub fn run_id(&self) -> RunId {
        self.shared.lock().run
    }

    /// A new uuid, the same on each replay.
    pub fn uuid(&self) -> Uuid {
        uuid::Builder::from_random_bytes(self.shared.lock().draw()).into_uuid()
    }

    /// A random number, the same on each replay.
    pub fn random(&self) -> u64 {
        let bytes = self.shared.lock().draw();
        u64::from_le_bytes([
            bytes[0], bytes[1], bytes[2], bytes[3], bytes[4], bytes[5], bytes[6], bytes[7],
        ])
    }

    /// Waits for all of the futures; their results come in the order given.
    pub fn all<F: Future>(&self, futures: impl IntoIterator<Item = F>) -> All<F> {
        All::new(&self.shared, futures)
    }

    /// Waits for two futures of different types.
    pub async fn join<A: Future, B: Future>(&self, first: A, second: B) -> (A::Output, B::Output) {
        let first = Branch::new(&self.shared, first);
        let second = Branch::new(&self.shared, second);
        let (first, second) = futures::future::join(first, second).await;
        self.shared.lock().knows_cancel = first.1 || second.1;
        (first.0, second.0)
    }

    /// Waits for a future with a durable timeout. On expiry, cancels it and returns `None`.
    ///
    /// It never cancels a step of [`Effect::Once`] or [`Effect::Irreversible`] whose outcome is
    /// open. While the future is in such a step of its own, it runs on past the limit, and may still
    /// return its result. A step that started before the timeout is treated as in a
    /// [race](Self::race).
    #[track_caller]
    pub fn timeout<T, F>(
        &self,
        limit: Duration,
        future: F,
    ) -> impl Future<Output = WorkflowResult<Option<T>>> + use<T, F>
    where
        F: Future<Output = WorkflowResult<T>>,
    {
        let shared = self.shared.clone();
        let mut timer = self.sleep(limit).deadline();
        let mut future = Cancellable::new(&shared, future);
        let mut is_over = false;
        let mut once = Vec::new();
        let limited = std::future::poll_fn(move |cx| {
            let first = shared.lock().next_command;
            if let Poll::Ready(result) = future.poll(cx) {
                return Poll::Ready(result.map(Some));
            }
            // A timer error means the run was cancelled, which the future sees itself.
            is_over |= Pin::new(&mut timer).poll(cx) == Poll::Ready(Ok(()));
            let inner = shared.lock();
            once.extend((first..inner.next_command).map(CommandId));
            once.retain(|id| inner.slots.get(id).is_some_and(|slot| slot.is_once));
            drop(inner);
            if is_over && once.is_empty() {
                future.poll_cancel().map(|()| Ok(None))
            } else {
                Poll::Pending
            }
        });
        // Cancels the remainder on completion, however long the caller keeps the future.
        limited.fuse()
    }

    /// Waits for the first of two futures and cancels the other.
    ///
    /// If the loser is in an attempt of [`Effect::Once`] or [`Effect::Irreversible`], the race
    /// returns only when the outcome of that attempt is on record, after an outcome check if need
    /// be. The step gets no further attempt, and the loser does not see its result.
    ///
    /// A future that is lent with `&mut` is not cancelled: await it afterwards for its result.
    pub fn race<A: Future, B: Future>(&self, first: A, second: B) -> Race<A, B> {
        Race::new(&self.shared, first, second)
    }

    /// Whether this run takes the new path of a code change; `false` if it passed this point before
    /// the change.
    #[track_caller]
    pub fn patched(&self, change: &str) -> bool {
        self.shared.lock().patched(change, Location::caller())
    }

    /// Like [`patched`](Self::patched), for code that a run passes many times. A run that passed it
    /// before the change takes the new path from its next pass on.
    #[track_caller]
    pub fn patched_onward(&self, change: &str) -> bool {
        self.shared.lock().patched_onward(change, Location::caller())
    }

    /// Replaces [`patched`](Self::patched) once no run is on the old path. Runs with the marker
    /// still replay and new runs get none, so remove this call once the marked runs have ended.
    #[track_caller]
    pub fn deprecate_patch(&self, change: &str) {
        self.shared.lock().deprecate_patch(change, Location::caller());
    }

    /// Whether this code has run before: use it to keep log lines from repeating, and never to
    /// decide on a command.
    pub fn is_replaying(&self) -> bool {
        self.shared.lock().is_replaying()
    }

    /// Sets the answer to a [query](crate::RunHandle::query). It is not recorded; a replay brings
    /// it back.
    pub fn publish<T: Serialize + ?Sized>(&self, name: &str, value: &T) {
        let value = Json::of(value).map_err(|error| error.to_string());
        self.shared.lock().published.insert(name.to_owned(), value);
    }

    /// Sets the workflow's status line; shown live, not journaled.
    pub fn status(&self, text: impl Into<String>) {
        self.shared.lock().status = Some(text.into());
    }

    /// Records an upcoming temporary change and the prior value. It is listed as a pending revert
    /// until [`Self::mark_reverted`] is called with the same key, however the run ends.
    #[track_caller]
    pub fn hold<T: Serialize>(
        &self,
        key: impl Into<String>,
        text: impl Into<String>,
        prior: &T,
    ) -> WorkflowResult<()> {
        let prior = Json::of(prior).map_err(|e| {
            WorkflowError::Failed(format!("the previous value can't be recorded: {e}"))
        })?;
        let hold = CommandKind::Hold { key: key.into(), text: text.into(), prior };
        self.shared.lock().mark(hold, Location::caller());
        Ok(())
    }

    /// Records that a temporary change was reverted, and stops keeping it.
    #[track_caller]
    pub fn mark_reverted(&self, key: impl Into<String>) {
        let key = key.into();
        self.stop_keeping(&key);
        self.shared.lock().mark(CommandKind::GiveBack { key }, Location::caller());
    }

    /// Has the worker keep a change in force that `activity`, of [`Effect::Declare`], has made.
    ///
    /// Whenever [`Activity::check_undone`] finds something, the worker records an [`Undone`] and
    /// runs the activity again, also while the run is paused or parked. After the first two, it
    /// records one an hour. This call is not recorded; a replay brings it back.
    pub fn keep<A: Activity>(&self, key: impl Into<String>, activity: &A) {
        const {
            assert!(matches!(A::EFFECT, Effect::Declare), "it must be safe to repeat");
        };
        self.check_activity(A::NAME.as_str());
        self.shared.lock().keep(key.into(), activity);
    }

    /// Has the worker run `activity`, of [`Effect::Observe`], until it finds something, and send that
    /// to the run as `signal`. [`Activity::await_undone`] spaces the looks.
    ///
    /// It is no step, so the run can rest at a gate. This call is not recorded; a replay brings it
    /// back. So answer each signal with a new watch, or with [`stop_keeping`](Self::stop_keeping).
    pub fn watch<T, A: Activity<Output = Option<T>>>(&self, signal: &str, activity: &A) {
        const { assert!(matches!(A::EFFECT, Effect::Observe), "it must only read") };
        self.check_activity(A::NAME.as_str());
        self.shared.lock().keep(signal.to_owned(), activity);
    }

    /// Stops keeping a change, which stays on record, or ends the watch of this signal.
    pub fn stop_keeping(&self, key: &str) {
        let mut shared = self.shared.lock();
        shared.kept.remove(key);
        shared.pauses.note_release(key);
    }

    /// Everything that others have undone so far, oldest first.
    pub fn undone(&self) -> Vec<Undone> {
        let signals = self.unread(UNDONE_SIGNAL).into_iter();
        signals.filter_map(|payload| payload.to().ok()).collect()
    }

    /// The same without what something else has [covered](crate::Activity::is_covered).
    pub fn undone_and_uncovered(&self) -> Vec<Undone> {
        let signals = self.unread(UNDONE_SIGNAL).into_iter();
        let records = signals.filter_map(|payload| payload.to::<UndoneRecord>().ok());
        let uncovered = records.filter(|record| !record.is_covered);
        uncovered.map(|record| record.undone).collect()
    }
}
