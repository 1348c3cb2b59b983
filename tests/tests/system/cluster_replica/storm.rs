//! A growing journal and its follower, under API faults.

use std::sync::Arc;
use std::time::Duration;

use windlass_cluster::replica::read_cluster;
use windlass_engine::journal::{DiskJournal, Journal as _, JournalOptions};
use windlass_engine::replica::{Follower, ReplicaState, ReplicaWatch, Selection};
use windlass_engine::{Clock, NewEvent, RunId, Timestamp, TokioClock};
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};
use windlass_sim::{FaultScript, Rng};
use windlass_tests::seeds;

use crate::cluster_replica::leased::{LeasedCluster, new, run};

/// No fault may duplicate, lose or prematurely acknowledge a record. Catches: put errors are
/// swallowed; uncommitted chunks are left in the way.
#[tokio::test(start_paused = true)]
async fn conflicts_and_lost_answers_neither_double_nor_lose_a_record() {
    for seed in seeds(4) {
        storm(seed).await;
    }
}

async fn storm(seed: u64) {
    let leased = LeasedCluster::new().await;
    let dir = tempfile::tempdir().expect("a folder");
    let mut rng = Rng::new(seed);
    let clock: Arc<dyn Clock> =
        Arc::new(TokioClock::starting_at(Timestamp::from_micros(1_800_000_000_000_000)));
    let mut journal =
        DiskJournal::open(dir.path(), &clock, JournalOptions::default()).expect("it opens");
    inject_faults(&leased);
    let ours = Selection::OfCluster(leased.cluster.id().to_string());
    let follower = Follower::new(
        journal.tail(),
        Box::new(leased.mirror()),
        ours,
        &ReplicaState::default(),
        clock,
    )
    .required(true);
    let mut watch = follower.watch();
    let following = tokio::spawn(follower.run());
    let mut seqs = [0_u64; 3];
    for _ in 0..40 {
        let batch = random_batch(&mut rng, &mut seqs);
        journal.append(&batch).expect("it takes them");
        tokio::time::sleep(Duration::from_millis(rng.range(0..3_000))).await;
        assert!(!watch.state().refused, "seed {seed}: {:?}", watch.state());
        // Anything acknowledged now must be readable later.
        let claims = acknowledged(&watch, seqs);
        leased.sim.faults().clear();
        let there = read_cluster(&leased.cluster).await.expect("it is readable at every moment");
        let there = there.first().map_or_default(|copy| copy.open.clone());
        inject_faults(&leased);
        for (run, last, claimed) in claims {
            let held = there.get(&run).map_or(0, Vec::len) as u64;
            assert!(
                claimed <= held && held <= last,
                "seed {seed}: {claimed} claimed, {held} there of {last}"
            );
        }
    }
    leased.sim.faults().clear();
    let last: u64 = seqs.iter().sum();
    let all = tokio::time::timeout(Duration::from_secs(3_600), async {
        while watch.state().held_to < last {
            assert!(
                watch.changed().await,
                "seed {seed}: the follower has ended: {:?}",
                watch.state()
            );
        }
    });
    all.await.expect("it has everything in the end");
    Box::new(journal).close().expect("it closes");
    tokio::time::timeout(Duration::from_secs(3_600), following)
        .await
        .expect("it ends")
        .expect("no panic");
    assert_fully_replicated(&leased, seqs, seed).await;
}

fn inject_faults(leased: &LeasedCluster) {
    let effects = [
        FaultEffect::ResetBefore,
        FaultEffect::ResetAfter,
        FaultEffect::Status { code: 409, retry_after_seconds: None, applied: false },
        FaultEffect::Status { code: 504, retry_after_seconds: None, applied: true },
        FaultEffect::Status { code: 429, retry_after_seconds: Some(1), applied: false },
    ];
    let faults = effects.map(|effect| ApiFault {
        on: Match { resource: Some("secrets".to_owned()), ..Match::default() },
        when: FaultTrigger { probability: Some(0.06), ..FaultTrigger::default() },
        effect,
    });
    leased.sim.faults().add(FaultScript { api: faults.to_vec() });
}

/// Events of random runs and sizes. Advances each run's sequence number.
fn random_batch(rng: &mut Rng, seqs: &mut [u64; 3]) -> Vec<NewEvent> {
    let count = rng.range(1..6);
    let mut batch = Vec::new();
    for _ in 0..count {
        let index = usize::try_from(rng.range(0..3)).expect("small");
        seqs[index] += 1;
        let bytes = [10, 3_000, 40_000, 90_000][usize::try_from(rng.range(0..4)).expect("small")];
        batch.push(new(u8::try_from(index + 1).expect("small"), seqs[index], bytes));
    }
    batch
}

/// Each run with its last written and last acknowledged sequence number.
fn acknowledged(watch: &ReplicaWatch, seqs: [u64; 3]) -> Vec<(RunId, u64, u64)> {
    let runs = (1..).zip(seqs).map(|(number, last)| (run(number), last));
    runs.map(|(run, last)| {
        (run, last, (0..=last).rev().find(|seq| watch.holds(run, *seq)).unwrap_or(0))
    })
    .collect()
}

async fn assert_fully_replicated(leased: &LeasedCluster, seqs: [u64; 3], seed: u64) {
    let copy = leased.copy().await;
    let lengths: Vec<u64> = copy.open.values().map(|records| records.len() as u64).collect();
    assert_eq!(
        (lengths, copy.required),
        (seqs.into_iter().filter(|last| *last > 0).collect(), true),
        "seed {seed}"
    );
}
