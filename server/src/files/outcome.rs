//! A job on a file, and what has come of it.

use std::sync::Arc;

use tokio::sync::watch;
use windlass_engine::secrets::scrub;
use windlass_engine::{OpenRun, RunId, Timestamp};
use windlass_runner::{Failure, FailureClass};

use super::source::{FilePlan, MaintenanceFile};

#[derive(Clone)]
pub(crate) struct FileJob {
    pub(crate) is_start: bool,
    pub(crate) by: String,
    pub(crate) since: Timestamp,
    pub(super) outcome: watch::Receiver<Option<Arc<FileOutcome>>>,
}

pub(crate) struct FileOutcome {
    pub(crate) by: String,
    pub(crate) at: Timestamp,
    pub(crate) plan: Option<FilePlan>,
    pub(crate) failure: Option<Failure>,
    /// The run that a start has led to.
    pub(crate) started: Option<RunId>,
    /// The file's text, and its latest run with whether that had ended.
    pub(super) basis: (String, Option<(RunId, bool)>),
}

impl FileOutcome {
    pub(super) fn is_current(&self, file: &MaintenanceFile, run: Option<&OpenRun>) -> bool {
        self.basis.0 == file.text && self.basis.1 == run.map(mark)
    }
}

pub(super) fn mark(run: &OpenRun) -> (RunId, bool) {
    (run.run, run.ended.is_some())
}

/// The request was well-formed, so it is the state of the file or its clusters that refuses it.
/// Its texts are redacted.
pub(super) fn as_refusal(failure: Failure) -> Failure {
    let is_conflict = matches!(failure.kind, FailureClass::Usage | FailureClass::Failed);
    Failure {
        kind: if is_conflict {
            FailureClass::NeedsPerson
        } else {
            failure.kind
        },
        message: scrub(&failure.message).into_owned(),
        next: scrub(&failure.next).into_owned(),
    }
}
