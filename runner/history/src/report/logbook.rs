//! A history as a readable log, one line per event.

mod evidence;
mod filter;
mod fleet;
mod observed;
mod plan;
mod recheck;
mod signal;
mod suspension;
mod worse;

pub(crate) use filter::ended_step;
pub use filter::{LogFilter, step_of};
pub use suspension::{park_reason, suspension_reason};

use std::collections::HashMap;
use std::time::Duration;

use console::Style;
use serde::Deserialize;
use windlass_activities::alerts::AlertNote;
use windlass_activities::hooks::is_hook_activity;
use windlass_activities::openshift::recheck::RECHECK_SIGNAL;
use windlass_activities::overtaken::wrote_nothing;
use windlass_activities::preflight::AcceptedCheck;
use windlass_activities::update::watch::Warning;
use windlass_engine::{
    ActivityError, CommandId, Effect, Event, Json, Observation, OutcomeVerdict, PendingRevert,
    Record, Timestamp,
};
use windlass_workflows::recorded::REJECTED_GATE;
use windlass_workflows::recorded::{is_deadline_timer, is_freeze_timer, is_login_timer};
use windlass_workflows::{HOOK_SIGNAL, Override, WINDOW_SIGNAL, is_request};

use self::evidence::{findings_of, held_up};
use crate::local_time;
use crate::report::backups::{BackupKind, IsMissing};
use crate::report::change;
use crate::run::recheck::RecheckLog;
use crate::run::recorded::{after_cancelled, author, gate_title, is_about_findings};
use crate::run::worse::WorseLog;

use crate::report::cause::was_not_started;
use crate::report::cluster_history::finished_unseen;
use crate::report::consent::PlanConsent;
use crate::report::format;
use crate::report::hints::Hints;
use crate::report::identity::Identity;
use crate::report::printable::{Printable, TextStyle};
use crate::report::replica;
use crate::report::result::result;
use crate::report::rows::activities::is_quiet;
use crate::report::wrap::wrap;

/// These begin the two lines of a step. A history with one line a step leaves them out.
pub(crate) const STARTED: &str = "started: ";
pub(crate) const DONE: &str = "done: ";

/// Turns records into lines, in order. Tracks only open steps.
pub struct Logbook {
    is_coloured: bool,
    /// Terminal width to the right of the timestamps.
    room: usize,
    began: Option<Timestamp>,
    day: Option<String>,
    open: HashMap<u32, OpenLogStep>,
    /// Whether to include developer details.
    detailed: bool,
    /// Whether the run is new and no worker has picked it up yet.
    fresh: bool,
    hints: Hints,
    is_missing: IsMissing,
    cluster_name: Option<String>,
    consent: PlanConsent,
    /// Those of a watch that are in force.
    warnings: Vec<Warning>,
    rechecks: RecheckLog,
    worse: WorseLog,
}

struct OpenLogStep {
    /// Empty unless it is an activity.
    activity: String,
    summary: String,
    since: Timestamp,
    /// Its success is not logged.
    quiet: bool,
    /// With its input.
    backup: Option<(BackupKind, Json)>,
}

/// What a history says about an event, or about the step that the event begins.
pub struct HistoryLine<'a> {
    pub record: &'a Record,
    /// When what it tells of ended; `None` for a step that has not.
    pub until: Option<Timestamp>,
    pub tone: Tone,
    /// The text is unescaped, and lacks the time.
    pub text: String,
}

/// A line as a terminal shows it.
pub struct LogEntry {
    /// The day and its zone.
    day: String,
    text: Printable,
}

/// How a line of the log is set off.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Tone {
    Plain,
    Dim,
    Good,
    Bad,
    Person,
}

/// The column where the message starts, after time and elapsed time.
const INDENT: usize = 22;

/// Whether a workflow or an activity wrote the event's text, and no person.
const fn may_advise(event: &Event) -> bool {
    matches!(
        event,
        Event::ActivityFailed { .. }
            | Event::ActivityRetryScheduled { .. }
            | Event::ChangeHeld { .. }
            | Event::GateOpened { .. }
            | Event::RunCancelled { .. }
            | Event::RunFailed { .. }
            | Event::RunParked { .. }
            | Event::SignalAwaited { .. }
    )
}

