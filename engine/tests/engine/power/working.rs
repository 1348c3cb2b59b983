//! The real worker with a failing disk, a slow disk, and clock jumps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use windlass_engine::journal::{DiskJournal, JournalOptions, verify};
use windlass_engine::{
    Clock, CommandId, Event, OpenRun, Record, RunEnd, Timestamp, Until, Update, Worker,
    WorkerOptions, WorkerReport,
};

use crate::power::clocks::WallClock;
use crate::power::disk::{Disk, FaultKind, Strike};
use crate::power::faults::{FAULTS, assert_explained, assert_no_call_on_what_failed_to_sync};
use crate::power::harness::scratch;
use crate::power::seeds::{Rng, each_seed};
use crate::power::upkeep::{DurabilityCheck, FakeWorld, history, registry, start};

/// A journal on its own disk, a world, and a wall clock.
struct Harness {
    root: tempfile::TempDir,
    disk: Disk,
    world: Arc<FakeWorld>,
    wall: WallClock,
    durability: Arc<DurabilityCheck>,
    /// The records that the worker reported as committed.
    reported: Vec<Record>,
}

impl Harness {
    fn new(seed: u64) -> Self {
        let root = scratch();
        let disk = Disk::below(root.path(), seed);
        let durability = DurabilityCheck::new(&disk, &root.path().join("journal"));
        Self {
            root,
            disk,
            world: Arc::default(),
            wall: WallClock::new(),
            durability,
            reported: Vec::new(),
        }
    }

    fn open(&self) -> Result<DiskJournal, windlass_engine::journal::JournalError> {
        let clock: Arc<dyn Clock> = Arc::new(self.wall.clone());
        // Small segments, so that new ones are made while the workflow is under way.
        let options = JournalOptions {
            segment_bytes: 1_500,
            media: Arc::new(self.disk.clone()),
            ..JournalOptions::default()
        };
        DiskJournal::open(&self.root.path().join("journal"), &clock, options)
    }

    /// Opens the journal, checks that all reported records exist, and resumes the run.
    async fn work(&mut self) -> Result<WorkerReport, String> {
        let mut journal = self.open().map_err(|e| e.to_string())?;
        let found = history(&mut journal);
        assert!(
            found.len() >= self.reported.len(),
            "{} told, {} found",
            self.reported.len(),
            found.len()
        );
        let same = |(reported, found): (&Record, &Record)| {
            (reported.seq, reported.at, &reported.event) == (found.seq, found.at, &found.event)
        };
        assert!(self.reported.iter().zip(&found).all(same));
        self.reported.clone_from(&found);
        let hook: Arc<DurabilityCheck> = Arc::clone(&self.durability);
        let options =
            WorkerOptions { until: Until::Settled, hook: Some(hook), ..WorkerOptions::default() };
        let worker = Worker::new(
            Box::new(journal),
            registry(&self.world),
            Arc::new(self.wall.clone()),
            options,
        );
        let handle = worker.handle();
        let mut updates = worker.handle().watch();
        let report = if found.is_empty() {
            futures::future::join(handle.send(start()), worker.run()).await.1
        } else {
            worker.run().await
        };
        while let Ok(update) = updates.try_recv() {
            if let Update::Recorded(record) = update {
                self.reported.push((*record).clone());
            }
        }
        report.map_err(|e| e.to_string())
    }

    /// The run is complete, and each step ran as often as its class allows, never before it was
    /// recorded.
    fn assert_done(&mut self, case: &str) -> Vec<Record> {
        let records = history(&mut self.open().unwrap());
        let ended = OpenRun::fold(&records).and_then(|state| state.ended);
        assert!(matches!(ended, Some(RunEnd::Completed(_))), "{case}: {ended:?}");
        assert!(records.iter().map(|record| record.seq).eq(1..=records.len() as u64), "{case}");
        let done = self.world.done();
        for (name, once) in [("set", false), ("first", true), ("flaky", false), ("second", true)] {
            let times = done.iter().filter(|done| *done == name).count();
            assert!(times == 1 || (times > 1 && !once), "{case}: {name} was done {times} times");
        }
        assert_eq!(self.durability.premature(), Vec::<String>::new(), "{case}");
        assert_eq!(verify(&self.root.path().join("journal")).unwrap().damage, None, "{case}");
        records
    }
}

