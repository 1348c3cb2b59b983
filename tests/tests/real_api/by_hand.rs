//! Updates that a person does with a printed runbook.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use windlass_activities::openshift::guard::policy::{TICKETS, VERSION};
use windlass_activities::update::watch::WatchLog;
use windlass_engine::Event;
use windlass_judge::{Ledger, Start, Verdict, Word, judge};
use windlass_sim::check::{ClusterBaseline, hops_completed, pools_updated};
use windlass_sim::store::resources::{BINDINGS, MACHINECONFIGPOOLS, POLICIES};
use windlass_tests::served::Daemon;

use crate::audit::{AuditEvent, WINDLASS};
use crate::fixture::{RealCluster, small_cluster};
use crate::person::{PERSON, Shell, has_programs};
use crate::runs::HOPS;

const UPDATE: &str = "eus-update --to 4.18";
const SECOND_HOP: &str = "ack-hop-2";
const WORKERS: &str = "release-pool-worker";

#[tokio::test]
async fn a_watch_follows_the_runbook_through_a_kill_and_writes_nothing() -> Result<()> {
    let Some(cluster) = cluster_with_role("watch").await? else {
        return Ok(());
    };
    let before = ClusterBaseline::of(&cluster.sim);
    cluster.stdout_of(&format!("preflight {UPDATE}")).await?;
    assert!(cluster.stdout_of("snapshot").await?.contains("MachineConfigPool"));
    let runbook = cluster.stdout_of(&format!("plan {UPDATE} -o runbook")).await?;
    // These commands ask what their login may do. The watch does not even do that.
    let questions = other_than_reads(&cluster);
    assert!(questions.iter().all(|it| it.contains("/selfsubject")), "{questions:#?}");

    let mut watch = cluster.worker("watch");
    await_stage(&cluster, &mut watch, "wait for an update").await?;
    let mut ledger = started(&cluster);
    let mut shell = Shell::start(&cluster, &runbook)?;
    shell.reach(SECOND_HOP).await?;
    await_stage(&cluster, &mut watch, "wait for the next hop").await?;

    // The second hop begins while no one watches.
    drop(watch);
    shell.approve(SECOND_HOP, &mut ledger).await?;
    let version = "/apis/config.openshift.io/v1/clusterversions/version";
    let has_begun =
        async || Ok(cluster.admin.get(version).await?["status"]["desired"]["version"] == HOPS[1]);
    shell.until("the second hop", has_begun).await?;
    let mut watch = cluster.worker("watch");
    shell.reach(WORKERS).await?;
    await_stage(&cluster, &mut watch, "to be unpaused").await?;
    release_workers(&cluster, shell, &mut ledger).await?;
    cluster.until("the end of the watch", async || Ok(watch.has_ended())).await?;

    check_update(&cluster, &before, &ledger).await?;
    assert_eq!(other_than_reads(&cluster), questions);
    check_history(&cluster).await?;
    cluster.finish().await
}

#[tokio::test]
async fn a_run_that_stops_between_the_hops_is_finished_by_its_runbook() -> Result<()> {
    let Some(cluster) = cluster_with_role("eus-update").await? else {
        return Ok(());
    };
    let before = ClusterBaseline::of(&cluster.sim);
    let plan = json_of(&cluster, &format!("plan {UPDATE} --enforce-pause")).await?;
    let digest = plan["digest"].as_str().context("a plan has a digest")?;
    let mut ledger = started(&cluster);
    let start = format!("start {UPDATE} --enforce-pause --digest {digest}");
    let stopped = cluster.windlass(&start).await?;
    ensure!(stopped.code == Some(3), "{}", stopped.stderr);
    cluster.catch_up().await?;
    // One refuses the person's request for the second hop, and the other holds the workers.
    for name in [VERSION, TICKETS] {
        let binding = cluster.sim.store().get(&BINDINGS, None, name);
        ensure!(binding.is_some(), "no {name}\n{}", stopped.stderr);
    }

    let runbook = cluster.stdout_of("status latest -o runbook").await?;
    let writes = cluster.audited(AuditEvent::is_maintenance).len();
    let mut shell = Shell::start(&cluster, &runbook)?;
    shell.approve("take-over", &mut ledger).await?;
    shell.approve(SECOND_HOP, &mut ledger).await?;
    release_workers(&cluster, shell, &mut ledger).await?;
    check_update(&cluster, &before, &ledger).await?;

    cluster.stdout_of("cancel latest --abandon --reason by-hand").await?;
    let is_clean = async || {
        let listed = cluster.windlass("leftovers").await?;
        let is_clean = listed.stderr.contains("no temporary changes are left");
        // A busy machine may miss the time limit.
        ensure!(is_clean || listed.stderr.contains("no answer within"), "{listed:#?}");
        Ok(is_clean)
    };
    cluster.until("an empty list of leftovers", is_clean).await?;
    assert_eq!(cluster.audited(AuditEvent::is_maintenance).len(), writes);
    cluster.finish().await
}

