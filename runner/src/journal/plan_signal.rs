//! Reads the signal that records a run's plan.

use windlass_engine::{Event, Json};
use windlass_workflows::Plan;
use windlass_workflows::fleet::AppliedFile;

/// The signal that delivers the approved plan to a run.
pub const PLAN_SIGNAL: &str = "plan";

fn payload_of(event: &Event) -> Option<&Json> {
    let Event::SignalReceived {
        signal, payload, ..
    } = event
    else {
        return None;
    };
    (signal == PLAN_SIGNAL).then_some(payload)
}

/// The plan that an event carries, if any.
pub fn plan_in(event: &Event) -> Option<Plan> {
    payload_of(event)?.to().ok()
}

/// The reason given to `start`, if the event carries the plan.
pub fn start_reason(event: &Event) -> Option<String> {
    let plan = payload_of(event)?.to_value();
    Some(plan["approved"]["reason"].as_str()?.to_owned())
}

/// The file that the run was started from, if the event carries the plan.
pub(crate) fn file_in(event: &Event) -> Option<AppliedFile> {
    serde_json::from_value(payload_of(event)?.to_value().get("file")?.clone()).ok()
}
