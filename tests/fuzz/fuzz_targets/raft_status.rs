//! The raft status output of an ovn-central database.
//!
//! Catches (in two seconds): an error is truncated before escaping, and grows to 404 bytes.
#![no_main]

use libfuzzer_sys::fuzz_target;
use peak_alloc::PeakAlloc;
use windlass_tests::readers::cluster;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

fuzz_target!(
    |bytes: &[u8]| cluster::verify_raft_status(bytes).unwrap_or_else(|why| panic!("{why}"))
);
