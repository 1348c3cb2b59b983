//! The fold over a history that makes a [`RunView`]. It does constant work per record.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::event::{Event, OutcomeVerdict, ParkReason, Record};
use crate::ids::CommandId;
use crate::state::{OpenCommand, OpenRun};
use crate::time::Timestamp;
use crate::view::{Decision, GateView, ResumeView, RunView, StepKind, StepState, StepView};
use crate::withdrawn::WithdrawnApproval;

impl RunView {
    /// Starts from a history's first record; `None` unless it is `RunStarted`.
    pub fn begin(record: &Record) -> Option<Self> {
        let Event::RunStarted { build, .. } = &record.event else {
            return None;
        };
        Some(Self {
            state: OpenRun::begin(record)?,
            build: build.clone(),
            by: record.event.starter()?,
            steps: Vec::new(),
            gates: Vec::new(),
            parked_at: None,
            cancel: None,
            ended_at: None,
            resumes: Vec::new(),
            live: BTreeMap::new(),
            reopened: Vec::new(),
        })
    }

    /// What a run's open state shows without its history: its open gates, but no step and no author.
    /// Apply no record to it.
    pub fn of_state(state: OpenRun) -> Self {
        let gate = |open: &OpenCommand| match open {
            OpenCommand::Gate { gate, text, opened_at } => Some(GateView {
                name: gate.clone(),
                text: text.clone(),
                opened_at: Some(*opened_at),
                decision: None,
            }),
            OpenCommand::Activity(_) | OpenCommand::Timer { .. } | OpenCommand::Signal { .. } => {
                None
            }
        };
        Self {
            gates: state.open.values().filter_map(gate).collect(),
            ended_at: state.ended.is_some().then_some(state.last_at),
            state,
            build: String::new(),
            by: String::new(),
            steps: Vec::new(),
            parked_at: None,
            cancel: None,
            resumes: Vec::new(),
            live: BTreeMap::new(),
            reopened: Vec::new(),
        }
    }

