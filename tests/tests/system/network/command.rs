//! The real CLI migrates a served cluster's network. It is killed at random, including during the
//! API outage, and resumed.
//!
//! `WINDLASS_SOAK=N` multiplies the seeded trials by N; `WINDLASS_SEED=N` repeats one.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use windlass_engine::journal::{JournalReader, verify};
use windlass_engine::{Event, Record};
use windlass_sim::check::CloudBaseline;
use windlass_sim::store::resources::MACHINEHEALTHCHECKS;
use windlass_sim::{AuditRecord, ClusterShape, Rng, Sim};
use windlass_tests::migration::{
    assert_migrated_from_kuryr, assert_migrated_to_ovn, from_kuryr, to_ovn,
};
use windlass_tests::{Fixture, ServedCluster, TIMEOUT, kill_after, seeds};

/// Simulated seconds per second: an hours-long migration takes about ten seconds.
const SPEED: f64 = 600.0;

/// Kills in one trial.
const KILLS: std::ops::Range<u64> = 6..16;

/// Maximum worker lifetime.
const LONGEST_LIFE_MILLIS: u64 = 2_000;

/// A reboot request is recorded a few milliseconds after it is sent.
const LONGEST_MOMENT_MICROS: u64 = 2_000;

/// Maximum gap between workers: ten simulated minutes, during which hosts reboot.
const LONGEST_PAUSE_MILLIS: u64 = 1_000;

/// A migration's CLI invocation.
struct Migration {
    start: Vec<&'static str>,
    shape: ClusterShape,
    /// Checks the final state of the cluster and its cloud.
    verify: fn(&Sim, Option<&CloudBaseline>),
}

fn from_sdn() -> Migration {
    let start = vec![
        "start",
        "sdn-to-ovn",
        "--mtu",
        "8800",
        "--leave-behind",
        "multicast",
        "--yes",
    ];
    Migration {
        start,
        shape: to_ovn().shape,
        verify: |sim, _| assert_migrated_to_ovn(sim),
    }
}

/// Changes wait for a replica that goes down with the API.
fn mirrored_in_the_cluster() -> Migration {
    let mut migration = from_sdn();
    migration
        .start
        .extend(["--replica", "cluster", "--replica-required"]);
    migration
}

fn off_kuryr() -> Migration {
    let verify = |sim: &Sim, cloud: Option<&CloudBaseline>| {
        assert_migrated_from_kuryr(sim, cloud.expect("it stands on a cloud"));
    };
    Migration {
        start: vec!["start", "kuryr-to-ovn", "--yes"],
        shape: from_kuryr().shape,
        verify,
    }
}

/// A served cluster, and the journal of a run on it.
struct MigrationRun {
    migration: Migration,
    cluster: ServedCluster,
    cloud: Option<CloudBaseline>,
}

impl MigrationRun {
    async fn new(migration: Migration) -> Self {
        let cluster = Fixture::of(migration.shape.clone())
            .beginning_now()
            .speed(SPEED)
            .served()
            .await;
        let cloud = cluster.sim.openstack().map(CloudBaseline::of);
        Self {
            migration,
            cluster,
            cloud,
        }
    }

    fn journal(&self) -> PathBuf {
        self.cluster.path("journal")
    }

    fn records(&self) -> Result<Vec<Record>> {
        let Ok(reader) = JournalReader::open(&self.journal()) else {
            return Ok(Vec::new());
        };
        reader.records().map(|record| Ok(record?)).collect()
    }

    /// A worker that starts or resumes the run.
    fn worker(&self) -> Result<Command> {
        let goes_on = ["resume", "--yes"];
        Ok(self.command(if self.records()?.is_empty() {
            &self.migration.start
        } else {
            &goes_on
        }))
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = self.cluster.command(&self.journal());
        command
            .env(
                "OS_CLIENT_CONFIG_FILE",
                self.cluster.path("sim/clouds.yaml"),
            )
            .args(args)
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        command
    }

    /// Runs a command, checks its exit code, and returns its output.
    async fn expect(&self, code: i32, args: &[&str]) -> Result<String> {
        let ended =
            tokio::time::timeout(TIMEOUT, self.command(args).stdout(Stdio::piped()).output())
                .await??;
        let output = [ended.stdout, ended.stderr]
            .map(|text| String::from_utf8_lossy(&text).into_owned())
            .concat();
        ensure!(
            ended.status.code() == Some(code),
            "{args:?} ended with {}: {output}",
            ended.status
        );
        Ok(output)
    }

    fn is_completed(&self) -> Result<bool> {
        Ok(self
            .records()?
            .iter()
            .any(|record| matches!(record.event, Event::RunCompleted { .. })))
    }

    /// Completes the run with one more worker, even if it starts during an API outage.
    async fn finish(&self) -> Result<()> {
        let ended = tokio::time::timeout(TIMEOUT, self.worker()?.spawn()?.wait_with_output());
        let ended = ended.await.context("the last worker hangs")??;
        ensure!(
            self.is_completed()?,
            "it does not come to its end: {}",
            String::from_utf8_lossy(&ended.stderr)
        );
        self.verify()
    }

