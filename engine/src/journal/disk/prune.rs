//! Deletes ended runs from the open journal: docs/dev/journal.md, "Pruning".

use std::collections::HashSet;
use std::path::Path;
use std::{fs, io};

use super::{DiskJournal, within};
use crate::ids::RunId;
use crate::journal::expiry::Expiry;
use crate::journal::heads::Heads;
use crate::journal::log::Log;
use crate::journal::scan::Scanner;
use crate::journal::store::DerivedStore;
use crate::journal::{Journal, JournalError, Media, OperationalNote, Position, Pruned, frame};
use crate::time::Timestamp;

/// The new log before the swap, and the old one after it.
const STAGED: &str = "log.pruned";

/// Copies of records that are not needed to read the journal.
const DERIVED: [&str; 4] = ["store", "store.damaged-1", "store.damaged-2", "log.repaired"];

/// How many bytes of notes are carried over to the new store.
const NOTE_BYTES: usize = 8 << 20;

/// Fewer than the store's queue holds.
const NOTES_AT_ONCE: usize = 512;

impl DiskJournal {
    /// Like [`Journal::prune`], but the temporary changes of the runs in `reverted` don't keep
    /// them: someone else has reverted those since the run ended.
    pub fn prune_reverted(
        &mut self,
        before: Timestamp,
        reverted: &[RunId],
    ) -> Result<Pruned, JournalError> {
        let dir = self.log_dir.parent().map_or(Path::new("."), within).to_owned();
        let media = self.log.media();
        self.log.check_poison()?;
        self.refuse_followers(&dir)?;
        remove_staged(&dir, &*media).map_err(not_fatal)?;
        let runs = self.expired(before, reverted)?;
        if runs.is_empty() {
            return Ok(Pruned::default());
        }
        let events = runs.iter().map(|run| self.heads.next_seq(*run) - 1).sum();
        let replaced = self.replace_log(&dir, &runs);
        self.log.check_poison()?;
        let removed = remove_staged(&dir, &*media);
        replaced.and(removed).map_err(not_fatal)?;
        Ok(Pruned { runs: runs.len() as u64, events })
    }

    fn refuse_followers(&self, dir: &Path) -> Result<(), JournalError> {
        if self.tail.as_ref().is_some_and(|tail| tail.has_followers())
            || dir.join("mirror.json").exists()
        {
            let why = "a replica or a log tail follows this journal and would no longer match it; \
                 end that first";
            return Err(JournalError::io(
                "pruning",
                dir,
                io::Error::new(io::ErrorKind::ResourceBusy, why),
            ));
        }
        Ok(())
    }

    fn expired(
        &self,
        before: Timestamp,
        reverted: &[RunId],
    ) -> Result<HashSet<RunId>, JournalError> {
        let mut expiry = Expiry::new(before);
        let mut scan =
            Scanner::new(self.log_dir.clone(), Position::START).until(self.log.durable().end);
        while scan.advance()? {
            let Some(header) = scan.header() else { break };
            expiry.header(header.run, header.at, header.ends_run);
            if (header.global < self.current_format_from
                || Expiry::needs(frame::kind(scan.frame())))
                && !reverted.contains(&header.run)
                && let Some(record) = scan.record()?
            {
                expiry.event(record.run, &record.event);
            }
        }
        Ok(expiry.runs())
    }

    fn replace_log(&mut self, dir: &Path, runs: &HashSet<RunId>) -> Result<(), JournalError> {
        if self.log_dir.is_symlink() {
            let why = "it is a symbolic link, and the old records would stay where it points";
            return Err(JournalError::io(
                "pruning",
                &self.log_dir,
                io::Error::new(io::ErrorKind::Unsupported, why),
            ));
        }
        let (copy, heads) = self.log.copy_without(runs, &dir.join(STAGED))?;
        // Collect the recovery notes now, since only the old store has them.
        self.recovery();
        let notes = self.notes_of_open_runs();
        self.store.close();
        let switched = self.switch(dir, copy, heads);
        let restarted = self.restart_store(dir, notes);
        switched.and(restarted)
    }

    fn switch(&mut self, dir: &Path, copy: Log, heads: Heads) -> Result<(), JournalError> {
        // First, so that no crash leaves a store with runs that the log has forgotten.
        for path in DERIVED.map(|name| dir.join(name)).iter().filter(|path| path.exists()) {
            let removed =
                if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
            removed.map_err(|e| JournalError::io("removing", path, e))?;
        }
        sync(dir, &*self.log.media())?;
        self.log.switch_to(copy)?;
        (self.heads, self.current_format_from, self.tail) = (heads, 1, None);
        self.log.sync_name(dir)
    }

    fn notes_of_open_runs(&self) -> Vec<OperationalNote> {
        let mut bytes = 0;
        let fits = |note: &OperationalNote| {
            bytes += size_of::<OperationalNote>() + note.text.len();
            bytes <= NOTE_BYTES
        };
        let open = self.heads.sorted().into_iter().filter(|head| !head.ended);
        open.flat_map(|head| self.store.notes(head.run)).take_while(fits).collect()
    }

    fn restart_store(
        &mut self,
        dir: &Path,
        notes: Vec<OperationalNote>,
    ) -> Result<(), JournalError> {
        self.store =
            DerivedStore::start(dir, self.log_dir.clone(), self.log.durable(), self.limits)?;
        self.notify_store();
        for (count, note) in (1..).zip(notes) {
            let run = note.run;
            self.store.note(note);
            if count % NOTES_AT_ONCE == 0 {
                // Waits until the queue is empty; a full one drops notes.
                self.store.notes(run);
            }
        }
        Ok(())
    }
}

/// Removes the log that a prune left beside the real one, if there is one.
pub(super) fn remove_staged(dir: &Path, media: &dyn Media) -> Result<(), JournalError> {
    let staged = dir.join(STAGED);
    if !staged.exists() {
        return Ok(());
    }
    // A worker may have died between the swap and its sync, so on disk this may still be the log.
    sync(dir, media)?;
    media.remove_dir(&staged).map_err(|e| JournalError::io("removing", &staged, e))?;
    sync(dir, media)
}

fn sync(dir: &Path, media: &dyn Media) -> Result<(), JournalError> {
    media
        .sync_dir(within(dir))
        .map_err(|source| JournalError::SyncFailed { path: dir.to_owned(), source })
}

/// `SyncFailed` stops the worker, which is unnecessary if no record depends on the sync.
fn not_fatal(error: JournalError) -> JournalError {
    if let JournalError::SyncFailed { path, source } = error {
        JournalError::refused("syncing", &path, source)
    } else {
        error
    }
}
