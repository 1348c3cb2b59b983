//! The standard `process_` metrics. One that the system does not give has no sample.

use std::time::Duration;

use sysinfo::{Pid, Process, ProcessRefreshKind, ProcessesToUpdate, System};

use super::exposition::Exposition;

pub(super) fn write(out: &mut Exposition) {
    let pid = Pid::from_u32(std::process::id());
    let wanted = ProcessRefreshKind::nothing().without_tasks();
    let mut system = System::new();
    system.refresh_processes_specifics(
        ProcessesToUpdate::Some(&[pid]),
        true,
        wanted.with_cpu().with_memory(),
    );
    let process = system.process(pid);

    out.counter("process_cpu_seconds_total", "User and system CPU time.");
    if let Some(millis) = process.map(Process::accumulated_cpu_time) {
        out.sample(&[], Duration::from_millis(millis).as_secs_f64());
    }
    out.gauge("process_resident_memory_bytes", "Resident memory.");
    if let Some(bytes) = process.map(Process::memory) {
        out.sample(&[], bytes);
    }
    out.gauge("process_open_fds", "Open file descriptors.");
    if let Some(open) = process.and_then(Process::open_files) {
        out.sample(&[], open);
    }
}
