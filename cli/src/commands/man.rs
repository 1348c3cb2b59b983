//! `windlass man`

use std::path::PathBuf;

use windlass_runner::Failure;

use crate::app::App;
use crate::args::help::{self, Extent};
use crate::exit::{Exit, Outcome};

/// Write one man page for each command and workflow.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The directory, for instance ~/.local/share/man/man1; created if it does not exist
    dir: PathBuf,
}

pub(crate) fn run(app: &App, args: &Args) -> Outcome {
    std::fs::create_dir_all(&args.dir)
        .map_err(|error| Failure::io("creating", &args.dir, &error))?;
    clap_mangen::generate_to(help::pages(Extent::All), &args.dir)
        .map_err(|error| Failure::io("writing to", &args.dir, &error))?;
    app.ui.info(&format!("the man pages are in {}; start with `man windlass`", args.dir.display()));
    Ok(Exit::Done)
}
