//! The notes that people add to a run after its end.
//!
//! An ended run takes no more events: its exports are signed, and its history is final. So these
//! notes are a document beside the log. A prune keeps them, since no export has them.

use windlass_engine::RunId;
use windlass_engine::secrets::scrub;
use windlass_history::run::note::Note;

use super::start_lock::StartLock;
use crate::documents::Document;
use crate::failure::{Failure, FailureClass};
use crate::runner::Runner;

/// As for a note to an open run.
const LONGEST: usize = 16 * 1024;

fn notes_of(run: RunId) -> Document<Vec<Note>> {
    let name = format!("notes/{run}.json");
    Document::named(&name, &name, "move it aside, and add its notes again")
}

impl Runner {
    /// Oldest first.
    pub fn notes_after_end(&self, run: RunId) -> Result<Vec<Note>, Failure> {
        Ok(self.documents()?.read(&notes_of(run))?.unwrap_or_default())
    }

    /// The caller has seen that the run has ended.
    pub async fn add_note_after_end(&self, run: RunId, mut note: Note) -> Result<(), Failure> {
        note.text = scrub(&note.text).into_owned();
        if note.text.trim().is_empty() || note.text.len() > LONGEST {
            let message = format!("a note must have a text, of at most {LONGEST} bytes");
            return Err(Failure::usage(message, format!("windlass note {run:#} '…'")));
        }
        self.check_journal_dir()?;
        // Another command may add one at the same time. In etcd, the revision shows that.
        let _turn =
            if self.is_shared() { None } else { Some(StartLock::take(self.journal_dir()?).await?) };
        self.merge_notes(run, &[note])
    }

    /// Adds those that the journal lacks.
    pub(crate) fn merge_notes(&self, run: RunId, new: &[Note]) -> Result<(), Failure> {
        const ATTEMPTS: usize = 20;
        let (documents, document) = (self.documents()?, notes_of(run));
        for _ in 0..ATTEMPTS {
            let found = documents.find(&document)?;
            let mut notes = found.value?.unwrap_or_default();
            let missing: Vec<_> = new.iter().filter(|it| !notes.contains(it)).cloned().collect();
            if missing.is_empty() {
                return Ok(());
            }
            notes.extend(missing);
            notes.sort_by_key(|note| note.at);
            if documents.swap(&document, found.revision, &notes)?.is_some() {
                return Ok(());
            }
        }
        let message = format!("others keep adding notes to run {run:#}");
        Err(Failure::new(FailureClass::Busy, message, "retry"))
    }
}
