//! The recorded facts of a run. Additive only: see docs/dev/journal.md before touching a variant.

mod fact;
mod park;
mod record;

pub use fact::Event;
pub use park::{OutcomeVerdict, ParkReason};
pub use record::{NewEvent, Record};
