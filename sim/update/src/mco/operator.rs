//! The `machine-config` ClusterOperator. It finishes a release once the pools required for a
//! control-plane update have.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::store::resources::{CLUSTEROPERATORS, MACHINECONFIGPOOLS, MACHINECONFIGS};
use windlass_sim_common::world::graph::{Release, kubernetes, ordinal, parse};
use windlass_sim_common::world::json::{
    ConditionValue, annotation, condition, condition_is, has_condition, name, set_condition, text,
};
use windlass_sim_common::world::operators::{MACHINE_CONFIG, PayloadOperator};
use windlass_sim_common::world::pools::REQUIRED;
use windlass_sim_common::world::render::{GENERATED_BY, RELEASE, controller_version};
use windlass_sim_common::world::rhel::LAST_WITH_RHEL;

use super::passes::{FailedWait, PassState, Passes};

/// The last minor release that blocks a minor update while pools are updating.
const OBJECTS_WHILE_UPDATING: u64 = 15;
/// The last minor release whose operator reports kubelet skew. Only the API server operator blocks
/// on it.
const MENTIONS_KUBELETS: u64 = 17;
/// The last minor release whose operator is unavailable after a pass that has missed a daemon.
const LAST_UNAVAILABLE: u64 = 15;
const DAEMON_FAILED: &str = "MachineConfigDaemonFailed";
/// Maximum supported kubelet skew, in minor releases.
const SUPPORTED_SKEW: u64 = 1;
/// Timeout per node of the required pools before the operator goes degraded.
const NODE_TIMEOUT: TimeDelta = TimeDelta::minutes(10);

/// Writes the operator's status for its own release; returns when it times out.
pub(super) fn report(
    cx: &ReconcileContext<'_>,
    release: &Release,
    passes: &mut Passes,
) -> Option<DateTime<Utc>> {
    let operator = PayloadOperator::named(MACHINE_CONFIG)?;
    let object = cx.store.get(&CLUSTEROPERATORS, None, MACHINE_CONFIG)?;
    let pools = cx.store.list(&MACHINECONFIGPOOLS);
    let pools: Vec<&Value> = pools.iter().map(|p| &**p).collect();
    let running = operator_version(&object);
    let is_updating = running != release.version;
    let obstacle =
        if is_updating { pools.iter().find_map(|pool| obstacle(cx, pool, release)) } else { None };
    let required: u64 = pools
        .iter()
        .filter(|p| is_required(p))
        .filter_map(|p| p["status"]["machineCount"].as_u64())
        .sum();
    let timeout = NODE_TIMEOUT * i32::try_from(required).unwrap_or(i32::MAX);
    let pools_timeout = obstacle.is_some().then_some(timeout);
    let (complete, due) = match passes.advance(cx, &release.version, pools_timeout) {
        PassState::Succeeded => (is_updating, None),
        PassState::Waiting(due) => (false, due),
    };
    let upgradeable = upgradeable(
        cx,
        &pools,
        ordinal(&parse(if complete { &release.version } else { &running })),
    );
    let degraded = failed_pass(passes, obstacle.as_ref(), &release.version, is_updating)
        .or_else(|| failed_resync(cx, &pools, release))
        .unwrap_or_else(ConditionValue::no);
    let available = availability(&object, passes, release);
    let scripted = cx.shared.faults.degraded(MACHINE_CONFIG);
    let objection = cx.shared.shape.not_upgradeable.iter().any(|o| o.operator == MACHINE_CONFIG);
    let found = pools.iter().map(|p| (name(p), json!(summary(p))));
    let last_error = obstacle.iter().map(|o| ("lastSyncError", json!(o.message)));
    let extension: Value = found.chain(last_error).collect();
    if !complete
        && available.is_none()
        && object["status"]["extension"] == extension
        && has_condition(&object, "Degraded", &degraded)
        && has_condition(&object, "Upgradeable", &upgradeable)
    {
        return due;
    }
    cx.modify(&CLUSTEROPERATORS, None, MACHINE_CONFIG, |o| {
        if let Some(available) = &available {
            set_condition(o, "Available", available, cx.now);
        }
        if complete {
            show_complete(o, operator, release, cx.now);
        }
        o["status"]["extension"] = extension;
        if !scripted {
            set_condition(o, "Degraded", &degraded, cx.now);
        }
        if !objection {
            set_condition(o, "Upgradeable", &upgradeable, cx.now);
        }
    });
    due
}

