//! One reading of a hosted cluster and its control plane, and why they are not at rest.

use std::collections::BTreeMap;

use windlass_cluster::Cluster;
use windlass_cluster::views::hosted::{
    ControlPlaneComponent, HostedCluster, HostedControlPlane, NodePool,
};
use windlass_cluster::views::{
    Condition, Conditions as _, Deployment, Pod, StatefulSet, Status, View as _,
};
use windlass_common::condition::{Concern, Reason};
use windlass_common::rbac::{Permission, within};
use windlass_engine::{ActivityError, Timestamp};
use windlass_openshift::tenants::HYPERSHIFT;

use crate::guest::GuestState;
use crate::pods::{awaited_pods, stuck_pods};
use crate::rbac::{
    CONTROL_PLANE, GET_CONTROL_PLANE, GET_HOSTED, HOSTED_API, LIST_EVENTS, LIST_NODE_POOLS,
    LIST_NODES, LIST_VOLUMES,
};
use crate::target::HostedRef;

pub(crate) const RELEASE_IMAGE: &str = "hypershift.openshift.io/release-image";
pub(crate) const RESTART_DATE: &str = "hypershift.openshift.io/restart-date";
pub(crate) const API_SERVER: &str = "kube-apiserver";

/// For a state without the hosted API.
pub(crate) const READ_PLANE: &[Permission] = &[
    GET_HOSTED,
    GET_CONTROL_PLANE,
    LIST_NODE_POOLS,
    within(CONTROL_PLANE, "list", HYPERSHIFT, "controlplanecomponents"),
    within(CONTROL_PLANE, "list", "apps", "deployments"),
    within(CONTROL_PLANE, "list", "apps", "statefulsets"),
    within(CONTROL_PLANE, "list", "", "pods"),
    LIST_EVENTS,
    LIST_NODES,
    LIST_VOLUMES,
];

pub(crate) fn state_permissions() -> Vec<Permission> {
    [READ_PLANE, &[HOSTED_API]].concat()
}

pub(crate) struct HostedObservation {
    pub(crate) cluster: HostedRef,
    pub(crate) now: Timestamp,
    pub(crate) hosted: HostedCluster,
    pub(crate) plane: HostedControlPlane,
    pub(crate) pools: Vec<NodePool>,
    pub(crate) components: Vec<ControlPlaneComponent>,
    pub(crate) workloads: Vec<PlaneRollout>,
    /// The pods that hold up a rollout.
    stuck: Vec<Reason>,
    pub(crate) guest: GuestState,
}

/// A Deployment or StatefulSet of a control plane.
pub(crate) struct PlaneRollout {
    kind: &'static str,
    pub(crate) name: String,
    /// Of the pod template.
    annotations: BTreeMap<String, String>,
    pub(crate) wanted: i32,
    total: i32,
    updated: i32,
    ready: i32,
    is_observed: bool,
    /// Why the API server refuses its pods.
    refusal: Option<String>,
}

impl PlaneRollout {
    fn of_deployment(one: Deployment) -> Self {
        let mut conditions = one.status.conditions.iter();
        let refusal =
            conditions.find(|it| it.kind == "ReplicaFailure" && it.status == Status::True);
        Self {
            kind: "deployment",
            refusal: refusal.map(|it| it.explanation().to_owned()),
            name: one.name().to_owned(),
            wanted: one.spec.replicas.unwrap_or(1),
            total: one.status.replicas,
            updated: one.status.updated_replicas,
            ready: one.status.ready_replicas,
            is_observed: one.status.observed_generation >= one.generation(),
            annotations: one.spec.template.metadata.annotations.unwrap_or_default(),
        }
    }

    fn of_stateful_set(one: StatefulSet) -> Self {
        Self {
            kind: "statefulset",
            refusal: None,
            name: one.name().to_owned(),
            wanted: one.spec.replicas.unwrap_or(1),
            total: one.status.replicas,
            updated: one.status.updated_replicas,
            ready: one.status.ready_replicas,
            is_observed: one.status.observed_generation >= one.generation(),
            annotations: one.spec.template.metadata.annotations.unwrap_or_default(),
        }
    }

    pub(crate) fn annotation(&self, key: &str) -> Option<&str> {
        self.annotations.get(key).map(String::as_str)
    }

    /// Others may put workloads into the namespace, such as KubeVirt's image importers.
    fn is_of_plane(&self) -> bool {
        self.annotation(RELEASE_IMAGE).is_some() || self.annotation(RESTART_DATE).is_some()
    }

    fn is_rolled_out(&self) -> bool {
        self.is_observed && [self.total, self.updated, self.ready] == [self.wanted; 3]
    }
}

