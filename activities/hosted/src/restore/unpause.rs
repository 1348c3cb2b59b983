//! Lets the deletion of a paused hosted cluster go through.
//!
//! Cluster API finalizes nothing that is paused. Unpausing the HostedCluster or a pool beforehand
//! would start whatever update the pause holds back, and the operator pauses Cluster API again for as
//! long as they are paused and alive. So the pauses are lifted once the operator is deleting.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::{Cluster, Patch, UntypedObject};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::{Reason, Verdict};
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::remains::Remains;
use crate::backup::kinds::{
    self, AGENT_CLUSTERS, AGENT_MACHINES, CAPI_CLUSTERS, CAPI_PAUSED, HOSTED_CLUSTERS,
    MACHINE_DEPLOYMENTS, MACHINE_SETS, MACHINES, NODE_POOLS, ObjectKind, PLATFORM_CLUSTERS,
    PLATFORM_MACHINES, grants,
};
use crate::rbac::{CONTROL_PLANE, HOSTED};
use crate::target::HostedRef;

const OWNERS: [ObjectKind; 2] = [NODE_POOLS, HOSTED_CLUSTERS];

/// The Cluster comes last: its pause covers the others. A pause on Agent protects a host.
fn pausable_kinds() -> Vec<ObjectKind> {
    let capi = [MACHINES, MACHINE_SETS, MACHINE_DEPLOYMENTS, CAPI_CLUSTERS];
    let mut all = [&PLATFORM_MACHINES[..], &PLATFORM_CLUSTERS, &capi].concat();
    all.retain(|kind| ![AGENT_MACHINES, AGENT_CLUSTERS].contains(kind));
    all
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LiftDeletionPauses {
    pub cluster: HostedRef,
    /// Of the HostedCluster that was deleted.
    pub uid: String,
}

impl LiftDeletionPauses {
    /// The objects to unpause now, and the state of the wait.
    pub(super) fn decide<'a>(
        &self,
        left: &'a Remains,
        now: Timestamp,
    ) -> (Vec<(ObjectKind, &'a UntypedObject)>, Verdict) {
        let cluster = &self.cluster;
        let is_alive = |one: &UntypedObject| one.uid() != self.uid || !one.is_terminating();
        if left.of(HOSTED_CLUSTERS).iter().any(is_alive) {
            let message = format!(
                "hosted cluster {cluster} is not the one that this run deleted, so nothing was \
                 unpaused; start a new run"
            );
            let code = "replaced";
            return (Vec::new(), Verdict::Failed { code, message });
        }
        let idle = left.idle_operator(cluster, now);
        if let Some(idle) = idle.filter(|_| !left.paused(now).is_empty()) {
            return (Vec::new(), Verdict::not_yet(idle));
        }
        let paused = left.all().filter(|(kind, one)| kinds::is_capi_paused(*kind, one));
        let paused: Vec<_> = paused.collect();
        let reasons = paused
            .iter()
            .map(|(kind, one)| Reason::waiting(kinds::named(*kind, one), "is being unpaused"));
        let evidence = || "no pause holds up the deletion".to_owned();
        let verdict = Verdict::from_reasons(reasons.collect(), evidence);
        (paused, verdict)
    }

    async fn lift(&self, cx: &ActivityContext<Cluster>) -> Result<Verdict, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        // The HostedCluster is read last, so the objects can't be those of a successor.
        let wanted = [pausable_kinds(), OWNERS.to_vec()].concat();
        let left = Remains::read(&management, &self.cluster, &wanted).await?;
        let (paused, verdict) = self.decide(&left, cx.now());
        for (kind, object) in paused {
            let mut patch = json!({"metadata": {"annotations": {CAPI_PAUSED: null}}});
            if kind == CAPI_CLUSTERS {
                patch["spec"] = json!({"paused": false});
            }
            management.patch_untyped(kind, object, &Patch::Merge(patch)).await?;
        }
        Ok(verdict)
    }
}

impl ClusterActivity for LiftDeletionPauses {
    card!("lift-deletion-pauses", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("lift any pause that holds up the deletion of {}", self.cluster)
    }

    fn requests(&self) -> Vec<String> {
        let plane = self.cluster.name.control_plane_namespace();
        vec![format!(
            "PATCH each paused Cluster API object in {plane}: remove {CAPI_PAUSED} and spec.paused"
        )]
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        [
            grants(CONTROL_PLANE, &["list", "patch"], &pausable_kinds()),
            grants(HOSTED, &["list"], &OWNERS),
        ]
        .concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(20))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, 1, &|| Box::pin(self.lift(&cx))).await
    }
}
