//! Resumes an earlier worker's runs, each at the exact step it reached.

use std::ops::ControlFlow;

use crate::event::{Event, ParkReason, Record};
use crate::ids::{CommandId, RunId};
use crate::origin::{CHILD, Lineages, Origin};
use crate::replay::{Lookahead, Mismatch, ReplayMachine};
use crate::state::{OpenCommand, OpenRun, Phase};
use crate::worker::{ActiveRun, PostCommit, Worker, WorkerError};

/// How many records are read ahead of a replay, for `ctx.patched` to look at.
const READ_AHEAD: usize = 128;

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
            self.load_run(head.run)?;
        }
        // Only now, because a run may reach its children and its successor.
        for head in &heads {
            if self.runs.get(&head.run).is_some_and(|driven| driven.machine.is_some()) {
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
        if heads.any(|head| head.run == run && !head.ended) {
            self.load_run(run)?;
        }
        if self.runs.get(&run).is_some_and(|driven| driven.machine.is_some()) {
            self.resume_loaded(run);
        }
        Ok(())
    }

    fn load_run(&mut self, run: RunId) -> Result<(), WorkerError> {
        let ours = self.options.cluster.clone();
        let mut origin = Origin::default();
        let mut foreign = None;
        let loaded = self.replay_run(run, |first| {
            origin = Origin::of(&first.event);
            foreign = is_foreign(first, ours.as_deref());
            foreign == Some(false)
        })?;
        let driven = |machine, bare| ActiveRun::new(machine, bare, origin);
        match loaded {
            None if foreign == Some(true) => self.foreign.push(run),
            None => {}
            Some(Ok(machine)) => {
                let mut driven = driven(Some(machine), None);
                driven.is_inherited = true;
                self.runs.insert(run, driven);
            }
            Some(Err(mismatch)) => {
                let state = OpenRun::fold(&self.history(run)?);
                self.runs.insert(run, driven(None, state));
                self.park_broken(run, mismatch);
            }
        }
        Ok(())
    }

    /// Replays a run while it is read, so that memory does not grow with its length. `None` unless
    /// its first record is `wanted`.
    pub(super) fn replay_run(
        &mut self,
        run: RunId,
        mut wanted: impl FnMut(&Record) -> bool,
    ) -> Result<Option<Result<ReplayMachine, Mismatch>>, WorkerError> {
        let registry = self.registry.clone();
        let check = self.options.scrutiny;
        let ahead = Lookahead::default();
        let start = || ReplayMachine::start(&ahead, &registry, check);
        let mut is_wanted = None;
        let mut loaded: Option<Result<ReplayMachine, Mismatch>> = None;
        self.journal.replay(run, &mut |record| {
            if !*is_wanted.get_or_insert_with(|| wanted(&record)) {
                return ControlFlow::Break(());
            }
            if ahead.push(record) <= READ_AHEAD {
                return ControlFlow::Continue(());
            }
            if let Some(Ok(machine)) = &mut loaded {
                if let Some(Err(mismatch)) = ahead.next().map(|next| machine.apply(next)) {
                    loaded = Some(Err(mismatch));
                }
            } else {
                loaded = Some(start());
            }
            if matches!(loaded, Some(Ok(_))) && !ahead.fell_short() {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
        if is_wanted != Some(true) {
            return Ok(None);
        }
        if ahead.fell_short() {
            let history = self.history(run)?;
            return Ok(Some(ReplayMachine::load(history, &registry, check)));
        }
        ahead.complete();
        let started = loaded.unwrap_or_else(start);
        Ok(Some(started.and_then(|machine| machine.catch_up(&ahead))))
    }

    fn history(&mut self, run: RunId) -> Result<Vec<Record>, WorkerError> {
        let mut history = Vec::new();
        self.journal.replay(run, &mut |record| {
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
                Event::RunUnparked { by: self.registry.program.name().to_owned(), reason },
            );
        }
        if self.is_suspended(run) && !self.is_coming_to_rest(run) {
            return self.sync_keepers(run);
        }
        self.take_up(run);
        self.advance(run);
    }

    /// Restarts the open commands. The history names each worker before its first step.
    pub(super) fn take_up(&mut self, run: RunId) {
        let driven = self.runs.get_mut(&run);
        if driven.is_some_and(|it| std::mem::take(&mut it.is_inherited)) {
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
        }
        self.resume_open_commands(run);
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
            let in_flight =
                self.runs.get(&run).is_some_and(|driven| driven.attempts.contains_key(&command))
                    || self.after.iter().any(|after| after.is_of(run, command));
            // The end of an earlier step may have ended this one, or the run.
            let is_open = self.state(run).is_some_and(|state| state.open.contains_key(&command));
            let is_held = self.runs.get(&run).is_some_and(|it| it.holds_back(command));
            match phase {
                _ if in_flight || !is_open || is_held => {}
                Phase::Began if observes => self.after.push(PostCommit::Attempt { run, command }),
                Phase::Began if needs_outcome_check => {
                    let reason = "the runner stopped during the attempt".to_owned();
                    self.record(run, Event::ActivityInDoubt { command, attempt, reason });
                    self.after.push(PostCommit::OutcomeCheck { run, command });
                }
                Phase::InDoubt => self.after.push(PostCommit::OutcomeCheck { run, command }),
                Phase::Began | Phase::Cleared => self.begin_next_attempt(run, command),
                Phase::RetryDue { .. } => {}
            }
        }
    }
}

/// Whether a run is bound to another cluster; `None` if this is not a run's first record.
#[expect(clippy::wildcard_enum_match_arm, reason = "only one event starts a run")]
fn is_foreign(first: &Record, ours: Option<&str>) -> Option<bool> {
    match &first.event {
        Event::RunStarted { cluster: Some(bound), .. } => {
            Some(ours.is_some_and(|ours| ours != bound))
        }
        Event::RunStarted { cluster: None, .. } => Some(false),
        _ => None,
    }
}
