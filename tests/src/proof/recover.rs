//! The faults that a run must get over by itself.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use windlass_engine::journal::MemoryJournal;
use windlass_engine::{ActivityError, AttemptHook, AttemptInfo, Before};
use windlass_sim::api::Verb;
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};

use super::{Baseline, MAX_RESUMES, Proof};
use crate::fixture::{RunOutcome, TestCluster};
use crate::sample::{prove_cases, proving_all};

#[derive(Clone, PartialEq)]
pub(super) enum Fault {
    /// The worker dies at this append, leaving its work since the last one unrecorded.
    CrashAtAppend(u64),
    /// The worker dies between the intent and the effect of this attempt.
    CrashBefore(usize),
    /// This attempt fails, and may be retried.
    Transient(usize),
    /// The reply to this write is lost.
    LostReply(u64, FaultEffect),
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CrashAtAppend(append) => write!(f, "append {append} crashes"),
            Self::CrashBefore(attempt) => write!(f, "attempt {attempt} crashes before its effect"),
            Self::Transient(attempt) => write!(f, "attempt {attempt} fails once"),
            Self::LostReply(write, effect) => write!(f, "write {write} meets {effect:?}"),
        }
    }
}

/// One run meets two crashes, a transient failure and a lost reply. It completes with the same
/// writes as the baseline.
pub fn recover_from_every_fault(proof: &Proof) {
    let baseline = proof.baseline();
    let kinds = [
        baseline.appends.clone().map(Fault::CrashAtAppend).collect(),
        baseline.attempts.clone().map(Fault::Transient).collect(),
        baseline.attempts.clone().map(Fault::CrashBefore).collect(),
        lost_replies(baseline.writes as u64),
    ];
    if proving_all() {
        // A fault shifts the later appends and attempts, so only runs with one are sure to hit each.
        let alone = kinds.concat().into_iter().map(|fault| vec![fault]);
        prove(proof, &baseline, alone);
    } else {
        prove(proof, &baseline, one_of_each(&kinds));
    }
}

/// The worker dies at each append. For a variant whose other faults are covered elsewhere.
pub fn crash_at_every_append(proof: &Proof) {
    let baseline = proof.baseline();
    let appends = baseline.appends.clone();
    let cases = appends.map(|append| vec![Fault::CrashAtAppend(append)]);
    prove(proof, &baseline, cases);
}

/// A reply is lost before the effect, after it, and as a 504 on either side.
fn lost_replies(writes: u64) -> Vec<Fault> {
    let gateway_timeout =
        |applied| FaultEffect::Status { code: 504, retry_after_seconds: None, applied };
    let effects = [
        FaultEffect::ResetBefore,
        FaultEffect::ResetAfter,
        gateway_timeout(false),
        gateway_timeout(true),
    ];
    (1..=writes).flat_map(|write| effects.clone().map(|it| Fault::LostReply(write, it))).collect()
}

/// Cases with one fault of each kind, each in another part of the run. Every fault is in some case.
fn one_of_each(kinds: &[Vec<Fault>]) -> impl Iterator<Item = Vec<Fault>> {
    let cases = kinds.iter().map(Vec::len).max().unwrap_or_default();
    (0..cases).map(move |case| {
        let mut faults = Vec::new();
        for (part, kind) in kinds.iter().enumerate() {
            let place = (case + part * cases / kinds.len()) % cases;
            faults.extend(kind.get(place * kind.len() / cases).cloned());
        }
        faults
    })
}

fn prove(proof: &Proof, baseline: &Baseline, cases: impl Iterator<Item = Vec<Fault>>) {
    let cases = cases.map(|faults| {
        let names: Vec<String> = faults.iter().map(Fault::to_string).collect();
        (names.join(", "), faults)
    });
    prove_cases(cases, async |what, faults| {
        let cluster = drive_through(proof, &faults).await;
        proof.assert_like(baseline, &cluster, what).await;
        if let [Fault::Transient(_)] = faults[..] {
            assert_eq!(cluster.retries(), 1, "{what}");
        }
    });
}

/// Drives a run on a new cluster, with a new worker after each crash.
async fn drive_through(proof: &Proof, faults: &[Fault]) -> TestCluster {
    let mut crash_at = None;
    let mut api_faults = Vec::new();
    for fault in faults {
        match fault {
            Fault::CrashAtAppend(append) => crash_at = Some(*append),
            Fault::LostReply(write, effect) => api_faults.push(on_write(*write, effect.clone())),
            Fault::CrashBefore(_) | Fault::Transient(_) => {}
        }
    }
    let cluster = proof.test_cluster(api_faults);
    (proof.hooks.before)(&cluster).await;
    let hook = FaultyAttempts::new(faults, &cluster);
    for _ in 0..MAX_RESUMES {
        let journal = cluster.journal.reopen();
        if let Some(append) = crash_at {
            journal.fail_after(append - journal.appends());
        }
        // After a crash at the first append, the person sees a failed start and repeats it.
        let mut first = None;
        if cluster.state().is_none() {
            let creation = cluster.creation(&proof.input, &proof.approvals).await;
            first = Some(creation.expect("valid input"));
        }
        let driven = cluster.drive(Box::new(journal), first, Some(hook.clone()));
        driven.await.expect("the worker runs");
        if cluster.ending() == RunOutcome::Completed {
            break;
        }
        if !hook.has_crashed.swap(false, Ordering::Relaxed) {
            crash_at = None;
        }
        cluster.sim.clock().sleep(proof.hooks.away).await;
    }
    cluster
}

fn on_write(nth: u64, effect: FaultEffect) -> ApiFault {
    ApiFault {
        on: Match {
            verbs: vec![Verb::Create, Verb::Update, Verb::Patch, Verb::Delete],
            ..Match::default()
        },
        when: FaultTrigger { nth: Some(nth), ..FaultTrigger::default() },
        effect,
    }
}

/// Injects the faults that name an attempt. It counts the attempts of all workers.
pub(super) struct FaultyAttempts {
    faults: Vec<Fault>,
    seen: AtomicUsize,
    /// While this is set, the journal rejects all appends and no effect happens.
    has_crashed: AtomicBool,
    journal: MemoryJournal,
}

impl FaultyAttempts {
    pub(super) fn new(faults: &[Fault], cluster: &TestCluster) -> Arc<Self> {
        Arc::new(Self {
            faults: faults.to_vec(),
            seen: AtomicUsize::default(),
            has_crashed: AtomicBool::default(),
            journal: cluster.journal.clone(),
        })
    }
}

impl AttemptHook for FaultyAttempts {
    fn before(&self, _: &AttemptInfo) -> Before {
        let attempt = self.seen.fetch_add(1, Ordering::Relaxed);
        if self.faults.contains(&Fault::CrashBefore(attempt)) {
            self.has_crashed.store(true, Ordering::Relaxed);
            self.journal.fail_after(0);
        }
        if self.has_crashed.load(Ordering::Relaxed) {
            Before::Fail(ActivityError::unknown("crash", "an injected crash"))
        } else if self.faults.contains(&Fault::Transient(attempt)) {
            Before::Fail(ActivityError::transient("injected", "an injected failure"))
        } else {
            Before::Proceed
        }
    }
}
