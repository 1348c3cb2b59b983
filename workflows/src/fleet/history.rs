//! The state of a fleet's clusters, from its recorded events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use windlass_activities::fleet::{
    AwaitChild, CancelChild, CheckMember, ChildEnd, ChildStart, ChooseMember, MemberHealth,
    PauseChild, RecheckCanary, StartChild, WithdrawChild,
};
use windlass_activities::windows::Calendar;
use windlass_engine::{Activity as _, CommandId, Event, Json, OpenRun, Record, RunId, Timestamp};

use super::calendars::{CALENDARS_SIGNAL, FleetCalendars};
use super::input::FleetInput;
use super::progress::{CLUSTER_SIGNAL, FleetProgress, MemberEvent, MemberState};
use super::report::{change_gate, is_failure_gate};
use super::workflow::FLEET;

#[derive(Clone, Debug)]
pub struct FleetHistory {
    pub progress: FleetProgress,
    /// The calendars that clusters were given after the start, by name.
    calendars: BTreeMap<String, Vec<Calendar>>,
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
    Recheck,
    Cancel(RunId),
    Withdraw,
}

impl FleetHistory {
    /// `None` unless the record starts a fleet.
    pub fn begin(record: &Record) -> Option<Self> {
        let run = OpenRun::begin(record).filter(|run| run.workflow == FLEET)?;
        Some(Self::new(run.input.to().ok()?, run.started_at))
    }

    /// A fleet that has only its first record so far.
    pub fn new(input: Arc<FleetInput>, started_at: Timestamp) -> Self {
        let mut progress = FleetProgress::new(input);
        progress.adopt_runs(started_at);
        Self {
            progress,
            calendars: BTreeMap::new(),
            steps: BTreeMap::new(),
            gates: BTreeSet::new(),
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events change no cluster's state"
    )]
    pub fn apply(&mut self, record: &Record) {
        let now = record.at;
        match &record.event {
            Event::ActivityScheduled { command, activity, input, .. } => {
                let step = self.scheduled(activity, input, now);
                self.steps.extend(step.map(|step| (*command, step)));
            }
            Event::ActivityCompleted { command, output, .. }
            | Event::StepMarkedDone { command, output, .. } => {
                if let Some((index, step)) = self.steps.remove(command)
                    && let Some(event) = self.completed(index, step, output)
                {
                    self.progress.apply(index, event, now);
                }
            }
            Event::ActivityFailed { command, error, .. } => {
                if let Some((index, step)) = self.steps.remove(command) {
                    let event = if matches!(step, MemberStep::Recheck) {
                        MemberEvent::unanswered_recheck(&error.message)
                    } else {
                        MemberEvent::NoAnswer(error.message.clone())
                    };
                    self.progress.apply(index, event, now);
                }
            }
            Event::SignalReceived { signal, payload, .. } if signal == CLUSTER_SIGNAL => {
                if let Ok(wanted) = payload.to() {
                    // The workflow also passes over an override that does not apply.
                    drop(self.progress.apply_override(&wanted, now));
                }
            }
            Event::SignalReceived { signal, payload, .. } if signal == CALENDARS_SIGNAL => {
                for group in payload.to::<FleetCalendars>().unwrap_or_default().groups {
                    for cluster in group.clusters {
                        let given = self.calendars.entry(cluster).or_default();
                        given.push(group.windows.clone());
                    }
                }
            }
            Event::GateOpened { gate, .. } | Event::GateApproved { gate, .. }
                if is_failure_gate(gate) && !self.gates.insert(gate.clone()) =>
            {
                self.progress.accept_failures();
            }
            Event::GateApproved { gate, .. } => self.answered(gate, MemberEvent::Approved, now),
            Event::GateRejected { gate, by, reason, .. } => {
                self.answered(gate, MemberEvent::rejected(by, reason.as_deref()), now);
            }
            _ => {}
        }
    }

    /// The calendars that a cluster was given after the start; the newest is last.
    pub fn calendars_of(&self, cluster: &str) -> &[Calendar] {
        self.calendars.get(cluster).map_or(&[], Vec::as_slice)
    }

