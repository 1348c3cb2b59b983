//! Waits for a condition: driven by changes rather than polling alone, and always able to report
//! why it is not met.

mod causes;
mod drains;
mod machines;
mod motion;
mod neighbours;
pub mod reporter;
mod unblocking;
mod yielding;

use std::time::Duration;

use futures::future::BoxFuture;
use windlass_cluster::{ApiState, Cluster, Snapshot};
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use crate::check::AcceptedFindings;
use crate::condition::health::{Bearing, NextStep, findings};
use crate::condition::recorded::{API_SERVER, LOGIN, Symptom};
use crate::condition::{Concern, READING, Reason, Verdict};
use crate::recorder::record_changes;
pub use drains::blocked_now;
pub use machines::being_deleted;
pub use motion::{drain_moves, inspect_drain};
use reporter::Reporter;
pub use unblocking::{PodFate, announce_fate};

/// Reevaluation interval when nothing changes: time thresholds pass without events.
const SAFETY_CHECK: Duration = Duration::from_secs(60);

/// After so long without a look, as when the machine has slept, the view is read again.
const STALE: Duration = Duration::from_mins(3);

/// A simulated cluster on a busy machine may stand still for this long, in real time.
pub const STALL: Duration = Duration::from_secs(5);

/// Minimum reevaluation interval when nothing changes.
const SHORTEST_PAUSE: Duration = Duration::from_secs(1);

/// Options for a wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WaitOptions {
    /// Consecutive samples required.
    pub samples: u32,
    /// The interval between samples.
    pub spacing: Duration,
    /// The longest API outage before this attempt fails.
    pub outage_budget: Duration,
    /// Report only the condition, without diagnostics. For when everything else is expected to be
    /// down.
    pub alone: bool,
    /// The caller reports API outages itself, with more detail.
    pub outage_reported_elsewhere: bool,
}

/// Outside a declared outage, an API server returns within minutes. Half an hour covers a reboot of
/// the control-plane node serving the address.
pub const OUTAGE_BUDGET: Duration = Duration::from_mins(30);

/// The error code of an attempt that has used up its outage budget.
pub const API_LOST: &str = "api-lost";

impl Default for WaitOptions {
    fn default() -> Self {
        Self {
            samples: 1,
            spacing: Duration::ZERO,
            outage_budget: OUTAGE_BUDGET,
            alone: false,
            outage_reported_elsewhere: false,
        }
    }
}

/// The state when a wait's condition was met.
#[derive(Clone, Debug)]
pub struct WaitOutcome {
    pub evidence: String,
    /// The snapshot that met the condition.
    pub snapshot: Snapshot,
}

/// Waits until `judge` returns met. Its failures are permanent.
pub async fn wait_for(
    cx: &ActivityContext<Cluster>,
    wait: WaitOptions,
    mut judge: impl FnMut(&Snapshot) -> Verdict + Send,
) -> Result<WaitOutcome, ActivityError> {
    wait_boxed(cx, wait, &AcceptedFindings::new(), &mut judge).await
}

/// The same, but its reports call no one for what a person has `accepted`.
pub async fn wait_despite(
    cx: &ActivityContext<Cluster>,
    wait: WaitOptions,
    accepted: &AcceptedFindings,
    mut judge: impl FnMut(&Snapshot) -> Verdict + Send,
) -> Result<WaitOutcome, ActivityError> {
    wait_boxed(cx, wait, accepted, &mut judge).await
}

/// Leaves out the diagnostics of an object whose findings all pass, unless the wait is for it.
fn omit_accepted(
    noticed: &mut Vec<Reason>,
    verdict: &Verdict,
    snapshot: &Snapshot,
    accepted: &AcceptedFindings,
) {
    if accepted.is_empty() {
        return;
    }
    let stopping = |accepted: &AcceptedFindings| -> Vec<String> {
        let mut found = findings(snapshot, &[], &NextStep::Other, accepted);
        found.retain(|it| it.bearing != Bearing::Passes);
        found.into_iter().map(|it| it.key.object).collect()
    };
    let mut left = stopping(accepted);
    left.extend(verdict.reasons().iter().map(|it| it.subject.clone()));
    let all = stopping(&AcceptedFindings::new());
    noticed.retain(|it| !all.contains(&it.subject) || left.contains(&it.subject));
}

type Predicate<'a> = dyn FnMut(&Snapshot) -> Verdict + Send + 'a;

/// Compiles the loop once for all conditions, and keeps its state out of the callers' futures.
fn wait_boxed<'a>(
    cx: &'a ActivityContext<Cluster>,
    wait: WaitOptions,
    accepted: &'a AcceptedFindings,
    judge: &'a mut Predicate<'a>,
) -> BoxFuture<'a, Result<WaitOutcome, ActivityError>> {
    Box::pin(wait_loop(cx, wait, accepted, judge))
}

