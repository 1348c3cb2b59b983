//! Prometheus' text format, version 0.0.4.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::Duration;

use windlass_engine::secrets::scrub;
use windlass_history::report::format::PushLine as _;

/// Label names and values.
pub(super) type MetricLabels<'a> = [(&'a str, &'a str)];

/// Writes metric families, one after the other.
#[derive(Default)]
pub(crate) struct Exposition {
    text: String,
    family: &'static str,
    series: BTreeSet<String>,
}

impl Exposition {
    pub(super) fn gauge(&mut self, name: &'static str, help: &str) {
        self.begin(name, "gauge", help);
    }

    pub(super) fn counter(&mut self, name: &'static str, help: &str) {
        self.begin(name, "counter", help);
    }

    pub(super) fn histogram(&mut self, name: &'static str, help: &str) {
        self.begin(name, "histogram", help);
    }

    /// Adds a series to the current family. The format forbids duplicates, so the first one wins.
    pub(super) fn sample(&mut self, labels: &MetricLabels<'_>, value: impl Display) {
        self.line("", labels, value);
    }

    pub(super) fn buckets(&mut self, labels: &MetricLabels<'_>, histogram: &DurationHistogram) {
        for (bound, count) in &histogram.buckets {
            self.line("_bucket", &[labels, &[("le", &bound.to_string())]].concat(), count);
        }
        self.line("_bucket", &[labels, &[("le", "+Inf")]].concat(), histogram.count);
        self.line("_sum", labels, histogram.sum.as_secs_f64());
        self.line("_count", labels, histogram.count);
    }

    pub(crate) fn finish(self) -> String {
        self.text
    }

    fn begin(&mut self, name: &'static str, kind: &str, help: &str) {
        self.family = name;
        self.series.clear();
        self.text.line(format!("# HELP {name} {help}"));
        self.text.line(format!("# TYPE {name} {kind}"));
    }

    fn line(&mut self, suffix: &str, labels: &MetricLabels<'_>, value: impl Display) {
        let pair = |(name, value): &(&str, &str)| format!("{name}=\"{}\"", label_value(value));
        let mut series = format!("{}{suffix}", self.family);
        if !labels.is_empty() {
            series.extend(["{", &labels.iter().map(pair).collect::<Vec<_>>().join(","), "}"]);
        }
        if !self.series.contains(&series) {
            self.text.line(format!("{series} {value}"));
            self.series.insert(series);
        }
    }
}

fn label_value(text: &str) -> String {
    scrub(text).replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[derive(Clone)]
pub(super) struct DurationHistogram {
    /// Upper bounds in seconds, with cumulative counts.
    buckets: Vec<(f64, u64)>,
    count: u64,
    sum: Duration,
}

impl DurationHistogram {
    pub(super) fn new(bounds_seconds: &[f64]) -> Self {
        Self {
            buckets: bounds_seconds.iter().map(|bound| (*bound, 0)).collect(),
            count: 0,
            sum: Duration::ZERO,
        }
    }

    pub(super) fn observe(&mut self, duration: Duration) {
        for (bound, count) in &mut self.buckets {
            *count += u64::from(duration.as_secs_f64() <= *bound);
        }
        self.count += 1;
        self.sum = self.sum.saturating_add(duration);
    }
}
