//! The checks that runs on a hosted cluster share with the updates: GitOps tools, webhooks, the
//! clock, and the hosted cluster's own workloads. Also those that they share with each other.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::View;
use windlass_cluster::views::hosted::{HostedCluster, NodePool};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card};
use windlass_common::rbac::{Permission, within};
use windlass_common::release::Minor;
use windlass_engine::{ActivityContext, ActivityError, FailureKind};
use windlass_openshift::preflight::reconcilers::{REMEDY, controller, managed, owned, restorer};
use windlass_openshift::preflight::table::RECONCILERS;
use windlass_openshift::preflight::{
    Check, CheckFindings, OptionalRead, PlanFindings, rbac, shared,
};

use crate::config::ConfigWork;
use crate::guest::connect;
use crate::rbac::{GET_HOSTED, HOSTED_API, LIST_NODE_POOLS};
use crate::readiness::facts::{MachineFacts, OPERATOR_NAMESPACE, optional};
use crate::readiness::{management, pools};
use crate::state::{HostedObservation, READ_PLANE, RESTART_DATE, reconcile_failure};
use crate::target::HostedRef;
use crate::{checks, limits};

const HOSTED: &str = "hosted cluster";
const POOL: &str = "node pool";

const REMEDY_FOR_REMOVAL: &str = "stop the tool from syncing these objects until Git describes the \
     result (Argo CD: no automated sync, Flux: suspend, ACM: inform), then add --accept-check \
     reconcilers";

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
        if self.change != HostedChange::Arrival {
            checks.push(self.reconcilers(&management).await?);
        }
        let (makes_pods, inside) = match &self.change {
            HostedChange::Update {
                hops,
                pools,
                with_api,
                config,
            } => {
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
    async fn reconcilers(&self, management: &Cluster) -> Result<Check, ActivityError> {
        let name = &self.cluster.name;
        let hosted = OptionalRead::of(management.get(Some(&name.namespace), &name.name).await)?;
        let query = Query {
            namespace: Some(name.namespace.clone()),
            ..Query::default()
        };
        let pools = OptionalRead::of(management.list::<NodePool>(&query).await)?;
        let own = pools.all().iter();
        let own: Vec<&NodePool> = own
            .filter(|one| one.spec.cluster_name == name.name)
            .collect();
        let mut found = CheckFindings::default();
        let remedy = (self.change).judge(hosted.seen().and_then(Option::as_ref), &own, &mut found);
        found.unread("the hosted cluster", &hosted);
        found.unread("the node pools", &pools);
        found.fine("what the run changes shows no sign of one");
        Ok(RECONCILERS.judge(found, remedy))
    }
}

impl HostedChange {
    /// Adds the reconcilers that would undo it. Returns the remedy.
    fn judge(
        &self,
        hosted: Option<&HostedCluster>,
        pools: &[&NodePool],
        found: &mut CheckFindings,
    ) -> &'static str {
        let pools = pools.iter().copied();
        match self {
            Self::Update {
                hops,
                pools: names,
                config,
                ..
            } => {
                if let Some(work) = config {
                    judge_config(work, hosted, pools.clone(), found);
                }
                if let Some(hosted) = hosted.filter(|_| !hops.is_empty()) {
                    judge_field(hosted, HOSTED, "release", found);
                    // Behind a proxy, the run pauses every pool.
                    let held = pools.clone().filter(|_| hosted.has_proxied_nodes());
                    found.block(held.filter_map(|pool| owned(pool, POOL, "pausedUntil")));
                }
                for pool in pools.filter(|pool| names.iter().any(|name| name == pool.name())) {
                    judge_field(pool, POOL, "release", found);
                }
            }
            Self::Restart => found.block(hosted.and_then(owned_restart_date)),
            Self::Backup | Self::EtcdRepair => {
                found.block(hosted.and_then(|hosted| owned(hosted, HOSTED, "pausedUntil")));
                let paused = pools.filter(|_| *self == Self::Backup);
                found.block(paused.filter_map(|pool| owned(pool, POOL, "pausedUntil")));
            }
            Self::PoolRemoval(name) => {
                for pool in pools.filter(|pool| pool.name() == name) {
                    judge_removal(pool, POOL, found);
                }
                return REMEDY_FOR_REMOVAL;
            }
            Self::Removal => {
                if let Some(hosted) = hosted {
                    judge_removal(hosted, HOSTED, found);
                }
                pools.for_each(|pool| judge_removal(pool, POOL, found));
                return REMEDY_FOR_REMOVAL;
            }
            Self::Arrival => {}
        }
        REMEDY
    }
}

