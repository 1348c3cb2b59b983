//! A worker that stops before it answers may have recorded the request.

use std::path::Path;

use windlass_engine::OpenRun;
use windlass_engine::control::{Action, DecisionContext, Request, decide};
use windlass_engine::journal::{JournalError, JournalReader};

use crate::inspect::workers::offline_registry;
use crate::runner::Runner;

/// A request, and where in its run's history it can be.
pub(crate) struct UnansweredRequest<'a> {
    dir: &'a Path,
    request: &'a Request,
    /// An error matters only if the reply is lost.
    after_seq: Result<u64, JournalError>,
}

impl<'a> UnansweredRequest<'a> {
    pub(crate) fn before_sending(runner: &Runner, dir: &'a Path, request: &'a Request) -> Self {
        // A run has at most one of these, so they wait for no read.
        let is_unique = matches!(request.what, Action::Start { .. } | Action::Cancel);
        let last_seq = || {
            if let Some(history) = runner.followed_history(request.run) {
                return Ok(history.last().map_or(0, |record| record.seq));
            }
            let mut records = JournalReader::open(dir)?.records_of(request.run);
            records.try_fold(0, |_, record| record.map(|record| record.seq))
        };
        Self { dir, request, after_seq: if is_unique { Ok(0) } else { last_seq() } }
    }

    /// Whether an event is exactly what the request gives at that place in the history. Ask only
    /// after the journal was opened for writing again, which cuts a torn tail and syncs the rest.
    pub(crate) fn look_up(self) -> Result<bool, JournalError> {
        let after_seq = self.after_seq?;
        let context = DecisionContext { registry: &offline_registry(), under_way: &|_| false };
        let mut state: Option<OpenRun> = None;
        for record in JournalReader::open(self.dir)?.records_of(self.request.run) {
            let record = record?;
            if record.seq > after_seq
                && let Ok(events) = decide(state.as_ref(), self.request, &context)
                && events.first() == Some(&record.event)
                // The event that precedes some cancellations is not the cancellation.
                && (events.len() == 1 || state.is_none())
            {
                return Ok(true);
            }
            match &mut state {
                Some(state) => state.apply(&record),
                None => state = OpenRun::begin(&record),
            }
        }
        Ok(false)
    }
}
