//! Refuses to maintain the cluster that this process runs in: a drain would end the worker in the
//! middle of the step that caused it, and it might find no node to return to.

use tokio::sync::OnceCell;
use windlass_cluster::views::hosted::HostedCluster;
use windlass_cluster::{Cluster, ClusterId, Connection, Query};

use crate::failure::{Failure, FailureClass};
use crate::runner::Runner;

const ELSEWHERE: &str = "maintain it from another machine, and exclude it from this pod's files";

impl Runner {
    /// The id of the cluster that this process runs in; `None` outside a pod. A failure is not
    /// remembered.
    pub async fn own_cluster(&self) -> Result<Option<&'static ClusterId>, Failure> {
        static OWN: OnceCell<ClusterId> = OnceCell::const_new();
        let Some(connection) = Connection::in_cluster() else {
            return Ok(None);
        };
        let read = || async {
            let cluster = Box::pin(Cluster::connect(&connection)).await;
            cluster.map(|cluster| cluster.id().clone())
        };
        let own = OWN.get_or_try_init(read).await.map_err(|error| {
            Failure::new(
                FailureClass::Unavailable,
                format!(
                    "this pod can't tell which cluster it runs in, so it maintains none: {error}"
                ),
                "check that its service account may get the ClusterVersion and the namespace \
                 kube-system",
            )
        })?;
        Ok(Some(own))
    }

    /// A cluster has one worker for all its runs, so hosted workflows are refused too.
    pub(crate) async fn refuse_own_cluster(&self, cluster: &Cluster) -> Result<(), Failure> {
        if cluster.is_none() {
            return Ok(());
        }
        let Some(own) = self.own_cluster().await? else {
            return Ok(());
        };
        let id = cluster.id();
        let relation = if id == own {
            "is"
        } else if hosts(cluster, own).await? {
            "hosts"
        } else {
            return Ok(());
        };
        Err(Failure::new(
            FailureClass::Failed,
            format!("cluster {id} {relation} the cluster that this pod runs in"),
            ELSEWHERE,
        ))
    }
}

async fn hosts(cluster: &Cluster, own: &ClusterId) -> Result<bool, Failure> {
    let all = Query::default();
    match cluster.list_if_served::<HostedCluster>(&all).await {
        Ok(hosted) => Ok(hosted.iter().any(|one| one.spec.cluster_id == own.as_str())),
        // The roles of the hosted workflows have this right.
        Err(error) if error.is_forbidden() => Ok(false),
        Err(error) => Err(Failure::new(
            FailureClass::Unavailable,
            format!("can't tell whether cluster {} hosts this pod: {error}", cluster.id()),
            "check the cluster, then retry",
        )),
    }
}
