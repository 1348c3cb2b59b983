//! The real command updates a served hosted cluster. It is killed at random, and resumed.
//!
//! `WINDLASS_SOAK=N` multiplies the seeded trials by N; `WINDLASS_SEED=N` repeats one.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::process::{Child, Command};
use windlass_engine::journal::{JournalReader, verify};
use windlass_engine::{Event, Record};
use windlass_sim::check::HostedBaseline;
use windlass_sim::store::resources::HOSTEDCLUSTERS;
use windlass_sim::{AuditRecord, Rng, Sim};
use windlass_tests::{Fixture, TIMEOUT, kill_after, seeds, serve, windlass};

use super::support::only;
use super::{SHOP_POOLS, TWO_MINORS};

/// Simulated seconds per second.
const SPEED: f64 = 120.0;

const KILLS: std::ops::Range<u64> = 10..16;
const LONGEST_LIFE_MILLIS: u64 = 4_000;

/// A request is recorded a few milliseconds after it is sent.
const LONGEST_MOMENT_MICROS: u64 = 2_000;

fn records(scratch: &Path) -> Result<Vec<Record>> {
    let Ok(reader) = JournalReader::open(&scratch.join("journal")) else {
        return Ok(Vec::new());
    };
    reader.records().map(|record| Ok(record?)).collect()
}

/// A worker that starts or resumes the run.
fn worker(scratch: &Path) -> Result<Child> {
    let mut command = Command::new(windlass());
    command.arg("--journal").arg(scratch.join("journal"));
    command
        .arg("--kubeconfig")
        .arg(scratch.join("sim/kubeconfig"));
    if records(scratch)?.is_empty() {
        command.args(["start", "hosted-update", "--to", "4.18", "--yes"]);
    } else {
        command.args(["resume", "--yes"]);
    }
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped());
    Ok(command.kill_on_drop(true).spawn()?)
}

fn releases_written(sim: &Sim) -> usize {
    let records = sim.audit().records();
    let applied = records.iter().filter(|record| record.code < 300);
    applied
        .filter(|record| record.body.to_string().contains("/spec/release/image"))
        .count()
}

/// Waits for the next request of a release, then until it is applied but usually not yet recorded.
async fn next_request(sim: &Sim, moment: Duration) {
    let is_request = |write: &AuditRecord| write.body.to_string().contains("/spec/release/image");
    sim.audit().next_write(is_request).await;
    // The runtime's sleep takes at least a millisecond.
    std::thread::sleep(moment);
}

async fn storm(seed: u64) -> Result<()> {
    let mut rng = Rng::new(seed);
    let scratch = tempfile::tempdir()?;
    let scratch = scratch.path();
    let sim = Fixture::of(only("shop")).beginning_now().speed(SPEED).sim();
    let _server = serve(&sim, &scratch.join("sim")).await;
    let service = sim.store().list(&HOSTEDCLUSTERS)[0]["spec"]["updateService"].to_string();
    ensure!(
        service.contains("://127.0.0.1:"),
        "the update service is {service}"
    );
    let before = HostedBaseline::of(&sim);
    let mut known = Vec::new();
    for _ in 0..rng.range(KILLS) {
        let life = Duration::from_millis(rng.range(1..LONGEST_LIFE_MILLIS));
        let moment = Duration::from_micros(rng.range(0..LONGEST_MOMENT_MICROS));
        let worker = worker(scratch)?;
        let _ = tokio::time::timeout(life, next_request(&sim, moment)).await;
        kill_after(worker, Duration::ZERO).await;
        let now = records(scratch)?;
        ensure!(
            now.starts_with(&known),
            "an event that was on record is gone"
        );
        known = now;
    }
    ensure!(
        releases_written(&sim) > 0,
        "no worker was killed during the update"
    );
    let last = tokio::time::timeout(TIMEOUT, worker(scratch)?.wait_with_output());
    let last = last.await.context("the last worker hangs")??;
    let is_end = |record: &Record| matches!(record.event, Event::RunCompleted { .. });
    ensure!(
        records(scratch)?.iter().any(is_end),
        "it does not come to its end: {}",
        String::from_utf8_lossy(&last.stderr)
    );
    let violations = before.check_update(&sim, "shop", &TWO_MINORS, &SHOP_POOLS);
    ensure!(violations.is_empty(), "{violations:?}");
    ensure!(releases_written(&sim) == 4, "a release was written twice");
    let rolls = sim.hosted().context("a management cluster")?.rolls("shop");
    ensure!(rolls.len() == 3, "{rolls:?}");
    ensure!(
        verify(&scratch.join("journal"))?.damage.is_none(),
        "the journal is damaged"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_command_is_killed_again_and_again_and_each_release_is_requested_once() -> Result<()> {
    for seed in seeds(1) {
        storm(seed)
            .await
            .with_context(|| format!("WINDLASS_SEED={seed}"))?;
    }
    Ok(())
}
