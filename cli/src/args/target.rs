//! The run, gate or step that a command targets. The run may be omitted if only one is open.

use windlass_engine::RunId;
use windlass_runner::{Failure, FailureClass, JournalView};

/// The resolved form of `RUN GATE`, `RUN STEP`, or either word alone.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct RequestTarget {
    pub(crate) run: RunId,
    pub(crate) part: Option<String>,
}

impl RequestTarget {
    /// Parses one or two words. A word that names no run is a gate or step of the only open run.
    pub(crate) fn of(
        journal: &JournalView,
        first: Option<&str>,
        second: Option<&str>,
    ) -> Result<Self, Failure> {
        let Some(word) = first.filter(|_| second.is_none()) else {
            return Ok(Self {
                run: journal.resolve_or_open(first)?,
                part: second.map(str::to_owned),
            });
        };
        match journal.resolve(word) {
            Err(failure) if failure.kind == FailureClass::NotFound => {
                Ok(Self { run: journal.only_open()?, part: Some(word.to_owned()) })
            }
            Ok(run) if journal.resolve_id(word).is_err() && is_gate(journal, word) => {
                Err(Failure::usage(
                    format!("{word} is the name of run {run:#}, and also of an open gate"),
                    "name both the run and the gate",
                ))
            }
            found => Ok(Self { run: found?, part: None }),
        }
    }

    /// As [`of`](Self::of), where a step must be named.
    pub(crate) fn step(
        journal: &JournalView,
        first: &str,
        second: Option<&str>,
    ) -> Result<(RunId, String), Failure> {
        // Alone, a cluster's name is a part of the only open run, as in a fleet.
        if second.is_none()
            && journal
                .resolve_id(first)
                .is_err_and(|failure| failure.kind == FailureClass::NotFound)
            && let Ok(run) = journal.only_open()
        {
            return Ok((run, first.to_owned()));
        }
        let Self { run, part } = Self::of(journal, Some(first), second)?;
        let step = part.ok_or_else(|| {
            Failure::usage(
                "no step is named",
                format!("`windlass status {run:#}` shows the open steps and their numbers"),
            )
        })?;
        Ok((run, step))
    }
}

fn is_gate(journal: &JournalView, word: &str) -> bool {
    let only = journal.only_open().and_then(|run| journal.run(run));
    only.is_ok_and(|only| only.view.open_gates().any(|gate| gate.name == word))
}
