//! The machine that replays one workflow function and drives it past the end of its history.

use std::any::Any;
use std::collections::{BTreeSet, VecDeque};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use crate::context::{Policy, WorkflowContext};
use crate::event::{Event, Record};
use crate::ids::CommandId;
use crate::json::Json;
use crate::origin::successor;
use crate::oversize;
use crate::program::Program;
use crate::replay::ADVICE_MARK;
use crate::replay::mismatch::{Deviation, Mismatch, compare};
use crate::replay::provenance::Provenance;
use crate::replay::{
    CommandKind, CommandOutcome, DeterminismCheck, Lookahead, SharedReplayState, WorkflowCommand,
};
use crate::state::OpenRun;
use crate::time::Timestamp;
use crate::workflow::{Registry, WorkflowFuture};
use crate::workflow_error::WorkflowResult;

/// The result of replaying a history.
#[derive(Debug)]
pub struct Step {
    /// The next, unrecorded commands, as the events that would record them.
    pub asked: Vec<Event>,
    /// How the workflow ended, if it did.
    pub ended: Option<WorkflowResult<Json>>,
    /// The run's state after the replay.
    pub state: OpenRun,
    /// The patches whose old side the run has taken. It needs that code until it has ended.
    pub old_sides: BTreeSet<String>,
}

/// Replays a history with the workflow that it names; a pure function.
///
/// # Errors
/// A [`Mismatch`] if the code's commands differ from the recorded ones in order, kind, name or
/// input.
pub fn replay(history: Vec<Record>, registry: &Registry) -> Result<Step, Mismatch> {
    replay_with(history, registry, DeterminismCheck::default())
}

/// Like [`replay`], with the given determinism check.
///
/// # Errors
/// A [`Mismatch`], also if the check finds that two replays issue different commands.
pub fn replay_with(
    history: Vec<Record>,
    registry: &Registry,
    check: DeterminismCheck,
) -> Result<Step, Mismatch> {
    let mut machine = ReplayMachine::load(history, registry, check)?;
    let old_sides = machine.shared.lock().old_sides.clone();
    Ok(Step {
        old_sides,
        asked: machine.take_commands().iter().map(WorkflowCommand::to_event).collect(),
        ended: machine.ended.take(),
        state: machine.state.clone(),
    })
}

/// One run's workflow, driven by its history.
pub(crate) struct ReplayMachine {
    pub(crate) state: OpenRun,
    pub(super) program: Program,
    pub(crate) shared: Arc<SharedReplayState>,
    future: Option<WorkflowFuture>,
    pub(super) ended: Option<WorkflowResult<Json>>,
    provenance: Provenance,
    /// A shadow that replays the same records to check determinism.
    pub(super) shadow: Option<Box<ReplayMachine>>,
    sentinel: Arc<Sentinel>,
    waker: Waker,
}

/// The waker for workflow futures. Ours never keep it, so a retained clone reveals a foreign
/// future.
struct Sentinel;

#[expect(clippy::manual_noop_waker, reason = "its clones are counted")]
impl Wake for Sentinel {
    fn wake(self: Arc<Self>) {}
}

/// The sentinel itself and the machine's waker.
const OWN_WAKERS: usize = 2;

impl ReplayMachine {
    /// Replays a whole history.
    pub(crate) fn load(
        history: Vec<Record>,
        registry: &Registry,
        check: DeterminismCheck,
    ) -> Result<Self, Mismatch> {
        let ahead = history.into();
        Self::start(&ahead, registry, check)?.catch_up(&ahead)
    }

    /// Replays the first record.
    pub(crate) fn start(
        ahead: &Lookahead,
        registry: &Registry,
        check: DeterminismCheck,
    ) -> Result<Self, Mismatch> {
        let Some(first) = ahead.next() else {
            return Err(Mismatch::unsupported("the history is empty".to_owned()));
        };
        let begin = |is_shadow| Self::begin(&first, ahead.clone(), registry, is_shadow);
        let mut machine = begin(false)?;
        if check == DeterminismCheck::Twice {
            machine.attach_shadow(begin(true)?, first.seq)?;
        }
        Ok(machine)
    }

    /// Replays the records that are left.
    pub(crate) fn catch_up(mut self, ahead: &Lookahead) -> Result<Self, Mismatch> {
        while let Some(record) = ahead.next() {
            self.apply(record)?;
        }
        Ok(self)
    }

