//! A directory replica: acknowledged records survive a power cut, and problems are reported.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use windlass_engine::NewEvent;
use windlass_engine::journal::{FileSystem, JournalReader, Media, MediaFile};
use windlass_engine::replica::{
    Directory, ReplicaCopy, ReplicaError, ReplicaTarget as _, adoptable, read_directory,
};

use crate::power::seeds::Rng;
use crate::replica::harness::{ReplicaHarness, by_run, event, run, until, until_held};
use crate::support::seeds::seeds;

/// A file system that models power cuts and injects sync failures.
#[derive(Clone, Default)]
struct Disk(Arc<Mutex<Synced>>);

#[derive(Default)]
struct Synced {
    lengths: HashMap<PathBuf, u64>,
    failing: u32,
}

struct DiskFile {
    inner: Box<dyn MediaFile>,
    path: PathBuf,
    disk: Disk,
}

impl Disk {
    /// Truncates every file to its synced length.
    fn cut_power(&self) {
        for (path, length) in &self.0.lock().lengths {
            fs::OpenOptions::new()
                .write(true)
                .open(path)
                .and_then(|file| file.set_len(*length))
                .unwrap();
        }
    }

    fn fail_syncs(&self, count: u32) {
        self.0.lock().failing = count;
    }

    fn file(&self, inner: Box<dyn MediaFile>, path: &Path, synced: u64) -> Box<dyn MediaFile> {
        self.0.lock().lengths.entry(path.to_owned()).or_insert(synced);
        Box::new(DiskFile { inner, path: path.to_owned(), disk: self.clone() })
    }
}

impl Media for Disk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn MediaFile>> {
        Ok(self.file(FileSystem.create(path)?, path, 0))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn MediaFile>> {
        Ok(self.file(FileSystem.open(path)?, path, fs::metadata(path)?.len()))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        FileSystem.create_dir(path)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.0.lock().lengths.remove(path);
        FileSystem.remove(path)
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }
}

impl MediaFile for DiskFile {
    fn write_all_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.inner.write_all_at(bytes, offset)
    }

    fn sync_data(&mut self) -> io::Result<()> {
        let mut synced = self.disk.0.lock();
        if synced.failing > 0 {
            synced.failing -= 1;
            return Err(io::Error::other("the disk is gone"));
        }
        let length = fs::metadata(&self.path)?.len();
        synced.lengths.insert(self.path.clone(), length);
        Ok(())
    }

    fn truncate(&mut self, length: u64) -> io::Result<()> {
        self.inner.truncate(length)
    }
}

fn directory(harness: &ReplicaHarness, disk: &Disk) -> Directory {
    fs::create_dir_all(harness.path("share")).unwrap();
    Directory::new(&harness.path("share"), "j1", harness.clock.clone()).on(Arc::new(disk.clone()))
}

/// Stops a follower and waits for its pending call. Virtual time stops while a thread is busy.
async fn stop(following: tokio::task::JoinHandle<()>) {
    following.abort();
    let _ = following.await;
    tokio::time::sleep(std::time::Duration::from_millis(1)).await;
}

