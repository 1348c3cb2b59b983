//! The event loop: wait, process messages, commit once, act.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use crate::event::{Event, NewEvent, ParkReason, Record};
use crate::ids::{CommandId, RunId};
use crate::journal::MAX_PAYLOAD_BYTES;
use crate::oversize;
use crate::replay::ADVICE_MARK;
use crate::replay::{CommandKind, Mismatch, WorkflowCommand};
use crate::state::OpenCommand;
use crate::time::{Clock, Timestamp};
use crate::worker::barrier;
use crate::worker::deadlines::Due;
use crate::worker::family::{SuccessorError, without_children};
use crate::worker::{
    Message, Metric, PostCommit, Until, Update, Worker, WorkerError, WorkerReport,
};
use crate::workflow_error::{WorkflowError, WorkflowResult};

/// Maximum messages per commit, so that a turn stays short when many runs are ready at once.
const TURN_LIMIT: usize = 4096;

/// After this many messages at once, more are likely on their way: tokio interrupts a series of
/// ready tasks after 61.
const BURST: usize = 32;

/// Ended runs kept for the report of a worker that runs until stopped.
const ENDED_KEPT: usize = 64;

impl Worker {
    /// Loads the open runs and drives them until [`super::WorkerOptions::until`] is reached or it
    /// is stopped.
    ///
    /// # Errors
    /// Any journal error, at once: an event that can't be made durable ends the worker.
    pub async fn run(self) -> Result<WorkerReport, WorkerError> {
        Box::new(self).run_boxed().await
    }

    /// A future has room for each of its arguments twice.
    pub(super) async fn run_boxed(mut self: Box<Self>) -> Result<WorkerReport, WorkerError> {
        let outcome = self.drive_runs().await;
        self.shut_down(outcome).await?;
        let Self { journal, runs, foreign, .. } = *self;
        let mut runs: Vec<_> =
            runs.into_values().filter_map(|driven| driven.state().cloned()).collect();
        runs.sort_unstable_by_key(|state| state.run);
        journal.close()?;
        Ok(WorkerReport { runs, foreign })
    }

    async fn drive_runs(&mut self) -> Result<(), WorkerError> {
        self.now = self.clock.now();
        self.load_runs()?;
        // Queued requests share the first commit, unless attempts must start before them.
        if self.mailbox.is_empty() || !self.after.is_empty() {
            self.flush()?;
        }
        while !self.stopping && !self.may_return() {
            self.hibernate_if_idle();
            self.wait().await?;
            self.flush()?;
            #[cfg(feature = "embed")]
            self.answer_callers();
            self.forget_ended();
        }
        Ok(())
    }

    /// Waits for input, then processes everything pending.
    async fn wait(&mut self) -> Result<(), WorkerError> {
        let due = [self.deadlines.next(), self.next_late_attempt()];
        let due = due.into_iter().flatten().min();
        let held_back = !self.after.is_empty();
        let first = tokio::select! {
            biased;
            message = self.mailbox.recv() => message,
            () = due_at(self.clock.as_ref(), due) => None,
            () = barrier::moved(self.options.barrier.as_mut().filter(|_| held_back)) => None,
            () = super::linger::dismissed(self.linger.as_mut()) => None,
        };
        self.now = self.clock.now();
        if let Some(message) = first {
            self.on_message(message)?;
        }
        let mut room = TURN_LIMIT;
        loop {
            let taken = self.take_messages(room)?;
            room -= taken;
            if taken < BURST {
                break;
            }
            // Attempts that are ready to end share this commit.
            tokio::task::yield_now().await;
            self.now = self.clock.now();
        }
        while let Some((run, command, due)) = self.deadlines.pop_due(self.now) {
            self.wake()?;
            self.on_due(run, command, due);
        }
        Ok(())
    }

    /// Processes up to `limit` waiting messages, and returns their number.
    fn take_messages(&mut self, limit: usize) -> Result<usize, WorkerError> {
        for taken in 0..limit {
            let Some(message) = self.mailbox.try_recv() else {
                return Ok(taken);
            };
            self.on_message(message)?;
        }
        Ok(limit)
    }

    /// Evicts ended runs; later queries read the journal.
    fn forget_ended(&mut self) {
        let surplus = if self.options.until == Until::Stopped {
            self.ended.len().saturating_sub(ENDED_KEPT)
        } else {
            0
        };
        for run in self.ended.drain(..surplus) {
            self.runs.remove(&run);
        }
    }

