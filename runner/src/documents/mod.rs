//! The values beside the log.

pub(crate) mod replace_file;
