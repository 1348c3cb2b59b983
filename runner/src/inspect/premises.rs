//! Asks a cluster whether a premise of a run still holds.

use windlass_activities::in_force::is_etcd_whole;
use windlass_cluster::views::hosted::{HostedCluster, NodePool};
use windlass_cluster::views::{Deployment, MachineConfigPool, NetworkOperator, Node, View as _};
use windlass_cluster::{Cluster, HostedName, Query};
use windlass_engine::ActivityError;

use crate::run::overtaken::Premise;

pub(super) async fn is_broken(cluster: &Cluster, premise: &Premise) -> Result<bool, ActivityError> {
    Ok(match premise {
        Premise::WavePool(name) => {
            let pool: Option<MachineConfigPool> = cluster.get(None, name.as_str()).await?;
            pool.is_none()
        }
        Premise::WaveLabels(wave) => {
            let mut nodes: Vec<Node> = cluster.list(&Query::default()).await?;
            nodes.retain(|node| wave.nodes.iter().any(|it| it.name.as_str() == node.name()));
            nodes.iter().any(|node| node.label(&wave.label).is_none())
        }
        Premise::PlaybookDue(name, boot) => {
            let node: Option<Node> = cluster.get(None, name.as_str()).await?;
            node.is_some_and(|it| it.status.node_info.boot_id != *boot && !it.spec.unschedulable)
        }
        Premise::MigrationRequested => {
            let operator: NetworkOperator = cluster.must_get(None, "cluster").await?;
            operator.spec.migration.network_type.is_empty()
        }
        Premise::EtcdUnhealthy(hosted) => is_etcd_whole(cluster, hosted).await?,
        Premise::HostedCluster(hosted, uid) => uid_of(cluster, hosted).await?.as_ref() != Some(uid),
        Premise::NoSuccessor(hosted, uid) => {
            uid_of(cluster, hosted).await?.is_some_and(|it| it != *uid)
        }
        Premise::OperatorStopped(hosted) => {
            let plane = hosted.control_plane_namespace();
            let operator: Option<Deployment> = cluster.get(Some(&plane), Premise::OPERATOR).await?;
            operator.is_some_and(|it| it.spec.replicas != Some(0))
        }
        Premise::NodePool(hosted, name) => {
            let pool: Option<NodePool> = cluster.get(Some(&hosted.namespace), name).await?;
            pool.is_none()
        }
    })
}

async fn uid_of(cluster: &Cluster, hosted: &HostedName) -> Result<Option<String>, ActivityError> {
    let found: Option<HostedCluster> = cluster.get(Some(&hosted.namespace), &hosted.name).await?;
    Ok(found.and_then(|it| it.metadata.uid))
}
