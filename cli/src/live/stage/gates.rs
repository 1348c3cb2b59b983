//! Asking a person at gates, beside what is drawn or printed.

use windlass_engine::control::What;
use windlass_engine::view::GateView;
use windlass_runner::{Failure, user_request};

use super::{Rejection, Stage};
use crate::live::asker::Said;
use crate::live::board::Board;
use crate::live::feed::{Teller, deliver};
use crate::output::printable::quoted;
use crate::render::wrap::wrap;

/// Text that stays is no wider, however wide the window is.
const WIDEST: usize = 100;

/// What a person is asked at a gate.
const QUESTION: &str =
    "Approve? [y]es, [n]o (ends the run), [l]ater (exit; resume asks again). Add a reason if you like: \"y graphs look fine\"";

/// What a person is told who answered something else.
const UNCLEAR: &str = "please answer y, n or l";

impl Stage<'_> {
    /// Puts a question for the first gate that is open, and takes back one that somebody else has answered.
    pub(super) fn ask_if_needed(&mut self) {
        let open = |board: &Board, gate: &str| board.view.open_gates().any(|open| open.name == gate);
        if let Some((run, gate)) = self.asker.question().cloned() {
            if self.boards.get(&run).is_some_and(|board| open(board, &gate)) {
                return;
            }
            self.withdraw();
            self.ui.page("\nanswered elsewhere");
        }
        if !self.ui.asks {
            return;
        }
        let gates = self.boards.iter().flat_map(|(run, board)| board.view.open_gates().map(move |gate| (*run, gate)));
        let first = gates.map(|(run, gate)| (run, gate.name.clone())).next();
        if let Some((run, gate)) = first {
            if let Some(screen) = &mut self.screen {
                screen.clear();
            }
            self.drawn_at = None;
            self.asker.ask(run, &gate);
            self.put_question();
        }
    }

    /// Prints the open question: what the gate is about, and the answers.
    pub(super) fn put_question(&self) {
        let Some((run, gate)) = self.asker.question() else { return };
        let Some(board) = self.boards.get(run) else { return };
        let text = board.view.open_gates().find(|open| open.name == *gate).map(|open| open.text.as_str()).unwrap_or_default();
        self.ui.insist("");
        self.talk_wrapped(&format!("{} {run:#} waits for your approval: gate {gate}", board.view.state.workflow));
        for line in &quoted(text) {
            self.talk_wrapped(line);
        }
        self.prompt();
    }

    fn prompt(&self) {
        let Some((run, _)) = self.asker.question() else { return };
        if self.rejecting.is_none() {
            self.talk_wrapped(QUESTION);
        } else {
            self.talk_wrapped(&format!(
                "This ends the run permanently: the remaining steps are not run, and pools whose nodes still have to reboot stay \
                     paused. `windlass explain {run:#}` then says how to continue. To decide later, answer l."
            ));
            self.talk_wrapped("End the run? [y]es, [n]o (back to the question), [l]ater (exit; resume asks again)");
        }
        self.ui.prompt("y/n/l: ");
    }

    /// Prints a text that stays, broken between words.
    fn talk_wrapped(&self, text: &str) {
        let width = self.screen.as_ref().map_or(usize::MAX, |screen| screen.columns().min(WIDEST));
        for line in &wrap(text, width, 0) {
            self.ui.insist(line);
        }
    }

    pub(super) fn withdraw(&mut self) {
        self.asker.withdraw();
        self.rejecting = None;
    }

    /// Passes an answer on; `true` if the person wants to decide later.
    pub(super) async fn answered(&mut self, said: Said, teller: &Teller) -> Result<bool, Failure> {
        let Some((run, gate)) = self.asker.question().cloned() else { return Ok(false) };
        let (what, reason) = match (said, self.rejecting.take()) {
            (Said::Approve(more), Some(Rejection(reason))) => (What::Reject { gate }, reason.or(more)),
            (Said::Approve(reason), None) => {
                let seen = self.boards.get(&run).and_then(|board| board.view.open_gates().find(|open| open.name == gate));
                (What::Approve { seen: seen.map(GateView::digest), gate, in_advance: false, plan: None }, reason)
            }
            (Said::Later, _) => {
                self.withdraw();
                return Ok(true);
            }
            (Said::Reject(reason), None) => {
                self.rejecting = Some(Rejection(reason));
                self.prompt();
                self.asker.ask(run, &gate);
                return Ok(false);
            }
            // No to the end of the run leads back to the gate.
            (Said::Reject(_), Some(_)) => {
                self.prompt();
                self.asker.ask(run, &gate);
                return Ok(false);
            }
            (Said::Unclear, pending) => {
                self.rejecting = pending;
                self.ui.insist(UNCLEAR);
                self.ui.prompt("y/n/l: ");
                self.asker.ask(run, &gate);
                return Ok(false);
            }
        };
        self.withdraw();
        deliver(teller, user_request(run, reason, what)).await?;
        // The event is on its way; without this the question would be put again.
        self.catch_up();
        Ok(false)
    }
}
