//! Preflight and plan of a large cluster, and over a slow link:
//! `cargo bench -p windlass-tests --bench scale`.
//!
//! `WINDLASS_BIN` names the binary to measure, instead of the one that cargo builds.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use windlass_tests::heavy::HeavyCluster;
use windlass_tests::served::Served;

const COMMANDS: [&str; 2] = ["preflight", "plan"];

/// 2 Mbit/s.
const SLOW_LINK: u32 = 250_000;

/// What the command itself took.
struct Usage {
    mebibytes: f64,
    processor_seconds: f64,
    seconds: f64,
}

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
    let served = match std::env::var_os("WINDLASS_BIN").map(PathBuf::from) {
        Some(binary) => Served::with_binary(&binary.canonicalize()?),
        None => Served::new(),
    };
    let cluster = HeavyCluster::start(served, nodes, pods)?;
    measure(&cluster, "plan")?;
    let responses = std::mem::take(&mut cluster.link().responses);
    let plain: usize = responses.iter().map(|it| it.plain_bytes).sum();
    let sent: usize = responses.iter().map(|it| it.sent_bytes).sum();
    let of_pods = (responses.iter()).filter(|it| it.uri.starts_with("/api/v1/pods?"));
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
    let log = cluster.served.path("command.log");
    let mut process = (cluster.served).command(&[command, "eus-update", "--to", "4.18"]);
    process.stdout(Stdio::null());
    process.stderr(std::fs::File::create(&log)?);
    let before = children_seconds()?;
    let started = Instant::now();
    let mut child = process.spawn()?;
    let mut mebibytes = 0.0;
    let status = loop {
        mebibytes = peak_mebibytes(child.id()).unwrap_or(mebibytes);
        match child.try_wait()? {
            Some(status) => break status,
            None => std::thread::sleep(Duration::from_millis(2)),
        }
    };
    let log = std::fs::read_to_string(log)?;
    ensure!(status.success(), "{command}: {status}\n{log}");
    Ok(Usage {
        mebibytes,
        processor_seconds: children_seconds()? - before,
        seconds: started.elapsed().as_secs_f64(),
    })
}

/// `None` once the process has ended.
fn peak_mebibytes(pid: u32) -> Option<f64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|it| it.strip_prefix("VmHWM:"))?;
    Some(line.trim_end_matches("kB").trim().parse::<f64>().ok()? / 1024.0)
}

/// The user and system time of the children that have ended.
fn children_seconds() -> Result<f64> {
    let stat = std::fs::read_to_string("/proc/self/stat")?;
    let (_, fields) = stat.rsplit_once(") ").context("it has the name")?;
    let ticks = fields.split(' ').skip(13).take(2).map(str::parse::<f64>);
    Ok(ticks.sum::<Result<f64, _>>()? / 100.0)
}

fn report(command: &str, what: &str, measured: f64, unit: &str, target: f64) {
    let met = if measured <= target { "met" } else { "missed" };
    let what = format!("{command}, {what}");
    println!("  {what:<30} {measured:>7.1} {unit:<3} | target {target} {unit} | {met}");
}
