//! Backing up a hosted cluster with OADP.

pub(super) mod binding;
pub(super) mod check;
pub(super) mod content;
mod create;
pub(super) mod kinds;
mod pauses;
pub(super) mod progress;
#[cfg(test)]
pub(super) mod tests;
pub(super) mod tool;

pub use check::{BackupScope, BackupSurvey, CheckBackup};
pub use create::{AwaitBackup, CreateBackup};
pub use pauses::{ListPausedObjects, PausedObject, PausedObjects, UnpauseObjects, UnpauseScope};
pub use tool::{OADP, object_name};