    fn verify(&self) -> Result<()> {
        (self.migration.verify)(&self.cluster.sim, self.cloud.as_ref());
        ensure!(
            verify(&self.journal())?.damage.is_none(),
            "the journal is damaged"
        );
        Ok(())
    }
}

/// Waits for a write to a path containing `part`.
async fn written(sim: &Sim, part: &str) {
    let is_wanted = |write: &AuditRecord| write.path.contains(part);
    sim.audit().next_write(is_wanted).await;
}

/// Waits for the next reboot request, then until it is applied but usually not yet recorded.
async fn await_next_reboot_request(sim: &Sim, moment: Duration) {
    written(sim, "systemd-run").await;
    // The runtime's sleep takes at least a millisecond.
    std::thread::sleep(moment);
}

async fn trial(migration: Migration, seed: u64) -> Result<()> {
    let mut rng = Rng::new(seed);
    let run = MigrationRun::new(migration).await;
    let mut known = Vec::new();
    for _ in 0..rng.range(KILLS) {
        let life = Duration::from_millis(rng.range(1..LONGEST_LIFE_MILLIS));
        let moment = Duration::from_micros(rng.range(0..LONGEST_MOMENT_MICROS));
        let worker = run.worker()?.spawn()?;
        let _ =
            tokio::time::timeout(life, await_next_reboot_request(&run.cluster.sim, moment)).await;
        kill_after(worker, Duration::ZERO).await;
        tokio::time::sleep(Duration::from_millis(rng.range(0..LONGEST_PAUSE_MILLIS))).await;
        let now = run.records()?;
        ensure!(
            now.starts_with(&known),
            "an event that was on record is gone"
        );
        known = now;
    }
    let resumed = known
        .iter()
        .filter(|record| matches!(record.event, Event::RunResumed { .. }))
        .count();
    ensure!(resumed > 0, "no worker was killed in the middle of the run");
    run.finish().await
}

/// Catches, in three of six trials: the boot id is neither checked before a reboot request nor
/// included in it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_command_is_killed_again_and_again_and_each_node_reboots_once() -> Result<()> {
    for seed in seeds(1) {
        for migration in [from_sdn(), mirrored_in_the_cluster(), off_kuryr()] {
            let what = format!("{}, WINDLASS_SEED={seed}", migration.start.join(" "));
            trial(migration, seed).await.context(what)?;
        }
    }
    Ok(())
}

/// Catches: the command exits with an error if the server is down.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn worker_started_during_an_api_outage_reports_it_and_waits() -> Result<()> {
    let run = MigrationRun::new(from_sdn()).await;
    let first = run.worker()?.spawn()?;
    tokio::time::timeout(
        TIMEOUT,
        await_next_reboot_request(&run.cluster.sim, Duration::ZERO),
    )
    .await
    .context("no host is told")?;
    kill_after(first, Duration::ZERO).await;
    run.cluster.sim.service().cut_off(true);
    let mut second = run.worker()?.spawn()?;
    let mut output = BufReader::new(second.stderr.take().context("stderr is piped")?).lines();
    let first_line = tokio::time::timeout(TIMEOUT, output.next_line())
        .await??
        .context("it says nothing")?;
    ensure!(
        first_line.contains("cannot be reached") && first_line.contains("hosts are rebooting"),
        "{first_line}"
    );
    run.cluster.sim.service().cut_off(false);
    while output.next_line().await?.is_some() {}
    second.wait().await?;
    ensure!(run.is_completed()?, "it does not come to its end");
    run.verify()
}

/// Catches: the adopting run leaves health checks paused; adopted pending reverts are still listed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn adopting_run_reverts_temporary_changes_of_a_cancelled_migration() -> Result<()> {
    let run = MigrationRun::new(from_sdn()).await;
    let first = run.worker()?.spawn()?;
    tokio::time::timeout(
        TIMEOUT,
        written(&run.cluster.sim, "/config.openshift.io/v1/networks/cluster"),
    )
    .await
    .context("no switch")?;
    kill_after(first, Duration::ZERO).await;
    run.expect(0, &["cancel", "latest", "--reason", "the shop called"])
        .await?;
    run.expect(1, &["resume"]).await?;
    let paused = || {
        let checks = run.cluster.sim.store().list(&MACHINEHEALTHCHECKS);
        checks
            .iter()
            .filter(|check| !check["metadata"]["annotations"]["cluster.x-k8s.io/paused"].is_null())
            .count()
    };
    ensure!(paused() > 0, "health checks would replace nodes that boot");
    let left = run.expect(0, &["leftovers"]).await?;
    ensure!(
        left.contains("machine health check ") && left.contains("the migration of the network"),
        "{left}"
    );
    run.expect(0, &["adopt-procedure", "sdn-to-ovn", "--yes"])
        .await?;
    let left = run.expect(0, &["leftovers"]).await?;
    ensure!(
        left.contains("no temporary changes are left") && paused() == 0,
        "{} checks are paused: {left}",
        paused()
    );
    run.verify()
}
