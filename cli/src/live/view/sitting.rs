//! The minutes that a person spends with a run after `start` or `resume`, before leaving it alone.
//!
//! A run that waits is checked at once, and told the result, so that it asks about a finding while
//! the person is still there. Its open gates come next. Once it waits for a window, or works in one,
//! the gates that this window needs are offered in advance. Last comes when it will work.
//!
//! The worker drives the run all this time, and a question may stand for hours. So an open gate
//! displaces a question in advance, and the engine refuses the answer if its gate has just opened.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::time::{Duration, Instant};

use futures::future::LocalBoxFuture;
use windlass_engine::control::Action;
use windlass_engine::{RunId, Timestamp};
use windlass_history::report::recheck;
use windlass_history::report::tonight::Tonight;
use windlass_history::run::kind::RunKind;
use windlass_history::run::model::RunModel;
use windlass_history::run::planned_gate::PlannedGate;
use windlass_history::run::recorded::fleet_of;
use windlass_runner::approval::GatesAhead;
use windlass_runner::{Failure, FailureClass, user_request};
use windlass_workflows::has_rechecks;

use super::LiveView;
use crate::live::feed::RequestSink;
use crate::live::prompt::GateReply;

/// No question is asked during a check, so a cluster that hangs must not hold them up for long.
const CHECK_LIMIT: Duration = Duration::from_secs(120);

/// The run's reaction to a check or an answer comes within this time. A later one only displaces
/// the next question.
const REACTION: Duration = Duration::from_millis(300);

/// A person who was about to answer a question needs this long to notice that it has gone.
const TIME_TO_NOTICE: Duration = Duration::from_secs(3);

/// A run that has come to wait for a window asks about its findings within this time, unless a person
/// has rejected them.
const TIME_TO_ASK: Duration = Duration::from_secs(10);

type Check<'a> = LocalBoxFuture<'a, (RunId, Result<Action, Failure>)>;

#[derive(Default)]
pub(super) struct Sitting<'a> {
    /// The runs whose next window is not settled yet.
    runs: Vec<RunId>,
    /// The first is under way.
    checks: Vec<Check<'a>>,
    quiet_until: Option<Instant>,
    /// Until when the question about each run's findings is expected.
    findings_due: BTreeMap<RunId, Instant>,
    /// What the last check has printed, which the next question need not repeat.
    pub(super) findings_shown: Vec<String>,
    /// The harm that the open question has among its facts.
    pub(super) harm_shown: Vec<String>,
    /// The planned gate whose question is on the screen.
    pub(super) asking: Option<QuestionAhead>,
    answered: BTreeSet<(RunId, String)>,
    /// The runs that will stop at a gate because of a no, and so need no later one.
    declined: BTreeSet<RunId>,
    /// The end of the login, as each run's outlook has named it.
    logins: BTreeMap<RunId, Option<Timestamp>>,
}

#[derive(Clone)]
pub(super) struct QuestionAhead {
    run: RunId,
    gate: PlannedGate,
    /// False if only a fast night gets that far.
    is_likely: bool,
    is_window_open: bool,
}

impl Sitting<'_> {
    pub(super) fn is_busy(&self) -> bool {
        !self.checks.is_empty() || self.quiet_until.is_some_and(|until| Instant::now() < until)
    }

    /// Waits indefinitely while no check is under way.
    pub(super) async fn next_check(&mut self) -> (RunId, Result<Action, Failure>) {
        let Some(check) = self.checks.first_mut() else {
            return pending().await;
        };
        let checked = check.await;
        drop(self.checks.remove(0));
        checked
    }

    /// Takes back the question in advance, if there is one.
    pub(super) fn displace_question(&mut self) -> bool {
        let was_asking = self.asking.take().is_some();
        if was_asking {
            self.let_person_notice();
        }
        was_asking
    }

    /// Call this when a question goes without the person's answer. No other follows for a moment, so
    /// that a yes that was meant for it answers nothing.
    pub(super) fn let_person_notice(&mut self) {
        self.quiet_until = Some(Instant::now() + TIME_TO_NOTICE);
    }

    /// Whether a run with findings may still ask about them. No gate is offered meanwhile.
    fn expects_question(&mut self, run: RunId) -> bool {
        let now = Instant::now();
        now < *self.findings_due.entry(run).or_insert(now + TIME_TO_ASK)
    }

    fn await_reaction(&mut self) {
        self.quiet_until = Some(Instant::now() + REACTION);
    }
}

