//! The state of a fleet's clusters, from its recorded events.

use std::collections::{BTreeMap, BTreeSet};

use windlass_activities::fleet::{AwaitChild, CancelChild, CheckMember, StartChild, WithdrawChild};
use windlass_engine::{Activity as _, CommandId, Event, Json, Record, RunId, Timestamp};

use super::progress::{CLUSTER_SIGNAL, FleetProgress, MemberEvent};
use super::report::is_failure_gate;
use super::workflow::FLEET;

#[derive(Clone, Debug)]
pub struct FleetHistory {
    pub progress: FleetProgress,
    /// The open activities, each with its cluster's position.
    steps: BTreeMap<CommandId, (usize, MemberStep)>,
    /// Failure gates that were opened or approved, and wait for the other of the two.
    gates: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug)]
enum MemberStep {
    Start,
    Await,
    Check,
    Cancel(RunId),
    Withdraw,
}

impl FleetHistory {
    /// `None` unless the record starts a fleet.
    pub fn begin(record: &Record) -> Option<Self> {
        let Event::RunStarted {
            workflow, input, ..
        } = &record.event
        else {
            return None;
        };
        let input = (workflow == FLEET).then(|| input.to().ok())??;
        Some(Self {
            progress: FleetProgress::new(input),
            steps: BTreeMap::new(),
            gates: BTreeSet::new(),
        })
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events change no cluster's state"
    )]
    pub fn apply(&mut self, record: &Record) {
        let now = record.at;
        match &record.event {
            Event::ActivityScheduled {
                command,
                activity,
                input,
                ..
            } => {
                let step = self.scheduled(activity, input, now);
                self.steps.extend(step.map(|step| (*command, step)));
            }
            Event::ActivityCompleted {
                command, output, ..
            }
            | Event::StepMarkedDone {
                command, output, ..
            } => {
                if let Some((index, step)) = self.steps.remove(command)
                    && let Some(event) = self.completed(index, step, output)
                {
                    self.progress.apply(index, event, now);
                }
            }
            Event::ActivityFailed { command, error, .. } => {
                if let Some((index, _)) = self.steps.remove(command) {
                    let event = MemberEvent::NoAnswer(error.message.clone());
                    self.progress.apply(index, event, now);
                }
            }
            Event::SignalReceived {
                signal, payload, ..
            } if signal == CLUSTER_SIGNAL => {
                if let Ok(wanted) = payload.to() {
                    // The workflow also passes over an override that does not apply.
                    drop(self.progress.apply_override(&wanted, now));
                }
            }
            Event::GateOpened { gate, .. } | Event::GateApproved { gate, .. }
                if is_failure_gate(gate) && !self.gates.insert(gate.clone()) =>
            {
                self.progress.accept_failures();
            }
            _ => {}
        }
    }

    fn scheduled(
        &mut self,
        activity: &str,
        input: &Json,
        now: Timestamp,
    ) -> Option<(usize, MemberStep)> {
        // Each of the inputs names its cluster.
        let CheckMember { cluster } = input.to().ok()?;
        let index = self.progress.position(&cluster)?;
        let step = if activity == StartChild::NAME.as_str() {
            let run = input.to::<StartChild>().ok()?.run;
            self.progress.apply(index, MemberEvent::Turn(run), now);
            MemberStep::Start
        } else if activity == AwaitChild::NAME.as_str() {
            MemberStep::Await
        } else if activity == CancelChild::NAME.as_str() {
            MemberStep::Cancel(input.to::<CancelChild>().ok()?.run)
        } else if activity == WithdrawChild::NAME.as_str() {
            MemberStep::Withdraw
        } else {
            MemberStep::Check
        };
        Some((index, step))
    }

    fn completed(&self, index: usize, step: MemberStep, output: &Json) -> Option<MemberEvent> {
        match step {
            MemberStep::Start => output.to().ok().map(MemberEvent::Start),
            MemberStep::Await => output.to().ok().map(MemberEvent::End),
            MemberStep::Check => output.to().ok().map(MemberEvent::Check),
            MemberStep::Withdraw => output.to().ok().map(MemberEvent::Withdrawal),
            MemberStep::Cancel(run) => {
                let exists: bool = output.to().ok()?;
                let is_current = self.progress.members[index].open_run() == Some(run);
                (is_current && !exists).then_some(MemberEvent::Withdrawn)
            }
        }
    }
}
