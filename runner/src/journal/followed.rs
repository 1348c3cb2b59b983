//! The histories of many runs, from one pass through a directory's log. To read each on its own
//! would take a pass for each.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use windlass_engine::{Record, RunId};

use super::records::JournalRecords;
use crate::failure::Failure;
use crate::runner::Runner;

pub(crate) struct FollowedRuns {
    records: JournalRecords,
    histories: BTreeMap<RunId, Vec<Record>>,
}

impl Runner {
    /// The same runner, for a command that reads the histories of these runs many times.
    pub fn following(&self, runs: &[RunId]) -> Result<Self, Failure> {
        let mut runner = self.clone();
        // etcd reads one run at the cost of one.
        if !self.is_shared() {
            runner.followed = Some(Arc::new(Mutex::new(FollowedRuns {
                records: self.view()?.records(),
                histories: runs.iter().map(|run| (*run, Vec::new())).collect(),
            })));
        }
        Ok(runner)
    }

    /// A history as it is now. `None` if the caller must read it, and so learns of any error.
    pub(crate) fn followed_history(&self, run: RunId) -> Option<Vec<Record>> {
        let mut followed = self.followed.as_ref()?.lock();
        let FollowedRuns { records, histories } = &mut *followed;
        for record in records {
            let Ok(record) = record else {
                histories.clear();
                break;
            };
            if let Some(history) = histories.get_mut(&record.run) {
                history.push(record);
            }
        }
        histories.get(&run).cloned()
    }
}
