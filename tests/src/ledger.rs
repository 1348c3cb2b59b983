//! Writes the judge's ledger for tests.

#[path = "../../cli/rehearsal/src/sim/transcript.rs"]
mod transcript;

use serde_json::Value;
use windlass_engine::control::{Action, WithdrawnApproval};
use windlass_engine::{Event, Json, Record};
use windlass_judge::{Ledger, Start, Word};
use windlass_workflows::WINDOW_SIGNAL;

pub use transcript::note_shown;

/// The start of a run with this input.
pub fn start_of(workflow: &str, input: &Value) -> Start {
    start_with_hours(workflow, &Json::of(input).expect("it is JSON"))
}

fn start_with_hours(workflow: &str, input: &Json) -> Start {
    Start {
        hours: transcript::hours_of(workflow, input).expect("the judge can read the calendar"),
        ..transcript::start_of(workflow, input)
    }
}

/// What a person says with this request.
pub fn words_of(action: &Action) -> Vec<Word> {
    if let Some(withdrawn) = WithdrawnApproval::in_action(action) {
        return vec![Word::Withdraw(withdrawn.gate)];
    }
    match action {
        Action::Start { workflow, input, approvals, .. } => {
            let start = Word::Start(start_with_hours(workflow, input));
            let approvals = approvals.iter().cloned().map(Word::Approve);
            std::iter::once(start).chain(approvals).collect()
        }
        Action::Approve { gate, .. } => vec![Word::Approve(gate.clone())],
        Action::Reject { gate } => vec![Word::Reject(gate.clone())],
        Action::Cancel => vec![Word::Cancel],
        Action::Pause => vec![Word::Pause],
        Action::Unpause => vec![Word::Unpause],
        Action::Signal { signal, .. } if signal == WINDOW_SIGNAL => vec![Word::Override],
        Action::Signal { .. }
        | Action::Unpark
        | Action::Retry { .. }
        | Action::Skip { .. }
        | Action::MarkDone { .. }
        | Action::SetTimeout { .. }
        | Action::Note { .. } => Vec::new(),
    }
}

/// Takes even the person's words from the histories of a cluster's runs, oldest first. It is for
/// tests whose requests other processes send.
pub fn ledger_of<'a>(histories: impl IntoIterator<Item = &'a Vec<Record>>) -> Ledger {
    let mut ledger = Ledger::default();
    for history in histories {
        for record in history {
            let at = record.at.to_datetime();
            if let Event::RunStarted { workflow, input, by, .. } = &record.event {
                ledger.say(at, by, Word::Start(start_with_hours(workflow, input)));
            } else if let Some((who, word)) = transcript::word_in(&record.event) {
                ledger.say(at, who, word);
            }
        }
        note_shown(&mut ledger, history);
    }
    ledger
}
