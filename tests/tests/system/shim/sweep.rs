//! Kills the process before and after each syscall that changes a file.

use std::os::unix::process::ExitStatusExt as _;

use windlass_tests::shim::{Fault, FaultKind};
use windlass_tests::soaking;

use crate::shim::StormHarness;

/// Covers calls on the log, start counter, lock, store and external state.
///
/// Catches: an effect in doubt gets no outcome check; an effect precedes its commit.
#[test]
fn worker_killed_at_any_call_resumes_with_the_same_effects() {
    // The store thread's calls interleave unpredictably. Outside soak runs, they are left to
    // chance.
    let files = if soaking() { "" } else { "/log/" };
    for what in [FaultKind::KillBefore, FaultKind::KillAfter] {
        let mut nth = 1;
        while strike(&Fault { on: "", files, nth, what }) {
            nth += 1;
        }
        assert!(nth > 10, "the program makes more than {nth} calls");
    }
}

/// Returns whether the targeted call was reached.
fn strike(fault: &Fault) -> bool {
    let storm = StormHarness::new(2, 3);
    let (status, _) = storm.watch(Some(fault));
    let killed = status.signal() == Some(9);
    assert!(killed || status.success(), "{fault:?}: {status}");
    storm.finish(&format!("{fault:?}"));
    killed
}
