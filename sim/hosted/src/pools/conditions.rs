//! The conditions of a NodePool.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use windlass_sim_common::world::graph::{Release, name_of, ordinal, parse};
use windlass_sim_common::world::json::{
    ConditionValue, annotation, condition, condition_is, has_annotation, name, text,
};

use super::common::{
    CURRENT_CONFIG, RELEASE_VERSION, UPGRADE_FAILED, UPGRADE_GOES_ON, WantedNodes,
};
use crate::context::{HostedContext, is_paused, no, yes};
use crate::releases::{look_up, unsupported};

/// How many minor releases a pool may be behind before a condition says so.
const MAX_SKEW: u64 = 3;
/// The first release of the operator that has that condition.
const REPORTS_SKEW_SINCE: u64 = 21;
/// The first release of the operator that has `status.nodesInfo`.
const REPORTS_NODES_SINCE: u64 = 22;

pub(super) type PoolConditions = Vec<(&'static str, ConditionValue)>;

/// The pool's release, or why it is refused. Only a higher minor release than the cluster's is.
pub(super) fn release<'a>(
    cx: &HostedContext<'a>,
    cluster: &Value,
    pool: &Value,
) -> Result<&'a Release, String> {
    let release = look_up(cx, cluster, text(pool, "/spec/release/image"))
        .map_err(|unreadable| unreadable.message)?;
    let ended = history(cluster).find(|entry| entry["completionTime"].is_string());
    let wanted = || {
        cx.state
            .release(text(cluster, "/spec/release/image"))
            .map_or("", |release| &release.version)
    };
    let newest = ended.map_or_else(wanted, |entry| text(entry, "/version"));
    let current = pool["status"]["version"].as_str();
    unsupported(release, current, &name_of(ordinal(&parse(newest)))).map_or(Ok(release), Err)
}

fn history(cluster: &Value) -> impl Iterator<Item = &Value> {
    cluster["status"]["version"]["history"].as_array().into_iter().flatten()
}

/// The conditions that are judged before the release.
pub(super) fn early(pool: &Value) -> PoolConditions {
    let scaling =
        if pool["spec"]["autoScaling"].is_null() { no("AsExpected", "") } else { yes("") };
    vec![("AutoscalingEnabled", scaling), ("UpdateManagementEnabled", yes(""))]
}

/// The conditions that are judged only with valid input, and otherwise stay as they were.
pub(super) fn late(
    cx: &HostedContext<'_>,
    cluster: &Value,
    pool: &Value,
    target: &WantedNodes,
    group: &Value,
    machines: &[Arc<Value>],
) -> PoolConditions {
    let config = annotation(pool, CURRENT_CONFIG);
    let version = text(pool, "/status/version");
    let [payload, reached] = ignition(cx, pool, target, group, machines);
    let mut all = vec![
        ("UpdatingConfig", updating("config", config, &target.config, group)),
        ("UpdatingVersion", updating("version", version, &target.version, group)),
        ("ValidGeneratedPayload", payload),
        ("ReachedIgnitionEndpoint", reached),
        ("AllMachinesReady", summed(pool, machines, "Ready", "ready")),
        ("AllNodesHealthy", summed(pool, machines, "NodeHealthy", "healthy")),
        ("ValidPlatformConfig", yes("All is well")),
    ];
    if cx.state.operator_release(cx.site) >= REPORTS_SKEW_SINCE {
        all.push(("SupportedVersionSkew", skew(cluster, &target.version)));
    }
    if pool["spec"]["platform"]["type"] == "KubeVirt" {
        all.push(("KubeVirtNodesLiveMigratable", live_migratable(cx, cluster, pool)));
    }
    all
}

/// `ValidGeneratedPayload` and `ReachedIgnitionEndpoint`. Both read the token of the wanted
/// configuration, which a paused pool does not get.
fn ignition(
    cx: &HostedContext<'_>,
    pool: &Value,
    target: &WantedNodes,
    group: &Value,
    machines: &[Arc<Value>],
) -> [ConditionValue; 2] {
    let has_booted = condition_is(pool, "ReachedIgnitionEndpoint", "True")
        || machines.iter().any(|machine| !machine["status"]["nodeRef"].is_null());
    let in_use = group["spec"]["template"]["spec"]["bootstrap"]["dataSecretName"].as_str();
    let is_pending = in_use.is_some_and(|in_use| in_use != target.user_data(pool));
    let (payload, unreached) = if is_pending && is_paused(pool, cx.now) {
        let token = format!("token-{}-{}", name(pool), target.config_version);
        let missing = no("NotFound", format!("Secret \"{token}\" not found"));
        (missing.clone(), missing)
    } else {
        let payload = target.payload_error.as_ref().map_or_else(
            || yes("Payload generated successfully"),
            |why| ConditionValue::new("", "InvalidConfig", why),
        );
        (payload, no("ignitionNotReached", ""))
    };
    let is_in_place = pool["spec"]["management"]["upgradeType"] == "InPlace";
    let is_reached = has_booted && (is_in_place || payload.status == "True");
    [payload, if is_reached { yes("") } else { unreached }]
}

