//! The allocator of the command and of its tests.
//!
//! Each allocation passes through the crate that declares the allocator. The tests' build optimises
//! this one, and not the binaries.

/// Improves locality for the millions of small JSON values in a simulated cluster.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
