//! `windlass preflight`

use windlass_activities::preflight::{Check, PreflightReport, why_firm};
use windlass_runner::report::format;
use windlass_runner::{Failure, FailureClass};

use crate::app::App;
use crate::args::dump::DumpArgs;
use crate::args::inherit::InheritArgs;
use crate::exit::{Exit, Outcome};
use crate::output::progress::ReadProgress;
use crate::output::ui::Format;
use crate::procedure::Procedure;
use crate::render;

/// Check whether a workflow can start on this cluster, and predict how each node drains. Changes
/// nothing; exits with code 1 if a check fails.
#[derive(clap::Args)]
#[command(
    subcommand_value_name = "WORKFLOW",
    subcommand_help_heading = "Workflows",
    disable_help_subcommand = true
)]
pub(crate) struct Args {
    #[command(subcommand)]
    workflow: Procedure,
    #[command(flatten)]
    dump: DumpArgs,
    #[command(flatten)]
    inherit: InheritArgs,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let (planner, open) = args.dump.planner(app, &args.workflow).await?;
    let (input, inherited) = args.inherit.input(app, &planner, &args.workflow).await?;
    if let Some(inherited) = inherited {
        app.ui.info(&format!("inherits the {inherited}"));
    }
    let reading = ReadProgress::of(planner.cluster(), &app.ui);
    let mut report = planner.preflight(input).await?;
    drop(reading);
    if let Some(open) = &open {
        open.annotate_checks(&mut report);
    }
    match app.ui.format {
        Format::Table => app
            .ui
            .data(&app.ui.hints.complete(&render::preflight::text(
                &report,
                app.ui.out_width(),
                app.ui.verbose(),
            )))?,
        Format::Json | Format::Yaml => app.ui.value(&report)?,
    }
    blocked(&report).map_or(Ok(Exit::Done), Err)
}

/// The failed checks, by the names that `--accept-check` takes.
fn blocked(report: &PreflightReport) -> Option<Failure> {
    let ids: Vec<&str> = report.blockers().map(|check| check.id.as_str()).collect();
    let message = format!(
        "{} failed: {}",
        format::count(ids.len(), "check"),
        ids.join(", ")
    );
    let can_be_accepted =
        |check: &Check| why_firm(&check.id).is_none() && !check.has_firm_finding();
    let next = if report.blockers().any(can_be_accepted) {
        "follow the advice under each, then run preflight again (--accept-check CHECK --reason \
         TEXT accepts one)"
    } else {
        "follow the advice under each, then run preflight again"
    };
    (!ids.is_empty()).then(|| Failure::new(FailureClass::Failed, message, next))
}
