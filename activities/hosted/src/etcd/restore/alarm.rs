//! etcd keeps its alarms in its database, so a snapshot brings them back. A `CORRUPT` alarm says that
//! the members differed. After a restore they all have the same data, and it only blocks writes.
//! `NOSPACE` is left to a person: the restored database is as large as the one that was full.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::exec::CommandEffect;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card};
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use crate::etcd::container::{EtcdContainer, QUICK};
use crate::etcd::observe::read_etcd;
use crate::etcd::rbac::READ_ETCD;
use crate::limits;
use crate::target::HostedRef;

/// Disarms the `CORRUPT` alarms of an etcd that has no other problem.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DisarmEtcdAlarm {
    pub cluster: HostedRef,
}

impl DisarmEtcdAlarm {
    /// The code with which the wait for a restored etcd fails if this step would end it.
    pub const NEEDED: &str = "etcd-alarm";
}

impl ClusterActivity for DisarmEtcdAlarm {
    card!("disarm-etcd-alarm", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        "disarm the alarm that came back with the snapshot".to_owned()
    }

    fn requests(&self) -> Vec<String> {
        let namespace = self.cluster.name.control_plane_namespace();
        vec![format!("EXEC {namespace}/etcd-N: etcdctl alarm disarm")]
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        READ_ETCD.to_vec()
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let status = read_etcd(&management, &self.cluster).await?;
        if status.alarms().is_empty() {
            return Ok("etcd has no alarm".to_owned());
        }
        let leader = status.answering().find(|(_, report)| report.leads());
        let (Some((pod, _)), true) = (leader, status.has_only_stale_alarm()) else {
            let message = format!("the alarm stays: {}", status.problems().join("; "));
            return Err(ActivityError::transient("etcd-not-whole", message));
        };
        let container = EtcdContainer {
            cluster: &management,
            namespace: &self.cluster.name.control_plane_namespace(),
            pod,
        };
        container.etcdctl(&["alarm", "disarm"], CommandEffect::Write, QUICK).await?;
        Ok(format!("disarmed {}", status.alarms().join(", ")))
    }
}
