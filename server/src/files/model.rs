//! A maintenance file, its plan, and the settings with which it is started.

use std::path::PathBuf;

use serde_json::Value;
use windlass_runner::Failure;

#[derive(Clone)]
pub struct MaintenanceFile {
    /// The last part of its path. Requests name a file only by this.
    pub id: String,
    pub path: PathBuf,
    pub text: String,
    pub summary: Result<FileSummary, Failure>,
}

#[derive(Clone)]
pub struct FileSummary {
    pub name: String,
    pub workflow: String,
    pub reason: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum FileAction {
    Nothing,
    /// Its run is open.
    Continue,
    /// It has changed under its open run, which would be ended.
    Replace,
    /// Only its calendar has changed, which its open run would take.
    Reschedule,
    Start,
}

pub struct FilePlan {
    pub action: FileAction,
    /// `None` if there is nothing to agree to.
    pub digest: Option<String>,
    pub text: String,
    pub json: Value,
    /// All that it reads or changes, by name.
    pub clusters: Vec<String>,
    /// The gates that the file approves in advance.
    pub approvals: Vec<String>,
    /// The clusters that it can only start without.
    pub blocked: Vec<String>,
    /// A sentence for each skip of a cluster that its start would undo.
    pub skips: Vec<String>,
    /// Why it can't go ahead at all.
    pub obstacle: Option<Failure>,
}

pub struct FileSettings {
    pub by: String,
    /// Replaces the file's.
    pub reason: Option<String>,
    /// Whether the file's approvals in advance count.
    pub with_approvals: bool,
}
