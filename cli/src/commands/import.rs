//! `windlass import`

use std::path::PathBuf;

use windlass_engine::archive::Archive;
use windlass_history::report::format;
use windlass_runner::Failure;

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::files::archive_file::{self, ExportTrust};

/// Import the exported history of a finished run. It must be complete, unredacted and signed with a
/// known key. The export of a fleet brings the runs of its clusters along.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// A file that `windlass export` has written
    file: PathBuf,
    /// Exporter's public key, obtained separately; may be repeated
    #[arg(long, value_name = "KEY")]
    signer: Vec<String>,
}

pub(crate) fn run(app: &App, args: &Args) -> Outcome {
    app.journal()?;
    let (exported, mut histories) = archive_file::read_runs(&args.file)?;
    let archives = || exported.clusters.iter().chain([&exported.own]);
    archives().try_for_each(|archive| refuse(app, args, archive))?;
    for run in archives().map(|archive| archive.run) {
        let records = histories.remove(&run).unwrap_or_default();
        match app.runner.import(&args.file, run, records, &app.clock())? {
            0 => app.ui.info(&format!("run {run:#} is already in this journal")),
            new => {
                app.ui.hint(&format!(
                    "run {run:#}: {} imported; `windlass history {run:#}` shows them",
                    format::count(new, "event")
                ));
            }
        }
    }
    Ok(Exit::Done)
}

/// Only verified, complete histories of ended runs may be imported.
fn refuse(app: &App, args: &Args, archive: &Archive) -> Result<(), Failure> {
    let name = args.file.display();
    ExportTrust::of(app, archive, &args.signer)?.demand(&args.file, archive, "import")?;
    if let Some(damage) = &archive.damage {
        let message = format!("{name} is incomplete, its journal was damaged: {damage}");
        return Err(Failure::usage(
            message,
            "export it again from an undamaged copy of that journal",
        ));
    }
    if let Some(first) = archive.redacted.first() {
        let message = format!(
            "{name} is redacted (first in event {first}), and a journal takes complete histories \
             only"
        );
        return Err(Failure::usage(
            message,
            "export it again with `windlass export RUN FILE --no-redact`",
        ));
    }
    if let Some(event) = archive.beyond {
        let message = format!(
            "event {event} of {name} has fields that this windlass does not know; a newer version \
             wrote it"
        );
        return Err(Failure::usage(
            message,
            format!("import it with windlass {} or newer", archive.build),
        ));
    }
    if !archive.ended {
        let message = format!(
            "run {:#} in {name} has not ended, and only one journal may drive a run",
            archive.run
        );
        return Err(Failure::usage(
            message,
            "to take over an open run, use `windlass adopt --from REPLICA`",
        ));
    }
    Ok(())
}
