//! Disk errors: the message shown, and `resume` once the cause is fixed.

use std::fmt::Write as _;

use futures::{StreamExt as _, stream};
use rustix::io::Errno;
use windlass_tests::CliHarness;
use windlass_tests::shim::{Change, Fault, FaultKind, Shim, trace};

use crate::shapes::quick_with_seed;
use crate::shim::update::{AT_ONCE, SPEED, assert_on_record, run_with_fault};

/// Each pair shares one update. Its first fault strikes before anything is recorded, so the second
/// also hits the command that starts the run.
const CASES: [(&str, Fault); 7] = [
    (
        "the file system is read-only",
        Fault { on: "create mkdir", files: "", nth: 1, what: FaultKind::Fail(Errno::ROFS) },
    ),
    (
        "the file system turns read-only",
        Fault {
            on: "write truncate sync",
            files: "/log/",
            nth: 9,
            what: FaultKind::Fail(Errno::ROFS),
        },
    ),
    (
        "the disk is full for a new segment",
        Fault { on: "create", files: "/log/", nth: 1, what: FaultKind::Fail(Errno::NOSPC) },
    ),
    ("the disk fills up", Fault { on: "write", files: "/log/", nth: 9, what: FaultKind::FillUp }),
    (
        "too many files are open",
        Fault { on: "open create", files: "/log/", nth: 1, what: FaultKind::Fail(Errno::MFILE) },
    ),
    (
        "a write fails",
        Fault { on: "write", files: "/log/", nth: 9, what: FaultKind::Fail(Errno::IO) },
    ),
    (
        "a sync fails",
        Fault { on: "sync", files: "/log/", nth: 9, what: FaultKind::FailOnce(Errno::IO) },
    ),
];

/// Catches: a failed sync is retried or ignored.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disk_error_is_reported_and_the_update_resumes_later() {
    let pairs = stream::iter(CASES.as_slice().chunks(2));
    let output: Vec<String> = pairs.map(refused_then_finished).buffered(AT_ONCE).collect().await;
    insta::assert_snapshot!(output.concat());
}

async fn refused_then_finished(cases: &[(&str, Fault)]) -> String {
    let harness = CliHarness::new(quick_with_seed(7), SPEED).await;
    let mut printed = String::new();
    for (name, fault) in cases {
        assert!(harness.records().is_empty(), "{name}: the run has already started");
        printed.push_str(&refused(&harness, name, fault).await);
    }
    let known = harness.records();
    harness.finish(&printed).await;
    harness.verify(&printed, &known);
    printed
}

async fn refused(harness: &CliHarness, name: &str, fault: &Fault) -> String {
    let (status, output) = run_with_fault(harness, &Shim::build(&harness.beside("")), fault).await;
    assert_on_record(name, &output, &harness.records());
    assert_no_sync_after_a_failed_one(name, harness);
    let mut printed = format!("{name}: exit code {}\n", status.code().unwrap());
    let lines: Vec<&str> = output.lines().collect();
    for line in &lines[lines.len().saturating_sub(2)..] {
        let disk = harness.disk();
        writeln!(printed, "  {}", line.replace(&*disk.to_string_lossy(), "…")).unwrap();
    }
    printed
}

fn assert_no_sync_after_a_failed_one(name: &str, harness: &CliHarness) {
    let mut failed = Vec::new();
    for call in
        trace(&harness.beside("trace")).into_iter().filter(|call| call.change == Change::Sync)
    {
        assert!(
            !failed.contains(&call.path),
            "{name}: {} is synced again after a sync of it failed",
            call.path.display()
        );
        if call.error != 0 {
            failed.push(call.path);
        }
    }
}
