//! The state that a workflow's futures share with the machine that polls them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::panic::Location;

use parking_lot::{Mutex, MutexGuard};

use crate::activity::{Activity, ActivityError, Effect, FailureKind, Upkeep};
use crate::context::Policy;
use crate::event::Event;
use crate::ids::{CommandId, RunId};
use crate::json::Json;
use crate::origin::CHILD_CANCELLED;
use crate::replay::command::place;
use crate::replay::mismatch::compare;
use crate::replay::pauses::HeededPauses;
use crate::replay::{CommandKind, CommandOutcome, Lookahead, WorkflowCommand};
use crate::state::{OpenRun, Phase};
use crate::time::Timestamp;
use crate::withdrawn::WithdrawnApproval;

/// The patch that marks a run whose races wait for open outcomes. Earlier builds cancelled the step.
const SPARES_STEPS: &str = "engine/await-open-outcomes";

/// The patch that marks a run whose cancellation has ended commands that were not recorded yet.
/// Earlier builds recorded and ran them.
const CANCEL_COMES_FIRST: &str = "engine/cancel-comes-first";

/// The patch that marks a run whose cancellation has kept a second branch from waiting at a gate or
/// for a signal. Earlier builds let it wait.
const CANCEL_REACHES_BRANCHES: &str = "engine/cancel-reaches-branches";

/// Shared by the context, its futures and the machine; only one of them runs at a time, so the lock
/// is never contended.
pub(crate) struct SharedReplayState(Mutex<ReplayState>);

#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub(crate) struct ReplayState {
    pub(crate) run: RunId,
    /// The time of the event that is being processed; a workflow's only clock.
    pub(crate) now: Timestamp,
    /// Issued commands not yet matched with the history or taken for recording.
    pub(crate) asked: VecDeque<WorkflowCommand>,
    pub(crate) slots: BTreeMap<CommandId, CommandSlot>,
    pub(crate) next_command: u32,
    last_asked: Option<LastCommand>,
    /// While a combinator drops a future: the steps that must not be cancelled with it.
    pub(crate) spared: Option<Vec<(CommandId, &'static Location<'static>)>>,
    pub(super) early_decisions: BTreeMap<String, EarlyDecision>,
    /// An answer has arrived while the history's waits were not the workflow's.
    pub(super) was_answered_ahead: bool,
    pub(crate) early_signals: BTreeMap<String, VecDeque<Json>>,
    /// A cancellation that found nothing to end; the next wait receives it.
    pub(crate) cancel_undelivered: bool,
    pub(crate) is_cancelled: bool,
    /// Whether the branch that is being polled has got the cancellation.
    pub(crate) knows_cancel: bool,
    pub(crate) pauses: HeededPauses,
    /// Whether this is the shadow instance, which only checks the first.
    is_shadow: bool,
    /// The workflow and the input that the run continues as.
    pub(crate) continued: Option<(&'static str, Json)>,
    /// Query results, or their serialization errors.
    pub(crate) published: BTreeMap<String, Result<Json, String>>,
    /// The changes that the worker keeps in force, by key.
    pub(crate) kept: BTreeMap<String, Kept>,
    keeps: u64,
    /// The history not yet replayed.
    ahead: Lookahead,
    patches: BTreeMap<String, bool>,
    /// The patches whose old side the run has taken at least once.
    pub(super) old_sides: BTreeSet<String>,
    draws: u64,
    pub(crate) status: Option<String>,
    /// A rule that the workflow broke; ends the replay.
    pub(crate) violation: Option<String>,
    /// The machine is being dropped, so its futures issue no more commands.
    pub(crate) ending: bool,
}

/// A decision about a gate that is not open yet.
pub(super) struct EarlyDecision {
    pub(super) outcome: CommandOutcome,
    /// It was about a dropped gate, and an earlier build has saved it.
    pub(super) is_stale: bool,
}

/// The activity that restores a kept change, or that of a watch.
#[derive(Clone)]
pub(crate) struct Kept {
    pub(crate) activity: &'static str,
    pub(crate) input: Json,
    pub(crate) upkeep: Upkeep,
    pub(crate) is_watch: bool,
    /// Differs for each call of `ctx.keep`.
    pub(crate) generation: u64,
}