impl LiveView<'_> {
    /// For the runs that this process drives. Nothing is asked without a terminal.
    #[must_use]
    pub(crate) fn with_sitting(mut self, runs: &[RunId]) -> Self {
        if self.ui.asks {
            self.sitting.runs = runs.to_vec();
        }
        self
    }

    /// Call this once the histories are read. A fleet's gates are approved through the fleet.
    pub(super) fn begin_sitting(&mut self) {
        let is_own = |board: &RunModel| {
            let state = &board.view.state;
            RunKind::of(state) == RunKind::Cluster
                && fleet_of(&board.view.by).is_none()
                && !state.is_suspended()
                && !state.cancelling
        };
        let boards = &self.boards;
        let runs = &mut self.sitting.runs;
        runs.retain(|run| boards.get(run).is_some_and(is_own));
        for run in runs.clone() {
            let board = &self.boards[&run];
            if has_rechecks(&board.view.state.workflow) && recheck::is_before_step(board) {
                self.check(run);
            }
        }
    }

    pub(super) fn check(&mut self, run: RunId) {
        let Some(runner) = self.runner else {
            return;
        };
        self.say(&format!("Checking the cluster for run {run:#}…"));
        self.sitting.checks.push(Box::pin(async move {
            let checked = tokio::time::timeout(CHECK_LIMIT, runner.check_again(run)).await;
            let late = |_| {
                let message = "the cluster has not answered in time";
                Err(Failure::new(FailureClass::Unavailable, message, "windlass preflight"))
            };
            (run, checked.unwrap_or_else(late))
        }));
    }

    /// Tells the run the result, and prints it. A check that has failed only warns.
    pub(super) async fn checked(
        &mut self,
        run: RunId,
        result: Result<Action, Failure>,
        sink: &RequestSink,
    ) -> Result<(), Failure> {
        let signal = match result {
            Ok(signal) => signal,
            Err(failure) if failure.kind == FailureClass::Usage => {
                self.say(&format!("Nothing to check: {}.", failure.message));
                return Ok(());
            }
            Err(failure) => {
                self.say(&format!("warning: the check has failed: {}", failure.with_next()));
                return Ok(());
            }
        };
        self.submit(user_request(run, None, signal), sink).await?;
        self.sitting.await_reaction();
        let Some(board) = self.boards.get(&run) else {
            return Ok(());
        };
        let findings = recheck::cause_and_cure(board);
        let mut lines: Vec<String> = findings.iter().map(|it| board.hints.complete(it)).collect();
        if let Some(report) = board.last_recheck() {
            if findings.is_empty() {
                lines.push(format!("The preflight {}.", recheck::verdict(report)));
            }
            lines.extend(recheck::not_checked(report));
            let cordoned = report.found.cordoned.iter();
            lines.extend(
                cordoned
                    .map(|node| format!("warning: node {node} is cordoned, and is not updated")),
            );
        }
        self.sitting.findings_shown = findings;
        for line in lines {
            self.say(&line);
        }
        Ok(())
    }

    /// Offers the next gate in advance, or ends a run's sitting. Call it while no open gate is asked.
    pub(super) fn continue_sitting(&mut self) {
        if let Some(QuestionAhead { run, gate, .. }) = &self.sitting.asking {
            if self.undecided(*run, &gate.name).is_some() {
                return;
            }
            self.withdraw();
            self.sitting.let_person_notice();
            return self.say("That gate has been answered elsewhere, or passed.");
        }
        let now = self.clock.now();
        self.report_new_logins(now);
        for run in self.sitting.runs.clone() {
            let Some(board) = self.boards.get(&run) else {
                continue;
            };
            let Some(tonight) = Tonight::of(board, now) else {
                continue;
            };
            if recheck::has_acceptable_findings(board) && self.sitting.expects_question(run) {
                continue;
            }
            if let Some(question) = self.next_question(run, &tonight) {
                self.sitting.asking = Some(question);
                return self.show_question_in_advance();
            }
            let mut lines = vec![String::new()];
            lines.extend(tonight.outlook());
            lines.push(tonight.login());
            lines.push("Keep this command running, and this machine awake.".to_owned());
            self.sitting.logins.insert(run, board.login_end);
            self.sitting.runs.retain(|other| *other != run);
            for line in lines {
                self.say(&line);
            }
        }
    }

    fn next_question(&self, run: RunId, tonight: &Tonight<'_>) -> Option<QuestionAhead> {
        if self.sitting.declined.contains(&run) {
            return None;
        }
        let mut gates = tonight.gates();
        gates.retain(|it| !self.sitting.answered.contains(&(run, it.name.to_owned())));
        gates.into_iter().find_map(|it| {
            Some(QuestionAhead {
                run,
                gate: self.undecided(run, it.name)?,
                is_likely: it.is_likely,
                is_window_open: tonight.has_begun(),
            })
        })
    }

    /// A person who has logged in again wants to see that it has worked.
    fn report_new_logins(&mut self, now: Timestamp) {
        let mut lines = Vec::new();
        for (run, said) in &mut self.sitting.logins {
            if let Some(board) = self.boards.get(run).filter(|it| it.login_end != *said) {
                *said = board.login_end;
                lines.extend(Tonight::of(board, now).map(|it| it.login()));
            }
        }
        for line in lines {
            self.say(&line);
        }
    }

    fn undecided(&self, run: RunId, name: &str) -> Option<PlannedGate> {
        let board = self.boards.get(&run)?;
        let ahead = GatesAhead::of(&board.view, &board.planned);
        ahead.approvable(name).ok().cloned()
    }

    pub(super) fn show_question_in_advance(&mut self) {
        let Some(QuestionAhead { run, gate, is_likely, is_window_open }) =
            self.sitting.asking.clone()
        else {
            return;
        };
        let name = gate.name;
        self.say("");
        let which = if is_window_open { "this" } else { "its next" };
        self.say(&if is_likely {
            format!("In {which} window, run {run:#} needs gate {name}.")
        } else {
            format!("If its steps are fast, run {run:#} needs gate {name} in {which} window.")
        });
        self.say(if gate.allows.is_empty() {
            "By the plan, that allows no change before the next gate."
        } else {
            "By the plan, that allows these changes:"
        });
        for step in gate.allows {
            self.say(&format!("  {step}"));
        }
        self.say(
            "The gate's own text does not exist yet. It still asks if the run finds something new.",
        );
        self.prompt.confirm(self.ui, "Approve it now? Otherwise it asks when it opens. [y/N]");
    }

    /// Only a yes is sent. Anything else leaves the gate to ask when it opens.
    pub(super) async fn answered_in_advance(
        &mut self,
        question: QuestionAhead,
        reply: GateReply,
        sink: &RequestSink,
    ) -> Result<(), Failure> {
        let (run, gate) = (question.run, question.gate.name);
        self.withdraw();
        if let GateReply::Approve(reason) = reply {
            let plan = self.journal.as_ref().and_then(|it| it.approved_digest(run));
            let request = user_request(run, reason, Action::approve_ahead(&gate, plan));
            let is_admitted = self.submit(request, sink).await?;
            let board = self.boards.get(&run);
            if board.is_some_and(|it| it.view.state.approved.contains(&gate)) {
                self.say(&format!("Gate {gate} is approved in advance."));
            } else if is_admitted {
                self.say(&format!("Nothing was approved: the run has moved on to gate {gate}."));
            }
            self.sitting.await_reaction();
        } else {
            self.sitting.declined.insert(run);
        }
        self.sitting.answered.insert((run, gate));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_question_about_findings_is_awaited_only_once() {
        let (mut sitting, run) = (Sitting::default(), RunId::from_bytes([1; 16]));
        assert!(sitting.expects_question(run));
        sitting.findings_due.insert(run, Instant::now());
        assert!(!sitting.expects_question(run));
    }

    #[test]
    fn no_question_follows_a_displaced_one_at_once() {
        let mut sitting = Sitting::default();
        assert!(!sitting.displace_question() && !sitting.is_busy());
        sitting.asking = Some(QuestionAhead {
            run: RunId::from_bytes([1; 16]),
            gate: PlannedGate { name: "go".to_owned(), expected_at: None, allows: Vec::new() },
            is_likely: true,
            is_window_open: false,
        });
        let shown_until = Instant::now();
        assert!(sitting.displace_question() && sitting.asking.is_none());
        assert!(sitting.quiet_until >= Some(shown_until + TIME_TO_NOTICE));
    }
}
