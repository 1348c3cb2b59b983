//! What is left of a hosted cluster, and why it is not deleted yet.

use std::time::Duration;

use windlass_cluster::views::{Condition, Conditions as _, Namespace, Status, timestamp};
use windlass_cluster::{Cluster, UntypedObject};
use windlass_common::condition::{Concern, Reason};
use windlass_common::rbac::Permission;
use windlass_common::text::list::and_more;
use windlass_engine::{ActivityError, Timestamp};

use crate::backup::kinds::{
    self, CAPI_CLUSTERS, CAPI_PAUSED, CLAIMS, CONTROL_PLANES, HOSTED_CLUSTERS, MACHINE_DEPLOYMENTS,
    MACHINE_SETS, MACHINES, NODE_POOLS, ObjectKind, PODS, grants,
};
use crate::rbac::{CONTROL_PLANE, HOSTED};
use crate::state::is_paused;
use crate::target::HostedRef;

/// Velero does not replace these if they exist.
const IN_PLANE: [ObjectKind; 7] =
    [MACHINES, MACHINE_SETS, MACHINE_DEPLOYMENTS, CAPI_CLUSTERS, CONTROL_PLANES, PODS, CLAIMS];
const IN_NAMESPACE: [ObjectKind; 2] = [NODE_POOLS, HOSTED_CLUSTERS];

/// Ending an instance takes a few minutes.
const USUAL_DELETION: Duration = Duration::from_mins(10);

/// While one of these is false, it says what a deletion waits for.
const OBSTACLES: [&str; 7] = [
    "PreDrainDeleteHookSucceeded",
    "DrainingSucceeded",
    "VolumeDetachSucceeded",
    "PreTerminateDeleteHookSucceeded",
    "CloudResourcesDestroyed",
    "AWSDefaultSecurityGroupDeleted",
    "ReconciliationSucceeded",
];

/// The objects of a hosted cluster, by kind.
#[derive(Clone, Default)]
pub(super) struct Remains(pub(super) Vec<(ObjectKind, Vec<UntypedObject>)>);

pub(super) async fn remains(
    management: &Cluster,
    cluster: &HostedRef,
) -> Result<Remains, ActivityError> {
    Remains::read(management, cluster, &[&IN_PLANE[..], &IN_NAMESPACE].concat()).await
}

pub(super) fn read_remains() -> Vec<Permission> {
    [grants(CONTROL_PLANE, &["list"], &IN_PLANE), grants(HOSTED, &["list"], &IN_NAMESPACE)].concat()
}

impl Remains {
    pub(super) async fn read(
        management: &Cluster,
        cluster: &HostedRef,
        wanted: &[ObjectKind],
    ) -> Result<Self, ActivityError> {
        let mut left = Vec::new();
        for kind in wanted {
            left.push((*kind, kinds::owned(management, cluster, *kind).await?));
        }
        Ok(Self(left))
    }

    pub(super) fn of(&self, kind: ObjectKind) -> &[UntypedObject] {
        let found = self.0.iter().find(|(of, _)| *of == kind);
        found.map_or(&[], |(_, objects)| objects)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (ObjectKind, &UntypedObject)> {
        self.0.iter().flat_map(|(kind, objects)| objects.iter().map(|object| (*kind, object)))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all().next().is_none()
    }

    /// `nodepool/shop-a`, for each paused object. The HostedControlPlane only follows its owner.
    pub(super) fn paused(&self, now: Timestamp) -> Vec<String> {
        let paused = self.all().filter(|(kind, object)| {
            let until = object.spec["pausedUntil"].as_str();
            IN_NAMESPACE.contains(kind) && is_paused(until, now)
                || kinds::is_capi_paused(*kind, object)
        });
        paused.map(|(kind, one)| kinds::named(kind, one)).collect()
    }

    /// Holds from the deletion of the HostedCluster until the operator has passed it on.
    pub(super) fn idle_operator(&self, cluster: &HostedRef, now: Timestamp) -> Option<Reason> {
        let deleted = deleted_at(self.of(HOSTED_CLUSTERS).first()?)?;
        let mut first = self.of(NODE_POOLS).iter().chain(self.of(CAPI_CLUSTERS));
        first.any(|one| !one.is_terminating()).then(|| {
            let what = format!("has not acted on the deletion of {cluster} yet");
            let look = format!("{} logs deployment/operator", cluster.oc_in("hypershift"));
            aged(Reason::waiting("the HyperShift operator", what), deleted, now).look(look)
        })
    }
}

fn deleted_at(object: &UntypedObject) -> Option<Timestamp> {
    object.metadata.deletion_timestamp.as_ref().map(timestamp)
}

fn aged(reason: Reason, deleted: Timestamp, now: Timestamp) -> Reason {
    if reason.concern == Concern::Waiting && now.since(deleted) > USUAL_DELETION {
        return reason.graded(Concern::Slow).since(Some(deleted));
    }
    reason
}

/// A hosted cluster that is being removed.
#[derive(Default)]
pub(super) struct RemovalProgress {
    pub(super) left: Remains,
    pub(super) deployments: Vec<UntypedObject>,
    pub(super) namespace: Option<Namespace>,
}

impl RemovalProgress {
    /// Empty once nothing is left. What has a known cause comes first.
    pub(super) fn reasons(&self, cluster: &HostedRef, now: Timestamp) -> Vec<Reason> {
        let mut causes = Vec::from_iter(self.left.idle_operator(cluster, now));
        let mut others = Vec::new();
        for (kind, objects) in &self.left.0 {
            let oc = if IN_NAMESPACE.contains(kind) {
                cluster.oc_in(&cluster.name.namespace)
            } else {
                cluster.oc()
            };
            let qualified = kinds::qualified(*kind);
            let mut plain = Vec::new();
            for object in objects {
                match self.cause(&oc, *kind, object).zip(deleted_at(object)) {
                    Some((cause, deleted)) => {
                        let look = format!("{oc} describe {qualified} {}", object.name());
                        causes.push(aged(cause, deleted, now).look(look));
                    }
                    None => plain.push(object),
                }
            }
            let look = format!("{oc} get {qualified}");
            others.extend(unexplained(*kind, &plain, now).map(|reason| reason.look(look)));
        }
        causes.extend(self.of_namespace(cluster, now));
        [causes, others].concat()
    }