    fn on_message(&mut self, message: Message) -> Result<(), WorkerError> {
        self.wake_for(&message)?;
        match message {
            Message::AttemptEnded { run, command, number, result } => {
                self.on_attempt_ended(run, command, number, result);
            }
            Message::Inquiry(answered) => self.on_inquiry(*answered)?,
            Message::OutcomeCheckEnded { run, command, number, result } => {
                self.on_outcome_check_ended(run, command, number, result);
            }
            Message::Progress { run, command, text, details } => {
                self.on_progress(run, command, text, details);
            }
            Message::Observed { run, payload } => self.on_observed(run, payload),
            Message::Request { request, reply } => self.on_request(&request, reply)?,
            #[cfg(feature = "embed")]
            Message::Call { call, reply } => self.on_call(*call, reply),
            Message::Advance(run) => self.advance(run),
            Message::Looked => {}
            Message::AskProgress { reply } => self.on_progress_request(reply),
            Message::AskInFlight { run, reply } => drop(reply.send(self.in_flight(run))),
            Message::AskUndriven { reply } => drop(reply.send(BTreeMap::new())),
            Message::Offer(run) => self.load_offered(run)?,
            Message::Stop => self.stopping = true,
        }
        Ok(())
    }

    fn on_due(&mut self, run: RunId, command: CommandId, due: Due) {
        match due {
            // It is rearmed when a user resumes the run.
            Due::Timer if self.is_suspended(run) => {}
            Due::Timer => {
                self.record(run, Event::TimerFired { command });
                self.advance(run);
            }
            Due::Retry => self.on_retry_due(run, command),
            Due::OutcomeCheck => self.after.push(PostCommit::OutcomeCheck { run, command }),
            Due::Timeout => self.on_timeout(run, command, false),
            Due::Heartbeat => self.on_timeout(run, command, true),
        }
    }

    /// Commits this turn's events, then runs the post-commit actions.
    pub(super) fn flush(&mut self) -> Result<(), WorkerError> {
        // An action may record another event (an unknown activity parks its run).
        while !self.batch.is_empty() || self.after.iter().any(|after| !self.is_blocked(after)) {
            if !self.batch.is_empty() {
                let started = Instant::now();
                self.journal.append(&self.batch)?;
                let open_runs = self.runs.len() - self.ended.len();
                self.measure(Metric::Committed {
                    events: self.batch.len(),
                    duration: started.elapsed(),
                    open_runs,
                });
                self.announce();
                // Disk time must not count against the attempts that start now.
                self.now = self.clock.now();
            }
            for after in std::mem::take(&mut self.after) {
                if self.is_blocked(&after) {
                    self.after.push(after);
                    continue;
                }
                match after {
                    PostCommit::Attempt { run, command } if self.is_child(run, command) => {
                        self.start_child(run, command)?;
                    }
                    PostCommit::Attempt { run, command } => self.start_attempt(run, command),
                    PostCommit::OutcomeCheck { run, command } => {
                        self.start_outcome_check(run, command);
                    }
                    PostCommit::Reply { reply, answer } => {
                        // The caller may be gone; the event is recorded anyway.
                        let _ = reply.send(answer);
                    }
                }
            }
        }
        self.report_blocked();
        Ok(())
    }

    pub(super) fn announce(&mut self) {
        if !self.updates.is_watched() {
            self.batch.clear();
            return;
        }
        for NewEvent { run, seq, at, event } in self.batch.drain(..) {
            // Only journal readers know the global number.
            self.updates.send(Update::Recorded(Arc::new(Record {
                global: 0,
                run,
                seq,
                at,
                event,
            })));
        }
    }

    pub(super) fn fits(&self, event: &Event) -> bool {
        oversize::is_small_step(event) || self.journal.stored_bytes(event) <= MAX_PAYLOAD_BYTES
    }

    /// Adds an event to this turn's batch and applies it. An oversized event affects only its own
    /// run.
    pub(super) fn record(&mut self, run: RunId, event: Event) {
        let is_park = matches!(event, Event::RunParked { .. });
        let event = if self.fits(&event) {
            Some(event)
        } else {
            oversize::substitute(event, |event| self.fits(event))
        };
        match event {
            Some(event) => self.record_fitting(run, event),
            None if is_park => {
                tracing::error!(%run, "the run is stopped, and the journal has no room to record why");
            }
            None => {
                let what = oversize::error("a name or a held value");
                let resume = self.registry.program.resume(run);
                let message = format!(
                    "run {run:#}: {what}{ADVICE_MARK} fix the workflow, then {resume} with the new \
                     build"
                );
                self.park_broken(run, Mismatch::unsupported(message));
            }
        }
    }

