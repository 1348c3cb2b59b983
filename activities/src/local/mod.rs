//! What probes and hooks share: the user's own commands and addresses, used from this machine.

pub(crate) mod command;
pub(crate) mod environment;
pub(crate) mod url;
