//! The status of a disruption budget.

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::json::{ConditionValue, set_condition};

/// Condition reason for a budget whose pods can't be counted.
pub(crate) const SYNC_FAILED: &str = "SyncFailed";

/// Writes a budget's status from the `expected` and `healthy` pod counts.
pub fn apply(budget: &mut Value, expected: usize, healthy: usize, now: DateTime<Utc>) {
    let desired = desired_healthy(&budget["spec"], expected);
    let allowed = if expected > 0 { healthy.saturating_sub(desired) } else { 0 };
    let generation = budget["metadata"]["generation"].as_u64().unwrap_or(1);
    let status = &mut budget["status"];
    // This count accounts for evictions that were just granted.
    *status = json!({
        "conditions": status["conditions"],
        "currentHealthy": healthy,
        "desiredHealthy": desired,
        "disruptionsAllowed": allowed,
        "expectedPods": expected,
        "observedGeneration": generation,
    });
    let (word, reason) =
        if allowed > 0 { ("True", "SufficientPods") } else { ("False", "InsufficientPods") };
    set_condition(budget, "DisruptionAllowed", &ConditionValue::new(word, reason, ""), now);
    if let Some(condition) =
        budget["status"]["conditions"].as_array_mut().and_then(|c| c.first_mut())
    {
        condition["message"] = json!("");
    }
}

fn desired_healthy(spec: &Value, expected: usize) -> usize {
    match (&spec["minAvailable"], &spec["maxUnavailable"]) {
        (Value::Null, Value::Null) => 0,
        (Value::Null, max) => expected.saturating_sub(scaled(max, expected)),
        (least, _) => scaled(least, expected),
    }
}

/// A count or a percentage, rounded up, as the disruption controller does.
fn scaled(value: &Value, of: usize) -> usize {
    if let Some(n) = value.as_u64() {
        return usize::try_from(n).unwrap_or(usize::MAX);
    }
    let percent =
        value.as_str().and_then(|s| s.trim_end_matches('%').parse::<usize>().ok()).unwrap_or(0);
    (of * percent).div_ceil(100)
}
