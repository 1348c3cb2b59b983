//! The real CLI against a simulated cluster over HTTPS, killed at random and resumed to completion.
//!
//! `WINDLASS_SOAK=N` multiplies the seeded trials by N; `WINDLASS_SEED=N` repeats one.

use std::future::pending;

use windlass_sim::Rng;
use windlass_tests::{CliHarness, seeds, soaking};

use crate::shapes::quick_with_seed;

/// Simulated seconds per second: the update takes about three seconds.
const SPEED: f64 = 1_600.0;

/// Maximum kills per trial.
const MAX_KILLS: u64 = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_worker_resumes_and_nothing_is_doubled_or_lost() {
    for seed in seeds(if soaking() { 5 } else { 2 }) {
        trial(seed).await;
    }
}

async fn trial(seed: u64) {
    let harness = CliHarness::new(quick_with_seed(seed), SPEED).await;
    let mut rng = Rng::new(seed);
    let kills = 1 + rng.range(0..MAX_KILLS);
    for _ in 0..kills {
        // Most commits happen early in the run, so favor early kills.
        let millis = 400 * rng.range(1..8);
        harness.run().kill_within(millis, &mut rng, pending::<()>()).await;
    }
    let known = harness.records();
    harness.finish(&format!("WINDLASS_SEED={seed}, after {kills} kills")).await;
    harness.verify(&format!("WINDLASS_SEED={seed}, after {kills} kills"), &known);
}
