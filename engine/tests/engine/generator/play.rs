//! Plays a case against the real worker, on virtual time.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use windlass_engine::control::{Action, Request, record_offline_with, text_digest};
use windlass_engine::journal::{
    Journal, JournalError, MemoryJournal, OperationalNote, RecoveryNote, RunHead,
};
use windlass_engine::{
    Clock as _, DeterminismCheck, Hibernation, Json, NewEvent, OpenCommand, OpenRun, Record,
    Registry, RunId, Timestamp, TokioClock, Until, Worker, WorkerError, WorkerHandle,
    WorkerOptions, WorkerReport,
};

use super::case::{Act, Case, Flag, Kind};
use super::program::{Build, MAIN, gate_name};
use super::world::{Call, Ledger, Role};

pub const RUN: RunId = RunId::from_bytes([7; 16]);

#[tokio::main(flavor = "current_thread", start_paused = true)]
pub async fn play(case: &Case) -> Ledger {
    let build = Build::new(case, false);
    let world = build.world.clone();
    world.ledger().stops_at_cancel = case.has(Flag::StopsAtCancel);
    let mut stage = Stage {
        build,
        journal: MemoryJournal::new(),
        clock: TokioClock::starting_at(Timestamp::default()),
        worker: None,
    };
    if !case.has(Flag::BeginsOld) {
        stage.act(Act::Upgrade).await;
    }
    let start = Action::Start {
        workflow: MAIN.name().to_owned(),
        revision: 1,
        build: "test".to_owned(),
        input: Json::of(&case.tree.id).unwrap(),
        cluster: None,
        approvals: Vec::new(),
        plan: None,
    };
    stage.send(RUN, start, None).await;
    for act in [Act::Start].iter().chain(&case.script) {
        stage.act(*act).await;
    }
    stage.finish().await;
    stage.act(Act::Kill).await;
    std::mem::take(&mut *world.ledger())
}

struct Stage {
    build: Build,
    journal: MemoryJournal,
    clock: TokioClock,
    worker: Option<(WorkerHandle, JoinHandle<Result<WorkerReport, WorkerError>>)>,
}

impl Stage {
    async fn act(&mut self, act: Act) {
        if self.worker.as_ref().is_some_and(|it| it.1.is_finished()) {
            self.end_worker(Act::Kill).await;
        }
        let world = self.build.world.clone();
        match act {
            Act::WaitMillis(millis) => tokio::time::sleep(Duration::from_millis(millis)).await,
            Act::Start => self.start_worker().await,
            Act::Kill | Act::Stop => self.end_worker(act).await,
            Act::Upgrade => {
                self.end_worker(act).await;
                self.build.is_new = true;
                let recorded = world.ledger().records.len() as u64;
                world.ledger().upgraded_at.get_or_insert(recorded);
            }
            Act::Undo => world.ledger().changes.values_mut().for_each(|it| *it = false),
            Act::Alarm => world.ledger().alarms += 1,
            Act::Notes(count) => {
                for text in (0..count).map(|it| it.to_string()) {
                    self.send(RUN, Action::Note { text }, None).await;
                }
            }
            _ => self.request(RUN, act).await,
        }
        world.stirred.notify_waiters();
    }

    async fn request(&self, run: RunId, act: Act) {
        let request = request_for(act, &self.build.world.ledger().states[&run]);
        if let Some((what, reason)) = request {
            self.send(run, what, reason).await;
        }
    }

    /// A random request may well be refused, or meet a worker that dies.
    async fn send(&self, run: RunId, what: Action, reason: Option<String>) {
        let request = Request { run, by: "operator".to_owned(), reason, what };
        if let Some((handle, _)) = &self.worker {
            drop(handle.send(request).await);
        } else {
            let journal = &mut self.open_journal(false);
            let registry = self.build.registry();
            drop(record_offline_with(journal, &registry, &request, self.clock.now()).unwrap());
        }
    }

