//! The real command updates a served hosted cluster. It is killed at random, and resumed.
//!
//! `WINDLASS_SOAK=N` multiplies the seeded trials by N; `WINDLASS_SEED=N` repeats one.

use anyhow::{Context as _, Result, ensure};
use windlass_sim::check::HostedBaseline;
use windlass_sim::store::resources::HOSTEDCLUSTERS;
use windlass_sim::{AuditRecord, Rng, Sim};
use windlass_tests::command::CommandRun;
use windlass_tests::{Fixture, seeds};

use super::support::only;
use super::{SHOP_POOLS, TWO_MINORS};

/// Simulated seconds per second.
const SPEED: f64 = 120.0;

const KILLS: std::ops::Range<u64> = 10..16;
const LONGEST_LIFE_MILLIS: u64 = 4_000;

fn releases_written(sim: &Sim) -> usize {
    let records = sim.audit().records();
    let applied = records.iter().filter(|record| record.code < 300);
    applied.filter(|record| record.body.to_string().contains("/spec/release/image")).count()
}

async fn storm(seed: u64) -> Result<()> {
    let mut rng = Rng::new(seed);
    let served = Fixture::of(only("shop")).beginning_now().speed(SPEED).served().await;
    let sim = &served.sim;
    let service = sim.store().list(&HOSTEDCLUSTERS)[0]["spec"]["updateService"].to_string();
    ensure!(service.contains("://127.0.0.1:"), "the update service is {service}");
    let before = HostedBaseline::of(sim);
    let run = CommandRun::new(served.home(), "hosted-update --to 4.18");
    let is_request = |write: &AuditRecord| write.body.to_string().contains("/spec/release/image");
    for _ in 0..rng.range(KILLS) {
        let request = sim.audit().next_write(is_request);
        run.kill_within(LONGEST_LIFE_MILLIS, &mut rng, request).await;
    }
    ensure!(releases_written(sim) > 0, "no worker was killed during the update");
    run.finish().await;
    let violations = before.check_update(sim, "shop", &TWO_MINORS, &SHOP_POOLS);
    ensure!(violations.is_empty(), "{violations:?}");
    ensure!(releases_written(sim) == 4, "a release was written twice");
    let rolls = sim.hosted().context("a management cluster")?.rolls("shop");
    ensure!(rolls.len() == 3, "{rolls:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_command_is_killed_again_and_again_and_each_release_is_requested_once() -> Result<()> {
    for seed in seeds(1) {
        storm(seed).await.with_context(|| format!("WINDLASS_SEED={seed}"))?;
    }
    Ok(())
}
