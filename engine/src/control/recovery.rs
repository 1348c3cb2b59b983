//! The pause of a run whose journal has gone back in time. Such a run may have gone on, so neither
//! its next steps nor its reverts are safe, and only a [`Recovery`] ends the pause.

use serde::{Deserialize, Serialize};

use crate::control::{Action, Refusal, Request};
use crate::event::Event;
use crate::state::OpenRun;

/// The requester of that pause. It replaces any other pause. Send it only to a run without a
/// worker.
pub const RESTORE_CHECK: &str = "windlass restore check";

/// The signal whose payload is a [`Recovery`].
pub const RECOVERY_SIGNAL: &str = "engine/recovery";

/// What a person has decided about a run that [awaits recovery](OpenRun::awaits_recovery).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Recovery {
    /// It goes on.
    Continue,
    /// It gets the pause back that it had before.
    Pause {
        /// Who had paused it.
        by: String,
        /// Why.
        reason: String,
    },
    /// It ends as cancelled, with this error and without its workflow.
    End(String),
}

impl OpenRun {
    /// Whether it is paused because its journal was restored from a backup.
    pub fn awaits_recovery(&self) -> bool {
        self.paused.as_ref().is_some_and(|pause| pause.by == RESTORE_CHECK)
    }
}

/// `None` if the request is decided like any other.
pub(super) fn decide(state: &OpenRun, request: &Request) -> Option<Result<Event, Refusal>> {
    let run = request.run;
    let by = request.by.clone();
    let reason = request.reason.clone();
    match (&request.what, state.awaits_recovery()) {
        (Action::Pause, false) if by == RESTORE_CHECK => {
            Some(Ok(Event::RunPaused { by, reason: reason.unwrap_or_default() }))
        }
        (Action::Unpause | Action::Cancel, true) => {
            Some(Err(Refusal::AlreadyPaused { run, by: RESTORE_CHECK.to_owned() }))
        }
        (Action::Signal { signal, payload }, is_held) if signal == RECOVERY_SIGNAL => {
            Some(match payload.to().ok().filter(|_| is_held) {
                Some(Recovery::Continue) => Ok(Event::RunUnpaused { by, reason }),
                Some(Recovery::Pause { by, reason }) => Ok(Event::RunPaused { by, reason }),
                Some(Recovery::End(error)) => Ok(Event::RunCancelled { error }),
                None => Err(Refusal::NotPaused { run }),
            })
        }
        _ => None,
    }
}
