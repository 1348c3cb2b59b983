//! Designs the new pool, and checks everything that would stop the replacement half-way.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_cluster::Cluster;
use windlass_cluster::views::hosted::{CapiMachine, NodePool};
use windlass_cluster::views::{Pod, View as _};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card};
use windlass_common::meaning::Meaning;
use windlass_common::rbac::Permission;
use windlass_common::text::plural::count;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::{Check, PlanFindings};

use super::design::{PoolChanges, REPLACES};
use crate::pools::drains::{DrainObstacles, NodeFate};
use crate::pools::observation::{GET_POOL, read_pool};
use crate::pools::{DownMachines, NodePoolSummary};
use crate::readiness::facts::{MachineFacts, PlaneFacts};
use crate::readiness::pools::{self, SpareNeed};
use crate::readiness::{cluster, management};
use crate::state::HostedObservation;
use crate::target::HostedRef;
use crate::{limits, premises};

/// On each hosted node: the name of its pool.
const POOL_LABEL: &str = "hypershift.openshift.io/nodePool";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckPoolReplacement {
    pub cluster: HostedRef,
    pub pool: String,
    pub new_name: String,
    pub changes: PoolChanges,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReplacementFindings {
    pub findings: PlanFindings,
    pub old: NodePoolSummary,
    pub old_uid: String,
    pub new: NodePoolSummary,
    pub manifest: Value,
    /// Whether the hosted API answers.
    pub with_api: bool,
    #[serde(default, skip_serializing_if = "DownMachines::is_empty")]
    pub down: DownMachines,
}

fn impossible(message: String) -> ActivityError {
    ActivityError::permanent("no-replacement", message)
}

impl CheckPoolReplacement {
    async fn raw_pool(
        &self,
        management: &Cluster,
        name: &str,
    ) -> Result<Option<Value>, ActivityError> {
        let namespace = self.cluster.name.namespace.as_str();
        Ok(management.get_value(NodePool::RESOURCE, Some(namespace), name).await?)
    }

    fn refuse_unfit(
        &self,
        state: &HostedObservation,
        old: &NodePool,
        new: &NodePool,
    ) -> Result<(), String> {
        let name = &self.pool;
        let payload = state.hosted.status.payload_arch.to_lowercase();
        if old.spec.platform.kind == "None" {
            return Err("on the platform None a pool has no machines; add nodes by hand".to_owned());
        }
        if old.spec.auto_scaling.is_some() {
            return Err(format!(
                "node pool {name} is autoscaled, so it would grow while it is drained; fix its \
                 size first: {} patch nodepool {name} --type=merge -p \
                 '{{\"spec\":{{\"autoScaling\":null,\"replicas\":{}}}}}'",
                self.cluster.oc_in(&self.cluster.name.namespace),
                old.status.replicas
            ));
        }
        if new.spec.arch != old.spec.arch
            && !["", "multi", &new.spec.arch].contains(&payload.as_str())
        {
            return Err(format!(
                "the hosted cluster's release is only for {payload}, so it can't run {} nodes; \
                 switch to a multi-architecture release first",
                new.spec.arch
            ));
        }
        Ok(())
    }

    /// Whether an earlier run has created the new pool.
    fn is_continued(&self, old: &NodePool, found: Option<&Value>) -> Result<bool, ActivityError> {
        let Some(found) = found else {
            return Ok(false);
        };
        if found["metadata"]["annotations"][REPLACES] == old.uid_text()
            && self.changes.missing_in(&found["spec"]).is_empty()
        {
            return Ok(true);
        }
        Err(impossible(format!(
            "a different node pool {} exists already; choose another name with --name",
            self.new_name
        )))
    }

    fn checks(
        &self,
        plane: &PlaneFacts,
        machines: &MachineFacts,
        needs: &[SpareNeed<'_>],
    ) -> Vec<Check> {
        let state = &plane.state;
        let both = [self.pool.as_str(), self.new_name.as_str()];
        vec![
            cluster::access(state, "nodes can't be drained without it"),
            cluster::health(state, true, None),
            cluster::leftovers(plane, &both, false),
            pools::steady(state, machines, &[&self.new_name]),
            pools::drains(obstacles(machines, &machines.machines, &self.pool)),
            pools::remediation(machines),
            pools::spare(
                machines,
                needs,
                "add hosts: the new pool is complete before the old one is drained",
            ),
            management::operator(plane),
        ]
    }
}

/// What would hold up or harm the drains of the old pool, on the nodes of these machines.
pub(crate) fn obstacles(
    facts: &MachineFacts,
    machines: &[CapiMachine],
    pool: &str,
) -> Option<DrainObstacles> {
    let forecast = facts.forecast.as_ref()?;
    let mut found = forecast.obstacles(machines, pool, NodeFate::Succeeded);
    let is_tied = |pod: &&Pod| {
        let selected = pod.spec.node_selector.get(POOL_LABEL);
        pod.must_be_evicted() && selected.is_some_and(|it| it == pool)
    };
    for pod in forecast.pods.iter().filter(is_tied) {
        found.hanging.push(format!(
            "pod {}/{} selects nodes by {POOL_LABEL}={pool}, which the new pool does not have",
            pod.namespace_name(),
            pod.name()
        ));
    }
    Some(found)
}

impl ClusterActivity for CheckPoolReplacement {
    card!("check-node-pool-replacement", Observe);
    const PLANNING: Planning<Self> =
        Planning::Report(|found: &mut ReplacementFindings| &mut found.findings);
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .establishes(|step, _| vec![premises::pool_exists(&step.cluster.name, &step.pool)]);
    type Output = ReplacementFindings;

    fn summary(&self) -> String {
        format!("check whether node pool {} can be replaced", self.pool)
    }

    fn permissions() -> Vec<Permission> {
        [&PlaneFacts::permissions(), MachineFacts::PERMISSIONS, &[GET_POOL]].concat()
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<ReplacementFindings, ActivityError> {
        let plane = Box::pin(PlaneFacts::read(&cx, &self.cluster, true)).await?;
        let state = &plane.state;
        let management = self.cluster.management(cx.world()).await?;
        let old = read_pool(&self.cluster, &management, &self.pool).await?;
        let raw = self.raw_pool(&management, &self.pool).await?.unwrap_or_default();
        let manifest = self.changes.manifest(&raw, &self.new_name).map_err(impossible)?;
        let new: NodePool = serde_json::from_value(manifest.clone()).map_err(|error| {
            impossible(format!("the new pool is not valid: {error}; correct the changes"))
        })?;
        self.refuse_unfit(state, &old, &new).map_err(impossible)?;
        let existing = self.raw_pool(&management, &self.new_name).await?;
        let is_continued = self.is_continued(&old, existing.as_ref())?;
        let machines = Box::pin(MachineFacts::read(cx.world(), state)).await?;
        let old_summary = NodePoolSummary::of(&old);
        let new_summary = NodePoolSummary::of(&new);
        let need = (!is_continued).then_some(SpareNeed { pool: &new, machines: new_summary.nodes });
        let nodes = |pool: &NodePoolSummary| count(pool.nodes as usize, "node");
        let new_text =
            format!("{}: {}, {}", self.new_name, nodes(&new_summary), self.changes.describe());
        let mut findings = PlanFindings::of(self.checks(&plane, &machines, need.as_slice()))
            .fact("hosted cluster", plane.describe())
            .fact("old pool", format!("{}: {}", self.pool, nodes(&old_summary)))
            .fact("new pool", new_text)
            .pin("the old pool's uid", old.uid_text())
            .pin("the new pool's spec", manifest["spec"].to_string());
        findings.nodes = old_summary.nodes as usize;
        Ok(ReplacementFindings {
            findings,
            down: DownMachines::of(&[&old], &machines.machines, &state.guest),
            old: old_summary,
            old_uid: old.uid_text().to_owned(),
            new: new_summary,
            manifest,
            with_api: state.guest.objects().is_some(),
        })
    }
}
