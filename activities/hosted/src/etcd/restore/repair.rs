//! The operator starts its repair for any crashing member. Without a quorum that can't succeed, but
//! its Job keeps trying for over half an hour.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::hosted::BatchJob;
use windlass_cluster::views::{Pod, View};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card};
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use crate::etcd::layout::RECOVERY_JOB;
use crate::etcd::observe::read_members;
use crate::etcd::rbac::{DELETE_POD, GET_JOB, READ_ETCD};
use crate::etcd::status::OperatorRepair;
use crate::limits;
use crate::target::HostedRef;

/// Deletes the operator's Job and its pods, if it runs without a quorum.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StopEtcdRepair {
    pub cluster: HostedRef,
}

async fn delete<K: View>(management: &Cluster, object: &K) -> Result<(), ActivityError> {
    let namespace = Some(object.namespace_name());
    match management.delete::<K>(namespace, object.name(), object.uid_text()).await {
        Err(error) if error.is_not_found() || error.is_precondition() => Ok(()),
        outcome => Ok(outcome?),
    }
}

impl ClusterActivity for StopEtcdRepair {
    card!("stop-etcd-repair", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        "end the operator's repair of etcd, if it runs without a quorum".to_owned()
    }

    fn requests(&self) -> Vec<String> {
        let jobs = BatchJob::RESOURCE.path(Some(&self.cluster.name.control_plane_namespace()));
        vec![format!("DELETE {jobs}/{RECOVERY_JOB}, and its pods")]
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        let delete_job = Permission { verb: "delete", ..GET_JOB };
        [READ_ETCD, &[delete_job, DELETE_POD]].concat()
    }

    fn limits(&self) -> ActivityOptions {
        limits::on_disk()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let namespace = self.cluster.name.control_plane_namespace();
        let job: Option<BatchJob> = management.get(Some(&namespace), RECOVERY_JOB).await?;
        let status = read_members(&management, &self.cluster).await?;
        if status.has_quorum() {
            return Ok("etcd has a quorum".to_owned());
        }
        match job {
            Some(job) if status.repair == OperatorRepair::Running => {
                delete(&management, &job).await?;
            }
            Some(_) => return Ok("the operator's repair has ended".to_owned()),
            None => {}
        }
        // A deleted Job leaves its pods behind.
        let of_job = format!("job-name={RECOVERY_JOB}");
        let pods: Vec<Pod> = management.list(&self.cluster.in_control_plane(Some(&of_job))).await?;
        for pod in &pods {
            delete(&management, pod).await?;
        }
        Ok(format!("there is no Job {RECOVERY_JOB}"))
    }
}
