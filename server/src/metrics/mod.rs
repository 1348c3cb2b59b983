//! `/metrics`, in Prometheus' text format. docs/reference/metrics.md lists the metrics.

mod exposition;
mod journal;
mod process;
mod runs;
mod scrape;
mod worker;

pub(crate) use scrape::{CONTENT_TYPE, render};
pub(crate) use worker::SendOutcome;
pub use worker::WorkerMetrics;
#[cfg(test)]
pub(crate) use {exposition::Exposition, runs::gauges};
