//! The state of a journal's runs, read once and then kept current from the worker's updates. In
//! etcd, a run that had ended by then is read when it is asked for.

use std::collections::BTreeMap;

use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, watch};
use windlass_engine::{OpenRun, Record, RunId, Update};

use super::board_run::BoardRun;
use crate::failure::Failure;
use crate::runner::Runner;

pub(super) struct RunBoard {
    runner: Runner,
    fleet: RunId,
    /// Receivers wake when a run ends or its [`need`] changes, and for each event of the fleet's own run.
    runs: watch::Sender<Result<BoardRuns, Failure>>,
}

pub(super) type BoardRuns = BTreeMap<RunId, BoardRun>;

impl RunBoard {
    /// Subscribe to the updates first, so that none is missed.
    pub(super) fn read(runner: &Runner, fleet: RunId) -> Result<Self, Failure> {
        Ok(Self {
            runner: runner.clone(),
            fleet,
            runs: watch::Sender::new(Ok(catch_up(runner, BoardRuns::new(), None)?)),
        })
    }

    pub(super) fn with<T>(&self, read: impl FnOnce(&BoardRuns) -> T) -> Result<T, Failure> {
        self.runs.borrow().as_ref().map(read).map_err(Clone::clone)
    }

    pub(super) fn state(&self, run: RunId) -> Result<Option<OpenRun>, Failure> {
        self.load(run)?;
        self.with(|runs| runs.get(&run).map(BoardRun::state))
    }

    fn load(&self, run: RunId) -> Result<(), Failure> {
        if self.with(|runs| runs.contains_key(&run))? {
            return Ok(());
        }
        let mut found = BoardRuns::new();
        for record in self.runner.view()?.records_of(run) {
            match record {
                // The fleet waits until it is set aside, and goes on with its other clusters.
                Err(error) if crate::is_of_one_run(&error) => break,
                record => apply(&mut found, &record?),
            };
        }
        self.runs.send_if_modified(|board| {
            if let (Ok(runs), Some(found)) = (board, found.remove(&run)) {
                runs.entry(run).or_insert(found);
            }
            false
        });
        Ok(())
    }

    /// `found` looks at `run`.
    pub(super) async fn until<T>(
        &self,
        run: RunId,
        found: impl Fn(&BoardRuns) -> Option<T>,
    ) -> Result<T, Failure> {
        let mut changes = self.runs.subscribe();
        loop {
            self.load(run)?;
            if let Some(found) = self.with(&found)? {
                return Ok(found);
            }
            // `self` holds the sender.
            let _ = changes.changed().await;
        }
    }

    /// Applies updates until the worker is gone.
    pub(super) async fn follow(
        &self,
        mut updates: broadcast::Receiver<Update>,
        on_change: impl Fn(),
    ) {
        loop {
            let record = match updates.recv().await {
                Ok(Update::Recorded(record)) => Some(record),
                Ok(Update::Progress(_) | Update::Status { .. }) => continue,
                Err(RecvError::Lagged(_)) => None,
                Err(RecvError::Closed) => return,
            };
            let mut is_news = true;
            self.runs.send_if_modified(|board| {
                if let (Ok(runs), Some(record)) = (&mut *board, &record) {
                    let before = need(runs, record.run);
                    if apply(runs, record) {
                        is_news = record.run == self.fleet || record.event.ends_run();
                        return is_news || need(runs, record.run) != before;
                    }
                }
                let known = board.as_mut().map_or_default(std::mem::take);
                *board = catch_up(&self.runner, known, record.as_ref().map(|it| it.run));
                true
            });
            if is_news {
                on_change();
            }
        }
    }
}

/// What a run needs from a person, with the command.
pub(super) fn need(runs: &BoardRuns, run: RunId) -> Option<String> {
    runs.get(&run)?.need.clone()
}

/// Reads the runs that are open, were open until now, or lack records.
fn catch_up(
    runner: &Runner,
    mut runs: BoardRuns,
    missed: Option<RunId>,
) -> Result<BoardRuns, Failure> {
    let open = runs.iter().filter(|(_, one)| one.ended.is_none());
    let known: Vec<RunId> = open.map(|(run, _)| *run).chain(missed).collect();
    for record in runner.view()?.records_of_open(&known) {
        apply(&mut runs, &record?);
    }
    Ok(runs)
}

/// Returns false if earlier records are missing.
fn apply(runs: &mut BoardRuns, record: &Record) -> bool {
    let run = match runs.remove(&record.run) {
        None => BoardRun::begin(record),
        Some(known) if record.seq == known.next_seq => Some(known.after(record)),
        known => known,
    };
    let is_applied = run.as_ref().is_some_and(|run| record.seq < run.next_seq);
    runs.extend(run.map(|run| (record.run, run)));
    is_applied
}
