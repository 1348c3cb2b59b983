//! What runs rely on in a hosted cluster.

use std::time::Duration;

use windlass_cluster::HostedName;
use windlass_cluster::views::hosted::{HostedCluster, NodePool};
use windlass_cluster::views::{Condition, Conditions as _, Deployment, Pod, StatefulSet};
use windlass_common::meaning::{Premise, PremiseDraft};
use windlass_engine::ActivityName;

use crate::target::HostedRef;

pub(crate) const OPERATOR: &str = "control-plane-operator";

/// A restore stops an etcd again that has served for less than this, and goes on to end its outage.
const SERVED_FOR: Duration = Duration::from_mins(5);

fn about_cluster(cluster: &HostedName, field: &str) -> PremiseDraft<HostedCluster> {
    Premise::about(Some(&cluster.namespace), &cluster.name, field)
}

/// The HostedCluster with this UID exists.
pub(crate) fn exists(cluster: &HostedName, uid: String) -> Premise {
    let clause = format!("{cluster} was deleted or replaced");
    about_cluster(cluster, "metadata.uid")
        .broken_if(clause, move |found| found.and_then(|it| it.metadata.uid) != Some(uid))
}

/// The HostedCluster with this UID may be gone, but no other has its name.
pub(crate) fn no_successor(cluster: &HostedName, uid: Option<String>) -> Premise {
    let clause = format!("{cluster} was created again");
    about_cluster(cluster, "metadata.uid")
        .broken_if(clause, move |found| found.is_some_and(|it| it.metadata.uid != uid))
}

/// A hosted cluster that is to be moved is not paused yet.
pub(crate) fn unpaused(cluster: &HostedName) -> Premise {
    about_cluster(cluster, "spec.pausedUntil")
        .broken_if(format!("{cluster} was paused"), |found| {
            let until = found.and_then(|it| it.spec.paused_until);
            until.is_some_and(|it| !it.eq_ignore_ascii_case("false"))
        })
        .yields_to_repairs()
}

/// In a restore, the control-plane operator is stopped. A move has stopped the API by then, and a
/// hold would prolong that outage.
pub(crate) fn operator_stopped(cluster: &HostedName) -> Premise {
    let plane = cluster.control_plane_namespace();
    let clause = format!("the {OPERATOR} of {cluster} runs again");
    Premise::about::<Deployment>(Some(&plane), OPERATOR, "spec.replicas")
        .broken_if(clause, |found| found.is_some_and(|it| it.spec.replicas != Some(0)))
        .only_beside(ActivityName::new("check-hosted-restore"))
}

/// An etcd that the run has seen stopped has not been serving since.
pub(crate) fn etcd_stopped(cluster: &HostedRef, stateful_set: &str) -> Premise {
    let plane = cluster.name.control_plane_namespace();
    let query = cluster.in_control_plane(Some("app=etcd"));
    let clause = format!("the etcd of {} was started again", cluster.name);
    Premise::about::<StatefulSet>(Some(&plane), stateful_set, "spec.replicas")
        .broken_if_read(clause, move |reader| async move {
            let pods: Vec<Pod> = reader.cluster.list(&query).await?;
            Ok(pods.iter().any(|pod| {
                let ready = pod.status.conditions.iter().find(|it| it.kind == "Ready");
                let since = ready.and_then(Condition::since);
                pod.runs()
                    && pod.is_ready()
                    && since.is_some_and(|it| reader.cluster.time().since(it) >= SERVED_FOR)
            }))
        })
        .yields_to_repairs()
}

/// The node pool that is to be replaced exists.
pub(crate) fn pool_exists(cluster: &HostedName, pool: &str) -> Premise {
    Premise::about::<NodePool>(Some(&cluster.namespace), pool, "metadata.uid")
        .broken_if(format!("node pool {pool} was deleted"), |it| it.is_none())
}

/// A node pool has this image, or has finished rolling out another.
pub(crate) fn pool_keeps(cluster: &HostedName, pool: &str, image: String) -> Premise {
    let clause =
        format!("node pool {pool} is rolling out a release that this run has not asked for");
    Premise::about::<NodePool>(Some(&cluster.namespace), pool, "spec.release")
        .broken_if(clause, move |found| {
            found.is_some_and(|it| {
                it.spec.release.image != image && it.holds("UpdatingVersion").is_some()
            })
        })
        .yields_to_repairs()
}
