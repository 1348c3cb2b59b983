//! What this process has counted since it started.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use windlass_engine::Metric;

use super::exposition::{DurationHistogram, Exposition};

/// From one request to the rollout of a large pool.
const STEP_BOUNDS: [f64; 8] = [1.0, 10.0, 60.0, 300.0, 900.0, 3600.0, 14_400.0, 86_400.0];

/// From a fast disk to one that holds up the worker.
const APPEND_BOUNDS: [f64; 9] = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.05, 0.25, 1.0, 5.0];

/// Counters of the worker and of notifications. Clones share them.
#[derive(Clone, Default)]
pub struct WorkerMetrics(Arc<Mutex<ProcessCounts>>);

#[derive(Clone)]
struct ProcessCounts {
    started_unix_seconds: i64,
    /// By activity and outcome.
    attempts: BTreeMap<(String, &'static str), u64>,
    steps: BTreeMap<String, DurationHistogram>,
    /// By workflow and status.
    ended: BTreeMap<(String, &'static str), u64>,
    appends: DurationHistogram,
    targets: BTreeMap<String, TargetCounts>,
}

#[derive(Clone, Default)]
struct TargetCounts {
    outcomes: BTreeMap<SendOutcome, usize>,
    pending: usize,
    is_disabled: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SendOutcome {
    Delivered,
    /// An attempt failed; the message is kept.
    Failed,
    /// The message is lost.
    Dropped,
    /// What the message reports was over before it could be delivered.
    Withdrawn,
}

const OUTCOMES: [(SendOutcome, &str); 4] = [
    (SendOutcome::Delivered, "delivered"),
    (SendOutcome::Failed, "failed"),
    (SendOutcome::Dropped, "dropped"),
    (SendOutcome::Withdrawn, "withdrawn"),
];

impl Default for ProcessCounts {
    fn default() -> Self {
        Self {
            started_unix_seconds: chrono::Utc::now().timestamp(),
            attempts: BTreeMap::new(),
            steps: BTreeMap::new(),
            ended: BTreeMap::new(),
            appends: DurationHistogram::new(&APPEND_BOUNDS),
            targets: BTreeMap::new(),
        }
    }
}

impl WorkerMetrics {
    /// The worker's metrics hook.
    pub fn observe(&self, metric: Metric<'_>) {
        let mut counts = self.0.lock();
        let (step, outcome) = match metric {
            Metric::StepEnded { step, ok, duration, .. } => {
                let histogram = counts.steps.entry(step.to_owned());
                histogram.or_insert_with(|| DurationHistogram::new(&STEP_BOUNDS)).observe(duration);
                (step, if ok { "completed" } else { "failed" })
            }
            Metric::StepRetried { step, .. } => (step, "retried"),
            Metric::StepInDoubt { step, .. } => (step, "in_doubt"),
            Metric::Committed { duration, .. } => return counts.appends.observe(duration),
            Metric::RunEnded { workflow, status, .. } => {
                *counts.ended.entry((workflow.to_owned(), status.as_str())).or_default() += 1;
                return;
            }
            Metric::RunStarted { .. }
            | Metric::RunParked { .. }
            | Metric::WorkflowBlocked { .. }
            | _ => {
                return;
            }
        };
        *counts.attempts.entry((step.to_owned(), outcome)).or_default() += 1;
    }

    pub(crate) fn count_sent(&self, target: &str, outcome: SendOutcome, messages: usize) {
        let mut counts = self.0.lock();
        let target = counts.targets.entry(target.to_owned()).or_default();
        *target.outcomes.entry(outcome).or_default() += messages;
    }

    pub(crate) fn set_outbox(&self, target: &str, pending: usize, is_disabled: bool) {
        let mut counts = self.0.lock();
        let target = counts.targets.entry(target.to_owned()).or_default();
        target.pending = pending;
        target.is_disabled = is_disabled;
    }

    pub(super) fn write(&self, out: &mut Exposition) {
        // The worker waits for this lock, so it is held for a copy only.
        let counts = self.0.lock().clone();
        out.counter("windlass_runs_ended_total", "Runs that this process has ended.");
        for ((workflow, status), count) in &counts.ended {
            out.sample(&[("workflow", workflow), ("status", status)], count);
        }
        out.counter("windlass_attempts_total", "Attempts of activities, by outcome.");
        for ((activity, outcome), count) in &counts.attempts {
            out.sample(&[("activity", activity), ("outcome", outcome)], count);
        }
        out.histogram("windlass_step_duration_seconds", "Time of a step, with all its retries.");
        for (activity, histogram) in &counts.steps {
            out.buckets(&[("activity", activity)], histogram);
        }
        out.histogram(
            "windlass_journal_append_duration_seconds",
            "Time to write and sync a commit.",
        );
        out.buckets(&[], &counts.appends);
        out.counter("windlass_notifications_total", "Attempts to notify, by outcome.");
        for (name, target) in &counts.targets {
            for (outcome, word) in OUTCOMES {
                let count = target.outcomes.get(&outcome).unwrap_or(&0);
                out.sample(&[("target", name), ("outcome", word)], count);
            }
        }
        out.gauge("windlass_notifications_pending", "Messages that are not delivered yet.");
        for (name, target) in &counts.targets {
            out.sample(&[("target", name)], target.pending);
        }
        out.gauge("windlass_notification_target_disabled", "1 after a target has answered 410.");
        for (name, target) in &counts.targets {
            out.sample(&[("target", name)], u8::from(target.is_disabled));
        }
        out.gauge("process_start_time_seconds", "When the server started.");
        out.sample(&[], counts.started_unix_seconds);
    }
}
