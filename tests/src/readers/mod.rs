//! Parsers of untrusted bytes, with valid seeds for each. Any input must parse or fail with an
//! error message, without a panic and in bounded memory.
//!
//! `tests/tests/bytes.rs` mutates the seeds at random; `tests/fuzz/` uses them for coverage-guided
//! fuzzing.

pub mod cluster;
pub mod event;
pub mod export;
pub mod log;
pub mod plan;

use std::path::{Path, PathBuf};

use peak_alloc::PeakAlloc;
use windlass_engine::Record;
use windlass_engine::journal::JournalReader;

/// A reader, by the name of its fuzzing target.
#[derive(Clone, Copy, Debug)]
pub struct Reader {
    pub name: &'static str,
    /// Valid inputs.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// The invariant for any input.
    pub verify: fn(&[u8]) -> Result<(), String>,
}

pub const READERS: [Reader; 6] = [
    Reader { name: "log", seeds: log::seeds, verify: log::verify },
    Reader { name: "event", seeds: event::seeds, verify: event::verify },
    Reader { name: "export", seeds: export::seeds, verify: export::verify },
    Reader { name: "plan", seeds: plan::seeds, verify: plan::verify },
    Reader { name: "snapshot", seeds: cluster::snapshots, verify: cluster::verify_snapshot },
    Reader {
        name: "raft_status",
        seeds: cluster::raft_statuses,
        verify: cluster::verify_raft_status,
    },
];

/// Allows a fixed amount of memory plus `each` bytes per input byte. Measured only if [`PeakAlloc`]
/// is the allocator.
pub fn bounded<T>(
    input: usize,
    fixed: usize,
    each: usize,
    read: impl FnOnce() -> T,
) -> Result<T, String> {
    let memory = PeakAlloc;
    memory.reset_peak_usage();
    let before = memory.current_usage();
    let value = read();
    let rose = memory.peak_usage().saturating_sub(before);
    let most = fixed + each * input;
    if rose > most {
        Err(format!("it took {rose} bytes of memory for an input of {input}; {most} would do"))
    } else {
        Ok(value)
    }
}

/// The journal of a recorded history.
pub fn corpus(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("histories").join(name)
}

/// The records of a recorded history.
pub fn recorded(name: &str) -> Vec<Record> {
    JournalReader::open(&corpus(name)).unwrap().records().collect::<Result<_, _>>().unwrap()
}
