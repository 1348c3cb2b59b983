//! A colleague who has only a login and `oc` freezes an update.

use std::time::Duration;

use anyhow::{Result, ensure};
use chrono::{TimeDelta, Utc};
use serde_json::json;
use windlass_sim::check::{ClusterBaseline, hops_completed};
use windlass_sim::store::resources::{MACHINECONFIGPOOLS, NODES};
use windlass_tests::served::Daemon;
use windlass_tests::soaking;

use crate::control_plane::COLLEAGUE;
use crate::fixture::{RealCluster, small_cluster};
use crate::person::has_programs;
use crate::runs::HOPS;

const ROLES: &str = "eus-update";
const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/windlass/leases/windlass";

/// As in the manual.
const FREEZE: &str =
    r#"windlass.dev/stop-inc-2041={"kind":"freeze","by":"ben","reason":"INC-2041"}"#;
const LIFT: &str = "windlass.dev/stop-inc-2041-";

const WORKERS: usize = 3;

/// In simulated time. A run that goes on has its next node chosen in a fraction of this.
const QUIET: Duration = Duration::from_mins(8);

#[tokio::test]
async fn a_freeze_by_oc_outlasts_a_kill_an_adoption_and_a_new_start() -> Result<()> {
    if !soaking() {
        eprintln!("skipped: it takes two minutes, so it runs only with WINDLASS_SOAK");
        return Ok(());
    }
    if !has_programs()? {
        return Ok(());
    }
    let shape = small_cluster().with_nodes(&format!("3+{WORKERS}"))?;
    let Some(mut cluster) = RealCluster::start(shape, ROLES).await? else {
        return Ok(());
    };
    cluster.grant(ROLES, COLLEAGUE).await?;
    cluster.date_answers_in_simulated_time().await?;
    let before = ClusterBaseline::of(&cluster.sim);
    let start = start_in_one_long_window(&cluster)?;
    let mut runner = cluster.worker(&format!("{start} --replica-required"));

    let has_lease = async || cluster.exists(LEASE).await;
    cluster.until("the lease", has_lease).await?;
    let foreign: Vec<String> = (1..=12).map(|n| format!("example.com/{n}={n}")).collect();
    annotate(&cluster, &foreign).await?;

    let is_between_rounds = async || {
        ensure!(!runner.has_ended(), "it has ended\n{}", runner.log());
        let pool = cluster.sim.store().get(&MACHINECONFIGPOOLS, None, "worker");
        Ok(chosen(&cluster) > 0 && pool.is_some_and(|pool| pool["spec"]["paused"] == true))
    };
    cluster.as_soon_as("a round", is_between_rounds).await?;
    // However long `oc` takes to start, the run does not see its round end before that.
    let freeze = [FREEZE.to_owned()];
    cluster.without_news(annotate(&cluster, &freeze)).await?;
    let frozen_at = chosen(&cluster);
    ensure!(frozen_at < WORKERS, "the freeze came too late");
    assert_frozen(&cluster, &mut runner, 0, frozen_at).await?;

    drop(runner);
    let runner = start_frozen(&cluster, "resume", frozen_at).await?;

    drop(runner);
    cluster.use_journal("second-journal");
    let adopt = "adopt --from cluster --reason lost";
    let mut runner = start_frozen(&cluster, adopt, frozen_at).await?;

    cluster.stdout_of("cancel --reason again").await?;
    let has_ended = async || Ok(runner.has_ended());
    cluster.until("the cancel", has_ended).await?;
    let mut runner = start_frozen(&cluster, &start, frozen_at).await?;

    annotate(&cluster, &[LIFT.to_owned()]).await?;
    let has_ended = async || Ok(runner.has_ended());
    cluster.until("the end of the run", has_ended).await?;
    ensure!(cluster.is_completed()?, "{}", cluster.report().await);
    cluster.catch_up().await?;
    assert_eq!(hops_completed(cluster.sim.store(), &HOPS), []);
    let reboots = cluster.sim.reboot_counts();
    assert!(reboots.values().eq(&[2, 2, 2, 1, 1, 1]), "{reboots:?}");
    assert_eq!(before.check_reverted(&cluster.sim), []);
    let lease = cluster.admin.get(LEASE).await?;
    for (key, value) in foreign.iter().filter_map(|it| it.split_once('=')) {
        assert_eq!(lease["metadata"]["annotations"][key], value, "{key}");
    }
    cluster.finish_with_repeats().await
}

fn start_in_one_long_window(cluster: &RealCluster) -> Result<String> {
    let day = |days| {
        let at = Utc::now() + TimeDelta::days(days);
        at.format("%F %R").to_string()
    };
    let calendar = json!({"zone": "UTC", "once": [{"from": day(-1), "until": day(5)}]});
    let file = cluster.path("calendar.yaml");
    std::fs::write(&file, calendar.to_string())?;
    let windows = file.display();
    Ok(format!("start eus-update --to 4.18 --enforce-pause --windows {windows} --yes"))
}

async fn annotate(cluster: &RealCluster, annotations: &[String]) -> Result<()> {
    let output = tokio::process::Command::new("oc")
        .args(["annotate", "lease/windlass", "-n", "windlass"])
        .args(annotations)
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap_or_default())
        .env("HOME", cluster.path(""))
        .env("KUBECONFIG", cluster.kubeconfig_of(COLLEAGUE)?)
        .output()
        .await?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}

/// How many workers the rounds have given another configuration than they had at first.
fn chosen(cluster: &RealCluster) -> usize {
    let reboots = cluster.sim.reboot_counts();
    let mut workers = cluster.sim.store().list(&NODES);
    workers.retain(|node| {
        let metadata = &node["metadata"];
        let name = metadata["name"].as_str().unwrap_or_default();
        let config =
            |key| &metadata["annotations"][format!("machineconfiguration.openshift.io/{key}")];
        let has_rebooted = reboots.get(name).is_some_and(|count| *count > 0);
        name.starts_with("worker")
            && (has_rebooted || config("desiredConfig") != config("currentConfig"))
    });
    workers.len()
}

async fn start_frozen(cluster: &RealCluster, words: &str, frozen_at: usize) -> Result<Daemon> {
    let known = cluster.records()?.len();
    let mut runner = cluster.worker(words);
    assert_frozen(cluster, &mut runner, known, frozen_at).await?;
    Ok(runner)
}

/// Waits until the runner has added to the `known` records and then fallen quiet.
async fn assert_frozen(
    cluster: &RealCluster,
    runner: &mut Daemon,
    known: usize,
    frozen_at: usize,
) -> Result<()> {
    let clock = cluster.sim.clock();
    let mut last_change = (known, clock.elapsed());
    let is_quiet = async || {
        ensure!(!runner.has_ended(), "it has ended\n{}", runner.log());
        let is_held = chosen(cluster) == frozen_at;
        ensure!(is_held, "a node was chosen\n{}", runner.log());
        let records = cluster.records()?.len();
        if records != last_change.0 {
            last_change = (records, clock.elapsed());
        }
        Ok(records > known && clock.elapsed() > last_change.1 + QUIET)
    };
    cluster.until("the run to wait", is_quiet).await?;
    let status = cluster.stdout_of("status latest").await?;
    ensure!(status.contains("INC-2041"), "{status}");
    Ok(())
}