fn judge_config<'a>(
    work: &ConfigWork,
    hosted: Option<&HostedCluster>,
    pools: impl Iterator<Item = &'a NodePool>,
    found: &mut CheckFindings,
) {
    if let Some(hosted) = hosted {
        for field in work.spec.fields() {
            judge_field(hosted, HOSTED, field, found);
        }
    }
    for pool in pools.filter(|pool| work.hold(pool.name()).is_some()) {
        found.block(owned(pool, POOL, "pausedUntil"));
        let Some(config) = work.pool(pool.name()) else {
            continue;
        };
        if config.from.config != config.to.config {
            judge_field(pool, POOL, "config", found);
        }
        if config.is_tuned() {
            judge_field(pool, POOL, "tuningConfig", found);
        }
    }
}

fn judge_field<K: View>(object: &K, kind: &str, field: &str, found: &mut CheckFindings) {
    match owned(object, kind, field) {
        Some(line) => found.block([line]),
        None => found.warn(
            managed(object, kind)
                .or_else(|| controlled(object, kind))
                .map(|line| format!("{line}, which may set the old {field} again")),
        ),
    }
}

fn judge_removal<K: View>(object: &K, kind: &str, found: &mut CheckFindings) {
    if let Some(manager) = restorer(object, "/f:spec") {
        found.block([format!(
            "{kind} {} is applied by {manager}, which would create it again once it is deleted",
            object.name()
        )]);
    } else {
        let again = |line| format!("{line}, which may create it again");
        found.block(controlled(object, kind).map(again));
        found.warn(managed(object, kind).map(again));
    }
}

fn controlled<K: View>(object: &K, kind: &str) -> Option<String> {
    let owner = controller(object)?;
    Some(format!("{kind} {} is controlled by {owner}", object.name()))
}

fn owned_restart_date(hosted: &HostedCluster) -> Option<String> {
    let key = RESTART_DATE.replace('/', "~1");
    let manager = restorer(hosted, &format!("/f:metadata/f:annotations/f:{key}"))?;
    Some(format!(
        "the annotation {RESTART_DATE} of {HOSTED} {} is owned by {manager}, which would revert \
         it and cause a second restart",
        hosted.name()
    ))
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
            Ok((state, machines)) => vec![
                pools::steady(&state, &machines, &[]),
                pools::remediation(&machines),
            ],
            Err(error) if error.kind == FailureKind::Permanent => {
                let mut found = CheckFindings::default();
                found.unread(
                    "the machines",
                    &OptionalRead::<()>::Unreadable(error.message),
                );
                vec![checks::POOLS_STEADY.judge(found, "")]
            }
            Err(error) => return Err(error),
        }))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn object<K: View>(name: &str, fields: &Value) -> K {
        let entry = json!({"manager": "argocd-controller", "fieldsV1": fields});
        serde_json::from_value(json!({"metadata": {"name": name, "managedFields": [entry]}}))
            .unwrap()
    }

    #[test]
    fn what_has_a_controller_is_not_deleted() {
        for is_controller in [true, false] {
            let owner = json!({"apiVersion": "example.com/v1", "kind": "Site", "name": "main",
                "uid": "1", "controller": is_controller});
            let hosted = json!({"metadata": {"name": "lab", "ownerReferences": [owner]}});
            let hosted: HostedCluster = serde_json::from_value(hosted).unwrap();
            let mut found = CheckFindings::default();
            judge_removal(&hosted, HOSTED, &mut found);
            assert_eq!(found.blocks(), is_controller);
        }
    }

    /// upstream: reconcilers-own-fields
    #[test]
    fn a_reconciler_matters_only_for_what_the_run_changes() {
        let update = |hops: &[Minor], pool: &str| HostedChange::Update {
            hops: hops.to_vec(),
            pools: vec![pool.to_owned()],
            with_api: true,
            config: None,
        };
        let hop = [Minor::new(4, 17)];
        let release = json!({"f:spec": {"f:release": {}}});
        let pause = json!({"f:spec": {"f:pausedUntil": {}}});
        let date = json!({"f:metadata": {"f:annotations": {format!("f:{RESTART_DATE}"): {}}}});
        for (change, fields, expect) in [
            (update(&hop, "lab-a"), &release, "block 2"),
            (update(&[], "lab-a"), &release, "block 1"),
            (update(&[], "lab-b"), &release, "pass 0"),
            (update(&hop, "lab-a"), &date, "warn 2"),
            (HostedChange::Restart, &release, "pass 0"),
            (HostedChange::Restart, &date, "block 1"),
            (HostedChange::Backup, &release, "pass 0"),
            (HostedChange::Backup, &pause, "block 2"),
            (HostedChange::EtcdRepair, &pause, "block 1"),
            (HostedChange::PoolRemoval("lab-a".into()), &pause, "block 1"),
            (HostedChange::Removal, &release, "block 2"),
            (HostedChange::Removal, &date, "warn 2"),
        ] {
            let mut found = CheckFindings::default();
            let pool = object("lab-a", fields);
            let remedy = change.judge(Some(&object("lab", fields)), &[&pool], &mut found);
            let check = RECONCILERS.judge(found, remedy);
            let seen = format!("{} {}", check.verdict, check.evidence.len());
            assert_eq!(seen, expect, "{change:?} {fields}");
        }
    }
}