impl Logbook {
    /// An empty logbook without colours.
    pub fn plain() -> Self {
        Self::new(TextStyle::default())
    }

    pub fn new(text: TextStyle) -> Self {
        Self {
            is_coloured: text.coloured,
            room: text.width.map_or(usize::MAX, |width| width.saturating_sub(INDENT).max(30)),
            began: None,
            day: None,
            open: HashMap::new(),
            detailed: false,
            fresh: true,
            hints: Hints::default(),
            is_missing: |_| false,
            cluster_name: None,
            consent: PlanConsent::default(),
            warnings: Vec::new(),
            rechecks: RecheckLog::default(),
            worse: WorseLog::default(),
        }
    }

    #[must_use]
    pub fn detailed(mut self, detailed: bool) -> Self {
        self.detailed = detailed;
        self
    }

    #[must_use]
    pub fn with_hints(self, hints: Hints) -> Self {
        Self { hints, ..self }
    }

    /// Lets the line of a backup say if this machine lacks its file.
    #[must_use]
    pub fn with_files(self, is_missing: IsMissing) -> Self {
        Self { is_missing, ..self }
    }

    /// The first event has only the cluster's id.
    #[must_use]
    pub fn on_cluster(mut self, name: Option<String>) -> Self {
        self.cluster_name = name;
        self
    }

    /// A record's newline-terminated lines, with a date line on each new day. Empty for hidden
    /// records.
    pub fn lines(&mut self, record: &Record) -> String {
        let Some(line) = self.line(record) else {
            return String::new();
        };
        let entry = self.lay_out(record.at, line.tone, &line.text);
        self.dated(entry).to_string()
    }

    /// Formats an entry, with the date if the day changed.
    pub fn dated(&mut self, LogEntry { day, text }: LogEntry) -> Printable {
        if self.day.as_ref() == Some(&day) {
            return text;
        }
        let heading = Printable::default()
            .styled(&format!("── {day} ──"), &self.style(Tone::Dim))
            .plain("\n")
            .then(&text);
        self.day = Some(day);
        heading
    }

