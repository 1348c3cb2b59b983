//! The top-level command.

use clap::Parser;

use crate::args::global::Global;
use crate::commands::CliCommand;

/// Runs cluster maintenance that takes hours or weeks. You can stop it at any moment:
/// `windlass resume` continues at the same step.
#[derive(Parser)]
#[command(name = "windlass", version, max_term_width = 110, after_help = EXIT_CODES, subcommand_required = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: CliCommand,
}

const EXIT_CODES: &str = "Exit codes: 0 done; 1 the run failed or the cluster did not answer; 2 \
     usage; 3 a person must decide, or interrupted and resumable; 4 not found; 5 another worker \
     holds the journal or the cluster; 6 the journal is damaged.";
