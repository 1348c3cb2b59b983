//! Names and lookups that the controllers of node pools share.

use std::sync::Arc;

use serde_json::Value;
use windlass_sim_common::store::ResourceType;
use windlass_sim_common::store::resources::{
    AGENTMACHINES, AWSMACHINES, CAPI_CLUSTERS, CAPI_MACHINES, HOSTEDCLUSTERS, KUBEVIRTMACHINES,
};
use windlass_sim_common::world::json::{annotation, has_annotation, name, namespace, text};

use crate::context::{CAPI_PAUSED, HostedContext, is_deleting};
use crate::guest::Guest;
use crate::ledger::DestructionCause;
use crate::state::ClusterKey;

/// As an annotation `NAMESPACE/NAME` of a NodePool; as a node's label its name.
pub(super) const NODE_POOL: &str = "hypershift.openshift.io/nodePool";
pub(super) const RELEASE_VERSION: &str = "hypershift.openshift.io/release-version";
pub(super) const CURRENT_CONFIG: &str = "hypershift.openshift.io/nodePoolCurrentConfig";
pub(super) const CURRENT_CONFIG_VERSION: &str =
    "hypershift.openshift.io/nodePoolCurrentConfigVersion";
pub(super) const TARGET_CONFIG_VERSION: &str =
    "hypershift.openshift.io/nodePoolTargetConfigVersion";
pub(super) const MACHINE_TEMPLATE: &str = "hypershift.openshift.io/nodePoolPlatformMachineTemplate";
pub(super) const MAX_UNAVAILABLE: &str = "hypershift.openshift.io/nodePoolMaxUnavailable";
pub(super) const UPGRADE_GOES_ON: &str = "hypershift.openshift.io/nodePoolUpgradeInProgressTrue";
pub(super) const UPGRADE_FAILED: &str = "hypershift.openshift.io/nodePoolUpgradeInProgressFalse";
pub(super) const CLUSTER_NAME: &str = "cluster.x-k8s.io/cluster-name";
pub(super) const SET_NAME: &str = "cluster.x-k8s.io/set-name";
/// The limits of a deletion. A change reaches existing machines without a rollout.
pub(super) const TIMEOUTS: [&str; 2] = ["nodeDrainTimeout", "nodeVolumeDetachTimeout"];

/// What a pool's nodes shall run, in the terms by which changes are detected.
pub(super) struct WantedNodes {
    pub(super) version: String,
    /// The hash of its configuration.
    pub(super) config: String,
    /// The hash of that, the version and the cluster's global configuration.
    pub(super) config_version: String,
    /// The name of the platform's machine template.
    pub(super) template: String,
    /// Why the ignition server can't serve this configuration.
    pub(super) payload_error: Option<String>,
}

impl WantedNodes {
    /// The name of the Secret that new machines boot from.
    pub(super) fn user_data(&self, pool: &Value) -> String {
        format!("user-data-{}-{}", name(pool), self.config_version)
    }
}

/// The objects in a control plane's namespace that belong to a pool.
pub(super) fn of_pool(
    cx: &HostedContext<'_>,
    r: &ResourceType,
    ns: &str,
    pool: &Value,
) -> Vec<Arc<Value>> {
    let wanted = format!("{}/{}", namespace(pool), name(pool));
    let mut all = cx.store.list_in(r, ns);
    all.retain(|object| annotation(object, NODE_POOL) == wanted);
    all
}

/// The namespace and name of an object's NodePool.
pub(super) fn pool_of(object: &Value) -> (&str, &str) {
    annotation(object, NODE_POOL).split_once('/').unwrap_or_default()
}

/// The resource of a Machine's counterpart on its platform.
pub(super) fn infrastructure_of(machine: &Value) -> &'static ResourceType {
    match text(machine, "/spec/infrastructureRef/kind") {
        "AgentMachine" => &AGENTMACHINES,
        "KubevirtMachine" => &KUBEVIRTMACHINES,
        _ => &AWSMACHINES,
    }
}

/// A control plane's Cluster, unless it is paused or this Deployment does not run.
pub(super) fn active_cluster(
    cx: &HostedContext<'_>,
    ns: &str,
    deployment: &str,
) -> Option<Arc<Value>> {
    let cluster = cx.store.list_in(&CAPI_CLUSTERS, ns).pop();
    cluster.filter(|cluster| {
        cluster["spec"]["paused"] != true
            && !has_annotation(cluster, CAPI_PAUSED)
            && cx.runs(ns, deployment)
    })
}

/// Why a machine goes whose deletion no controller has explained.
pub(super) fn other_cause(cx: &HostedContext<'_>, key: &ClusterKey) -> DestructionCause {
    match cx.living(&HOSTEDCLUSTERS, &key.namespace, &key.name) {
        Some(_) => DestructionCause::Client,
        None => DestructionCause::ClusterDeleted,
    }
}

pub(super) fn delete_machine(
    cx: &HostedContext<'_>,
    guest: &Guest,
    machine: &Value,
    cause: DestructionCause,
) {
    if !is_deleting(machine) {
        let provider_id = text(machine, "/spec/providerID");
        guest.note_deletion(provider_id, cause);
        guest.change(provider_id, |instance| instance.cause = Some(cause));
        cx.delete(&CAPI_MACHINES, namespace(machine), name(machine));
    }
}

/// A number, or a percentage of `whole`.
pub(super) fn scaled(value: &Value, whole: usize, round_up: bool) -> usize {
    let percent = value.as_str().and_then(|text| text.trim_end_matches('%').parse::<usize>().ok());
    match percent {
        Some(percent) if round_up => (whole * percent).div_ceil(100),
        Some(percent) => whole * percent / 100,
        None => value.as_u64().and_then(|n| usize::try_from(n).ok()).unwrap_or(0),
    }
}