    fn open_journal(&self, may_tear: bool) -> TearingJournal {
        TearingJournal { inner: self.journal.reopen(), build: self.build.clone(), may_tear }
    }

    async fn start_worker(&mut self) {
        if self.worker.is_some() {
            return;
        }
        let options = WorkerOptions {
            until: Until::Stopped,
            scrutiny: DeterminismCheck::Twice,
            ..WorkerOptions::default()
        };
        let journal = Box::new(self.open_journal(true));
        let clock = Arc::new(self.clock.clone());
        let mut worker = Worker::new(journal, self.build.registry(), clock, options);
        if self.build.case.has(Flag::Hibernates) {
            worker = worker.hibernating(self.build.clone());
        }
        self.worker = Some((worker.handle(), tokio::spawn(worker.run())));
        // The paused clock moves once every task is idle.
        tokio::time::sleep(Duration::from_millis(1)).await;
    }

    async fn end_worker(&mut self, how: Act) {
        let Some((handle, task)) = self.worker.take() else {
            return;
        };
        match how {
            Act::Stop => handle.stop(),
            _ => task.abort(),
        }
        let end = task.await.map(|it| it.map(drop));
        let is_expected = match &end {
            Ok(Ok(()) | Err(WorkerError::Journal(JournalError::NoSpace { .. }))) => true,
            Ok(Err(_)) => false,
            Err(error) => error.is_cancelled(),
        };
        self.build.world.ledger().check(is_expected, "the worker lives", end);
    }

    /// Gives every run what it asks for, until all have ended.
    async fn finish(&mut self) {
        for _ in 0..200 {
            self.act(Act::Start).await;
            self.act(Act::WaitMillis(1_000_000)).await;
            if self.worker.as_ref().is_none_or(|it| it.1.is_finished()) {
                continue;
            }
            let mut states = self.build.world.ledger().states.clone();
            states.retain(|_, it| it.ended.is_none());
            if states.is_empty() {
                return;
            }
            for state in states.values() {
                self.check_idle(state);
            }
            for (run, state) in states {
                for act in [Act::Unpause, Act::Unpark, Act::Approve(0)] {
                    self.request(run, act).await;
                }
                for open in state.open.values() {
                    if let OpenCommand::Signal { signal: name } = open {
                        self.send(run, signal(name), None).await;
                    }
                }
            }
        }
        self.build.world.ledger().check(false, "every run ends", ());
    }

    /// The rules for a run whose worker has had time to do all that it can.
    fn check_idle(&self, state: &OpenRun) {
        let case = &self.build.case;
        let mut ledger = self.build.world.ledger();
        let is_sound = state.parked.iter().all(|why| why.command().is_some());
        ledger.check(is_sound, "only a step parks a run", &state.parked);
        if state.is_suspended() || state.open.values().any(is_step) {
            return;
        }
        if state.cancelling {
            let cleans_up = case.tree.find(&|it| it.kind == Kind::Cleanup).is_some();
            return ledger.check(cleans_up, "a cancelled run needs no person", &state.open);
        }
        let is_kept = ledger.changes.iter().all(|(key, holds)| key.0 != state.run || *holds);
        ledger.check(is_kept, "a kept change is restored", state.next_seq);
        if case.has(Flag::Watches) {
            let is_told = *ledger.reported.get(&state.run).unwrap_or(&0) == ledger.alarms;
            ledger.check(is_told, "a watch misses nothing", state.next_seq);
        }
    }
}

fn is_step(open: &OpenCommand) -> bool {
    matches!(open, OpenCommand::Activity(_) | OpenCommand::Timer { .. })
}

fn signal(name: &str) -> Action {
    Action::Signal { signal: name.to_owned(), payload: Json::of(&9).unwrap() }
}

