//! The health checks of a hosted cluster: paused during a disruptive step, or they replace nodes
//! that are only slow.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::hosted::CapiHealthCheck;
use windlass_cluster::views::{NodeHealthCheck, View as _};
use windlass_cluster::{CallError, Cluster, HealthCheckName, Patch, Query, retry_on_conflict};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{Permission, within};
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_common::undone;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::machine_health::{is_ours, owner_of};

use crate::guest::{CONNECT, connect};
use crate::rbac::{CAPI, CONTROL_PLANE, LIST_NODE_POOLS};
use crate::target::HostedRef;

/// Pauses a Cluster API object, whatever its value; ours names the run.
pub(crate) const CAPI_PAUSED: &str = "cluster.x-k8s.io/paused";

pub(crate) const LIST_CHECKS: Permission =
    within(CONTROL_PLANE, "list", CAPI, "machinehealthchecks");

pub(crate) fn is_paused_by_a_run(check: &CapiHealthCheck) -> bool {
    check.annotation(CAPI_PAUSED).is_some_and(is_ours)
}

pub(crate) async fn node_health_checks(api: &Cluster) -> Result<Vec<NodeHealthCheck>, CallError> {
    api.list_if_served(&Query::default()).await
}

/// Lists the health checks that a disruptive step could trigger, and those that a run left paused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListHostedHealthChecks {
    pub cluster: HostedRef,
    /// Limits the machine health checks to this pool's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
    /// Whether to look for node health checks in the hosted API.
    pub with_api: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct HostedHealthChecks {
    pub machines: Vec<HealthCheckName>,
    pub nodes: Vec<HealthCheckName>,
}

impl ClusterActivity for ListHostedHealthChecks {
    card!("list-hosted-health-checks", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = HostedHealthChecks;

    fn summary(&self) -> String {
        format!("list the health checks of {}", self.cluster)
    }

    fn permissions() -> Vec<Permission> {
        [CONNECT, &[LIST_NODE_POOLS, LIST_CHECKS]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<HostedHealthChecks, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let pools = self.cluster.pools(&management).await?;
        let checks: Vec<CapiHealthCheck> =
            management.list_if_served(&self.cluster.in_control_plane(None)).await?;
        // A pool's second check, for spot instances that the cloud takes away, must stay active.
        let is_wanted = |check: &&CapiHealthCheck| {
            pools.iter().any(|pool| pool.name() == check.name())
                && self.pool.as_ref().is_none_or(|pool| pool == check.name())
                && check.annotation(CAPI_PAUSED).is_none_or(is_ours)
        };
        let machines = checks.iter().filter(is_wanted);
        let mut found = HostedHealthChecks {
            machines: machines.map(|check| check.name().into()).collect(),
            nodes: Vec::new(),
        };
        if self.with_api {
            let checks = node_health_checks(&connect(&self.cluster, cx.world()).await?).await?;
            found.nodes = checks.iter().map(|check| check.name().into()).collect();
        }
        Ok(found)
    }
}

/// Pauses a pool's machine health check, or resumes it. It takes over a pause that an ended run
/// has left, and leaves anyone else's alone.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SetPoolHealthCheck {
    pub cluster: HostedRef,
    pub name: HealthCheckName,
    pub paused: bool,
}

impl SetPoolHealthCheck {
    /// The resource version protects a pause that was set since the read.
    fn patch(&self, owner: &str, resource_version: Option<&str>) -> Patch {
        Patch::Merge(json!({"metadata": {
            "annotations": {CAPI_PAUSED: self.paused.then_some(owner)},
            "resourceVersion": resource_version,
        }}))
    }
}

impl ClusterActivity for SetPoolHealthCheck {
    card!("set-node-pool-health-check", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        let verb = if self.paused { "pause" } else { "resume" };
        format!("{verb} machine health check {}", self.name)
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<CapiHealthCheck>(
            Some(&self.cluster.name.control_plane_namespace()),
            self.name.as_str(),
            &self.patch("windlass/RUN", None),
        )]
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        vec![
            within(CONTROL_PLANE, "get", CAPI, "machinehealthchecks"),
            within(CONTROL_PLANE, "patch", CAPI, "machinehealthchecks"),
        ]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let owner = owner_of(cx.attempt().run);
        let management = self.cluster.management(cx.world()).await?;
        let namespace = self.cluster.name.control_plane_namespace();
        let name = self.name.as_str();
        let found: Option<CapiHealthCheck> = management.get(Some(&namespace), name).await?;
        let Some(check) = found else {
            return Ok("it no longer exists".to_owned());
        };
        match check.annotation(CAPI_PAUSED) {
            Some(by) if by != owner && !(self.paused && is_ours(by)) => {
                return Ok(format!("it stays paused by {by:?}"));
            }
            by if by == self.paused.then_some(owner.as_str()) => {}
            _ => {
                let patch = self.patch(&owner, Some(check.meta_version()));
                management
                    .patch::<CapiHealthCheck>(Some(&namespace), name, &patch)
                    .await
                    .map_err(retry_on_conflict)?;
            }
        }
        Ok(if self.paused { "paused" } else { "active" }.to_owned())
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<Option<String>, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let namespace = self.cluster.name.control_plane_namespace();
        let name = self.name.as_str();
        let found: Option<CapiHealthCheck> = management.get(Some(&namespace), name).await?;
        let active = found.filter(|check| check.annotation(CAPI_PAUSED).is_none());
        Ok(active.map(|check| {
            let by = undone::by_last_writer(&check.metadata);
            format!("machine health check {name} was resumed by {by}")
        }))
    }
}
