//! Which plugin the network operator has deployed, whatever its status says.

use windlass_cluster::views::{DaemonSet, Pod};
use windlass_cluster::{CallError, Cluster, Query};
use windlass_common::rbac::{Permission, on};

use crate::NetworkPlugin;

pub(crate) const READ_DAEMONS: &[Permission] =
    &[on("get", "apps", "daemonsets"), on("list", "", "pods")];

pub(crate) async fn of(
    cluster: &Cluster,
    plugin: NetworkPlugin,
) -> Result<Option<DaemonSet>, CallError> {
    cluster
        .get(Some(plugin.namespace()), plugin.daemons())
        .await
}

pub(crate) async fn is_deployed(
    cluster: &Cluster,
    plugin: NetworkPlugin,
) -> Result<bool, CallError> {
    match of(cluster, plugin).await {
        Ok(set) => Ok(set.is_some_and(|it| it.metadata.deletion_timestamp.is_none())),
        // The roles of earlier releases show only the pods.
        Err(error) if error.is_forbidden() => has_pods(cluster, plugin).await,
        Err(error) => Err(error),
    }
}

async fn has_pods(cluster: &Cluster, plugin: NetworkPlugin) -> Result<bool, CallError> {
    let query = Query {
        namespace: Some(plugin.namespace().to_owned()),
        ..Query::default()
    };
    let pods: Vec<Pod> = cluster.list(&query).await?;
    let staying = pods
        .iter()
        .filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let mut owners = staying.flat_map(|pod| pod.metadata.owner_references.iter().flatten());
    Ok(owners.any(|owner| owner.name == plugin.daemons()))
}
