//! What `windlass serve` adds to a worker: the page, the HTTP API, metrics and notifications.
//!
//! All four read one `Tracker`, which follows the worker's updates on the server's own thread. So
//! no page, scrape or message can delay a step.

mod access;
mod api;
mod clusters;
mod drivers;
mod files;
mod http;
mod metrics;
pub mod notify;
mod page;
mod params;
mod server;
mod steer;
#[cfg(test)]
mod tests;
mod tracker;

pub use crate::http::{DEFAULT_ADDRESS, HttpOptions, ProxyOptions, TlsFiles};
pub use files::{FileSettings, FilesOnDisk};
pub use metrics::WorkerMetrics;
pub use notify::NotifyTargets;
pub use page::html_export;
pub use server::{BoundServer, RunningServer, ServedWorker};
pub use tracker::LogSink;
