//! The `windlass` command: one file per command in `commands/`, everything else serves them.

mod app;
mod archive_file;
mod books;
mod calendar_args;
mod clock;
mod commands;
mod completion;
mod config;
mod drive;
mod failure;
mod help;
mod intake;
mod left_paused;
mod live;
mod local_consent;
mod mirror;
mod notify;
mod open_run;
mod ownership;
mod plan_file;
mod printable;
mod procedure;
mod progress;
mod render;
mod roles;
mod simulation;
mod since;
mod take_up;
mod target;
mod tell;
mod terminal;
mod text_file;
mod ui;
mod usage;
mod words;
mod zone;

use std::process::ExitCode;

/// A simulated cluster is millions of small JSON values, which this keeps close together.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    app::main()
}