async fn cluster_with_role(rbac: &str) -> Result<Option<RealCluster>> {
    if !has_programs()? {
        return Ok(None);
    }
    RealCluster::start(small_cluster(), rbac).await
}

async fn json_of(cluster: &RealCluster, words: &str) -> Result<Value> {
    let printed = cluster.stdout_of(&format!("{words} -o json")).await?;
    serde_json::from_str(&printed).context(printed)
}

fn started(cluster: &RealCluster) -> Ledger {
    let start =
        Start { versions: Some(HOPS.map(str::to_owned).to_vec()), ..Start::of("eus-update") };
    let mut ledger = Ledger::default();
    ledger.say(&cluster.sim, PERSON, Word::Start(start));
    ledger
}

/// Also dry runs, and requests that were refused.
fn other_than_reads(cluster: &RealCluster) -> Vec<String> {
    let sent =
        cluster.audited(|it| it.is_by(WINDLASS) && !["get", "list", "watch"].contains(&&*it.verb));
    sent.iter().map(AuditEvent::request).collect()
}

async fn await_stage(cluster: &RealCluster, watch: &mut Daemon, text: &str) -> Result<()> {
    let has_begun = async || {
        ensure!(!watch.has_ended(), "the watch has ended\n{}", watch.log());
        Ok(cluster.records()?.iter().any(|record| {
            matches!(&record.event, Event::ActivityScheduled { summary, .. } if summary.contains(text))
        }))
    };
    cluster.until(text, has_begun).await
}

async fn release_workers(
    cluster: &RealCluster,
    mut shell: Shell<'_>,
    ledger: &mut Ledger,
) -> Result<()> {
    shell.reach(WORKERS).await?;
    // A prompt answer would hide from the judge that the pool was opened before the question.
    let pool = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker";
    assert_eq!(cluster.admin.get(pool).await?["spec"]["paused"], true);
    shell.approve(WORKERS, ledger).await?;
    shell.finish(ledger).await?;
    assert_eq!(pools_updated(cluster.sim.store()), []);
    Ok(())
}

/// The update is complete, has kept the rule, and has left nothing behind.
async fn check_update(
    cluster: &RealCluster,
    before: &ClusterBaseline,
    ledger: &Ledger,
) -> Result<()> {
    cluster.catch_up().await?;
    let sim = &cluster.sim;
    assert_eq!(hops_completed(sim.store(), &HOPS), []);
    assert_eq!(judge(sim, ledger), Verdict::default(), "{ledger:#?}");
    let reboots = sim.reboot_counts();
    assert!(reboots.values().eq(&[2, 2, 2, 1, 1]), "{reboots:?}");
    assert_eq!(before.check_reverted(sim), []);
    for kind in [&POLICIES, &BINDINGS, &MACHINECONFIGPOOLS] {
        for object in sim.store().list(kind) {
            let metadata = &object["metadata"];
            let marks = format!("{} {}", metadata["name"], metadata["annotations"]);
            assert!(!marks.contains("windlass"), "{} {marks}", kind.kind);
        }
    }
    Ok(())
}

/// One run has seen every node update, and admits its gap.
async fn check_history(cluster: &RealCluster) -> Result<()> {
    let runs = json_of(cluster, "list").await?;
    assert!(runs[0]["state"] == "completed" && runs[1].is_null(), "{runs:#}");
    let history = cluster.stdout_of("history --nodes -o json").await?;
    let mut seen = BTreeMap::new();
    for line in history.lines() {
        let row: Value = serde_json::from_str(line)?;
        if let Some(node) = row["node"].as_str()
            && row["done"] == true
        {
            *seen.entry(node.to_owned()).or_insert(0) += 1;
        }
    }
    // On a busy machine, a node's second update can fall into the gap.
    let reboots = cluster.sim.reboot_counts();
    assert!(seen.keys().eq(reboots.keys()), "{history}");
    assert!(seen.iter().all(|(node, count)| *count <= reboots[node]), "{history}");
    let log = WatchLog::of(&cluster.records()?);
    assert!(!log.gaps.is_empty(), "{}", cluster.report().await);
    Ok(())
}