    fn record_fitting(&mut self, run: RunId, event: Event) {
        self.observe(run, &event);
        #[cfg(feature = "embed")]
        self.callers.notice(run, &event);
        let Some(driven) = self.runs.get_mut(&run) else {
            return;
        };
        let Some(seq) = driven.state().map(|state| state.next_seq) else {
            return;
        };
        let record = Record { global: 0, run, seq, at: self.now, event };
        let (event, result) = match (&mut driven.machine, &mut driven.bare) {
            (Some(machine), _) if record.event.asked().is_some() => {
                machine.recorded(&record);
                (record.event, Ok(()))
            }
            (Some(machine), _) => {
                let event = record.event.clone();
                let turn = self.busy.enter(run, &machine.state.workflow);
                let result = machine.apply(record);
                self.leave(turn);
                (event, result)
            }
            (None, Some(state)) => {
                state.apply(&record);
                (record.event, Ok(()))
            }
            (None, None) => (record.event, Ok(())),
        };
        self.batch.push(NewEvent { run, seq, at: self.now, event });
        if let Err(mismatch) = result {
            self.park_broken(run, mismatch);
        }
    }

    /// Records and schedules the workflow's new commands.
    pub(super) fn advance(&mut self, run: RunId) {
        // Record nothing new during shutdown: an intent that can't run would be needlessly in
        // doubt.
        while !self.stopping {
            self.sync_keepers(run);
            let Some(driven) = self.runs.get_mut(&run) else {
                return;
            };
            let Some(machine) = driven.machine.as_mut() else {
                return;
            };
            if let Some(text) = machine.take_status() {
                self.updates.send(Update::Status { run, text });
            }
            if machine.state.ended.is_some() {
                return;
            }
            let (asked, end) = if machine.state.is_suspended() {
                (machine.take_commands_to_rest(), None)
            } else {
                (machine.take_commands(), machine.take_end())
            };
            if asked.is_empty() && end.is_none() {
                return;
            }
            for command in asked {
                if !self.record_command(run, &command) {
                    return;
                }
            }
            if let Some(end) = end {
                self.end_run(run, end);
                return;
            }
        }
    }

    /// For a worker that stops: a change that its last step has reverted goes off the record.
    pub(super) fn record_reverted(&mut self, run: RunId) {
        while let Some(machine) = self.runs.get_mut(&run).and_then(|it| it.machine.as_mut())
            && !machine.state.is_suspended()
            && let Some(command) = machine.take_give_back()
        {
            self.record(run, command.to_event());
        }
    }

    /// Records and schedules one command; `false` if the run was parked instead.
    fn record_command(&mut self, run: RunId, command: &WorkflowCommand) -> bool {
        if let CommandKind::Activity(asked) = &command.kind
            && asked.class == crate::activity::Effect::Irreversible
        {
            let approved = |gate: &String| {
                self.runs[&run].state().is_some_and(|state| state.approved.contains(gate))
            };
            if !asked.approval.as_ref().is_some_and(approved) {
                let message = format!(
                    "run {run:#}: {} is irreversible and has no recorded approval{ADVICE_MARK} fix \
                     the workflow so that it passes a gate first, then {} with the new build",
                    asked.summary,
                    self.registry.program.resume(run)
                );
                self.park_broken(run, Mismatch { nondeterminism: false, message });
                return false;
            }
        }
        if let CommandKind::Cancel { target } = command.kind {
            // The child first: if the commit is torn, the parent reissues the command.
            self.cancel_child(run, target);
        }
        self.record(run, command.to_event());
        if self.runs[&run].machine.is_none() {
            return false;
        }
        match &command.kind {
            CommandKind::Activity(_) => {
                self.after.push(PostCommit::Attempt { run, command: command.id });
            }
            CommandKind::Timer { due_at, .. } => {
                self.deadlines.insert(*due_at, run, command.id, Due::Timer);
            }
            CommandKind::Cancel { target } => self.give_up(run, *target),
            CommandKind::Signal { .. }
            | CommandKind::Gate { .. }
            | CommandKind::Patch { .. }
            | CommandKind::Hold { .. }
            | CommandKind::GiveBack { .. } => {}
        }
        true
    }

    /// Aborts the attempt of a command that was dropped or overridden.
    pub(super) fn give_up(&mut self, run: RunId, target: CommandId) {
        let Some(driven) = self.runs.get_mut(&run) else {
            return;
        };
        driven.attempts.remove(&target);
        driven.progress.remove(&target);
        self.deadlines.forget(run, |command| command == target);
        self.after.retain(|after| !after.is_of(run, target));
    }