pub(crate) async fn read_plane(
    cluster: &HostedRef,
    management: &Cluster,
) -> Result<HostedControlPlane, ActivityError> {
    let namespace = cluster.name.control_plane_namespace();
    management.must_get(Some(&namespace), &cluster.name.name).await
}

/// The conditions that stop the HyperShift operator from reconciling a hosted cluster when false.
pub(crate) const PREREQUISITES: [&str; 3] =
    ["ValidReleaseImage", "SupportedHostedCluster", "ValidConfiguration"];

/// A reason about the HostedCluster itself.
pub(crate) fn about_hosted(cluster: &HostedRef, what: impl Into<String>) -> Reason {
    let oc = cluster.oc_in(&cluster.name.namespace);
    Reason::waiting(format!("hosted cluster {cluster}"), what)
        .look(format!("{oc} describe hostedcluster {}", cluster.name.name))
}

/// The error at which the HyperShift operator stops with the current spec. It may come before any
/// other condition is set, and before a pause is seen.
pub(crate) fn reconcile_failure(hosted: &HostedCluster) -> Option<&Condition> {
    let outcome = hosted.current("ReconciliationSucceeded", hosted.generation());
    outcome.filter(|it| it.status == Status::False)
}

pub(crate) fn reconcile_reason(cluster: &HostedRef, hosted: &HostedCluster) -> Option<Reason> {
    let what = format!("has {}", condition_text(reconcile_failure(hosted)?));
    Some(about_hosted(cluster, what).graded(Concern::Slow))
}

/// Whether a `pausedUntil` is in effect. A value that can't be parsed pauses nothing.
pub(crate) fn is_paused(until: Option<&str>, now: Timestamp) -> bool {
    until.is_some_and(|until| {
        matches!(until, "true" | "True")
            || chrono::DateTime::parse_from_rfc3339(until)
                .is_ok_and(|until| Timestamp::from(until.to_utc()) > now)
    })
}

/// The command that removes a `pausedUntil`.
pub(crate) fn unpause_command(cluster: &HostedRef, kind: &str, name: &str) -> String {
    format!(
        "{} patch {kind} {name} --type=merge -p '{{\"spec\":{{\"pausedUntil\":null}}}}'",
        cluster.oc_in(&cluster.name.namespace)
    )
}

pub(crate) fn paused_reason(
    cluster: &HostedRef,
    hosted: &HostedCluster,
    now: Timestamp,
) -> Option<Reason> {
    is_paused(hosted.spec.paused_until.as_deref(), now).then(|| {
        about_hosted(cluster, "is paused").graded(Concern::Broken).remedy(unpause_command(
            cluster,
            "hostedcluster",
            hosted.name(),
        ))
    })
}

pub(crate) fn condition_text(condition: &Condition) -> String {
    let message: Vec<&str> = condition.explanation().split_whitespace().collect();
    format!("{}={:?}: {}", condition.kind, condition.status, message.join(" "))
}

impl HostedObservation {
    pub(crate) async fn read(
        cluster: &HostedRef,
        world: &Cluster,
        with_api: bool,
    ) -> Result<Self, ActivityError> {
        let management = cluster.management(world).await?;
        let hosted = cluster.read(&management).await?;
        let plane = read_plane(cluster, &management).await?;
        let all = cluster.in_control_plane(None);
        let deployments: Vec<Deployment> = management.list(&all).await?;
        let sets: Vec<StatefulSet> = management.list(&all).await?;
        let workloads: Vec<PlaneRollout> = sets
            .into_iter()
            .map(PlaneRollout::of_stateful_set)
            .chain(deployments.into_iter().map(PlaneRollout::of_deployment))
            .filter(PlaneRollout::is_of_plane)
            .collect();
        let pods: Vec<Pod> = if workloads.iter().all(PlaneRollout::is_rolled_out) {
            Vec::new()
        } else {
            management.list(&all).await?
        };
        let now = management.time();
        let rolling = workloads.iter().filter(|one| !one.is_rolled_out());
        let mut pods: Vec<Pod> =
            rolling.flat_map(|one| awaited_pods(&pods, &one.name, one.wanted, now)).collect();
        // The name of one workload may begin with that of another.
        pods.sort_by(|a, b| a.name().cmp(b.name()));
        pods.dedup_by(|a, b| a.name() == b.name());
        Ok(Self {
            stuck: stuck_pods(cluster, &management, &pods).await?,
            cluster: cluster.clone(),
            now: management.time(),
            pools: cluster.pools(&management).await?,
            components: management.list_if_served(&all).await?,
            guest: GuestState::read(&management, &hosted, with_api).await,
            hosted,
            plane,
            workloads,
        })
    }

