//! A long run is replayed while it is read: in bounded memory, with the same results, and never
//! past a read error.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};
use windlass_engine::journal::{
    Journal, JournalError, MemoryJournal, OperationalNote, RecoveryNote, RunHead,
};
use windlass_engine::{
    Activity, ActivityContext, ActivityError, ActivityName, Effect, Event, Json, NewEvent,
    ParkReason, Record, Registry, RunId, Timestamp, TokioClock, Until, Worker, WorkerError,
    WorkerOptions, WorkerReport, WorkflowContext, WorkflowResult,
};

const STEPS: u32 = 10_000;

/// The records that are read ahead, and slack.
const MAX_AHEAD: u64 = 256;

#[derive(Clone, Serialize, Deserialize)]
struct Observe(u32);

impl Activity for Observe {
    const NAME: ActivityName = ActivityName::new("look");
    const EFFECT: Effect = Effect::Observe;
    type World = AtomicU64;
    type Output = u32;

    fn summary(&self) -> String {
        "look".to_owned()
    }

    async fn run(self, cx: ActivityContext<AtomicU64>) -> Result<u32, ActivityError> {
        cx.world().fetch_add(1, Ordering::Relaxed);
        Ok(self.0)
    }
}

/// Counts reads, and can fail at a record.
struct Watched {
    journal: MemoryJournal,
    replayed: Arc<AtomicU64>,
    most_ahead: Arc<AtomicU64>,
    unreadable: Option<u64>,
}

impl Journal for Watched {
    fn replay(
        &mut self,
        run: RunId,
        each: &mut dyn FnMut(Record) -> ControlFlow<()>,
    ) -> Result<(), JournalError> {
        let replayed = &self.replayed;
        let most = &self.most_ahead;
        let unreadable = self.unreadable;
        let mut stopped = None;
        self.journal.replay(run, &mut |record| {
            if unreadable == Some(record.seq) {
                stopped = Some(record.seq);
                return ControlFlow::Break(());
            }
            most.fetch_max(
                record.seq.saturating_sub(replayed.load(Ordering::Relaxed)),
                Ordering::Relaxed,
            );
            each(record)
        })?;
        let corrupt = |record| JournalError::Corrupt {
            record,
            segment: String::new(),
            offset: 0,
            detail: String::new(),
        };
        stopped.map_or(Ok(()), |record| Err(corrupt(record)))
    }

    fn append(&mut self, events: &[NewEvent]) -> Result<(), JournalError> {
        self.journal.append(events)
    }

    fn runs(&mut self) -> Result<Vec<RunHead>, JournalError> {
        self.journal.runs()
    }

    fn note(&mut self, note: OperationalNote) {
        self.journal.note(note);
    }

    fn notes(&mut self, run: RunId) -> Vec<OperationalNote> {
        self.journal.notes(run)
    }

    fn incarnation(&self) -> u64 {
        self.journal.incarnation()
    }

    fn recovery(&self) -> &[RecoveryNote] {
        &[]
    }

    fn close(self: Box<Self>) -> Result<(), JournalError> {
        Ok(())
    }
}

/// A journal with a run just before its last step.
fn recorded(workflow: &str, events: impl IntoIterator<Item = Event>) -> MemoryJournal {
    let run = RunId::new(Timestamp::from_micros(1), [7; 10]);
    let started = Event::RunStarted {
        workflow: workflow.to_owned(),
        revision: 1,
        build: "test".to_owned(),
        input: Json::null(),
        cluster: None,
        by: "test".to_owned(),
    };
    let events = std::iter::once(started).chain(events);
    let at = Timestamp::from_micros(1);
    let events: Vec<NewEvent> =
        (1..).zip(events).map(|(seq, event)| NewEvent { run, seq, at, event }).collect();
    let mut journal = MemoryJournal::new();
    journal.append(&events).unwrap();
    journal
}

fn asked(command: u32, look: u32) -> Event {
    Event::ActivityScheduled {
        command: windlass_engine::CommandId(command),
        activity: "look".to_owned(),
        class: Effect::Observe,
        input: Json::of(&Observe(look)).unwrap(),
        summary: "look".to_owned(),
        site: "here:1".to_owned(),
        approval: None,
    }
}

fn answered(command: u32, look: u32) -> Event {
    let output = Json::of(&look).unwrap();
    Event::ActivityCompleted {
        command: windlass_engine::CommandId(command),
        attempt: 1,
        output,
        evidence: None,
    }
}

/// All steps but the last are finished.
fn one_step_left() -> MemoryJournal {
    let finished = (0..STEPS - 1).flat_map(|i| [asked(i, i), answered(i, i)]);
    recorded("long", finished.chain([asked(STEPS - 1, STEPS - 1)]))
}

struct Outcome {
    report: Result<WorkerReport, WorkerError>,
    looks: u64,
    most_ahead: u64,
}

