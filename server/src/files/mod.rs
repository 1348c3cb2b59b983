//! The maintenance files that the server was given: their state, their plans, and starting them.
//! The page and the API both go through here.

mod job;
mod listing;
mod model;
mod on_disk;
mod outcome;
mod view;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;

pub(crate) use job::{PlanConsent, submit};
pub(crate) use listing::{find, list};
pub use model::FileSettings;
pub(crate) use model::{FileAction, FilePlan};
pub use on_disk::FilesOnDisk;
pub(crate) use view::{FileStage, FileView};

use listing::KnownClusters;
use outcome::{FileJob, FileOutcome};

/// The plan of a fleet holds the pods of several clusters in memory.
const MOST_JOBS: usize = 2;

pub(crate) struct ServedFiles {
    source: Arc<FilesOnDisk>,
    /// By the file's id.
    work: Mutex<BTreeMap<String, FileWork>>,
    /// Held while the files are read, so that requests can't pile up threads.
    clusters: tokio::sync::Mutex<BTreeMap<String, KnownClusters>>,
    turns: Semaphore,
}

#[derive(Clone, Default)]
struct FileWork {
    job: Option<FileJob>,
    last: Option<Arc<FileOutcome>>,
}

impl ServedFiles {
    pub(crate) fn new(source: FilesOnDisk) -> Arc<Self> {
        Arc::new(Self {
            source: Arc::new(source),
            work: Mutex::default(),
            clusters: tokio::sync::Mutex::default(),
            turns: Semaphore::new(MOST_JOBS),
        })
    }

    fn work(&self) -> MutexGuard<'_, BTreeMap<String, FileWork>> {
        self.work.lock()
    }
}
