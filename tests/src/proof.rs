//! The proofs that every workflow must pass: crash anywhere, repeat anything, fail anything, lose
//! any reply, and the cluster has seen the same writes as in an undisturbed run.

use std::future::Future;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use serde_json::Value;
use windlass_engine::journal::MemoryJournal;
use windlass_engine::{ActivityError, AttemptHook, AttemptInfo, Before};
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};
use windlass_sim::{ClusterShape, Scenario};

use crate::sample::prove_cases;
use crate::test_cluster::{RunOutcome, TestCluster};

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
}

impl Default for Hooks {
    fn default() -> Self {
        Self {
            before: |_| async {}.boxed_local(),
            after: |_| async {}.boxed_local(),
            effect: |effect| Some(effect.to_owned()),
            away: Duration::ZERO,
            since: None,
        }
    }
}

/// An undisturbed run: the baseline for all others.
struct Baseline {
    effects: Vec<String>,
    /// Number of writes, including repeatable ones.
    writes: usize,
    appends: Range<u64>,
    attempts: Range<usize>,
}

/// More resumes than any single crash needs; a run that exceeds this is stuck.
const MAX_RESUMES: usize = 5;

impl Proof {
    /// The same, with this long between a crash and the next worker.
    #[must_use]
    pub fn away_for_hours(mut self, hours: u64) -> Self {
        self.hooks.away = Duration::from_secs(hours * 3600);
        self
    }

    fn test_cluster(&self, faults: Vec<ApiFault>) -> TestCluster {
        TestCluster::new(
            self.workflow,
            self.shape.clone(),
            Scenario {
                api: faults,
                ..Scenario::default()
            },
        )
    }

    fn effects(&self, cluster: &TestCluster) -> Vec<String> {
        cluster
            .effects()
            .iter()
            .filter_map(|effect| (self.hooks.effect)(effect))
            .collect()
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
            .expect("the stage works");
    }

    fn baseline(&self) -> Baseline {
        on_paused_time(async {
            let cluster = self.test_cluster(Vec::new());
            let attempts = Arc::new(Attempts {
                since: self.hooks.since,
                journal: cluster.journal.clone(),
                seen: Mutex::default(),
            });
            self.begin(&cluster, None, Some(attempts.clone())).await;
            assert_eq!(
                cluster.ending(),
                RunOutcome::Completed,
                "the undisturbed run: {}",
                cluster.last_failure()
            );
            (self.hooks.after)(&cluster).await;
            let writes = cluster.effects().len();
            let (count, first) = *attempts.seen.lock().unwrap_or_else(PoisonError::into_inner);
            let (append, attempt) =
                first.expect("the activity that disturbances begin with is in the run");
            let appends = append..cluster.journal.appends();
            Baseline {
                effects: self.effects(&cluster),
                writes,
                appends,
                attempts: attempt..count,
            }
        })
    }

    /// Drives a disturbed run to completion and compares the cluster's writes.
    async fn finish(&self, cluster: &TestCluster, baseline: &Baseline, what: &str) {
        cluster.sim.clock().sleep(self.hooks.away).await;
        for _ in 0..MAX_RESUMES {
            if cluster.state().is_none() {
                // It crashed before the start was recorded. The operator sees a failed start and
                // retries.
                self.start(cluster, None, None).await;
            } else if cluster.ending() != RunOutcome::Completed {
                cluster.resume(None).await.expect("the stage works");
            }
        }
        assert_eq!(
            cluster.ending(),
            RunOutcome::Completed,
            "{what}: {}",
            cluster.last_failure()
        );
        assert_eq!(
            self.effects(cluster),
            baseline.effects,
            "{what}: the cluster saw other writes"
        );
        (self.hooks.after)(cluster).await;
    }
}

/// Declares a module with one test for each proof.
///
/// `proofs!(name, proof, check)` runs all of them. `check` looks at the cluster after a run that
/// was stopped. `proofs!(name, proof, [lose_every_reply, …])` runs some, for a variant.
#[macro_export]
macro_rules! proofs {
    ($name:ident, $proof:expr, [$($which:ident),+ $(,)?]) => {
        $crate::proofs!(@tests $name, $proof, $($which()),+);
    };
    ($name:ident, $proof:expr, $check:expr $(,)?) => {
        $crate::proofs!(
            @tests $name,
            $proof,
            crash_at_every_append(),
            crash_before_every_effect(),
            repeat_every_activity(),
            fail_every_activity($check),
            lose_every_reply()
        );
    };
    (@tests $name:ident, $proof:expr, $($which:ident($($check:expr)?)),+) => {
        mod $name {
            use super::*;
            $(
                #[test]
                fn $which() {
                    $crate::$which(&$proof $(, $check)?);
                }
            )+
        }
    };
}

/// The worker dies at each append, leaving its work since the last one unrecorded.
pub fn crash_at_every_append(proof: &Proof) {
    let baseline = proof.baseline();
    let end = baseline.appends.end;
    let cases = baseline.appends.clone();
    let cases = cases.map(|append| (format!("a crash at append {append} of {end}"), append));
    prove_cases(cases, async |what, append| {
        let cluster = proof.test_cluster(Vec::new());
        proof.begin(&cluster, Some(append), None).await;
        proof.finish(&cluster, &baseline, what).await;
    });
}

/// The worker dies between each intent and its effect.
pub fn crash_before_every_effect(proof: &Proof) {
    let baseline = proof.baseline();
    let end = baseline.attempts.end;
    let cases = baseline.attempts.clone();
    let cases = cases.map(|at| (format!("a crash before attempt {at} of {end}"), at));
    prove_cases(cases, async |what, at| {
        let cluster = proof.test_cluster(Vec::new());
        let hook = CrashBefore {
            at,
            seen: AtomicUsize::default(),
            journal: cluster.journal.clone(),
        };
        proof.begin(&cluster, None, Some(Arc::new(hook))).await;
        proof.finish(&cluster, &baseline, what).await;
    });
}

