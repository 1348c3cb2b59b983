//! A cluster's human-readable name.

use crate::client::Cluster;
use crate::views::Infrastructure;

/// The prefix of an OpenShift cluster's cloud resources: `harbour-k8l84`. `None` if unreadable; the
/// name is only a convenience, and the ID suffices.
pub async fn cluster_name(cluster: &Cluster) -> Option<String> {
    cluster.check_openshift().ok()?;
    let infrastructure: Infrastructure = cluster.get(None, "cluster").await.ok()??;
    Some(infrastructure.status.infrastructure_name).filter(|name| !name.is_empty())
}