    /// Sets the durable timers and retries of a run.
    pub(super) fn arm(&mut self, run: RunId) {
        let Some(state) = self.runs.get(&run).and_then(|driven| driven.state()) else {
            return;
        };
        for (command, open) in &state.open {
            match open {
                OpenCommand::Timer { due_at } => {
                    self.deadlines.insert(*due_at, run, *command, Due::Timer);
                }
                OpenCommand::Activity(activity) => {
                    if let crate::state::Phase::RetryDue { due_at, .. } = activity.phase {
                        self.deadlines.insert(due_at, run, *command, Due::Retry);
                    }
                }
                OpenCommand::Signal { .. } | OpenCommand::Gate { .. } => {}
            }
        }
    }

    fn end_run(&mut self, run: RunId, end: WorkflowResult<crate::json::Json>) {
        let cancelling = self.runs[&run].state().is_some_and(|state| state.cancelling);
        let event = match end {
            Ok(output) => match self.start_successor(run) {
                Ok(()) => Event::RunCompleted { output },
                Err(SuccessorError::TooLarge) => oversize::run_failed(),
                Err(SuccessorError::Journal(error)) => {
                    return self.park_broken(run, Mismatch::unsupported(error.to_string()));
                }
            },
            Err(error @ WorkflowError::Cancelled) => {
                Event::RunCancelled { error: error.to_string() }
            }
            Err(error) if cancelling => Event::RunCancelled { error: error.to_string() },
            Err(error) => Event::RunFailed { error: error.to_string() },
        };
        self.record(run, event);
        self.deadlines.forget(run, |_| true);
        if let Some(driven) = self.runs.get_mut(&run) {
            driven.attempts.clear();
            driven.progress.clear();
            driven.keepers.clear();
            // The state stays for the report; the workflow's future is done.
            driven.bare = driven.machine.take().map(|machine| machine.state.clone());
        }
        self.ended.push_back(run);
        self.notify_parent(run);
    }

    /// Parks a run that this binary can't drive; only another binary can.
    pub(super) fn park_broken(&mut self, run: RunId, mismatch: Mismatch) {
        let message = mismatch.message;
        let why = if mismatch.nondeterminism {
            ParkReason::Nondeterminism { message }
        } else {
            ParkReason::Unsupported { message }
        };
        if let Some(driven) = self.runs.get_mut(&run) {
            if let Some(machine) = driven.machine.take() {
                driven.bare = Some(machine.state.clone());
            }
            driven.attempts.clear();
            driven.progress.clear();
            driven.keepers.clear();
        }
        self.deadlines.forget(run, |_| true);
        self.park(run, why);
    }

    /// Stops driving a run until a user decides. Attempts in flight may finish and are recorded.
    pub(super) fn park(&mut self, run: RunId, why: ParkReason) {
        let known = self
            .runs
            .get(&run)
            .and_then(|driven| driven.state())
            .and_then(|state| state.parked.as_ref());
        if known != Some(&why) {
            self.record(run, Event::RunParked { why });
        }
        self.sync_keepers(run);
    }

    /// Whether the run is parked or paused, so that nothing may start.
    pub(super) fn is_suspended(&self, run: RunId) -> bool {
        self.runs
            .get(&run)
            .and_then(|driven| driven.state())
            .is_some_and(crate::state::OpenRun::is_suspended)
    }

    pub(super) fn reached_its_end(&self) -> bool {
        let ended = |driven: &super::ActiveRun| {
            let is_watched = self.keeps_watch && !driven.keepers.is_empty();
            !is_watched
                && !driven.is_coming_to_rest()
                && driven.state().is_none_or(|state| {
                    state.ended.is_some()
                        || (state.is_suspended() && driven.attempts.is_empty())
                        || without_children(state).is_some_and(|rest| rest.open.is_empty())
                })
        };
        let settled = |driven: &super::ActiveRun| {
            driven.attempts.is_empty()
                && !driven.is_coming_to_rest()
                && driven.state().is_none_or(|state| {
                    state.needs_input()
                        || without_children(state)
                            .is_some_and(|rest| rest.open.is_empty() || rest.needs_input())
                })
        };
        // A queued message may start or advance a run.
        let quiet = self.mailbox.is_empty() && !(self.awaits_first_run && self.runs.is_empty());
        let mut runs = self.runs.values().map(Box::as_ref);
        match self.options.until {
            Until::Stopped => false,
            Until::Ended => quiet && runs.all(ended),
            Until::Settled => quiet && runs.all(settled),
        }
    }
}

/// Waits for the deadline; never completes without one.
async fn due_at(clock: &dyn Clock, at: Option<Timestamp>) {
    match at {
        Some(at) => clock.sleep_until(at).await,
        None => std::future::pending().await,
    }
}
