//! From what a person writes to a run: a workflow's options, maintenance files, and what applying
//! such a file would do. The command and the server both decide here.
//!
//! [`procedure`] turns options into a workflow's input. [`fleet`] reads a file, and plans its
//! clusters. [`application`] compares a file with its clusters and with the journal.

pub mod application;
mod connections;
mod context;
pub mod defaults;
pub mod elsewhere;
pub mod fleet;
pub mod procedure;
pub mod text_file;
pub mod unasked;

pub use connections::{ConnectionSettings, Connections};
pub use context::{ApplyContext, Messages};