/// Resumes the recorded run and drives it as far as possible.
async fn resume(journal: &MemoryJournal, unreadable: Option<u64>) -> Outcome {
    let replayed = Arc::new(AtomicU64::new(0));
    let most_ahead = Arc::new(AtomicU64::new(0));
    let looks = Arc::default();
    let progress = replayed.clone();
    let long = move |ctx: WorkflowContext, (): ()| {
        let progress = progress.clone();
        async move { steps(&ctx, &progress).await }
    };
    let registry = Registry::new()
        .workflow("long", 1, long)
        .workflow("wide", 1, wide)
        .activity::<Observe>(&looks);
    let watched =
        Watched { journal: journal.reopen(), replayed, most_ahead: most_ahead.clone(), unreadable };
    let clock = Arc::new(TokioClock::starting_at(Timestamp::from_micros(1)));
    let options = WorkerOptions { until: Until::Settled, ..WorkerOptions::default() };
    let report = Worker::new(Box::new(watched), registry, clock, options).run().await;
    Outcome {
        report,
        looks: looks.load(Ordering::Relaxed),
        most_ahead: most_ahead.load(Ordering::Relaxed),
    }
}

async fn steps(ctx: &WorkflowContext, progress: &AtomicU64) -> WorkflowResult<u32> {
    for i in 0..STEPS {
        ctx.run(Observe(i)).await?;
        // Its start, and two events per step.
        progress.fetch_max(u64::from(i) * 2 + 3, Ordering::Relaxed);
    }
    Ok(STEPS)
}

const WIDTH: u32 = 600;

/// Issues many commands at once, followed by a patch.
async fn wide(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    let looks = (0..WIDTH).map(|i| {
        let ctx = ctx.clone();
        async move {
            let shift = if i == WIDTH - 1 && ctx.patched("later") { 1_000 } else { 0 };
            ctx.run(Observe(i + shift)).await
        }
    });
    let mut sum = 0;
    for look in ctx.all(looks).await {
        sum += look?;
    }
    Ok(sum)
}

fn end(outcome: &Outcome) -> String {
    let run = &outcome.report.as_ref().unwrap().runs[0];
    match (&run.ended, &run.parked) {
        (Some(end), _) => format!("{end:?}"),
        (None, Some(ParkReason::Nondeterminism { .. })) => "another course".to_owned(),
        (None, parked) => format!("{parked:?}"),
    }
}

// Catches: the whole history is read before the replay starts (20000 ahead).
#[tokio::test(start_paused = true)]
async fn a_long_run_is_replayed_as_it_is_read() {
    let outcome = resume(&one_step_left(), None).await;
    assert_eq!(end(&outcome), format!("Completed({STEPS})"));
    assert_eq!(outcome.looks, 1, "only the step that was open is made");
    assert!(
        outcome.most_ahead <= MAX_AHEAD,
        "{} records were read ahead of the replay",
        outcome.most_ahead
    );
}

// Catches: the read error is ignored, so the run continues from where reading stopped.
#[tokio::test(start_paused = true)]
async fn a_run_that_cannot_be_read_to_its_end_is_not_driven() {
    let journal = one_step_left();
    for unreadable in [2, 300, 2 * u64::from(STEPS)] {
        let before = journal.appends();
        let outcome = resume(&journal, Some(unreadable)).await;
        let failed = outcome.report.expect_err("the journal's damage ends the worker");
        assert!(
            matches!(failed, WorkerError::Journal(JournalError::Corrupt { record, .. }) if record == unreadable),
            "{failed}"
        );
        assert_eq!((outcome.looks, journal.appends()), (0, before), "unreadable at {unreadable}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_run_of_other_code_is_parked_before_it_is_read_to_its_end() {
    let events =
        [asked(0, 5)].into_iter().chain((1..STEPS).flat_map(|i| [asked(i, i), answered(i, i)]));
    let outcome = resume(&recorded("long", events), None).await;
    assert_eq!((end(&outcome).as_str(), outcome.looks), ("another course", 0));
}

// Catches: the lookahead stops at the buffered records and misses the 600th command.
#[tokio::test(start_paused = true)]
async fn patch_lookup_scans_the_whole_remaining_history() {
    let looks = |last: u32, command_of: fn(u32) -> u32| {
        let look_of = move |i| if i == WIDTH - 1 { last } else { i };
        let asks = (0..WIDTH).map(move |i| asked(command_of(i), look_of(i)));
        let answers = (0..WIDTH - 1).map(move |i| answered(command_of(i), look_of(i)));
        (asks, answers)
    };
    let (asks, answers) = looks(WIDTH - 1, |i| i);
    let before = resume(&recorded("wide", asks.chain(answers)), None).await;
    let sum: u32 = (0..WIDTH).sum();
    assert_eq!(end(&before), format!("Completed({sum})"), "recorded before the change");

    let (asks, answers) = looks(WIDTH + 999, |i| if i == WIDTH - 1 { WIDTH } else { i });
    let marker = Event::PatchMarked {
        command: windlass_engine::CommandId(WIDTH - 1),
        patch: "later".to_owned(),
    };
    let mut events: Vec<Event> = asks.collect();
    events.insert(events.len() - 1, marker);
    let after = resume(&recorded("wide", events.into_iter().chain(answers)), None).await;
    assert_eq!(end(&after), format!("Completed({})", sum + 1_000), "recorded after it");
}