/// The new `Available` condition, if the last pass changes it.
fn availability(object: &Value, passes: &Passes, release: &Release) -> Option<ConditionValue> {
    let versions = || format!("[{{operator {}}}]", operator_version(object));
    if let Some(FailedWait::Daemons(error)) = &passes.failure
        && release.ordinal() <= LAST_UNAVAILABLE
    {
        let message = format!("Cluster not available for {}: {error}", versions());
        let value = ConditionValue::new("False", DAEMON_FAILED, message);
        return (!has_condition(object, "Available", &value)).then_some(value);
    }
    let has_failed = condition(object, "Available").is_some_and(|it| it["reason"] == DAEMON_FAILED);
    has_failed.then(|| {
        let message = format!("Cluster has deployed {}", versions());
        ConditionValue::new("True", "AsExpected", message)
    })
}

/// `Degraded`, if the last pass has failed.
fn failed_pass(
    passes: &Passes,
    obstacle: Option<&Obstacle>,
    version: &str,
    is_updating: bool,
) -> Option<ConditionValue> {
    if let Some(FailedWait::Daemons(error)) = &passes.failure {
        let message = if is_updating {
            format!("Unable to apply {version}: {error}")
        } else {
            format!("Failed to resync {version} because: {error}")
        };
        return Some(ConditionValue::new("True", DAEMON_FAILED, message));
    }
    let obstacle = obstacle?;
    (obstacle.is_final || passes.failure.is_some()).then(|| obstacle.degraded(version))
}

/// Reports that the operator has reached `release`.
fn show_complete(
    object: &mut Value,
    operator: &PayloadOperator,
    release: &Release,
    now: DateTime<Utc>,
) {
    let [available, progressing, _] = operator.healthy(&release.version, 0, 0);
    object["status"]["versions"] = operator.versions(&release.version, &release.kubelet());
    set_condition(object, "Available", &ConditionValue::new("True", "AsExpected", available), now);
    set_condition(object, "Progressing", &ConditionValue::new("False", "", progressing), now);
}

/// A required pool that is paused with a config pending degrades the operator outside of updates,
/// too.
fn failed_resync(
    cx: &ReconcileContext<'_>,
    pools: &[&Value],
    release: &Release,
) -> Option<ConditionValue> {
    let pending = pools
        .iter()
        .filter(|pool| pool["spec"]["paused"] == true && !condition_is(pool, "Updated", "True"));
    let Obstacle { message, .. } = pending
        .filter_map(|pool| obstacle(cx, pool, release))
        .find(|obstacle| obstacle.is_final)?;
    Some(ConditionValue::new(
        "True",
        "RequiredPoolsFailed",
        format!("Failed to resync {} because: {message}", release.version),
    ))
}

/// Why the operator is not done with a release.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Obstacle {
    message: String,
    /// Whether the operator fails immediately instead of waiting for the timeout.
    is_final: bool,
}

impl Obstacle {
    fn degraded(&self, version: &str) -> ConditionValue {
        let Self { message, is_final } = self;
        let why = if *is_final {
            message.clone()
        } else {
            format!(
                "error during syncRequiredMachineConfigPools: [context deadline exceeded, \
                 {message}]"
            )
        };
        ConditionValue::new(
            "True",
            "RequiredPoolsFailed",
            format!("Unable to apply {version}: {why}"),
        )
    }
}

/// Why a pool blocks the operator: it is degraded, or it is required and not yet on the release.
fn obstacle(cx: &ReconcileContext<'_>, pool: &Value, release: &Release) -> Option<Obstacle> {
    let wait = |message| Some(Obstacle { message, is_final: false });
    let pool_name = name(pool);
    let counts = counts(pool);
    if condition_is(pool, "Degraded", "True") {
        return wait(format!(
            "error MachineConfigPool {pool_name} is not ready, retrying. Status: (pool degraded: \
             true {counts})"
        ));
    }
    if !is_required(pool) {
        return None;
    }
    let current = text(pool, "/status/configuration/name");
    let rendered = cx.store.get(&MACHINECONFIGS, None, current);
    let expected = controller_version(release);
    let has = rendered.as_ref().map_or("", |mc| annotation(mc, GENERATED_BY)).to_owned();
    if rendered.is_none_or(|mc| mc["metadata"]["annotations"][RELEASE] != release.version.as_str())
    {
        return wait(format!(
            "MachineConfigPool {pool_name} has not progressed to latest configuration: controller \
             version mismatch for {current} expected {expected} has {has}: {}, retrying",
            summary(pool)
        ));
    }
    if pool["metadata"]["generation"] == pool["status"]["observedGeneration"]
        && condition_is(pool, "Updated", "True")
    {
        return None;
    }
    if pool["spec"]["paused"] == true {
        let message = format!(
            "error required MachineConfigPool {pool_name} is paused and cannot sync until it is \
             unpaused"
        );
        return Some(Obstacle { message, is_final: true });
    }
    let degraded = pool["status"]["degradedMachineCount"].as_u64().unwrap_or(0);
    wait(format!(
        "error required MachineConfigPool {pool_name} is not ready, retrying. Status: ({counts}, \
         degraded: {degraded})"
    ))
}

