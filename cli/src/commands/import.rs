//! `windlass import`

use std::path::{Path, PathBuf};

use windlass_cluster::shell::quote;
use windlass_engine::archive::{Archive, ImportError, import_run};
use windlass_engine::journal::Journal;

use crate::app::App;
use crate::archive_file::{self, Trust};
use crate::failure::{Exit, Failure, Kind, Outcome};
use crate::intake::Intake;
use crate::{clock, tell, words};

/// Import the exported history of a finished run. It must be complete, unredacted and signed with a known key.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// A file that `windlass export` has written
    file: PathBuf,
    /// Exporter's public key, obtained separately; may be repeated
    #[arg(long, value_name = "KEY")]
    signer: Vec<String>,
}

pub(crate) fn run(app: &App, args: &Args) -> Outcome {
    let dir = app.journal()?;
    let (archive, records) = archive_file::read_all(&args.file)?;
    refuse(app, args, &archive)?;
    let run = archive.run;
    let mut journal = tell::open(&dir, &clock::settings(app).clock)?;
    let file = std::path::absolute(&args.file).unwrap_or_else(|_| args.file.clone());
    let intake = Intake::begin(&dir, run, format!("windlass import {}", quote(file.display())))?;
    let taken = match import_run(&mut journal, records) {
        Ok(new) => {
            intake.end()?;
            new
        }
        // Nobody knows how much of it the journal has now: the mark stays.
        Err(ImportError::Journal(error)) => return Err(error.into()),
        Err(error) => {
            intake.give_up()?;
            return Err(refused(&args.file, &archive, &error));
        }
    };
    Box::new(journal).close()?;
    match taken {
        0 => app.ui.talk(&format!("run {run:#} is already in this journal")),
        new => {
            app.ui.talk(&format!("run {run:#}: {} imported; `windlass history {run:#}` shows them", words::count(new, "event")));
        }
    }
    Ok(Exit::Done)
}

/// Only what is proven, whole and over may become part of a journal.
fn refuse(app: &App, args: &Args, archive: &Archive) -> Result<(), Failure> {
    let name = args.file.display();
    Trust::of(app, archive, &args.signer)?.demand(&args.file, archive, "import")?;
    if let Some(damage) = &archive.damage {
        let message = format!("{name} is incomplete, its journal was damaged: {damage}");
        return Err(Failure::usage(message, "export it again from an undamaged copy of that journal"));
    }
    if let Some(first) = archive.redacted.first() {
        let message = format!("{name} is redacted (first in event {first}), and a journal takes complete histories only");
        return Err(Failure::usage(message, "export it again with `windlass export RUN FILE --no-redact`"));
    }
    if let Some(event) = archive.beyond {
        let message = format!("event {event} of {name} has fields that this windlass does not know; a newer version wrote it");
        return Err(Failure::usage(message, format!("import it with windlass {} or newer", archive.build)));
    }
    if !archive.ended {
        let message = format!("run {:#} in {name} has not ended, and only one journal may drive a run", archive.run);
        return Err(Failure::usage(message, "to take over an open run, use `windlass adopt --from MIRROR`"));
    }
    Ok(())
}

fn refused(file: &Path, archive: &Archive, error: &ImportError) -> Failure {
    let message = format!("{}: {error}", file.display());
    match error {
        ImportError::Differs { .. } => Failure::usage(message, format!("compare it with `windlass history {:#}`", archive.run)),
        ImportError::Empty | ImportError::NoHistory { .. } | ImportError::Journal(_) => {
            Failure::new(Kind::Damaged, message, "export it again from its journal")
        }
    }
}
