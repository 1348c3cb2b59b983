//! Backing up a hosted cluster with OADP.

pub(crate) mod binding;
pub(crate) mod check;
pub(crate) mod content;
mod create;
pub(crate) mod kept;
pub(crate) mod kinds;
pub(crate) mod pauses;
pub(crate) mod progress;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod tool;

pub use check::{BackupScope, BackupSurvey, CheckBackup};
pub use create::{AwaitBackup, CreateBackup};
pub use kept::{PauseAgain, PoolPauses};
pub use pauses::{ListPausedObjects, PausedObject, PausedObjects, UnpauseObjects, UnpauseScope};
pub use tool::{OADP, object_name};
