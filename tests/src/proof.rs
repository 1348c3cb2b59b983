//! The proofs that every workflow must pass: crash anywhere, repeat anything, fail anything, lose
//! any reply, and the cluster has seen the same writes as in an undisturbed run. Cancel or stop
//! anywhere, delay anything, undo any change, and no node is disrupted unless a person allowed it.
//! Overtake the run in any wait, and nothing is disrupted twice.

mod cancel;
mod changes;
mod delay;
mod judged;
mod meddler;
mod overtake;
mod recover;
mod stop;

use std::collections::BTreeMap;
use std::future::Future;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use changes::Clusters;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use parking_lot::Mutex;
use serde_json::Value;
use windlass_engine::journal::MemoryJournal;
use windlass_engine::{ActivityError, AttemptHook, AttemptInfo, Before, CommandId, Event};
use windlass_history::report::step::traced_history;
use windlass_judge::{judge, watch_and_judge};
use windlass_sim::faults::ApiFault;
use windlass_sim::{ClusterShape, Scenario};

use crate::fixture::{RunOutcome, TestCluster};
use crate::sample::{prove_fewer_cases, proving_all};

pub use cancel::{cancel_after_every_rejection, cancel_at_every_append};
pub use delay::delay_every_step;
pub use judged::assert_judge_sees;
pub use meddler::undo_every_change;
pub use overtake::overtake_every_wait;
pub use recover::{crash_at_every_append, recover_from_every_fault};
pub use stop::{StopKind, finish_in_a_pause, set_stop, stop_at_every_append};

/// The workflow and cluster under test.
#[derive(Clone)]
pub struct Proof {
    /// The workflow's registered name.
    pub workflow: &'static str,
    pub input: Value,
    /// The gates approved in advance.
    pub approvals: Vec<String>,
    pub shape: ClusterShape,
    /// Setup and final checks.
    pub hooks: Hooks,
}

/// Hooks around a run: cluster setup and final checks.
#[derive(Clone, Copy)]
pub struct Hooks {
    /// Sets up the cluster.
    pub before: for<'a> fn(&'a TestCluster) -> LocalBoxFuture<'a, ()>,
    /// Checks the final state; panics if it is wrong.
    pub after: for<'a> fn(&'a TestCluster) -> LocalBoxFuture<'a, ()>,
    /// The part of a write that must match across runs; `None` if the write may repeat.
    pub effect: fn(&str) -> Option<String>,
    /// Delay between a crash and the next worker.
    pub away: Duration,
    /// The activity at which fault injection starts, if earlier ones are covered elsewhere.
    pub since: Option<&'static str>,
    /// Part of the error with which the run may give up when a change is undone, and the check of
    /// the cluster then.
    pub gives_up: Option<(&'static str, Check)>,
    /// The run that takes the cluster back after this one has completed.
    pub opposite: Option<fn() -> Proof>,
    /// Where the proofs of one `proofs!` keep the undisturbed run, so that it runs once.
    pub baseline: Option<&'static OnceLock<Baseline>>,
}

type Check = for<'a> fn(&'a TestCluster) -> LocalBoxFuture<'a, ()>;

impl Default for Hooks {
    fn default() -> Self {
        Self {
            before: |_| async {}.boxed_local(),
            after: |_| async {}.boxed_local(),
            effect: |effect| Some(effect.to_owned()),
            away: Duration::ZERO,
            since: None,
            gives_up: None,
            opposite: None,
            baseline: None,
        }
    }
}

/// An undisturbed run: the baseline for all others.
#[derive(Clone)]
pub struct Baseline {
    effects: Vec<String>,
    /// Number of writes, including repeatable ones.
    writes: usize,
    appends: Range<u64>,
    attempts: Range<usize>,
    /// The activity of every attempt.
    activities: Vec<String>,
    /// The gates that opened.
    gates: Vec<String>,
    /// Whether the run paused anything.
    pauses: bool,
    /// The cases of [`undo_every_change`].
    undoings: Vec<(String, meddler::Case)>,
    waits: Vec<overtake::Wait>,
    disruptions: Vec<overtake::Disrupted>,
    duration: Duration,
}

const HOUR: Duration = Duration::from_secs(3600);

/// More resumes than the crashes of any case need; a run that exceeds this is stuck.
const MAX_RESUMES: usize = 5;

