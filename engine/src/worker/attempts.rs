//! Starts attempts and outcome checks, and enforces their timeouts.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tracing::Instrument as _;

use crate::activity::{ActivityError, Attempt, Effect};
use crate::event::{Event, ParkReason};
use crate::ids::{CommandId, RunId};
use crate::json::Json;
use crate::observation::{OBSERVED_SIGNAL, Observer};
use crate::oversize;
use crate::permit::Permission;
use crate::replay::ADVICE_MARK;
use crate::worker::check::Inquiry;
use crate::worker::deadlines::Due;
use crate::worker::hook::{AttemptInfo, Before};
use crate::worker::outcome::DID_NOT_HAPPEN;
use crate::worker::{Message, PostCommit, RunningAttempt, Worker, WorkerError};
use crate::workflow::{ActivityEntry, AttemptSetting, guarded};

/// On stop, mutating attempts get this long to finish, which avoids an outcome check.
const STOP_GRACE: Duration = Duration::from_secs(5);

impl Worker {
    /// Starts the recorded attempt.
    pub(super) fn start_attempt(&mut self, run: RunId, command: CommandId) {
        let Some((act, info, input)) = self.find_attempt(run, command, |it| it.run.clone()) else {
            return;
        };
        self.forget_progress(run, command);
        // It lost a race in the commit that scheduled it, or while a barrier held it back.
        if self.is_spared(run, command) {
            return self.fail(run, command, info.attempt.number, unwanted());
        }
        let policy = self.runs[&run].policy(command);
        let inquiry = self.inquiry(&info, &policy);
        let mut setting = self.setting(info.attempt);
        if policy.can_expire() {
            setting.start_check = Some(inquiry.repeatable(policy, self.clock.clone()));
        }
        let hook = self.options.hook.clone();
        // With nothing to wait for, the check is made here, which saves a message.
        let is_decided = inquiry.is_empty() && hook.is_none() && policy.lifts.is_none();
        let check = if is_decided {
            Check::Made(self.may_begin(run, command, Permission::Granted))
        } else {
            Check::Due(Box::new(inquiry))
        };
        let span = self.span(&info, false);
        let sender = self.sender.clone();
        let number = info.attempt.number;
        let observer = self.observer(run, Some(command));
        // On another thread, it must not lift a change that is still being watched.
        let (ready, until_ready) = policy.lifts.map(|_| oneshot::channel::<()>()).unzip();
        let attempt = async move {
            let run_once = || observer.clone().scope(guarded(|| act(&input, setting.clone())));
            let result = match check {
                Check::Made(Ok(())) => run_once().await,
                Check::Made(Err(refusal)) => Err(refusal),
                // Boxed, because spawning copies a task several times.
                Check::Due(mut inquiry) => {
                    Box::pin(async {
                        if let Some(until_ready) = until_ready {
                            let _ = until_ready.await;
                        }
                        let _slot = inquiry.take_slot().await;
                        let before =
                            hook.as_ref().map_or(Before::Proceed, |hook| hook.before(&info));
                        let allowed = inquiry.make().await;
                        let result = match allowed.map_or_else(Before::Fail, |()| before) {
                            Before::Fail(error) => Err(error),
                            Before::Proceed => run_once().await,
                            Before::Repeat => {
                                // A repeat must not depend on the first result.
                                drop(run_once().await);
                                run_once().await
                            }
                        };
                        match &hook {
                            Some(hook) => hook.after(&info, result),
                            None => result,
                        }
                    })
                    .await
                }
            };
            // If the worker is gone, an outcome check finds the result after a restart.
            let _ = sender.send(Message::AttemptEnded { run, command, number, result });
        };
        let task = self.steps.spawn(attempt.instrument(span));
        self.track_attempt(run, command, number, false, task);
        self.follow_lift(run, command);
        drop(ready);
    }

    /// Call this when an attempt has started or failed.
    pub(super) fn follow_lift(&mut self, run: RunId, command: CommandId) {
        let lifts = self.runs.get(&run).is_some_and(|it| it.policy(command).lifts.is_some());
        if lifts && !self.stopping {
            self.sync_keepers(run);
        }
    }

    /// Checks whether the attempt in doubt took effect, after its settle time.
    pub(super) fn start_outcome_check(&mut self, run: RunId, command: CommandId) {
        let found = self.find_attempt(run, command, |it| it.outcome_check.clone());
        let Some((check, info, input)) = found else {
            return;
        };
        let settles_at =
            self.runs[&run].machine.as_ref().and_then(|machine| machine.settles_at(command));
        if let Some(at) = settles_at.filter(|at| *at > self.now) {
            self.await_outcome_check(run, command, info.attempt.number);
            return self.deadlines.insert(at, run, command, Due::OutcomeCheck);
        }
        let span = self.span(&info, true);
        let setting = self.setting(info.attempt);
        let sender = self.sender.clone();
        let number = info.attempt.number;
        let outcome_check = async move {
            let result = guarded(|| check(&input, setting)).await;
            let _ = sender.send(Message::OutcomeCheckEnded { run, command, number, result });
        };
        let task = self.steps.spawn(outcome_check.instrument(span));
        self.track_attempt(run, command, number, true, task);
    }

