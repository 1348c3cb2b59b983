//! The real command restores the etcd of a served cluster. It is killed at random, and resumed.
//!
//! `WINDLASS_SOAK=N` multiplies the seeded trials by N; `WINDLASS_SEED=N` repeats one.

use anyhow::{Context as _, Result, ensure};
use windlass_sim::hosted::etcd::EtcdState;
use windlass_sim::{Rng, Sim};
use windlass_tests::command::CommandRun;
use windlass_tests::{Fixture, seeds};

use super::support::{
    MEMBERS, assert_everywhere, assert_healthy, changes_left, etcd, run_directories, shape,
    snapshot_file, unattended,
};

/// Simulated seconds per second.
const SPEED: f64 = 200.0;
/// A worker is killed after this many of its writes, so that the kills spread over the whole run.
const WRITES: std::ops::Range<u64> = 1..7;
const MOST_KILLS: usize = 60;

/// Waits for more writes to the hosted cluster.
async fn written(sim: &Sim, more: usize) {
    let count = || {
        let records = sim.audit().records();
        records.iter().filter(|write| write.path.contains("/namespaces/clusters")).count()
    };
    let mut writing = sim.audit().writing();
    let wanted = count() + more;
    while count() < wanted {
        writing.changed().await.unwrap();
    }
}

async fn trial(seed: u64) -> Result<()> {
    let mut rng = Rng::new(seed);
    let served = Fixture::of(shape(unattended(EtcdState::Healthy)))
        .beginning_now()
        .speed(SPEED)
        .served()
        .await;
    let sim = &served.sim;
    etcd(sim).put("order", "paid")?;
    let snapshot = snapshot_file(sim);
    etcd(sim).lose_quorum()?;
    let mut run = CommandRun::new(served.home(), "hosted-etcd-restore");
    run.start.push(format!("--from={}", snapshot.path().display()));
    let cue = |kills| {
        assert!(kills <= MOST_KILLS, "it makes no progress: {:?}", run.records().last());
        let mut rng = Rng::new(rng.range(0..u64::MAX));
        async move {
            written(sim, rng.range(WRITES).try_into().unwrap()).await;
            CommandRun::wait_a_moment(&mut rng);
        }
    };
    let kills = run.complete_with_kills(cue).await;
    ensure!(kills >= 5, "only {kills} workers were killed");
    assert_healthy(sim);
    assert_everywhere(sim, "order", Some("paid"));
    assert_eq!(changes_left(sim), [""; 0]);
    assert_eq!(MEMBERS.map(|member| run_directories(sim, member)), [["data"]; 3]);
    assert_eq!(sim.hosted().unwrap().ledger().restarts.len(), 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_restore_is_killed_again_and_again_and_all_members_end_with_equal_hashes() -> Result<()>
{
    for seed in seeds(1) {
        trial(seed).await.context(format!("WINDLASS_SEED={seed}"))?;
    }
    Ok(())
}