/// A command whose outcome is pending or unread.
pub(crate) struct CommandSlot {
    pub(crate) answer: Option<CommandOutcome>,
    pub(crate) wait: SlotWait,
    /// Its recorded source location.
    pub(crate) recorded_at: Option<String>,
    /// Whether it is a step that must not happen twice.
    pub(crate) is_once: bool,
    pub(crate) on_drop: OnDrop,
    /// When its attempt became in doubt.
    pub(crate) doubted_at: Option<Timestamp>,
    /// Whether the run was cancelled while it was open.
    pub(crate) is_cancelled: bool,
    /// Whether the branch that issued it had got the cancellation.
    knows_cancel: bool,
}

/// What becomes of a command when a combinator drops its future.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnDrop {
    Cancel,
    /// It must not happen twice, and the outcome of its attempt is open.
    Spare,
    /// It was dropped, and only its outcome is awaited.
    Spared,
}

/// The last command issued.
struct LastCommand {
    kind: &'static str,
    name: Cow<'static, str>,
    site: &'static Location<'static>,
}

/// What a slot waits for.
#[expect(clippy::large_enum_variant, reason = "a box would cost each step an allocation")]
pub(crate) enum SlotWait {
    Activity(Policy),
    Timer { is_deadline: bool },
    Signal(String),
    Gate(String),
}

impl SharedReplayState {
    pub(crate) fn new(run: RunId, now: Timestamp, ahead: Lookahead, is_shadow: bool) -> Self {
        Self(Mutex::new(ReplayState {
            run,
            now,
            asked: VecDeque::new(),
            slots: BTreeMap::new(),
            next_command: 0,
            last_asked: None,
            spared: None,
            early_decisions: BTreeMap::new(),
            was_answered_ahead: false,
            early_signals: BTreeMap::new(),
            cancel_undelivered: false,
            is_cancelled: false,
            knows_cancel: false,
            pauses: HeededPauses::default(),
            is_shadow,
            continued: None,
            published: BTreeMap::new(),
            kept: BTreeMap::new(),
            keeps: 0,
            ahead,
            patches: BTreeMap::new(),
            old_sides: BTreeSet::new(),
            draws: 0,
            status: None,
            violation: None,
            ending: false,
        }))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, ReplayState> {
        // A panic in workflow code is caught and parks the run; the state behind it is not used
        // again.
        self.0.lock()
    }
}

impl ReplayState {
    /// Issues a command that expects an outcome. `Err` is an immediate outcome, without a command.
    pub(crate) fn issue(
        &mut self,
        mut kind: CommandKind,
        site: &'static Location<'static>,
    ) -> Result<CommandId, CommandOutcome> {
        if self.take_cancel(&kind, site) {
            self.knows_cancel = true;
            return Err(CommandOutcome::NotBegun);
        }
        if let CommandKind::Activity(asked) = &mut kind {
            let leads_to_rest =
                asked.class == Effect::Observe || asked.options.is_revert || asked.options.finishes;
            asked.options.despite_pause = self.pauses.is_on_way_to_rest && leads_to_rest;
        }
        let (wait, answer) = match &kind {
            CommandKind::Activity(asked) => (SlotWait::Activity(asked.options), None),
            CommandKind::Timer { is_deadline, .. } => {
                (SlotWait::Timer { is_deadline: *is_deadline }, None)
            }
            CommandKind::Signal { name } => {
                (SlotWait::Signal(name.clone()), self.buffered_signal(name))
            }
            CommandKind::Gate { name, .. } => {
                (SlotWait::Gate(name.clone()), self.take_early_decision(name))
            }
            CommandKind::Cancel { .. }
            | CommandKind::Patch { .. }
            | CommandKind::Hold { .. }
            | CommandKind::GiveBack { .. } => {
                return Ok(self.mark(kind, site));
            }
        };
        let is_once =
            matches!(&kind, CommandKind::Activity(asked) if asked.class.needs_outcome_check());
        let id = self.mark(kind, site);
        self.slots.insert(
            id,
            CommandSlot {
                answer,
                wait,
                recorded_at: None,
                is_once,
                on_drop: OnDrop::Cancel,
                doubted_at: None,
                is_cancelled: false,
                knows_cancel: self.knows_cancel,
            },
        );
        Ok(id)
    }