    /// What holds an object, if it is terminating.
    fn cause(&self, oc: &str, kind: ObjectKind, object: &UntypedObject) -> Option<Reason> {
        let name = object.name();
        let about = |what: String| Reason::waiting(kinds::named(kind, object), what);
        if kind == CLAIMS {
            let pod = self.left.of(PODS).iter().find(|pod| kinds::mounts(pod, name))?;
            return Some(about(format!("is still used by pod {}", pod.name())));
        }
        let finalizer = object.finalizers().first()?;
        if let Some(controller) = controller_of(kind).filter(|name| !self.runs(name)) {
            let what = format!("has the finalizer {finalizer}, but {controller} does not run");
            return Some(about(what));
        }
        if kinds::is_capi_paused(kind, object) {
            let target = format!("{} {name}", kinds::qualified(kind));
            let remedy = if object.annotation(CAPI_PAUSED).is_some() {
                format!("{oc} annotate {target} {CAPI_PAUSED}-")
            } else {
                format!("{oc} patch {target} --type=merge -p '{{\"spec\":{{\"paused\":false}}}}'")
            };
            let what = "is paused, so Cluster API does not finalize it".to_owned();
            return Some(about(what).graded(Concern::Broken).remedy(remedy));
        }
        let is_obstacle = |one: &Condition| {
            one.status == Status::False
                && (OBSTACLES.contains(&one.kind.as_str()) || one.reason == "DeletionFailed")
        };
        let found = object.conditions().into_iter().find(is_obstacle)?;
        Some(about(format!("waits for {}: {}", found.kind, found.explanation())))
    }

    fn runs(&self, deployment: &str) -> bool {
        self.deployments.iter().any(|one| {
            one.name() == deployment && one.status["availableReplicas"].as_u64() > Some(0)
        })
    }

    fn of_namespace(&self, cluster: &HostedRef, now: Timestamp) -> Option<Reason> {
        let namespace = self.namespace.as_ref()?;
        let deleted = timestamp(namespace.metadata.deletion_timestamp.as_ref()?);
        let held = namespace.conditions().iter().filter(|one| one.status == Status::True);
        let what: Vec<&str> =
            std::iter::once("is terminating").chain(held.map(Condition::explanation)).collect();
        let plane = cluster.name.control_plane_namespace();
        let reason = Reason::waiting(format!("namespace {plane}"), what.join("; "));
        let look = format!("{} describe namespace {plane}", cluster.oc());
        Some(aged(reason, deleted, now).look(look))
    }
}

/// The deployment in the control plane's namespace that finalizes a kind.
fn controller_of(kind: ObjectKind) -> Option<&'static str> {
    let is_of_capi = [MACHINES, MACHINE_SETS, MACHINE_DEPLOYMENTS, CAPI_CLUSTERS].contains(&kind);
    let of_plane = (kind == CONTROL_PLANES).then_some("control-plane-operator");
    is_of_capi.then_some("cluster-api").or(of_plane)
}

/// One reason for the objects of a kind that show no cause but their finalizers.
fn unexplained(kind: ObjectKind, objects: &[&UntypedObject], now: Timestamp) -> Option<Reason> {
    let names: Vec<&str> = objects.iter().map(|one| one.name()).collect();
    names.first()?;
    let mut what = format!("not deleted yet: {}", and_more(&names, 3));
    let deleted = objects.iter().filter_map(|one| Some((deleted_at(one)?, *one)));
    let Some((deleted, oldest)) = deleted.min_by_key(|(deleted, _)| *deleted) else {
        return Some(Reason::waiting(kind.plural, what));
    };
    if !oldest.finalizers().is_empty() {
        what = format!("{what}; held by {}", oldest.finalizers().join(", "));
    } else if let Some(node) = oldest.spec["nodeName"].as_str() {
        what = format!("{what}; node {node} has not stopped {}", oldest.name());
    }
    Some(aged(Reason::waiting(kind.plural, what), deleted, now))
}