impl Proof {
    /// The same, with this long between a crash and the next worker.
    #[must_use]
    pub fn away_for_hours(mut self, hours: u64) -> Self {
        self.hooks.away = Duration::from_secs(hours * 3600);
        self
    }

    /// The same on a cluster with only the platform's pods, whose operators and nodes update in
    /// minutes. `tests/soak` keeps the cluster as it is.
    #[must_use]
    pub fn quick(mut self) -> Self {
        if !proving_all() {
            self.shape.workloads_per_node = 0;
            self.shape.timing.operators_minutes = 5.0;
            self.shape.timing.write_minutes = 0.3;
            self.shape.timing.reboot_minutes = 1.0;
        }
        self
    }

    /// Like `quick`, with these pools, such as `worker=2,infra=1`.
    #[must_use]
    pub fn quick_on(mut self, pools: &str) -> Self {
        if !proving_all() {
            self.shape = self.shape.with_pools(pools).expect("such pools can be");
        }
        self.quick()
    }

    /// The same without the approval of this gate, so that a run stops there.
    #[must_use]
    pub fn until_gate(mut self, gate: &str) -> Self {
        self.approvals.retain(|approved| approved != gate);
        self
    }

    /// A new cluster of this shape, which `hooks.before` has not set up.
    pub fn cluster(&self) -> TestCluster {
        self.test_cluster(Vec::new())
    }

    /// Drives a run on a new cluster as far as possible. Calls none of `hooks`.
    pub async fn run(&self) -> TestCluster {
        let cluster = self.cluster();
        self.run_on(&cluster).await;
        cluster
    }

    /// Like `run`, on a cluster that the test has prepared.
    pub async fn run_on(&self, cluster: &TestCluster) {
        cluster.run(&self.input, &self.approvals).await;
    }

    fn test_cluster(&self, faults: Vec<ApiFault>) -> TestCluster {
        TestCluster::new(
            self.workflow,
            self.shape.clone(),
            Scenario { api: faults, ..Scenario::default() },
        )
    }

    /// Which nodes share a round depends on the disturbance, and so do the taints of those that
    /// wait. So the choices come last, sorted by node.
    fn effects(&self, cluster: &TestCluster) -> Vec<String> {
        let (mut effects, mut choices) = (Vec::new(), Vec::new());
        for effect in cluster.effects() {
            if effect.contains("/desiredImage\":") {
                choices.extend(effect.split("/desiredImage").next().map(str::to_owned));
            } else if !effect.contains("{\"spec\":{\"taints\"") && !effect.contains("how-to-stop") {
                effects.extend((self.hooks.effect)(&effect));
            }
        }
        choices.sort();
        [effects, choices].concat()
    }

    async fn set_up(&self) -> (TestCluster, Clusters) {
        let cluster = self.cluster();
        (self.hooks.before)(&cluster).await;
        let clusters = Clusters::of(&cluster.sim);
        (cluster, clusters)
    }

    async fn begin(
        &self,
        cluster: &TestCluster,
        crash_after: Option<u64>,
        hook: Option<Arc<dyn AttemptHook>>,
    ) {
        (self.hooks.before)(cluster).await;
        self.start(cluster, crash_after, hook).await;
    }

    async fn start(
        &self,
        cluster: &TestCluster,
        crash_after: Option<u64>,
        hook: Option<Arc<dyn AttemptHook>>,
    ) {
        cluster
            .start(&self.input, &self.approvals, crash_after, hook)
            .await
            .expect("the worker runs");
    }

    fn baseline(&self) -> Baseline {
        match self.hooks.baseline {
            Some(shared) => shared.get_or_init(|| self.undisturbed()).clone(),
            None => self.undisturbed(),
        }
    }

