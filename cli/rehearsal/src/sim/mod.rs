//! Everything that needs the simulator: its clusters, dumps, and rehearsals with their reports.

pub mod baseline;
pub mod cluster;
mod comparison;
pub mod dump;
pub mod fleet;
mod hosted_report;
pub mod kubeconfig;
pub mod person;
pub mod report;
mod reported;
mod rule;
mod transcript;
pub mod workflows;
