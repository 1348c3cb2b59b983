//! `windlass check`

use windlass_engine::{OpenRun, Record};
use windlass_history::report::format;
use windlass_runner::{Failure, FailureClass, offline_registry};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::output::ui::Format;
use crate::render::check::{ReplayCheck, table};

/// Check whether this version of windlass can continue the open runs. Changes nothing, takes no
/// lock.
///
/// Run it with the new version before an upgrade. Ends with code 3 if a run could not continue.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a part of it, or its cluster's or fleet's name [default: all open runs]
    run: Option<String>,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let journal = app.runs().await?;
    let only = args.run.as_ref().map(|run| journal.resolve(run)).transpose()?;
    let registry = offline_registry();
    let read = journal.named_runs();
    let wanted = |run: &OpenRun| only.map_or(run.ended.is_none(), |only| only == run.run);
    let mut verdicts = Vec::new();
    for run in read.runs.iter().filter(|run| wanted(run)) {
        // Records after corruption cannot be checked; the corruption is reported at the end.
        let mut history: Vec<Record> = journal.records_of(run.run).map_while(Result::ok).collect();
        history.retain(|record| !windlass_history::run::recorded::is_imposed_end(&record.event));
        verdicts.extend(ReplayCheck::of(run, history, &registry));
        if run.ended.is_none() {
            app.runner.check_rights(run).await?;
        }
    }
    match app.ui.format {
        Format::Table if verdicts.is_empty() => {}
        Format::Table => app.ui.data(&table(&verdicts, app.ui.out_width()))?,
        Format::Json | Format::Yaml => app.ui.value(&verdicts)?,
    }
    match read.damage {
        Some(damage) => Err(damage.into()),
        None => conclude(app, &verdicts, &journal.on_context()),
    }
}

fn conclude(app: &App, verdicts: &[ReplayCheck], on_context: &str) -> Outcome {
    if verdicts.is_empty() {
        app.ui.info(&match on_context {
            "" => "no open runs: safe to upgrade windlass".to_owned(),
            _ => format!("no open runs{on_context}"),
        });
        return Ok(Exit::Done);
    }
    let runs = format::count(verdicts.len(), "run") + on_context;
    let bad: Vec<&ReplayCheck> = verdicts.iter().filter(|verdict| !verdict.is_good()).collect();
    let build = env!("CARGO_PKG_VERSION");
    let Some(first) = bad.first() else {
        app.ui.info(&format!(
            "{runs} checked: this version of windlass ({build}) can continue all of them"
        ));
        return Ok(Exit::Done);
    };
    let failure = Failure::new(
        FailureClass::NeedsPerson,
        format!(
            "{} of {runs} can't continue with this version of windlass ({build}); nothing was \
             changed",
            bad.len()
        ),
        format!(
            "finish it with the version that recorded it (`windlass resume {run:#}`), then \
             upgrade; without that version, `windlass cancel {run:#} --abandon --reason '…'` ends \
             it, and reverts nothing",
            run = first.run
        ),
    );
    Err(failure)
}
