//! What probes and hooks share: the user's own commands and addresses, used from this machine.

pub mod command;
pub mod environment;
pub mod url;
