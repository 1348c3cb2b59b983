//! Validating admission policies. Nothing evaluates CEL here: only the effect of the policy that
//! holds pools paused is simulated.

use serde_json::Value;

use super::resources::{BINDINGS, CLUSTERVERSIONS, MACHINECONFIGPOOLS, POLICIES, WEBHOOKS};
use super::{ApiError, ResourceType, Store};

const PAUSE_POLICY: &str = "windlass-enforce-pause";
const HELD_BY: &str = "windlass.dev/held-by";

/// Whether it is the webhooks, or one of the two kinds of policy on a cluster that has completed an
/// update to 4.17 or later.
pub(crate) fn is_served(store: &Store, r: &ResourceType) -> bool {
    let has_policies = |entry: &Value| {
        let minor = entry["version"]
            .as_str()
            .and_then(|version| version.split('.').nth(1));
        entry["state"] == "Completed" && minor.and_then(|minor| minor.parse().ok()) >= Some(17_u32)
    };
    r.plural == WEBHOOKS.plural
        || r.group == POLICIES.group
            && store
                .get(&CLUSTERVERSIONS, None, "version")
                .is_some_and(|version| {
                    version["status"]["history"]
                        .as_array()
                        .into_iter()
                        .flatten()
                        .any(has_policies)
                })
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