    /// Whether the cancellation comes in place of this command.
    fn take_cancel(&mut self, kind: &CommandKind, site: &'static Location<'static>) -> bool {
        if !self.is_cancelled
            || matches!(kind, CommandKind::Timer { is_deadline, .. } if *is_deadline)
        {
            return false;
        }
        // Nothing else would end these.
        let is_endless = matches!(kind, CommandKind::Gate { .. } | CommandKind::Signal { .. });
        std::mem::take(&mut self.cancel_undelivered)
            || (is_endless
                && !self.knows_cancel
                && self.patched_onward(CANCEL_REACHES_BRANCHES, site))
    }

    /// Issues a command that only needs recording.
    pub(crate) fn mark(
        &mut self,
        kind: CommandKind,
        site: &'static Location<'static>,
    ) -> CommandId {
        let id = self.next_id();
        self.next_command += 1;
        let (of, name) = kind.label();
        self.last_asked = Some(LastCommand { kind: of, name, site });
        // Mostly there is one, and room for four would be a slow, large allocation.
        if self.asked.capacity() == 0 {
            self.asked.reserve_exact(1);
        }
        self.asked.push_back(WorkflowCommand {
            id,
            kind,
            site,
            is_on_way_to_rest: self.pauses.is_on_way_to_rest,
        });
        id
    }

    fn next_id(&self) -> CommandId {
        CommandId(self.next_command)
    }

    /// Describes the code's position by its last command.
    pub(crate) fn position(&self) -> String {
        match &self.last_asked {
            Some(LastCommand { kind, name, site }) if name.is_empty() => {
                format!("its last command was a {kind} at {}", place(site))
            }
            Some(LastCommand { kind, name, site }) => {
                format!("its last command was {kind} {name} at {}", place(site))
            }
            None => "it has not issued a command yet".to_owned(),
        }
    }

    /// Whether the code issues the recorded command, but later.
    pub(crate) fn issues_later(&self, event: &Event) -> Option<String> {
        let later = self.asked.iter().find(|command| compare(event, command).is_none())?;
        Some(format!("order: the recorded command now comes later, at {}", place(later.site)))
    }

    /// Takes a command's outcome, if any.
    pub(crate) fn take_answer(&mut self, id: CommandId) -> Option<CommandOutcome> {
        let answer = self.slots.get_mut(&id)?.answer.take()?;
        self.knows_cancel = self.slots.remove(&id)?.knows_cancel
            || matches!(answer, CommandOutcome::Cancelled | CommandOutcome::NotBegun);
        Some(answer)
    }

    /// Handles a future dropped before its outcome arrived.
    pub(crate) fn give_up(&mut self, id: CommandId, site: &'static Location<'static>) {
        if self.ending {
            return;
        }
        if self.spare(id, site) {
            return;
        }
        let unanswered = self.slots.remove(&id).is_some_and(|slot| slot.answer.is_none());
        if unanswered {
            self.mark(CommandKind::Cancel { target: id }, site);
        }
    }

    /// Keeps a dropped step open, if a combinator is there to await its outcome.
    fn spare(&mut self, id: CommandId, site: &'static Location<'static>) -> bool {
        let is_open = |slot: &CommandSlot| slot.on_drop != OnDrop::Cancel && slot.answer.is_none();
        let is_spared = self.spared.is_some()
            && self.slots.get(&id).is_some_and(is_open)
            && self.patched_onward(SPARES_STEPS, site);
        if is_spared && let (Some(spared), Some(slot)) = (&mut self.spared, self.slots.get_mut(&id))
        {
            slot.on_drop = OnDrop::Spared;
            spared.push((id, site));
        }
        is_spared
    }

    /// Notes which steps have an open outcome, before the workflow is polled.
    pub(crate) fn note_open_outcomes(&mut self, state: &OpenRun) {
        for (id, slot) in &mut self.slots {
            if slot.is_once && slot.on_drop != OnDrop::Spared {
                slot.on_drop = match state.activity(*id).map(|activity| &activity.phase) {
                    Some(Phase::Began | Phase::InDoubt) => OnDrop::Spare,
                    Some(Phase::RetryDue { .. } | Phase::Cleared) | None => OnDrop::Cancel,
                };
            }
        }
    }