    /// What a record says, with complete commands where it advises any; `None` for a hidden record.
    pub fn line<'a>(&mut self, record: &'a Record) -> Option<HistoryLine<'a>> {
        self.began.get_or_insert(record.at);
        let (tone, mut text) = self.describe(record)?;
        if may_advise(&record.event) {
            text = self.hints.complete(&text);
        }
        Some(HistoryLine { record, until: Some(record.at), tone, text })
    }

    fn style(&self, tone: Tone) -> Style {
        let style = Style::new().force_styling(self.is_coloured);
        match tone {
            Tone::Plain => style,
            Tone::Dim => style.dim(),
            Tone::Good => style.green(),
            Tone::Bad => style.red(),
            Tone::Person => style.cyan(),
        }
    }

    /// Renders a text behind its time.
    pub fn lay_out(&self, at: Timestamp, tone: Tone, body: &str) -> LogEntry {
        let body = wrap(&local_time::local_times(body), self.room, 2);
        let mut body = body.iter().map(String::as_str);
        let first = body.next().unwrap_or_default();
        let elapsed = format::elapsed(at.since(self.began.unwrap_or(at)));
        let margin = format!("{}  {elapsed:>10}", local_time::clock(at));
        let mut text = Printable::default()
            .styled(&margin, &self.style(Tone::Dim))
            .plain("  ")
            .styled(first, &self.style(tone))
            .plain("\n");
        for more in body {
            text = text.plain(&format!("{:INDENT$}{}\n", "", more.trim_end()));
        }
        LogEntry { day: format!("{} {}", local_time::day(at), local_time::zone(at)), text }
    }

    fn describe(&mut self, record: &Record) -> Option<(Tone, String)> {
        if let Some(AlertNote(note)) = AlertNote::of(&record.event) {
            return Some((Tone::Plain, format!("alerts: {}", note.replace('\n', " "))));
        }
        if let Some(identity) = Identity::of(&record.event) {
            let line = format!("{} is {}", author(&record.event)?, identity.describe());
            return self.detailed.then_some((Tone::Dim, line));
        }
        if record.event.is_observation() {
            return self.observed(&Observation::of(&record.event)?);
        }
        if let Some(news) = self.worse.apply(record)
            && (!news.is_empty() || matches!(record.event, Event::SignalReceived { .. }))
        {
            return self.worse_line(record, news);
        }
        if self.rechecks.apply(record) {
            return self.recheck_line(record);
        }
        let about_plan = self.about_plan(record);
        if about_plan.is_some() && !matches!(record.event, Event::RunStarted { .. }) {
            return about_plan.map(|line| (Tone::Person, line));
        }
        Some(match &record.event {
            Event::RunStarted { workflow, revision, build, cluster, input, .. } => {
                let by = record.event.starter()?;
                let cluster = on_cluster(self.cluster_name.as_deref().or(cluster.as_deref()));
                let accepted = accepted_checks(input) + &fleet::left_out_at(record);
                let plan = about_plan.map_or_default(|line| format!("\n{line}"));
                let version = self.detail(|| format!(" (revision {revision}, windlass {build})"));
                (Tone::Person, format!("{by} started {workflow}{cluster}{version}{accepted}{plan}"))
            }
            Event::RunResumed { incarnation, build, host, pid, epoch } => {
                let epoch = epoch.map_or_default(|epoch| format!(", lease epoch {epoch}"));
                let worker =
                    self.detail(|| format!(" (runner {incarnation}, windlass {build}{epoch})"));
                let what = if std::mem::take(&mut self.fresh) { "running" } else { "resumed" };
                (Tone::Dim, format!("{what} on {host}, pid {pid}{worker}"))
            }
            Event::RunAdopted { from, host, by, reason } => (
                Tone::Person,
                format!(
                    "{by} adopted the run on {host}, from {}{}",
                    replica::origin(from),
                    because(reason.as_ref())
                ),
            ),
            Event::RunParked { why } => {
                let reason = park_reason(why);
                let text = match why.command() {
                    Some(step) => format!("{step} parked: {reason}"),
                    None => format!("parked (see `windlass explain {:#}`): {reason}", record.run),
                };
                (Tone::Bad, text)
            }
            Event::RunPaused { by, reason } => {
                (Tone::Person, format!("{by} paused the run: {reason}"))
            }
            Event::RunUnpaused { by, reason } => {
                (Tone::Person, format!("{by} unpaused the run{}", because(reason.as_ref())))
            }
            Event::RunUnparked { by, reason } => {
                (Tone::Person, format!("{by} resumed the parked run{}", because(reason.as_ref())))
            }
            Event::RunCompleted { output } => {
                (Tone::Good, format!("completed{}", because(result(output).as_ref())))
            }
            Event::RunFailed { error } => (Tone::Bad, format!("failed: {error}")),
            Event::RunCancelled { error } => {
                (Tone::Bad, format!("cancelled{}", after_cancelled(error)))
            }
            Event::ActivityScheduled {
                command, activity, class, input, summary, approval, ..
            } => {
                self.fresh = false;
                let summary = self.opened(*command, summary, record.at);
                let open = self.open.get_mut(&command.0)?;
                open.activity.clone_from(activity);
                open.backup = BackupKind::of(activity).map(|kind| (kind, input.clone()));
                if is_quiet(activity) {
                    self.suppress(*command)?;
                }
                let effect = effect_label(*class, approval.as_deref());
                (Tone::Plain, format!("{STARTED}{summary}{effect}"))
            }
            Event::ActivityStarted { command, attempt } => {
                (Tone::Plain, format!("attempt {attempt}: {}", self.summary(command.0)))
            }
            Event::ActivityCompleted { command, attempt, output, evidence } => {
                if let Some(line) = self.fleet_step(command.0, output, record.at) {
                    return Some(line);
                }
                let open = self.open.get(&command.0);
                let since = open.map_or(record.at, |open| open.since);
                let is_hook = open.is_some_and(|open| is_hook_activity(&open.activity));
                let backup = open.and_then(|open| open.backup.as_ref());
                let backup =
                    backup.and_then(|(kind, input)| kind.read(input, output, self.is_missing));
                let finished_at = finished_unseen(output, since, record.at);
                let (summary, took) =
                    self.close_succeeded(command.0, finished_at.unwrap_or(record.at))?;
                let late = finished_at.map(|at| {
                    let later = format::duration(record.at.since(at));
                    format!("\nthe cluster finished at {at}; windlass saw it {later} later")
                });
                let late = late.unwrap_or_default();
                let attempts =
                    if *attempt > 1 { format!(", attempt {attempt}") } else { String::new() };
                let found = findings_of(is_hook, output, evidence.as_deref());
                let mut remarks = held_up(output);
                if wrote_nothing(&output.to_value()) {
                    remarks.push("it was so already; this attempt wrote nothing".to_owned());
                }
                remarks.extend(backup.into_iter().flat_map(|backup| backup.lines));
                let remarks = remarks.iter().flat_map(|line| ["\n", line]).collect::<String>();
                (Tone::Good, format!("{DONE}{summary} ({took}{attempts}){found}{late}{remarks}"))
            }
            Event::ActivityRetryScheduled { command, attempt, error, due_at } => {
                let wait = format::duration(due_at.since(record.at));
                let due = local_time::moment_near(*due_at, record.at);
                let summary = self.summary(command.0);
                let what = if error.code == ActivityError::AWAITS_LOGIN {
                    format!("waiting for a new login: {summary}: {}", error.message)
                } else if error.code == ActivityError::POSTPONED {
                    format!("not started yet: {summary}: {}", error.message)
                } else {
                    format!("attempt {attempt} failed: {summary}: {error}")
                };
                (Tone::Bad, format!("{what}\nnext attempt at {due} (in {wait})"))
            }
            Event::ActivityFailed { command, error, .. } if was_not_started(error) => {
                let (summary, _) = self.close(command.0, record.at);
                (Tone::Plain, format!("not started: {summary}: {}", error.message))
            }
            Event::ActivityFailed { command, attempt, error } => {
                let (summary, took) = self.close(command.0, record.at);
                (
                    Tone::Bad,
                    format!("failed permanently: {summary} ({took}, attempt {attempt}): {error}"),
                )
            }
            Event::ActivityInDoubt { command, attempt, reason } => (
                Tone::Bad,
                format!(
                    "outcome unknown: {}, attempt {attempt}: {reason}",
                    self.summary(command.0)
                ),
            ),
            Event::ActivityProbed { command, verdict, evidence, .. } => {
                let verdict = match verdict {
                    OutcomeVerdict::DidNotHappen => "it did not take effect",
                    OutcomeVerdict::CannotTell => "its outcome is still unknown",
                };
                let summary = self.summary(command.0);
                let text = format!("checked {summary}: {verdict} ({evidence})");
                (Tone::Plain, text)
            }
            Event::RetryRequested { command, by, reason } => {
                let summary = self.summary(command.0);
                (Tone::Person, format!("{by} retried {summary}: {reason}"))
            }
            Event::StepSkipped { command, by, reason, .. } => {
                let (summary, took) = self.close(command.0, record.at);
                let text = format!("{by} skipped {summary} ({took}): {reason}");
                (Tone::Person, format!("{text}\nmarked as done without running it"))
            }
            Event::StepMarkedDone { command, by, reason, evidence, .. } => {
                let (summary, took) = self.close(command.0, record.at);
                let text = format!("{by} marked {summary} as done ({took}): {reason}");
                (Tone::Person, format!("{text}\nevidence: {evidence}"))
            }
            Event::TimeoutChanged { command, seconds, by, reason } => {
                let limit = format::duration(Duration::from_secs(*seconds));
                let summary = self.summary(command.0);
                (Tone::Person, format!("{by} set the timeout of {summary} to {limit}: {reason}"))
            }
            Event::NoteAdded { by, text } => (Tone::Person, format!("{by} noted: {text}")),
            // These timers may only be due for renewal. The reason says when a freeze ends.
            Event::TimerStarted { command, why: Some(why), .. }
                if is_freeze_timer(why) || is_login_timer(&format!("wait for {why}")) =>
            {
                let summary = self.opened(*command, &format!("wait for {why}"), record.at);
                (Tone::Plain, summary)
            }
            Event::TimerStarted { command, due_at, why, .. } => {
                let what = why.as_ref().map_or_default(|why| format!(" for {why}"));
                let until =
                    format!("wait{what} until {}", local_time::moment_near(*due_at, record.at));
                let summary = self.opened(*command, &until, record.at);
                // The deadline watch sleeps in the background; a gate opens when a deadline is
                // near.
                if why.as_deref().is_some_and(is_deadline_timer) {
                    self.suppress(*command)?;
                }
                (Tone::Plain, format!("{summary} ({})", format::duration(due_at.since(record.at))))
            }
            Event::TimerFired { command } => {
                let (summary, took) = self.close_succeeded(command.0, record.at)?;
                (Tone::Plain, format!("{DONE}{summary} ({took})"))
            }
            Event::CommandCancelled { target, .. } => {
                let (summary, took) = self.close_succeeded(target.0, record.at)?;
                (Tone::Dim, format!("stopped: {summary} ({took})"))
            }
            Event::PatchMarked { patch, .. } if self.detailed => {
                (Tone::Dim, format!("workflow patch: {patch}"))
            }
            Event::PatchMarked { .. } => return None,
            Event::ChangeHeld { key, text, prior, .. } => {
                let held =
                    PendingRevert { text: text.clone(), prior: prior.clone(), since: record.at };
                let kind = if is_request(key) { "on record" } else { "temporary change" };
                let key = self.detail(|| format!(" [{key}]"));
                (Tone::Plain, format!("{kind}: {}{key}", change::describe(&held)))
            }
            // It may stay in the cluster, as a pause that is kept or is someone else's.
            Event::ChangeGivenBack { key, .. } => {
                (Tone::Plain, format!("no longer on record: {key}"))
            }
            Event::SignalAwaited { command, signal, .. } if signal == WINDOW_SIGNAL => {
                let summary = self.opened(
                    *command,
                    "waiting for the window (or `windlass resume --now`)",
                    record.at,
                );
                // The window's own timer reports the outcome.
                let _ = self.suppress(*command);
                (Tone::Plain, summary)
            }
            Event::SignalAwaited { command, signal, .. } => {
                let summary =
                    self.opened(*command, &format!("wait for signal {signal}"), record.at);
                if signal == HOOK_SIGNAL {
                    self.suppress(*command)?;
                }
                (Tone::Plain, summary)
            }
            Event::SignalReceived { signal, payload, by } if signal == WINDOW_SIGNAL => {
                let reason = payload.to::<Override>().ok().map(|word| word.reason);
                (
                    Tone::Person,
                    format!("{by} started the step outside its window{}", because(reason.as_ref())),
                )
            }
            Event::SignalReceived { signal, .. } if signal == RECHECK_SIGNAL => {
                let (_, line) = self.recheck_line(record).filter(|_| self.detailed)?;
                (Tone::Dim, line)
            }
            Event::SignalReceived { signal, payload, by } => {
                signal::signal_line(record, signal, payload, by)
            }
            Event::GateOpened { command, gate, text, .. } => {
                // The workflow may withdraw it.
                let title = gate_title(gate);
                self.opened(*command, &title, record.at);
                (Tone::Person, format!("{title}: {text}"))
            }
            Event::GateApproved { gate, by, reason, in_advance, seen, plan } => {
                let early = if *in_advance { " in advance" } else { "" };
                let bound = self.detail(|| bound_to(seen.as_deref(), plan.as_deref()));
                let did = if is_about_findings(gate) {
                    format!("approved gate {gate}, and so accepted the preflight's findings")
                } else {
                    format!("approved gate {gate}")
                };
                let reason = because(reason.as_ref());
                (Tone::Person, format!("{by} {did}{early}{bound}{reason}"))
            }
            Event::GateRejected { gate, by, reason } => {
                (Tone::Person, format!("{by}{REJECTED_GATE}{gate}{}", because(reason.as_ref())))
            }
            Event::CancelRequested { by, reason } => {
                (Tone::Person, format!("{by} cancelled the run{}", because(reason.as_ref())))
            }
        })
    }

    /// Tracks a started step, labelled from then on by number and summary.
    fn opened(&mut self, command: CommandId, summary: &str, since: Timestamp) -> String {
        let summary = format!("{command} {summary}");
        self.open.insert(
            command.0,
            OpenLogStep {
                activity: String::new(),
                summary: summary.clone(),
                since,
                quiet: false,
                backup: None,
            },
        );
        summary
    }

    /// Hides a step's success, and with `?` its start, except in detailed mode.
    fn suppress(&mut self, command: CommandId) -> Option<()> {
        if let Some(open) = self.open.get_mut(&command.0) {
            open.quiet = !self.detailed;
        }
        self.detailed.then_some(())
    }

    fn detail(&self, text: impl FnOnce() -> String) -> String {
        if self.detailed { text() } else { String::new() }
    }

    pub(crate) fn summary(&self, command: u32) -> &str {
        self.open.get(&command).map_or("(a step that has ended)", |open| &open.summary)
    }

    /// As [`close`](Self::close); `None` if that is not worth a line.
    fn close_succeeded(&mut self, command: u32, at: Timestamp) -> Option<(String, String)> {
        let quiet = self.open.get(&command).is_some_and(|open| open.quiet);
        let closed = self.close(command, at);
        (!quiet).then_some(closed)
    }

    fn close(&mut self, command: u32, at: Timestamp) -> (String, String) {
        match self.open.remove(&command) {
            Some(open) => (open.summary, format::duration(at.since(open.since))),
            None => {
                ("(a step that has ended)".to_owned(), format::duration(std::time::Duration::ZERO))
            }
        }
    }
}

