//! Resumes an earlier worker's runs, each at the exact step it reached.

use std::ops::ControlFlow;
use std::panic::resume_unwind;
use std::sync::mpsc::{SyncSender, sync_channel};

use crate::event::{Event, ParkReason, Record};
use crate::ids::{CommandId, RunId};
use crate::journal::{Journal, JournalError, RunHead};
use crate::origin::{CHILD, Lineages, Origin};
use crate::replay::{Lookahead, ReplayMachine};
use crate::state::{OpenCommand, OpenRun, Phase};
use crate::worker::{ActiveRun, PostCommit, Worker, WorkerError};

/// The history length at which a reader thread pays off.
const LONG_HISTORY: u64 = 1_000;

/// Records per batch from the reader.
const PART_RECORDS: usize = 256;

/// Batches the reader may be ahead of the replay. Bounds memory and absorbs brief stalls on either
/// side.
const PARTS_IN_FLIGHT: usize = 4;

impl Worker {
    pub(super) fn load_runs(&mut self) -> Result<(), WorkerError> {
        let mut heads = self.journal.runs()?;
        self.lineages = Lineages::of(&heads);
        let options = &self.options;
        heads.retain(|head| {
            !head.ended
                && options.only.is_none_or(|only| only == head.run)
                && !options.leave.contains(&head.run)
        });
        for head in &heads {
            self.load_run(*head)?;
        }
        // Only now, because a run may reach its children and its successor.
        for head in &heads {
            if self
                .runs
                .get(&head.run)
                .is_some_and(|driven| driven.machine.is_some())
            {
                self.resume_loaded(head.run);
            }
        }
        Ok(())
    }

    pub(super) fn load_offered(&mut self, run: RunId) -> Result<(), WorkerError> {
        if self.stopping || self.runs.contains_key(&run) || self.options.leave.contains(&run) {
            return Ok(());
        }
        let mut heads = self.journal.runs()?.into_iter();
        if let Some(head) = heads.find(|head| head.run == run && !head.ended) {
            self.load_run(head)?;
        }
        if self
            .runs
            .get(&run)
            .is_some_and(|driven| driven.machine.is_some())
        {
            self.resume_loaded(run);
        }
        Ok(())
    }

    fn load_run(&mut self, head: RunHead) -> Result<(), WorkerError> {
        let run = head.run;
        let registry = self.registry.clone();
        let options = self.options.clone();
        let mut origin = Origin::default();
        let loaded = self.with_history(head, |history| {
            origin = history.first(|first| Origin::of(&first.event))?;
            let foreign =
                history.first(|first| is_foreign(first, options.cluster.as_deref()))??;
            Some((!foreign).then(|| ReplayMachine::load(history, &registry, options.scrutiny)))
        })?;
        let driven = |machine, bare| ActiveRun::new(machine, bare, origin);
        match loaded {
            None => {}
            Some(None) => self.foreign.push(run),
            Some(Some(Ok(machine))) => {
                self.runs.insert(run, driven(Some(machine), None));
            }
            Some(Some(Err(mismatch))) => {
                let state = OpenRun::fold(&self.history(head)?);
                self.runs.insert(run, driven(None, state));
                self.park_broken(run, mismatch);
            }
        }
        Ok(())
    }

    /// Passes a run's history to its replay. A long one is read and decoded concurrently on its own
    /// thread.
    pub(super) fn with_history<T>(
        &mut self,
        head: RunHead,
        replay: impl FnOnce(Lookahead) -> T,
    ) -> Result<T, WorkerError> {
        if head.last_seq < LONG_HISTORY {
            return Ok(replay(self.history(head)?.into()));
        }
        let journal = self.journal.as_mut();
        let (parts, arriving) = sync_channel(PARTS_IN_FLIGHT);
        std::thread::scope(|scope| {
            let reader = scope.spawn(move || read_parts(journal, head.run, &parts));
            let replayed = replay(Lookahead::arriving(arriving));
            reader.join().unwrap_or_else(|panic| resume_unwind(panic))?;
            Ok(replayed)
        })
    }

    fn history(&mut self, head: RunHead) -> Result<Vec<Record>, WorkerError> {
        let mut history = Vec::with_capacity(usize::try_from(head.last_seq).unwrap_or_default());
        self.journal.replay(head.run, &mut |record| {
            history.push(record);
            ControlFlow::Continue(())
        })?;
        Ok(history)
    }

