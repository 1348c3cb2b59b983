//! A model of everything appended to a journal, checked on each open.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;

use windlass_engine::journal::{
    DiskJournal, Journal, JournalError, JournalOptions, JournalReader, verify,
};
use windlass_engine::{Clock, Event, NewEvent, Record, RunId, Timestamp};

use crate::power::disk::Disk;
use crate::power::seeds::Rng;

/// A directory in memory if possible, since only the simulated disk is under test.
pub(crate) fn scratch() -> tempfile::TempDir {
    let memory = Path::new("/dev/shm");
    if memory.is_dir() {
        tempfile::tempdir_in(memory).unwrap()
    } else {
        tempfile::tempdir().unwrap()
    }
}

/// How many runs write to a journal at once.
const RUNS: u8 = 3;

/// One journal across reopens.
pub(crate) struct JournalHarness {
    pub(crate) disk: Disk,
    pub(crate) dir: PathBuf,
    /// Events that `append` accepted, plus any others found on opening.
    pub(crate) acknowledged: Vec<NewEvent>,
    /// The last commit that was started but never acknowledged.
    pub(crate) started: Vec<NewEvent>,
    /// The last incarnation that recorded anything.
    recorded: u64,
    segment_bytes: u64,
    generated: u64,
}

impl JournalHarness {
    pub(crate) fn new(disk: &Disk, root: &Path, segment_bytes: u64) -> Self {
        let dir = root.join("state/windlass");
        let acknowledged = Vec::new();
        let started = Vec::new();
        Self {
            disk: disk.clone(),
            dir,
            acknowledged,
            started,
            recorded: 0,
            segment_bytes,
            generated: 0,
        }
    }

    /// Opens the journal and checks everything that is in it.
    pub(crate) fn open(&mut self) -> Result<DiskJournal, JournalError> {
        let clock: Arc<dyn Clock> = Arc::new(FrozenClock);
        let media = Arc::new(self.disk.clone());
        let options = JournalOptions {
            segment_bytes: self.segment_bytes,
            media,
            ..JournalOptions::default()
        };
        let mut journal = DiskJournal::open(&self.dir, &clock, options)?;
        self.check(&mut journal);
        assert!(
            journal.incarnation() > self.recorded,
            "opening {} comes again",
            journal.incarnation()
        );
        Ok(journal)
    }

    fn check(&mut self, journal: &mut DiskJournal) {
        let records: Vec<Record> =
            JournalReader::open(&self.dir).unwrap().records().collect::<Result<_, _>>().unwrap();
        assert!(records.iter().map(|record| record.global).eq(1..=records.len() as u64));
        let found: Vec<NewEvent> = records.into_iter().map(plain).collect();
        let known = self.acknowledged.iter().chain(&self.started);
        assert!(
            found.len() >= self.acknowledged.len(),
            "{} acknowledged, {} found",
            self.acknowledged.len(),
            found.len()
        );
        assert!(
            found.iter().eq(known.take(found.len())),
            "what was never told is there, or in another order"
        );
        self.acknowledged = found;
        self.started.clear();
        let heads = journal.runs().unwrap();
        for run in (0..RUNS).map(run) {
            let all = self.acknowledged.iter();
            let expect: Vec<&NewEvent> = all.filter(|event| event.run == run).collect();
            let head = heads.iter().find(|head| head.run == run);
            assert_eq!(head.map_or(0, |head| head.last_seq), expect.len() as u64);
            assert_eq!(history(journal, run).iter().collect::<Vec<_>>(), expect);
        }
        assert_eq!(verify(&self.dir).unwrap().damage, None);
    }

    /// Appends a unique commit of random size.
    pub(crate) fn append_commit(
        &mut self,
        journal: &mut DiskJournal,
        rng: &mut Rng,
    ) -> Result<(), JournalError> {
        self.started.clear();
        for _ in 0..=rng.below(4) {
            let event = self.event(rng);
            self.started.push(event);
        }
        if let Err(error) = journal.append(&self.started) {
            // Only a failed sync leaves the disk state unknown; other failed commits never
            // reappear.
            if !matches!(error, JournalError::SyncFailed { .. }) {
                self.started.clear();
            }
            return Err(error);
        }
        self.recorded = journal.incarnation();
        self.acknowledged.append(&mut self.started);
        Ok(())
    }

    fn event(&mut self, rng: &mut Rng) -> NewEvent {
        let run = run(u8::try_from(rng.below(usize::from(RUNS))).unwrap());
        let known =
            self.acknowledged.iter().chain(&self.started).filter(|event| event.run == run).count();
        self.generated += 1;
        // Most are shorter than a sector, some span several.
        let most = if rng.once_in(5) { 1_800 } else { 120 };
        let length = rng.below(most);
        let text = format!("{} {}", self.generated, "x".repeat(length));
        let at = Timestamp::from_micros(i64::try_from(rng.below(1_000_000)).unwrap());
        NewEvent {
            run,
            seq: known as u64 + 1,
            at,
            event: Event::NoteAdded { by: "ada".to_owned(), text },
        }
    }
}

pub(crate) fn run(number: u8) -> RunId {
    RunId::from_bytes([number + 1; 16])
}

pub(crate) fn history(journal: &mut DiskJournal, run: RunId) -> Vec<NewEvent> {
    let mut events = Vec::new();
    let each = &mut |record| {
        events.push(plain(record));
        ControlFlow::Continue(())
    };
    journal.replay(run, each).unwrap();
    events
}

pub(crate) fn plain(record: Record) -> NewEvent {
    NewEvent { run: record.run, seq: record.seq, at: record.at, event: record.event }
}

/// A stopped clock.
pub(crate) struct FrozenClock;

impl Clock for FrozenClock {
    fn now(&self) -> Timestamp {
        Timestamp::from_micros(1_700_000_000_000_000)
    }

    fn sleep_until(&self, _: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(std::future::ready(()))
    }
}
