//! Requests that a controller may carry out late, and that only a person can safely withdraw.
//! docs/reference/guarantees.md lists them.

use windlass_engine::WorkflowResult;

use super::{Change, Rank, Reverted, Run};
use crate::patch::Patch;

/// Starts the key of a recorded change that a run completes, and never reverts.
pub const UNFINISHED: &str = "unfinished/";

/// The key of a request for an update that the cluster may not have accepted yet.
pub const UPDATE_REQUEST: &str = "update-request";

fn key(name: &str) -> String {
    format!("{UNFINISHED}request/{name}")
}

/// Whether this is the key of a request. A controller may act on it also while no worker runs.
pub fn is_request(held: &str) -> bool {
    held == UPDATE_REQUEST || held.starts_with(&key(""))
}

impl Run {
    /// Puts it on record while the run is open, and into its error if it ends early.
    pub(crate) fn name_request(&self, name: &str, text: impl Into<String>) -> WorkflowResult<()> {
        if !self.patched_onward(Patch::RequestsAreNamed) {
            return Ok(());
        }
        // A record keeps its first text.
        self.settle_request(name);
        let text = text.into();
        let change = Change::new(&key(name), text.clone(), Rank::Advice);
        self.change(change, |run| async move { Ok(run.note_request(&text)) })
    }

    /// Only the second, for one that the open run's step shows well enough.
    pub(crate) fn name_request_at_end(
        &self,
        name: &str,
        text: impl FnOnce(&Run) -> String + Clone + Send + Sync + 'static,
    ) {
        self.on_end(
            &key(name),
            Rank::Advice,
            |run| async move { Ok(run.note_request(&text(&run))) },
        );
    }

    /// The controller has carried it out, or it was never made.
    pub(crate) fn settle_request(&self, name: &str) {
        self.settle(&key(name));
    }

    fn note_request(&self, text: &str) -> Reverted {
        // The error is the input of hooks.
        if self.patched_onward(Patch::RequestsAreNamed) {
            self.note(format!("Not withdrawn: {text}"));
        }
        Reverted::Done
    }
}
