//! Gate prompts in the live view.

use windlass_engine::control::{Action, Request};
use windlass_engine::view::GateView;
use windlass_history::local_time;
use windlass_history::report::aftermath::{Aftermath, Stop};
use windlass_history::report::printable::quoted;
use windlass_history::report::wrap::wrap;
use windlass_history::report::{gate_facts, recheck};
use windlass_history::run::model::RunModel;
use windlass_history::run::recorded::{is_about_findings, rejection_ends_run};
use windlass_runner::{Failure, needs_identity, user_request};

use super::{LiveView, Rejection};
use crate::live::feed::{RequestSink, deliver};
use crate::live::prompt::GateReply;

/// Maximum width of permanent output.
const WIDEST: usize = 100;

/// Shown after an invalid answer.
const UNCLEAR: &str = "please answer y, n or l";

impl LiveView<'_> {
    /// Prompts for the first open gate, and withdraws a prompt that was answered elsewhere.
    pub(super) fn ask_if_needed(&mut self) {
        if let Some((run, shown)) = self.prompt.question() {
            // A gate that has opened again under its name is another question.
            let is_open = |board: &RunModel| board.view.open_gates().any(|open| open == shown);
            if let Some(board) = self.boards.get(run).filter(|it| is_open(it)) {
                // The log waits for the answer, so new harm would show only after a yes.
                let shown = &self.sitting.harm_shown;
                if gate_facts::harm_lines(board).iter().any(|it| !shown.contains(it)) {
                    self.show_question();
                }
                return;
            }
            let is_answered = self.boards.get(run).is_none_or(|board| {
                let mut gates = board.view.gates.iter();
                gates.any(|it| it.name == shown.name && it.decision.is_some())
            });
            let has_closed = !is_answered && !rejection_ends_run(&shown.name);
            self.withdraw();
            self.sitting.let_person_notice();
            self.ui.page(if has_closed {
                "\nthe question has closed by itself"
            } else {
                "\nanswered elsewhere"
            });
        }
        if !self.ui.asks || self.sitting.is_busy() {
            return;
        }
        let gates = self.boards.iter().flat_map(|(run, board)| {
            let is_due = |gate: &&GateView| {
                !is_about_findings(&gate.name) || !recheck::is_question_in_doubt(board)
            };
            let due = board.view.open_gates().filter(is_due);
            due.map(move |gate| (*run, gate))
        });
        let first = gates.map(|(run, gate)| (run, gate.clone())).next();
        if let Some((run, gate)) = first {
            if self.sitting.displace_question() {
                self.withdraw();
                return self.say("Don't answer that yet: the run has another question first.");
            }
            if let Some(screen) = &mut self.screen {
                screen.clear();
            }
            self.drawn_at = None;
            self.prompt.turn_to(run, gate);
            self.show_question();
        } else {
            self.continue_sitting();
        }
    }

    /// Prints the open question: what the gate is about, and the answers.
    pub(super) fn show_question(&mut self) {
        let findings_shown = std::mem::take(&mut self.sitting.findings_shown);
        let Some((run, gate)) = self.prompt.question() else {
            return;
        };
        let Some(board) = self.boards.get(run) else {
            return;
        };
        self.sitting.harm_shown = gate_facts::harm_lines(board);
        self.ui.notice("");
        let subject = windlass_history::report::list::subject(&board.view.state);
        if is_about_findings(&gate.name) {
            let findings = recheck::cause_and_cure(board);
            if findings != findings_shown {
                for line in &findings {
                    self.info_wrapped(&board.hints.complete(line));
                }
            }
            self.info_wrapped(&format!("If you can't fix it, {subject} {run:#} can go on anyway:"));
        } else {
            let name = &gate.name;
            self.info_wrapped(&format!("{subject} {run:#} waits for your approval: gate {name}"));
        }
        for line in &quoted(&local_time::local_times(&board.hints.complete(&gate.text))) {
            self.info_wrapped(line);
        }
        for line in &gate_facts::lines(board, gate, self.clock.now(), self.width()) {
            self.ui.notice(line);
        }
        self.prompt();
    }

    fn prompt(&mut self) {
        let Some((run, gate)) = self.prompt.question() else {
            return;
        };
        if is_about_findings(&gate.name) {
            self.info_wrapped(
                "[c]heck again, or accept it: [y]es, [n]o (wait for the fix), [l]ater (exit; resume \
                 asks again). Add a reason if you like: \"y known fault\"",
            );
        } else if self.rejecting.is_none() {
            let effect =
                if rejection_ends_run(&gate.name) { "ends the run" } else { "the run stays open" };
            self.info_wrapped(&format!(
                "Approve? [y]es, [n]o ({effect}), [l]ater (exit; resume asks again). Add a reason \
                 if you like: \"y graphs look fine\""
            ));
        } else {
            let hints = self.boards.get(run).map(|board| board.hints.clone());
            self.info_wrapped(&hints.unwrap_or_default().complete(&format!(
                "This ends the run permanently: the remaining steps are not run, and pools whose \
                 nodes still have to reboot stay paused. `windlass explain {run:#}` then says \
                 how to continue. To decide later, answer l."
            )));
            let board = self.boards.get(run);
            let aftermath = board.map(|board| Aftermath::of(board, Stop::End));
            for warning in aftermath.unwrap_or_default().warnings {
                self.info_wrapped(&format!("warning: {warning}"));
            }
            self.info_wrapped(
                "End the run? [y]es, [n]o (back to the question), [l]ater (exit; resume asks \
                 again)",
            );
        }
        self.prompt.prompt(self.ui, letters(&gate.name));
    }

    /// Prints a permanent, word-wrapped line above the frame.
    pub(super) fn say(&mut self, text: &str) {
        if let Some(screen) = &mut self.screen {
            screen.clear();
        }
        self.drawn_at = None;
        if text.is_empty() {
            self.ui.notice("");
        } else {
            self.info_wrapped(text);
        }
    }

    /// Prints permanent, word-wrapped text.
    fn info_wrapped(&self, text: &str) {
        for line in &wrap(text, self.width(), 0) {
            self.ui.notice(line);
        }
    }

    fn width(&self) -> usize {
        let screen = self.screen.as_ref();
        screen.map_or(usize::MAX, |screen| screen.columns().min(WIDEST))
    }

    pub(super) fn withdraw(&mut self) {
        self.prompt.withdraw();
        self.rejecting = None;
        self.sitting.asking = None;
    }

    /// Forwards an answer; `true` if the user defers the decision.
    pub(super) async fn answered(
        &mut self,
        reply: GateReply,
        sink: &RequestSink,
    ) -> Result<bool, Failure> {
        if let Some(question) = self.sitting.asking.take() {
            self.answered_in_advance(question, reply, sink).await?;
            return Ok(false);
        }
        let Some((run, shown)) = self.prompt.question().cloned() else {
            return Ok(false);
        };
        let gate = shown.name.clone();
        let (what, reason) = match (reply, self.rejecting.take()) {
            (GateReply::Approve(more), Some(Rejection(reason))) => {
                (Action::Reject { gate }, reason.or(more))
            }
            (GateReply::Approve(reason), None) => (
                Action::Approve { seen: Some(shown.digest()), gate, in_advance: false, plan: None },
                reason,
            ),
            (GateReply::Later, _) => {
                self.withdraw();
                return Ok(true);
            }
            (GateReply::Reject(reason), None) if !rejection_ends_run(&gate) => {
                (Action::Reject { gate }, reason)
            }
            (GateReply::Reject(reason), None) => {
                self.rejecting = Some(Rejection(reason));
                self.prompt();
                return Ok(false);
            }
            // Declining to end the run returns to the gate prompt.
            (GateReply::Reject(_), Some(_)) => {
                self.prompt();
                return Ok(false);
            }
            (GateReply::Check, _) if is_about_findings(&gate) => {
                self.withdraw();
                self.check(run);
                return Ok(false);
            }
            (GateReply::Check | GateReply::Unclear, pending) => {
                self.rejecting = pending;
                self.ui.notice(UNCLEAR);
                self.prompt.prompt(self.ui, letters(&gate));
                return Ok(false);
            }
        };
        self.withdraw();
        let is_admitted = self.submit(user_request(run, reason, what), sink).await?;
        Ok(!is_admitted)
    }

    /// Sends a request to its run. False if the rules about approvals hold it back, which it prints.
    pub(super) async fn submit(
        &mut self,
        mut request: Request,
        sink: &RequestSink,
    ) -> Result<bool, Failure> {
        let run = request.run;
        if let Some(runner) = self.runner {
            match runner.admit(request).await {
                Ok(admitted) => request = admitted,
                Err(refusal) => {
                    self.say(&format!("{refusal}; {}", refusal.next));
                    return Ok(false);
                }
            }
        }
        let by = request.by.clone();
        let is_decision = needs_identity(&request.what);
        let is_recorded = deliver(sink, request).await?;
        // A remote sink has done so already.
        if let (Some(runner), RequestSink::Local(_) | RequestSink::Shared(_)) = (self.runner, sink)
            && is_decision
            && is_recorded
        {
            runner.record_identity(run, &by, 1).await;
        }
        // The event has not arrived yet; without this the prompt would repeat.
        self.catch_up();
        Ok(true)
    }
}

fn letters(gate: &str) -> &'static str {
    if is_about_findings(gate) { "c/y/n/l: " } else { "y/n/l: " }
}
