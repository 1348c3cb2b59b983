//! Helpers for messages and plans.

pub(crate) mod bytes;
pub(crate) mod list;
pub(crate) mod plural;
pub(crate) mod requests;