pub(crate) fn because(reason: Option<&String>) -> String {
    reason.map_or_default(|why| format!(": {why}"))
}

fn on_cluster(cluster: Option<&str>) -> String {
    cluster.map_or_default(|id| format!(" on cluster {id}"))
}

fn accepted_checks(input: &Json) -> String {
    accepted_in(input)
        .into_iter()
        .map(|one| format!("\ncheck {} {one}", one.check))
        .collect::<Vec<_>>()
        .concat()
}

/// The checks that a run's input names as accepted.
fn accepted_in(input: &Json) -> Vec<AcceptedCheck> {
    let input = input.to_value();
    let places = ["/terms/accepted_checks", "/migration/accepted_checks", "/accepted_checks"];
    let recorded = places.into_iter().find_map(|place| input.pointer(place));
    recorded.and_then(|checks| Vec::deserialize(checks).ok()).unwrap_or_default()
}

fn effect_label(class: Effect, approval: Option<&str>) -> String {
    let approval = approval.map_or_default(|gate| format!(", approved at gate {gate}"));
    if class == Effect::Observe {
        String::new()
    } else {
        format!(" [{}{approval}]", format::effect(class))
    }
}

/// An approval's scope: ` (text 0123456789abcdef, plan …)`.
pub fn bound_to(seen: Option<&str>, plan: Option<&str>) -> String {
    let bound = [("text", seen), ("plan", plan)];
    let bound: Vec<String> = bound
        .iter()
        .filter_map(|(what, digest)| digest.map(|digest| format!("{what} {digest}")))
        .collect();
    if bound.is_empty() { String::new() } else { format!(" ({})", bound.join(", ")) }
}
