//! Reading the command line: shared options, the config file, help, completion and usage errors.

pub(crate) mod completion;
pub(crate) mod config;
pub(crate) mod dump;
pub(crate) mod freeze;
pub(crate) mod global;
mod headings;
pub(crate) mod help;
pub(crate) mod inherit;
pub(crate) mod local_consent;
pub(crate) mod notify_targets;
pub(crate) mod replica;
pub(crate) mod root;
pub(crate) mod subject;
pub(crate) mod target;
pub(crate) mod usage;
