//! A run that is paused or has no runner can show a gate that its workflow has dropped. The engine
//! ignores an answer to that, so a rejection would stop nothing.

use windlass_engine::{Event, OpenCommand, Record, Registry, replay};

use crate::failure::Failure;

/// Why this gate can't be rejected. `None` too if this build can't replay the run: that must not
/// hinder a stop.
pub(super) fn refusal(history: Vec<Record>, registry: &Registry, name: &str) -> Option<Failure> {
    let next = replay(history, registry).ok()?;
    let mut open = next.state.open.iter();
    let (id, _) = open.find(|it| matches!(it.1, OpenCommand::Gate { gate, .. } if gate == name))?;
    let drops = |it: &Event| matches!(it, Event::CommandCancelled { target, .. } if target == id);
    let run = next.state.run;
    next.asked.iter().any(drops).then(|| {
        Failure::usage(
            format!(
                "nothing was rejected: the question of gate {name} is out of date, and run {run:#} \
                 no longer waits for its answer"
            ),
            format!("`windlass cancel {run:#}` ends the run"),
        )
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use windlass_engine::journal::JournalReader;

    use super::*;
    use crate::inspect::workers::offline_registry;

    #[tokio::test]
    async fn a_gate_cannot_be_rejected_once_a_reschedule_has_dropped_it() {
        let name = "window-hop-1";
        let dir = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../tests/histories/cluster-update-r1-0.5-stale-yes-half-way");
        let reader = JournalReader::open(&dir).unwrap();
        let records = reader.records_of(reader.runs().runs[0].run);
        let history: Vec<Record> = records.map(Result::unwrap).collect();
        let events = || history.iter().map(|it| &it.event);
        let opened =
            events().position(|it| matches!(it, Event::GateOpened { gate, .. } if gate == name));
        let answered =
            events().position(|it| matches!(it, Event::GateApproved { gate, .. } if gate == name));
        for (length, is_refused) in [(opened.unwrap() + 1, false), (answered.unwrap(), true)] {
            let found = refusal(history[..length].to_vec(), &offline_registry(), name);
            assert_eq!(found.is_some(), is_refused, "{length}");
        }
    }
}
