//! Fills the judge's ledger with what a person reads: the options of a start, and a run's history.
//!
//! The tests include this file too.

use std::collections::BTreeMap;

use chrono::TimeDelta;
use serde_json::Value;
use windlass_engine::control::WithdrawnApproval;
use windlass_engine::{Event, Json, OpenRun, Record, UNDONE_SIGNAL};
use windlass_judge::{Fact, Hours, Ledger, REPORT_MARGIN, Start, Word};
use windlass_workflows::hosted::hosted_cluster;
use windlass_workflows::{WINDOW_SIGNAL, options_of};

/// The start of a run with this input, but for its hours.
pub(crate) fn start_of(workflow: &str, input: &Json) -> Start {
    let options = input.to_value();
    let on_failure = ["/terms/canary/on_failure", "/spec/on_failure"];
    let on_failure = on_failure.iter().find_map(|at| options.pointer(at));
    Start {
        hosted: hosted_cluster(input).map(|cluster| cluster.name),
        rounds: options["terms"]["rounds"] == true,
        side_by_side: options["terms"]["side_by_side"] == true,
        drains_failed_waves: on_failure.is_some_and(|how| how == "drain"),
        deletes_pods: deletable_pods(&options["terms"]["delete_blocking_pods"]).unwrap_or_default(),
        ..Start::of(workflow)
    }
}

fn deletable_pods(option: &Value) -> Option<BTreeMap<String, TimeDelta>> {
    let after = TimeDelta::try_seconds(option["after_seconds"].as_i64()?)?;
    let namespaces = option["namespaces"].as_array()?.iter();
    namespaces.map(|name| Some((name.as_str()?.to_owned(), after))).collect()
}

/// Fails with the part of the calendar that the judge does not understand.
pub(crate) fn hours_of(workflow: &str, input: &Json) -> Result<Option<Hours>, String> {
    let Some(calendar) = options_of(workflow, input).and_then(|options| options.windows) else {
        return Ok(None);
    };
    let calendar = serde_json::to_value(calendar).map_err(|error| error.to_string())?;
    Hours::read(&calendar).map(Some)
}

/// Notes what one run has shown: its gates, its reports of undone changes, and its end.
pub fn note_shown(ledger: &mut Ledger, history: &[Record]) {
    for (index, record) in history.iter().enumerate() {
        let at = record.at.to_datetime();
        if let Event::GateOpened { gate, text, .. } = &record.event {
            let gate = gate.clone();
            let text = text.clone();
            ledger.see(at, Fact::Asked { gate, text });
        } else if let Event::CommandCancelled { target, .. } = &record.event {
            for earlier in &history[..index] {
                if let Event::GateOpened { command, gate, .. } = &earlier.event
                    && command == target
                {
                    ledger.see(at, Fact::Closed { gate: gate.clone() });
                }
            }
        } else if let Event::SignalReceived { signal, payload, .. } = &record.event
            && signal == UNDONE_SIGNAL
            && let Some(key) = payload.to_value()["key"].as_str()
        {
            let mut earlier = history[..index].iter().map(|one| one.at.to_datetime());
            let away_since = earlier.rfind(|seen| *seen < at - REPORT_MARGIN);
            let undone =
                Fact::Undone { key: key.to_owned(), away_since: away_since.unwrap_or_default() };
            ledger.see(at, undone);
        } else if record.event.ends_run() {
            let held = OpenRun::fold(&history[..=index]).map(|run| run.held);
            let left = held.unwrap_or_default().into_keys().collect();
            ledger.see(at, Fact::Ended { left });
        }
    }
}

/// Who said what, by the record alone. It is for words that came from another process.
pub(crate) fn word_in(event: &Event) -> Option<(&str, Word)> {
    if let Event::GateApproved { gate, by, .. } = event {
        Some((by, Word::Approve(gate.clone())))
    } else if let Event::GateRejected { gate, by, .. } = event {
        Some((by, Word::Reject(gate.clone())))
    } else if let Event::CancelRequested { by, .. } = event {
        Some((by, Word::Cancel))
    } else if let Event::RunPaused { by, .. } = event {
        Some((by, Word::Pause))
    } else if let Event::RunUnpaused { by, .. } = event {
        Some((by, Word::Unpause))
    } else if let Event::SignalReceived { signal, by, .. } = event {
        match WithdrawnApproval::in_event(event) {
            Some(withdrawn) => Some((by, Word::Withdraw(withdrawn.gate))),
            None => (signal == WINDOW_SIGNAL).then_some((by, Word::Override)),
        }
    } else {
        None
    }
}
