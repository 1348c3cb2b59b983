//! What this machine has seen of a journal, kept in a file.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use windlass_engine::journal::{FileKind, replace_file};

pub(crate) struct MachineMemory {
    pub(crate) file: Option<PathBuf>,
    pub(crate) seen: SeenJournal,
    /// The revision of the key `restored`.
    pub(crate) notice: i64,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct SeenJournal {
    pub(crate) machine: String,
    /// How many restores had been noticed.
    pub(crate) restores: u64,
    /// The revision of the machine's last append.
    pub(crate) wrote: i64,
    /// The highest revision of a run.
    pub(crate) saw: i64,
    /// The sign of a restore that etcd has no notice of yet.
    pub(crate) lost: Option<String>,
}

impl SeenJournal {
    pub(crate) fn read(file: &Path) -> Option<Self> {
        serde_json::from_slice(&std::fs::read(file).ok()?).ok()
    }

    pub(crate) fn fresh(machine: String, restores: u64) -> Self {
        Self { machine, restores, wrote: 0, saw: 0, lost: None }
    }

    /// With what another process of this machine has saved.
    fn merged(mut self, other: Self) -> Self {
        if other.restores != self.restores {
            return std::cmp::max_by_key(self, other, |seen| seen.restores);
        }
        if other.wrote > self.wrote {
            (self.machine, self.wrote) = (other.machine, other.wrote);
        }
        self.saw = self.saw.max(other.saw);
        self.lost = self.lost.or(other.lost);
        self
    }
}

impl MachineMemory {
    /// Without a sync: an older file, or none, only knows less.
    pub(crate) fn save(&self) {
        let Some(file) = &self.file else { return };
        let seen = SeenJournal::read(file).into_iter();
        let seen = seen.fold(self.seen.clone(), SeenJournal::merged);
        let saved =
            replace_file(file, FileKind::Cache, |new| new.write_all(&serde_json::to_vec(&seen)?));
        if let Err(error) = saved {
            tracing::warn!("{} can't be written: {error}", file.display());
        }
    }
}
