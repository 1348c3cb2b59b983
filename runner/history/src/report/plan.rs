//! A plan as JSON, and its warnings for people.

use serde_json::Value;
use windlass_activities::windows::Calendar;
use windlass_engine::Timestamp;
use windlass_workflows::{OVN_CENTRAL_REPLACE, Plan};

use crate::report::format;
use crate::run::planned_gate::PlannedGate;
use crate::run::recorded::leaves_member_short;

pub(super) const ADD_FIRST: &str = "if the new member is on another node, a run with --add-first \
     keeps three members throughout; that is not the vendor's order";

/// The plan's own warnings, and those that no digest covers. Every form of a plan shows all.
pub fn warnings(plan: &Plan) -> Vec<String> {
    let mut warnings = plan.warnings.clone();
    if plan.workflow == OVN_CENTRAL_REPLACE && warnings.iter().any(|it| leaves_member_short(it)) {
        warnings.push(ADD_FIRST.to_owned());
    }
    warnings.extend(plan.calendar.as_ref().and_then(Calendar::caution));
    warnings
}

/// Times are given in both microseconds and RFC 3339.
pub fn object(plan: &Plan) -> Result<Value, serde_json::Error> {
    let mut value = serde_json::to_value(plan)?;
    add_times(&mut value);
    let gates = PlannedGate::in_steps(&plan.steps);
    // When each gate is expected.
    value["gate_times"] = gates.iter().map(PlannedGate::object).collect();
    Ok(value)
}

/// The fields of a plan that are times in microseconds.
const TIMES: [&str; 5] = ["expected_at", "begin_at", "latest_start", "begins", "ends"];

fn add_times(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for name in TIMES {
                if let Some(micros) = fields.get(name).and_then(Value::as_i64) {
                    fields.insert(
                        format!("{name}_utc"),
                        format::rfc3339(Timestamp::from_micros(micros)).into(),
                    );
                }
            }
            fields.values_mut().for_each(add_times);
        }
        Value::Array(values) => values.iter_mut().for_each(add_times),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Ends the line of such a step in a printed plan. The web page colours a plan by these marks.
pub const IRREVERSIBLE: &str = "IRREVERSIBLE";

/// Starts a warning in a printed plan.
pub const WARNING: &str = "warning: ";
