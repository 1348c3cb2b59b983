//! `windlass set-timeout`

use windlass_engine::control::Action;
use windlass_history::report::format;
use windlass_runner::Failure;

use crate::app::App;
use crate::args::target::RequestTarget;
use crate::exit::Outcome;
use crate::steer;

/// Set the timeout of a step's attempts. It applies to the running attempt too, counted from its
/// start.
#[derive(clap::Args)]
#[command(
    override_usage = "windlass set-timeout [OPTIONS] [RUN] <STEP> <DURATION> --reason <TEXT>"
)]
pub(crate) struct Args {
    /// The run (may be left out if only one is open), the step as `windlass status` numbers it, and
    /// the timeout: 90m, 2h, 1d12h
    #[arg(value_names = ["RUN", "STEP", "DURATION"], num_args = 2..=3, required = true)]
    words: Vec<String>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let (duration, named) =
        args.words.split_last().map_or(("", &[][..]), |(last, named)| (last.as_str(), named));
    let timeout = format::parse_duration(duration)
        .map_err(|e| Failure::usage(e, "windlass set-timeout --help"))?;
    let first = named.first().map_or("", String::as_str);
    let second = named.get(1).map(String::as_str);
    let (run, step) = RequestTarget::step(&app.runs().await?, first, second)?;
    let done = format!("the timeout of step {step} is now {}", format::duration(timeout));
    let what = Action::SetTimeout { step, seconds: timeout.as_secs() };
    steer::send(app, run, Some(args.reason), what, &done).await
}
