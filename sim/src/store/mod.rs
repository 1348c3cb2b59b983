//! The objects of the simulated cluster: what is served, what is stored, what changed when.

mod columns;
mod error;
mod log;
mod meta;
mod objects;
mod resource;
pub mod resources;
mod termination;

pub use error::{ApiError, StatusCause};
pub use log::{ChangeKind, StoreChange};
pub use objects::{Deleted, Edit, IndexFilter, Preconditions, Removal, Scope, Store, WriteOutcome};
pub use resource::{Cell, Column, ResourceType};
