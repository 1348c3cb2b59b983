//! What the rechecks of a waiting run cost: `cargo test --workspace --bench waiting -- --bench`.
//!
//! A rehearsal counts the rechecks of a day, and one is measured on a large cluster. Watches and the
//! lease are not counted. `WINDLASS_BIN` names another binary to measure.

use anyhow::{Context as _, Result, ensure};
use chrono::{TimeDelta, Utc};
use windlass_activities::openshift::recheck::{RECHECK_SIGNAL, RecheckReport};
use windlass_engine::journal::JournalReader;
use windlass_engine::{Event, Json, Record};
use windlass_runner::offline_registry;
use windlass_tests::heavy::HeavyCluster;
use windlass_tests::served::{Daemon, try_seldom};
use windlass_tests::usage::{machine, measure, report};
use windlass_workflows::next_recheck;

/// A rehearsal begins at 08:00 on the first of these days.
const TODAY: &str = "2025-11-03";
const TOMORROW: &str = "2025-11-04";
const IN_THIRTY_DAYS: &str = "2025-12-03";

fn main() -> Result<()> {
    // `cargo test --benches` only checks that this builds.
    if !std::env::args().any(|arg| arg == "--bench") {
        return Ok(());
    }
    let (at_once, _) = rehearsal(TODAY)?;
    let (late, _) = rehearsal(IN_THIRTY_DAYS)?;
    println!("a small rehearsal takes {at_once:.2} s, and {late:.2} s with thirty waiting days");
    report("rehearsal", "thirty days against none", late / at_once, "x", 2.0);

    let (_, history) = rehearsal(TOMORROW)?;
    let mut rechecks: usize = 0;
    let mut without_inputs = 0;
    for Record { event, .. } in &history {
        if let Event::SignalReceived { signal, payload, .. } = event
            && signal == RECHECK_SIGNAL
        {
            let input = payload.to::<RecheckReport>()?.input;
            rechecks += 1;
            without_inputs += Json::of(event)?.as_str().len() - input.as_str().len();
        }
    }
    ensure!(rechecks > 0, "the rehearsal has not waited");
    report("waiting day", "rechecks", u32::try_from(rechecks)?.into(), "", 8.0);
    large_day(rechecks, without_inputs)
}

/// The processor time and the history of an update whose window is on this day.
fn rehearsal(day: &str) -> Result<(f64, Vec<Record>)> {
    let machine = machine()?;
    let dir = machine.path("rehearsal");
    let journal = format!("--journal={}", dir.display());
    let window = format!("--window={day} 08:00-23:59 UTC");
    let usage = measure(&machine, &[&journal, "rehearse", "eus-update", "--nodes=3+2", &window])?;
    let reader = JournalReader::open(&dir)?;
    let history = reader.records().collect::<Result<_, _>>()?;
    Ok((usage.processor_seconds, history))
}

/// Of a calm recheck's record, only the input can grow with the cluster.
fn large_day(rechecks: usize, without_inputs: usize) -> Result<()> {
    let cluster = HeavyCluster::start(machine()?, 600, 30_000)?;
    let served = &cluster.served;
    let opens = Utc::now() + TimeDelta::hours(6);
    let closes = opens + TimeDelta::hours(16);
    let window = format!("--window=daily {}-{} UTC", opens.format("%R"), closes.format("%R"));
    let start =
        ["start", "eus-update", "--to=4.18", "--max-unavailable=worker=10%", "--yes", &window];
    let runner = Daemon::spawn(served.command(&start), &served.path("start"));
    let runtime = tokio::runtime::Runtime::new()?;
    let registry = runtime.block_on(async { offline_registry() });
    let (_, input) = try_seldom("a step to check", || {
        let run = served.runs().pop().ok_or_else(|| runner.log())?;
        let next = next_recheck(served.records(run), &registry).map_err(|it| it.to_string())?;
        next.ok_or_else(|| runner.log())
    });
    drop(runner);

    cluster.link().responses.clear();
    let usage = measure(served, &["preflight"]).context("the recheck")?;
    let responses = std::mem::take(&mut cluster.link().responses);
    let plain: usize = responses.iter().map(|it| it.plain_bytes).sum();
    let sent: usize = responses.iter().map(|it| it.sent_bytes).sum();
    println!(
        "600 nodes, 30000 pods: a day's {rechecks} rechecks read {} MB in {} requests, sent as {} kB, \
         and record {} bytes of events",
        rechecks * plain / 1_000_000,
        rechecks * responses.len(),
        rechecks * sent / 1000,
        without_inputs + rechecks * input.as_str().len(),
    );
    report("recheck", "peak memory", usage.mebibytes, "MiB", 250.0);
    report("recheck", "processor time", usage.processor_seconds, "s", 5.0);
    report("recheck", "time", usage.seconds, "s", 180.0);
    Ok(())
}
