//! An approval that is not enough by itself. It is a signal that no workflow awaits, so it opens
//! nothing.

use std::fmt;

use serde::{Deserialize, Serialize};
use windlass_engine::control::{Action, RECOVERY_SIGNAL, Recovery, WithdrawnApproval, text_digest};
use windlass_engine::{CommandId, Event, Json, OpenCommand, OpenRun, Record, Timestamp};
use windlass_workflows::WINDOW_SIGNAL;
use windlass_workflows::fleet::{
    CLUSTER_SIGNAL, ClusterAction, ClusterOverride, FleetProgress, MemberState, split_member_gate,
};

use crate::run::recorded::PauseCause;

pub const SIGNAL: &str = "first-approval";

/// One question. A gate that opens again is another step, and a step's text never changes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ApprovalSubject {
    Gate {
        name: String,
        step: CommandId,
    },
    /// A planned gate that has not opened. Once it opens, its text is another question.
    Ahead {
        name: String,
    },
    Pause {
        since: Timestamp,
    },
    /// Of a fleet's cluster. It is open until the next decision on that cluster.
    Retry {
        cluster: String,
    },
    /// Of an open step: to skip it, to mark it as done, or to end its wait for a window.
    Override {
        what: String,
        step: CommandId,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FirstApproval {
    pub by: String,
    pub subject: ApprovalSubject,
    /// The digest of the gate's text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seen: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// How many have approved with this one, and how many must, unless that is 1 of 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<[usize; 2]>,
}

impl ApprovalSubject {
    /// The open question that an action approves, if it does.
    pub fn of(run: &OpenRun, action: &Action) -> Option<Self> {
        if let Action::Approve { gate, in_advance, .. } = action {
            let ahead = in_advance.then(|| Self::Ahead { name: gate.clone() });
            return Self::gate(run, gate).or(ahead);
        }
        if let Some(subject) = Self::overridden(run, action) {
            return Some(subject);
        }
        if let Action::Signal { signal, payload } = action
            && let Some(wanted) = decision(signal, payload)
        {
            let cluster = wanted.cluster;
            return (wanted.action == ClusterAction::Retry).then_some(Self::Retry { cluster });
        }
        let recovers = matches!(action, Action::Signal { signal, payload }
            if signal == RECOVERY_SIGNAL && !matches!(payload.to(), Ok(Recovery::End(_))));
        Self::pause(run).filter(|_| recovers || matches!(action, Action::Unpause))
    }

    fn overridden(run: &OpenRun, action: &Action) -> Option<Self> {
        if let Action::Skip { step } = action {
            let step = step_named(run, step)?;
            let what = format!("the skip of step {step}");
            return Some(Self::Override { what, step });
        }
        if let Action::MarkDone { step, output, .. } = action {
            let step = step_named(run, step)?;
            // Later steps act on the result, so all must approve the same one.
            let digest = output.as_ref().map(|it| text_digest(it.as_str()));
            let result = digest.map(|digest| format!(" with result {digest}"));
            let what = format!("step {step} as done{}", result.unwrap_or_default());
            return Some(Self::Override { what, step });
        }
        if !matches!(action, Action::Signal { signal, .. } if signal == WINDOW_SIGNAL) {
            return None;
        }
        let (step, _) = run.open.iter().find(
            |(_, open)| matches!(open, OpenCommand::Signal { signal } if signal == WINDOW_SIGNAL),
        )?;
        Some(Self::Override { what: "a start outside the window".to_owned(), step: *step })
    }

    /// `None` unless the gate is open.
    pub fn gate(run: &OpenRun, name: &str) -> Option<Self> {
        let is_it =
            |open: &OpenCommand| matches!(open, OpenCommand::Gate { gate, .. } if gate == name);
        let (step, _) = run.open.iter().find(|(_, open)| is_it(open))?;
        Some(Self::Gate { name: name.to_owned(), step: *step })
    }

    /// `None` unless the run has a pause that only an approver lifts.
    pub fn pause(run: &OpenRun) -> Option<Self> {
        let since = run.paused.as_ref()?.since;
        PauseCause::of_run(run)?.needs_approver().then_some(Self::Pause { since })
    }

    pub fn is_of_gate(&self, gate: &str) -> bool {
        matches!(self, Self::Gate { name, .. } | Self::Ahead { name } if name == gate)
    }

    pub fn is_open(&self, run: &OpenRun) -> bool {
        let current = match self {
            Self::Gate { name, .. } => Self::gate(run, name),
            Self::Ahead { name } => return run.ended.is_none() && !run.approved.contains(name),
            Self::Pause { .. } => Self::pause(run),
            Self::Retry { .. } => return run.ended.is_none(),
            Self::Override { step, .. } => return run.open.contains_key(step),
        };
        current.as_ref() == Some(self)
    }
}

/// The open step with this number, or the only one of this activity.
fn step_named(run: &OpenRun, text: &str) -> Option<CommandId> {
    if let Ok(number) = text.strip_prefix('#').unwrap_or(text).parse() {
        let step = CommandId(number);
        return run.open.contains_key(&step).then_some(step);
    }
    let mut named = run
        .open
        .iter()
        .filter(|(_, open)| matches!(open, OpenCommand::Activity(it) if it.name == text));
    match (named.next(), named.next()) {
        (Some((step, _)), None) => Some(*step),
        (Some(_), Some(_)) | (None, _) => None,
    }
}

fn decision(signal: &str, payload: &Json) -> Option<ClusterOverride> {
    (signal == CLUSTER_SIGNAL).then(|| payload.to().ok())?
}

impl fmt::Display for ApprovalSubject {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gate { name, .. } => write!(formatter, "gate {name}"),
            Self::Ahead { name } => write!(formatter, "gate {name} in advance"),
            Self::Pause { .. } => formatter.write_str("the end of the pause"),
            Self::Retry { cluster } => write!(formatter, "the retry of cluster {cluster}"),
            Self::Override { what, .. } => formatter.write_str(what),
        }
    }
}

