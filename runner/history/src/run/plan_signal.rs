//! Reads the signal that records a run's plan.

use serde::{Deserialize, Serialize};
use windlass_cluster::lease::Stop;
use windlass_engine::{Event, Json};
use windlass_workflows::Plan;
use windlass_workflows::fleet::AppliedFile;

/// The signal that delivers the approved plan to a run.
pub const PLAN_SIGNAL: &str = "plan";

/// Who agreed to a plan, why, and what they saw.
#[derive(Serialize, Deserialize)]
pub struct PlanApproval {
    pub by: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The digest that they were shown: the plan's own, or that of its file or fleet.
    pub digest: String,
    /// The digest of the text that was shown.
    pub seen: String,
    /// Whether `by` names the people who approved it in the run's fleet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_fleet: bool,
    /// The ids of the cluster's stops against this work that they were shown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overrules: Vec<String>,
    /// The freezes that do not hold this run, as the cluster had them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub despite_freezes: Vec<Stop>,
}

/// Records a file that has changed only its run's calendar.
pub const FILE_SIGNAL: &str = "file";

fn payload_of<'a>(event: &'a Event, name: &str) -> Option<&'a Json> {
    let Event::SignalReceived { signal, payload, .. } = event else {
        return None;
    };
    (signal == name).then_some(payload)
}

/// The plan that an event carries, if any.
pub fn plan_in(event: &Event) -> Option<Plan> {
    payload_of(event, PLAN_SIGNAL)?.to().ok()
}

/// The approval of the plan that an event carries.
pub fn approval_in(event: &Event) -> Option<PlanApproval> {
    #[derive(Deserialize)]
    struct Approved {
        approved: PlanApproval,
    }
    Some(payload_of(event, PLAN_SIGNAL)?.to::<Approved>().ok()?.approved)
}

/// The freezes in spite of which a person has started the run, if the event carries the plan.
pub fn passed_freezes_in(event: &Event) -> Vec<Stop> {
    approval_in(event).map_or_else(Vec::new, |approval| approval.despite_freezes)
}

/// The reason given to `start`, if the event carries the plan.
pub fn start_reason(event: &Event) -> Option<String> {
    let plan = payload_of(event, PLAN_SIGNAL)?.to_value();
    Some(plan["approved"]["reason"].as_str()?.to_owned())
}

/// The file that the run was started from, or that was applied to it later.
pub fn file_in(event: &Event) -> Option<AppliedFile> {
    let payload = payload_of(event, PLAN_SIGNAL).or_else(|| payload_of(event, FILE_SIGNAL))?;
    serde_json::from_value(payload.to_value().get("file")?.clone()).ok()
}
