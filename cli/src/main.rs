//! The `windlass` command: one file per command in `commands/`, everything else serves them.

mod app;
mod archive_file;
mod calendar_args;
mod clock;
mod commands;
mod completion;
mod config;
mod drive;
mod exit;
mod help;
mod live;
mod local_consent;
mod notify;
mod plan_file;
mod printable;
mod procedure;
mod progress;
mod render;
mod replica_args;
mod simulation;
mod since;
mod steer;
mod target;
mod terminal;
mod text_file;
mod ui;
mod usage;
mod words;

use std::process::ExitCode;

/// A simulated cluster is millions of small JSON values, which this keeps close together.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    app::main()
}
