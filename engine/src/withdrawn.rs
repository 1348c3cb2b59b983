//! Takes back an approval before it is used.

use serde::{Deserialize, Serialize};

use crate::event::Event;
use crate::json::Json;

/// The signal whose payload is a [`WithdrawnApproval`].
pub const WITHDRAWAL_SIGNAL: &str = "engine/withdrawal";

/// Makes a gate count as not approved.
///
/// A workflow can be ahead of its history. So first [replay](crate::replay()) that, and send this
/// only if the gate is not among the commands that come next.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WithdrawnApproval {
    /// The gate's name.
    pub gate: String,
    /// The [next sequence number](crate::OpenRun::next_seq) after that replay. If the run has gone on
    /// since, the request is refused with [`crate::control::Refusal::GateNotOpen`].
    pub seq: u64,
    /// The workflow has passed the gate, and must itself ask again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_passed: bool,
    /// The stated reason, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

impl WithdrawnApproval {
    /// The withdrawal that an event records, if it does.
    pub fn in_event(event: &Event) -> Option<Self> {
        let Event::SignalReceived { signal, payload, .. } = event else {
            return None;
        };
        Self::in_signal(signal, payload)
    }

    pub(crate) fn in_signal(signal: &str, payload: &Json) -> Option<Self> {
        (signal == WITHDRAWAL_SIGNAL).then(|| payload.to().ok())?
    }
}
