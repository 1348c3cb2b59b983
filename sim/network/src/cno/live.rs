//! The limited live migration. Its whole state is in the conditions of `network.config`.
//!
//! The steps: deploy both plugins, roll out a routable MTU, roll it back, purge the old plugin.
//! Hosts change to OVN-Kubernetes in the second rollout, but to OpenShift SDN in the first.

use std::sync::Arc;

use semver::Version;
use serde_json::{Value, json};
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::store::resources::{
    DAEMONSETS, INFRASTRUCTURES, MACHINECONFIGPOOLS, MACHINECONFIGS, PODS,
};
use windlass_sim_common::world::graph::ordinal;
use windlass_sim_common::world::json::{
    ConditionValue, condition, condition_is, has_annotation, name, namespace, text,
};
use windlass_sim_common::world::network::{CLUSTER, IN_PROGRESS, LIVE_ANNOTATION, overhead};
use windlass_sim_common::world::render::{has_routable_mtu, prepared_for};
use windlass_sim_common::world::shape::NetworkPlugin::{self, Ovn, Sdn};

use super::spec::Spec;
use super::{deploy, release, subnets};

/// The first minor release that supports the annotation.
pub(super) const SINCE: u64 = 15;
/// Earlier releases migrate only the vendor's managed clusters.
const SELF_MANAGED_SINCE: Version = Version::new(4, 15, 31);

const MTU_READY: &str = "NetworkTypeMigrationMTUReady";
const AVAILABLE: &str = "NetworkTypeMigrationTargetCNIAvailable";
const IN_USE: &str = "NetworkTypeMigrationTargetCNIInUse";
const PURGED: &str = "NetworkTypeMigrationOriginalCNIPurged";
const POOL_DEGRADED: &str = "MachineConfigPoolDegraded";
const POOLS_UPDATING: &str = "MachineConfigPoolsUpdating";
const EGRESS_ROUTER: &str = "pod.network.openshift.io/assign-macvlan";

type Conditions = Vec<(&'static str, ConditionValue)>;

pub(super) fn is_requested(cx: &ReconcileContext<'_>, config: &Value) -> bool {
    has_annotation(config, LIVE_ANNOTATION) && ordinal(&release(cx)) >= SINCE
}

pub(super) fn is_in_progress(config: &Value) -> bool {
    condition_is(config, IN_PROGRESS, "True")
}

fn is_starting(config: &Value) -> bool {
    !is_in_progress(config) && config["spec"]["networkType"] != config["status"]["networkType"]
}

/// Checks the preconditions for starting. Skipped once the migration is in progress.
pub(super) fn validate(
    cx: &ReconcileContext<'_>,
    config: &Value,
    spec: &Spec,
) -> Result<(), String> {
    if !is_starting(config) {
        return Ok(());
    }
    let refuse = |why: &str| Err(format!("network type live migration is {why}"));
    if !matches!(NetworkPlugin::named(text(config, "/spec/networkType")), Some(Ovn | Sdn)) {
        return refuse("only supported for OVNKubernetes and OpenShiftSDN CNI");
    }
    if release(cx) < SELF_MANAGED_SINCE {
        return refuse("not supported on self managed clusters");
    }
    if cx
        .store
        .get(&INFRASTRUCTURES, None, CLUSTER)
        .is_some_and(|i| i["status"]["controlPlaneTopology"] == "External")
    {
        return refuse("not supported on HyperShift clusters");
    }
    if config["status"]["networkType"] != Sdn.name() {
        return Ok(());
    }
    if spec.settings(Sdn)["mode"] == "Multitenant" {
        return refuse("not supported on SDN Multitenant clusters");
    }
    subnets::validate_disjoint(&config["spec"], spec.settings(Ovn))?;
    if cx.store.list(&PODS).iter().any(|pod| has_annotation(pod, EGRESS_ROUTER)) {
        return refuse(&format!(
            "not supported for pods with {EGRESS_ROUTER:?} annotation. Please remove all egress \
             router pods"
        ));
    }
    Ok(())
}

/// Writes the step that the conditions call for into the operator's spec.
pub(super) fn advance(
    cx: &ReconcileContext<'_>,
    config: &Value,
    spec: &mut Spec,
) -> Result<(), &'static str> {
    if !is_in_progress(config) {
        return Ok(());
    }
    match condition(config, MTU_READY).map(|condition| text(condition, "/reason")) {
        None => return Err("condition \"NetworkTypeMigrationMTUReady\" not found"),
        Some(POOL_DEGRADED) => {
            return Err("MCP is degraded, network type migration cannot proceed");
        }
        Some(POOLS_UPDATING) => return Ok(()),
        Some(_) => {}
    }
    let target = text(config, "/spec/networkType");
    let mut migration = json!({ "mode": "Live", "networkType": target });
    let switches = match [IN_USE, MTU_READY, AVAILABLE]
        .map(|kind| condition_is(config, kind, "True"))
    {
        [false, false, false] if text(config, "/status/migration/networkType").is_empty() => false,
        [false, false, true] if spec.network_type() != target => {
            migration["mtu"] = routable_mtu(cx, &config["status"]);
            target == Sdn.name()
        }
        [false, true, _] => true,
        [true, _, true] => {
            migration = Value::Null;
            true
        }
        _ => return Ok(()),
    };
    if switches {
        spec.set_type(target);
    }
    spec.set_migration(migration);
    Ok(())
}

/// The MTU that fits both overlays.
fn routable_mtu(cx: &ReconcileContext<'_>, status: &Value) -> Value {
    status.pointer("/migration/mtu").cloned().unwrap_or_else(|| {
        let from = status["clusterNetworkMTU"].as_u64().unwrap_or(0);
        let to = if status["networkType"] == Ovn.name() {
            from
        } else {
            from.saturating_sub(overhead(Ovn) - overhead(Sdn))
        };
        json!({
            "network": { "from": from, "to": to },
            "machine": { "to": deploy::probed_mtu(cx) },
        })
    })
}

