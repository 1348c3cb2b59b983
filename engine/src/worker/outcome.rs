//! Handles an attempt's outcome: complete, retry, mark in doubt, fail, or park.

use std::time::Duration;

use crate::activity::{ActivityError, Attempt, FailureKind, OutcomeCheck};
use crate::event::{Event, OutcomeVerdict, ParkReason};
use crate::ids::{CommandId, RunId};
use crate::json::Json;
use crate::state::OpenActivity;
use crate::worker::deadlines::Due;
use crate::worker::outage::{OUTAGE_DELAY, OUTAGE_POLL};
use crate::worker::{PostCommit, RunningAttempt, Worker};

pub(super) type OutcomeCheckResult = Result<OutcomeCheck<Json>, ActivityError>;

pub(super) const DID_NOT_HAPPEN: &str = "did-not-happen";

impl Worker {
    pub(super) fn on_attempt_ended(
        &mut self,
        run: RunId,
        command: CommandId,
        number: u32,
        result: Result<Json, ActivityError>,
    ) {
        if !self.is_current(run, command, number, false) {
            return;
        }
        self.untrack_attempt(run, command);
        self.forget_progress(run, command);
        if result.as_ref().is_err_and(|error| error.code == ActivityError::FENCED) {
            // Another worker took over. Leave the attempt open, as after a crash, for it or the
            // next worker to resolve.
            self.stopping = true;
            return;
        }
        match result {
            Ok(output) => {
                self.record(
                    run,
                    Event::ActivityCompleted { command, attempt: number, output, evidence: None },
                );
                self.advance(run);
            }
            Err(error) => self.on_failure(run, command, number, error),
        }
    }

    /// Handles an attempt's timeout or missed heartbeat.
    pub(super) fn on_timeout(&mut self, run: RunId, command: CommandId, silent: bool) {
        let Some(running) = self.untrack_attempt(run, command) else {
            return;
        };
        let limit = self
            .runs
            .get(&run)
            .map_or_default(|driven| driven.options(command, running.checking_outcome));
        let last = self
            .runs
            .get(&run)
            .and_then(|d| d.progress.get(&command))
            .map(|reported| format!("; last seen: {}", reported.text));
        let last = last.unwrap_or_default();
        let message = if silent {
            format!(
                "no sign of progress for {}{last}",
                format_duration(limit.heartbeat.unwrap_or_default())
            )
        } else {
            format!("timed out after {}{last}", format_duration(limit.timeout))
        };
        let number = running.number;
        if running.checking_outcome {
            self.on_outcome_check_failed(
                run,
                command,
                number,
                running.check_failures,
                &ActivityError::transient(ActivityError::TIMED_OUT, message),
            );
            return;
        }
        drop(running);
        self.forget_progress(run, command);
        self.on_failure(
            run,
            command,
            number,
            ActivityError::unknown(ActivityError::TIMED_OUT, message),
        );
    }

    fn on_failure(&mut self, run: RunId, command: CommandId, number: u32, error: ActivityError) {
        let Some(activity) = self.activity(run, command) else {
            return;
        };
        let needs_outcome_check = activity.class.needs_outcome_check();
        self.follow_lift(run, command);
        match error.kind {
            FailureKind::Permanent => self.fail(run, command, number, error),
            FailureKind::Unknown if error.code == ActivityError::STOPPED => {
                self.fail(run, command, number, error);
            }
            FailureKind::Unknown if needs_outcome_check => {
                self.record(
                    run,
                    Event::ActivityInDoubt { command, attempt: number, reason: error.message },
                );
                self.mark_lost_reply(run, command, number);
                self.after.push(PostCommit::OutcomeCheck { run, command });
            }
            FailureKind::Unknown | FailureKind::Transient => {
                self.try_again(run, command, number, error);
            }
        }
    }

    /// Hands an error to the workflow.
    pub(super) fn fail(
        &mut self,
        run: RunId,
        command: CommandId,
        attempt: u32,
        error: ActivityError,
    ) {
        self.record(run, Event::ActivityFailed { command, attempt, error });
        self.advance(run);
    }

    /// Schedules the next attempt, if one is left.
    fn try_again(&mut self, run: RunId, command: CommandId, number: u32, mut error: ActivityError) {
        if self.is_spared(run, command) {
            return self.fail(run, command, number, error);
        }
        let Some(activity) = self.activity(run, command) else {
            return;
        };
        if error.code == ActivityError::POSTPONED {
            let attempt = Attempt { run, command, number };
            return self.postpone(attempt, error);
        }
        let failures = activity.failures + 1;
        let summary = activity.summary.clone();
        let after_outage = self.blames_outage(run, command, &error.code).then_some(OUTAGE_DELAY);
        let mut delay = self.next_delay(run, command, number, failures, &error);
        if self.blames_login(&error, delay.is_none()) {
            ActivityError::AWAITS_LOGIN.clone_into(&mut error.code);
            delay = Some(OUTAGE_POLL);
        }
        match delay.or(after_outage) {
            Some(delay) => {
                let due_at = self.now.plus(delay);
                self.record(
                    run,
                    Event::ActivityRetryScheduled { command, attempt: number, error, due_at },
                );
                self.deadlines.insert(due_at, run, command, Due::Retry);
            }
            None if self.runs[&run].policy(command).fails_when_exhausted => {
                self.fail(run, command, number, error);
            }
            None => self.park(
                run,
                ParkReason::RetriesExhausted { command, summary, attempts: failures, error },
            ),
        }
    }

