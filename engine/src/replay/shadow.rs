//! Replays the same records on a shadow machine, so that nondeterminism shows on the first run, not
//! weeks later.

use crate::event::Record;
use crate::replay::ReplayMachine;
use crate::replay::mismatch::{Mismatch, compare};

/// Whether a replay also checks for nondeterminism.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DeterminismCheck {
    /// The history is replayed once.
    Once,
    /// A shadow instance replays it too, and must issue identical commands after each event.
    Twice,
}

impl Default for DeterminismCheck {
    /// Twice in a debug build: it costs a second replay.
    fn default() -> Self {
        if cfg!(debug_assertions) { Self::Twice } else { Self::Once }
    }
}

impl ReplayMachine {
    /// Attaches a shadow at the same position as this machine.
    pub(super) fn attach_shadow(&mut self, shadow: Self, seq: u64) -> Result<(), Mismatch> {
        self.refuse_difference(&shadow, seq, 0)?;
        self.shadow = Some(Box::new(shadow));
        Ok(())
    }

    /// Applies one record to both. Earlier commands were already compared.
    pub(super) fn apply_with_shadow(
        &mut self,
        mut shadow: Box<Self>,
        record: Record,
    ) -> Result<(), Mismatch> {
        let seq = record.seq;
        let is_command = record.event.asked().is_some();
        let known = self.shared.lock().asked.len();
        self.apply_record(record.clone())?;
        shadow.apply_record(record)?;
        if !is_command {
            self.refuse_difference(&shadow, seq, known)?;
        }
        self.shadow = Some(shadow);
        Ok(())
    }

    /// Compares both command queues from index `known`, and both results.
    fn refuse_difference(&self, shadow: &Self, seq: u64, known: usize) -> Result<(), Mismatch> {
        let ours = self.shared.lock();
        let theirs = shadow.shared.lock();
        let nondeterministic = |first: &str, again: &str, differs: &str| {
            Err(Mismatch::nondeterministic(self, seq, first, again, differs))
        };
        let nothing = |position: String| format!("nothing; {position}");
        for place in known..ours.asked.len().max(theirs.asked.len()) {
            match (ours.asked.get(place), theirs.asked.get(place)) {
                (Some(first), Some(again)) => {
                    if let Some(field) = compare(&first.to_event(), again) {
                        return nondeterministic(
                            &first.describe(),
                            &again.describe(),
                            &field.describe("first", "second"),
                        );
                    }
                }
                (Some(first), None) => {
                    return nondeterministic(
                        &first.describe(),
                        &nothing(theirs.position()),
                        "command: only in the first replay",
                    );
                }
                (None, Some(again)) => {
                    return nondeterministic(
                        &nothing(ours.position()),
                        &again.describe(),
                        "command: only in the second replay",
                    );
                }
                (None, None) => {}
            }
        }
        if self.ended == shadow.ended {
            return Ok(());
        }
        let end = |machine: &Self, position: String| match &machine.ended {
            None => format!("the workflow still waits; {position}"),
            Some(Ok(output)) => format!("the workflow completes with {output}; {position}"),
            Some(Err(error)) => format!("the workflow fails ({error}); {position}"),
        };
        nondeterministic(
            &end(self, ours.position()),
            &end(shadow, theirs.position()),
            "end of the run",
        )
    }
}
