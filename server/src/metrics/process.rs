//! The standard `process_` metrics. One that the system does not give has no sample.

use windlass_runner::ProcessUsage;

use super::exposition::Exposition;

pub(super) fn write(out: &mut Exposition) {
    let usage = ProcessUsage::own();
    out.counter("process_cpu_seconds_total", "User and system CPU time.");
    if let Some(usage) = &usage {
        out.sample(&[], usage.processor.as_secs_f64());
    }
    out.gauge("process_resident_memory_bytes", "Resident memory.");
    if let Some(usage) = &usage {
        out.sample(&[], usage.resident_bytes);
    }
    out.gauge("process_open_fds", "Open file descriptors.");
    if let Ok(open) = std::fs::read_dir("/dev/fd") {
        out.sample(&[], open.count());
    }
}
