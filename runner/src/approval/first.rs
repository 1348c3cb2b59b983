//! Turns an approval that is not enough by itself into the request that records it.

use windlass_engine::control::{Action, Refusal, text_digest};
use windlass_engine::{Json, OpenCommand, OpenRun};
use windlass_history::run::first_approval::{ApprovalSubject, FirstApproval, SIGNAL};

use crate::failure::{Failure, FailureClass};

/// Adds what a command's request says. No worker sees that request, so a gate's text is
/// compared here.
pub(super) fn for_action(
    mut first: FirstApproval,
    run: &OpenRun,
    action: &Action,
    reason: Option<String>,
) -> Result<FirstApproval, Failure> {
    first.reason = reason;
    if let Action::Approve { seen: Some(seen), .. } = action
        && let ApprovalSubject::Gate { step, .. } = &first.subject
        && let Some(OpenCommand::Gate { gate, text, .. }) = run.open.get(step)
    {
        let asked = text_digest(text);
        if *seen != asked {
            let refusal =
                Refusal::OtherText { run: run.run, gate: gate.clone(), seen: seen.clone(), asked };
            return Err(refusal.into());
        }
        first.seen = Some(asked);
    }
    Ok(first)
}

pub fn first_approval_action(first: &FirstApproval) -> Result<Action, Failure> {
    let payload = Json::of(first).map_err(|error| {
        let message = format!("the approval can't be recorded: {error}");
        Failure::new(FailureClass::Failed, message, "retry")
    })?;
    Ok(Action::Signal { signal: SIGNAL.to_owned(), payload })
}
