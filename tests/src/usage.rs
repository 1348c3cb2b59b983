//! What a command costs, for the benchmarks.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use crate::served::Served;

pub struct Usage {
    /// At the peak.
    pub mebibytes: f64,
    pub processor_seconds: f64,
    pub seconds: f64,
}

/// A machine with the binary that `WINDLASS_BIN` names, or else with the one that cargo builds.
pub fn machine() -> Result<Served> {
    Ok(match std::env::var_os("WINDLASS_BIN").map(PathBuf::from) {
        Some(binary) => Served::with_binary(&binary.canonicalize()?),
        None => Served::new(),
    })
}

/// Runs a command that must succeed.
pub fn measure(machine: &Served, args: &[&str]) -> Result<Usage> {
    let log = machine.path("command.log");
    let mut process = machine.command(args);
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
    ensure!(status.success(), "{args:?}: {status}\n{log}");
    Ok(Usage {
        mebibytes,
        processor_seconds: children_seconds()? - before,
        seconds: started.elapsed().as_secs_f64(),
    })
}

/// `None` once the process has ended.
pub fn peak_mebibytes(pid: u32) -> Option<f64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|it| it.strip_prefix("VmHWM:"))?;
    Some(line.trim_end_matches("kB").trim().parse::<f64>().ok()? / 1024.0)
}

/// The user and system time of a running process.
pub fn processor_seconds(pid: u32) -> Result<f64> {
    seconds_from_field(pid, 11)
}

/// The same of this process's children that have ended.
fn children_seconds() -> Result<f64> {
    seconds_from_field(std::process::id(), 13)
}

fn seconds_from_field(pid: u32, first: usize) -> Result<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, fields) = stat.rsplit_once(") ").context("it has the name")?;
    let ticks = fields.split(' ').skip(first).take(2).map(str::parse::<f64>);
    Ok(ticks.sum::<Result<f64, _>>()? / 100.0)
}

pub fn report(command: &str, what: &str, measured: f64, unit: &str, target: f64) {
    let met = if measured <= target { "met" } else { "missed" };
    let what = format!("{command}, {what}");
    println!("  {what:<44} {measured:>7.2} {unit:<3} | target {target} {unit} | {met}");
}
