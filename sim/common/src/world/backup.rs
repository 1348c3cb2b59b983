//! The condition by which the etcd operator reports its backup before a minor update.

use crate::world::json::ConditionValue;

/// The last minor release that takes the backup.
pub const LAST: u64 = 14;
/// The condition that reports the backup.
pub const CONDITION: &str = "RecentBackup";

/// The condition before any backup is requested.
pub(crate) fn not_asked_yet() -> ConditionValue {
    let message = "The etcd backup controller is starting, and will decide if recent backups are \
         available or if a backup is required";
    ConditionValue::new("Unknown", "ControllerStarted", message)
}
