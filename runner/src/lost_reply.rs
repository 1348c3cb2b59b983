//! A worker that stops before it answers may have recorded the request.

use std::path::Path;

use windlass_engine::OpenRun;
use windlass_engine::control::{Action, DecisionContext, Request, decide};
use windlass_engine::journal::{JournalError, JournalReader};

use crate::workers::offline_registry;

/// A request, and where in its run's history it can be.
pub(crate) struct UnansweredRequest<'a> {
    dir: &'a Path,
    request: &'a Request,
    /// An error matters only if the reply is lost.
    after_seq: Result<u64, JournalError>,
}

impl<'a> UnansweredRequest<'a> {
    pub(crate) fn before_sending(dir: &'a Path, request: &'a Request) -> Self {
        // An earlier one of these is as good while it holds, so a stop waits for no read.
        let sets_state = matches!(
            request.what,
            Action::Start { .. } | Action::Cancel | Action::Pause
        );
        let last_seq = || {
            let mut records = JournalReader::open(dir)?.records_of(request.run);
            records.try_fold(0, |_, record| record.map(|record| record.seq))
        };
        Self {
            dir,
            request,
            after_seq: if sets_state { Ok(0) } else { last_seq() },
        }
    }

    /// Whether an event is exactly what the request gives at that place in the history. Ask only
    /// after the journal was opened for writing again, which cuts a torn tail and syncs the rest.
    pub(crate) fn is_recorded(self) -> Result<bool, JournalError> {
        let after_seq = self.after_seq?;
        let context = DecisionContext {
            registry: &offline_registry(),
            under_way: &|_| false,
        };
        let mut state: Option<OpenRun> = None;
        let mut is_found = false;
        for record in JournalReader::open(self.dir)?.records_of(self.request.run) {
            let record = record?;
            if record.seq > after_seq
                && let Ok(events) = decide(state.as_ref(), self.request, &context)
            {
                is_found |= events.first() == Some(&record.event);
            }
            match &mut state {
                Some(state) => state.apply(&record),
                None => state = OpenRun::begin(&record),
            }
        }
        if matches!(self.request.what, Action::Pause) {
            let pause = state.and_then(|state| state.paused);
            return Ok(is_found && pause.is_some_and(|pause| pause.by == self.request.by));
        }
        Ok(is_found)
    }
}
