//! Folds a history into a run's open state. Shared by the worker, the offline commands and the
//! status.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::activity::{ActivityError, Effect};
use crate::event::{Event, OutcomeVerdict, ParkReason, Record};
use crate::ids::CommandId;
use crate::json::Json;
use crate::state::{
    LABELS_FIELD, OpenActivity, OpenCommand, OpenRun, Pause, PendingRevert, Phase, RunEnd,
};
use crate::time::Timestamp;
use crate::withdrawn::WithdrawnApproval;

/// The signal that precedes a cancellation which gives up only the step that parked its run. Those
/// of earlier builds gave up every step in doubt, and must replay that way.
const KEEP_CHECKS_SIGNAL: &str = "engine/keep-outcome-checks";

impl OpenRun {
    /// Starts from a history's first record; `None` unless it is `RunStarted`.
    pub fn begin(record: &Record) -> Option<Self> {
        let Event::RunStarted { workflow, revision, input, cluster, .. } = &record.event else {
            return None;
        };
        Some(Self {
            run: record.run,
            workflow: workflow.clone(),
            revision: *revision,
            input: super::inputs::shared(input),
            cluster: cluster.clone(),
            labels: BTreeMap::new(),
            started_at: record.at,
            last_at: record.at,
            next_seq: record.seq + 1,
            open: BTreeMap::new(),
            decided_early: BTreeSet::new(),
            early_signals: BTreeMap::new(),
            approved: BTreeSet::new(),
            held: BTreeMap::new(),
            parked: None,
            paused: None,
            cancelling: false,
            ended: None,
        })
    }