    pub(crate) fn answer(&mut self, id: CommandId, outcome: CommandOutcome) {
        // A cancelled command has no slot, so its outcome is ignored.
        let Some(slot) = self.slots.get_mut(&id) else {
            return;
        };
        // A cancellation forwarded to a child is delivered when the child ends.
        let cancelled = match &outcome {
            CommandOutcome::Failed(error) if error.code == CHILD_CANCELLED && slot.is_cancelled => {
                Some(CommandOutcome::Cancelled)
            }
            CommandOutcome::Failed(error) if error.code == ActivityError::STOPPED => {
                Some(match error.kind {
                    FailureKind::Permanent => CommandOutcome::NotBegun,
                    FailureKind::Transient | FailureKind::Unknown => CommandOutcome::Cancelled,
                })
            }
            CommandOutcome::Failed(_)
            | CommandOutcome::Completed(_)
            | CommandOutcome::Fired
            | CommandOutcome::Signal(_)
            | CommandOutcome::Approved { .. }
            | CommandOutcome::Rejected { .. }
            | CommandOutcome::Cancelled
            | CommandOutcome::NotBegun => None,
        };
        if cancelled.is_some() && slot.on_drop != OnDrop::Spared {
            self.cancel_undelivered = false;
        }
        slot.answer.get_or_insert(cancelled.unwrap_or(outcome));
    }

    /// The run was cancelled, which ended these commands, and ends those that are not recorded yet.
    pub(crate) fn cancel(&mut self, ended: &[CommandId]) {
        let unrecorded = self.withdraw_unrecorded();
        // The workflow never sees how a deadline or a spared step has ended.
        let is_unseen = |slot: &CommandSlot| {
            slot.on_drop == OnDrop::Spared
                || matches!(slot.wait, SlotWait::Timer { is_deadline: true })
        };
        let mut all = ended.iter().chain(&unrecorded);
        self.cancel_undelivered = all.all(|id| self.slots.get(id).is_some_and(is_unseen));
        self.is_cancelled = true;
        for id in ended {
            self.answer(*id, CommandOutcome::Cancelled);
        }
        for id in unrecorded {
            self.answer(id, CommandOutcome::NotBegun);
        }
        for slot in self.slots.values_mut() {
            slot.is_cancelled = true;
        }
    }

    /// Takes back the steps and waits that the workflow has issued while its run was paused or had
    /// no worker. Reverts stay.
    fn withdraw_unrecorded(&mut self) -> Vec<CommandId> {
        let is_new_work = |command: &&WorkflowCommand| {
            self.slots.get(&command.id).is_some_and(|slot| {
                let is_revert = matches!(slot.wait, SlotWait::Activity(it) if it.is_revert);
                slot.answer.is_none() && !is_revert
            })
        };
        let new_work = self.asked.iter().filter(is_new_work);
        let (ids, sites): (Vec<CommandId>, Vec<_>) = new_work.map(|it| (it.id, it.site)).unzip();
        let Some(site) = sites.first().copied() else {
            return ids;
        };
        if self.ahead.has_command(self.asked.len() - ids.len(), |event| {
            !is_marker(event, CANCEL_COMES_FIRST)
        }) {
            return Vec::new();
        }
        self.asked.retain(|command| !ids.contains(&command.id));
        let name = CANCEL_COMES_FIRST.to_owned();
        self.mark(CommandKind::Patch { name }, site);
        ids
    }

    /// How many signals of this name have arrived and were not awaited.
    pub(crate) fn unread_signals(&self, name: &str) -> usize {
        self.early_signals.get(name).map_or(0, VecDeque::len)
    }

    /// Applies a step result supplied by a user.
    pub(crate) fn assume(&mut self, id: CommandId, output: Json) {
        let timer =
            matches!(self.slots.get(&id).map(|slot| &slot.wait), Some(SlotWait::Timer { .. }));
        self.answer(
            id,
            if timer { CommandOutcome::Fired } else { CommandOutcome::Completed(output) },
        );
    }

    pub(crate) fn signal(&mut self, name: &str, payload: Json) {
        self.note_answer();
        if let Some(withdrawn) = WithdrawnApproval::in_signal(name, &payload) {
            self.early_decisions.remove(&withdrawn.gate);
        }
        match self.first_waiting(|wait| matches!(wait, SlotWait::Signal(n) if n == name)) {
            Some(id) => self.answer(id, CommandOutcome::Signal(payload)),
            None => self.early_signals.entry(name.to_owned()).or_default().push_back(payload),
        }
    }

