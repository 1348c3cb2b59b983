//! The `windlass` command: one file per command in `commands/`, everything else serves them.

mod app;
mod apply;
mod args;
mod bug_report;
mod clock;
mod commands;
mod elsewhere;
mod entry;
mod exit;
mod files;
mod fleet;
mod live;
mod output;
mod procedure;
mod render;
#[cfg_attr(not(feature = "sim"), path = "sim/absent.rs")]
mod sim;
mod steer;

use std::process::ExitCode;

fn main() -> ExitCode {
    entry::main()
}
