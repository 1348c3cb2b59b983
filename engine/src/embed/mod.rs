//! The embedding API: typed starts by key, results, search and schedules.

mod call;
mod client;
mod directory;
mod engine;
mod error;
mod run;
mod running;
mod schedule;
mod search;

pub(crate) use call::{CallResult, ClientCall, WaitResult, WaitTarget, history, reply, to_start};
pub use client::{Client, Start};
pub use engine::{Engine, EngineBuilder};
pub use error::{EngineError, RunError};
pub use run::RunHandle;
pub use schedule::Schedule;
pub use search::{Filter, RunSummary};