/// The action and its reason; `None` if the run has nothing that fits.
fn request_for(act: Act, state: &OpenRun) -> Option<(Action, Option<String>)> {
    let approve = |gate, seen: Option<String>| Action::Approve {
        gate,
        in_advance: seen.is_none(),
        seen,
        plan: None,
    };
    let action = match act {
        Act::Pause => Action::Pause,
        Act::Unpause => Action::Unpause,
        Act::Cancel => Action::Cancel,
        Act::Unpark => Action::Unpark,
        Act::Signal(name) => signal(name),
        Act::ApproveAhead(id) => return Some((approve(gate_name(id), None), None)),
        Act::Approve(index) | Act::Reject(index) => {
            let gates: Vec<_> = state.open_gates().collect();
            let name = gates.into_iter().cycle().nth(index)?;
            let (gate, text) = state.open.values().find_map(|open| match open {
                OpenCommand::Gate { gate, text, .. } if gate == name => Some((gate.clone(), text)),
                _ => None,
            })?;
            let action = match act {
                Act::Reject(_) => Action::Reject { gate },
                _ => approve(gate, Some(text_digest(text))),
            };
            return Some((action, Some(text.clone())));
        }
        Act::Skip(index) | Act::Retry(index) | Act::SetTimeout(index) => {
            let steps = state.open.iter().filter(|it| is_step(it.1));
            let (id, _) = steps.cycle().nth(index)?;
            let step = id.0.to_string();
            match (act, state.activity(*id)) {
                (Act::Retry(_), _) => Action::Retry { step },
                (Act::SetTimeout(_), _) => Action::SetTimeout { step, seconds: 12 },
                (_, Some(it)) if it.input.to::<Call>().ok()?.role == Role::Revert => return None,
                (_, Some(_)) => Action::MarkDone {
                    step,
                    evidence: "seen".to_owned(),
                    output: Some(Json::of(&5).unwrap()),
                },
                (_, None) => Action::Skip { step },
            }
        }
        _ => panic!("{act:?} is no request"),
    };
    Some((action, Some("because".to_owned())))
}

impl Hibernation for Build {
    fn rest(&self) {}

    fn wake(&self) -> Registry {
        self.registry()
    }
}

/// Shows each event to the ledger, and obeys [`Flag::Tears`].
struct TearingJournal {
    inner: MemoryJournal,
    build: Build,
    may_tear: bool,
}

impl Journal for TearingJournal {
    fn append(&mut self, events: &[NewEvent]) -> Result<(), JournalError> {
        let mut ledger = self.build.world.ledger();
        let torn = self.build.case.flags.iter().find_map(|flag| match *flag {
            Flag::Tears { commit, kept } if self.may_tear && commit == ledger.commits => Some(kept),
            _ => None,
        });
        ledger.commits += usize::from(self.may_tear);
        let kept = &events[..torn.unwrap_or(usize::MAX).min(events.len())];
        self.inner.append(kept)?;
        for new in kept {
            let global = ledger.records.len() as u64 + 1;
            ledger.follow(Record {
                global,
                run: new.run,
                seq: new.seq,
                at: new.at,
                event: new.event.clone(),
            });
        }
        let path = "torn".into();
        torn.map_or(Ok(()), |_| Err(JournalError::NoSpace { path }))
    }

    fn runs(&mut self) -> Result<Vec<RunHead>, JournalError> {
        self.inner.runs()
    }

    fn replay(
        &mut self,
        run: RunId,
        each: &mut dyn FnMut(Record) -> ControlFlow<()>,
    ) -> Result<(), JournalError> {
        self.inner.replay(run, each)
    }

    fn note(&mut self, _: OperationalNote) {}

    fn notes(&mut self, _: RunId) -> Vec<OperationalNote> {
        Vec::new()
    }

    fn incarnation(&self) -> u64 {
        self.inner.incarnation()
    }

    fn recovery(&self) -> &[RecoveryNote] {
        &[]
    }

    fn close(self: Box<Self>) -> Result<(), JournalError> {
        Ok(())
    }
}
