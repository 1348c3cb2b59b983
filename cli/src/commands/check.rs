//! `windlass check`

use windlass_engine::{OpenRun, Record};
use windlass_runner::{Failure, Kind, offline_registry};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::output::ui::Format;
use crate::output::words;
use crate::render::check::{Verdict, table};

/// Check whether this version of windlass can continue the open runs. Changes nothing, takes no lock.
///
/// Run it with the new version before an upgrade. Ends with code 3 if a run could not continue.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, or a unique prefix or suffix of it [default: all open runs]
    run: Option<String>,
}

pub(crate) fn run(app: &App, args: &Args) -> Outcome {
    let books = app.runner.view()?;
    let only = args.run.as_ref().map(|run| books.resolve(run)).transpose()?;
    let registry = offline_registry();
    let read = books.runs();
    let wanted = |run: &OpenRun| only.map_or(run.ended.is_none(), |only| only == run.run);
    let mut verdicts = Vec::new();
    for run in read.runs.iter().filter(|run| wanted(run)) {
        // What stands behind damage can't be judged; that there is some is said at the end.
        let history: Vec<Record> = books.records_of(run.run).map_while(Result::ok).collect();
        verdicts.extend(Verdict::of(history, &registry));
    }
    match app.ui.format {
        Format::Table if verdicts.is_empty() => {}
        Format::Table => app.ui.data(&table(&verdicts, app.ui.out_width()))?,
        Format::Json | Format::Yaml => app.ui.value(&verdicts)?,
    }
    match read.damage {
        Some(damage) => Err(damage.into()),
        None => conclude(app, &verdicts),
    }
}

fn conclude(app: &App, verdicts: &[Verdict]) -> Outcome {
    if verdicts.is_empty() {
        app.ui.talk("no open runs: safe to upgrade windlass");
        return Ok(Exit::Done);
    }
    let runs = words::count(verdicts.len(), "run");
    let bad: Vec<&Verdict> = verdicts.iter().filter(|verdict| !verdict.is_good()).collect();
    let build = env!("CARGO_PKG_VERSION");
    let Some(first) = bad.first() else {
        app.ui.talk(&format!("{runs} checked: this version of windlass ({build}) can continue all of them"));
        return Ok(Exit::Done);
    };
    let failure = Failure::new(
        Kind::NeedsPerson,
        format!("{} of {runs} can't continue with this version of windlass ({build}); nothing was changed", bad.len()),
        format!("finish it with the version that recorded it (`windlass resume {:#}`), then upgrade", first.run),
    );
    Err(failure)
}
