//! A person cancels the run.

use std::ops::Range;

use windlass_engine::control::{Action, Request};

use super::changes::Clusters;
use super::{Proof, on_paused_time};
use crate::fixture::{RunOutcome, TestCluster};
use crate::sample::{prove_cases, sample_of_gates};

#[derive(Clone, Copy)]
enum Moment {
    /// Right after this append, so at the start of a step.
    After(u64),
    /// After the worker has died at this append, so at the end of a step that is left in doubt.
    CrashAt(u64),
}

fn moments(appends: Range<u64>) -> impl Iterator<Item = (String, Moment)> {
    let end = appends.end;
    appends.flat_map(move |at| {
        [
            (format!("cancel after append {at} of {end}"), Moment::After(at)),
            (format!("cancel after a crash at append {at} of {end}"), Moment::CrashAt(at)),
        ]
    })
}

/// Drives the run up to the moment, cancels it, and lets it react.
async fn cancel(cluster: &TestCluster, first: Option<Request>, moment: Moment) {
    let journal = cluster.journal.reopen();
    if let Moment::CrashAt(append) = moment {
        // What happens at one instant has no fixed order, so the way here may have taken more
        // appends than when the cases were counted. The worker then dies at its first.
        journal.fail_after(append.saturating_sub(journal.appends()));
    }
    // Refused if the run has ended or is already cancelled.
    let send = async || {
        let sent = cluster.send_with_reason(Action::Cancel, "not tonight");
        _ = sent.await.expect("the journal works");
    };
    let person = async {
        if let Moment::After(append) = moment {
            cluster.appended(append).await;
            send().await;
        }
        std::future::pending::<()>().await;
    };
    tokio::select! {
        biased;
        () = person => {}
        driven = cluster.drive(Box::new(journal), first, None) => driven.expect("the worker runs"),
    }
    if cluster.state().is_some_and(|run| run.ended.is_none()) {
        send().await;
        cluster.resume(None).await.expect("the worker runs");
    }
}

/// The run is cancelled at each append. The rule holds, and what it leaves behind is on record.
pub fn cancel_at_every_append(proof: &Proof, check_left_behind: impl Fn(&TestCluster, &str)) {
    let appends = proof.baseline().appends;
    // The first append creates the run.
    prove_cases(moments(appends.start.max(1)..appends.end), async |what, moment| {
        let (cluster, clusters) = proof.set_up().await;
        let creation = cluster.creation(&proof.input, &proof.approvals).await;
        cancel(&cluster, Some(creation.expect("valid input")), moment).await;
        super::assert_stopped_safely(&cluster, &clusters, what, &check_left_behind).await;
    });
}

/// Each gate is rejected, and the run is then cancelled at each append of its reverts, or not at
/// all.
pub fn cancel_after_every_rejection(proof: &Proof, check_left_behind: impl Fn(&TestCluster, &str)) {
    let opened = proof.baseline().gates;
    let gates = proof.approvals.iter().filter(|gate| opened.contains(gate));
    let mut cases = Vec::new();
    for gate in sample_of_gates(gates.collect()) {
        let reverts = on_paused_time(async {
            let (cluster, _) = reject(proof, gate).await;
            let first = cluster.journal.appends();
            cluster.resume(None).await.expect("the worker runs");
            first..cluster.journal.appends()
        });
        let never = ("no cancel".to_owned(), Moment::After(u64::MAX));
        let of_gate = moments(reverts).chain([never]);
        cases.extend(of_gate.map(|(what, when)| (format!("reject {gate}, {what}"), (gate, when))));
    }
    prove_cases(cases, async |what, (gate, moment)| {
        let (cluster, clusters) = reject(proof, gate).await;
        cancel(&cluster, None, moment).await;
        super::assert_stopped_safely(&cluster, &clusters, what, &check_left_behind).await;
    });
}

/// Drives a run to a gate, and rejects it while no worker runs.
async fn reject(proof: &Proof, gate: &str) -> (TestCluster, Clusters) {
    let (cluster, clusters) = proof.set_up().await;
    let mut approvals = proof.approvals.clone();
    approvals.retain(|other| other != gate);
    let started = cluster.start(&proof.input, &approvals, None, None);
    started.await.expect("the worker runs");
    let gate = gate.to_owned();
    assert_eq!(cluster.ending(), RunOutcome::AtGates(vec![gate.clone()]));
    let sent = cluster.send(Action::Reject { gate });
    sent.expect("the journal works").expect("the gate is open");
    (cluster, clusters)
}