    fn undisturbed(&self) -> Baseline {
        on_paused_time(async {
            let (cluster, clusters) = self.set_up().await;
            let attempts = Arc::new(Attempts {
                observer: meddler::Observer::new(&cluster, clusters),
                since: self.hooks.since,
                journal: cluster.journal.clone(),
                seen: Mutex::default(),
                appends: Mutex::default(),
            });
            let began = tokio::time::Instant::now();
            self.start(&cluster, None, Some(attempts.clone())).await;
            let duration = began.elapsed();
            assert_eq!(
                cluster.ending(),
                RunOutcome::Completed,
                "the undisturbed run: {}",
                cluster.last_failure()
            );
            (self.hooks.after)(&cluster).await;
            let writes = cluster.effects().len();
            let (activities, first) = attempts.seen.lock().clone();
            let (append, attempt) =
                first.expect("the activity that disturbances begin with is in the run");
            let appends = append..cluster.journal.appends();
            let gates = cluster.history().into_iter().filter_map(|record| {
                let Event::GateOpened { gate, .. } = record.event else {
                    return None;
                };
                Some(gate)
            });
            let pauses = cluster.history().into_iter().any(
                |it| matches!(it.event, Event::ChangeHeld { key, .. } if key.contains("pause")),
            );
            let steps = attempts.appends.lock();
            Baseline {
                effects: self.effects(&cluster),
                writes,
                appends,
                attempts: attempt..activities.len(),
                activities,
                gates: gates.collect(),
                pauses,
                undoings: meddler::cases(&cluster, &attempts.observer),
                waits: overtake::Wait::all(&cluster.history(), &steps),
                disruptions: overtake::disruptions(&cluster.sim),
                duration,
            }
        })
    }

    /// Asserts that a disturbed run has completed with the same writes as the baseline.
    async fn assert_like(&self, baseline: &Baseline, cluster: &TestCluster, what: &str) {
        assert_completed(cluster, what);
        assert_eq!(self.effects(cluster), baseline.effects, "{what}: the cluster saw other writes");
        (self.hooks.after)(cluster).await;
        assert_rule(cluster, what).await;
    }

    /// Drives a run on. Approves the gates that ask again, or report interference.
    async fn go_on_with_approvals(&self, cluster: &TestCluster) {
        if cluster.ending() != RunOutcome::Completed {
            cluster.resume(None).await.expect("the worker runs");
        }
        for _ in 0..MAX_RESUMES {
            if let RunOutcome::AtGates(gates) = cluster.ending()
                && (self.approvals.contains(&gates[0]) || gates[0].starts_with("undone-"))
            {
                cluster.approve(&gates[0]).await.expect("the gate is open");
            }
        }
    }
}

fn assert_completed(cluster: &TestCluster, what: &str) {
    let ending = cluster.ending();
    assert!(ending == RunOutcome::Completed, "{what}: {ending:?}: {}", cluster.last_failure());
}

/// Declares a module with one test for each proof.
///
/// `proofs!(name, proof, check)` runs all of them. `check` looks at the cluster after a run that
/// was stopped. `proofs!(name, proof, [crash_at_every_append, …])` runs some, for a variant.
#[macro_export]
macro_rules! proofs {
    ($name:ident, $proof:expr, [$($which:ident),+ $(,)?]) => {
        $crate::proofs!(@tests $name, $proof, $($which()),+);
    };
    ($name:ident, $proof:expr, $check:expr $(,)?) => {
        $crate::proofs!(
            @tests $name,
            $proof,
            recover_from_every_fault(),
            repeat_every_activity(),
            fail_every_activity($check),
            cancel_at_every_append($check),
            cancel_after_every_rejection($check),
            delay_every_step(),
            stop_at_every_append(),
            undo_every_change(),
            overtake_every_wait()
        );
    };
    (@tests $name:ident, $proof:expr, $($which:ident($($check:expr)?)),+) => {
        mod $name {
            use super::*;
            static BASELINE: ::std::sync::OnceLock<$crate::Baseline> = ::std::sync::OnceLock::new();
            $(
                #[test]
                fn $which() {
                    let mut proof = $proof;
                    proof.hooks.baseline = Some(&BASELINE);
                    $crate::$which(&proof $(, $check)?);
                }
            )+
        }
    };
}

/// Each activity runs twice in a row.
pub fn repeat_every_activity(proof: &Proof) {
    let baseline = proof.baseline();
    on_paused_time(async {
        let cluster = proof.test_cluster(Vec::new());
        proof.begin(&cluster, None, Some(Arc::new(RepeatAll))).await;
        proof.assert_like(&baseline, &cluster, "every activity made twice").await;
        // Catches: `history --nodes` does not know a step that reboots.
        for node in traced_history(&cluster.history()).nodes {
            assert!(node.step.is_some() || !node.has_rebooted, "{node:?}");
        }
    });
}

