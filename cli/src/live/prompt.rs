//! Prompts at a gate without blocking the run.

use windlass_engine::RunId;
use windlass_engine::view::GateView;

use crate::output::question::OpenQuestion;
use crate::output::ui::Ui;

#[derive(Default)]
pub(crate) struct GatePrompt {
    reading: Option<OpenQuestion>,
    question: Option<(RunId, GateView)>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum GateReply {
    /// With an optional reason.
    Approve(Option<String>),
    /// With an optional reason.
    Reject(Option<String>),
    /// Nothing is decided now.
    Later,
    /// Repeat the preflight.
    Check,
    Unclear,
}

impl GatePrompt {
    /// The gate being prompted for, as it was shown.
    pub(crate) fn question(&self) -> Option<&(RunId, GateView)> {
        self.question.as_ref()
    }

    /// No answer is read until [`Self::prompt`].
    pub(crate) fn turn_to(&mut self, run: RunId, gate: GateView) {
        self.question = Some((run, gate));
        self.reading = None;
    }

    /// Call it once the question is on the screen.
    pub(crate) fn prompt(&mut self, ui: &Ui, letters: &'static str) {
        // An earlier reader must not take the new answer.
        self.reading = None;
        self.reading = Some(ui.prompt(letters));
    }

    /// Asks a question that is no open gate.
    pub(crate) fn confirm(&mut self, ui: &Ui, question: &str) {
        self.prompt(ui, "");
        ui.notice(question);
    }

    /// The question is moot, or answered.
    pub(crate) fn withdraw(&mut self) {
        *self = Self::default();
    }

    /// The next answer; waits indefinitely while no question is open.
    pub(crate) async fn answer(&mut self, ui: &Ui) -> GateReply {
        let Some(reading) = &mut self.reading else {
            return std::future::pending().await;
        };
        let line = ui.answer_to(reading).await;
        self.reading = None;
        // A closed terminal is not a decision.
        line.map_or(GateReply::Later, |line| understand(&line))
    }
}

/// Parses `y`, `n`, `l` or `c`, with an optional reason.
fn understand(line: &str) -> GateReply {
    let (word, reason) = line.trim().split_once(char::is_whitespace).unwrap_or((line.trim(), ""));
    let reason = Some(reason.trim()).filter(|reason| !reason.is_empty()).map(str::to_owned);
    match word.to_ascii_lowercase().as_str() {
        "y" | "yes" => GateReply::Approve(reason),
        "n" | "no" => GateReply::Reject(reason),
        "l" | "later" | "q" => GateReply::Later,
        "c" | "check" => GateReply::Check,
        _ => GateReply::Unclear,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_a_letter_and_an_optional_reason() {
        let check =
            |line: &str, expect: GateReply| assert_eq!(understand(line), expect, "{line:?}");
        check("y\n", GateReply::Approve(None));
        check(
            "Yes  checked the graphs \n",
            GateReply::Approve(Some("checked the graphs".to_owned())),
        );
        check("n too late tonight", GateReply::Reject(Some("too late tonight".to_owned())));
        check("l", GateReply::Later);
        check("c", GateReply::Check);
        check("\n", GateReply::Unclear);
        check("maybe", GateReply::Unclear);
    }
}
