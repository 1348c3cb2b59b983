//! The top-level command.

use clap::{Arg, Command, CommandFactory as _, Parser};

use crate::args::global::Global;
use crate::commands::CliCommand;
use crate::live::notify;

/// Runs cluster maintenance that takes hours or weeks. You can stop it at any moment:
/// `windlass resume` continues at the same step.
#[derive(Parser)]
#[command(name = "windlass", version, max_term_width = 110, subcommand_required = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: CliCommand,
}

/// The commands that drive runs, and so send notifications.
pub(super) const DRIVING: [&str; 7] =
    ["watch", "apply", "start", "resume", "serve", "adopt", "adopt-procedure"];

/// The command line, for parsing. `help.rs` lays out its pages.
pub fn command() -> Command {
    let notify =
        Arg::new(notify::OPTION).long(notify::OPTION).value_name("COMMAND").global(true).help(
            "Run this command when a person is needed, and when the run ends; \
             docs/teams/monitoring.md has examples",
        );
    Cli::command().mut_subcommands(|command| {
        if DRIVING.contains(&command.get_name()) { command.arg(&notify) } else { command }
    })
}
