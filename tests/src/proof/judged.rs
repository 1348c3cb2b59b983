//! Shows that the judge sees a workflow's irreversible writes.

use windlass_judge::{Fact, Moment, Verdict, Word, judge};

use super::{Proof, assert_completed, on_paused_time};

/// An undisturbed run passes. Had a person cancelled it at the start, the judge would name each of
/// these.
pub fn assert_judge_sees(proof: &Proof, acts: &[&str]) {
    on_paused_time(async {
        let (cluster, _) = proof.set_up().await;
        let sim = &cluster.sim;
        let started = sim.clock().now();
        proof.start(&cluster, None, None).await;
        assert_completed(&cluster, "the undisturbed run");
        let mut ledger = cluster.ledger();
        assert_eq!(judge(sim, &ledger), Verdict::default());

        let cancelled = Moment { at: started, writes: Some(0) };
        ledger.say(cancelled, "ana", Word::Cancel);
        ledger.see(cancelled, Fact::WorkerStarted);
        let found = judge(sim, &ledger).violations;
        for act in acts {
            let names_it = |line: &String| line.starts_with(act) && line.contains("cancelled");
            assert!(found.iter().any(names_it), "{act}: {found:#?}");
        }
    });
}
