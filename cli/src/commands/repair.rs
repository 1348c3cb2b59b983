//! `windlass repair`

use serde_json::json;
use windlass_engine::journal::{Examined, Loss, Repaired, RunLoss, examine};
use windlass_history::report::format::{self, PushLine as _};
use windlass_runner::{Failure, FailureCause, FailureClass, current_user};

use crate::app::App;
use crate::commands::verify;
use crate::exit::{Exit, Outcome};
use crate::output::ui::Format;

/// Salvage the valid part of a damaged journal and set the rest aside. Asks before it changes
/// anything.
///
/// Runs that lost events, or may have, are paused, because their last changes to the cluster are
/// unknown. A backup is rarely better: it takes every run back to its time.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Skip the confirmation
    #[arg(long)]
    yes: bool,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    app.runner.require_folder(
        "`windlass repair`",
        "`windlass verify` names damaged runs, and `windlass journal set-aside RUN` ends one",
    )?;
    let dir = app.journal()?;
    let clock = app.clock();
    let repair = match examine(&dir, clock.now())? {
        Examined::Damaged(repair) => repair,
        Examined::Sound(report) => {
            if app.ui.format != Format::Table {
                app.ui
                    .value(&json!({"damage": null, "kept": report.records, "repaired": false}))?;
            }
            let records =
                format::count(usize::try_from(report.records).unwrap_or(usize::MAX), "record");
            app.ui.info(&format!("nothing to repair: {records}, all valid"));
            return Ok(Exit::Done);
        }
    };
    let loss = repair.loss().clone();
    if app.ui.format == Format::Table {
        app.ui.data(&describe(&loss))?;
    }
    if !args.yes && !app.ui.asks {
        print_object(app, &loss, None)?;
        return Err(Failure::new(
            FailureClass::NeedsPerson,
            "a repair loses the events listed above; nothing was changed",
            "`windlass repair --yes`; a backup helps only if it is newer than the damaged record",
        )
        .because(FailureCause::LogDamaged));
    }
    if !args.yes && !confirm(app).await {
        print_object(app, &loss, None)?;
        app.ui.info("nothing was changed");
        return Ok(Exit::NeedsPerson);
    }
    let repaired = repair.apply(&current_user(), clock.now())?;
    print_object(app, &loss, Some(&repaired))?;
    app.ui.info(&format!(
        "repaired: the journal ends after record {}; the files from {} on were moved to {}",
        loss.kept,
        loss.damage.segment,
        repaired.moved_to.display()
    ));
    for run in &repaired.paused {
        app.ui.info(&format!(
            "run {run:#} is paused: check the cluster against `windlass explain {run:#}`, then \
             `windlass unpause {run:#}`"
        ));
    }
    Ok(Exit::Done)
}

async fn confirm(app: &App) -> bool {
    if let Some(advice) = app.runner.replica_advice() {
        app.ui.prose(&advice);
    }
    app.ui.confirm("Repair the journal and lose this? [y/N]").await
}

/// Describes the loss for review before the repair.
fn describe(loss: &Loss) -> String {
    let Loss { damage, kept, readable, accounted, runs, .. } = loss;
    let mut text = format!("{}\n", verify::describe(damage));
    let readable = format::count(usize::try_from(*readable).unwrap_or(usize::MAX), "record");
    text.line(format!(
        "the {kept} records before it are valid and stay; everything from there on is removed, of \
         which {readable} can still be read"
    ));
    if damage.at_tail {
        text.line(verify::AT_TAIL);
    }
    if !accounted {
        text.line("more may be lost, so every open run may have lost events");
    }
    for lost in runs {
        text.line(format!("run {:#}  {}", lost.run, of_run(lost, *accounted)));
    }
    text
}

fn of_run(lost: &RunLoss, accounted: bool) -> String {
    let RunLoss { last_good, last_seen, ended, .. } = *lost;
    let keeps = if last_good == 0 {
        "is lost completely".to_owned()
    } else {
        format!("keeps its events up to {last_good}")
    };
    if last_seen == last_good {
        return format!("{keeps} and may have lost more");
    }
    let how = if ended {
        ", where it ended"
    } else if accounted {
        ""
    } else {
        " or more"
    };
    if last_good == 0 {
        format!("{keeps}: {last_seen} events{how}")
    } else {
        format!("{keeps}, loses those up to {last_seen}{how}")
    }
}

fn print_object(app: &App, loss: &Loss, repaired: Option<&Repaired>) -> Result<(), Failure> {
    if app.ui.format == Format::Table {
        return Ok(());
    }
    let run = |lost: &RunLoss| {
        json!({
            "run": lost.run,
            "last_good": lost.last_good,
            "last_seen": lost.last_seen,
            "ended": lost.ended,
        })
    };
    app.ui.value(&json!({
        "damage": verify::object(&loss.damage),
        "kept": loss.kept,
        "readable": loss.readable,
        "accounted": loss.accounted,
        "runs": loss.runs.iter().map(run).collect::<Vec<_>>(),
        "repaired": repaired.is_some(),
        "moved_to": repaired.map(|repaired| repaired.moved_to.display().to_string()),
        "paused": repaired.map_or(&[][..], |repaired| &repaired.paused),
    }))
}
