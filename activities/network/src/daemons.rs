//! Which plugin the network operator has deployed, whatever its status says.

use windlass_cluster::views::{DaemonSet, Pod, timestamp};
use windlass_cluster::{CallError, Cluster, Query};
use windlass_common::rbac::{Permission, on};
use windlass_engine::Timestamp;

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
        Err(error) if error.is_forbidden() => Ok(!pods(cluster, plugin).await?.is_empty()),
        Err(error) => Err(error),
    }
}

/// When the switch to a plugin took effect, or a later time.
pub(crate) async fn deployed_at(
    cluster: &Cluster,
    plugin: NetworkPlugin,
) -> Result<Option<Timestamp>, CallError> {
    let objects: Vec<_> = match of(cluster, plugin).await {
        Ok(set) => set.into_iter().map(|it| it.metadata).collect(),
        Err(error) if error.is_forbidden() => pods(cluster, plugin)
            .await?
            .into_iter()
            .map(|it| it.metadata)
            .collect(),
        Err(error) => return Err(error),
    };
    Ok(objects
        .iter()
        .filter_map(|it| it.creation_timestamp.as_ref().map(timestamp))
        .min())
}

async fn pods(cluster: &Cluster, plugin: NetworkPlugin) -> Result<Vec<Pod>, CallError> {
    let query = Query {
        namespace: Some(plugin.namespace().to_owned()),
        ..Query::default()
    };
    let mut pods: Vec<Pod> = cluster.list(&query).await?;
    pods.retain(|pod| {
        let mut owners = pod.metadata.owner_references.iter().flatten();
        pod.metadata.deletion_timestamp.is_none() && owners.any(|it| it.name == plugin.daemons())
    });
    Ok(pods)
}
