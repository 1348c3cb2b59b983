//! One step of a history, with all that was recorded about it.

mod approvals;
mod reboots;
#[cfg(test)]
mod tests;
mod text;

use serde_json::{Value, json};
use windlass_engine::view::{RunView, StepKind, StepState, StepView};
use windlass_engine::{CommandId, Event, Record};

use self::approvals::{StepApproval, approvals_of};
use crate::report::format;
use crate::report::history::Flattener;
use crate::report::logbook::step_of;
use crate::report::requests::{RecordedRequest, requests_in};

pub use reboots::traced_history;
pub use text::StepRow;

pub struct StepDetail<'a> {
    step: StepView,
    /// `file:line` of the call in the workflow.
    site: &'a str,
    /// The build whose source that is.
    build: &'a str,
    /// What a gate asked.
    question: Option<&'a str>,
    /// Those that name the step, from the one that starts it.
    records: Vec<&'a Record>,
    requests: Vec<RecordedRequest>,
    approvals: Vec<StepApproval>,
    /// Those whose drain or reboot it began.
    nodes: Vec<String>,
}

impl<'a> StepDetail<'a> {
    pub fn find(records: &'a [Record], command: CommandId) -> Option<Self> {
        let step = RunView::fold(records)?.step(command)?.clone();
        let is_own = |record: &Record| step_of(&record.event) == Some(command);
        let start = records.iter().position(is_own)?;
        let first = &records[start].event;
        let (Event::ActivityScheduled { site, .. }
        | Event::TimerStarted { site, .. }
        | Event::SignalAwaited { site, .. }
        | Event::GateOpened { site, .. }) = first
        else {
            return None;
        };
        let question =
            if let Event::GateOpened { text, .. } = first { Some(text.as_str()) } else { None };
        let mut requests = requests_in(records);
        requests.retain(|request| request.step == Some(command));
        let mut nodes = traced_history(records).nodes;
        nodes.retain(|it| it.step == Some(command));
        Some(Self {
            step,
            site,
            build: records[..start].iter().rev().find_map(build_in)?,
            question,
            records: records.iter().filter(|record| is_own(record)).collect(),
            requests,
            approvals: approvals_of(records, start),
            nodes: nodes.into_iter().map(|it| it.node).collect(),
        })
    }

    /// A public contract.
    pub fn object(&self) -> Value {
        let step = &self.step;
        let (kind, activity, class, input) = match &step.kind {
            StepKind::Activity { name, class, input } => {
                ("activity", Some(name), Some(class.as_str()), Some(input))
            }
            StepKind::Timer { .. } => ("timer", None, None, None),
            StepKind::Signal { .. } => ("signal", None, None, None),
            StepKind::Gate { .. } => ("gate", None, None, None),
        };
        let mut flattener = Flattener::default();
        let events = self.records.iter().map(|record| flattener.object(record));
        json!({
            "command": step.command,
            "summary": step.summary,
            "kind": kind,
            "state": self.state(),
            "activity": activity,
            "class": class,
            "site": self.site,
            "build": self.build,
            "started_at": format::rfc3339(step.started_at),
            "ended_at": step.ended_at.map(format::rfc3339),
            "input": input,
            "output": step.output,
            "evidence": step.evidence,
            "approvals": self.approvals.iter().map(StepApproval::object).collect::<Vec<_>>(),
            "events": events.collect::<Vec<_>>(),
            "requests": self.requests.iter().map(RecordedRequest::object).collect::<Vec<_>>(),
        })
    }

    fn state(&self) -> &'static str {
        match self.step.state {
            StepState::Running => "running",
            StepState::RetryDue { .. } => "failing",
            StepState::InDoubt => "in doubt",
            StepState::Waiting => "waiting",
            StepState::Done => "done",
            StepState::Skipped => "skipped",
            StepState::Failed if self.question.is_some() => "rejected",
            StepState::Failed => "failed",
            StepState::GivenUp => "stopped",
        }
    }
}

fn build_in(record: &Record) -> Option<&str> {
    let (Event::RunStarted { build, .. } | Event::RunResumed { build, .. }) = &record.event else {
        return None;
    };
    Some(build)
}
