//! Files that the user names: plans and exports.

pub(crate) mod archive_file;
pub(crate) mod damaged_keys;
pub(crate) mod plan_file;
pub(crate) mod retention;