    fn begin(
        first: &Record,
        ahead: Lookahead,
        registry: &Registry,
        is_shadow: bool,
    ) -> Result<Self, Mismatch> {
        let unsupported = Mismatch::unsupported;
        let Some(state) = OpenRun::begin(first) else {
            return Err(unsupported(format!(
                "run {:#}: its history does not begin with RunStarted",
                first.run
            )));
        };
        let Some(entry) = registry.find_workflow(&state.workflow, state.revision) else {
            let known: Vec<_> = registry.workflow_names().collect();
            let run = state.run;
            let workflow = &state.workflow;
            let known = known.join(", ");
            let resume = registry.program.resume(run);
            return Err(unsupported(format!(
                "run {run:#}: this build has no workflow {workflow} (it has: {known}){ADVICE_MARK} \
                 {resume} with a build that has it"
            )));
        };
        let shared = Arc::new(SharedReplayState::new(state.run, first.at, ahead, is_shadow));
        let future =
            (entry.make)(WorkflowContext::new(shared.clone()), &state.input).map_err(|e| {
                unsupported(format!(
                    "run {:#}: this build can't read the input of {}: {e}",
                    state.run, state.workflow
                ))
            })?;
        let sentinel = Arc::new(Sentinel);
        let waker = Waker::from(sentinel.clone());
        let provenance = Provenance::default();
        let mut machine = Self {
            state,
            program: registry.program.clone(),
            shared,
            future: Some(future),
            ended: None,
            provenance,
            shadow: None,
            sentinel,
            waker,
        };
        machine.note_build(&first.event);
        machine.poll(first.seq)?;
        Ok(machine)
    }

    /// Applies the next record, replayed or newly written.
    pub(crate) fn apply(&mut self, record: Record) -> Result<(), Mismatch> {
        match self.shadow.take() {
            None => self.apply_record(record),
            Some(shadow) => self.apply_with_shadow(shadow, record),
        }
    }

