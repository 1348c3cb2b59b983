//! Drives one hosted cluster's etcd: its pods, and the operators' work on it.

use std::io;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use parking_lot::Mutex;
use windlass_sim_common::controllers::earlier;
use windlass_sim_common::store::resources::{
    HOSTEDCLUSTERS, HOSTEDCONTROLPLANES, JOBS, NODES, PODS, STATEFULSETS,
};
use windlass_sim_common::world::json::{condition_is, name, namespace};
use windlass_sim_common::world::shape::hosted_etcd::EtcdState;

use super::objects::{SNAPSHOT_RESTORED, named};
use super::plane::EtcdPlane;
use crate::context::{HostedChanges, HostedContext, HostedController, is_paused, stamp, yes};
use crate::state::ClusterKey;

/// The first release of the hypershift operator that repairs a member.
const REPAIRS_SINCE: u64 = 18;

pub(super) struct EtcdController {
    key: ClusterKey,
    namespace: String,
    plane: Arc<Mutex<EtcdPlane>>,
}

impl EtcdController {
    pub(super) fn new(key: &ClusterKey, plane: &Arc<Mutex<EtcdPlane>>) -> Self {
        Self { key: key.clone(), namespace: key.control_plane(), plane: Arc::clone(plane) }
    }

    fn step(
        &self,
        cx: &HostedContext<'_>,
        plane: &mut EtcdPlane,
    ) -> io::Result<Option<DateTime<Utc>>> {
        plane.follow_guest();
        let cluster = cx.living(&HOSTEDCLUSTERS, &self.key.namespace, &self.key.name);
        if !cx.warm {
            plane.stage(cluster.as_deref(), cx.now)?;
        }
        let mut due = plane.run_pods(cx.now, cx.warm)?;
        plane.has_writers = cx.runs(&self.namespace, "kube-apiserver") && plane.serves();
        self.report_restore(cx, plane);
        let is_supervised = |cluster: &Arc<serde_json::Value>| {
            cluster["spec"]["controllerAvailabilityPolicy"] == "HighlyAvailable"
                && cluster["spec"]["etcd"]["managementType"] == "Managed"
                && !is_paused(cluster, cx.now)
                && cx.operator_runs()
                && cx.state.operator_release(cx.site) >= REPAIRS_SINCE
        };
        if let Some(cluster) = cluster.filter(is_supervised) {
            due = earlier(due, plane.supervise_recovery(&cluster, cx.now)?);
        }
        Ok(earlier(due, plane.run_recovery_job(cx.now)))
    }

    /// The control-plane operator takes a restore for done when every pod is ready, whatever the
    /// members hold. It then drops the init container.
    fn report_restore(&self, cx: &HostedContext<'_>, plane: &EtcdPlane) {
        let has_restored = plane.pods.values().all(|pod| {
            pod.ready && named(&pod.object["spec"]["initContainers"], "etcd-init").is_some()
        });
        let is_to_fail = cx.warm && plane.shape.state == EtcdState::SnapshotUrlExpired;
        if plane.pods.is_empty() || !has_restored || is_to_fail {
            return;
        }
        let set = cx.get(&STATEFULSETS, &self.namespace, "etcd");
        if let Some(hcp) = cx.living(&HOSTEDCONTROLPLANES, &self.namespace, &self.key.name)
            && set.is_some_and(|set| set["spec"]["replicas"] == plane.pods.len())
            && !is_paused(&hcp, cx.now)
            && !condition_is(&hcp, SNAPSHOT_RESTORED, "True")
        {
            cx.edit(&HOSTEDCONTROLPLANES, &hcp, |hcp| {
                stamp(hcp, SNAPSHOT_RESTORED, &yes(""), cx.now);
            });
        }
    }
}

impl HostedController for EtcdController {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        changes.here.iter().any(|change| {
            let object = &change.object;
            let is_own = [PODS, STATEFULSETS, JOBS].contains(&change.resource)
                && namespace(object) == self.namespace
                && name(object).starts_with("etcd");
            is_own || [HOSTEDCLUSTERS, NODES].contains(&change.resource)
        })
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        let mut plane = self.plane.lock();
        self.step(cx, &mut plane).unwrap_or_else(|error| {
            plane.violate(&format!("the simulation failed: {error}"));
            Some(cx.now + chrono::TimeDelta::minutes(1))
        })
    }
}
