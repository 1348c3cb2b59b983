//! The real command in an EUS update: killed at system calls of its journal, with and without a
//! power cut.

use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use futures::{StreamExt as _, stream};
use windlass_engine::{Event, Record};
use windlass_sim::Rng;
use windlass_tests::command::output_of;
use windlass_tests::shim::{Disk, Fault, FaultKind, Shim, Unsynced, trace};
use windlass_tests::{CliHarness, proving_all, seeds, soaking};

use crate::shapes::quick_with_seed;

/// Simulated seconds per second: an update takes about five seconds, mostly waiting.
pub(crate) const SPEED: f64 = 1_000.0;

/// This many updates share a core.
pub(crate) const AT_ONCE: usize = 8;

/// Maximum crashes per case.
const MAX_CRASHES: u64 = 3;

/// Approximate journal calls per update.
const CALLS: u64 = 150;

/// The same for the log only. A fault at a call that is never made has no effect.
const LOG_CALLS: u64 = 90;

/// Two in three crashes include a power cut.
///
/// Catches: the trace omits syncs of the journal's directory, which is then lost with its contents.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_update_survives_power_cuts_and_kills_at_any_call() {
    let trials = if soaking() { 6 } else { 3 };
    stream::iter(seeds(trials)).for_each_concurrent(AT_ONCE, crash_in_a_row).await;
}

async fn crash_in_a_row(seed: u64) {
    let harness = CliHarness::new(quick_with_seed(seed), SPEED).await;
    let mut rng = Rng::new(seed);
    let shim = Shim::build(&harness.beside(""));
    let mut disk = Disk::load(&harness.disk());
    let mut what = format!("WINDLASS_SEED={seed}");
    for _ in 0..=rng.range(0..MAX_CRASHES) {
        let kill = if rng.chance(0.5) { FaultKind::KillBefore } else { FaultKind::KillAfter };
        let fault = Fault { on: "", files: "/journal/", nth: 1 + rng.range(0..CALLS), what: kill };
        let (_, printed) = run_with_fault(&harness, &shim, &fault).await;
        disk.apply(&trace(&harness.beside("trace")));
        what = format!("{what}, {kill:?} at call {}", fault.nth);
        if rng.chance(0.66) {
            disk = disk.cut(Unsynced::Some(rng.fork("cut")));
            disk.store(&harness.disk());
            what = format!("{what} with the power");
        }
        assert_on_record(&what, &printed, &harness.records());
    }
    harness.finish(&what).await;
    harness.verify(&what, &[]);
}

/// Every write, sync and truncation of the log; only a sample unless the proofs run every case.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_update_survives_a_kill_at_every_call_on_its_log() {
    let trials = if soaking() { 2 } else { 1 };
    let some = seeds(trials).map(|seed| 1 + Rng::new(seed).range(0..LOG_CALLS));
    let calls: Vec<u64> = if proving_all() { (1..=LOG_CALLS).collect() } else { some.collect() };
    let cases = calls
        .iter()
        .flat_map(|nth| [FaultKind::KillBefore, FaultKind::KillAfter].map(|what| (*nth, what)));
    stream::iter(cases).for_each_concurrent(AT_ONCE, |(nth, what)| kill_at(nth, what)).await;
}

async fn kill_at(nth: u64, what: FaultKind) {
    let harness = CliHarness::new(quick_with_seed(nth), SPEED).await;
    let fault = Fault { on: "", files: "/log/", nth, what };
    let (status, printed) =
        run_with_fault(&harness, &Shim::build(&harness.beside("")), &fault).await;
    assert!(status.success() || status.signal() == Some(9), "{fault:?}: {status}: {printed}");
    let known = harness.records();
    assert_on_record(&format!("{fault:?}"), &printed, &known);
    if !status.success() {
        harness.finish(&format!("{fault:?}")).await;
    }
    harness.verify(&format!("{fault:?}"), &known);
}

/// Runs the command with a fault until it dies or exits; returns its status and output.
pub(crate) async fn run_with_fault(
    harness: &CliHarness,
    shim: &Shim,
    fault: &Fault,
) -> (ExitStatus, String) {
    let mut command = harness.command();
    command.arg("-v");
    let _ = std::fs::remove_file(harness.beside("trace"));
    shim.strike(command.as_std_mut(), &harness.disk(), &harness.beside("trace"), fault);
    let output = output_of(&mut command).await;
    (output.status, String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Asserts that each step logged as started or done is recorded as such.
pub(crate) fn assert_on_record(what: &str, output: &str, records: &[Record]) {
    let steps = |word: &str| {
        let numbers = output.lines().filter_map(|line| {
            line.split_once(word)?.1.split_whitespace().next()?.parse::<u32>().ok()
        });
        numbers.collect::<Vec<_>>()
    };
    for step in steps("started: #") {
        let started = records.iter().any(
            |r| matches!(&r.event, Event::ActivityScheduled { command, .. } if command.0 == step),
        );
        assert!(started, "{what}: step {step} was said to have begun and is not on record");
    }
    for step in steps("done: #") {
        let done = records.iter().any(
            |r| matches!(&r.event, Event::ActivityCompleted { command, .. } if command.0 == step),
        );
        assert!(done, "{what}: step {step} was said to be done and is not on record");
    }
}
