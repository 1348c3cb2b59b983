//! The journal's log: segments, frames, records.
//!
//! Catches: a run that starts at the maximum sequence number is accepted (covered by a seed).
#![no_main]

use libfuzzer_sys::fuzz_target;
use peak_alloc::PeakAlloc;
use windlass_tests::readers::log;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

fuzz_target!(|bytes: &[u8]| log::verify(bytes).unwrap_or_else(|why| panic!("{why}")));