    /// Whether the patched path runs; the rule is in docs/dev/architecture.md.
    pub(crate) fn patched(&mut self, name: &str, site: &'static Location<'static>) -> bool {
        if let Some(known) = self.patches.get(name) {
            return *known;
        }
        let new_side = self.ahead.allows_patch(name, self.next_id());
        self.patches.insert(name.to_owned(), new_side);
        if new_side {
            self.mark(CommandKind::Patch { name: name.to_owned() }, site);
        } else {
            self.old_sides.insert(name.to_owned());
        }
        new_side
    }

    /// Like [`Self::patched`], but a `false` is not final: the marker may come at a later call.
    pub(crate) fn patched_onward(&mut self, name: &str, site: &'static Location<'static>) -> bool {
        let is_other = |event: &Event| !is_marker(event, name);
        if !self.patches.contains_key(name) && self.ahead.has_command_at(self.next_id(), is_other) {
            self.old_sides.insert(name.to_owned());
            return false;
        }
        self.patched(name, site)
    }

    pub(crate) fn keep<A: Activity>(&mut self, key: String, activity: &A) {
        let input = match Json::of(activity) {
            Ok(input) => input,
            Err(e) => {
                self.violation = Some(format!("a kept change can't be recorded: {e}"));
                return;
            }
        };
        self.keeps += 1;
        let kept = Kept {
            activity: A::NAME.as_str(),
            input,
            upkeep: A::UPKEEP,
            is_watch: A::EFFECT == Effect::Observe,
            generation: self.keeps,
        };
        self.kept.insert(key, kept);
    }

    /// The changes to keep in force now. A step may have ended one while the workflow awaits
    /// another branch, and so has not stopped keeping it yet.
    pub(crate) fn still_kept(&self) -> BTreeMap<String, Kept> {
        let mut kept = self.kept.clone();
        if kept.is_empty() {
            return kept;
        }
        for slot in self.slots.values() {
            if let (SlotWait::Activity(policy), Some(CommandOutcome::Completed(_))) =
                (&slot.wait, &slot.answer)
                && let Some(ended) = policy.ends
            {
                kept.retain(|_, it| it.generation != ended);
            }
        }
        kept
    }

    /// Accepts the marker of a change if the history has it here.
    pub(crate) fn deprecate_patch(&mut self, name: &str, site: &'static Location<'static>) {
        if self.ahead.has_command_at(self.next_id(), |event| is_marker(event, name)) {
            self.mark(CommandKind::Patch { name: name.to_owned() }, site);
        }
    }

    pub(crate) fn is_replaying(&self) -> bool {
        self.is_shadow || self.ahead.has_command(0, |_| true)
    }

    /// The next sixteen bytes of the run's own deterministic randomness.
    pub(crate) fn draw(&mut self) -> [u8; 16] {
        let mut hasher = blake3::Hasher::new();
        hasher.update(b"windlass draw");
        hasher.update(self.run.as_bytes());
        hasher.update(&self.draws.to_le_bytes());
        self.draws += 1;
        let mut bytes = [0; 16];
        bytes.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
        bytes
    }

    /// Whether any issued command can still complete.
    pub(crate) fn waits(&self) -> bool {
        self.slots.values().any(|slot| slot.answer.is_none())
    }

    pub(super) fn awaits(&self, id: CommandId) -> bool {
        self.slots.get(&id).is_some_and(|it| it.answer.is_none())
    }

    fn buffered_signal(&mut self, name: &str) -> Option<CommandOutcome> {
        self.early_signals.get_mut(name)?.pop_front().map(CommandOutcome::Signal)
    }

    pub(super) fn first_waiting(&self, wanted: impl Fn(&SlotWait) -> bool) -> Option<CommandId> {
        self.slots
            .iter()
            .find(|(_, slot)| slot.answer.is_none() && wanted(&slot.wait))
            .map(|(id, _)| *id)
    }
}

fn is_marker(event: &Event, name: &str) -> bool {
    matches!(event, Event::PatchMarked { patch, .. } if patch == name)
}