    /// Records that this worker resumed the run, and continues it.
    fn resume_loaded(&mut self, run: RunId) {
        let Some(state) = self.runs.get(&run).and_then(|driven| driven.state()) else {
            return;
        };
        let replayable_now = matches!(
            state.parked,
            Some(ParkReason::Nondeterminism { .. } | ParkReason::Unsupported { .. })
        );
        if replayable_now {
            let reason = Some(format!(
                "this version of {} can replay the run",
                self.registry.program.name()
            ));
            self.record(
                run,
                Event::RunUnparked {
                    by: self.registry.program.name().to_owned(),
                    reason,
                },
            );
        }
        if self.is_suspended(run) {
            return;
        }
        self.record(
            run,
            Event::RunResumed {
                incarnation: self.journal.incarnation(),
                build: self.options.build.clone(),
                host: self.options.host.clone(),
                pid: std::process::id(),
                epoch: self.options.epoch,
            },
        );
        self.resume_open_commands(run);
        self.advance(run);
    }

    /// Restarts timers, retries, and attempts with an unknown outcome.
    pub(super) fn resume_open_commands(&mut self, run: RunId) {
        let Some(state) = self.runs.get(&run).and_then(|driven| driven.state()) else {
            return;
        };
        let open: Vec<(CommandId, Phase, bool, bool, u32)> = state
            .open
            .iter()
            .filter_map(|(command, open)| match open {
                OpenCommand::Activity(a) => {
                    let observes = a.class == crate::activity::Effect::Observe || a.name == CHILD;
                    Some((
                        *command,
                        a.phase.clone(),
                        observes,
                        a.class.needs_outcome_check(),
                        a.attempt,
                    ))
                }
                OpenCommand::Timer { .. }
                | OpenCommand::Signal { .. }
                | OpenCommand::Gate { .. } => None,
            })
            .collect();
        self.arm(run);
        for (command, phase, observes, needs_outcome_check, attempt) in open {
            let in_flight = self
                .runs
                .get(&run)
                .is_some_and(|driven| driven.attempts.contains_key(&command))
                || self.after.iter().any(|after| after.is_of(run, command));
            // The end of an earlier step may have ended this one, or the run.
            let is_open = (self.state(run)).is_some_and(|state| state.open.contains_key(&command));
            match phase {
                _ if in_flight || !is_open => {}
                Phase::Began if observes => self.after.push(PostCommit::Attempt { run, command }),
                Phase::Began if needs_outcome_check => {
                    let reason = "the worker stopped during the attempt".to_owned();
                    self.record(
                        run,
                        Event::ActivityInDoubt {
                            command,
                            attempt,
                            reason,
                        },
                    );
                    self.after.push(PostCommit::OutcomeCheck { run, command });
                }
                Phase::InDoubt => self.after.push(PostCommit::OutcomeCheck { run, command }),
                Phase::Began | Phase::Cleared => self.begin_next_attempt(run, command),
                Phase::RetryDue { .. } => {}
            }
        }
    }
}

/// Reads a run's records in batches until the receiver is dropped.
fn read_parts(
    journal: &mut dyn Journal,
    run: RunId,
    parts: &SyncSender<Vec<Record>>,
) -> Result<(), JournalError> {
    let mut part = Vec::with_capacity(PART_RECORDS);
    journal.replay(run, &mut |record| {
        part.push(record);
        if part.len() < PART_RECORDS {
            return ControlFlow::Continue(());
        }
        match parts.send(std::mem::replace(
            &mut part,
            Vec::with_capacity(PART_RECORDS),
        )) {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        }
    })?;
    // A failed replay stops receiving.
    let _ = parts.send(part);
    Ok(())
}

/// Whether a run is bound to another cluster; `None` if this is not a run's first record.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "only one event starts a run"
)]
fn is_foreign(first: &Record, ours: Option<&str>) -> Option<bool> {
    match &first.event {
        Event::RunStarted {
            cluster: Some(bound),
            ..
        } => Some(ours.is_some_and(|ours| ours != bound)),
        Event::RunStarted { cluster: None, .. } => Some(false),
        _ => None,
    }
}
