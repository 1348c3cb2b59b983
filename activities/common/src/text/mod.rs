//! Helpers for messages and plans.

pub mod bytes;
pub mod duration;
pub mod list;
pub mod plural;
pub mod recorded;
pub mod requests;
