//! User-defined health probes (alerts, HTTP, commands) that must pass before more nodes are
//! updated.
//!
//! A spec is journaled verbatim, so it holds only references to secrets, such as a token file.

mod command;
mod finding;
mod http_probe;
mod probe;
mod prometheus;
mod request;
mod spec;

pub use probe::{ProbeHealth, ProbesPassed};
pub use request::trimmed;
pub use spec::{CommandProbe, HealthProbes, HttpProbe, PrometheusProbe};
