//! Driving a fleet: its own run has no cluster, and each of its clusters has an ordinary run, a
//! child.

mod board;
mod check;
mod child;
mod drive;
mod port;
mod start;

pub(crate) use child::awaits_plan;
pub use child::fleet_of;
pub(crate) use drive::{FleetDrive, fleet_key};
pub use start::FleetStart;
