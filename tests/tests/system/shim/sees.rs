//! Tests that the shim's trace is accurate.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use windlass_tests::CliHarness;
use windlass_tests::shim::{Call, Change, Disk, Shim, trace};

use crate::shapes::quick;
use crate::shim::StormHarness;
use crate::shim::update::SPEED;

/// The trace reproduces the real directory byte for byte, including the store's files, so no call
/// is missed.
#[test]
fn every_change_of_many_runs_is_seen() {
    let storm = StormHarness::new(5, 6);
    let mut disk = Disk::load(&storm.disk());
    let (status, calls) = storm.watch(None);
    assert!(status.success());
    storm.verify("watched");
    disk.apply(&calls);
    assert_same(&disk.contents(), &storm.disk());
    let written: usize = calls.iter().map(written_to_log).sum();
    assert_eq!(
        written as u64,
        fs::metadata(storm.journal().join("log/00000001.seg")).unwrap().len()
    );
}

/// The same for the real CLI.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_change_of_an_update_is_seen() {
    let harness = CliHarness::new(quick(), SPEED).await;
    let shim = Shim::build(&harness.beside(""));
    let mut disk = Disk::load(&harness.disk());
    let mut command = harness.command();
    shim.watch(command.as_std_mut(), &harness.disk(), &harness.beside("trace"));
    let output = command.output().await.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    disk.apply(&trace(&harness.beside("trace")));
    assert_same(&disk.contents(), &harness.disk());
}

/// Each step costs one sync, which covers its result and the next step's intent.
///
/// Catches: each event is committed separately.
#[test]
fn a_step_costs_one_sync() {
    let syncs = |steps| {
        let storm = StormHarness::new(1, steps);
        let (status, calls) = storm.watch(None);
        assert!(status.success());
        calls.iter().filter(|call| call.change == Change::Sync && is_log(call)).count()
    };
    assert_eq!(syncs(40) - syncs(10), 30);
}

fn written_to_log(call: &Call) -> usize {
    if let (Change::Write { bytes, .. }, true) = (&call.change, is_log(call)) {
        bytes.len()
    } else {
        0
    }
}

fn is_log(call: &Call) -> bool {
    call.path.extension().is_some_and(|end| end == "seg")
}

fn assert_same(files: &BTreeMap<PathBuf, Vec<u8>>, folder: &Path) {
    let real = Disk::load(folder).contents();
    assert_eq!(files.keys().collect::<Vec<_>>(), real.keys().collect::<Vec<_>>(), "the files");
    for (path, content) in &real {
        assert!(
            files[path] == *content,
            "{}: {} bytes, told of {}",
            path.display(),
            content.len(),
            files[path].len()
        );
    }
}