    /// Applies a record without checking the shadow.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events are not commands or answer nothing"
    )]
    pub(super) fn apply_record(&mut self, mut record: Record) -> Result<(), Mismatch> {
        if let Some(command) = record.event.asked() {
            self.match_command(command, &mut record)?;
            self.state.keep(record);
            return Ok(());
        }
        if matches!(record.event, Event::CancelRequested { .. }) {
            return self.cancel(&record);
        }
        let is_stale = self.shared.lock().is_stale(&self.state, &record.event);
        self.state.apply(&record);
        if record.event.is_observation() {
            return Ok(());
        }
        let seq = record.seq;
        let at = record.at;
        if record.event.ends_run() {
            return self.check_end(&record);
        }
        self.note_build(&record.event);
        match record.event {
            Event::ActivityCompleted { command, output, .. } => {
                self.answer(seq, at, command, CommandOutcome::Completed(output))
            }
            Event::ActivityFailed { command, error, .. } => {
                self.answer(seq, at, command, CommandOutcome::Failed(error))
            }
            Event::StepSkipped { command, output, .. }
            | Event::StepMarkedDone { command, output, .. } => {
                self.wake(seq, at, |shared| shared.lock().assume(command, output))
            }
            Event::ActivityInDoubt { command, .. } => {
                self.shared
                    .lock()
                    .slots
                    .entry(command)
                    .and_modify(|slot| slot.doubted_at = Some(at));
                Ok(())
            }
            Event::RunPaused { .. } | Event::RunUnpaused { .. } if self.heeds_pauses() => {
                self.wake(seq, at, |_| {})
            }
            Event::TimerFired { command } => self.answer(seq, at, command, CommandOutcome::Fired),
            Event::SignalReceived { signal, payload, .. } => {
                self.wake(seq, at, |shared| shared.lock().signal(&signal, payload))
            }
            Event::GateApproved { gate, by, reason, .. } => self.wake(seq, at, |shared| {
                shared.lock().decide(&gate, CommandOutcome::Approved { by, reason }, is_stale);
            }),
            Event::GateRejected { gate, by, reason } => self.wake(seq, at, |shared| {
                shared.lock().decide(&gate, CommandOutcome::Rejected { by, reason }, is_stale);
            }),
            _ => Ok(()),
        }
    }

    /// The record of a command that was just taken with [`ReplayMachine::take_commands`].
    pub(crate) fn recorded(&mut self, record: &Record) {
        self.state.apply(record);
        if let Some(shadow) = &mut self.shadow {
            shadow.recorded(record);
        }
    }

    /// Takes the unrecorded commands.
    pub(crate) fn take_commands(&mut self) -> VecDeque<WorkflowCommand> {
        if let Some(shadow) = &mut self.shadow {
            shadow.take_commands();
        }
        std::mem::take(&mut self.shared.lock().asked)
    }

    /// Takes the next of them, if it only says that a change is reverted.
    pub(crate) fn take_give_back(&mut self) -> Option<WorkflowCommand> {
        if let Some(shadow) = &mut self.shadow {
            shadow.take_give_back();
        }
        let asked = &mut self.shared.lock().asked;
        if !matches!(asked.front()?.kind, CommandKind::GiveBack { .. }) {
            return None;
        }
        asked.pop_front()
    }

    /// Takes the workflow's result; returns it only once.
    pub(crate) fn take_end(&mut self) -> Option<WorkflowResult<Json>> {
        if let Some(shadow) = &mut self.shadow {
            shadow.take_end();
        }
        self.ended.take()
    }

    /// Takes the workflow's latest status line.
    pub(crate) fn take_status(&mut self) -> Option<String> {
        self.shared.lock().status.take()
    }

    /// An open activity's options, as set by the current code.
    pub(crate) fn options(&self, command: CommandId) -> Policy {
        match self.shared.lock().slots.get(&command).map(|slot| &slot.wait) {
            Some(super::shared::SlotWait::Activity(options)) => *options,
            Some(_) | None => Policy::default(),
        }
    }

    /// The earliest time for the outcome check of an attempt in doubt.
    pub(crate) fn settles_at(&self, command: CommandId) -> Option<Timestamp> {
        let doubted_at = self.shared.lock().slots.get(&command)?.doubted_at?;
        Some(doubted_at.plus(self.options(command).settle))
    }

    /// Whether the run was cancelled while a command was open.
    pub(crate) fn is_cancelled(&self, command: CommandId) -> bool {
        self.shared.lock().slots.get(&command).is_some_and(|slot| slot.is_cancelled)
    }

    /// Whether the workflow has dropped a step, and only awaits the outcome of its attempt.
    pub(crate) fn is_spared(&self, command: CommandId) -> bool {
        let inner = self.shared.lock();
        let slot = inner.slots.get(&command);
        slot.is_some_and(|slot| slot.on_drop == super::shared::OnDrop::Spared)
    }

    fn heeds_pauses(&self) -> bool {
        self.shared.lock().pauses.heeds.is_some()
    }

    fn answer(
        &mut self,
        seq: u64,
        at: Timestamp,
        command: CommandId,
        outcome: CommandOutcome,
    ) -> Result<(), Mismatch> {
        self.wake(seq, at, |shared| shared.lock().answer(command, outcome))
    }

    fn wake(
        &mut self,
        seq: u64,
        at: Timestamp,
        change: impl FnOnce(&SharedReplayState),
    ) -> Result<(), Mismatch> {
        change(&self.shared);
        let mut inner = self.shared.lock();
        inner.now = at;
        inner.note_open_outcomes(&self.state);
        inner.pauses.follow(&self.state);
        drop(inner);
        self.poll(seq)?;
        if self.future.is_some() {
            self.shared.lock().close_passed_waits(&self.state);
        }
        Ok(())
    }

    /// Applies a cancellation, using the same fold as readers.
    fn cancel(&mut self, record: &Record) -> Result<(), Mismatch> {
        let before: Vec<CommandId> = self.state.open.keys().copied().collect();
        self.state.apply(record);
        let ended: Vec<CommandId> =
            before.into_iter().filter(|id| !self.state.open.contains_key(id)).collect();
        self.wake(record.seq, record.at, |shared| shared.lock().cancel(&ended))
    }

    fn note_build(&mut self, event: &Event) {
        if let Event::RunStarted { build, .. } | Event::RunResumed { build, .. } = event {
            self.provenance.built_by(build);
        }
    }

    fn match_command(&mut self, command: CommandId, record: &mut Record) -> Result<(), Mismatch> {
        let mut inner = self.shared.lock();
        let found = match inner.asked.pop_front() {
            None => Err((None, "command: recorded, but no longer issued".to_owned())),
            Some(asked) => match compare(&record.event, &asked) {
                None => Ok(()),
                Some(field) => Err((
                    Some(asked.describe()),
                    inner
                        .issues_later(&record.event)
                        .unwrap_or_else(|| field.describe("recorded", "now")),
                )),
            },
        };
        let Err((asked, differs)) = found else {
            let site = self.provenance.passed(command, &mut record.event);
            if let Some(slot) = inner.slots.get_mut(&command) {
                slot.recorded_at = site;
            }
            return Ok(());
        };
        let asked = asked.unwrap_or_else(|| {
            let returned = if self.future.is_none() { ": the workflow has returned" } else { "" };
            format!("nothing{returned}; {}", inner.position())
        });
        let given_up = if let Event::CommandCancelled { target, .. } = &record.event {
            inner.slots.get(target)
        } else {
            None
        };
        let given_up = given_up.and_then(|slot| slot.recorded_at.as_deref());
        let recorded = self.provenance.describe(&record.event, given_up);
        drop(inner);
        Err(self.deviation(record.seq, &Deviation { recorded, asked, differs }))
    }

    /// At the recorded end, the code must issue no more commands and end the same way.
    fn check_end(&mut self, record: &Record) -> Result<(), Mismatch> {
        let inner = self.shared.lock();
        let completed = matches!(record.event, Event::RunCompleted { .. });
        let (asked, differs) = match (inner.asked.front(), &self.ended) {
            (Some(command), _) => (command.describe(), "command: issued now, but not recorded"),
            (None, None) if self.future.is_some() => (
                format!("the workflow still waits; {}", inner.position()),
                "end: recorded, but not reached now",
            ),
            (None, Some(Ok(_))) if !completed && record.event != oversize::run_failed() => (
                format!("the workflow completes; {}", inner.position()),
                "end: recorded as not completed, now completed",
            ),
            (None, Some(Err(error))) if completed => (
                format!("the workflow fails ({error}); {}", inner.position()),
                "end: recorded as completed, now failed",
            ),
            // In the worker the end was taken before it was recorded.
            (None, None | Some(_)) => return Ok(()),
        };
        let recorded = format!("the end of the run, {}", self.provenance.after());
        drop(inner);
        Err(self.deviation(record.seq, &Deviation { recorded, asked, differs: differs.to_owned() }))
    }

    fn poll(&mut self, seq: u64) -> Result<(), Mismatch> {
        let Some(future) = self.future.as_mut() else {
            return Ok(());
        };
        let mut cx = Context::from_waker(&self.waker);
        let polled = std::panic::catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(&mut cx)));
        let violation = match polled {
            Ok(Poll::Ready(end)) => {
                self.drop_future();
                self.ended = Some(end);
                None
            }
            Ok(Poll::Pending) if self.shared.lock().continued.is_some() => self.continue_as_new(),
            Ok(Poll::Pending) => self.foreign_wait(),
            Err(panic) => Some(format!("the workflow panicked: {}", panic_text(panic.as_ref()))),
        };
        match violation.or_else(|| self.shared.lock().violation.take()) {
            None => Ok(()),
            Some(violation) => {
                let run = self.state.run;
                let workflow = &self.state.workflow;
                let resume = self.program.resume(run);
                let message = format!(
                    "run {run:#} ({workflow}) broke a rule for workflows after event {seq}\n  \
                     {violation}{ADVICE_MARK} fix the workflow, then {resume} with the new build; \
                     no progress was lost"
                );
                Err(Mismatch { nondeterminism: false, message })
            }
        }
    }

    /// Ends the workflow in favour of its next run, or returns the rule that this would break.
    fn continue_as_new(&mut self) -> Option<String> {
        let workflow = self.shared.lock().continued.as_ref()?.0;
        if workflow != self.state.workflow {
            return Some(format!(
                "it continues as {workflow}, but a run can only continue as its own workflow"
            ));
        }
        // Open commands are cancelled, as if it had returned.
        self.future = None;
        self.ended = Some(Ok(Json::field("continued_as", &successor(self.state.run).to_string())));
        None
    }

    fn foreign_wait(&self) -> Option<String> {
        if Arc::strong_count(&self.sentinel) > OWN_WAKERS {
            let position = self.shared.lock().position();
            return Some(format!(
                "it awaits a future that is not from its context (only ctx.* may be awaited); \
                 {position}"
            ));
        }
        let inner = self.shared.lock();
        let answerable =
            inner.waits() || inner.asked.iter().any(|c| inner.slots.contains_key(&c.id));
        (!answerable).then(|| {
            let position = inner.position();
            format!(
                "it is pending but waits for no command: it awaits a future that is not from its \
                 context, or one that was already done; {position}"
            )
        })
    }

    fn deviation(&self, seq: u64, found: &Deviation) -> Mismatch {
        Mismatch::deviates(self, seq, self.provenance.build(), found)
    }

    /// Drops the workflow's future without issuing cancellations for its open commands.
    fn drop_future(&mut self) {
        self.shared.lock().ending = true;
        self.future = None;
    }
}

impl Drop for ReplayMachine {
    fn drop(&mut self) {
        self.drop_future();
    }
}

pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> &str {
    if let Some(text) = panic.downcast_ref::<&str>() {
        text
    } else if let Some(text) = panic.downcast_ref::<String>() {
        text
    } else {
        "without a message"
    }
}