/// False both when an update is complete and when an in-place update has failed.
fn updating(what: &str, current: &str, wanted: &str, in_place_set: &Value) -> ConditionValue {
    if current == wanted {
        no("AsExpected", "")
    } else if has_annotation(in_place_set, UPGRADE_FAILED) {
        no("InplaceUpgradeFailed", annotation(in_place_set, UPGRADE_FAILED))
    } else if has_annotation(in_place_set, UPGRADE_GOES_ON) {
        yes(annotation(in_place_set, UPGRADE_GOES_ON))
    } else {
        yes(format!("Updating {what} in progress. Target {what}: {wanted}"))
    }
}

fn live_migratable(cx: &HostedContext<'_>, cluster: &Value, pool: &Value) -> ConditionValue {
    let mut shapes =
        cx.state.cluster_shape(name(cluster)).into_iter().flat_map(|shape| &shape.pools);
    if shapes.any(|shape| shape.name == name(pool) && !shape.live_migratable) {
        no("DisksNotLiveMigratable", "The machines have disks that are not shared")
    } else {
        yes("All is well")
    }
}

/// Only reports; the pool rolls regardless.
fn skew(cluster: &Value, version: &str) -> ConditionValue {
    let completed = history(cluster).find(|entry| entry["state"] == "Completed");
    let own =
        completed.or_else(|| history(cluster).next()).map_or("", |entry| text(entry, "/version"));
    if own.is_empty() {
        return ConditionValue::new(
            "Unknown",
            "ValidationFailed",
            "HostedCluster version is not available yet",
        );
    }
    let position = |version: &str| (ordinal(&parse(version)), parse(version).patch);
    if position(version) > position(own) {
        no(
            "UnsupportedSkew",
            format!(
                "NodePool version {version} cannot be higher than the HostedCluster version {own}"
            ),
        )
    } else if position(version).0 + MAX_SKEW < position(own).0 {
        no(
            "UnsupportedSkew",
            format!("NodePool version {version} is too old for the HostedCluster version {own}"),
        )
    } else {
        yes("Release image version is valid")
    }
}

/// Sums up one condition of all machines.
fn summed(pool: &Value, machines: &[Arc<Value>], kind: &str, state: &str) -> ConditionValue {
    if machines.is_empty() && pool["spec"]["replicas"] == 0 {
        return no("AsExpected", "NodePool set to no replicas");
    }
    if machines.is_empty() {
        return no("NotFound", "No Machines are created");
    }
    let failing: Vec<(&str, &str)> = machines
        .iter()
        .filter(|machine| !condition_is(machine, kind, "True"))
        .map(|machine| {
            (
                name(machine),
                condition(machine, kind)
                    .map_or("WaitingForNodeRef", |found| text(found, "/reason")),
            )
        })
        .collect();
    let Some((_, reason)) = failing.first() else {
        return yes("All is well");
    };
    let lines: Vec<String> =
        failing.iter().map(|(machine, reason)| format!("Machine {machine}: {reason}")).collect();
    no(
        reason,
        format!(
            "{} of {} machines are not {state}\n{}\n",
            failing.len(),
            machines.len(),
            lines.join("\n")
        ),
    )
}

/// `status.nodesInfo`.
pub(super) fn nodes_info(cx: &HostedContext<'_>, pool: &Value, machines: &[Arc<Value>]) -> Value {
    let mut counts: BTreeMap<(&str, &str), [usize; 2]> = BTreeMap::new();
    for machine in machines.iter().filter(|machine| !machine["status"]["nodeInfo"].is_null()) {
        let release = match annotation(machine, RELEASE_VERSION) {
            "" => text(pool, "/status/version"),
            own => own,
        };
        let versions = (release, text(machine, "/status/nodeInfo/kubeletVersion"));
        counts.entry(versions).or_default()
            [usize::from(condition_is(machine, "NodeHealthy", "True"))] += 1;
    }
    let entry = |((release, kubelet), [unready, ready]): ((&str, &str), [usize; 2])| {
        json!({
            "ocpVersion": release,
            "kubeletVersion": kubelet,
            "readyNodeCount": ready,
            "unreadyNodeCount": unready,
        })
    };
    if counts.is_empty() || cx.state.operator_release(cx.site) < REPORTS_NODES_SINCE {
        return Value::Null;
    }
    json!({ "nodeVersions": counts.into_iter().map(entry).collect::<Vec<_>>() })
}