    /// Every run that the fleet has started or adopted, each with its cluster's position.
    pub fn runs(&self) -> impl Iterator<Item = (usize, RunId)> {
        let members = self.progress.members.iter().enumerate();
        members.flat_map(|(index, member)| {
            let runs = member.earlier_runs.iter().chain(&member.run);
            runs.map(move |run| (index, *run))
        })
    }

    fn answered(&mut self, gate: &str, answer: MemberEvent, now: Timestamp) {
        let asking = self.progress.members.iter().position(|one| {
            matches!(&one.state, MemberState::Changed(it) if change_gate(&one.name, it) == gate)
        });
        if let Some(index) = asking {
            self.progress.apply(index, answer, now);
        }
    }

    fn scheduled(
        &mut self,
        activity: &str,
        input: &Json,
        now: Timestamp,
    ) -> Option<(usize, MemberStep)> {
        // Each step that changes a cluster's state names it in the same field.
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
        } else if activity == CheckMember::NAME.as_str() {
            MemberStep::Check
        } else if activity == RecheckCanary::NAME.as_str() {
            MemberStep::Recheck
        } else {
            return None;
        };
        Some((index, step))
    }

    fn completed(&self, index: usize, step: MemberStep, output: &Json) -> Option<MemberEvent> {
        match step {
            MemberStep::Start => output.to().ok().map(MemberEvent::Start),
            MemberStep::Await => output.to().ok().map(MemberEvent::End),
            MemberStep::Check => output.to().ok().map(MemberEvent::Check),
            MemberStep::Recheck => output.to().ok().map(MemberEvent::Recheck),
            MemberStep::Withdraw => output.to().ok().map(MemberEvent::Withdrawal),
            MemberStep::Cancel(run) => {
                let is_current = self.progress.members[index].open_run() == Some(run);
                MemberEvent::cancelled(output.to().ok()?).filter(|_| is_current)
            }
        }
    }
}

/// What a completed step of a fleet has found, if that is not what its summary suggests.
pub enum StepOutcome {
    /// The step got its answer, and so the cluster has failed.
    Failed(String),
    Remark(String),
}

pub fn step_outcome(activity: &str, output: &Json) -> Option<StepOutcome> {
    use StepOutcome::{Failed, Remark};
    if activity == StartChild::NAME.as_str() {
        Some(match output.to().ok()? {
            ChildStart::Started => return None,
            ChildStart::Refused(why) => Failed(format!("not started: {why}")),
            ChildStart::AtTarget(why) => Remark(format!("no run is needed: {why}")),
            ChildStart::Adopted(it) => Remark(format!("adopted run {:#} instead", it.run)),
            ChildStart::Changed(_) => Remark("not started: its plan has changed".to_owned()),
            ChildStart::Blocked(it) => Remark(format!("not started yet: {}", it.why)),
        })
    } else if activity == AwaitChild::NAME.as_str() {
        Some(Failed(match output.to().ok()? {
            ChildEnd::Completed => return None,
            ChildEnd::Worse(summary) => return Some(Remark(summary)),
            ChildEnd::Outage(outage) => format!("the run has left an outage: {outage}"),
            ChildEnd::Failed(error) => format!("the run failed: {error}"),
            ChildEnd::Cancelled => "the run was cancelled".to_owned(),
            ChildEnd::Overdue => "the run is overdue".to_owned(),
        }))
    } else if activity == ChooseMember::NAME.as_str() {
        output.to().ok().map(Remark)
    } else if activity == PauseChild::NAME.as_str() {
        let is_paused: bool = output.to().ok()?;
        (!is_paused).then(|| Remark("it has begun, and goes on".to_owned()))
    } else if [CheckMember::NAME.as_str(), RecheckCanary::NAME.as_str()].contains(&activity)
        && let Ok(MemberHealth::Unhealthy(why)) = output.to()
    {
        Some(Failed(format!("unhealthy: {why}")))
    } else {
        None
    }
}
