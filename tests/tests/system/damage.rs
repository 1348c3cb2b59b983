//! A journal is corrupted on disk between two workers. The run reaches the same result, and the
//! repair is reported.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::Notify;
use windlass_engine::journal::{
    DiskJournal, Journal as _, JournalError, JournalOptions, RecoveryNote, verify,
};
use windlass_engine::{AttemptHook, AttemptInfo, Before, Event, Record};
use windlass_sim::Scenario;
use windlass_tests::{TestCluster, on_paused_time, soaking};

use crate::shapes::quick;

fn input() -> Value {
    json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14})
}

fn approvals() -> Vec<String> {
    ["ack-hop-2", "release-pool-infra", "release-pool-worker"].map(str::to_owned).to_vec()
}

/// Notifies when the wait for the second hop starts.
#[derive(Default)]
struct SendAt {
    seen: AtomicUsize,
    reached: Notify,
}

impl AttemptHook for SendAt {
    fn before(&self, info: &AttemptInfo) -> Before {
        if info.activity == "await-control-plane" && self.seen.fetch_add(1, Ordering::Relaxed) == 1
        {
            self.reached.notify_one();
        }
        Before::Proceed
    }
}

fn open(cluster: &TestCluster, dir: &Path) -> Result<DiskJournal, JournalError> {
    DiskJournal::open(dir, cluster.clock(), JournalOptions::default())
}

/// Drives the run into its second hop and drops the worker there.
async fn half_way(cluster: &TestCluster, dir: &Path) {
    let hook = Arc::new(SendAt::default());
    let journal = Box::new(open(cluster, dir).unwrap());
    // Creates the store, as the CLI does.
    journal.recovery();
    let creation = cluster.creation(&input(), &approvals()).await.unwrap();
    tokio::select! {
        driven = cluster.drive(journal, Some(creation), Some(hook.clone())) => driven.unwrap(),
        () = hook.reached.notified() => {}
    }
}

fn records(cluster: &TestCluster, dir: &Path) -> Vec<Record> {
    let mut records = Vec::new();
    let keep = &mut |record| {
        records.push(record);
        std::ops::ControlFlow::Continue(())
    };
    open(cluster, dir).unwrap().replay(cluster.run_id(), keep).unwrap();
    records
}

/// The cluster writes of an undisturbed run.
static BASELINE: LazyLock<Vec<String>> = LazyLock::new(undisturbed);

fn undisturbed() -> Vec<String> {
    on_paused_time(async {
        let dir = tempfile::tempdir().unwrap();
        let cluster = TestCluster::new("eus-update", quick(), Scenario::default());
        let creation = cluster.creation(&input(), &approvals()).await.unwrap();
        cluster
            .drive(Box::new(open(&cluster, dir.path()).unwrap()), Some(creation), None)
            .await
            .unwrap();
        cluster.effects()
    })
}

/// Corrupts a journal midway, resumes, and compares the cluster writes; returns the recovery notes.
/// `lossy` damage destroys acknowledged events.
fn check(what: &str, lossy: bool, damage: impl FnOnce(&Path)) -> Vec<RecoveryNote> {
    let baseline = BASELINE.as_slice();
    on_paused_time(async {
        let dir = tempfile::tempdir().unwrap();
        let cluster = TestCluster::new("eus-update", quick(), Scenario::default());
        half_way(&cluster, dir.path()).await;
        damage(dir.path());
        let journal = open(&cluster, dir.path()).unwrap();
        let output = journal.recovery().to_vec();
        let drive = cluster.drive(Box::new(journal), None, None);
        let driven = tokio::time::timeout(Duration::from_hours(12), drive).await;
        let is_waiting = driven.map(Result::unwrap).is_err();
        let effects = cluster.effects();
        let last = records(&cluster, dir.path()).pop().unwrap();
        match last.event {
            Event::RunCompleted { .. } => {
                assert_eq!(effects, baseline, "{what}: the cluster saw other writes");
            }
            // Lost acknowledged events can't always be reconstructed. The run then parks, and
            // repeats nothing.
            Event::RunParked { .. } if lossy => {
                assert!(baseline.starts_with(&effects), "{what}: the cluster saw {effects:?}");
            }
            // Or it waits in the checks of a hop that is over, with the health check resumed.
            _ if lossy && is_waiting => {
                let (resume, earlier) = effects.split_last().unwrap();
                assert!(
                    resume.contains("/machinehealthchecks/") && baseline.starts_with(earlier),
                    "{what}: the cluster saw {effects:?}"
                );
            }
            other => panic!("{what}: the run ended with {other:?}"),
        }
        assert!(verify(dir.path()).unwrap().damage.is_none(), "{what}");
        output
    })
}

fn files_below(dir: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(files_below(&path));
        } else {
            files.push(path);
        }
    }
    files.sort();
    files
}

fn flip(file: &Path, at: usize) {
    let mut bytes = fs::read(file).unwrap();
    bytes[at] ^= 0x20;
    fs::write(file, bytes).unwrap();
}

fn segment(dir: &Path) -> PathBuf {
    files_below(&dir.join("log")).pop().unwrap()
}

fn rebuilt(output: &[RecoveryNote]) -> bool {
    output.iter().any(|note| matches!(note, RecoveryNote::StoreRebuilt { .. }))
}

#[test]
fn deleted_store_is_rebuilt_and_the_run_continues() {
    let output = check("store deleted", false, |dir| {
        fs::remove_dir_all(dir.join("store")).unwrap();
    });
    assert!(rebuilt(&output), "{output:?}");
}

#[test]
fn a_flipped_byte_in_the_store_changes_nothing() {
    let shares: &[usize] = if soaking() { &[0, 1, 2, 3] } else { &[0, 2] };
    for &share in shares {
        check(&format!("every file of the store flipped at {share}/4"), false, |dir| {
            for file in files_below(&dir.join("store")) {
                let length = usize::try_from(fs::metadata(&file).unwrap().len()).unwrap();
                if length > 0 {
                    flip(&file, length * share / 4);
                }
            }
        });
    }
}

#[test]
fn truncated_log_resumes_from_the_remaining_records() {
    let cuts: &[u64] = if soaking() { &[1, 60, 333, 1_000, 4_000] } else { &[1, 333, 4_000] };
    for &bytes in cuts {
        // A crash can tear only the last record; anything more is data loss.
        let lossy = bytes > 400;
        let output = check(&format!("{bytes} bytes cut off the log"), lossy, |dir| {
            let file = fs::OpenOptions::new().write(true).open(segment(dir)).unwrap();
            file.set_len(file.metadata().unwrap().len() - bytes).unwrap();
        });
        let cut = output.iter().any(|note| matches!(note, RecoveryNote::TailCut { .. }));
        assert!(cut || rebuilt(&output), "{bytes} bytes cut, without a recovery note: {output:?}");
    }
}

#[test]
fn a_flipped_byte_in_the_log_is_named_and_no_worker_starts() {
    on_paused_time(async {
        let dir = tempfile::tempdir().unwrap();
        let cluster = TestCluster::new("eus-update", quick(), Scenario::default());
        half_way(&cluster, dir.path()).await;
        let whole = verify(dir.path()).unwrap();
        flip(&segment(dir.path()), 2_000);
        let found = verify(dir.path()).unwrap().damage.unwrap();
        assert!(found.record > 1 && found.record < whole.records, "{found:?}");
        let refused = open(&cluster, dir.path()).err();
        assert!(
            matches!(&refused, Some(JournalError::Corrupt { record, .. }) if *record == found.record),
            "{refused:?}"
        );
    });
}