/// The conditions to set now, or why the migration can't start.
pub(super) fn conditions(
    cx: &ReconcileContext<'_>,
    config: &Value,
    spec: &Spec,
) -> Result<Conditions, String> {
    validate(cx, config, spec)?;
    let (overall, steps) = if is_starting(config) {
        (
            ConditionValue::new(
                "True",
                "NetworkTypeMigrationStarted",
                "Network type migration is started",
            ),
            ConditionValue::new(
                "False",
                "NetworkTypeMigrationInitialized",
                "network operator initialize network type migration status",
            ),
        )
    } else if let Some(progress) =
        is_in_progress(config).then(|| progress(cx, config, spec)).flatten()
    {
        return Ok(progress);
    } else {
        // Also applies if the annotation is set but no migration ever ran.
        (
            ConditionValue::new(
                "False",
                "NetworkTypeMigrationCompleted",
                "Network type migration is completed",
            ),
            ConditionValue::new(
                "Unknown",
                "NetworkTypeMigrationNotInProgress",
                "Network type migration is not in progress",
            ),
        )
    };
    let steps = [MTU_READY, AVAILABLE, IN_USE, PURGED].map(|kind| (kind, steps.clone()));
    Ok(steps.into_iter().chain([(IN_PROGRESS, overall)]).collect())
}

/// Progress of the steps; `None` when the migration is complete.
fn progress(cx: &ReconcileContext<'_>, config: &Value, spec: &Spec) -> Option<Conditions> {
    let pools = cx.store.list(&MACHINECONFIGPOOLS);
    if let Some(unstable) = unstable_pool(&pools) {
        return Some(vec![(IN_USE, unstable.clone()), (MTU_READY, unstable)]);
    }
    // A paused pool is not updating, and no condition names it.
    let applied = |matches: &dyn Fn(&Value) -> bool| {
        let current = |pool: &Value| {
            cx.store.get(&MACHINECONFIGS, None, text(pool, "/status/configuration/name"))
        };
        if pools.iter().all(|pool| current(pool).is_some_and(|rendered| matches(&rendered))) {
            ConditionValue::new(
                "True",
                "MachineConfigApplied",
                "The desired MachineConfig is applied to cluster",
            )
        } else {
            ConditionValue::new(
                "False",
                "MachineConfigNotApplied",
                "The desired MachineConfig is not applied to cluster",
            )
        }
    };
    let (target, original) =
        if config["spec"]["networkType"] == Sdn.name() { (Sdn, Ovn) } else { (Ovn, Sdn) };
    let sets = cx.store.list(&DAEMONSETS);
    let mut needed =
        [Ovn, Sdn].into_iter().filter(|plugin| *plugin == target || !spec.target().is_empty());
    let deployed = || {
        ConditionValue::new("True", "TargetCNIDeployed", format!("{} is deployed", target.name()))
    };
    let purged = purge_condition(&sets, original);
    let steps = vec![
        (
            IN_USE,
            applied(&|rendered| {
                prepared_for(rendered) == Some(target) && !has_routable_mtu(rendered)
            }),
        ),
        (MTU_READY, applied(&has_routable_mtu)),
        (AVAILABLE, needed.find_map(|plugin| unavailable(&sets, plugin)).unwrap_or_else(deployed)),
        (PURGED, purged),
    ];
    steps.iter().any(|(kind, step)| *kind != MTU_READY && step.status != "True").then_some(steps)
}

/// The condition for the first degraded pool, or else the first updating one.
fn unstable_pool(pools: &[Arc<Value>]) -> Option<ConditionValue> {
    let first =
        |kind| pools.iter().find(|pool| condition_is(pool, kind, "True")).map(|pool| name(pool));
    let degraded = |pool| {
        ConditionValue::new(
            "False",
            POOL_DEGRADED,
            format!("MachineConfig Pool {pool} is degraded"),
        )
    };
    let updating = |pool| {
        ConditionValue::new(
            "False",
            POOLS_UPDATING,
            format!("MachineConfigPools {pool} is updating"),
        )
    };
    first("Degraded").map(degraded).or_else(|| first("Updating").map(updating))
}

/// Whether the original plugin has been removed.
fn purge_condition(sets: &[Arc<Value>], original: NetworkPlugin) -> ConditionValue {
    absent(sets, original).map_or_else(
        || {
            ConditionValue::new(
                "False",
                "OriginalCNINotPurged",
                "The original CNI plugin is running in the cluster",
            )
        },
        |message| ConditionValue::new("True", "OriginalCNIPurged", message),
    )
}

/// The message for a plugin whose namespace has no DaemonSet; an administrator's own counts, too.
fn absent(sets: &[Arc<Value>], plugin: NetworkPlugin) -> Option<String> {
    let (within, _) = plugin.daemon_set();
    sets.iter()
        .all(|set| namespace(set) != within)
        .then(|| format!("No daemonSet running in the namespace {within}"))
}

fn unavailable(sets: &[Arc<Value>], plugin: NetworkPlugin) -> Option<ConditionValue> {
    if let Some(message) = absent(sets, plugin) {
        return Some(ConditionValue::new("False", "TargetCNINotDeployed", message));
    }
    let set = sets
        .iter()
        .find(|set| namespace(set) == plugin.daemon_set().0 && !deploy::is_ready(set))?;
    Some(ConditionValue::new(
        "False",
        "TargetCNINotReady",
        format!("DaemonSet {} is not ready", name(set)),
    ))
}
