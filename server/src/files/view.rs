//! A file as one caller sees it.

use std::sync::Arc;

use serde::Serialize;
use windlass_engine::OpenRun;
use windlass_runner::{Failure, FailureClass};

use super::model::{FileAction, FilePlan, MaintenanceFile};
use super::outcome::{FileJob, FileOutcome};
use crate::access::{Caller, Role};

pub(crate) struct FileView {
    pub(crate) file: MaintenanceFile,
    /// `None` if they could not be found, or do not matter for this caller.
    pub(super) clusters: Option<Vec<String>>,
    /// Its latest run.
    pub(crate) run: Option<OpenRun>,
    pub(crate) job: Option<FileJob>,
    /// That of its last job, unless the file or its latest run has changed since.
    pub(crate) last: Option<Arc<FileOutcome>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum FileStage {
    Invalid,
    Unplanned,
    Planning,
    Failed,
    Blocked,
    Ready,
    Starting,
    Open,
    /// The file differs from its open run.
    Changed,
    Done,
}

impl FileView {
    pub(crate) fn plan(&self) -> Option<&FilePlan> {
        self.last.as_ref()?.plan.as_ref()
    }

    /// What is wrong with the file, or why its last job failed.
    pub(crate) fn failure(&self) -> Option<&Failure> {
        let of_job = || self.last.as_ref()?.failure.as_ref();
        self.file.summary.as_ref().err().or_else(of_job)
    }

    pub(crate) fn stage(&self) -> FileStage {
        let is_open = self.run.as_ref().is_some_and(|run| run.ended.is_none());
        match (&self.job, self.plan()) {
            _ if self.file.summary.is_err() => FileStage::Invalid,
            (Some(job), _) if job.is_start => FileStage::Starting,
            (Some(_), _) => FileStage::Planning,
            (None, Some(plan)) => match plan.action {
                FileAction::Nothing => FileStage::Done,
                FileAction::Continue => FileStage::Open,
                FileAction::Replace | FileAction::Reschedule => FileStage::Changed,
                FileAction::Start if plan.obstacle.is_some() => FileStage::Blocked,
                FileAction::Start => FileStage::Ready,
            },
            (None, None) if self.failure().is_some() => FileStage::Failed,
            (None, None) if is_open => FileStage::Open,
            (None, None) => FileStage::Unplanned,
        }
    }

    /// A plan logs in to the clusters and sends dry runs, so it takes the same role as a start.
    pub(crate) fn require_operator(&self, caller: &Caller) -> Result<(), Failure> {
        match &self.clusters {
            _ if caller.may(Role::Operator, "*") => Ok(()),
            Some(clusters) => caller.require(Role::Operator, clusters),
            None => Err(Failure::new(
                FailureClass::Forbidden,
                format!("{} lacks the role operator on all clusters", caller.name),
                "ask someone who has it",
            )),
        }
    }
}

impl FilePlan {
    /// Only an approver undoes a skip. Under a rule, one approves each new plan anyway.
    pub(crate) fn check_skips(&self, caller: &Caller) -> Result<(), Failure> {
        if self.skips.is_empty() || caller.rule_on(&self.clusters).applies() {
            return Ok(());
        }
        caller.require(Role::Approver, &self.clusters).map_err(|lacking| {
            let skips = self.skips.join("; ");
            Failure::new(
                FailureClass::Forbidden,
                format!("this start would undo a skip ({skips}), and {}", lacking.message),
                "ask an operator who is also an approver, or take that cluster out of the file",
            )
        })
    }

    /// Why its approvals in advance would not count if this caller started it.
    pub(crate) fn void_approvals(&self, caller: &Caller) -> Option<String> {
        let rule = caller.rule_on(&self.clusters);
        if rule.two_approvers {
            return Some("its clusters need two approvers".to_owned());
        }
        if rule.not_starter {
            return Some("on its clusters, the starter of a run can't approve it".to_owned());
        }
        let refusal = caller.require(Role::Approver, &self.clusters).err();
        refusal.map(|failure| failure.message)
    }
}
