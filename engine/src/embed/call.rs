//! Client calls, in one form for an in-process worker, a worker over the socket, and a journal
//! without a worker.

use std::ops::ControlFlow;

use serde::{Deserialize, Serialize};

use super::{EngineError, Filter, RunError};
use crate::control::{Refusal, Request};
use crate::event::Record;
use crate::ids::RunId;
use crate::journal::Journal;
use crate::json::Json;
use crate::origin::{Lineages, NewRun, successor};
use crate::state::{OpenCommand, OpenRun, RunEnd};
use crate::stored_run::StoredRun;
use crate::time::Timestamp;

/// A run id resolves to its latest continuation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum ClientCall {
    /// Returns whether the run is new. With `again`, an ended run gets a successor.
    Start {
        run: RunId,
        new: NewRun,
        again: bool,
    },
    Tell(Request),
    /// Returns the wait's outcome, or none if no worker drives the run there.
    Wait {
        run: RunId,
        goal: WaitTarget,
    },
    Query {
        run: RunId,
        name: String,
    },
    Prune(Timestamp),
    Read(JournalQuery),
}

pub(crate) type CallResult = Result<Json, EngineError>;

pub(crate) fn reply(value: &impl Serialize) -> CallResult {
    Ok(Json::of(value)?)
}

/// The id of the run to create, if there is one to create.
pub(crate) fn to_start(run: RunId, found: Option<&StoredRun>, again: bool) -> Option<RunId> {
    match found {
        None => Some(run),
        Some(found) => (again && found.state.ended.is_some()).then(|| successor(run)),
    }
}

/// The condition to wait for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum WaitTarget {
    End,
    Gate(String),
}

/// A wait's outcome: the run's result, the gate's text, or an error.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct WaitResult(pub(super) Result<Json, RunError>);

impl WaitResult {
    /// `None` while the run is in progress.
    pub(crate) fn of(state: &OpenRun, goal: &WaitTarget) -> Option<Self> {
        Some(Self(match (&state.ended, &state.parked, goal) {
            (Some(RunEnd::Completed(output)), _, WaitTarget::End) => Ok(output.clone()),
            (Some(RunEnd::Completed(_)), _, WaitTarget::Gate(_)) => {
                Err(RunError::Engine(Refusal::RunEnded { run: state.run }.into()))
            }
            (Some(RunEnd::Failed(error)), ..) => Err(RunError::Failed(error.clone())),
            (Some(RunEnd::Cancelled(error)), ..) => Err(RunError::Cancelled(error.clone())),
            (None, Some(why), _) => Err(RunError::Parked(why.clone())),
            (None, None, WaitTarget::End) => return None,
            (None, None, WaitTarget::Gate(name)) => state.open.values().find_map(|open| {
                let OpenCommand::Gate { gate, text, .. } = open else {
                    return None;
                };
                (gate == name).then(|| Ok(reply(text)?))
            })?,
        }))
    }
}

/// Queries that need only the journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum JournalQuery {
    /// Returns the ids of all runs that were not continued, newest first.
    Runs { only_open: bool },
    /// Returns summaries of the runs that exist and match.
    Summaries { runs: Vec<RunId>, filter: Filter },
    /// Returns the fields of each record.
    History(RunId),
}

impl JournalQuery {
    pub(crate) fn answer(self, journal: &mut dyn Journal, lineages: &Lineages) -> CallResult {
        match self {
            Self::Runs { only_open } => {
                let runs = journal
                    .runs()?
                    .into_iter()
                    .rev()
                    .filter(|head| !(only_open && head.ended))
                    .map(|head| head.run);
                reply(&runs.filter(|run| lineages.newest(*run) == *run).collect::<Vec<_>>())
            }
            Self::Summaries { runs, filter } => {
                let mut found = Vec::new();
                for run in runs {
                    let stored = StoredRun::read_if(journal, lineages.newest(run), &|first| {
                        filter.matches_start(first)
                    })?;
                    found.extend(stored.and_then(|stored| filter.summary(stored)));
                }
                reply(&found)
            }
            Self::History(run) => {
                let records = history(journal, lineages.newest(run))?.into_iter();
                reply(
                    &records
                        .map(|Record { global, run, seq, at, event }| (global, run, seq, at, event))
                        .collect::<Vec<_>>(),
                )
            }
        }
    }
}

pub(crate) fn history(journal: &mut dyn Journal, run: RunId) -> Result<Vec<Record>, EngineError> {
    let mut records = Vec::new();
    journal.replay(run, &mut |record| {
        records.push(record);
        ControlFlow::Continue(())
    })?;
    if records.is_empty() { Err(Refusal::NoSuchRun { run }.into()) } else { Ok(records) }
}
