//! A worker that stops before it answers may have recorded the request.

use std::path::Path;

use windlass_engine::control::{Action, Request};
use windlass_engine::journal::JournalReader;
use windlass_engine::{Event, RunId};

use crate::failure::{Failure, FailureClass};

/// Fails if sending the request again could record it twice.
pub(crate) fn check_repeatable(dir: &Path, request: &Request) -> Result<(), Failure> {
    for record in JournalReader::open(dir)?.records_of(request.run) {
        if would_repeat(&request.what, &record?.event) {
            return Err(unknown_outcome(request.run));
        }
    }
    Ok(())
}

pub(crate) fn unknown_outcome(run: RunId) -> Failure {
    Failure::new(
        FailureClass::Unavailable,
        format!("the runner stopped before it answered a request for run {run:#}"),
        format!("`windlass history {run:#}` shows whether it was recorded"),
    )
}

/// Requests have no id, so the event of an earlier, similar one counts too.
fn would_repeat(action: &Action, event: &Event) -> bool {
    match action {
        // A run refuses the second of these, and a stop must not be lost.
        Action::Start { .. } | Action::Cancel | Action::Pause | Action::Reject { .. } => false,
        Action::Approve { gate: sent, .. } => {
            matches!(event, Event::GateApproved { gate, .. } if gate == sent)
        }
        Action::Signal { signal: sent, .. } => {
            matches!(event, Event::SignalReceived { signal, .. } if signal == sent)
        }
        Action::Note { text: sent } => {
            matches!(event, Event::NoteAdded { text, .. } if text == sent)
        }
        Action::Unpark => matches!(event, Event::RunUnparked { .. }),
        Action::Unpause => matches!(event, Event::RunUnpaused { .. }),
        Action::Retry { .. } => matches!(event, Event::RetryRequested { .. }),
        Action::Skip { .. } => matches!(event, Event::StepSkipped { .. }),
        Action::MarkDone { .. } => matches!(event, Event::StepMarkedDone { .. }),
        Action::SetTimeout { .. } => matches!(event, Event::TimeoutChanged { .. }),
    }
}
