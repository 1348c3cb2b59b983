//! The real CLI migrates a served cluster's network. It is killed at random, including during the
//! API outage, and resumed.
//!
//! `WINDLASS_SOAK=N` multiplies the seeded trials by N; `WINDLASS_SEED=N` repeats one.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use windlass_engine::Event;
use windlass_sim::check::CloudBaseline;
use windlass_sim::store::resources::MACHINEHEALTHCHECKS;
use windlass_sim::{AuditRecord, ClusterShape, Rng, Sim};
use windlass_tests::command::{CommandRun, expect_exit};
use windlass_tests::migration::{
    assert_migrated_from_kuryr, assert_migrated_to_ovn, from_kuryr, to_ovn,
};
use windlass_tests::{Fixture, ServedCluster, TIMEOUT, seeds};

/// Simulated seconds per second: an hours-long migration takes about ten seconds.
const SPEED: f64 = 600.0;

/// Kills in one trial.
const KILLS: std::ops::Range<u64> = 6..16;

/// Maximum worker lifetime.
const LONGEST_LIFE_MILLIS: u64 = 2_000;

/// Maximum gap between workers: ten simulated minutes, during which hosts reboot.
const LONGEST_PAUSE_MILLIS: u64 = 1_000;

/// A migration's CLI invocation.
struct Migration {
    start: String,
    shape: ClusterShape,
    /// Checks the final state of the cluster and its cloud.
    verify: fn(&Sim, Option<&CloudBaseline>),
}

fn from_sdn() -> Migration {
    Migration {
        start: "sdn-to-ovn --mtu 8800 --leave-behind multicast".to_owned(),
        shape: ClusterShape { workloads_per_node: 0, ..to_ovn().shape },
        verify: |sim, _| assert_migrated_to_ovn(sim),
    }
}

/// Changes wait for a replica that goes down with the API.
fn mirrored_in_the_cluster() -> Migration {
    let mut migration = from_sdn();
    migration.start.push_str(" --replica cluster --replica-required");
    migration
}

fn off_kuryr() -> Migration {
    let verify = |sim: &Sim, cloud: Option<&CloudBaseline>| {
        assert_migrated_from_kuryr(sim, cloud.expect("it stands on a cloud"));
    };
    Migration { start: "kuryr-to-ovn".to_owned(), shape: from_kuryr().shape, verify }
}

/// A served cluster, and the journal of a run on it.
struct MigrationRun {
    migration: Migration,
    cluster: ServedCluster,
    cli: CommandRun,
    cloud: Option<CloudBaseline>,
}

impl MigrationRun {
    async fn new(migration: Migration) -> Self {
        let cluster =
            Fixture::of(migration.shape.clone()).beginning_now().speed(SPEED).served().await;
        let cloud = cluster.sim.openstack().map(CloudBaseline::of);
        Self { cli: CommandRun::new(cluster.home(), &migration.start), migration, cluster, cloud }
    }

    /// Runs a command, checks its exit code, and returns its output.
    async fn expect(&self, code: i32, args: &[&str]) -> String {
        expect_exit(&mut self.cli.command(args), code).await
    }

    fn verify(&self) {
        self.cli.assert_completed();
        (self.migration.verify)(&self.cluster.sim, self.cloud.as_ref());
    }
}

/// Waits for a write to a path containing `part`.
async fn written(sim: &Sim, part: &str) {
    let is_wanted = |write: &AuditRecord| write.path.contains(part);
    sim.audit().next_write(is_wanted).await;
}

async fn trial(migration: Migration, seed: u64) -> Result<()> {
    let mut rng = Rng::new(seed);
    let run = MigrationRun::new(migration).await;
    for _ in 0..rng.range(KILLS) {
        let reboot = written(&run.cluster.sim, "systemd-run");
        run.cli.kill_within(LONGEST_LIFE_MILLIS, &mut rng, reboot).await;
        tokio::time::sleep(Duration::from_millis(rng.range(0..LONGEST_PAUSE_MILLIS))).await;
    }
    let resumed = run
        .cli
        .records()
        .iter()
        .filter(|record| matches!(record.event, Event::RunResumed { .. }))
        .count();
    ensure!(resumed > 0, "no worker was killed in the middle of the run");
    run.cli.finish().await;
    run.verify();
    Ok(())
}

/// Catches, in three of six trials: the boot id is neither checked before a reboot request nor
/// included in it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_command_is_killed_again_and_again_and_each_node_reboots_once() -> Result<()> {
    for seed in seeds(1) {
        for migration in [from_sdn(), mirrored_in_the_cluster(), off_kuryr()] {
            let what = format!("{}, WINDLASS_SEED={seed}", migration.start);
            trial(migration, seed).await.context(what)?;
        }
    }
    Ok(())
}

/// Catches: the command exits with an error if the server is down.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn worker_started_during_an_api_outage_reports_it_and_waits() -> Result<()> {
    let run = MigrationRun::new(from_sdn()).await;
    let reboot = written(&run.cluster.sim, "systemd-run");
    run.cli.kill_at(reboot).await.expect("a host is told");
    run.cluster.sim.service().cut_off(true);
    let mut second = run.cli.runner().stderr(Stdio::piped()).spawn()?;
    let mut output = BufReader::new(second.stderr.take().context("stderr is piped")?).lines();
    let mut next_line = async || {
        let line = tokio::time::timeout(TIMEOUT, output.next_line()).await??;
        line.context("it says nothing")
    };
    let repeat = next_line().await?;
    ensure!(repeat.starts_with("retrying after: "), "{repeat}");
    let cause = next_line().await?;
    ensure!(
        cause.contains("cannot be reached") && cause.contains("hosts are rebooting"),
        "{cause}"
    );
    run.cluster.sim.service().cut_off(false);
    while output.next_line().await?.is_some() {}
    second.wait().await?;
    run.verify();
    Ok(())
}

/// Catches: the adopting run leaves health checks paused; adopted pending reverts are still listed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn adopting_run_reverts_temporary_changes_of_a_cancelled_migration() -> Result<()> {
    let run = MigrationRun::new(from_sdn()).await;
    let switch = written(&run.cluster.sim, "/config.openshift.io/v1/networks/cluster");
    run.cli.kill_at(switch).await.expect("it switches");
    run.expect(0, &["cancel", "latest", "--reason", "the shop called"]).await;
    run.expect(1, &["resume"]).await;
    let paused = || {
        let checks = run.cluster.sim.store().list(&MACHINEHEALTHCHECKS);
        checks
            .iter()
            .filter(|check| !check["metadata"]["annotations"]["cluster.x-k8s.io/paused"].is_null())
            .count()
    };
    ensure!(paused() > 0, "health checks would replace nodes that boot");
    let left = run.expect(0, &["leftovers"]).await;
    ensure!(
        left.contains("machine health check ") && left.contains("the migration of the network"),
        "{left}"
    );
    // A role that allows no replica must not prolong the outage.
    let faults =
        serde_json::json!({"api": [{"on": {"resource": "secrets"}, "effect": "forbidden"}]});
    run.cluster.sim.faults().add(serde_json::from_value(faults)?);
    run.expect(0, &["adopt-procedure", "sdn-to-ovn", "--yes"]).await;
    let left = run.expect(0, &["leftovers"]).await;
    ensure!(
        left.contains("no temporary changes are left") && paused() == 0,
        "{} checks are paused: {left}",
        paused()
    );
    run.verify();
    Ok(())
}
