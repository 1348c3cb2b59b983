//! Whether a cluster still has a temporary change.

use windlass_cluster::views::hosted::{HostedCluster, NodePool};
use windlass_cluster::views::{
    AdmissionPolicy, ApiResource, ClusterNetwork, ClusterVersion, Deployment, MachineConfigPool,
    MachineHealthCheck, Namespace, NetworkOperator, Node, NodeHealthCheck, PinnedImageSet,
    StatefulSet, View,
};
use windlass_cluster::{Cluster, HostedName, Query};
use windlass_engine::{ActivityError, Json};
use windlass_network::NetworkPlugin;
use windlass_openshift::guard::policy::{TICKETS, VERSION};
use windlass_openshift::machine_health::{self, is_ours};
use windlass_openshift::max_unavailable;
use windlass_openshift::pending::pending_update;
use windlass_operators::act::OperatorHold;
use windlass_update::prepull;
use windlass_update::rhel::PLAYBOOK_MARK;

/// Looks up the change with this persisted key. `None` if the cluster's API can't show it, as for
/// a VM or a file on a node.
pub async fn is_in_force(
    cluster: &Cluster,
    key: &str,
    prior: &Json,
) -> Result<Option<bool>, ActivityError> {
    if let Some(hold) = OperatorHold::of_key(key) {
        return hold.is_in_force(cluster).await.map(Some);
    }
    let parts: Vec<&str> = key.split('/').collect();
    Ok(Some(match parts[..] {
        ["pool", name, "paused"] => {
            let pool: Option<MachineConfigPool> = cluster.get(None, name).await?;
            pool.is_some_and(|pool| pool.spec.paused)
        }
        ["pool", name, "max-unavailable"] => {
            let pool: Option<MachineConfigPool> = cluster.get(None, name).await?;
            pool.as_ref().is_some_and(max_unavailable::is_changed)
        }
        ["pool", name, "wave"] => exists::<MachineConfigPool>(cluster, name).await?,
        ["node", name, "cordon" | "playbook"] => {
            let node: Option<Node> = cluster.get(None, name).await?;
            node.is_some_and(|it| it.spec.unschedulable || it.annotation(PLAYBOOK_MARK).is_some())
        }
        ["machine-health-check", name, "paused"] => {
            let namespace = Some(machine_health::NAMESPACE);
            let check: Option<MachineHealthCheck> = cluster.get(namespace, name).await?;
            check.is_some_and(|check| check.annotation(machine_health::PAUSED).is_some())
        }
        ["node-health-check", name, "paused"] => {
            let check: Option<NodeHealthCheck> = cluster.get(None, name).await?;
            check.is_some_and(|check| check.spec.pause_requests.iter().any(|by| is_ours(by)))
        }
        ["admission-policy", name] => {
            exists::<AdmissionPolicy>(cluster, name).await?
                || (name == TICKETS && exists::<AdmissionPolicy>(cluster, VERSION).await?)
        }
        ["update-request"] => {
            let version: ClusterVersion = cluster.must_get(None, "version").await?;
            pending_update(&version).is_some()
        }
        ["pinned-images"] => {
            let sets: Vec<PinnedImageSet> = cluster.list_if_served(&Query::default()).await?;
            sets.iter().any(|set| prepull::is_ours(set.name()))
        }
        ["network-migration"] => return is_migrating(cluster, prior).await,
        _ => return on_hosted(cluster, &parts, prior).await,
    }))
}

async fn exists<K: View>(cluster: &Cluster, name: &str) -> Result<bool, ActivityError> {
    Ok(cluster.get::<K>(None, name).await?.is_some())
}

/// A migration ends with the removal of the old plugin's namespace.
async fn is_migrating(cluster: &Cluster, from: &Json) -> Result<Option<bool>, ActivityError> {
    let Ok(from) = from.to::<NetworkPlugin>() else {
        return Ok(None);
    };
    let network: ClusterNetwork = cluster.must_get(None, "cluster").await?;
    let operator: NetworkOperator = cluster.must_get(None, "cluster").await?;
    Ok(Some(
        network.status.network_type == from.name()
            || !operator.spec.migration.network_type.is_empty()
            || exists::<Namespace>(cluster, from.namespace()).await?,
    ))
}

async fn on_hosted(
    cluster: &Cluster,
    key: &[&str],
    prior: &Json,
) -> Result<Option<bool>, ActivityError> {
    let [kind, namespace, name, ref rest @ ..] = *key else {
        return Ok(None);
    };
    // `NAME on CONTEXT` is on another management cluster.
    if name.contains(' ') {
        return Ok(None);
    }
    let plane = HostedName::new(namespace, name).control_plane_namespace();
    let found = match (kind, rest) {
        ("hosted-pause", []) => {
            is_paused(cluster, HostedCluster::RESOURCE, namespace, name, prior).await?
        }
        ("hosted-pause", [pool]) => {
            is_paused(cluster, NodePool::RESOURCE, namespace, pool, prior).await?
        }
        ("hosted-replicas", ["deployment", workload]) => {
            is_stopped(cluster, Deployment::RESOURCE, &plane, workload).await?
        }
        ("hosted-replicas", ["statefulset", workload]) => {
            is_stopped(cluster, StatefulSet::RESOURCE, &plane, workload).await?
        }
        _ => return Ok(None),
    };
    Ok(Some(found))
}

async fn is_paused(
    cluster: &Cluster,
    resource: ApiResource<'_>,
    namespace: &str,
    name: &str,
    prior: &Json,
) -> Result<bool, ActivityError> {
    let object = cluster.get_value(resource, Some(namespace), name).await?;
    let object = object.unwrap_or_default();
    let until = &object["spec"]["pausedUntil"];
    Ok(until.is_string() && *until != "false" && *until != prior.to_value())
}

async fn is_stopped(
    cluster: &Cluster,
    resource: ApiResource<'_>,
    namespace: &str,
    name: &str,
) -> Result<bool, ActivityError> {
    let object = cluster.get_value(resource, Some(namespace), name).await?;
    Ok(object.is_some_and(|object| object["spec"]["replicas"] == 0))
}
