//! What a run is, as its history tells. Nothing here reads a disk or a cluster.

pub(crate) mod calendar;
pub mod change;
pub mod frozen;
pub mod kind;
pub mod model;
pub mod nodes;
pub mod note;
pub mod overtaken;
pub mod recheck;
pub mod recorded;
pub mod state;
mod summary;
pub mod unfinished;