    fn next_delay(
        &self,
        run: RunId,
        command: CommandId,
        number: u32,
        failures: u32,
        error: &ActivityError,
    ) -> Option<Duration> {
        let machine = self.runs.get(&run)?.machine.as_ref()?;
        let delay = machine
            .options(command)
            .limits
            .retry
            .delay(Attempt { run, command, number }, failures)?;
        Some(delay.max(Duration::from_secs(error.retry_after_seconds.unwrap_or(0))))
    }

    pub(super) fn on_outcome_check_ended(
        &mut self,
        run: RunId,
        command: CommandId,
        number: u32,
        result: OutcomeCheckResult,
    ) {
        if !self.is_current(run, command, number, true) {
            return;
        }
        let Some(running) = self.untrack_attempt(run, command) else {
            return;
        };
        let lost_reply = running.lost_reply;
        let failures = running.check_failures;
        drop(running);
        match result {
            Ok(OutcomeCheck::Happened { output, evidence }) => {
                let evidence = Some(evidence);
                self.record(
                    run,
                    Event::ActivityCompleted { command, attempt: number, output, evidence },
                );
                self.advance(run);
            }
            Ok(OutcomeCheck::DidNotHappen(evidence)) => {
                let verdict = OutcomeVerdict::DidNotHappen;
                self.record(
                    run,
                    Event::ActivityProbed {
                        command,
                        attempt: number,
                        verdict,
                        evidence: evidence.clone(),
                    },
                );
                if lost_reply {
                    let error = ActivityError::transient(DID_NOT_HAPPEN, evidence);
                    self.try_again(run, command, number, error);
                } else {
                    self.begin_next_attempt(run, command);
                }
            }
            Ok(OutcomeCheck::CannotTell(evidence)) => {
                self.park_in_doubt(run, command, number, evidence);
            }
            Err(error) => self.on_outcome_check_failed(run, command, number, failures, &error),
        }
    }

    fn on_outcome_check_failed(
        &mut self,
        run: RunId,
        command: CommandId,
        number: u32,
        failures: u32,
        error: &ActivityError,
    ) {
        // A check may rely on the change that its step has lifted, whose restore can come later.
        let awaits_restore = self.runs.get(&run).is_some_and(|it| it.owes_restore());
        let is_excused =
            error.kind != FailureKind::Permanent && (awaits_restore || self.has_login_ended());
        let failures = failures + u32::from(!is_excused);
        let delay = is_excused.then_some(OUTAGE_POLL);
        match delay.or_else(|| self.next_delay(run, command, number, failures, error)) {
            Some(delay) if error.kind != FailureKind::Permanent => {
                self.mark_lost_reply(run, command, number);
                if let Some(running) =
                    self.runs.get_mut(&run).and_then(|driven| driven.attempts.get_mut(&command))
                {
                    running.check_failures = failures;
                }
                self.deadlines.insert(self.now.plus(delay), run, command, Due::OutcomeCheck);
            }
            Some(_) | None => {
                self.park_in_doubt(
                    run,
                    command,
                    number,
                    format!("checking the outcome failed {failures} times; last error: {error}"),
                );
            }
        }
    }

    fn park_in_doubt(&mut self, run: RunId, command: CommandId, attempt: u32, evidence: String) {
        let Some(summary) = self.activity(run, command).map(|activity| activity.summary.clone())
        else {
            return;
        };
        let verdict = OutcomeVerdict::CannotTell;
        self.record(
            run,
            Event::ActivityProbed { command, attempt, verdict, evidence: evidence.clone() },
        );
        self.park(run, ParkReason::InDoubt { command, summary, evidence });
    }

    /// Notes that the next outcome check follows a reply that was just lost.
    fn mark_lost_reply(&mut self, run: RunId, command: CommandId, number: u32) {
        if let Some(waiting) = self.await_outcome_check(run, command, number) {
            waiting.lost_reply = true;
        }
    }

    /// Keeps a command in flight until its outcome check starts.
    pub(super) fn await_outcome_check(
        &mut self,
        run: RunId,
        command: CommandId,
        number: u32,
    ) -> Option<&mut RunningAttempt> {
        let waiting = RunningAttempt {
            number,
            checking_outcome: true,
            lost_reply: false,
            check_failures: 0,
            task: None,
            started_at: self.now,
            timeout_at: None,
            heartbeat_at: None,
        };
        Some(self.runs.get_mut(&run)?.attempts.entry(command).or_insert(waiting))
    }

    fn activity(&self, run: RunId, command: CommandId) -> Option<&OpenActivity> {
        self.runs.get(&run)?.state()?.activity(command)
    }

    /// Whether a step has lost a race, and so gets no further attempt.
    pub(super) fn is_spared(&self, run: RunId, command: CommandId) -> bool {
        let machine = self.runs.get(&run).and_then(|it| it.machine.as_ref());
        machine.is_some_and(|machine| machine.is_spared(command))
    }

    /// Whether a message is about the current attempt rather than an aborted one.
    fn is_current(
        &self,
        run: RunId,
        command: CommandId,
        number: u32,
        checking_outcome: bool,
    ) -> bool {
        self.runs.get(&run).and_then(|driven| driven.attempts.get(&command)).is_some_and(
            |running| running.number == number && running.checking_outcome == checking_outcome,
        )
    }

    pub(super) fn forget_progress(&mut self, run: RunId, command: CommandId) {
        if let Some(driven) = self.runs.get_mut(&run) {
            driven.progress.remove(&command);
        }
    }
}

/// `90 s`, `15 min`, `4 h`: short and exact enough for a message.
fn format_duration(duration: Duration) -> String {
    match duration.as_secs() {
        seconds @ 0..=119 => format!("{seconds} s"),
        seconds @ 120..=7199 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}
