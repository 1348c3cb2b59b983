//! The text of a notification: about a call, or about a run's end.

use serde::{Deserialize, Serialize};
use windlass_engine::secrets::scrub;
use windlass_engine::view::RunStatus;
use windlass_engine::{OpenRun, RunEnd};
use windlass_history::local_time;
use windlass_history::report::adviser::Adviser;
use windlass_history::report::printable::visible;
use windlass_history::report::suggestion::Suggestion;
use windlass_history::report::unfinished::Alarm;
use windlass_history::report::{format, result};
use windlass_history::run::labels;
use windlass_history::run::model::RunModel;
use windlass_history::run::needs::{NotifyEvent, RunNeed};
use windlass_history::run::recorded::after_cancelled;

use super::calls::Call;

/// Messages are read on a phone.
const LONGEST_TEXT: usize = 300;

/// The limit for each further need of a call.
const LONGEST_OTHER: usize = 120;

/// How many further needs a text names. `windlass status` has all.
const MOST_OTHERS: usize = 4;

/// A notification, passed to a command as JSON and as environment variables.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Notice {
    /// The name of the event.
    pub(super) event: NotifyEvent,
    /// The run's id. The variable has the short form.
    pub(super) run: String,
    /// The run's workflow.
    pub(super) workflow: String,
    /// The cluster's id. For the server's targets, it is the cluster's name.
    pub(super) cluster: String,
    /// The name of the cluster or fleet; empty if it has none.
    #[serde(default)]
    pub(super) cluster_name: String,
    /// Why the run was started.
    #[serde(default)]
    pub(super) reason: String,
    /// The gate that waits for approval, if any.
    pub(super) gate: String,
    /// What happened, in one line, with secrets redacted.
    pub(super) text: String,
    /// The command to run next.
    pub(super) next: String,
    /// `true` if it is worth waking someone, and otherwise `false`.
    #[serde(default)]
    pub(super) urgent: bool,
    /// The time by which a person must act, if any, in RFC 3339. A time in the past means at once.
    #[serde(default)]
    pub(super) needed_by: Option<String>,
}

impl Notice {
    pub(super) fn new(event: NotifyEvent, watched: &RunModel, text: &str, next: &str) -> Self {
        let state = &watched.view.state;
        let alarm = Alarm::of(watched, state.last_at).into_iter().next();
        let text = &match &alarm {
            Some(alarm) => format!("{} {text}", alarm.text),
            None => text.to_owned(),
        };
        // At a gate, the message's own command is the one that finishes it.
        let finish = alarm.and_then(|alarm| alarm.next);
        let next = match &finish {
            Some(finish) if event != NotifyEvent::Gate => finish,
            Some(_) | None => next,
        };
        Self {
            event,
            run: state.run.to_string(),
            workflow: state.workflow.clone(),
            cluster: state.cluster.clone().unwrap_or_default(),
            cluster_name: safe_line(&labels::name(state).unwrap_or_default()),
            reason: safe_line(labels::reason(state).unwrap_or_default()),
            gate: String::new(),
            text: safe_line(&local_time::local_times(&watched.hints.complete(text))),
            next: visible(&watched.hints.complete(next)),
            urgent: false,
            needed_by: None,
        }
    }

    pub(super) fn of_call(watched: &RunModel, call: &Call) -> Self {
        let Some((first, others)) = call.needs.split_first() else {
            let text = "the run no longer needs a person";
            let next = Adviser::of(watched).next(Suggestion::Status);
            return Self::new(call.event, watched, text, &next);
        };
        let mut notice = Self::new(call.event, watched, &first.text, &first.next);
        for other in others.iter().take(MOST_OTHERS) {
            let text = safe_line(&local_time::local_times(&other.text));
            notice.text.push_str(" | also: ");
            notice.text.push_str(&format::one_line(&text, LONGEST_OTHER));
        }
        if others.len() > MOST_OTHERS {
            notice.text = format!("{} | and {} more", notice.text, others.len() - MOST_OTHERS);
        }
        let needed_by = call.needs.iter().filter_map(RunNeed::needed_by).min();
        Self {
            gate: first.gate.clone().unwrap_or_default(),
            urgent: call.is_urgent,
            needed_by: needed_by.map(format::rfc3339),
            ..notice
        }
    }

    /// One that concerns all runs.
    pub(super) fn of_journal(event: NotifyEvent, text: &str, next: &str) -> Self {
        Self {
            event,
            run: String::new(),
            workflow: String::new(),
            cluster: String::new(),
            cluster_name: String::new(),
            reason: String::new(),
            gate: String::new(),
            text: safe_line(text),
            next: visible(next),
            urgent: event == NotifyEvent::JournalAway,
            needed_by: None,
        }
    }

    pub(super) fn short_run(&self) -> &str {
        let start = self.run.len().saturating_sub(8);
        self.run.get(start..).unwrap_or(&self.run)
    }

    pub(super) fn variables(&self) -> Vec<(&'static str, &str)> {
        vec![
            ("EVENT", self.event.as_str()),
            ("RUN", self.short_run()),
            ("WORKFLOW", &self.workflow),
            ("CLUSTER", &self.cluster),
            ("CLUSTER_NAME", &self.cluster_name),
            ("REASON", &self.reason),
            ("GATE", &self.gate),
            ("TEXT", &self.text),
            ("NEXT", &self.next),
            ("URGENT", if self.urgent { "true" } else { "false" }),
            ("NEEDED_BY", self.needed_by.as_deref().unwrap_or_default()),
        ]
    }
}

/// A notice of something that has happened, and its deduplication key, which starts with the run's id.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Announcement {
    pub(super) key: String,
    pub(super) notice: Notice,
}

/// One short line without secrets: notifications may reach people who can't read the journal.
pub(super) fn safe_line(text: &str) -> String {
    // Redact first: a secret that is cut in half is no longer recognised.
    visible(&format::one_line(&scrub(text), LONGEST_TEXT))
}

pub(super) fn explain_command(state: &OpenRun) -> String {
    Adviser::of_own(state).next(Suggestion::Explain)
}

pub(super) fn ended(watched: &RunModel) -> Option<Announcement> {
    let state = &watched.view.state;
    let end = state.ended.as_ref()?;
    let took = format::duration(state.last_at.since(state.started_at));
    let (why, next) = match end {
        RunEnd::Completed(output) if watched.watch.stage.is_some() => (
            format!(": {}", result::result(output).unwrap_or_default()),
            Adviser::of(watched).next(Suggestion::NodeHistory),
        ),
        // The run may have ended before the message about it was sent.
        RunEnd::Completed(_) => {
            let mut lines = Vec::from_iter(watched.worse.now.summary());
            lines.extend(result::interference(state));
            if lines.is_empty() {
                (String::new(), String::new())
            } else {
                (format!("; {}", lines.join("; ")), explain_command(state))
            }
        }
        RunEnd::Cancelled(error) => (
            after_cancelled(error).replacen('\n', ".\n", 1),
            Adviser::of(watched).next(Suggestion::History),
        ),
        RunEnd::Failed(error) => {
            (format!(": {error}"), Adviser::of(watched).next(Suggestion::History))
        }
    };
    let text = format!("{} {} after {took}{why}", state.workflow, RunStatus::of(state));
    let has_failed = matches!(end, RunEnd::Failed(_));
    Some(Announcement {
        key: format!("{}/ended", state.run),
        notice: Notice {
            urgent: has_failed || watched.need_at(state.last_at).is_some(),
            ..Notice::new(NotifyEvent::Ended, watched, &text, &next)
        },
    })
}
