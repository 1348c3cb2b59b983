//! Changes the HostedCluster while its pools are paused, and waits for its control plane.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::hosted::{HostedCluster, NodePool};
use windlass_cluster::views::{Conditions as _, View as _};
use windlass_cluster::{Cluster, Patch};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes,
};
use windlass_common::condition::Verdict;
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_engine::{ActivityContext, ActivityError};

use super::spec::SpecPatch;
use crate::limits;
use crate::pools::hold::rolls_unless_paused;
use crate::rbac::{GET_HOSTED, LIST_NODE_POOLS, PATCH_HOSTED};
use crate::state::{HostedObservation, about_hosted, state_permissions};
use crate::target::HostedRef;

/// The components that read the changed fields roll. Modelled, not measured.
pub const CONFIG_TIME: Spread = Spread::minutes(10, 25);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ChangeHostedConfig {
    pub cluster: HostedRef,
    pub spec: SpecPatch,
}

impl ChangeHostedConfig {
    fn patch(&self) -> Patch {
        Patch::Merge(json!({"spec": self.spec}))
    }
}

impl ClusterActivity for ChangeHostedConfig {
    card!("change-hosted-config", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("set {} of {}", self.spec.fields().join(", "), self.cluster)
    }

    fn requests(&self) -> Vec<String> {
        let name = &self.cluster.name;
        let line = patch_line::<HostedCluster>(Some(&name.namespace), &name.name, &self.patch());
        vec![line]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED, PATCH_HOSTED, LIST_NODE_POOLS]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let Self { cluster, spec } = &self;
        let management = cluster.management(cx.world()).await?;
        if spec.is_in_effect(cluster, &management).await? {
            return Ok(());
        }
        // A pool may have been added, scaled up or unpaused since the preflight.
        let mut pools = cluster.pools(&management).await?;
        pools.retain(rolls_unless_paused);
        if !pools.is_empty() {
            let names: Vec<&str> = pools.iter().map(NodePool::name).collect();
            let message = format!(
                "the change would roll the nodes of {} at once; end this run and start a new one, \
                 which pauses those pools first",
                names.join(", ")
            );
            return Err(ActivityError::permanent("pools-would-roll", message));
        }
        let name = &cluster.name;
        management.patch::<HostedCluster>(Some(&name.namespace), &name.name, &self.patch()).await?;
        Ok(())
    }
}

/// Waits until the control plane has the change. It renders a part of the nodes' configuration, so
/// a pool that is unpaused earlier would roll twice.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitHostedConfig {
    pub cluster: HostedRef,
    pub spec: SpecPatch,
    /// Whether the hosted API must answer.
    pub with_api: bool,
}

impl AwaitHostedConfig {
    async fn observe(&self, world: &Cluster) -> Result<Verdict, ActivityError> {
        let Self { cluster, spec, .. } = self;
        let management = cluster.management(world).await?;
        if !spec.is_in_effect(cluster, &management).await? {
            return Ok(Verdict::Failed { code: "undone", message: spec.undone(cluster) });
        }
        let state = HostedObservation::read(cluster, world, self.with_api).await?;
        let HostedObservation { hosted, plane, .. } = &state;
        let passed_on = hosted.current("ReconciliationSucceeded", hosted.generation());
        let taken_up = plane.current("ValidHostedControlPlaneConfiguration", plane.generation());
        let late = match (passed_on, taken_up) {
            (None, _) => Some("waits for the HyperShift operator to pass the change on"),
            (_, None) => Some("waits for its control-plane operator to see the change"),
            (Some(_), Some(_)) => None,
        };
        // The change may be what repairs the nodes.
        let mut reasons = state.own_troubles();
        reasons.extend(late.map(|what| about_hosted(cluster, what)));
        Ok(Verdict::from_reasons(reasons, || {
            format!("{cluster} has the new {}", spec.fields().join(", "))
        }))
    }
}

impl ClusterActivity for AwaitHostedConfig {
    card!("await-hosted-config", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        "wait until the control plane has the change".to_owned()
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        state_permissions()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        CONFIG_TIME
    }

    fn limits(&self) -> ActivityOptions {
        limits::waits_for(CONFIG_TIME)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        // The control-plane operator notices another key only at its next round, once a minute.
        let has_key = self.spec.fields().contains(&"sshKey");
        let samples = poll::samples_in(minutes(if has_key { 3 } else { 1 }));
        poll::until_met(&cx, samples, &|| Box::pin(self.observe(cx.world()))).await
    }
}