/// For every fault at every call, the worker exits with the cause and the next one resumes.
///
/// Catches: the worker continues after a failed append; the journal continues after a failed sync;
/// the last commit is not rewritten on opening; a step in doubt repeats without an outcome check.
#[tokio::test(start_paused = true)]
async fn worker_stops_at_every_fault_and_resumes_once_it_clears() {
    for what in FAULTS {
        let mut transient = Vec::new();
        loop {
            match check_stop_and_resume(what, false, transient.len()).await {
                Strike::Missed => break,
                strike @ (Strike::Repeatable | Strike::Last) => transient.push(strike),
            }
        }
        let mut place = 0;
        while transient.get(place) == Some(&Strike::Last)
            || check_stop_and_resume(what, true, place).await != Strike::Missed
        {
            place += 1;
        }
        for struck in [transient.len(), place] {
            assert!((5..200).contains(&struck), "{what:?} struck {struck} times");
        }
    }
}

async fn check_stop_and_resume(what: FaultKind, lasting: bool, place: usize) -> Strike {
    let case = format!("{what:?} at call {place}, lasting {lasting}");
    let mut site = Harness::new(place as u64);
    site.disk.trouble(what, place, lasting);
    let stopped = site.work().await.err();
    assert_no_call_on_what_failed_to_sync(&site.disk.calls(), &case);
    let strike = site.disk.strike_of(what, stopped.is_some());
    site.disk.heal();
    if place.is_multiple_of(2) {
        site.disk.cut_power();
    }
    if let Some(text) = &stopped {
        assert_explained(text, what, site.root.path(), &case);
        site.work().await.unwrap();
    }
    site.assert_done(&case);
    strike
}

/// Disk latency must not count against an attempt's timeout.
///
/// Catches: the timeout starts before the intent is synced.
#[tokio::test(start_paused = true)]
async fn a_slow_disk_costs_time_and_nothing_else() {
    let mut site = Harness::new(0);
    let wall = site.wall.clone();
    site.disk.at_each_sync(move || wall.jump(20));
    site.work().await.unwrap();
    let records = site.assert_done("slow");
    let retries = records
        .iter()
        .filter(|record| matches!(record.event, Event::ActivityRetryScheduled { .. }))
        .count();
    assert_eq!(retries, 1, "only what is flaky was tried again");
}

/// The clock jumps by hours in both directions while workers die.
///
/// Catches: timers fire an hour early; the next worker retries at once.
#[test]
fn timers_and_retries_keep_to_a_clock_that_jumps() {
    let tried = AtomicUsize::new(0);
    let went_back = AtomicUsize::new(0);
    each_seed(40, |seed| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .unwrap();
        went_back.fetch_add(usize::from(runtime.block_on(jumps(seed))), Ordering::Relaxed);
        tried.fetch_add(1, Ordering::Relaxed);
    });
    let tried = tried.into_inner();
    let went_back = went_back.into_inner();
    assert!(
        tried == 1 || went_back * 2 > tried,
        "time went back in {went_back} of {tried} histories"
    );
}

/// Whether any record's time precedes its predecessor's. Sequence numbers define the order.
async fn jumps(seed: u64) -> bool {
    let mut site = Harness::new(seed);
    let mut rng = Rng::of(seed);
    for _ in 0..3 {
        let wall = site.wall.clone();
        let death = Duration::from_secs(1 + rng.next() % 3_000);
        let clockwork = async {
            loop {
                tokio::time::sleep(Duration::from_secs(1 + rng.next() % 900)).await;
                wall.jump(i64::try_from(rng.below(4 * 3_600)).unwrap() - 2 * 3_600);
            }
        };
        tokio::select! {
            report = site.work() => drop(report.unwrap()),
            () = tokio::time::sleep(death) => {}
            () = clockwork => {}
        }
        site.wall.jump(-2 * 3_600);
    }
    site.work().await.unwrap();
    let records = site.assert_done(&format!("seed {seed}"));
    assert_on_time(&records);
    records.windows(2).any(|pair| pair[1].at < pair[0].at)
}

/// Everything scheduled happened once, when the clock had reached its time.
fn assert_on_time(records: &[Record]) {
    let mut due: BTreeMap<CommandId, Timestamp> = BTreeMap::new();
    for record in records {
        #[expect(clippy::wildcard_enum_match_arm, reason = "no other event is about a time")]
        match &record.event {
            Event::TimerStarted { command, due_at, .. }
            | Event::ActivityRetryScheduled { command, due_at, .. } => {
                due.insert(*command, *due_at);
            }
            Event::TimerFired { command } => {
                let at = due.remove(command);
                assert!(
                    at.is_some_and(|at| at <= record.at),
                    "{command} fired at {}, due {at:?}",
                    record.at
                );
            }
            Event::ActivityStarted { command, .. } => {
                let at = due.remove(command);
                assert!(
                    at.is_none_or(|at| at <= record.at),
                    "{command} began at {}, due {at:?}",
                    record.at
                );
            }
            _ => {}
        }
    }
}
