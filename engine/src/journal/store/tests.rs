use std::fs::{self, File};
use std::time::Instant;

use super::*;
use crate::event::{Event, NewEvent};
use crate::ids::CommandId;
use crate::journal::log::Log;
use crate::journal::media::FileSystem;
use crate::time::Timestamp;

const RUN: RunId = RunId::from_bytes([7; 16]);
const PATIENCE: Duration = Duration::from_secs(120);

/// A log, and a store that rests whenever it has nothing to do.
struct RestingStore {
    store: DerivedStore,
    log: Log,
    dir: tempfile::TempDir,
}

impl RestingStore {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let log_dir = dir.path().join("log");
        fs::create_dir(&log_dir).unwrap();
        let opened = Log::open(log_dir.clone(), Arc::new(FileSystem), 1 << 20);
        let log = opened.unwrap().log;
        let limits =
            StoreLimits { notes_per_run: 100, timeout: PATIENCE, rest_after: Duration::ZERO };
        let store = DerivedStore::start(dir.path(), log_dir, log.durable(), limits).unwrap();
        store.report();
        Self { store, log, dir }
    }

    fn append(&mut self) {
        let event = NewEvent {
            run: RUN,
            seq: self.log.durable().global + 1,
            at: Timestamp::default(),
            event: Event::TimerFired { command: CommandId(0) },
        };
        drop(self.log.append(&[event]).unwrap());
        self.store.follow(self.log.durable());
    }

    /// How many events the store itself delivers.
    fn replayed(&mut self) -> u64 {
        let mut count = 0;
        let mut each = |_| {
            count += 1;
            ControlFlow::Continue(())
        };
        let ended = self.store.replay(RUN, self.log.durable().global, &mut each);
        assert!(ended.unwrap().is_continue());
        count
    }

    /// sled holds the lock of its file while it is open.
    fn await_rest(&self) {
        let file = File::open(self.dir.path().join("store/db")).unwrap();
        let deadline = Instant::now() + PATIENCE;
        while file.try_lock().is_err() {
            assert!(Instant::now() < deadline, "the store stays open");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    fn was_rebuilt(&self) -> bool {
        self.dir.path().join("store.damaged-1").exists()
    }
}

#[test]
fn an_idle_store_closes_and_loses_neither_events_nor_notes() {
    let mut resting = RestingStore::new();
    for round in 1..=10 {
        resting.append();
        resting.store.note(OperationalNote {
            run: RUN,
            at: Timestamp::default(),
            command: None,
            text: round.to_string(),
        });
        assert_eq!(resting.replayed(), round);
        resting.await_rest();
    }
    assert_eq!(resting.store.notes(RUN).len(), 10);
    assert!(!resting.was_rebuilt());
}

#[test]
fn a_store_that_is_deleted_while_it_rests_is_rebuilt() {
    let mut resting = RestingStore::new();
    resting.append();
    assert_eq!(resting.replayed(), 1);
    resting.await_rest();
    fs::remove_dir_all(resting.dir.path().join("store")).unwrap();
    assert_eq!(resting.replayed(), 1);
    assert!(resting.was_rebuilt());
}