impl FirstApproval {
    pub fn of(event: &Event) -> Option<Self> {
        let Event::SignalReceived { signal, payload, .. } = event else {
            return None;
        };
        (signal == SIGNAL).then(|| payload.to().ok())?
    }

    /// Keeps those whose question is still open in `run`, the state after the event or later.
    pub fn collect(found: &mut Vec<Self>, event: &Event, run: &OpenRun) {
        found.extend(Self::of(event));
        found.retain(|first| first.subject.is_open(run));
        if let Some(withdrawn) = WithdrawnApproval::in_event(event) {
            found.retain(|first| !first.subject.is_of_gate(&withdrawn.gate));
        }
        if let Event::GateOpened { gate, .. } = event {
            let reached = ApprovalSubject::Ahead { name: gate.clone() };
            found.retain(|first| first.subject != reached);
        }
        if let Event::SignalReceived { signal, payload, .. } = event
            && let Some(ClusterOverride { cluster, .. }) = decision(signal, payload)
        {
            let decided = ApprovalSubject::Retry { cluster };
            found.retain(|first| first.subject != decided);
        }
    }

    /// Those in a history whose question is still open.
    pub fn open_in(records: &[Record]) -> Vec<Self> {
        let mut found = Vec::new();
        if let Some(mut state) = records.first().and_then(OpenRun::begin) {
            for record in &records[1..] {
                state.apply(record);
                Self::collect(&mut found, &record.event, &state);
            }
        }
        found
    }

    /// Whether a fleet has kept it for a cluster that has a run now. That run counts from none.
    pub(crate) fn is_left_behind(&self, fleet: &FleetProgress) -> bool {
        let ApprovalSubject::Ahead { name } = &self.subject else {
            return false;
        };
        let member = split_member_gate(name).and_then(|(_, cluster)| fleet.position(cluster));
        member.is_some_and(|it| matches!(fleet.members[it].state, MemberState::Running { .. }))
    }

    /// As in `1 of 2`.
    pub fn tally(&self) -> String {
        let [given, needed] = self.count.unwrap_or([1, 2]);
        format!("{given} of {needed}")
    }
}