async fn wait_loop(
    cx: &ActivityContext<Cluster>,
    wait: WaitOptions,
    accepted: &AcceptedFindings,
    judge: &mut Predicate<'_>,
) -> Result<WaitOutcome, ActivityError> {
    let mut snapshots = cx.world().snapshots();
    let mut samples = Samples::default();
    let mut reporter = Reporter::new(cx);
    let stale = stale_after(cx.world());
    let mut looked_at = snapshots.borrow().watches.heard_at();
    loop {
        let now = cx.world().time();
        if looked_at.replace(now).is_some_and(|at| now.since(at) > stale) {
            cx.world().relist();
        }
        let mut snapshot = snapshots.borrow_and_update().clone();
        snapshot.now = now;
        let mut pause = SAFETY_CHECK;
        let current = cx.world().is_current(&snapshot);
        if current && snapshot.api() == ApiState::Reachable {
            record_changes(&snapshot);
        }
        match followed(&snapshot, current, wait.outage_budget, cx.now()) {
            SnapshotReadiness::GiveUp(error) => return Err(error),
            SnapshotReadiness::No(_)
                if wait.outage_reported_elsewhere
                    && matches!(snapshot.api(), ApiState::Lost { .. }) =>
            {
                samples = Samples::default();
                reporter.clear_report();
            }
            SnapshotReadiness::Reading => {
                samples = Samples::default();
                reporter.report_progress(READING.to_owned());
            }
            SnapshotReadiness::No(reason) => {
                samples = Samples::default();
                reporter.give(&[reason]);
            }
            SnapshotReadiness::Yes => match (judge(&snapshot), reporter.compare(&snapshot)) {
                (Verdict::Failed { code, message }, _) => {
                    return Err(ActivityError::permanent(code, message));
                }
                (verdict @ Verdict::NotYet { .. }, _) if wait.alone => {
                    samples = Samples::default();
                    reporter.give(verdict.reasons());
                }
                (verdict @ Verdict::NotYet { .. }, mut noticed) => {
                    omit_accepted(&mut noticed, &verdict, &snapshot, accepted);
                    samples = Samples::default();
                    reporter.explain(&verdict, noticed, &snapshot).await;
                    pause = reporter.pause(&snapshot).unwrap_or(pause).clamp(SHORTEST_PAUSE, pause);
                }
                (Verdict::Met { evidence }, _) => {
                    if samples.count(&wait, cx.now()) {
                        return Ok(WaitOutcome {
                            evidence: reporter.with_troubles(evidence),
                            snapshot,
                        });
                    }
                    pause = wait.spacing;
                    reporter.report_progress(format!(
                        "{evidence}; sample {} of {}",
                        samples.taken, wait.samples
                    ));
                }
            },
        }
        // While a snapshot is held, the watches must copy what they change.
        drop(snapshot);
        tokio::select! {
            changed = snapshots.changed() => if changed.is_err() {
                return Err(ActivityError::transient("watch-ended", "the watches have ended"));
            },
            () = cx.sleep(pause) => reporter.beat(),
        }
    }
}

/// The longest time between two looks of a wait that sees its cluster.
pub fn stale_after(cluster: &Cluster) -> Duration {
    STALE.max(STALL.mul_f64(cluster.clock_speed()))
}

/// A longer API outage is more than a host reboot.
const LONGEST_REBOOT: Duration = Duration::from_mins(15);

/// Whether a snapshot may be evaluated.
enum SnapshotReadiness {
    Yes,
    Reading,
    No(Reason),
    GiveUp(ActivityError),
}

fn followed(
    snapshot: &Snapshot,
    current: bool,
    budget: Duration,
    now: Timestamp,
) -> SnapshotReadiness {
    match snapshot.api() {
        ApiState::Reachable if current => SnapshotReadiness::Yes,
        ApiState::Reachable | ApiState::Reading => SnapshotReadiness::Reading,
        ApiState::Forbidden { error } => {
            SnapshotReadiness::GiveUp(ActivityError::permanent("forbidden", error))
        }
        // The user must act; waiting indefinitely loses nothing.
        ApiState::LoginEnded { since, what } => SnapshotReadiness::No(
            Reason::waiting(LOGIN, what).since(Some(since)).graded(Concern::Broken),
        ),
        ApiState::Lost { since, error } if now.since(since) >= budget => {
            let minutes = budget.as_secs() / 60;
            let message =
                format!("the API server has not answered for more than {minutes} min: {error}");
            SnapshotReadiness::GiveUp(ActivityError::transient(API_LOST, message))
        }
        ApiState::Lost { since, error } => {
            let minutes = budget.as_secs() / 60;
            let what =
                format!("{}, waiting up to {minutes} min for it: {error}", Symptom::NoAnswer);
            let concern =
                if now.since(since) < LONGEST_REBOOT { Concern::Waiting } else { Concern::Broken };
            SnapshotReadiness::No(
                Reason::waiting(API_SERVER, what).since(Some(since)).graded(concern),
            )
        }
    }
}

/// Counts good samples in a row.
#[derive(Default)]
struct Samples {
    taken: u32,
    last: Option<Timestamp>,
}

impl Samples {
    /// Counts a good sample if one is due; returns true once there are enough.
    fn count(&mut self, wait: &WaitOptions, now: Timestamp) -> bool {
        if self.last.is_none_or(|last| now.since(last) >= wait.spacing) {
            self.taken += 1;
            self.last = Some(now);
        }
        self.taken >= wait.samples
    }
}

/// Operators flap after a rollout; the vendor's playbooks require three good samples 30 seconds
/// apart.
pub const SETTLED: WaitOptions = WaitOptions {
    samples: 3,
    spacing: Duration::from_secs(30),
    outage_budget: OUTAGE_BUDGET,
    alone: false,
    outage_reported_elsewhere: false,
};

#[cfg(test)]
mod tests;
