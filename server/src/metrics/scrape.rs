//! One scrape.

use super::exposition::Exposition;
use super::worker::WorkerMetrics;
use super::{journal, process, runs};
use crate::tracker::Tracker;

pub(crate) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

pub(crate) fn render(tracker: &Tracker, worker: &WorkerMetrics) -> String {
    let mut out = Exposition::default();
    out.gauge("windlass_build_info", "Always 1; the label has the version.");
    out.sample(&[("version", env!("CARGO_PKG_VERSION"))], 1);
    runs::write(&mut out, tracker);
    // The other series count the work on all clusters.
    if !tracker.caller().sees_all() {
        return out.finish();
    }
    worker.write(&mut out);
    journal::write(&mut out, tracker.drivers.member.as_ref());
    process::write(&mut out);
    out.finish()
}
