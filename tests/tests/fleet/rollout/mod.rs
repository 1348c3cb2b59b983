//! Describing, planning, starting and rehearsing a fleet.

mod apply;
mod file;
mod hubs;
mod mock_hub;
mod plan;
mod rehearse;
mod review;
mod support;
mod waves;
