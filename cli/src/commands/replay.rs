//! `windlass replay`

use std::path::PathBuf;

use serde_json::{Value, json};
use windlass_engine::archive::Archive;
use windlass_engine::view::{RunView, StepView};
use windlass_engine::{Event, Mismatch, Step, replay};
use windlass_history::report::format::{self, PushLine as _};
use windlass_history::run::recorded::is_imposed_end;
use windlass_rehearsal::bug_report::BugReport;
use windlass_runner::{Failure, FailureClass, offline_registry};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::files::archive_file;
use crate::output::ui::Format;

/// Replay an exported history with this version of windlass, to see whether its workflow still
/// matches and what comes next.
///
/// Needs neither a journal nor a cluster, and changes nothing.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// A file that `windlass export` or `windlass bug-report` has written
    file: PathBuf,
}

pub(crate) fn run(app: &App, args: &Args) -> Outcome {
    let (archive, mut records) = match BugReport::read(&args.file)? {
        Some(report) => report.to_export()?,
        None => archive_file::read_all(&args.file)?,
    };
    let Some(view) = RunView::fold(&records) else {
        let message = format!("{}: event 1 does not start a run", args.file.display());
        return Err(Failure::new(
            FailureClass::Damaged,
            message,
            "export it again from its journal",
        ));
    };
    records.retain(|record| !is_imposed_end(&record.event));
    let outcome = replay(records, &offline_registry());
    let report = ReplayReport { archive: &archive, view: &view, outcome: &outcome };
    match app.ui.format {
        Format::Table => app.ui.data(&report.text())?,
        Format::Json | Format::Yaml => app.ui.value(&report.object())?,
    }
    match &outcome {
        Ok(_) => Ok(Exit::Done),
        Err(_) => Err(deviates(&args.file.display().to_string(), &archive, &view)),
    }
}

/// Explains to the user what the mismatch means. The mismatch itself is data output.
fn deviates(name: &str, archive: &Archive, view: &RunView) -> Failure {
    let perhaps = match archive.redacted.len() {
        0 => String::new(),
        some => format!(
            "; this may be because {} redacted",
            if some == 1 { "1 event is".to_owned() } else { format!("{some} events are") }
        ),
    };
    // The archive's own build is the one that exported it, which may never have replayed the run.
    let build = view.resumes.last().map_or(&view.build, |last| &last.build);
    let next = format!(
        "continue such runs with the version that recorded them (windlass {build}), or fix the workflow"
    );
    Failure::new(
        FailureClass::NeedsPerson,
        format!("{name} can't be replayed with this version of windlass{perhaps}"),
        next,
    )
}

struct ReplayReport<'a> {
    archive: &'a Archive,
    view: &'a RunView,
    outcome: &'a Result<Step, Mismatch>,
}

impl ReplayReport<'_> {
    fn text(&self) -> String {
        let state = &self.view.state;
        let events = usize::try_from(self.archive.events).unwrap_or(usize::MAX);
        let mut text = String::new();
        let count = format::count(events, "event");
        text.line(format!(
            "run {:#} ({}, revision {}), {count}",
            state.run, state.workflow, state.revision
        ));
        let step = match self.outcome {
            Ok(step) => step,
            Err(mismatch) => {
                text.line("does not replay:");
                text.line(&mismatch.message);
                return text;
            }
        };
        text.line(format!("replays; state afterwards: {}", self.view.status()));
        for open in self.view.current() {
            text.line(format!("  open   {}", describe(open)));
        }
        for event in &step.asked {
            text.line(format!("  next   {}", asked(event)));
        }
        if let Some(end) = self.end(step) {
            text.line(format!("  next   {end}"));
        }
        text
    }

    fn object(&self) -> Value {
        let state = &self.view.state;
        let (verdict, message) = match self.outcome {
            Ok(_) => ("replays", None),
            Err(mismatch) => ("deviates", Some(&mismatch.message)),
        };
        let step = self.outcome.as_ref().ok();
        let asked: Vec<&Event> = step.map_or_default(|step| step.asked.iter().collect());
        json!({
            "run": state.run.to_string(),
            "workflow": state.workflow,
            "revision": state.revision,
            "build": self.archive.build,
            "events": self.archive.events,
            "redacted": self.archive.redacted,
            "verdict": verdict,
            "message": message,
            "state": self.view.status().to_string(),
            "open": self.view.current().map(|open| json!({"number": open.command.0, "step": open.summary})).collect::<Vec<_>>(),
            "next": asked,
            "ends": step.and_then(|step| self.end(step)),
        })
    }

    /// How the run would end now, if the history does not have its end yet.
    fn end(&self, step: &Step) -> Option<String> {
        let end = step.ended.as_ref().filter(|_| !self.archive.ended)?;
        Some(match end {
            Ok(_) => "the run completes".to_owned(),
            Err(error) => format!("the run ends: {error}"),
        })
    }
}

fn describe(step: &StepView) -> String {
    format!("{} {}", step.command, step.summary)
}

/// One-line summary of the command the code would issue.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others need no more than their names")]
fn asked(event: &Event) -> String {
    match event {
        Event::ActivityScheduled { activity, summary, site, .. } => {
            format!("activity {activity} ({summary}) at {site}")
        }
        Event::TimerStarted { due_at, site, .. } => {
            format!("timer until {} at {site}", format::rfc3339(*due_at))
        }
        Event::SignalAwaited { signal, site, .. } => format!("signal {signal} at {site}"),
        Event::GateOpened { gate, site, .. } => format!("gate {gate} at {site}"),
        Event::ChangeHeld { key, .. } => format!("temporary change {key}"),
        Event::ChangeGivenBack { key, .. } => format!("revert {key}"),
        Event::PatchMarked { patch, .. } => format!("patch marker {patch}"),
        Event::CommandCancelled { target, .. } => format!("stop {target}"),
        other => format!("{other:?}"),
    }
}
