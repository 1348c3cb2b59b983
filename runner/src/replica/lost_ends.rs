//! A journal from a backup has runs open that have ended since. Its replica has their ends.

use std::path::Path;
use std::sync::Arc;

use windlass_engine::{Clock, Record, RunId};

use super::ReplicaOptions;
use crate::begin::adopt::import_refused;
use crate::drive::session::Session;
use crate::event::RunnerEvent;
use crate::failure::Failure;
use crate::journal::{ImportMarker, JournalView};
use crate::runner::Runner;

impl Runner {
    /// Copies those ends from a directory of replicas. Returns whether there were any. It needs no
    /// lease, since no such run goes on.
    pub(crate) async fn copy_lost_ends(
        &self,
        replicas: &Path,
        clock: &Arc<dyn Clock>,
        command: &str,
    ) -> Result<bool, Failure> {
        let ended = self.lost_ends(replicas)?;
        if ended.is_empty() {
            return Ok(false);
        }
        let mut session = Session::open(self, clock, None, &ReplicaOptions::default())?;
        for (run, records) in ended {
            let marker = ImportMarker::begin(self.journal_dir()?, run, command.to_owned())?;
            let refused = |error: &_| import_refused(run, error);
            marker.import(session.journal.as_mut(), records, &refused)?;
            marker.end()?;
            self.report(RunnerEvent::RunEndCopied(run));
        }
        session.close().await?;
        Ok(true)
    }

    fn lost_ends(&self, replicas: &Path) -> Result<Vec<(RunId, Vec<Record>)>, Failure> {
        let Some(journal) = self.view_if_present()? else {
            return Ok(Vec::new());
        };
        let unreadable = |error| Failure::io("reading", replicas, &error);
        let mut places = vec![replicas.to_owned()];
        for entry in std::fs::read_dir(replicas).map_err(unreadable)? {
            places.push(entry.map_err(unreadable)?.path());
        }
        places.retain(|place| place.join("log").is_dir());
        let mut ended = Vec::new();
        for open in journal.open_runs().runs {
            let ours = history(&journal, open.run)?;
            for place in &places {
                let theirs = history(&JournalView::open(place)?, open.run)?;
                if is_ended_form_of(&ours, &theirs) {
                    ended.push((open.run, theirs));
                    break;
                }
            }
        }
        Ok(ended)
    }
}

fn history(journal: &JournalView, run: RunId) -> Result<Vec<Record>, Failure> {
    Ok(journal.records_of(run).collect::<Result<_, _>>()?)
}

fn is_ended_form_of(ours: &[Record], theirs: &[Record]) -> bool {
    let mut pairs = ours.iter().zip(theirs);
    theirs.last().is_some_and(|last| last.event.ends_run())
        && pairs.all(|(one, other)| (one.at, &one.event) == (other.at, &other.event))
}
