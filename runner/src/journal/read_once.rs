//! Lets a command that shows a run read each part of the journal once.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use windlass_engine::journal::{JournalError, RunHead};
use windlass_engine::{OpenRun, Record, RunId};

use super::records::JournalRecords;
use crate::runner::Runner;

/// Each reader of a longer history reads the rest itself. An update of 500 workers fits.
const MOST_RECORDS: usize = 10_000;

/// What was read without an error. Damage is found again by each reader, which then reports it.
#[derive(Default)]
pub(crate) struct JournalMemory {
    pub(super) heads: OnceLock<Vec<RunHead>>,
    /// Of a journal in a directory.
    pub(super) states: OnceLock<Vec<OpenRun>>,
    histories: Mutex<BTreeMap<RunId, KnownHistory>>,
}

struct KnownHistory {
    records: Vec<Record>,
    rest: JournalRecords,
}

impl Runner {
    /// The same runner, for a command that only reads and soon ends. Its list of runs stays as it was
    /// first read. A history still grows, because it is compared with the cluster's lease.
    #[must_use]
    pub fn reading_once(&self) -> Self {
        let mut runner = self.clone();
        runner.memory = Some(Arc::default());
        runner
    }
}

impl JournalMemory {
    /// A run's records. `open` reads them from the journal, and is called for the first reader only.
    pub(super) fn records_of(
        self: &Arc<Self>,
        run: RunId,
        open: impl Fn() -> JournalRecords + Send + 'static,
    ) -> JournalRecords {
        let memory = self.clone();
        let mut position = Some(0);
        let mut rest = None;
        Box::new(std::iter::from_fn(move || {
            let index = position?;
            let record = if index < MOST_RECORDS {
                memory.record(run, index, &open)?
            } else {
                rest.get_or_insert_with(|| open().skip(index)).next()?
            };
            position = record.is_ok().then_some(index + 1);
            Some(record)
        }))
    }

    fn record(
        &self,
        run: RunId,
        index: usize,
        open: &dyn Fn() -> JournalRecords,
    ) -> Option<Result<Record, JournalError>> {
        let mut all = self.histories.lock();
        let known =
            all.entry(run).or_insert_with(|| KnownHistory { records: Vec::new(), rest: open() });
        while known.records.len() <= index {
            match known.rest.next()? {
                Ok(record) => known.records.push(record),
                Err(error) => {
                    all.remove(&run);
                    return Some(Err(error));
                }
            }
        }
        known.records.get(index).cloned().map(Ok)
    }
}

/// What `read` returns, or else what it has returned before without damage.
pub(super) fn once<T: Clone>(
    known: Option<&OnceLock<T>>,
    read: impl FnOnce() -> (T, Option<JournalError>),
) -> (T, Option<JournalError>) {
    if let Some(value) = known.and_then(OnceLock::get) {
        return (value.clone(), None);
    }
    let (value, damage) = read();
    if let Some(known) = known.filter(|_| damage.is_none()) {
        known.get_or_init(|| value.clone());
    }
    (value, damage)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use serde_json::json;

    use super::*;
    use windlass_history::report::scene;

    #[test]
    fn a_history_is_read_once_and_still_grows_but_each_reader_learns_of_damage() {
        let paused = json!({"RunPaused": {"by": "ana", "reason": "incident"}});
        let records = scene::records("eus-update", &json!({}), &[paused]);
        let run = records[0].run;
        let log = Arc::new(Mutex::new(vec![Some(records[0].clone())]));
        let passes = Arc::new(AtomicUsize::new(0));
        let memory = Arc::new(JournalMemory::default());
        let read = || -> Vec<bool> {
            let log = log.clone();
            let passes = passes.clone();
            let open = move || -> JournalRecords {
                passes.fetch_add(1, Ordering::SeqCst);
                let log = log.clone();
                let mut next = 0;
                Box::new(std::iter::from_fn(move || {
                    let entry = log.lock().get(next)?.clone();
                    next += 1;
                    Some(entry.ok_or(JournalError::Missing { path: "log".into() }))
                }))
            };
            memory.records_of(run, open).map(|it| it.is_ok()).collect()
        };
        assert_eq!([read(), read()], [[true], [true]]);
        log.lock().push(Some(records[1].clone()));
        assert_eq!(read(), [true, true]);
        assert_eq!(passes.load(Ordering::SeqCst), 1);
        log.lock().push(None);
        assert_eq!([read(), read()], [[true, true, false]; 2]);
    }
}
