//! What the comparison of workloads costs: `cargo test --workspace --bench workloads -- --bench`.
//!
//! A rollout of 60 workers counts the reads, and a runner makes one list on 600 nodes with 30,000
//! pods. `WINDLASS_BIN` names another binary to measure.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Error, Result, ensure};
use serde_json::json;
use windlass_activities::openshift::workloads::{FindWorkloads, WORSE_SIGNAL};
use windlass_engine::{Event, Json};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::heavy::HeavyCluster;
use windlass_tests::served::Daemon;
use windlass_tests::usage::{machine, peak_mebibytes, report};
use windlass_tests::{RunOutcome, TestCluster, on_paused_time};

const NODES: usize = 600;
const PODS: usize = 30_000;
const COUNTED_WORKERS: usize = 60;

/// The preflight and the recheck list all pods first.
const FIRST_LIST_LIMIT: Duration = Duration::from_mins(20);

/// The reads of a calm update.
struct Counted {
    lists: usize,
    node_reads: usize,
    signals: usize,
}

fn main() -> Result<()> {
    // `cargo test --benches` only checks that this builds.
    if !std::env::args().any(|arg| arg == "--bench") {
        return Ok(());
    }
    let Counted { lists, node_reads, signals } = on_paused_time(count())?;
    println!(
        "an update of {COUNTED_WORKERS} workers in one window: {lists} lists of all pods, \
         {node_reads} of one node's, and {signals} signals"
    );
    let node_reads = node_reads * NODES / (COUNTED_WORKERS + 3);

    let cluster = HeavyCluster::start(machine()?, NODES, PODS)?;
    let (step, peak) = first_list(&cluster)?;
    let responses = std::mem::take(&mut cluster.link().responses);
    let pages: Vec<_> = responses
        .iter()
        .filter(|it| it.uri.starts_with("/api/v1/pods?") && it.uri.contains("Succeeded"))
        .collect();
    let plain: usize = pages.iter().map(|it| it.plain_bytes).sum();
    let sent: usize = pages.iter().map(|it| it.sent_bytes).sum();
    ensure!(plain > PODS * 10_000, "the list has left out pods");
    println!(
        "{NODES} nodes, {PODS} pods: a list reads {} MB in {} requests, sent as {} MB, and records \
         {} kB",
        plain / 1_000_000,
        pages.len(),
        sent / 1_000_000,
        Json::of(&step)?.as_str().len() / 1000,
    );
    println!(
        "the watch of its rollout would read {} MB in {node_reads} requests",
        node_reads * (plain / NODES) / 1_000_000,
    );
    report("runner", "peak memory", peak, "MiB", 300.0);
    Ok(())
}

async fn count() -> Result<Counted> {
    let shape = ClusterShape::default().with_pools(&format!("worker={COUNTED_WORKERS}"));
    let mut shape = shape.map_err(Error::msg)?.with_version("4.18.4");
    shape.workloads_per_node = 0;
    let cluster = TestCluster::new("cluster-update", shape, Scenario::calm());
    let terms = json!({"max_unavailable": {"worker": "10%"}});
    let input = json!({"wanted": "newest", "pause_days": 14, "terms": terms});
    cluster.run(&input, &["release-pool-worker".to_owned()]).await;
    let ending = cluster.ending();
    ensure!(ending == RunOutcome::Completed, "{ending:?}");
    let history = cluster.history();
    let count = |is_it: fn(&Event) -> bool| history.iter().filter(|it| is_it(&it.event)).count();
    let reads = cluster.sim.audit().reads().into_iter();
    let unpaged = reads.filter(|(key, _)| key.resource == "pods" && key.unpaged);
    Ok(Counted {
        lists: count(
            |it| matches!(it, Event::ActivityScheduled { activity, .. } if activity == "find-workloads"),
        ),
        node_reads: unpaged.map(|(_, count)| count).sum::<u64>().try_into()?,
        signals: count(
            |it| matches!(it, Event::SignalReceived { signal, .. } if signal == WORSE_SIGNAL),
        ),
    })
}

/// Starts an update, and ends its runner after the baseline. Returns the input of the next list, and
/// the runner's peak memory.
fn first_list(cluster: &HeavyCluster) -> Result<(FindWorkloads, f64)> {
    let served = &cluster.served;
    let start = ["start", "eus-update", "--to=4.18", "--yes"];
    let mut runner = Daemon::spawn(served.command(&start), &served.path("start"));
    let began = Instant::now();
    loop {
        std::thread::sleep(Duration::from_secs(5));
        let is_in_time = began.elapsed() < FIRST_LIST_LIMIT;
        ensure!(is_in_time && !runner.has_ended(), "{}", runner.log());
        let history = served.runs().pop().map(|run| served.records(run));
        let step = FindWorkloads::last_in(&history.unwrap_or_default());
        if let Some(step) = step.filter(|it| it.comparison.listed_at().is_some()) {
            let peak = peak_mebibytes(runner.pid()).context("the runner has ended")?;
            return Ok((step, peak));
        }
    }
}