    fn find_attempt<F>(
        &mut self,
        run: RunId,
        command: CommandId,
        function: impl FnOnce(&ActivityEntry) -> F,
    ) -> Option<(F, AttemptInfo, Json)> {
        let activity = self.runs.get(&run)?.state()?.activity(command)?;
        let attempt = Attempt { run, command, number: activity.attempt };
        let info = AttemptInfo { attempt, activity: activity.name.clone(), class: activity.class };
        let name = &info.activity;
        let input = activity.input.clone();
        if oversize::is_placeholder(&input) {
            self.fail(run, command, attempt.number, oversize::error("the input"));
            return None;
        }
        let Some(entry) = self.registry.find_activity(name) else {
            let message = format!(
                "run {run:#}: this build has no activity {name}{ADVICE_MARK} resume it with a \
                 build that has it"
            );
            self.park(run, ParkReason::Unsupported { message });
            return None;
        };
        Some((function(entry), info, input))
    }

    fn span(&self, info: &AttemptInfo, outcome_check: bool) -> tracing::Span {
        let Attempt { run, number, .. } = info.attempt;
        let workflow = self.state(run).map(|state| state.workflow.as_str());
        tracing::info_span!("step", %run, workflow, step = info.activity, attempt = number, outcome_check)
    }

    fn setting(&self, attempt: Attempt) -> AttemptSetting {
        let sender = self.sender.clone();
        let run = attempt.run;
        let command = attempt.command;
        let progress = Arc::new(move |text: String, details: Option<Json>| {
            let _ = sender.send(Message::Progress { run, command, text, details });
        });
        AttemptSetting { attempt, clock: self.clock.clone(), progress, start_check: None }
    }

    pub(super) fn observer(&self, run: RunId, step: Option<CommandId>) -> Observer {
        let sender = self.sender.clone();
        let memory = self.runs.get(&run).map(|driven| &driven.observer_memory);
        Observer {
            step,
            memory: memory.cloned().unwrap_or_default(),
            // A worker that is gone records nothing more.
            send: Arc::new(move |payload| {
                let _ = sender.send(Message::Observed { run, payload });
            }),
        }
    }

    /// Records an observation, also that of an attempt that was aborted in the meantime.
    pub(super) fn on_observed(&mut self, run: RunId, payload: Json) {
        if self.state(run).is_some_and(|state| state.ended.is_none()) {
            let event = Event::SignalReceived {
                signal: OBSERVED_SIGNAL.to_owned(),
                payload,
                by: self.registry.program.name().to_owned(),
            };
            self.record(run, event);
        }
    }

    fn track_attempt(
        &mut self,
        run: RunId,
        command: CommandId,
        number: u32,
        checking_outcome: bool,
        task: tokio::task::AbortHandle,
    ) {
        let now = self.now;
        let speed = self.clock.speed();
        let Some(driven) = self.runs.get_mut(&run) else {
            return;
        };
        let options = driven.options(command, checking_outcome);
        let timeout_at = Some(now.plus(options.timeout.mul_f64(speed)));
        let heartbeat_at = options
            .heartbeat
            .filter(|_| !checking_outcome)
            .map(|limit| now.plus(limit.mul_f64(speed)));
        let earlier = driven.attempts.remove(&command);
        let (lost_reply, check_failures) =
            earlier.as_ref().map_or((false, 0), |r| (r.lost_reply, r.check_failures));
        drop(earlier);
        let running = RunningAttempt {
            number,
            checking_outcome,
            lost_reply,
            check_failures,
            task: Some(task),
            started_at: now,
            timeout_at,
            heartbeat_at,
        };
        driven.attempts.insert(command, running);
        for (at, due) in [(timeout_at, Due::Timeout), (heartbeat_at, Due::Heartbeat)] {
            if let Some(at) = at {
                self.deadlines.insert(at, run, command, due);
            }
        }
    }

    /// Applies a changed timeout to any attempt in flight, counted from its start.
    pub(super) fn move_timeout(&mut self, run: RunId, command: CommandId) {
        let speed = self.clock.speed();
        let Some(driven) = self.runs.get_mut(&run) else {
            return;
        };
        let limit = driven.options(command, false).timeout;
        let Some(running) =
            driven.attempts.get_mut(&command).filter(|running| !running.checking_outcome)
        else {
            return;
        };
        let next = running.started_at.plus(limit.mul_f64(speed));
        if let Some(before) = running.timeout_at.replace(next) {
            self.deadlines.remove(before, run, command, Due::Timeout);
        }
        self.deadlines.insert(next, run, command, Due::Timeout);
    }

