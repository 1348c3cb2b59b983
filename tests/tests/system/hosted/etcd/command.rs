//! The real command restores the etcd of a served cluster. It is killed at random, and resumed.
//!
//! `WINDLASS_SOAK=N` multiplies the seeded trials by N; `WINDLASS_SEED=N` repeats one.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::process::Command;
use windlass_engine::journal::{JournalReader, verify};
use windlass_engine::{Event, Record};
use windlass_sim::hosted::etcd::EtcdState;
use windlass_sim::{Rng, Sim};
use windlass_tests::{Fixture, TIMEOUT, kill_after, seeds, serve, windlass};

use super::support::{
    MEMBERS, assert_everywhere, assert_healthy, changes_left, etcd, run_directories, shape,
    snapshot_file, unattended,
};

/// Simulated seconds per second.
const SPEED: f64 = 200.0;
/// A worker is killed after this many of its writes, so that the kills spread over the whole run.
const WRITES: std::ops::Range<u64> = 1..7;
/// A reply is recorded a few milliseconds after the write.
const LONGEST_MOMENT_MICROS: u64 = 3_000;
const MOST_KILLS: usize = 60;

fn records(dir: &Path) -> Result<Vec<Record>> {
    let Ok(reader) = JournalReader::open(&dir.join("journal")) else {
        return Ok(Vec::new());
    };
    reader.records().map(|record| Ok(record?)).collect()
}

fn has_ended(records: &[Record]) -> bool {
    windlass_engine::OpenRun::fold(records).is_some_and(|run| run.ended.is_some())
}

/// A worker that starts or resumes the run.
fn worker(dir: &Path, snapshot: &Path) -> Result<Command> {
    let mut command = Command::new(windlass());
    command.arg("--journal").arg(dir.join("journal"));
    command.arg("--kubeconfig").arg(dir.join("sim/kubeconfig"));
    if records(dir)?.is_empty() {
        command
            .args(["start", "hosted-etcd-restore", "--yes", "--from"])
            .arg(snapshot);
    } else {
        command.args(["resume", "--yes"]);
    }
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    Ok(command)
}

/// Waits for more writes to the hosted cluster.
async fn written(sim: &Sim, more: usize) {
    let count = || {
        let records = sim.audit().records();
        records
            .iter()
            .filter(|write| write.path.contains("/namespaces/clusters"))
            .count()
    };
    let mut writing = sim.audit().writing();
    let wanted = count() + more;
    while count() < wanted {
        writing.changed().await.unwrap();
    }
}

async fn trial(seed: u64) -> Result<()> {
    let mut rng = Rng::new(seed);
    let scratch = tempfile::tempdir()?;
    let dir = scratch.path();
    let sim = Fixture::of(shape(unattended(EtcdState::Healthy)))
        .beginning_now()
        .speed(SPEED)
        .sim();
    let _server = serve(&sim, &dir.join("sim")).await;
    etcd(&sim).put("order", "paid")?;
    let snapshot = snapshot_file(&sim);
    etcd(&sim).lose_quorum()?;
    let mut known = Vec::new();
    let mut kills = 0;
    while !has_ended(&known) {
        let mut worker = worker(dir, snapshot.path())?.spawn()?;
        let writes = usize::try_from(rng.range(WRITES))?;
        let life = async {
            tokio::select! {
                () = written(&sim, writes) => None,
                status = worker.wait() => Some(status),
            }
        };
        if let Some(status) = tokio::time::timeout(TIMEOUT, life)
            .await
            .context("it hangs")?
        {
            let output = worker.wait_with_output().await?;
            ensure!(
                status?.success(),
                "{}",
                String::from_utf8_lossy(&output.stderr)
            );
        } else {
            // The runtime's sleep takes at least a millisecond.
            std::thread::sleep(Duration::from_micros(rng.range(0..LONGEST_MOMENT_MICROS)));
            kill_after(worker, Duration::ZERO).await;
            kills += 1;
        }
        let now = records(dir)?;
        ensure!(
            now.starts_with(&known),
            "an event that was on record is gone"
        );
        ensure!(
            kills <= MOST_KILLS,
            "it makes no progress: {:?}",
            now.last()
        );
        known = now;
    }
    ensure!(kills >= 5, "only {kills} workers were killed");
    let completed = |record: &Record| matches!(record.event, Event::RunCompleted { .. });
    ensure!(known.iter().any(completed), "{:?}", known.last());
    ensure!(
        verify(&dir.join("journal"))?.damage.is_none(),
        "the journal is damaged"
    );
    assert_healthy(&sim);
    assert_everywhere(&sim, "order", Some("paid"));
    assert_eq!(changes_left(&sim), [""; 0]);
    assert_eq!(
        MEMBERS.map(|member| run_directories(&sim, member)),
        [["data"]; 3]
    );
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
