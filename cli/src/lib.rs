//! The `windlass` command: one file per command in `commands/`, everything else serves them.
//!
//! It is a library only so that the search in `tests/search/` can run commands in its own process.

mod app;
mod args;
mod clock;
mod commands;
mod elsewhere;
mod entry;
mod exit;
mod files;
#[cfg(feature = "sim")]
#[doc(hidden)]
pub mod in_process;
mod live;
mod located;
mod output;
mod render;
mod route;
#[cfg_attr(not(feature = "sim"), path = "sim/absent.rs")]
mod sim;
mod steer;
mod stop;

pub use entry::main;
