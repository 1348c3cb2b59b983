//! Preflight, plan and watch of a large cluster, and over a slow link:
//! `cargo bench -p windlass-tests --bench scale`.
//!
//! `WINDLASS_BIN` names the binary to measure, instead of the one that cargo builds.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use windlass_tests::heavy::HeavyCluster;
use windlass_tests::served::Daemon;
use windlass_tests::usage::{self, Usage, report};

const COMMANDS: [&str; 2] = ["preflight", "plan"];

/// 2 Mbit/s.
const SLOW_LINK: u32 = 250_000;

const IDLE: Duration = Duration::from_secs(120);

fn main() -> Result<()> {
    // `cargo test --benches` only checks that this builds.
    if !std::env::args().any(|arg| arg == "--bench") {
        return Ok(());
    }
    let large = cluster(600, 30_000)?;
    for command in COMMANDS {
        let usage = measure(&large, command)?;
        report(command, "peak memory", usage.mebibytes, "MiB", 250.0);
        report(command, "processor time", usage.processor_seconds, "s", 5.0);
    }
    watch(&large)?;
    drop(large);
    let usual = cluster(60, 3_000)?;
    usual.link().bytes_per_second = Some(SLOW_LINK);
    for command in COMMANDS {
        let usage = measure(&usual, command)?;
        report(command, "time at 2 Mbit/s", usage.seconds, "s", 60.0);
    }
    Ok(())
}

/// A first plan has the server make its pages.
fn cluster(nodes: usize, pods: usize) -> Result<HeavyCluster> {
    let cluster = HeavyCluster::start(usage::machine()?, nodes, pods)?;
    measure(&cluster, "plan")?;
    let responses = std::mem::take(&mut cluster.link().responses);
    let plain: usize = responses.iter().map(|it| it.plain_bytes).sum();
    let sent: usize = responses.iter().map(|it| it.sent_bytes).sum();
    let of_pods = responses.iter().filter(|it| it.uri.starts_with("/api/v1/pods?"));
    let each = of_pods.map(|it| it.plain_bytes).sum::<usize>() / pods;
    println!(
        "{nodes} nodes, {pods} pods of {} kB: a plan reads {} MB in {} requests, sent as {} kB",
        each / 1000,
        plain / 1_000_000,
        responses.len(),
        sent / 1000,
    );
    Ok(cluster)
}

fn measure(cluster: &HeavyCluster, command: &str) -> Result<Usage> {
    usage::measure(&cluster.served, &[command, "eus-update", "--to", "4.18"])
}

/// It is measured once it has read the cluster.
fn watch(cluster: &HeavyCluster) -> Result<()> {
    cluster.link().responses.clear();
    let mut watch =
        Daemon::spawn(cluster.served.command(&["watch"]), &cluster.served.path("watch"));
    std::thread::sleep(IDLE / 4);
    let before = usage::processor_seconds(watch.pid())?;
    ensure!(has_listed_nodes(cluster), "{}", watch.log());
    std::thread::sleep(IDLE);
    ensure!(!watch.has_ended(), "{}", watch.log());
    ensure!(!has_listed_nodes(cluster), "an idle watch listed the nodes");
    let share = (usage::processor_seconds(watch.pid())? - before) / IDLE.as_secs_f64();
    let peak = usage::peak_mebibytes(watch.pid()).context("the watch has ended")?;
    report("watch", "peak memory", peak, "MiB", 250.0);
    report("watch", "share of a core while idle", 100.0 * share, "%", 1.0);
    Ok(())
}

/// Since the last call.
fn has_listed_nodes(cluster: &HeavyCluster) -> bool {
    let responses = std::mem::take(&mut cluster.link().responses);
    responses.iter().any(|it| it.uri.starts_with("/api/v1/nodes?"))
}