/// Each activity fails permanently, which must leave no unrecorded change.
pub fn fail_every_activity(proof: &Proof, check_left_behind: impl Fn(&TestCluster, &str)) {
    let baseline = proof.baseline();
    let end = baseline.attempts.end;
    let cases = baseline.attempts.map(|at| (format!("attempt {at} of {end} fails"), at));
    prove_fewer_cases(cases, async |what, at| {
        let (cluster, clusters) = proof.set_up().await;
        let seen = AtomicUsize::default();
        let hook = Arc::new(FailAt { at, seen });
        proof.start(&cluster, None, Some(hook)).await;
        assert_stopped_safely(&cluster, &clusters, what, &check_left_behind).await;
    });
}

/// Asserts the rule for a run. If it has ended, a simulated day passes first.
///
/// With Kube-OVN it is an hour, except in `tests/soak`: no operator disrupts nodes there, and a day
/// of probes costs as much as the run.
pub async fn assert_rule(cluster: &TestCluster, what: &str) {
    let sim = &cluster.sim;
    let ledger = cluster.ledger();
    let violations = if sim.kube_ovn().is_some() && !proving_all() {
        if cluster.state().is_some_and(|run| run.ended.is_some()) {
            sim.clock().sleep(HOUR).await;
        }
        judge(sim, &ledger).violations
    } else {
        watch_and_judge(sim, &ledger).await.violations
    };
    assert!(violations.is_empty(), "{what}: {}", violations.join("; "));
}

/// Rejects what a stopped run still asks. The rule must hold, and every change that is left on the
/// cluster must be on record as not reverted.
async fn assert_stopped_safely(
    cluster: &TestCluster,
    clusters: &Clusters,
    what: &str,
    check_left_behind: impl Fn(&TestCluster, &str),
) {
    reject_open_gates(cluster).await;
    let ending = cluster.ending();
    assert!(matches!(ending, RunOutcome::Failed(_) | RunOutcome::Completed), "{what}: {ending:?}");
    check_left_behind(cluster, what);
    assert_rule(cluster, what).await;
    let held = cluster.state().map_or_default(|run| run.held);
    for change in clusters.changes() {
        // An unfinished procedure is on record as a whole.
        let names_it = |key: &String| {
            key.starts_with("unfinished/") || key.split('/').any(|part| part == change.name)
        };
        assert!(
            held.keys().any(names_it),
            "{what}: {change} is left, but not on record: {:?}",
            held.keys()
        );
    }
}

async fn reject_open_gates(cluster: &TestCluster) {
    for _ in 0..MAX_RESUMES {
        let RunOutcome::AtGates(gates) = cluster.ending() else {
            return;
        };
        for gate in gates {
            let sent = cluster
                .send(windlass_engine::control::Action::Reject { gate })
                .expect("the journal works");
            sent.expect("the gate is open");
        }
        cluster.resume(None).await.expect("the worker runs");
    }
}

/// Each case gets its own runtime, for isolation.
pub fn on_paused_time<T>(case: impl Future<Output = T>) -> T {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime can be built").block_on(case)
}

/// Lists attempts, and records the append and attempt counts at which fault injection starts.
struct Attempts {
    observer: meddler::Observer,
    since: Option<&'static str>,
    journal: MemoryJournal,
    seen: Mutex<(Vec<String>, Option<FirstCase>)>,
    /// The journal's appends at the start of each step.
    appends: Mutex<BTreeMap<CommandId, u64>>,
}

type FirstCase = (u64, usize);

impl AttemptHook for Attempts {
    fn before(&self, info: &AttemptInfo) -> Before {
        let mut seen = self.seen.lock();
        let (activities, first) = &mut *seen;
        match self.since {
            None => *first = Some((0, 0)),
            Some(name) if info.activity == name => {
                _ = first.get_or_insert((self.journal.appends(), activities.len()));
            }
            Some(_) => {}
        }
        activities.push(info.activity.clone());
        let mut appends = self.appends.lock();
        appends.entry(info.attempt.command).or_insert(self.journal.appends());
        self.observer.note(info);
        Before::Proceed
    }
}

struct RepeatAll;

impl AttemptHook for RepeatAll {
    fn before(&self, _: &AttemptInfo) -> Before {
        Before::Repeat
    }
}

struct FailAt {
    at: usize,
    seen: AtomicUsize,
}

impl AttemptHook for FailAt {
    fn before(&self, _: &AttemptInfo) -> Before {
        let hit = self.seen.fetch_add(1, Ordering::Relaxed) == self.at;
        if hit {
            Before::Fail(ActivityError::permanent("injected", "an injected failure"))
        } else {
            Before::Proceed
        }
    }
}
