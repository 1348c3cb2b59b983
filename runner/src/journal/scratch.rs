//! Files that are never synced, for the journal of a cluster that ends with this process.

use std::io;
use std::path::Path;

use windlass_engine::journal::{FileSystem, Media, MediaFile};

pub(crate) struct ScratchFiles;

struct ScratchFile(Box<dyn MediaFile>);

impl Media for ScratchFiles {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        FileSystem.create_dir(path)
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn MediaFile>> {
        Ok(Box::new(ScratchFile(FileSystem.create(path)?)))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn MediaFile>> {
        Ok(Box::new(ScratchFile(FileSystem.open(path)?)))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        FileSystem.remove(path)
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }
}

impl MediaFile for ScratchFile {
    fn write_all_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn sync_data(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn truncate(&mut self, length: u64) -> io::Result<()> {
        self.0.truncate(length)
    }
}

#[cfg(test)]
mod tests {
    use crate::Runner;

    /// Catches: a real journal is not synced. Only a real sync notices that its target is missing.
    #[test]
    fn only_a_scratch_journal_skips_the_sync() {
        let missing = tempfile::tempdir().unwrap().path().join("missing");
        let runner = Runner::new(None, |_| {});
        assert!(runner.media.sync_dir(&missing).is_err());
        let scratch = runner.with_scratch_journal();
        assert!(scratch.media.sync_dir(&missing).is_ok());
    }
}
