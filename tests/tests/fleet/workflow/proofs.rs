//! The faults of `windlass_tests::proof`, at each step of a fleet. Its effects are the runs that it
//! starts. A day passes after each crash. A fleet makes no temporary changes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::time::sleep;
use windlass_activities::fleet::ChildEnd;
use windlass_engine::control::Action;
use windlass_engine::journal::MemoryJournal;
use windlass_engine::view::{RunView, StepKind};
use windlass_engine::{ActivityError, AttemptHook, AttemptInfo, Before, Json};
use windlass_tests::{on_paused_time, prove_cases};
use windlass_workflows::fleet::{ClusterCount, RolloutStrategy};

use super::scripted::{HOUR, ScriptedFault, ScriptedFleet, fleet_of, tolerating};

/// Three for each of five clusters, less the check of the one that fails. The canary is checked again
/// three times, and the fleet waits for such a check twice.
const ATTEMPTS: usize = 19;

#[derive(Clone, Copy, Debug)]
enum AttemptFault {
    Crash,
    Repeat,
    FailOnce,
    FailPermanently,
    LoseReply,
}

struct FaultAtAttempt {
    fault: AttemptFault,
    at: usize,
    attempts: AtomicUsize,
    ended: AtomicUsize,
    journal: MemoryJournal,
}

impl AttemptHook for FaultAtAttempt {
    fn before(&self, _: &AttemptInfo) -> Before {
        let is_due = self.attempts.fetch_add(1, Ordering::Relaxed) == self.at;
        match self.fault {
            AttemptFault::Repeat => Before::Repeat,
            _ if !is_due => Before::Proceed,
            AttemptFault::LoseReply => Before::Proceed,
            AttemptFault::Crash => {
                self.journal.fail_after(0);
                Before::Fail(ActivityError::unknown("crash", "injected"))
            }
            AttemptFault::FailOnce => Before::Fail(ActivityError::transient("test", "injected")),
            AttemptFault::FailPermanently => {
                Before::Fail(ActivityError::permanent("test", "injected"))
            }
        }
    }

    fn after(
        &self,
        _: &AttemptInfo,
        result: Result<Json, ActivityError>,
    ) -> Result<Json, ActivityError> {
        let is_due = self.ended.fetch_add(1, Ordering::Relaxed) == self.at;
        if is_due && matches!(self.fault, AttemptFault::LoseReply) {
            return Err(ActivityError::unknown("lost", "injected"));
        }
        result
    }
}

fn five_clusters() -> ScriptedFleet {
    let strategy = RolloutStrategy {
        max_concurrency: Some(ClusterCount::Number(2)),
        min_success_seconds: 600,
        progress_deadline_seconds: Some(7200),
        ..tolerating(2)
    };
    let input = fleet_of(&[1, 3, 1], strategy);
    ScriptedFleet::new(&input, &[("c2", ScriptedFault::Fails)])
}

/// Drives a fleet with a fault, then with a new worker.
async fn disturbed(
    crash_after: Option<u64>,
    fault: Option<(AttemptFault, usize)>,
) -> ScriptedFleet {
    let mut fleet = five_clusters();
    let hook = fault.map(|(fault, at)| {
        Arc::new(FaultAtAttempt {
            fault,
            at,
            attempts: AtomicUsize::default(),
            ended: AtomicUsize::default(),
            journal: fleet.journal.clone(),
        })
    });
    fleet.drive(crash_after, hook.clone().map(|hook| hook as _));
    sleep(24 * HOUR).await;
    let was_hit = hook.is_none_or(|hook| hook.attempts.load(Ordering::Relaxed) > hook.at);
    assert!(was_hit && (crash_after.is_none() || fleet.ending() == "open"));
    fleet.drive(None, None);
    sleep(24 * HOUR).await;
    fleet
}

#[track_caller]
fn assert_undisturbed(fleet: &ScriptedFleet, what: &str) {
    let started = fleet.started();
    let mut names: Vec<&str> = started.split(' ').collect();
    // Within a wave, a repeated start may be overtaken.
    names[1..4].sort_unstable();
    assert_eq!(names, ["c0", "c1", "c2", "c3", "c4"], "{what}");
    assert_eq!(fleet.states(), "done done failed done done", "{what}");
    let ending = "failed: 4 of 5 clusters done, 1 failed: c2: its run failed: no disk";
    assert_eq!(fleet.ending(), ending, "{what}");
}

fn at_every_attempt(fault: AttemptFault) {
    for at in 0..ATTEMPTS {
        on_paused_time(async {
            let fleet = disturbed(None, Some((fault, at))).await;
            assert_undisturbed(&fleet, &format!("{fault:?} at attempt {at}"));
        });
    }
}

#[test]
fn survives_a_crash_at_every_append() {
    let appends = on_paused_time(async { disturbed(None, None).await.journal.appends() });
    assert!(appends > 10, "{appends}");
    for append in 0..appends - 1 {
        on_paused_time(async {
            let fleet = disturbed(Some(append), None).await;
            assert_undisturbed(&fleet, &format!("a crash at append {append}"));
        });
    }
}

#[test]
fn no_run_starts_and_goes_on_after_a_cancel_at_any_append() {
    let appends = on_paused_time(async { disturbed(None, None).await.journal.appends() });
    let cases = (0..appends - 1).map(|append| (format!("a cancel at append {append}"), append));
    prove_cases(cases, async |what, append| {
        let mut fleet = five_clusters();
        fleet.drive(Some(append), None);
        sleep(24 * HOUR).await;
        let before = fleet.started();
        fleet.send_offline(Action::Cancel);
        fleet.drive(None, None);
        sleep(24 * HOUR).await;
        assert_ne!(fleet.ending(), "open", "{what}");
        if append > 0 {
            assert_eq!(fleet.started(), before, "{what}");
            return;
        }
        // A fleet that no worker has driven yet hears of the cancel only after its first start.
        let children = fleet.port.children.lock();
        assert!(children.iter().all(|child| child.end == ChildEnd::Cancelled));
    });
}

#[test]
fn survives_a_crash_before_every_effect() {
    at_every_attempt(AttemptFault::Crash);
}

#[tokio::test(start_paused = true)]
async fn survives_every_activity_twice() {
    let fleet = disturbed(None, Some((AttemptFault::Repeat, 0))).await;
    assert_undisturbed(&fleet, "every activity twice");
}

#[test]
fn survives_every_lost_reply() {
    at_every_attempt(AttemptFault::LoseReply);
}

#[test]
fn survives_or_reports_every_failed_activity() {
    at_every_attempt(AttemptFault::FailOnce);
    for at in 0..ATTEMPTS {
        on_paused_time(async {
            let fleet = disturbed(None, Some((AttemptFault::FailPermanently, at))).await;
            let told = fleet.gate().unwrap_or_else(|| fleet.ending());
            let view = RunView::fold(&fleet.journal.records()).unwrap();
            let failed = view.steps.iter().find(|step| step.error.is_some()).unwrap();
            if matches!(&failed.kind, StepKind::Activity { name, .. } if name == "await-recheck") {
                assert_undisturbed(&fleet, "a failed wait only brings the next check forward");
            } else {
                assert!(told.contains("no answer: injected"), "{at}: {told}");
            }
        });
    }
}
