//! The `windlass` command: one file per command in `commands/`, everything else serves them.

mod app;
mod args;
mod clock;
mod commands;
mod entry;
mod exit;
mod files;
mod live;
mod output;
mod procedure;
mod render;
mod simulation;
mod steer;

use std::process::ExitCode;

/// A simulated cluster is millions of small JSON values, which this keeps close together.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    entry::main()
}