/// Each activity runs twice in a row.
pub fn repeat_every_activity(proof: &Proof) {
    let baseline = proof.baseline();
    on_paused_time(async {
        let cluster = proof.test_cluster(Vec::new());
        proof.begin(&cluster, None, Some(Arc::new(RepeatAll))).await;
        proof
            .finish(&cluster, &baseline, "every activity made twice")
            .await;
    });
}

/// Each activity fails once transiently, which must change nothing; then permanently, which must
/// leave no unrecorded change.
pub fn fail_every_activity(proof: &Proof, check_left_behind: impl Fn(&TestCluster, &str)) {
    let baseline = proof.baseline();
    let end = baseline.attempts.end;
    let cases = baseline.attempts.clone().flat_map(|at| {
        [("once", false), ("permanently", true)].map(|(how, is_permanent)| {
            (
                format!("attempt {at} of {end} fails {how}"),
                (at, is_permanent),
            )
        })
    });
    prove_cases(cases, async |what, (at, is_permanent)| {
        let cluster = proof.test_cluster(Vec::new());
        let error = if is_permanent {
            ActivityError::permanent("injected", "an injected failure")
        } else {
            ActivityError::transient("injected", "an injected failure")
        };
        let hook = Arc::new(FailAt::new(at, error));
        proof.begin(&cluster, None, Some(hook)).await;
        if !is_permanent {
            proof.finish(&cluster, &baseline, what).await;
            assert_eq!(cluster.retries(), 1, "{what}");
            return;
        }
        reject_open_gates(&cluster).await;
        assert!(
            matches!(
                cluster.ending(),
                RunOutcome::Failed(_) | RunOutcome::Completed
            ),
            "{what}: {:?}",
            cluster.ending()
        );
        check_left_behind(&cluster, what);
    });
}

async fn reject_open_gates(cluster: &TestCluster) {
    for _ in 0..MAX_RESUMES {
        let RunOutcome::AtGates(gates) = cluster.ending() else {
            return;
        };
        for gate in gates {
            let reported = cluster
                .send(windlass_engine::control::Action::Reject { gate })
                .expect("the journal works");
            reported.expect("the gate is open");
        }
        cluster.resume(None).await.expect("the stage works");
    }
}

/// The reply to each write is lost: before the effect, after it, and as a 504 on either side.
pub fn lose_every_reply(proof: &Proof) {
    let baseline = proof.baseline();
    let gateway_timeout = |applied| FaultEffect::Status {
        code: 504,
        retry_after_seconds: None,
        applied,
    };
    let kinds = [
        FaultEffect::ResetBefore,
        FaultEffect::ResetAfter,
        gateway_timeout(false),
        gateway_timeout(true),
    ];
    let end = baseline.writes as u64;
    let cases = (1..=end).flat_map(|nth| {
        let case = |effect| {
            (
                format!("write {nth} of {end} meets {effect:?}"),
                (nth, effect),
            )
        };
        kinds.clone().map(case)
    });
    prove_cases(cases, async |what, (nth, effect)| {
        let cluster = proof.test_cluster(vec![ApiFault {
            on: Match {
                verbs: writing(),
                ..Match::default()
            },
            when: FaultTrigger {
                nth: Some(nth),
                times: Some(1),
                ..FaultTrigger::default()
            },
            effect,
        }]);
        proof.begin(&cluster, None, None).await;
        proof.finish(&cluster, &baseline, what).await;
    });
}

fn writing() -> Vec<windlass_sim::api::Verb> {
    use windlass_sim::api::Verb;
    vec![Verb::Create, Verb::Update, Verb::Patch, Verb::Delete]
}

/// Each case gets its own runtime, for isolation.
pub fn on_paused_time<T>(case: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build();
    runtime.expect("a runtime can be built").block_on(case)
}

/// Counts attempts, and records the append and attempt counts at which fault injection starts.
struct Attempts {
    since: Option<&'static str>,
    journal: MemoryJournal,
    seen: Mutex<(usize, Option<(u64, usize)>)>,
}

impl AttemptHook for Attempts {
    fn before(&self, info: &AttemptInfo) -> Before {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let (count, first) = &mut *seen;
        match self.since {
            None => *first = Some((0, 0)),
            Some(name) if info.activity == name => {
                _ = first.get_or_insert((self.journal.appends(), *count));
            }
            Some(_) => {}
        }
        *count += 1;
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
    error: ActivityError,
}

impl FailAt {
    fn new(at: usize, error: ActivityError) -> Self {
        Self {
            at,
            seen: AtomicUsize::default(),
            error,
        }
    }
}

impl AttemptHook for FailAt {
    fn before(&self, _: &AttemptInfo) -> Before {
        let hit = self.seen.fetch_add(1, Ordering::Relaxed) == self.at;
        if hit {
            Before::Fail(self.error.clone())
        } else {
            Before::Proceed
        }
    }
}

/// Once triggered, the journal rejects all appends and the effect does not happen.
struct CrashBefore {
    at: usize,
    seen: AtomicUsize,
    journal: MemoryJournal,
}

impl AttemptHook for CrashBefore {
    fn before(&self, _: &AttemptInfo) -> Before {
        if self.seen.fetch_add(1, Ordering::Relaxed) < self.at {
            return Before::Proceed;
        }
        self.journal.fail_after(0);
        Before::Fail(ActivityError::unknown(
            "crash",
            "the crash that was asked for",
        ))
    }
}
