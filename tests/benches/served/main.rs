//! The figures of `windlass serve`: `cargo bench -p windlass-tests --bench served`.
//!
//! `WINDLASS_BIN` names the binary to measure, instead of the one that cargo builds.

mod screen;
mod viewers;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use windlass_engine::{ActivityError, Event, ParkReason};
use windlass_tests::served::{Served, synthetic};

const RUNS: usize = 100;
const ROUNDS: usize = 21;

/// The journal's store opens in the background.
const SETTLING: Duration = Duration::from_secs(5);

fn main() {
    // `cargo test --benches` only checks that this builds.
    if !std::env::args().any(|arg| arg == "--bench") {
        return;
    }
    let history = history_up_to_a_gate();
    println!("{RUNS} runs are copies of an update of {} events", history.len());
    let mut empty = fixture();
    empty.serve(&[]);
    memory("no runs", &empty);
    drop(empty);
    let parked = serve_copies(&parked_in_last_step(&history));
    memory("100 parked runs", &parked);
    first_screen("100 parked runs", &parked);
    drop(parked);
    let gated = serve_copies(&history);
    first_screen("100 runs at a gate", &gated);
    screen::change_on_screen(&gated);
    drop(gated);
    screen::long_run();
    viewers::cost_to_steps();
    viewers::cost_to_commits(&serve_copies(&history));
}

fn fixture() -> Served {
    match std::env::var_os("WINDLASS_BIN").map(PathBuf::from) {
        Some(binary) => Served::with_binary(&binary.canonicalize().expect("WINDLASS_BIN exists")),
        None => Served::new(),
    }
}

fn report(what: &str, measured: f64, unit: &str, target: f64) {
    let met = if measured <= target { "met" } else { "missed" };
    println!("{what:<56} {measured:>7.1} {unit:<3} | target {target} {unit} | {met}");
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn history_up_to_a_gate() -> Vec<Event> {
    let mut served = fixture();
    served.simulate(1, &[]);
    served.serve(&[]);
    let run = served.start_gated(0);
    served.await_gate(run);
    served.records(run).into_iter().map(|r| r.event).collect()
}

fn parked_in_last_step(history: &[Event]) -> Vec<Event> {
    let park = |(index, event): (usize, &Event)| {
        let Event::ActivityScheduled { command, summary, .. } = event else {
            return None;
        };
        let why = ParkReason::RetriesExhausted {
            command: *command,
            summary: summary.clone(),
            attempts: 10,
            error: ActivityError::transient("timeout", "the API server did not answer"),
        };
        Some([&history[..=index], &[Event::RunParked { why }]].concat())
    };
    let parked = history.iter().enumerate().rev().find_map(park);
    parked.expect("the update has a step")
}

fn serve_copies(history: &[Event]) -> Served {
    let mut served = fixture();
    synthetic::write(&served.journal(), vec![history.to_vec(); RUNS]);
    served.serve(&[]);
    served
}

fn memory(what: &str, served: &Served) {
    std::thread::sleep(SETTLING);
    let status = std::fs::read_to_string(format!("/proc/{}/status", served.pid()));
    let status = status.expect("the server runs");
    let [resident, files] = ["VmRSS:", "RssFile:"].map(|field| {
        let line = status.lines().find_map(|line| line.strip_prefix(field));
        let kib = line.and_then(|line| line.trim_end_matches("kB").trim().parse::<f64>().ok());
        kib.expect("the kernel reports it") / 1024.0
    });
    report(&format!("memory, {what}, no viewer"), resident, "MiB", 30.0);
    println!("  {files:.1} MiB of that are pages of the binary and other files");
}

fn first_screen(what: &str, served: &Served) {
    let fetch = |_| {
        let started = Instant::now();
        assert_eq!(served.get("/").status, 200);
        started.elapsed().as_secs_f64() * 1e3
    };
    let time = median((0..ROUNDS).map(fetch).collect());
    report(&format!("first screen, {what}: time"), time, "ms", 50.0);
    let bytes = u32::try_from(served.get("/").body.len()).expect("it is below 4 GB");
    let size = f64::from(bytes) / 1e3;
    report(&format!("first screen, {what}: size"), size, "KB", 100.0);
}
