//! `windlass completion`

use clap::builder::PossibleValuesParser;
use windlass_runner::Failure;

use crate::app::App;
use crate::args::completion;
use crate::exit::{Exit, Outcome};

/// Print the script that makes a shell complete commands, options, runs, gates, steps and contexts.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The shell
    #[arg(value_parser = PossibleValuesParser::new(completion::shells()))]
    shell: String,
}

pub(crate) fn run(app: &App, args: &Args) -> Outcome {
    let script = completion::script(&args.shell);
    let script = script.ok_or_else(|| {
        Failure::usage(
            format!("there is no script for {}", args.shell),
            "windlass completion --help",
        )
    })?;
    app.ui.exact(&script)?;
    Ok(Exit::Done)
}
