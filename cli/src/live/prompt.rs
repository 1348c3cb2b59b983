//! Prompts at a gate without blocking the run.

use tokio::task::JoinHandle;
use windlass_engine::RunId;
use windlass_input::read_answer;

/// Reads answers from the terminal off the event loop. A paused clock does not advance during a
/// prompt.
#[derive(Default)]
pub(crate) struct GatePrompt {
    /// A pending read. It can't be cancelled, so the next prompt reuses it.
    reading: Option<JoinHandle<Option<String>>>,
    question: Option<(RunId, String)>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum GateReply {
    /// With an optional reason.
    Approve(Option<String>),
    /// With an optional reason.
    Reject(Option<String>),
    /// Nothing is decided now.
    Later,
    Unclear,
}

impl GatePrompt {
    /// The gate being prompted for.
    pub(crate) fn question(&self) -> Option<&(RunId, String)> {
        self.question.as_ref()
    }

    pub(crate) fn ask(&mut self, run: RunId, gate: &str) {
        self.question = Some((run, gate.to_owned()));
        self.reading
            .get_or_insert_with(|| tokio::task::spawn_blocking(read_answer));
    }

    /// The question is moot, or answered.
    pub(crate) fn withdraw(&mut self) {
        self.question = None;
    }

    /// The next answer; waits indefinitely while no question is open.
    pub(crate) async fn answer(&mut self) -> GateReply {
        let (Some(reading), true) = (&mut self.reading, self.question.is_some()) else {
            return std::future::pending().await;
        };
        let line = reading.await.ok().flatten();
        self.reading = None;
        // A closed terminal is not a decision.
        line.map_or(GateReply::Later, |line| understand(&line))
    }
}

/// Parses `y`, `n` or `l`, with an optional reason.
fn understand(line: &str) -> GateReply {
    let (word, reason) = line
        .trim()
        .split_once(char::is_whitespace)
        .unwrap_or((line.trim(), ""));
    let reason = Some(reason.trim())
        .filter(|reason| !reason.is_empty())
        .map(str::to_owned);
    match word.to_ascii_lowercase().as_str() {
        "y" | "yes" => GateReply::Approve(reason),
        "n" | "no" => GateReply::Reject(reason),
        "l" | "later" | "q" => GateReply::Later,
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
        check(
            "n too late tonight",
            GateReply::Reject(Some("too late tonight".to_owned())),
        );
        check("l", GateReply::Later);
        check("\n", GateReply::Unclear);
        check("maybe", GateReply::Unclear);
    }
}
