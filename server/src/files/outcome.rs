//! A job on a file, and what has come of it.

use std::sync::Arc;

use tokio::sync::watch;
use windlass_engine::secrets::scrub;
use windlass_engine::{OpenRun, RunId, Timestamp};
use windlass_runner::{Failure, FailureClass};

use super::model::{FilePlan, MaintenanceFile};
use crate::access::Caller;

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
    /// Without a plan, nothing says which clusters or runs a refusal names.
    pub(super) fn seen_by(self: Arc<Self>, caller: &Caller) -> Arc<Self> {
        let is_limited = self.plan.is_none() && !caller.sees_all();
        let Some(kind) = self.failure.as_ref().filter(|_| is_limited).map(|it| it.kind) else {
            return self;
        };
        let message = if kind == FailureClass::Forbidden {
            format!("{} lacks a role on one of the file's clusters", self.by)
        } else if kind == FailureClass::Busy {
            "another run is at work on one of the file's clusters".to_owned()
        } else {
            return self;
        };
        Arc::new(Self {
            by: self.by.clone(),
            plan: None,
            failure: Some(Failure::new(kind, message, "ask a viewer of all clusters which")),
            basis: self.basis.clone(),
            ..*self
        })
    }

    pub(super) fn is_current(&self, file: &MaintenanceFile, run: Option<&OpenRun>) -> bool {
        self.basis.0 == file.text && self.basis.1 == run.map(mark)
    }
}

pub(super) fn mark(run: &OpenRun) -> (RunId, bool) {
    (run.run, run.ended.is_some())
}

/// The request was well-formed, so it is the state of the file or its clusters that refuses it.
/// Its texts are redacted.
pub(super) fn as_refusal(mut failure: Failure) -> Failure {
    if matches!(failure.kind, FailureClass::Usage | FailureClass::Failed) {
        failure.kind = FailureClass::NeedsPerson;
    }
    failure.message = scrub(&failure.message).into_owned();
    failure.next = scrub(&failure.next).into_owned();
    failure
}
