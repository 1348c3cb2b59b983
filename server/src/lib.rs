//! What `windlass serve` adds to a worker: the page, the HTTP API, metrics and notifications.
//!
//! All four read one `Tracker`, which follows the worker's updates on the server's own thread. So no
//! page, scrape or message can delay a step.

mod call;
mod metrics;
pub mod notify;
mod tracker;

pub use metrics::WorkerMetrics;
pub use notify::NotifyTargets;