/// Catches: the replica's log is not synced.
#[tokio::test(start_paused = true)]
async fn acknowledged_records_survive_a_power_cut() {
    for seed in seeds(6) {
        let mut harness = ReplicaHarness::new();
        let disk = Disk::default();
        let mut rng = Rng::of(seed);
        let mut seqs = [0_u64; 3];
        for _ in 0..5 {
            let (watch, following) = harness.follow(directory(&harness, &disk));
            for _ in 0..rng.below(6) {
                let number = rng.below(3);
                seqs[number] += 1;
                harness.append(&[event(u8::try_from(number).unwrap(), seqs[number])]);
                if rng.below(4) == 0 {
                    disk.fail_syncs(u32::try_from(rng.below(3)).unwrap());
                }
                // Virtual time only passes once the replica's writer threads finish; otherwise they
                // are interrupted anywhere.
                if rng.below(2) == 0 {
                    tokio::time::sleep(std::time::Duration::from_millis(1)).await;
                }
            }
            stop(following).await;
            let claimed = watch.clone();
            disk.fail_syncs(0);
            disk.cut_power();
            let held = directory(&harness, &disk).open(false).await.unwrap();
            for (number, last) in seqs.iter().enumerate() {
                let run = run(u8::try_from(number).unwrap());
                let claims =
                    (1..=*last).take_while(|seq| claimed.holds(run, *seq)).last().unwrap_or(0);
                let there = held.last_seq(run);
                assert!(
                    claims <= there && there <= *last,
                    "seed {seed}: {claims} claimed, {there} there, {last} recorded"
                );
            }
        }
        let (watch, _following) = harness.follow(directory(&harness, &disk));
        let all = harness.records();
        until_held(&watch, all.len() as u64).await;
        let reader = JournalReader::open(&harness.path("share/j1")).unwrap();
        let there: Vec<_> = reader.records().map(Result::unwrap).collect();
        assert_eq!(by_run(&there), by_run(&all), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn replica_is_a_readable_journal_with_metadata() {
    let mut harness = ReplicaHarness::new();
    let disk = Disk::default();
    harness.append(&[event(1, 1), event(2, 1), event(1, 2)]);
    harness.append(&[NewEvent { event: ended(), ..event(2, 2) }]);
    let follower = harness
        .follower(directory(&harness, &disk), &windlass_engine::replica::ReplicaState::default())
        .required(true);
    let watch = follower.watch();
    let following = tokio::spawn(follower.run());
    until_held(&watch, 4).await;
    let vouches = || read_directory(&harness.path("share")).unwrap()[0].required;
    until("it vouches", vouches).await;
    let other = directory(&harness, &disk).open(false).await.unwrap_err();
    assert!(other.to_string().contains("another windlass is writing to it"), "{other}");
    stop(following).await;
    let copies = read_directory(&harness.path("share")).unwrap();
    assert_eq!(copies, read_directory(&harness.path("share/j1")).unwrap());
    let [copy] = copies.as_slice() else { panic!("{copies:?}") };
    assert_eq!((copy.journal.as_str(), copy.required, copy.open.len()), ("j1", true, 1));
    assert_eq!((copy.open[&run(1)].len(), copy.ended.contains(&run(2))), (2, true));
    for (path, mode) in
        [("share/j1", 0o700), ("share/j1/mirror.json", 0o600), ("share/j1/log/00000001.seg", 0o600)]
    {
        assert_eq!(
            fs::metadata(harness.path(path)).unwrap().permissions().mode() & 0o777,
            mode,
            "{path}"
        );
    }
}

/// Catches: a required replica gives its guarantee on opening.
#[tokio::test(start_paused = true)]
async fn guarantee_lasts_from_request_until_reopened_as_optional() {
    let harness = ReplicaHarness::new();
    let disk = Disk::default();
    let mut share = directory(&harness, &disk);
    let vouches = || read_directory(&harness.path("share")).unwrap()[0].required;
    for (required, reported, expect) in [
        (true, false, false),
        (true, true, true),
        (true, false, true),
        (false, false, false),
        (true, false, false),
    ] {
        share.open(required).await.unwrap();
        if reported {
            share.vouch().await.unwrap();
        }
        assert_eq!(vouches(), expect, "{required} {reported}");
    }
}

fn ended() -> windlass_engine::Event {
    windlass_engine::Event::RunCompleted { output: windlass_engine::Json::null() }
}

#[tokio::test(start_paused = true)]
async fn damaged_replica_is_refused_by_follower_and_adopter() {
    let mut harness = ReplicaHarness::new();
    let disk = Disk::default();
    for seq in 1..=5 {
        harness.append(&[event(1, seq)]);
    }
    let (watch, following) = harness.follow(directory(&harness, &disk));
    until_held(&watch, 5).await;
    harness.append(&[event(1, 6)]);
    until_held(&watch, 6).await;
    stop(following).await;
    let segment = harness.path("share/j1/log/00000001.seg");
    let mut bytes = fs::read(&segment).unwrap();
    bytes[200] ^= 4;
    fs::write(&segment, bytes).unwrap();
    let error = directory(&harness, &disk).open(false).await.unwrap_err();
    assert!(
        matches!(&error, ReplicaError::Refused(text) if text.contains("damaged at record 1")),
        "{error}"
    );
    let error = read_directory(&harness.path("share")).unwrap_err();
    assert!(
        matches!(&error, ReplicaError::Refused(text) if text.contains("damaged at record 1")),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
async fn missing_directory_is_not_created() {
    let harness = ReplicaHarness::new();
    let error = Directory::new(&harness.path("mnt"), "j1", harness.clock.clone())
        .open(false)
        .await
        .unwrap_err();
    assert_eq!(error, ReplicaError::Trouble("there is no such directory".to_owned()));
    assert!(!harness.path("mnt").exists());
}

fn copy(journal: &str, events: &[NewEvent]) -> ReplicaCopy {
    let mut harness = ReplicaHarness::new();
    harness.append(events);
    ReplicaCopy::of(journal.to_owned(), true, harness.records().into_iter().map(Ok)).unwrap()
}

/// Catches: the longest history wins regardless of its content.
#[tokio::test(start_paused = true)]
async fn adoption_picks_the_latest_history_among_replicas() {
    let adopted = windlass_engine::Event::RunAdopted {
        from: "m".to_owned(),
        host: "b".to_owned(),
        by: "bo".to_owned(),
        reason: None,
    };
    let adopted = |number, seq| NewEvent { event: adopted.clone(), ..event(number, seq) };
    let first = copy(
        "j1",
        &[
            event(1, 1),
            event(1, 2),
            event(1, 3),
            event(1, 4),
            event(2, 1),
            event(3, 1),
            event(3, 2),
        ],
    );
    let second = copy(
        "j2",
        &[
            event(1, 1),
            event(1, 2),
            adopted(1, 3),
            event(2, 1),
            event(2, 2),
            event(3, 1),
            ended_at(3, 2),
        ],
    );
    for copies in [[first.clone(), second.clone()], [second, first.clone()]] {
        let found: Vec<_> = adoptable(&copies)
            .unwrap()
            .into_iter()
            .map(|run| (run.run, run.journal, run.records.len()))
            .collect();
        assert_eq!(found, [(run(1), "j2".to_owned(), 3), (run(2), "j2".to_owned(), 2)]);
    }
    let parted = copy(
        "j3",
        &[event(1, 1), NewEvent { at: windlass_engine::Timestamp::from_micros(7), ..event(1, 2) }],
    );
    let error = adoptable(&[first, parted]).unwrap_err();
    assert!(error.to_string().contains("continued separately"), "{error}");
}

fn ended_at(number: u8, seq: u64) -> NewEvent {
    NewEvent { event: ended(), ..event(number, seq) }
}
