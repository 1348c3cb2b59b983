//! The texts of temporary changes that have been reworded since their release. The exact digest of a
//! plan covers those texts, so it is made from the released words.

/// The change goes on record before the upload, which is long before the data is moved.
pub(super) const MAY_BE_MOVED: &str = "may have been moved to";

/// Follows the command that deletes the pod of a half-replaced member.
pub(super) const IF_SILENT: &str = ". If its node is silent, make sure that the machine is off, and \
                                    add --force --grace-period=0";

pub(crate) fn as_released(change: &str) -> String {
    change.replace(MAY_BE_MOVED, "is moved to").replace(IF_SILENT, "")
}
