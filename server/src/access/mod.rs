//! Who may do what, on which clusters.

mod caller;
mod file;
mod run;

pub(crate) use caller::{Caller, Role};
pub(crate) use file::RolesFile;
pub(crate) use run::RunRights;
