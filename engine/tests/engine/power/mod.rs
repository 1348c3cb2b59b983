//! The journal and the worker under power cuts, disk faults and clock jumps.

mod clocks;
mod cuts;
mod disk;
mod faults;
mod file;
mod harness;
mod pruning;
pub(crate) mod seeds;
mod upkeep;
mod working;
