//! Waiting for a condition.

use std::time::{Duration, Instant};

/// Only a test that fails waits this long. On a busy machine, half an update takes over a minute.
pub const WAIT_LIMIT: Duration = Duration::from_secs(300);

const POLL_INTERVAL: Duration = Duration::from_millis(25);

const LONGEST_REST: Duration = Duration::from_millis(500);

/// Calls `check` until it returns a value.
#[track_caller]
pub fn poll<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    try_until(what, || check().ok_or_else(String::new))
}

/// Like [`poll`], and reports the last error if the time runs out.
#[track_caller]
pub fn try_until<T>(what: &str, check: impl FnMut() -> Result<T, String>) -> T {
    repeat(what, POLL_INTERVAL, check)
}

/// Like [`try_until`], for a costly check of a state that lasts. It rests ten times as long as the
/// check took, up to half a second.
#[track_caller]
pub fn try_seldom<T>(what: &str, check: impl FnMut() -> Result<T, String>) -> T {
    repeat(what, LONGEST_REST, check)
}

#[track_caller]
fn repeat<T>(
    what: &str,
    longest_rest: Duration,
    mut check: impl FnMut() -> Result<T, String>,
) -> T {
    let started = Instant::now();
    loop {
        let asked = Instant::now();
        match check() {
            Ok(value) => return value,
            Err(last) if started.elapsed() > WAIT_LIMIT => {
                panic!("waited {WAIT_LIMIT:?} for {what}\n{last}")
            }
            Err(_) => std::thread::sleep((asked.elapsed() * 10).clamp(POLL_INTERVAL, longest_rest)),
        }
    }
}
