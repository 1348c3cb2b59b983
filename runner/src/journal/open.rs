//! The one place that takes the journal's lock.

use std::path::Path;
use std::sync::Arc;

use windlass_engine::Clock;
use windlass_engine::journal::{DiskJournal, JournalError, JournalOptions, Media};

/// Opens the journal for writing, with the lock.
pub(crate) fn open_for_writing(
    dir: &Path,
    clock: &Arc<dyn Clock>,
) -> Result<DiskJournal, JournalError> {
    DiskJournal::open(dir, clock, JournalOptions::default())
}

/// The same on these media.
pub(crate) fn open_on(
    media: Arc<dyn Media>,
    dir: &Path,
    clock: &Arc<dyn Clock>,
) -> Result<DiskJournal, JournalError> {
    let options = JournalOptions { media, ..JournalOptions::default() };
    DiskJournal::open(dir, clock, options)
}
