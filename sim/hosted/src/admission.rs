//! The defaults and validation rules of HyperShift's CRDs.

use serde_json::{Value, json};
use windlass_sim_common::store::resources::{HOSTEDCLUSTERS, HOSTEDCONTROLPLANES, NODEPOOLS};
use windlass_sim_common::store::{ApiError, ResourceType, StatusCause};
use windlass_sim_common::world::json::{name, text, time};

const IMMUTABLE: [(&ResourceType, &str, &str); 7] = [
    (&HOSTEDCLUSTERS, "/spec/infraID", "infraID"),
    (&HOSTEDCLUSTERS, "/spec/clusterID", "clusterID"),
    (&HOSTEDCLUSTERS, "/spec/services", "Services"),
    (&HOSTEDCLUSTERS, "/spec/controllerAvailabilityPolicy", "ControllerAvailabilityPolicy"),
    (&NODEPOOLS, "/spec/clusterName", "ClusterName"),
    (&NODEPOOLS, "/spec/arch", "Arch"),
    (&NODEPOOLS, "/spec/management/upgradeType", "UpgradeType"),
];

/// The rules of CRDs that accept any `pausedUntil`.
pub(crate) fn older(
    r: &ResourceType,
    old: Option<&Value>,
    new: &mut Value,
) -> Result<(), ApiError> {
    let mut causes = vec![];
    if *r == NODEPOOLS {
        causes.extend(node_pool(new));
    }
    for (_, at, field) in IMMUTABLE.iter().filter(|(of, ..)| *of == r) {
        let was = old.and_then(|old| old.pointer(at));
        if was.is_some() && was != new.pointer(at) {
            causes.push(invalid(&at[1..].replace('/', "."), &format!("{field} is immutable")));
        }
    }
    if causes.is_empty() { Ok(()) } else { Err(ApiError::invalid(r, name(new), &causes)) }
}

pub(crate) fn newer(
    r: &ResourceType,
    old: Option<&Value>,
    new: &mut Value,
) -> Result<(), ApiError> {
    let is_pausable = [HOSTEDCLUSTERS, HOSTEDCONTROLPLANES, NODEPOOLS].contains(r);
    let is_valid = || {
        new["spec"]["pausedUntil"].is_null()
            || matches!(text(new, "/spec/pausedUntil"), "true" | "True" | "false" | "False")
            || time(new, "/spec/pausedUntil").is_some()
    };
    if is_pausable && !is_valid() {
        let rule =
            "PausedUntil must be a date in RFC3339 format or 'True', 'true', 'False' or 'false'";
        return Err(ApiError::invalid(r, name(new), &[invalid("spec.pausedUntil", rule)]));
    }
    older(r, old, new)
}

/// Fills in a NodePool's defaults; returns what is wrong with it.
fn node_pool(pool: &mut Value) -> Vec<StatusCause> {
    let required = [
        "/spec/clusterName",
        "/spec/management/upgradeType",
        "/spec/platform/type",
        "/spec/release/image",
    ];
    let missing = required.iter().filter(|at| text(pool, at).is_empty());
    let missing = missing.map(|at| {
        StatusCause::new("FieldValueRequired", at[1..].replace('/', "."), "Required value")
    });
    let mut causes: Vec<StatusCause> = missing.collect();
    if !causes.is_empty() {
        return causes;
    }
    let spec = &mut pool["spec"];
    if spec.get("arch").is_none() {
        spec["arch"] = json!("amd64");
    }
    if spec["management"].get("replace").is_none() {
        spec["management"]["replace"] = rolling_update();
    }
    let spec = &pool["spec"];
    let management = &spec["management"];
    if !spec["replicas"].is_null() && !spec["autoScaling"].is_null() {
        causes.push(invalid("spec", "Both replicas or autoScaling should not be set"));
    }
    let platform = &spec["platform"];
    let has_arm = ["aws", "azure", "agent"].iter().any(|field| !platform[field].is_null());
    if spec["arch"] == "arm64" && !has_arm && platform["type"] != "None" {
        let rule = "Setting Arch to arm64 is only supported for AWS, Azure, Agent and None";
        causes.push(invalid("spec", rule));
    }
    if !management["inPlace"].is_null() && management["upgradeType"] != "InPlace" {
        let rule = "The 'inPlace' field can only be set when 'upgradeType' is 'InPlace'";
        causes.push(invalid("spec.management", rule));
    }
    let replace = &management["replace"];
    if !replace["rollingUpdate"].is_null() && replace["strategy"] != "RollingUpdate" {
        let rule = "The 'rollingUpdate' field can only be set when 'strategy' is 'RollingUpdate'";
        causes.push(invalid("spec.management.replace", rule));
    }
    causes
}

/// The default of `spec.management.replace`, which in-place pools get too.
pub(crate) fn rolling_update() -> Value {
    json!({ "strategy": "RollingUpdate", "rollingUpdate": { "maxSurge": 1, "maxUnavailable": 0 } })
}

fn invalid(field: &str, rule: &str) -> StatusCause {
    StatusCause::new("FieldValueInvalid", field, format!("Invalid value: {rule}"))
}
