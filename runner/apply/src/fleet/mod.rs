//! Describing and planning a fleet.

mod commit;
mod example;
pub mod file;
mod keys;
mod options;
mod plan;
pub mod render;
mod schema;
mod start;
mod statement;
mod survey;
mod yaml;

pub use example::example;
pub use file::FleetFile;
pub use plan::FleetPlan;
pub use schema::schema;
pub use survey::discover;
pub use yaml::is_other_yaml;
