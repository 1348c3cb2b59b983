//! Three workers update two clusters while they and three etcd members are disturbed at random.
//! Once in each round etcd is restored from a snapshot, and a person recovers. The release check has
//! three clusters, with workloads.
//!
//! `WINDLASS_STORM_SECONDS=3600` repeats rounds for an hour, with five clusters; `WINDLASS_SEED=N`
//! is the first round's seed. A failed round keeps its files, and the next one begins. Odd seeds
//! start the updates as one fleet, and even ones each by itself.

mod clusters;
mod judge;
mod person;
mod round;
mod stale;
mod tally;
mod weather;
mod workers;

use std::panic::catch_unwind;
use std::time::{Duration, Instant};

use windlass_sim::ClusterShape;
use windlass_tests::etcd::{EtcdMembers, EtcdSetup};
use windlass_tests::{seeds, soaking};

use tally::StormTally;

/// Covers one takeover and the return of the worker that slept through it.
const SHORT_WEATHER: Duration = Duration::from_secs(30);

/// Most rounds end before this.
const LONG_WEATHER: Duration = Duration::from_secs(180);

#[test]
fn a_storm_loses_and_repeats_nothing() {
    let seconds = std::env::var("WINDLASS_STORM_SECONDS").ok();
    let duration = seconds.map(|text| Duration::from_secs(text.parse().expect("it is a number")));
    let weather = duration.map_or(SHORT_WEATHER, |all| all.min(LONG_WEATHER));
    let (clusters, workloads_per_node) = match duration {
        Some(_) => (5, 8),
        None if soaking() => (3, 8),
        None => (2, 0),
    };
    let shape = ClusterShape { workloads_per_node, ..ClusterShape::default() };
    let shape = shape.with_nodes("3+2").expect("it is a valid size");
    windlass_tests::windlass();
    let began = Instant::now();
    let mut total = StormTally::default();
    let mut failed = Vec::new();
    for seed in seeds(1).next().expect("there is a seed").. {
        let Some(etcd) = members() else { return };
        let dir = tempfile::Builder::new().prefix("windlass-storm-").tempdir();
        let dir = dir.expect("a temporary directory");
        let started = Instant::now();
        let outcome = catch_unwind(std::panic::AssertUnwindSafe(|| {
            round::run(etcd, dir.path(), clusters, &shape, seed, weather)
        }));
        let tally = outcome.unwrap_or_else(|_| {
            let mut tally = StormTally::default();
            tally.find("the round panicked");
            tally
        });
        println!("seed {seed}, {} s: {tally}", started.elapsed().as_secs());
        if !tally.findings().is_empty() {
            let findings = tally.findings().join("\n  ");
            println!("  {findings}\n  FAILED; see {}", dir.keep().display());
            failed.push(seed);
        }
        total.absorb(tally);
        total.add("rounds", 1);
        if began.elapsed() >= duration.unwrap_or_default() {
            break;
        }
    }
    println!("in all, {} s: {total}", began.elapsed().as_secs());
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
}

/// On loopback where namespaces are not permitted; then nothing is cut off.
fn members() -> Option<EtcdMembers> {
    let setup = EtcdSetup { members: 3, namespaces: true, ..EtcdSetup::default() };
    EtcdMembers::with(&setup).or_else(|| EtcdMembers::start(3))
}
