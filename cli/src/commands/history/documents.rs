//! `windlass history --plan` and `-o markdown`: a run's approved plan, and its page for a change
//! board.

use windlass_engine::{Record, RunId};
use windlass_history::report::change_page::{RecordedPlan, fleet_page, page_of_run};
use windlass_history::report::fleet_audit::{ClusterRun, fleet_history};
use windlass_history::report::plan_text::Layout;
use windlass_history::report::redact::RunRedactor;
use windlass_history::report::{fleet_plan, plan};
use windlass_history::run::note::Note;
use windlass_runner::{Failure, FailureClass};

use crate::app::App;
use crate::output::ui::Format;

/// Notes that can't be read must not keep anyone from the history.
pub(super) fn notes_after_end(app: &App, run: RunId) -> Vec<Note> {
    app.runner.notes_after_end(run).unwrap_or_else(|failure| {
        // An exported file needs no journal.
        if !matches!(failure.kind, FailureClass::NotFound | FailureClass::Usage) {
            let cause = failure.message;
            app.ui.notice(&format!("warning: later notes are not shown: {cause}"));
        }
        Vec::new()
    })
}

/// Prints the page of a run, and of each of a fleet's `clusters`. With `only_plan`, it prints what
/// was approved, in any format.
pub(super) fn print(
    app: &App,
    mut records: Vec<Record>,
    clusters: Vec<ClusterRun>,
    only_plan: bool,
) -> Result<(), Failure> {
    RunRedactor::default().history(&mut records);
    if app.ui.format != Format::Table {
        return match (RecordedPlan::of(&records), fleet_history(&records)) {
            (Some(own), _) => app.ui.value(&plan::object(&own.plan).map_err(|_| no_plan())?),
            (None, Some(fleet)) => app.ui.value(&fleet_plan::object(&fleet.progress.input)),
            (None, None) => Err(no_plan()),
        };
    }
    let text_of = |records: &[Record]| {
        if !app.global.is_markdown()
            && let Some(recorded) = RecordedPlan::of(records)
        {
            return Some(recorded.text(Layout {
                width: app.ui.out_width(),
                in_full: app.ui.verbose(),
                ..Layout::default()
            }));
        }
        let run = records.first()?.run;
        let notes = (!only_plan).then(|| notes_after_end(app, run));
        page_of_run(records, notes.as_deref()).or_else(|| fleet_page(records, notes.as_deref()))
    };
    app.ui.data(&text_of(&records).ok_or_else(no_plan)?)?;
    for mut cluster in clusters {
        RunRedactor::default().history(&mut cluster.records);
        match text_of(&cluster.records) {
            Some(text) => app.ui.data(&format!("\n{text}"))?,
            None => app.ui.notice(&format!(
                "warning: the plan of run {:#} on cluster {} is not at hand",
                cluster.run, cluster.label
            )),
        }
    }
    Ok(())
}

fn no_plan() -> Failure {
    Failure::usage(
        "this run has recorded no plan",
        "`windlass history` without --plan and -o markdown shows what happened",
    )
}
