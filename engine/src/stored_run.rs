//! Reads a run that is not in memory.

use std::ops::ControlFlow;

use crate::ids::RunId;
use crate::journal::{Journal, JournalError};
use crate::origin::Origin;
use crate::state::OpenRun;

/// A run's state, rebuilt from its history.
pub(crate) struct StoredRun {
    pub(crate) state: OpenRun,
    pub(crate) origin: Origin,
}

impl StoredRun {
    pub(crate) fn read(
        journal: &mut dyn Journal,
        run: RunId,
    ) -> Result<Option<Self>, JournalError> {
        Self::read_if(journal, run, &|_| true)
    }

    /// Reads past the first record only if `wanted` accepts the run at that point.
    pub(crate) fn read_if(
        journal: &mut dyn Journal,
        run: RunId,
        wanted: &dyn Fn(&Self) -> bool,
    ) -> Result<Option<Self>, JournalError> {
        let mut found: Option<Self> = None;
        journal.replay(run, &mut |record| {
            match &mut found {
                Some(found) => found.state.apply(&record),
                None => {
                    found = OpenRun::begin(&record)
                        .map(|state| Self { state, origin: Origin::of(&record.event) })
                        .filter(wanted);
                }
            }
            if found.is_some() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(found)
    }
}
