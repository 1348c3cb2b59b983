//! A step in words, for the terminal and the page.

use std::time::Duration;

use windlass_engine::view::StepKind;
use windlass_engine::{ActivityError, Event, Json, OutcomeVerdict, ParkReason, Record, Timestamp};

use super::StepDetail;
use super::approvals::Relation;
use crate::local_time;
use crate::report::cause::was_not_started;
use crate::report::format::{self, PushLine as _};
use crate::report::logbook::park_reason;
use crate::report::printable::TextStyle;
use crate::report::requests::RecordedRequest;
use crate::report::wrap::wrap;

/// The column where a row's text starts.
const HEAD: usize = 11;

/// Without `-v`, the terminal shows no more lines of an input or a result.
const MOST_LINES: usize = 30;

/// One fact about a step.
pub struct StepRow {
    pub label: &'static str,
    /// Unescaped. Each may have several lines.
    pub items: Vec<String>,
    /// Whether each item is a line of JSON or of a request, which must stay as it is.
    pub is_verbatim: bool,
}

impl StepDetail<'_> {
    /// `#34 ask the cluster to update to 4.16.25`
    pub fn title(&self) -> String {
        format!("{} {}", self.step.command, self.step.summary)
    }

    pub fn rows(&self) -> Vec<StepRow> {
        let step = &self.step;
        let prose = |label, items| StepRow { label, items, is_verbatim: false };
        let verbatim = |label, items| StepRow { label, items, is_verbatim: true };
        let approvals = |relation| -> Vec<String> {
            let all = self.approvals.iter().filter(|it| it.relation == relation);
            all.map(super::StepApproval::describe).collect()
        };
        let mut activity = None;
        let mut input = None;
        let mut due = None;
        match &step.kind {
            StepKind::Activity { name, class, input: given } => {
                activity = Some(format!("{name} [{}]", format::effect(*class)));
                input = Some(given);
            }
            StepKind::Timer { due_at } => due = Some(local_time::moment(*due_at)),
            StepKind::Signal { .. } | StepKind::Gate { .. } => {}
        }
        let took = step.ended_at.map(|end| end.since(step.started_at));
        let took = took.map(|took| format!(" after {}", format::duration(took)));
        let state = format!("{}{}", self.state(), took.unwrap_or_default());
        let source = format!("{} in build {}", self.site, self.build);
        let question = self.question.map(str::to_owned);
        let requests = self.requests.iter().flat_map(|one| self.request(one));
        let nodes = (!self.nodes.is_empty()).then(|| self.nodes.join(", "));
        let mut rows = vec![
            prose("state", vec![state]),
            prose("started", vec![local_time::moment(step.started_at)]),
            prose("due", Vec::from_iter(due)),
            prose("activity", Vec::from_iter(activity)),
            prose("source", vec![source]),
            prose("question", Vec::from_iter(question)),
            prose("nodes", Vec::from_iter(nodes)),
            prose("gate", approvals(Relation::Gate)),
            prose("last gate", approvals(Relation::LastGate)),
            prose("plan", approvals(Relation::Plan)),
            prose("attempts", self.attempts()),
            verbatim("requests", requests.collect()),
            prose("evidence", Vec::from_iter(step.evidence.clone())),
            verbatim("input", json_lines(input)),
            verbatim("result", json_lines(step.output.as_ref())),
        ];
        rows.retain(|row| !row.items.is_empty());
        rows
    }

    /// For a terminal.
    pub fn text(&self, style: TextStyle) -> String {
        let room = style.width.map_or(usize::MAX, |width| width.saturating_sub(HEAD).max(30));
        let mut text = String::new();
        text.line(self.title());
        for row in self.rows() {
            let mut lines = row.items;
            if !row.is_verbatim {
                let wrapped = |item: &String| wrap(&local_time::local_times(item), room, 2);
                lines = lines.iter().flat_map(wrapped).collect();
            } else if !style.verbose && lines.len() > MOST_LINES + 1 {
                let more = lines.split_off(MOST_LINES).len();
                lines.push(format!("… {more} more lines; -v shows all"));
            }
            let mut label = row.label;
            for line in lines {
                text.line(format!("{:<HEAD$}{line}", std::mem::take(&mut label)));
            }
        }
        text
    }

    fn time(&self, at: Timestamp) -> String {
        local_time::moment_near(at, self.step.started_at)
    }

    fn request(&self, one: &RecordedRequest) -> Vec<String> {
        let at = self.time(one.at);
        let sent = &one.request;
        let line = format!("{at}  {} {}  ({})", sent.method, sent.target, sent.answer);
        let body = one.body().map(|body| format!("  {body}"));
        std::iter::once(line).chain(body).collect()
    }

    /// How each attempt ended, and what people did about it.
    fn attempts(&self) -> Vec<String> {
        if !matches!(self.step.kind, StepKind::Activity { .. }) {
            return Vec::new();
        }
        let mut attempt = 1;
        let mut lines = Vec::new();
        for record in &self.records {
            if let Event::ActivityStarted { attempt: next, .. } = record.event {
                attempt = next;
            }
            let line = outcome(record, attempt);
            lines.extend(line.map(|line| format!("{}  {line}", self.time(record.at))));
        }
        lines
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others end no attempt")]
fn outcome(record: &Record, attempt: u32) -> Option<String> {
    let failed = |error: &ActivityError| {
        let excused = [ActivityError::POSTPONED, ActivityError::AWAITS_LOGIN];
        let is_refused = was_not_started(error) || excused.contains(&error.code.as_str());
        let verb = if is_refused { "not started" } else { "failed" };
        format!("attempt {attempt} {verb} ({}): {error}", error.code)
    };
    Some(match &record.event {
        Event::ActivityCompleted { .. } => format!("attempt {attempt} succeeded"),
        Event::ActivityRetryScheduled { error, .. } | Event::ActivityFailed { error, .. } => {
            failed(error)
        }
        Event::RunParked { why: ParkReason::RetriesExhausted { error, .. } } => {
            format!("{}\nthe run was parked", failed(error))
        }
        Event::RunParked { why } => format!("parked: {}", park_reason(why)),
        Event::ActivityInDoubt { reason, .. } => {
            format!("attempt {attempt} has an unknown outcome: {reason}")
        }
        Event::ActivityProbed { verdict, evidence, .. } => match verdict {
            OutcomeVerdict::DidNotHappen => format!("it did not take effect: {evidence}"),
            OutcomeVerdict::CannotTell => format!("its outcome is still unknown: {evidence}"),
        },
        Event::RetryRequested { by, reason, .. } => format!("{by} retried it: {reason}"),
        Event::StepSkipped { by, reason, .. } => format!("{by} skipped it: {reason}"),
        Event::StepMarkedDone { by, reason, .. } => format!("{by} marked it as done: {reason}"),
        Event::TimeoutChanged { seconds, by, reason, .. } => {
            let limit = format::duration(Duration::from_secs(*seconds));
            format!("{by} set its timeout to {limit}: {reason}")
        }
        Event::CommandCancelled { .. } => "the run no longer needed it".to_owned(),
        _ => return None,
    })
}

/// None for `null`.
fn json_lines(json: Option<&Json>) -> Vec<String> {
    let value = json.map(Json::to_value).filter(|value| !value.is_null());
    let text = value.map_or_default(|value| format!("{value:#}"));
    text.lines().map(str::to_owned).collect()
}
