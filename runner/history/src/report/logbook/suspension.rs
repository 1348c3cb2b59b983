//! Why a run stands still, in one line.

use windlass_engine::{OpenRun, ParkReason};

use crate::run::recorded::without_engine_advice;

/// One line on why a run starts no new steps, if so.
pub fn suspension_reason(run: &OpenRun) -> Option<String> {
    if let Some(why) = crate::report::parked::hold(run) {
        return Some(format!("held: {why}"));
    }
    let paused =
        run.paused.as_ref().map(|pause| format!("paused by {}: {}", pause.by, pause.reason));
    let reasons: Vec<String> =
        paused.into_iter().chain(run.parked.as_ref().map(park_reason)).collect();
    (!reasons.is_empty()).then(|| reasons.join("; "))
}

/// Why a run is parked, in one line.
pub fn park_reason(why: &ParkReason) -> String {
    match why {
        ParkReason::RetriesExhausted { summary, attempts, error, .. } => {
            format!(
                "step \"{summary}\" failed {}: {error}",
                if *attempts == 1 { "once".to_owned() } else { format!("{attempts} times") }
            )
        }
        ParkReason::InDoubt { summary, evidence, .. } => {
            format!("unknown whether this took effect: {summary} ({evidence})")
        }
        ParkReason::Nondeterminism { message } | ParkReason::Unsupported { message } => {
            without_engine_advice(message).to_owned()
        }
    }
}
