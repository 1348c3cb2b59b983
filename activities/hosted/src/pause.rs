//! Pausing a hosted cluster or one of its node pools. A pause is a tree, not a field: it counts
//! once the operators below have seen it.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::hosted::{CapiCluster, HostedCluster, HostedControlPlane, NodePool};
use windlass_cluster::views::{Conditions, Pod, Status, View};
use windlass_cluster::{Cluster, Patch};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::{Reason, Verdict};
use windlass_common::rbac::{Permission, within};
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_common::{poll, undone};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::tenants::HYPERSHIFT;

use crate::pods::awaited_pods;
use crate::rbac::{
    CAPI, CONTROL_PLANE, GET_CONTROL_PLANE, GET_HOSTED, HOSTED, LIST_NODE_POOLS, PATCH_HOSTED,
};
use crate::silent::{FIND_STRANDED, Stranded};
use crate::state::reconcile_reason;
use crate::target::HostedRef;

/// Reads `spec.pausedUntil` of a hosted cluster and its pools.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadHostedPause {
    pub cluster: HostedRef,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct HostedPauses {
    pub cluster: Option<String>,
    /// Every pool, by name.
    pub pools: Vec<(String, Option<String>)>,
    /// The release image that each pool, or the cluster itself, asks for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    releases: Vec<(Option<String>, String)>,
    /// The pauses that no run has set for its suspension, likewise, each with its value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    foreign: Vec<(Option<String>, String)>,
}

/// The value of a pause, unless a suspension has set it.
fn foreign_pause(object: &impl View, until: Option<&str>) -> Option<String> {
    let is_foreign = undone::is_foreign(object.meta(), "/f:spec/f:pausedUntil");
    let until = until.filter(|it| *it != "false" && (is_foreign || *it != "true"));
    until.map(str::to_owned)
}

impl HostedPauses {
    /// Whether this revert would change a pause that someone else has set.
    pub fn forbids(&self, back: &SetHostedPause) -> bool {
        let mut pauses = self.foreign.iter();
        pauses.any(|(of, until)| *of == back.pool && Some(until) != back.until.as_ref())
    }

    pub fn release(&self, pool: Option<&str>) -> Option<&str> {
        let found = self.releases.iter().find(|(of, _)| of.as_deref() == pool);
        found.map(|(_, image)| image.as_str())
    }
}

impl ClusterActivity for ReadHostedPause {
    card!("read-hosted-pause", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = HostedPauses;

    fn summary(&self) -> String {
        format!("read the pauses of hosted cluster {}", self.cluster)
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED, LIST_NODE_POOLS]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<HostedPauses, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let hosted = self.cluster.read(&management).await?;
        let pools = self.cluster.pools(&management).await?;
        let of_pool = |pool: NodePool| (pool.name().to_owned(), pool.spec.paused_until);
        let release =
            |pool: &NodePool| (Some(pool.name().to_owned()), pool.spec.release.image.clone());
        let of_cluster = foreign_pause(&hosted, hosted.spec.paused_until.as_deref());
        let of_pools = pools.iter().filter_map(|pool| {
            let until = foreign_pause(pool, pool.spec.paused_until.as_deref())?;
            Some((Some(pool.name().to_owned()), until))
        });
        let foreign = of_pools.chain(of_cluster.map(|it| (None, it))).collect();
        let own = (None, hosted.spec.release.image);
        Ok(HostedPauses {
            foreign,
            releases: pools.iter().map(release).chain([own]).collect(),
            cluster: hosted.spec.paused_until,
            pools: pools.into_iter().map(of_pool).collect(),
        })
    }
}

/// Sets `spec.pausedUntil` of a hosted cluster, or of one of its pools.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SetHostedPause {
    pub cluster: HostedRef,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
    /// `None` removes the field. The string "null" would leave the cluster paused.
    pub until: Option<String>,
}

impl SetHostedPause {
    pub fn subject(&self) -> String {
        match &self.pool {
            Some(pool) => format!("node pool {pool} of {}", self.cluster),
            None => format!("hosted cluster {}", self.cluster),
        }
    }

    fn patch(&self) -> Patch {
        Patch::Merge(json!({"spec": {"pausedUntil": self.until}}))
    }

    async fn set<K: View>(
        &self,
        management: &Cluster,
        name: &str,
        until: fn(K) -> Option<String>,
    ) -> Result<String, ActivityError> {
        let namespace = Some(self.cluster.name.namespace.as_str());
        let Some(object) = management.get::<K>(namespace, name).await? else {
            if self.until.as_deref() != Some("true") {
                return Ok(format!("{name} no longer exists"));
            }
            let message = format!("{name} can't be paused: it no longer exists");
            return Err(ActivityError::permanent("not-found", message));
        };
        if until(object) != self.until {
            management.patch::<K>(namespace, name, &self.patch()).await?;
        }
        Ok(format!("pausedUntil is {}", json!(self.until)))
    }
}

impl ClusterActivity for SetHostedPause {
    card!("set-hosted-pause", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        let subject = self.subject();
        match self.until.as_deref() {
            Some("true") => format!("pause {subject}"),
            None => format!("unpause {subject}"),
            Some(until) => format!("set pausedUntil of {subject} back to {until}"),
        }
    }