    /// Removes an in-flight attempt and its deadlines.
    pub(super) fn untrack_attempt(
        &mut self,
        run: RunId,
        command: CommandId,
    ) -> Option<RunningAttempt> {
        let running = self.runs.get_mut(&run)?.attempts.remove(&command)?;
        for (at, due) in
            [(running.timeout_at, Due::Timeout), (running.heartbeat_at, Due::Heartbeat)]
        {
            if let Some(at) = at {
                self.deadlines.remove(at, run, command, due);
            }
        }
        // Some keepers begin once a suspended run has no attempt left.
        if self.is_suspended(run) {
            self.advance_soon(run);
        }
        Some(running)
    }

    /// Starts a due retry, recording the start before the attempt runs.
    pub(super) fn begin_next_attempt(&mut self, run: RunId, command: CommandId) {
        let driven = self.runs.get(&run).filter(|it| !it.holds_back(command));
        let Some(state) = driven.and_then(|driven| driven.state()) else {
            return;
        };
        let Some(attempt) = state.activity(command).map(|activity| activity.attempt + 1) else {
            return;
        };
        if self.is_spared(run, command) {
            return self.fail(run, command, attempt - 1, unwanted());
        }
        self.record(run, Event::ActivityStarted { command, attempt });
        self.after.push(PostCommit::Attempt { run, command });
    }

    /// Extends an attempt's heartbeat deadline.
    pub(super) fn extend_heartbeat(&mut self, run: RunId, command: CommandId) {
        let now = self.now;
        let speed = self.clock.speed();
        let Some(driven) = self.runs.get_mut(&run) else {
            return;
        };
        let Some(limit) = driven.policy(command).limits.heartbeat else {
            return;
        };
        let Some(running) = driven.attempts.get_mut(&command) else {
            return;
        };
        let next = now.plus(limit.mul_f64(speed));
        if let Some(before) = running.heartbeat_at.replace(next) {
            self.deadlines.remove(before, run, command, Due::Heartbeat);
        }
        self.deadlines.insert(next, run, command, Due::Heartbeat);
    }

    /// Aborts waits, and gives mutating attempts a moment to finish and be recorded.
    async fn finish_attempts(&mut self) -> Result<(), WorkerError> {
        for driven in self.runs.values_mut() {
            let state =
                driven.machine.as_ref().map(|machine| &machine.state).or(driven.bare.as_ref());
            let changing = |command: &CommandId| {
                state.and_then(|s| s.activity(*command)).is_some_and(|a| a.class != Effect::Observe)
            };
            driven
                .attempts
                .retain(|command, running| !running.checking_outcome && changing(command));
        }
        let grace = STOP_GRACE.mul_f64(self.clock.speed());
        let clock = self.clock.clone();
        let mut end_of_grace = clock.sleep(grace);
        while self.runs.values().any(|driven| !driven.attempts.is_empty()) {
            let message = tokio::select! {
                biased;
                message = self.mailbox.recv() => message,
                () = &mut end_of_grace => None,
            };
            self.now = self.clock.now();
            match message {
                Some(Message::AttemptEnded { run, command, number, result }) => {
                    self.on_attempt_ended(run, command, number, result);
                    self.record_reverted(run);
                }
                Some(Message::Inquiry(answered)) => self.on_inquiry(*answered)?,
                Some(Message::Observed { run, payload }) => self.on_observed(run, payload),
                Some(_) => {}
                None => break,
            }
            self.journal.append(&self.batch)?;
            self.announce();
            self.after.clear();
        }
        Ok(())
    }

    /// Ends the work, given how the loop has ended. Lifted changes are restored even if the journal
    /// has failed: their intent has long been on record.
    pub(super) async fn shut_down(
        &mut self,
        mut outcome: Result<(), WorkerError>,
    ) -> Result<(), WorkerError> {
        self.stopping = true;
        let kept = self.runs.keys().flat_map(|run| self.keepers(*run));
        let kept: Vec<_> = kept.collect();
        let runs = self.runs.values_mut();
        let lifted: Vec<_> = runs.flat_map(|driven| driven.dismiss_keepers()).collect();
        if outcome.is_ok() {
            outcome = self.finish_attempts().await;
        }
        for driven in self.runs.values_mut() {
            driven.attempts.clear();
        }
        let grace = STOP_GRACE.mul_f64(self.clock.speed());
        let last_writes = async move {
            for keeper in lifted {
                keeper.restore_within(grace).await;
            }
            futures::future::join_all(kept.iter().map(|keeper| keeper.let_lapse(grace))).await;
        };
        self.steps.run(last_writes).await;
        outcome
    }
}

/// How a step ends that lost a race and had no effect.
fn unwanted() -> ActivityError {
    ActivityError::transient(DID_NOT_HAPPEN, "it is no longer wanted")
}

/// The state of the check before an attempt, when its task is spawned.
enum Check {
    Made(Result<(), ActivityError>),
    Due(Box<Inquiry>),
}
