//! The status of KubeletConfigs and ContainerRuntimeConfigs, for which the render controller waits.

use std::sync::Arc;

use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::store::ResourceType;
use windlass_sim_common::store::resources::{CONTAINERRUNTIMECONFIGS, KUBELETCONFIGS};
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{has_annotation, name, selects, text};

const KINDS: [&ResourceType; 2] = [&KUBELETCONFIGS, &CONTAINERRUNTIMECONFIGS];
/// Marks an object that its controller never gets to.
const UNOBSERVED: &str = "sim.windlass.dev/unobserved";
/// The first minor release whose render controller waits.
const WAITS_SINCE: u64 = 14;
/// The first in which it also waits before a new pool's first config.
const NEW_POOLS_WAIT_SINCE: u64 = 20;
/// How many conditions an object keeps.
const KEPT_CONDITIONS: usize = 3;

const RESERVED: [&str; 5] =
    ["cgroupDriver", "clusterDNS", "clusterDomain", "featureGates", "staticPodPath"];
const LOG_LEVELS: [&str; 7] = ["error", "fatal", "panic", "warn", "info", "debug", "trace"];
const MIN_PIDS_LIMIT: i64 = 20;

pub(super) fn have_changed(change_set: &ChangeSet) -> bool {
    KINDS.iter().any(|kind| change_set.of(kind))
}

/// Whether the render controller skips this pool. It says so only in its log.
pub(super) fn hold_up(cx: &ReconcileContext<'_>, pool: &Value, release: &Release) -> bool {
    let since = if text(pool, "/spec/configuration/name").is_empty() {
        NEW_POOLS_WAIT_SINCE
    } else {
        WAITS_SINCE
    };
    let mut all = KINDS.iter().flat_map(|kind| cx.store.list(kind));
    all.any(|config| is_for(&config, pool) && !has_succeeded(&config)) && release.ordinal() >= since
}

/// For the render controller, an empty selector matches every pool.
pub(super) fn is_for(config: &Value, pool: &Value) -> bool {
    let selector = &config["spec"]["machineConfigPoolSelector"];
    selector.is_object() && selects(selector, &pool["metadata"]["labels"])
}

/// Conditions are a history, and only the last one counts.
pub(super) fn has_succeeded(config: &Value) -> bool {
    let status = &config["status"];
    let last = status["conditions"].as_array().and_then(|all| all.last());
    status["observedGeneration"] == config["metadata"]["generation"]
        && last.is_some_and(|last| last["type"] == "Success")
}

/// Judges each object that is new, has changed, or has failed.
pub(super) fn report(cx: &ReconcileContext<'_>, pools: &[Arc<Value>]) {
    for kind in KINDS {
        for config in cx.store.list(kind) {
            if has_succeeded(&config) || has_annotation(&config, UNOBSERVED) {
                continue;
            }
            let mut condition = match validate(&config, pools) {
                Ok(()) => json!({ "type": "Success", "status": "True", "message": "Success" }),
                Err(why) => {
                    let message = format!("Error: {why}");
                    json!({ "type": "Failure", "status": "False", "message": message })
                }
            };
            condition["lastTransitionTime"] = json!(rfc3339(cx.now));
            cx.modify(kind, None, name(&config), |stored| {
                stored["status"] = status_with(&config, condition);
            });
        }
    }
}

fn status_with(config: &Value, condition: Value) -> Value {
    let earlier = config["status"]["conditions"].as_array();
    let mut all = earlier.cloned().unwrap_or_default();
    if all.last().is_none_or(|last| last["message"] != condition["message"]) {
        all.push(condition);
    }
    let kept = &all[all.len().saturating_sub(KEPT_CONDITIONS)..];
    json!({ "observedGeneration": config["metadata"]["generation"], "conditions": kept })
}

fn validate(config: &Value, pools: &[Arc<Value>]) -> Result<(), String> {
    let spec = &config["spec"];
    for field in RESERVED {
        let value = &spec["kubeletConfig"][field];
        if is_set(value) {
            return Err(format!(
                "KubeletConfiguration: {field} is not allowed to be set, but contains: {value}"
            ));
        }
    }
    let runtime = &spec["containerRuntimeConfig"];
    let pids = runtime["pidsLimit"].as_i64().unwrap_or(0);
    if pids != 0 && pids < MIN_PIDS_LIMIT {
        return Err(format!("invalid PidsLimit {pids}"));
    }
    let level = text(runtime, "/logLevel");
    if !level.is_empty() && !LOG_LEVELS.contains(&level) {
        return Err(format!("invalid LogLevel {level:?}"));
    }
    // For these controllers, an empty selector matches no pool.
    let selector = &spec["machineConfigPoolSelector"];
    let has_terms = is_set(&selector["matchLabels"]) || is_set(&selector["matchExpressions"]);
    if has_terms && pools.iter().any(|pool| is_for(config, pool)) {
        return Ok(());
    }
    let kind = text(config, "/kind");
    Err(format!("could not find any MachineConfigPool set for {kind}"))
}

fn is_set(value: &Value) -> bool {
    ![Value::Null, json!(""), json!([]), json!({})].contains(value)
}