    /// Folds a whole history; `None` if it is empty or does not begin with `RunStarted`.
    pub fn fold<'a>(records: impl IntoIterator<Item = &'a Record>) -> Option<Self> {
        let mut records = records.into_iter();
        let mut state = Self::begin(records.next()?)?;
        for record in records {
            state.apply(record);
        }
        Some(state)
    }

    /// Applies the next record.
    pub fn apply(&mut self, record: &Record) {
        self.next_seq = record.seq + 1;
        self.last_at = record.at;
        match &record.event {
            Event::ActivityScheduled { .. }
            | Event::TimerStarted { .. }
            | Event::SignalAwaited { .. }
            | Event::GateOpened { .. }
            | Event::CommandCancelled { .. }
            | Event::ChangeHeld { .. }
            | Event::ChangeGivenBack { .. } => self.asked(record),
            Event::ActivityStarted { command, attempt } => self.with_activity(*command, |a| {
                a.attempt = *attempt;
                a.phase = Phase::Began;
            }),
            Event::ActivityRetryScheduled { command, attempt, error, due_at } => {
                self.retry_scheduled(*command, *attempt, error, *due_at);
            }
            Event::ActivityInDoubt { command, attempt, .. } => self.with_activity(*command, |a| {
                a.attempt = *attempt;
                a.phase = Phase::InDoubt;
            }),
            Event::ActivityProbed { command, verdict, .. } => {
                self.outcome_checked(*command, *verdict);
            }
            Event::ActivityCompleted { command, .. }
            | Event::ActivityFailed { command, .. }
            | Event::TimerFired { command } => {
                self.open.remove(command);
            }
            Event::SignalReceived { .. } if record.event.is_observation() => {}
            Event::SignalReceived { signal, payload, .. } => self.on_signal(signal, payload),
            Event::GateApproved { gate, .. } => {
                self.approved.insert(gate.clone());
                self.gate_decided(gate);
            }
            Event::GateRejected { gate, .. } => self.gate_decided(gate),
            Event::CancelRequested { .. } => self.cancel(),
            Event::RunParked { why } => self.park(why, record.at),
            Event::RunUnparked { .. } => self.unpark(),
            Event::RunPaused { by, reason } => self.pause(by, reason, record.at),
            Event::RunUnpaused { .. } => self.paused = None,
            Event::RetryRequested { command, .. } => self.retry(*command, record.at),
            Event::StepSkipped { command, .. } | Event::StepMarkedDone { command, .. } => {
                self.open.remove(command);
                self.settle_park(*command);
            }
            Event::TimeoutChanged { command, seconds, .. } => {
                self.with_activity(*command, |a| {
                    a.timeout = Some(Duration::from_secs(*seconds));
                });
            }
            Event::RunCompleted { output } => self.end(RunEnd::Completed(output.clone())),
            Event::RunFailed { error } => self.end(RunEnd::Failed(error.clone())),
            Event::RunCancelled { error } => self.end(RunEnd::Cancelled(error.clone())),
            Event::RunStarted { .. }
            | Event::RunResumed { .. }
            | Event::RunAdopted { .. }
            | Event::PatchMarked { .. }
            | Event::NoteAdded { .. } => {}
        }
    }

    /// Applies a command record, moving its strings instead of copying. This dominates long
    /// replays.
    pub(crate) fn keep(&mut self, record: Record) {
        let Event::ActivityScheduled { command, activity, class, input, summary, approval, .. } =
            record.event
        else {
            return self.apply(&record);
        };
        self.next_seq = record.seq + 1;
        self.last_at = record.at;
        let activity =
            OpenActivity::scheduled(activity, class, input, summary, approval, record.at);
        self.open.insert(command, OpenCommand::Activity(activity));
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "called for commands only")]
    fn asked(&mut self, record: &Record) {
        match &record.event {
            Event::ActivityScheduled {
                command, activity, class, input, summary, approval, ..
            } => {
                let name = activity.clone();
                let summary = summary.clone();
                let approval = approval.clone();
                let activity = OpenActivity::scheduled(
                    name,
                    *class,
                    input.clone(),
                    summary,
                    approval,
                    record.at,
                );
                self.open.insert(*command, OpenCommand::Activity(activity));
            }
            Event::TimerStarted { command, due_at, .. } => {
                self.open.insert(*command, OpenCommand::Timer { due_at: *due_at });
            }
            Event::SignalAwaited { command, signal, .. } => self.await_signal(*command, signal),
            Event::GateOpened { command, gate, text, .. } => {
                if self.decided_early.remove(gate) {
                    return;
                }
                let gate = OpenCommand::Gate {
                    gate: gate.clone(),
                    text: text.clone(),
                    opened_at: record.at,
                };
                self.open.insert(*command, gate);
            }
            Event::CommandCancelled { target, .. } => {
                self.open.remove(target);
            }
            Event::ChangeHeld { key, text, prior, .. } => {
                let change =
                    PendingRevert { text: text.clone(), prior: prior.clone(), since: record.at };
                self.held.entry(key.clone()).or_insert(change);
            }
            Event::ChangeGivenBack { key, .. } => {
                self.held.remove(key);
            }
            _ => {}
        }
    }

    fn with_activity(&mut self, command: CommandId, change: impl FnOnce(&mut OpenActivity)) {
        if let Some(OpenCommand::Activity(activity)) = self.open.get_mut(&command) {
            change(activity);
        }
    }

    fn retry_scheduled(
        &mut self,
        command: CommandId,
        attempt: u32,
        error: &ActivityError,
        due_at: Timestamp,
    ) {
        self.with_activity(command, |a| {
            a.attempt = attempt;
            let excused = [ActivityError::POSTPONED, ActivityError::AWAITS_LOGIN];
            if !excused.contains(&error.code.as_str()) {
                a.failures += 1;
            }
            a.phase = Phase::RetryDue { due_at, error: error.clone() };
        });
    }

    fn outcome_checked(&mut self, command: CommandId, verdict: OutcomeVerdict) {
        self.with_activity(command, |a| {
            if verdict == OutcomeVerdict::DidNotHappen {
                a.phase = Phase::Cleared;
            }
        });
    }

    fn pause(&mut self, by: &str, reason: &str, since: Timestamp) {
        self.paused = Some(Pause { by: by.to_owned(), reason: reason.to_owned(), since });
    }

    fn await_signal(&mut self, command: CommandId, signal: &str) {
        match self.early_signals.get_mut(signal) {
            Some(count) if *count > 0 => *count -= 1,
            Some(_) | None => {
                self.open.insert(command, OpenCommand::Signal { signal: signal.to_owned() });
            }
        }
    }

    fn on_signal(&mut self, name: &str, payload: &Json) {
        if let Some(withdrawn) = WithdrawnApproval::in_signal(name, payload) {
            self.approved.remove(&withdrawn.gate);
            self.decided_early.remove(&withdrawn.gate);
        }
        self.labels.extend(labels_in(payload).unwrap_or_default());
        match self.first_open(|c| matches!(c, OpenCommand::Signal { signal } if signal == name)) {
            Some(command) => drop(self.open.remove(&command)),
            None => *self.early_signals.entry(name.to_owned()).or_default() += 1,
        }
    }

    fn gate_decided(&mut self, name: &str) {
        match self.first_open(|c| matches!(c, OpenCommand::Gate { gate, .. } if gate == name)) {
            Some(command) => drop(self.open.remove(&command)),
            None => drop(self.decided_early.insert(name.to_owned())),
        }
    }

    /// What must be recorded just before a cancellation, if anything.
    pub(crate) fn before_cancel(&self, by: &str) -> Option<Event> {
        let parked = self.parked.as_ref()?.command();
        let others = self.open.keys().filter(|id| Some(**id) != parked);
        let mut others = others.filter_map(|id| self.activity(*id));
        let is_needed = others.any(|it| matches!(it.phase, Phase::InDoubt))
            && !self.has_unread_signal(KEEP_CHECKS_SIGNAL);
        is_needed.then(|| Event::SignalReceived {
            signal: KEEP_CHECKS_SIGNAL.to_owned(),
            payload: Json::null(),
            by: by.to_owned(),
        })
    }

    /// Ends every wait, and every step that needs a retry or a user. A mutating attempt in flight
    /// may finish, to avoid a half-made change.
    fn cancel(&mut self) {
        self.cancelling = true;
        self.paused = None;
        let keeps_checks = self.parked.is_none() || self.has_unread_signal(KEEP_CHECKS_SIGNAL);
        let given_up = self.parked.take().and_then(|why| why.command());
        self.open.retain(|id, command| match command {
            OpenCommand::Activity(activity) if activity.class != Effect::Observe => {
                match activity.phase {
                    Phase::Began | Phase::Cleared => true,
                    Phase::InDoubt => keeps_checks && given_up != Some(*id),
                    Phase::RetryDue { .. } => false,
                }
            }
            OpenCommand::Activity(_)
            | OpenCommand::Timer { .. }
            | OpenCommand::Signal { .. }
            | OpenCommand::Gate { .. } => false,
        });
    }

    fn park(&mut self, why: &ParkReason, at: Timestamp) {
        match why {
            ParkReason::RetriesExhausted { command, error, .. } => {
                self.with_activity(*command, |a| {
                    a.phase = Phase::RetryDue { due_at: at, error: error.clone() }
                });
            }
            ParkReason::InDoubt { command, .. } => {
                self.with_activity(*command, |a| a.phase = Phase::InDoubt);
            }
            ParkReason::Nondeterminism { .. } | ParkReason::Unsupported { .. } => {}
        }
        self.parked = Some(why.clone());
    }

    /// A pending step starts now, and a running wait restarts. A step in doubt is checked again,
    /// not repeated.
    fn retry(&mut self, command: CommandId, at: Timestamp) {
        self.with_activity(command, |activity| {
            activity.failures = 0;
            match &mut activity.phase {
                Phase::RetryDue { due_at, .. } => *due_at = at,
                phase @ Phase::Began if activity.class == Effect::Observe => {
                    *phase = Phase::Cleared;
                }
                Phase::Began | Phase::InDoubt | Phase::Cleared => {}
            }
        });
        self.settle_park(command);
    }

    /// The step that the run was parked for has been dealt with.
    fn settle_park(&mut self, command: CommandId) {
        if self.parked.as_ref().and_then(ParkReason::command) == Some(command) {
            self.parked = None;
        }
    }

    fn unpark(&mut self) {
        self.parked = None;
        for command in self.open.values_mut() {
            if let OpenCommand::Activity(activity) = command {
                activity.failures = 0;
            }
        }
    }

    fn end(&mut self, end: RunEnd) {
        self.ended = Some(end);
        self.parked = None;
        self.paused = None;
        self.open.clear();
    }
}

fn labels_in(payload: &Json) -> Option<BTreeMap<String, String>> {
    // Most signals have none, and are not parsed.
    let labelled = Some(payload).filter(|payload| payload.as_str().contains(LABELS_FIELD))?;
    let fields: BTreeMap<String, Json> = labelled.to().ok()?;
    fields.get(LABELS_FIELD)?.to().ok()
}
