//! Probes of the user's own: alerts, HTTP addresses, commands. What must be well before the next nodes follow.
//!
//! A specification holds references to secrets, a token's file and never a token: it stands in the journal as it is.

mod command;
mod finding;
mod http_probe;
mod probe;
mod prometheus;
mod request;
mod spec;

pub use probe::{ProbeHealth, ProbesPassed};
pub use spec::{CommandProbe, HealthProbes, HttpProbe, PrometheusProbe};
