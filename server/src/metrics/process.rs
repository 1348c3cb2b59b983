//! The standard `process_` metrics. One that `/proc` does not give has no sample.

use std::fs;
use std::time::Duration;

use super::exposition::Exposition;

/// The unit of times in `/proc`: `USER_HZ` is 100 on every architecture that Rust targets.
const MILLIS_PER_TICK: u64 = 10;

pub(super) fn write(out: &mut Exposition) {
    out.counter("process_cpu_seconds_total", "User and system CPU time.");
    if let Some(time) = cpu_time() {
        out.sample(&[], time.as_secs_f64());
    }
    out.gauge("process_resident_memory_bytes", "Resident memory.");
    if let Some(kib) = resident_kib() {
        out.sample(&[], kib * 1024);
    }
    out.gauge("process_open_fds", "Open file descriptors.");
    if let Ok(open) = fs::read_dir("/proc/self/fd") {
        out.sample(&[], open.count());
    }
}

/// `utime` and `stime`, fields 14 and 15. The program's name, field 2, may contain spaces.
fn cpu_time() -> Option<Duration> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    let (_, from_third) = stat.rsplit_once(')')?;
    let times = from_third.split_whitespace().skip(11).take(2);
    let ticks: u64 = times
        .map(|field| field.parse::<u64>().ok())
        .sum::<Option<_>>()?;
    Some(Duration::from_millis(ticks * MILLIS_PER_TICK))
}

fn resident_kib() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.split_whitespace().next()?.parse().ok()
}