    /// Without nodes, the operators that run on them never become available.
    pub(crate) fn has_nodes(&self) -> bool {
        let is_populated = |pool: &NodePool| pool.status.replicas > 0;
        match self.guest.objects() {
            Some(guest) => !guest.nodes.is_empty(),
            None => self.hosted.spec.platform.kind == "None" || self.pools.iter().any(is_populated),
        }
    }

    /// The network operator's rollout waits for its pods on the nodes.
    pub(crate) fn can_roll(&self, component: &str) -> bool {
        component != "cluster-network-operator" || self.has_nodes()
    }

    pub(crate) fn paused(&self) -> Option<Reason> {
        paused_reason(&self.cluster, &self.hosted, self.now)
    }

    /// The HostedCluster's conditions that report a problem.
    pub(crate) fn bad_conditions(&self) -> Vec<Reason> {
        let problems = self.problems(self.has_nodes()).into_iter();
        problems.map(|(_, reason)| reason).collect()
    }

    /// `with_nodes` adds the condition that sums up the operators on the nodes.
    pub(crate) fn problems(&self, with_nodes: bool) -> Vec<(&Condition, Reason)> {
        let is_bad = |condition: &&Condition| match condition.kind.as_str() {
            "Available" => condition.status != Status::True,
            "Degraded" => condition.status == Status::True,
            "ClusterVersionSucceeding" => condition.status == Status::False && with_nodes,
            "ReconciliationSucceeded" => condition.status == Status::False,
            kind => PREREQUISITES.contains(&kind) && condition.status == Status::False,
        };
        let reason = |condition: &Condition| {
            about_hosted(&self.cluster, format!("has {}", condition_text(condition)))
                .since(condition.since())
        };
        let bad = self.hosted.conditions().iter().filter(is_bad);
        bad.map(|it| (it, reason(it))).collect()
    }

    pub(crate) fn about_workload(&self, one: &PlaneRollout, what: impl Into<String>) -> Reason {
        let PlaneRollout { kind, name, .. } = one;
        Reason::waiting(format!("component {name}"), what)
            .look(format!("{} describe {kind} {name}", self.cluster.oc()))
    }

    pub(crate) fn about_component(&self, name: &str, what: impl Into<String>) -> Reason {
        Reason::waiting(format!("component {name}"), what)
            .look(format!("{} describe controlplanecomponent {name}", self.cluster.oc()))
    }

    /// The components that are rolling out, and the pods that hold them up.
    pub(crate) fn rollouts(&self) -> Vec<Reason> {
        let rolling = self.workloads.iter().filter(|one| !one.is_rolled_out());
        let mut reasons: Vec<Reason> = rolling
            .map(|one| {
                let PlaneRollout { wanted, updated, ready, .. } = one;
                let what = format!("has {updated} of {wanted} pods updated, and {ready} ready");
                match &one.refusal {
                    None => self.about_workload(one, what),
                    Some(why) => self
                        .about_workload(one, format!("can't create its pods: {why}"))
                        .graded(Concern::Broken),
                }
            })
            .collect();
        let incomplete = self.components.iter().filter_map(|component| {
            let rollout = component.condition("RolloutComplete")?;
            let what = format!("has not rolled out: {}", rollout.explanation());
            (rollout.status != Status::True && self.can_roll(component.name()))
                .then(|| self.about_component(component.name(), what))
        });
        add_new_subjects(&mut reasons, incomplete);
        reasons.extend(self.stuck.iter().cloned());
        reasons
    }

    /// Why the control plane is not healthy and at rest.
    pub(crate) fn plane_troubles(&self) -> Vec<Reason> {
        self.troubles(self.has_nodes())
    }

    /// The same, without what a broken node causes.
    pub(crate) fn own_troubles(&self) -> Vec<Reason> {
        self.troubles(false)
    }

    fn troubles(&self, with_nodes: bool) -> Vec<Reason> {
        let mut reasons: Vec<Reason> = self.paused().into_iter().collect();
        reasons.extend(self.rollouts());
        reasons.extend(self.guest.outage());
        let problems = self.problems(with_nodes).into_iter();
        reasons.extend(problems.map(|(_, reason)| reason));
        reasons
    }

    /// Why the operators and nodes of the hosted cluster are not healthy.
    pub(crate) fn guest_troubles(&self) -> Vec<Reason> {
        let Some(guest) = self.guest.objects().filter(|_| self.has_nodes()) else {
            return Vec::new();
        };
        let mut reasons = guest.operator_troubles(self.now);
        reasons.extend(guest.nodes.iter().filter_map(|node| guest.down(node)));
        reasons
    }
}

/// Adds the reasons whose subject has none yet.
pub(crate) fn add_new_subjects(reasons: &mut Vec<Reason>, more: impl Iterator<Item = Reason>) {
    for reason in more {
        if reasons.iter().all(|known| known.subject != reason.subject) {
            reasons.push(reason);
        }
    }
}
