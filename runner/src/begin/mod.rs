//! The ways in which work begins or goes on. Each ends in a [`Session`](crate::Session).

pub(crate) mod adopt;
pub(crate) mod allowed;
pub(crate) mod applied;
mod left_backups;
pub(crate) mod resume;
pub(crate) mod start;
pub(crate) mod watch;
