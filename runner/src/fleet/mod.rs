//! Driving a fleet: its own run has no cluster, and each of its clusters has an ordinary run, a
//! child.

mod adoption;
mod board;
mod board_run;
mod check;
mod child;
mod consent;
mod drive;
mod hand_over;
mod input;
mod open_fleets;
mod port;
mod read;
mod start;
mod turn;
mod withdraw;
mod word;

pub use adoption::{EarlierFleet, MemberStanding};
pub(crate) use child::awaits_plan;
pub(crate) use drive::FleetDrive;
pub(crate) use input::{fleet_input, new_fleet_history};
pub(crate) use open_fleets::OpenFleets;
pub use start::FleetStart;
pub(crate) use word::FleetWord;
