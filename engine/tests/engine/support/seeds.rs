//! Seed ranges for randomized tests: a few per normal run, and as many as time allows in
//! `tests/soak`.
#![allow(
    dead_code,
    clippy::panic,
    reason = "a test fails by panicking, its helpers too, and each uses its own part of them"
)]

use std::ops::Range;

fn setting(name: &str) -> Option<u64> {
    std::env::var(name)
        .ok()
        .map(|text| text.parse().unwrap_or_else(|_| panic!("{name} is a number, not {text:?}")))
}

/// Seeds for a test with `cases` cases by default. `WINDLASS_SOAK=N` multiplies the count,
/// `WINDLASS_FIRST=N` starts at seed N, and `WINDLASS_SEED=N` runs only that seed.
pub fn seeds(cases: u64) -> Seeds {
    let left = if let Some(seed) = setting("WINDLASS_SEED") {
        seed..seed + 1
    } else {
        let first = setting("WINDLASS_FIRST").unwrap_or(1);
        first..first + cases * setting("WINDLASS_SOAK").unwrap_or(1)
    };
    Seeds { left, last: None }
}

/// Whether there is time for every case of a sweep.
pub fn soaking() -> bool {
    setting("WINDLASS_SOAK").is_some()
}

/// Iterates over seeds, and prints the current one on any failure.
pub struct Seeds {
    left: Range<u64>,
    last: Option<u64>,
}

impl Iterator for Seeds {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        self.last = self.left.next();
        self.last
    }
}

impl Drop for Seeds {
    fn drop(&mut self) {
        if let Some(seed) = self.last.filter(|_| std::thread::panicking()) {
            eprintln!("this was seed {seed}; repeat it with WINDLASS_SEED={seed}");
        }
    }
}
