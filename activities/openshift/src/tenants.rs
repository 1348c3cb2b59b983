//! The hosted clusters of a management cluster that is being updated. Its drains move their
//! control planes.

use windlass_cluster::views::hosted::HostedCluster;
use windlass_cluster::views::{Pod, View as _};
use windlass_cluster::{Cluster, Query};
use windlass_common::condition::{Reason, Verdict};
use windlass_common::poll;
use windlass_common::rbac::{Permission, on};
use windlass_engine::{ActivityContext, ActivityError};

pub const LIST_HOSTED: Permission = on("list", HYPERSHIFT, "hostedclusters");

/// The label of every pod of a hosted control plane.
pub const CONTROL_PLANE_POD: &str = "hypershift.openshift.io/hosted-control-plane";

const MEMBERS: usize = 3;

/// The pods of a hosted cluster's etcd. There are none if it is external, or scaled to zero.
pub fn etcd_pods<'a>(hosted: &HostedCluster, pods: &'a [Pod]) -> Vec<&'a Pod> {
    let namespace = hosted.hosted_name().control_plane_namespace();
    let is_member =
        |pod: &&Pod| pod.namespace_name() == namespace && pod.label("app") == Some("etcd");
    pods.iter().filter(is_member).collect()
}

/// Says how many members are ready, if a highly available etcd could not spare one.
pub fn etcd_shortage(hosted: &HostedCluster, pods: &[Pod]) -> Option<String> {
    let members = etcd_pods(hosted, pods);
    let ready = members.iter().filter(|pod| pod.runs() && pod.is_ready());
    let ready = ready.count();
    let is_exposed = !members.is_empty() && !hosted.is_single_replica() && ready < MEMBERS;
    is_exposed.then(|| format!("has {ready} of {MEMBERS} etcd members ready"))
}

/// Waits until every hosted etcd has all its members. Returns at once on any other cluster, and
/// for a login that may not list hosted clusters: the preflight has reported that.
pub async fn await_hosted_etcds(cx: &ActivityContext<Cluster>) -> Result<(), ActivityError> {
    poll::until_met(cx, 1, &|| Box::pin(observe(cx.world()))).await.map(drop)
}

async fn observe(cluster: &Cluster) -> Result<Verdict, ActivityError> {
    let hosted: Vec<HostedCluster> = match cluster.list_if_served(&Query::default()).await {
        Err(error) if error.is_forbidden() => Vec::new(),
        listed => listed?,
    };
    let mut reasons = Vec::new();
    if !hosted.is_empty() {
        let members = Query { labels: Some("app=etcd".to_owned()), ..Query::default() };
        let pods: Vec<Pod> = cluster.list(&members).await?;
        reasons.extend(hosted.iter().filter_map(|hosted| {
            let name = hosted.hosted_name();
            let namespace = name.control_plane_namespace();
            let shortage = etcd_shortage(hosted, &pods)?;
            let reason = Reason::waiting(format!("hosted cluster {name}"), shortage);
            Some(reason.look(format!("oc -n {namespace} get pods -l app=etcd -o wide")))
        }));
    }
    Ok(Verdict::from_reasons(reasons, String::new))
}

pub const HYPERSHIFT: &str = "hypershift.openshift.io";
