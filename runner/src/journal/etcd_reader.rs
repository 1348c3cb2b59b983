//! Reads a journal in etcd: lists from the runs' summaries, a history from its own keys.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use windlass_engine::journal::{JournalError, ReadableRuns, RunHead};
use windlass_engine::{OpenRun, Record, RunId};
use windlass_etcd::{EtcdError, EtcdRun, EtcdStore};

/// Bounds the memory of a reader.
const RECORDS_AT_ONCE: usize = 5_000;

/// A run's records. After `None`, later calls yield those appended since. An error ends it.
pub(super) struct EtcdRecords {
    store: EtcdStore,
    run: RunId,
    last_seq: u64,
    fetched: VecDeque<Result<Record, JournalError>>,
    is_finished: bool,
}

impl EtcdRecords {
    pub(super) fn of(store: &EtcdStore, run: RunId) -> Self {
        Self {
            store: store.clone(),
            run,
            last_seq: 0,
            fetched: VecDeque::new(),
            is_finished: false,
        }
    }

    fn fetch(&mut self) {
        let outcome = self.store.replay(self.run, self.last_seq, &mut |record| {
            self.last_seq = record.seq;
            self.is_finished = record.event.ends_run();
            self.fetched.push_back(Ok(record));
            if self.fetched.len() < RECORDS_AT_ONCE {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });
        if let Err(error) = outcome {
            self.is_finished = true;
            self.fetched.push_back(Err(error.into()));
        }
    }
}

impl Iterator for EtcdRecords {
    type Item = Result<Record, JournalError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.fetched.is_empty() && !self.is_finished {
            self.fetch();
        }
        self.fetched.pop_front()
    }
}

pub(super) fn readable(heads: Result<Vec<RunHead>, EtcdError>) -> ReadableRuns {
    match heads {
        Ok(runs) => ReadableRuns { runs, damage: None },
        Err(error) => ReadableRuns { runs: Vec::new(), damage: Some(error.into()) },
    }
}

/// The state of each readable run, and the first error.
pub(super) fn states(
    store: &EtcdStore,
    stored: Result<Vec<EtcdRun>, EtcdError>,
) -> (Vec<OpenRun>, Option<JournalError>) {
    let stored = match stored {
        Ok(stored) => stored,
        Err(error) => return (Vec::new(), Some(error.into())),
    };
    let mut runs = Vec::new();
    let mut damage = None;
    for EtcdRun { head, state, .. } in stored {
        // A summary has no state if that is too large, or if it has another form.
        let folded = || store.history(head.run).map(|all| OpenRun::fold(&all));
        match state.map_or_else(folded, |state| Ok(Some(state))) {
            Ok(state) => runs.extend(state),
            Err(error) => damage = damage.or(Some(error.into())),
        }
    }
    (runs, damage)
}

/// Every history as far as it is readable, merged in the order in which etcd took the records.
pub(super) fn all_records(
    store: &EtcdStore,
    ReadableRuns { runs, damage }: ReadableRuns,
) -> Vec<Result<Record, JournalError>> {
    let histories = runs.iter().flat_map(|head| EtcdRecords::of(store, head.run));
    let mut records: Vec<_> = histories.chain(damage.map(Err)).collect();
    records.retain(|record| !record.as_ref().is_err_and(super::is_of_one_run));
    records.sort_by_key(|record| record.as_ref().map_or(u64::MAX, |record| record.global));
    records
}

/// The records that may show who last held a change that an ended run left behind, oldest first.
pub(super) fn records_since_leftovers(store: &EtcdStore, runs: &[OpenRun]) -> Vec<Record> {
    let leaving: Vec<&OpenRun> =
        runs.iter().filter(|run| run.ended.is_some() && !run.held.is_empty()).collect();
    let may_hold = |run: &&OpenRun| {
        let follows =
            |left: &&OpenRun| left.cluster == run.cluster && left.started_at <= run.last_at;
        leaving.iter().any(follows)
    };
    let mut records: Vec<Record> = runs
        .iter()
        .filter(may_hold)
        .flat_map(|run| EtcdRecords::of(store, run.run).map_while(Result::ok))
        .collect();
    // Not by `global`: runs may have been copied here in any order.
    records.sort_by_key(|record| record.at);
    records
}
