//! Validating admission policies. Nothing evaluates CEL here: only the effects of windlass's own
//! policies are simulated. The node controller applies the one for tickets itself.

use serde_json::Value;

use super::objects::{StoreState, key};
use super::resources::{BINDINGS, CLUSTERVERSIONS, MACHINECONFIGPOOLS, POLICIES, WEBHOOKS};
use super::{ApiError, ResourceType, StatusCause, Store};
use crate::world::graph::{ordinal, parse};

const PAUSE_POLICY: &str = "windlass-enforce-pause";
const HELD_BY: &str = "windlass.dev/held-by";
const VERSION_POLICY: &str = "windlass-version";
const VERSION_MANAGER: &str = "windlass";

/// Whether it is the webhooks, or one of the two kinds of policy on a cluster that has completed an
/// update to 4.17 or later.
pub(crate) fn is_served(store: &Store, r: &ResourceType) -> bool {
    let has_policies = |entry: &Value| {
        let version = parse(entry["version"].as_str().unwrap_or_default());
        entry["state"] == "Completed" && ordinal(&version) >= 17
    };
    r.plural == WEBHOOKS.plural
        || r.group == POLICIES.group
            && store.get(&CLUSTERVERSIONS, None, "version").is_some_and(|version| {
                version["status"]["history"].as_array().into_iter().flatten().any(has_policies)
            })
}

/// The resources that discovery lists. `oc` finds the policies only there.
pub(crate) fn discoverable(store: &Store) -> Vec<&'static ResourceType> {
    let mut all = store.served().to_vec();
    for resource in [&POLICIES, &BINDINGS] {
        if !all.contains(&resource) && is_served(store, resource) {
            all.push(resource);
        }
    }
    all
}

/// Denies a write that unpauses a held pool. `exists` tells whether an object is stored.
pub(super) fn admit(
    r: &ResourceType,
    old: &Value,
    new: &Value,
    exists: impl Fn(&ResourceType, &str) -> bool,
) -> Result<(), ApiError> {
    let Some(holder) = old["metadata"]["annotations"][HELD_BY].as_str() else {
        return Ok(());
    };
    let unpauses = old["spec"]["paused"] == true && new["spec"]["paused"] != true;
    let is_bound = exists(&POLICIES, PAUSE_POLICY) && exists(&BINDINGS, PAUSE_POLICY);
    if *r != MACHINECONFIGPOOLS || !unpauses || !is_bound {
        return Ok(());
    }
    let name = old["metadata"]["name"].as_str().unwrap_or_default();
    let message = format!(
        "{} {name:?} is forbidden: ValidatingAdmissionPolicy '{PAUSE_POLICY}' with binding \
         '{PAUSE_POLICY}' denied request: pool {name} is held paused by {holder}",
        r.qualified()
    );
    Err(ApiError::new(403, "Forbidden", message).about(r, name, &[]))
}

/// Denies a request for another release, unless windlass is the field manager.
pub(super) fn admit_version(
    state: &StoreState,
    manager: Option<&str>,
    old: &Value,
    new: &Value,
) -> Result<(), ApiError> {
    let is_unchanged = old["spec"]["desiredUpdate"] == new["spec"]["desiredUpdate"];
    let is_withdrawal = ["version", "image", "architecture"].into_iter().all(|field| {
        let asked = new["spec"]["desiredUpdate"][field].as_str();
        asked.is_none_or(str::is_empty)
    });
    if is_unchanged || is_withdrawal || manager == Some(VERSION_MANAGER) {
        return Ok(());
    }
    let key = key(None, VERSION_POLICY);
    let (Some(policy), Some(_)) = (state.object(&POLICIES, &key), state.object(&BINDINGS, &key))
    else {
        return Ok(());
    };
    let validation = &policy["spec"]["validations"][0];
    let expression = validation["expression"].as_str().unwrap_or_default();
    let why = match validation["message"].as_str() {
        Some(message) => message.to_owned(),
        None => format!("failed expression: {expression}"),
    };
    let denial = format!(
        "ValidatingAdmissionPolicy '{VERSION_POLICY}' with binding '{VERSION_POLICY}' denied \
         request: {why}"
    );
    let r = &CLUSTERVERSIONS;
    let name = old["metadata"]["name"].as_str().unwrap_or_default();
    let message = format!("{} {name:?} is forbidden: {denial}", r.qualified());
    let cause = StatusCause::new("", "", denial);
    Err(ApiError::new(422, "Invalid", message).about(r, name, &[cause]))
}
