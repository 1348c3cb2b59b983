//! What people call a cluster.

use crate::client::Cluster;
use crate::views::Infrastructure;

/// The name that everything of an OpenShift cluster begins with in its cloud: `harbour-k8l84`. None where it can't be read: a name is a
/// courtesy, and the id says the same.
pub async fn cluster_name(cluster: &Cluster) -> Option<String> {
    cluster.check_openshift().ok()?;
    let infrastructure: Infrastructure = cluster.get(None, "cluster").await.ok()??;
    Some(infrastructure.status.infrastructure_name).filter(|name| !name.is_empty())
}
