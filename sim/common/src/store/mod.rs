//! The simulated cluster's objects: served resources, storage and change history.

mod admission_resources;
mod builders;
mod columns;
mod delegation;
mod error;
mod hosted_resources;
mod log;
mod meta;
mod objects;
mod olm_resources;
pub mod policies;
mod resource;
pub mod resources;
mod termination;
mod texts;

pub use error::{ApiError, StatusCause};
pub use log::{ALWAYS_KEPT, ChangeKind, StoreChange};
pub use objects::{Deleted, Edit, IndexFilter, Preconditions, Removal, Scope, Store, WriteOutcome};
pub use resource::{Cell, Column, ResourceType};
