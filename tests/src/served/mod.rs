//! The real command's `sim` and `serve`, in a temporary home directory.

mod client;
mod daemon;
mod fixture;
pub mod synthetic;
pub mod team;
mod wait;

pub use client::{EventStream, HttpAnswer, HttpRequest};
pub use daemon::Daemon;
pub use fixture::Served;
pub use wait::{WAIT_LIMIT, poll, try_seldom, try_until};
