//! Whether a cluster still has a temporary change, or has recovered from one.

use windlass_cluster::views::hosted::{HostedCluster, NodePool};
use windlass_cluster::views::{
    AdmissionPolicy, ApiResource, ClusterNetwork, ClusterVersion, Conditions as _, Deployment,
    MachineConfigPool, MachineHealthCheck, Namespace, NetworkOperator, Node, NodeHealthCheck,
    PinnedImageSet, StatefulSet, View,
};
use windlass_cluster::{Cluster, HostedName, Query};
use windlass_common::condition::not_ready;
use windlass_engine::{ActivityError, Json};
use windlass_hosted::HostedRef;
use windlass_hosted::etcd::read_etcd;
use windlass_network::NetworkPlugin;
use windlass_openshift::guard::policy::{TICKETS, VERSION};
use windlass_openshift::hosts::boots::Boot;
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

/// A migration ends with the removal of the old plugin's namespace, or is taken back before its
/// switch.
async fn is_migrating(cluster: &Cluster, from: &Json) -> Result<Option<bool>, ActivityError> {
    let Ok(from) = from.to::<NetworkPlugin>() else {
        return Ok(None);
    };
    let network: ClusterNetwork = cluster.must_get(None, "cluster").await?;
    let operator: NetworkOperator = cluster.must_get(None, "cluster").await?;
    let is_half_way = if network.status.network_type == from.name() {
        network.spec.network_type != from.name()
            || !network.status.migration.network_type.is_empty()
    } else {
        exists::<Namespace>(cluster, from.namespace()).await?
    };
    Ok(Some(is_half_way || !operator.spec.migration.network_type.is_empty()))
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

/// Whether a node is ready after another boot than this one, or has left the cluster. `Ready` alone
/// outlasts a shutdown.
pub async fn has_booted_since(cluster: &Cluster, boot: &Boot) -> Result<bool, ActivityError> {
    let Some(node) = cluster.get::<Node>(None, boot.node.as_str()).await? else {
        return Ok(true);
    };
    let boot_id = &node.status.node_info.boot_id;
    Ok(!boot_id.is_empty() && *boot_id != boot.boot_id && not_ready(&node).is_none())
}

pub async fn is_deleted(cluster: &Cluster, hosted: &HostedName) -> Result<bool, ActivityError> {
    let found: Option<HostedCluster> = cluster.get(Some(&hosted.namespace), &hosted.name).await?;
    Ok(found.is_none())
}

/// A paused HostedCluster keeps its last conditions, so this asks the Deployment.
pub async fn is_api_up(cluster: &Cluster, hosted: &HostedName) -> Result<bool, ActivityError> {
    let plane = hosted.control_plane_namespace();
    let api: Option<Deployment> = cluster.get(Some(&plane), "kube-apiserver").await?;
    Ok(api.is_some_and(|api| api.spec.replicas != Some(0) && api.status.available_replicas > 0))
}

/// Whether all members answer, and agree on their list, their leader and their keys.
pub async fn is_etcd_whole(cluster: &Cluster, hosted: &HostedName) -> Result<bool, ActivityError> {
    let status = read_etcd(cluster, &hosted.clone().into()).await?;
    Ok(status.problems().is_empty())
}

/// Whether a hosted cluster serves, without the pauses that a restore or a move ends last.
pub async fn is_in_service(cluster: &Cluster, hosted: &HostedRef) -> Result<bool, ActivityError> {
    let management = hosted.management(cluster).await?;
    let HostedName { namespace, name } = &hosted.name;
    let Some(found) = management.get::<HostedCluster>(Some(namespace), name).await? else {
        return Ok(false);
    };
    let is_paused = |until: &Option<String>| until.as_deref() == Some("true");
    let pools = hosted.pools(&management).await?;
    Ok(found.metadata.deletion_timestamp.is_none()
        && found.holds("Available").is_some()
        && !is_paused(&found.spec.paused_until)
        && !pools.iter().any(|pool| is_paused(&pool.spec.paused_until))
        && is_api_up(&management, &hosted.name).await?)
}
