//! The request that takes an approval back.

use crate::control::{Action, Refusal};
use crate::state::OpenRun;
use crate::withdrawn::WithdrawnApproval;

impl WithdrawnApproval {
    /// The withdrawal that an action asks for, if it does.
    pub fn in_action(action: &Action) -> Option<Self> {
        let Action::Signal { signal, payload } = action else {
            return None;
        };
        Self::in_signal(signal, payload)
    }
}

pub(super) fn refuse_overtaken(state: &OpenRun, action: &Action) -> Result<(), Refusal> {
    match WithdrawnApproval::in_action(action) {
        Some(withdrawn) if withdrawn.seq != state.next_seq => Err(Refusal::GateNotOpen {
            run: state.run,
            gate: withdrawn.gate,
            open: state.open_gates().map(str::to_owned).collect(),
        }),
        Some(_) | None => Ok(()),
    }
}