    fn requests(&self) -> Vec<String> {
        let name = &self.cluster.name;
        let namespace = Some(name.namespace.as_str());
        vec![match &self.pool {
            Some(pool) => patch_line::<NodePool>(namespace, pool, &self.patch()),
            None => patch_line::<HostedCluster>(namespace, &name.name, &self.patch()),
        }]
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        vec![
            GET_HOSTED,
            PATCH_HOSTED,
            within(HOSTED, "get", HYPERSHIFT, "nodepools"),
            within(HOSTED, "patch", HYPERSHIFT, "nodepools"),
        ]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        if let Some(pool) = &self.pool {
            let until = |pool: NodePool| pool.spec.paused_until;
            return self.set(&management, pool, until).await;
        }
        let until = |hosted: HostedCluster| hosted.spec.paused_until;
        self.set(&management, &self.cluster.name.name, until).await
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<Option<String>, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let name = &self.cluster.name;
        let namespace = Some(name.namespace.as_str());
        let found = match &self.pool {
            Some(pool) => management
                .get::<NodePool>(namespace, pool)
                .await?
                .map(|pool| (pool.spec.paused_until, pool.metadata)),
            None => management
                .get::<HostedCluster>(namespace, &name.name)
                .await?
                .map(|hosted| (hosted.spec.paused_until, hosted.metadata)),
        };
        let changed = found.filter(|(until, _)| *until != self.until);
        Ok(changed.map(|(_, metadata)| {
            let by = undone::by(&metadata, "/f:spec/f:pausedUntil");
            format!("{} was unpaused by {by}", self.subject())
        }))
    }
}

/// Waits until the HyperShift operator and the control-plane operator have stopped, or resumed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitHostedPause {
    pub cluster: HostedRef,
    pub paused: bool,
}

impl AwaitHostedPause {
    fn word(&self) -> &'static str {
        if self.paused { "paused" } else { "unpaused" }
    }

    /// `ReconciliationActive` carries its real generation, unlike the conditions that are copied.
    fn lagging<K: View + Conditions>(&self, object: &K, operator: &str) -> Option<Reason> {
        let wanted = if self.paused { Status::False } else { Status::True };
        let has_seen = object
            .current("ReconciliationActive", object.generation())
            .is_some_and(|condition| condition.status == wanted);
        let what = format!("does not report {} as {} yet", self.cluster, self.word());
        (!has_seen).then(|| Reason::waiting(operator, what))
    }

    /// The silent nodes that have the control-plane operator, unless it runs elsewhere by now.
    async fn stranded_operator(&self, management: &Cluster) -> Result<Vec<Reason>, ActivityError> {
        let cluster = &self.cluster;
        let stranded = Stranded::find(cluster, management).await;
        if stranded.is_empty() {
            return Ok(Vec::new());
        }
        let pods: Vec<Pod> = management.list(&cluster.in_control_plane(None)).await?;
        let pods = awaited_pods(&pods, "control-plane-operator", 1, management.time());
        let holding = stranded.iter().filter_map(|it| it.holding(cluster, &pods));
        Ok(holding.collect())
    }

    async fn observe(&self, world: &Cluster) -> Result<Verdict, ActivityError> {
        let management = self.cluster.management(world).await?;
        let hosted = self.cluster.read(&management).await?;
        let namespace = self.cluster.name.control_plane_namespace();
        let plane: Option<HostedControlPlane> =
            management.get(Some(&namespace), hosted.name()).await?;
        let mut reasons = Vec::from_iter(self.lagging(&hosted, "the HyperShift operator"));
        if !reasons.is_empty() {
            reasons.extend(reconcile_reason(&self.cluster, &hosted));
        }
        let plane = plane.unwrap_or_default();
        let look = format!("{} get deployment control-plane-operator", self.cluster.oc());
        if let Some(reason) = self.lagging(&plane, "the control-plane operator") {
            reasons.push(reason.look(look));
            reasons.extend(self.stranded_operator(&management).await?);
        }
        let capi: Option<CapiCluster> =
            management.get(Some(&namespace), &hosted.spec.infra_id).await?;
        // Older operators pause only the control plane, so this is evidence and not a condition.
        let machines = match capi {
            Some(capi) if capi.spec.paused => "; Cluster API is paused",
            Some(_) => "; Cluster API is not paused",
            None => "",
        };
        Ok(Verdict::from_reasons(reasons, || {
            format!("both operators report it as {}{machines}", self.word())
        }))
    }
}

impl ClusterActivity for AwaitHostedPause {
    card!("await-hosted-pause", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("wait until {} is {}", self.cluster, self.word())
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        let capi = within(CONTROL_PLANE, "get", CAPI, "clusters");
        [[GET_HOSTED, GET_CONTROL_PLANE, capi], FIND_STRANDED].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_RESTART
    }

    /// Operators see a pause within a minute.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(10))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(cx.world()))).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suspension_owns_only_an_indefinite_pause_by_windlass() {
        for (manager, until, is_foreign) in [
            ("windlass", Some("true"), false),
            ("windlass", Some("2999-01-01T00:00:00Z"), true),
            ("kubectl-patch", Some("true"), true),
            ("kubectl-patch", Some("false"), false),
            ("kubectl-patch", None, false),
        ] {
            let entry = json!({"manager": manager, "fieldsV1": {"f:spec": {"f:pausedUntil": {}}}});
            let pool = json!({"metadata": {"managedFields": [entry]}});
            let pool: NodePool = serde_json::from_value(pool).unwrap();
            let found = foreign_pause(&pool, until);
            assert_eq!(found.is_some(), is_foreign, "{manager} {until:?}");
        }
    }
}