fn counts(pool: &Value) -> String {
    let [total, ready, updated, unavailable] =
        ["machineCount", "readyMachineCount", "updatedMachineCount", "unavailableMachineCount"]
            .map(|key| pool["status"][key].as_u64().unwrap_or(0));
    format!("total: {total}, ready {ready}, updated: {updated}, unavailable: {unavailable}")
}

fn operator_version(object: &Value) -> String {
    let versions = object["status"]["versions"].as_array().into_iter().flatten();
    versions
        .filter(|v| v["name"] == "operator")
        .map(|v| text(v, "/version").to_owned())
        .next()
        .unwrap_or_default()
}

fn is_required(pool: &Value) -> bool {
    !pool["metadata"]["labels"][REQUIRED].is_null()
}

fn upgradeable(cx: &ReconcileContext<'_>, pools: &[&Value], running: u64) -> ConditionValue {
    let any = |kind: &str| pools.iter().any(|p| condition_is(p, kind, "True"));
    if any("Degraded") {
        let message = "One or more machine config pools are degraded, please see `oc get mcp` for \
             further details and resolve before upgrading";
        return ConditionValue::new("False", "DegradedPool", message);
    }
    if running <= OBJECTS_WHILE_UPDATING && any("Updating") {
        let message = "One or more machine config pools are updating, please see `oc get mcp` for \
             further details";
        return ConditionValue::new("False", "PoolUpdating", message);
    }
    if running == LAST_WITH_RHEL
        && let Some(refusal) = rhel_refusal(cx)
    {
        return refusal;
    }
    if running > MENTIONS_KUBELETS || any("Updating") {
        return ConditionValue::new("True", "AsExpected", "");
    }
    let control_plane = kubernetes(running);
    let oldest = *cx.informer.kubelets.keys().next().unwrap_or(&control_plane);
    match control_plane.saturating_sub(oldest) {
        0 => ConditionValue::new("True", "AsExpected", ""),
        skew if skew <= SUPPORTED_SKEW => ConditionValue::new(
            "True",
            "KubeletSkewPresent",
            "One or more nodes have an older kubelet than the control plane; this is supported",
        ),
        _ => {
            let message = format!(
                "One or more nodes have an unsupported kubelet version skew. Please see `oc get \
                 nodes` for details and upgrade all nodes so that they have a kubelet version of \
                 at least 1.{}.",
                control_plane - SUPPORTED_SKEW
            );
            ConditionValue::new("True", "KubeletSkewUnsupported", message)
        }
    }
}

/// The operator goes by the label, not by the image.
fn rhel_refusal(cx: &ReconcileContext<'_>) -> Option<ConditionValue> {
    let first = cx.informer.nodes.get(cx.informer.rhel.first()?)?;
    let message = format!(
        "{} RHEL nodes, including {} ({}), but OpenShift 4.19 requires RHCOS",
        cx.informer.rhel.len(),
        name(first),
        text(first, "/status/nodeInfo/osImage")
    );
    Some(ConditionValue::new("False", "RHELNodes", message))
}

/// A pool's entry in `status.extension`.
fn summary(pool: &Value) -> String {
    let count = |key: &str| pool["status"][key].as_u64().unwrap_or(0);
    let total = count("machineCount");
    let updated = count("updatedMachineCount");
    let ready = count("readyMachineCount");
    let target = text(pool, "/spec/configuration/name");
    let failing = |kind, what| {
        let found = condition(pool, kind).filter(|c| c["status"] == "True")?;
        Some(format!(
            "pool is degraded because {what} with {:?}: {:?}",
            text(found, "/reason"),
            text(found, "/message")
        ))
    };
    if let Some(why) = failing("RenderDegraded", "rendering fails")
        .or_else(|| failing("NodeDegraded", "nodes fail"))
    {
        return why;
    }
    if condition_is(pool, "Updated", "True") {
        return format!(
            "all {total} nodes are at latest configuration {}",
            text(pool, "/status/configuration/name")
        );
    }
    if condition_is(pool, "Updating", "True") {
        return format!(
            "{updated} (ready {ready}) out of {total} nodes are updating to latest configuration \
             {target}"
        );
    }
    // A paused pool with pending work is neither.
    "<unknown>".to_owned()
}
