//! The checks that runs on a hosted cluster share with the updates: GitOps tools, webhooks, the
//! clock, and the hosted cluster's own workloads. Also those that they share with each other.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::View as _;
use windlass_cluster::views::hosted::{HostedCluster, NodePool};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card};
use windlass_common::lasting::{LastingWrite, WriteTarget};
use windlass_common::rbac::{Permission, within};
use windlass_common::release::Minor;
use windlass_engine::{ActivityContext, ActivityError, FailureKind};
use windlass_openshift::preflight::{
    CheckFindings, OptionalRead, PlanFindings, rbac, reconcilers, shared,
};

use crate::backup::kinds::manifests;
use crate::config::ConfigWork;
use crate::guest::connect;
use crate::rbac::{GET_HOSTED, HOSTED_API, LIST_NODE_POOLS};
use crate::readiness::facts::{MachineFacts, OPERATOR_NAMESPACE, optional};
use crate::readiness::{management, pools};
use crate::silent::{self, FIND_STRANDED};
use crate::state::{HostedObservation, READ_PLANE, reconcile_failure};
use crate::target::HostedRef;
use crate::{checks, limits};

/// What a run does to a hosted cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostedChange {
    /// New releases for the control plane and for these pools, a new configuration, or both.
    Update {
        hops: Vec<Minor>,
        pools: Vec<String>,
        with_api: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        config: Option<ConfigWork>,
    },
    /// The pool is drained and deleted.
    PoolRemoval(String),
    Restart,
    /// It is paused during a backup.
    Backup,
    /// It is paused, and etcd's pods are made again.
    EtcdRepair,
    /// Its objects are deleted from this management cluster.
    Removal,
    /// Its objects are created on this management cluster.
    Arrival,
}

/// Without a permission it warns, so no run requires one for it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindHostedInterference {
    pub cluster: HostedRef,
    pub change: HostedChange,
}

impl ClusterActivity for FindHostedInterference {
    card!("find-hosted-interference", Observe);
    const PLANNING: Planning<Self> = Planning::Report(|findings: &mut PlanFindings| findings);
    type Output = PlanFindings;

    fn summary(&self) -> String {
        format!("check what else could interfere with {}", self.cluster)
    }

    /// Workflows that use the hosted API grant it for their own checks.
    fn permissions() -> Vec<Permission> {
        let operator = within(OPERATOR_NAMESPACE, "get", "apps", "deployments").named("operator");
        [
            rbac::before_new_pods(),
            FIND_STRANDED.to_vec(),
            vec![GET_HOSTED, LIST_NODE_POOLS, operator],
        ]
        .concat()
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PlanFindings, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let mut checks = shared::clock(cx.world());
        checks.extend(reconcilers::blocker(&management, &self.deletions()).await?);
        checks.extend(silent::check(&self.cluster, &management).await?);
        let (makes_pods, inside) = match &self.change {
            HostedChange::Update { hops, pools, with_api, config } => {
                let drains = !pools.is_empty() || config.iter().any(|it| !it.pools.is_empty());
                (
                    !hops.is_empty() || config.iter().any(|it| !it.spec.is_empty()),
                    with_api.then_some((hops.as_slice(), drains)),
                )
            }
            HostedChange::PoolRemoval(_) => (false, Some((&[][..], true))),
            HostedChange::Backup => (false, None),
            HostedChange::Restart
            | HostedChange::EtcdRepair
            | HostedChange::Removal
            | HostedChange::Arrival => (true, None),
        };
        if makes_pods {
            let namespace = self.cluster.name.control_plane_namespace();
            checks.push(shared::before_new_pods(&cx, &management, &namespace).await?);
        }
        match &self.change {
            HostedChange::EtcdRepair | HostedChange::Removal | HostedChange::Arrival => {
                let operator = management.get(Some(OPERATOR_NAMESPACE), "operator").await;
                let operator = optional(operator)?;
                let name = &self.cluster.name;
                let hosted = management.get::<HostedCluster>(Some(&name.namespace), &name.name);
                let hosted = optional(hosted.await)?;
                // An operator that fails early does not see the run's pause.
                let failing = hosted.seen().filter(|it| reconcile_failure(it).is_some());
                checks.push(management::operator_for(&operator, &self.cluster, failing));
            }
            HostedChange::Update { .. }
            | HostedChange::PoolRemoval(_)
            | HostedChange::Restart
            | HostedChange::Backup => {}
        }
        if let Some((hops, drains)) = inside {
            let api = connect(&self.cluster, cx.world()).await?;
            checks.extend(shared::in_hosted_cluster(&cx, &api, hops, drains).await?);
        }
        Ok(PlanFindings::of(checks))
    }
}

impl FindHostedInterference {
    /// Those that no tool may undo.
    fn deletions(&self) -> Vec<LastingWrite> {
        let targets = match &self.change {
            HostedChange::Removal => Vec::from(manifests(&self.cluster)),
            HostedChange::PoolRemoval(name) => {
                let name = name.clone();
                let namespace = Some(self.cluster.name.namespace.as_str());
                vec![WriteTarget::matching(NodePool::RESOURCE, namespace, move |pool| {
                    pool["metadata"]["name"] == name.as_str()
                })]
            }
            HostedChange::Update { .. }
            | HostedChange::Restart
            | HostedChange::Backup
            | HostedChange::EtcdRepair
            | HostedChange::Arrival => Vec::new(),
        };
        targets.iter().map(|it| it.delete().vital()).collect()
    }
}

/// A move would take along machines that are half created or deleted. Without a permission it
/// warns, too.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindChangingMachines {
    pub cluster: HostedRef,
}

impl ClusterActivity for FindChangingMachines {
    card!("find-changing-machines", Observe);
    const PLANNING: Planning<Self> = Planning::Report(|findings: &mut PlanFindings| findings);
    type Output = PlanFindings;

    fn summary(&self) -> String {
        format!("check that no machine of {} is changing", self.cluster)
    }

    fn permissions() -> Vec<Permission> {
        let mut all = [READ_PLANE, MachineFacts::PERMISSIONS].concat();
        all.retain(|permission| *permission != HOSTED_API);
        all
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PlanFindings, ActivityError> {
        let read = Box::pin(async {
            let state = HostedObservation::read(&self.cluster, cx.world(), false).await?;
            let machines = MachineFacts::read(cx.world(), &state).await?;
            Ok::<_, ActivityError>((state, machines))
        });
        Ok(PlanFindings::of(match read.await {
            Ok((state, machines)) => {
                vec![pools::steady(&state, &machines, &[]), pools::remediation(&machines)]
            }
            Err(error) if error.kind == FailureKind::Permanent => {
                let mut found = CheckFindings::default();
                found.unread("the machines", &OptionalRead::<()>::Unreadable(error.message));
                vec![checks::POOLS_STEADY.judge(found, "")]
            }
            Err(error) => return Err(error),
        }))
    }
}
