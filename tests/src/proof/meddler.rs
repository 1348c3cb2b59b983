//! Another actor undoes the run's temporary changes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use parking_lot::Mutex;
use tokio::sync::Notify;
use windlass_engine::{AttemptHook, AttemptInfo, Before, RunEnd};
use windlass_sim::SimClock;

use super::changes::{Change, Clusters, MEDDLER};
use super::{Proof, assert_completed, assert_rule};
use crate::fixture::{RunOutcome, TestCluster};
use crate::sample::prove_cases;

/// How long a change may stay undone while no node moves.
const PATIENCE: Duration = Duration::from_mins(15);

#[derive(Clone)]
pub(super) struct Case {
    attempt: usize,
    change: usize,
    /// False if the run is about to revert the change anyway.
    must_notice: bool,
}

/// Another actor undoes each temporary change at each step. The run restores and reports it, and
/// completes, and the rule holds.
pub fn undo_every_change(proof: &Proof) {
    let baseline = proof.baseline();
    assert!(
        !(baseline.pauses && baseline.undoings.is_empty()),
        "the run's pauses were not found on the cluster"
    );
    prove_cases(baseline.undoings, async |what, case| {
        let (cluster, clusters) = proof.set_up().await;
        let cue = Arc::new(Cue {
            at: case.attempt,
            seen: AtomicUsize::default(),
            changes: Mutex::default(),
            clusters: clusters.clone(),
            reached: Notify::new(),
        });
        let meddler = async {
            cue.reached.notified().await;
            let change = cue.changes.lock().remove(case.change);
            // No actor can meddle while the API is down.
            clusters.undo(&change).await.ok()?;
            let restored = tokio::time::timeout(PATIENCE, change.in_force()).await;
            Some((change, restored.is_ok()))
        };
        let run = async {
            proof.start(&cluster, None, Some(cue.clone())).await;
            assert!(cue.seen.load(Ordering::Relaxed) > cue.at, "{what}: not reached");
            proof.go_on_with_approvals(&cluster).await;
        };
        let (undone, ()) = tokio::join!(meddler, run);
        if let (Some((words, check)), RunOutcome::Failed(error)) =
            (proof.hooks.gives_up, cluster.ending())
            && error.contains(words)
        {
            assert_rule(&cluster, what).await;
            return check(&cluster).await;
        }
        assert_completed(&cluster, what);
        assert_rule(&cluster, what).await;
        if let Some((change, is_restored)) = undone.filter(|_| case.must_notice) {
            assert!(is_restored, "{what}: it was not restored");
            assert_reported(&cluster, &change, what);
        }
        (proof.hooks.after)(&cluster).await;
    });
}

fn assert_reported(cluster: &TestCluster, change: &Change, what: &str) {
    let Some(RunEnd::Completed(output)) = cluster.state().and_then(|run| run.ended) else {
        unreachable!("the run has completed");
    };
    let report = output.to_value()["interference"].to_string();
    assert!(
        report.contains(&change.name) && (report.contains(MEDDLER) || !change.shows_who_undid_it()),
        "{what}: the run reports this interference: {report}"
    );
}

/// One case for each step of an undisturbed run and each change that is in force at its start.
pub(super) fn cases(cluster: &TestCluster, observer: &Observer) -> Vec<(String, Case)> {
    let disruptions = cluster.sim.disruptions();
    let steps = observer.steps.lock();
    let mut cases = Vec::new();
    for (attempt, step) in steps.iter().enumerate() {
        for (index, change) in step.changes.iter().enumerate() {
            let next = steps.get(attempt + 1);
            if change.has_other_values() && next.is_none_or(|next| !next.changes.contains(change)) {
                continue;
            }
            let later = steps[attempt..].iter();
            let last = later.take_while(|step| step.changes.contains(change)).last();
            let until = last.map_or(step.at, |last| last.at);
            let matters = disruptions.iter().any(|one| (step.at..until).contains(&one.at));
            let must_notice = (until - step.at).to_std().is_ok_and(|left| left > PATIENCE)
                || (matters && until - step.at > TimeDelta::minutes(1));
            // An unpause at the moment of the run's own can't be told from it.
            let mut at_once = steps[attempt..].iter().take_while(|it| it.at == step.at);
            let is_lifted = at_once.any(|it| it.activity == "open-round")
                && change.to_string().contains("machineconfigpool");
            let case = Case { attempt, change: index, must_notice: must_notice && !is_lifted };
            let what = format!("{change} is undone at attempt {attempt}, {}", step.activity);
            cases.push((what, case));
        }
    }
    cases
}

/// Notes the changes in force at each step.
pub(super) struct Observer {
    clusters: Clusters,
    clock: SimClock,
    steps: Mutex<Vec<Step>>,
}

struct Step {
    at: DateTime<Utc>,
    activity: String,
    changes: Vec<Change>,
}

impl Observer {
    pub(super) fn new(cluster: &TestCluster, clusters: Clusters) -> Self {
        Self { clusters, clock: cluster.sim.clock().clone(), steps: Mutex::default() }
    }

    pub(super) fn note(&self, info: &AttemptInfo) {
        self.steps.lock().push(Step {
            at: self.clock.now(),
            activity: info.activity.clone(),
            changes: self.clusters.changes(),
        });
    }
}

/// Wakes the meddler at an attempt.
struct Cue {
    at: usize,
    seen: AtomicUsize,
    clusters: Clusters,
    /// Those in force at that attempt.
    changes: Mutex<Vec<Change>>,
    reached: Notify,
}

impl AttemptHook for Cue {
    fn before(&self, _: &AttemptInfo) -> Before {
        if self.seen.fetch_add(1, Ordering::Relaxed) == self.at {
            *self.changes.lock() = self.clusters.changes();
            self.reached.notify_one();
        }
        Before::Proceed
    }
}
