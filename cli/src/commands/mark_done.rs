//! `windlass mark-done`

use windlass_engine::Json;
use windlass_engine::control::Action;
use windlass_input::limits::HAND_WRITTEN;
use windlass_runner::Failure;

use crate::app::App;
use crate::args::target::RequestTarget;
use crate::exit::Outcome;
use crate::steer;

/// Record that a step was done by hand, with the evidence; the run continues with the next one.
#[derive(clap::Args)]
#[command(
    override_usage = "windlass mark-done [OPTIONS] [RUN] <STEP> --evidence <TEXT> --reason <TEXT>"
)]
pub(crate) struct Args {
    /// The run: its id, a part of it, or its cluster's or fleet's name; optional if one is open
    #[arg(value_name = "RUN")]
    run: String,
    /// The step: its number as `windlass status` shows it, or its activity if only one such step is
    /// open
    #[arg(value_name = "STEP")]
    step: Option<String>,
    /// How you know that the step is done
    #[arg(long, value_name = "TEXT")]
    evidence: String,
    /// Result of the step as JSON, if later steps need it
    #[arg(long, value_name = "JSON")]
    result: Option<String>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let output = args.result.as_deref().map(json).transpose()?;
    let (run, step) = RequestTarget::step(&app.runs().await?, &args.run, args.step.as_deref())?;
    let done = format!("step {step} marked as done");
    let what = Action::MarkDone { step, evidence: args.evidence, output };
    steer::send(app, run, Some(args.reason), what, &done).await
}

fn json(text: &str) -> Result<Json, Failure> {
    HAND_WRITTEN.json(text).map_err(|e| {
        Failure::usage(
            format!("--result is not valid JSON: {}", e.fault),
            "quote it as one word, as in: --result '{}'",
        )
    })
}