    /// Folds a whole history; `None` if it does not begin with `RunStarted`.
    pub fn fold<'a>(history: impl IntoIterator<Item = &'a Record>) -> Option<Self> {
        let mut records = history.into_iter();
        let mut view = Self::begin(records.next()?)?;
        records.for_each(|record| view.apply(record));
        Some(view)
    }

    /// Applies the next record.
    pub fn apply(&mut self, record: &Record) {
        self.state.apply(record);
        match &record.event {
            Event::ActivityScheduled { .. }
            | Event::TimerStarted { .. }
            | Event::SignalAwaited { .. }
            | Event::GateOpened { .. } => self.asked(record),
            Event::ActivityStarted { .. }
            | Event::ActivityCompleted { .. }
            | Event::ActivityRetryScheduled { .. }
            | Event::ActivityFailed { .. }
            | Event::ActivityInDoubt { .. }
            | Event::ActivityProbed { .. } => self.attempted(record),
            Event::TimerFired { command } => self.close(*command, StepState::Done, record.at),
            Event::CommandCancelled { target, .. } => {
                let step = self.live.get(target).and_then(|at| self.steps.get(*at));
                if let Some(StepKind::Gate { name }) = step.map(|step| &step.kind)
                    && !self.is_asking(name)
                {
                    self.drop_question(&name.clone());
                }
                self.close(*target, StepState::GivenUp, record.at);
            }
            Event::SignalReceived { .. } if record.event.is_observation() => {}
            Event::SignalReceived { .. } => self.signalled(record),
            Event::GateApproved { gate, by, reason, seen, plan, .. } => {
                let decision = decision(true, by, reason.as_ref(), record.at);
                self.decided(gate, Decision { seen: seen.clone(), plan: plan.clone(), ..decision });
            }
            Event::GateRejected { gate, by, reason } => {
                self.decided(gate, decision(false, by, reason.as_ref(), record.at));
            }
            Event::RetryRequested { .. }
            | Event::StepSkipped { .. }
            | Event::StepMarkedDone { .. }
            | Event::TimeoutChanged { .. } => self.overridden(record),
            Event::CancelRequested { by, reason } => {
                self.cancel = Some(decision(false, by, reason.as_ref(), record.at));
                self.give_up(record.at);
            }
            Event::RunParked { why } => self.parked(why, record.at),
            Event::RunUnparked { .. } => self.parked_at = None,
            Event::RunResumed { .. } => self.resumes.extend(resume_of(record)),
            Event::RunCompleted { .. } | Event::RunFailed { .. } | Event::RunCancelled { .. } => {
                self.ended_at = Some(record.at);
                self.give_up(record.at);
            }
            Event::RunStarted { .. }
            | Event::RunAdopted { .. }
            | Event::PatchMarked { .. }
            | Event::ChangeHeld { .. }
            | Event::ChangeGivenBack { .. }
            | Event::RunPaused { .. }
            | Event::RunUnpaused { .. }
            | Event::NoteAdded { .. } => {}
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "`apply` hands over what the workflow asked for, nothing else"
    )]
    fn asked(&mut self, record: &Record) {
        let (command, kind, summary) = match &record.event {
            Event::ActivityScheduled { command, activity, class, input, summary, .. } => {
                let kind = StepKind::Activity {
                    name: activity.clone(),
                    class: *class,
                    input: input.clone(),
                };
                (*command, kind, summary.clone())
            }
            Event::TimerStarted { command, due_at, why, .. } => {
                let what = why.as_deref().unwrap_or("a timer");
                (*command, StepKind::Timer { due_at: *due_at }, format!("wait for {what}"))
            }
            Event::SignalAwaited { command, signal, .. } => (
                *command,
                StepKind::Signal { name: signal.clone() },
                format!("wait for signal {signal}"),
            ),
            Event::GateOpened { command, gate, text, .. } => {
                self.keep_approval(gate);
                let view = self.gate(gate);
                view.text.clone_from(text);
                view.opened_at = Some(record.at);
                (*command, StepKind::Gate { name: gate.clone() }, format!("gate {gate}"))
            }
            _ => return,
        };
        self.add_step(command, kind, summary, record.at);
    }

    fn add_step(&mut self, command: CommandId, kind: StepKind, summary: String, at: Timestamp) {
        // An early signal or decision resolves it at once; the shared fold tracks that.
        let open = self.state.open.contains_key(&command);
        let running = matches!(kind, StepKind::Activity { .. });
        if open {
            self.live.insert(command, self.steps.len());
            if let StepKind::Gate { name } = &kind {
                self.gate(name).decision = None;
            }
        }
        self.steps.push(StepView {
            command,
            attempts: u32::from(running),
            kind,
            summary,
            state: match (open, running) {
                (true, true) => StepState::Running,
                (true, false) => StepState::Waiting,
                (false, _) => StepState::Done,
            },
            started_at: at,
            ended_at: (!open).then_some(at),
            error: None,
            evidence: None,
            decided: None,
            timeout: None,
            output: None,
        });
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "`apply` hands over what became of attempts, nothing else"
    )]
    fn attempted(&mut self, record: &Record) {
        match &record.event {
            Event::ActivityStarted { command, attempt } => self.change(*command, |step| {
                step.attempts = *attempt;
                step.state = StepState::Running;
            }),
            Event::ActivityRetryScheduled { command, error, due_at, .. } => {
                self.change(*command, |step| {
                    step.error = Some(error.clone());
                    step.state = StepState::RetryDue { due_at: *due_at };
                });
            }
            Event::ActivityInDoubt { command, .. } => {
                self.change(*command, |step| step.state = StepState::InDoubt);
            }
            Event::ActivityProbed { command, verdict, evidence, .. } => {
                self.change(*command, |step| {
                    step.evidence = Some(evidence.clone());
                    if *verdict == OutcomeVerdict::DidNotHappen {
                        step.state = StepState::Running;
                    }
                });
            }
            Event::ActivityCompleted { command, output, evidence, .. } => {
                self.change(*command, |step| {
                    step.output = Some(output.clone());
                    step.evidence = evidence.clone().or_else(|| step.evidence.take());
                });
                self.close(*command, StepState::Done, record.at);
            }
            Event::ActivityFailed { command, error, .. } => {
                self.change(*command, |step| step.error = Some(error.clone()));
                self.close(*command, StepState::Failed, record.at);
            }
            _ => {}
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "`apply` hands over the overrides of steps, nothing else"
    )]
    fn overridden(&mut self, record: &Record) {
        let at = record.at;
        let over = |by: &str, reason: &String| Some(decision(true, by, Some(reason), at));
        match &record.event {
            Event::RetryRequested { command, .. } => {
                self.change(*command, |step| {
                    if matches!(step.state, StepState::RetryDue { .. }) {
                        step.state = StepState::RetryDue { due_at: at };
                    }
                });
                self.unparked();
            }
            Event::StepSkipped { command, output, by, reason } => {
                self.change(*command, |step| {
                    step.output = Some(output.clone());
                    step.decided = over(by, reason);
                });
                self.close(*command, StepState::Skipped, at);
                self.unparked();
            }
            Event::StepMarkedDone { command, output, evidence, by, reason } => {
                self.change(*command, |step| {
                    step.output = Some(output.clone());
                    step.evidence = Some(evidence.clone());
                    step.decided = over(by, reason);
                });
                self.close(*command, StepState::Done, at);
                self.unparked();
            }
            Event::TimeoutChanged { command, seconds, .. } => {
                self.change(*command, |step| {
                    step.timeout = Some(Duration::from_secs(*seconds));
                });
            }
            _ => {}
        }
    }

    /// Resolving the step that parked a run unparks it; the shared fold tracks that.
    fn unparked(&mut self) {
        if self.state.parked.is_none() {
            self.parked_at = None;
        }
    }

    fn signalled(&mut self, record: &Record) {
        if let Some(withdrawn) = WithdrawnApproval::in_event(&record.event) {
            self.gates.retain(|gate| gate.name != withdrawn.gate || gate.is_open());
        }
        self.close_answered(StepState::Done, record.at);
    }

    fn decided(&mut self, gate: &str, decision: Decision) {
        let approved = decision.approved;
        let at = decision.at;
        if !self.is_asking(gate) {
            self.gate(gate).decision = Some(decision);
        }
        self.close_answered(if approved { StepState::Done } else { StepState::Failed }, at);
    }

    /// Remembers the approval of a gate that opens again.
    fn keep_approval(&mut self, name: &str) {
        self.reopened.retain(|gate| gate.name != name);
        let is_passed = |gate: &&GateView| {
            let is_approved = gate.decision.as_ref().is_some_and(|it| it.approved);
            gate.name == name && gate.opened_at.is_some() && is_approved
        };
        self.reopened.extend(self.gates.iter().find(is_passed).cloned());
    }

    /// The workflow no longer asks. If the gate had opened again, its earlier approval stands.
    fn drop_question(&mut self, name: &str) {
        let is_asked = |gate: &GateView| gate.name == name && gate.is_open();
        let Some(at) = self.gates.iter().position(is_asked) else {
            return;
        };
        match self.reopened.iter().find(|gate| gate.name == name) {
            Some(earlier) if self.state.approved.contains(name) => {
                self.gates[at] = earlier.clone();
            }
            Some(_) | None => {
                self.gates.remove(at);
            }
        }
    }

    /// Two open gates can have one name, and then share their view.
    fn is_asking(&self, gate: &str) -> bool {
        self.state.open_gates().any(|name| name == gate)
    }

    fn parked(&mut self, why: &ParkReason, at: Timestamp) {
        self.parked_at = Some(at);
        match why {
            ParkReason::RetriesExhausted { command, error, .. } => self.change(*command, |step| {
                step.error = Some(error.clone());
                step.state = StepState::RetryDue { due_at: at };
            }),
            ParkReason::InDoubt { command, .. } => {
                self.change(*command, |step| step.state = StepState::InDoubt);
            }
            ParkReason::Nondeterminism { .. } | ParkReason::Unsupported { .. } => {}
        }
    }

    fn gate(&mut self, name: &str) -> &mut GateView {
        let at = self.gates.iter().position(|gate| gate.name == name).unwrap_or_else(|| {
            // Most runs have one or two.
            self.gates.reserve_exact(1);
            self.gates.push(GateView {
                name: name.to_owned(),
                text: String::new(),
                opened_at: None,
                decision: None,
            });
            self.gates.len() - 1
        });
        &mut self.gates[at]
    }

    fn change(&mut self, command: CommandId, change: impl FnOnce(&mut StepView)) {
        if let Some(step) = self.live.get(&command).and_then(|at| self.steps.get_mut(*at)) {
            change(step);
        }
    }

    fn close(&mut self, command: CommandId, state: StepState, at: Timestamp) {
        self.change(command, |step| {
            step.state = state;
            step.ended_at = Some(at);
        });
        self.live.remove(&command);
    }

    /// After a cancellation or the end, no gate can be answered any more.
    fn give_up(&mut self, at: Timestamp) {
        self.parked_at = None;
        for gate in self.gates.iter_mut().filter(|gate| gate.is_open()) {
            gate.opened_at = None;
        }
        self.close_answered(StepState::GivenUp, at);
    }

    /// Closes the steps that the shared fold closed after an external request.
    fn close_answered(&mut self, state: StepState, at: Timestamp) {
        let open = &self.state.open;
        let answered: Vec<CommandId> =
            self.live.keys().filter(|command| !open.contains_key(command)).copied().collect();
        for command in answered {
            self.close(command, state, at);
        }
    }
}

fn resume_of(record: &Record) -> Option<ResumeView> {
    let Event::RunResumed { incarnation, build, host, pid, .. } = &record.event else {
        return None;
    };
    Some(ResumeView {
        incarnation: *incarnation,
        build: build.clone(),
        host: host.clone(),
        pid: *pid,
        at: record.at,
    })
}

fn decision(approved: bool, by: &str, reason: Option<&String>, at: Timestamp) -> Decision {
    Decision { approved, by: by.to_owned(), reason: reason.cloned(), at, seen: None, plan: None }
}
