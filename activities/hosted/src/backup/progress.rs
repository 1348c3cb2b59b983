//! Why a Backup or a Restore has not ended.

use std::time::Duration;

use windlass_cluster::views::hosted::VeleroStatus;
use windlass_cluster::views::{Status, View, timestamp};
use windlass_cluster::{Cluster, UntypedObject};
use windlass_common::condition::{Concern, Reason};
use windlass_common::text::plural::count;
use windlass_engine::Timestamp;

use super::binding::{self, LateBinding};
use super::content::{VolumeCopies, VolumeCopy, is_of_etcd, phase};
use super::kinds;
use super::tool::OADP;
use crate::silent::{about_node, silent_nodes};
use crate::target::HostedRef;

/// An idle Velero starts within seconds.
const USUAL_START: Duration = Duration::from_mins(5);

/// `backup nightly is InProgress, 97 of 412 items`. `kind` is `backup` or `restore`.
pub(crate) fn of_request(
    cluster: &HostedRef,
    kind: &str,
    request: &impl View,
    status: &VeleroStatus,
    now: Timestamp,
) -> Reason {
    let name = request.name();
    let subject = format!("{kind} {name}");
    let phase = phase(&status.phase);
    let created = request.meta().creation_timestamp.as_ref().map(timestamp);
    if phase == "New" && created.is_some_and(|at| now.since(at) > USUAL_START) {
        let what = format!("has not started: Velero is busy with another {kind}, or does not run");
        let look = format!("{} get pods,{kind}s.velero.io", cluster.oc_in(OADP));
        let reason = Reason::waiting(subject, what).since(created);
        return reason.graded(Concern::Slow).look(look);
    }
    let mut what = match (status.progress.items_done, status.progress.total_items) {
        (_, 0) => format!("is {phase}"),
        (done, total) => format!("is {phase}, {done} of {total} items"),
    };
    if status.errors > 0 {
        what = format!("{what}, with {}", count(status.errors as usize, "error"));
    }
    let look = format!("velero -n {OADP} {kind} describe {name} --details");
    Reason::waiting(subject, what).look(look)
}

/// The claims that a Restore fills, and what they depend on. Empty for a Backup.
#[derive(Default)]
pub(crate) struct RestoredClaims {
    pub(crate) claims: Vec<UntypedObject>,
    pub(crate) pods: Vec<UntypedObject>,
    pub(crate) binding: LateBinding,
}

impl RestoredClaims {
    /// Why Velero can't make the volume of a claim yet.
    fn lacks_node(&self, cluster: &HostedRef, name: &str) -> Option<Reason> {
        let claim = self.claims.iter().find(|claim| claim.name() == name)?;
        let class = claim.spec["storageClassName"].as_str()?;
        let node = claim.annotation("volume.kubernetes.io/selected-node");
        if !self.binding.needs_pod(class) || node.is_some() {
            return None;
        }
        let subject = format!("volume {name}");
        let Some(pod) = self.pods.iter().find(|pod| kinds::mounts(pod, name)) else {
            let what = format!("waits for a pod, because class {class} has WaitForFirstConsumer");
            let reason = Reason::waiting(subject, what);
            if is_of_etcd(name) {
                return Some(reason);
            }
            let remedy = format!("{}, then start a new run", binding::remedy(cluster));
            return Some(reason.graded(Concern::Broken).remedy(remedy));
        };
        let mut conditions = pod.conditions().into_iter();
        let refusal =
            conditions.find(|one| one.kind == "PodScheduled" && one.status == Status::False)?;
        let what =
            format!("waits for pod {}, which has no node: {}", pod.name(), refusal.explanation());
        let reason = Reason::waiting(subject, what).since(refusal.since());
        Some(reason.graded(Concern::Slow))
    }
}

/// The silent nodes on which a copy is under way.
pub(crate) async fn on_silent_nodes(
    cluster: &HostedRef,
    management: &Cluster,
    copies: &VolumeCopies,
) -> Vec<Reason> {
    let open = copies.0.iter().filter(|copy| !copy.is_complete());
    let nodes: Vec<&str> = open.map(|copy| copy.status.node.as_str()).collect();
    if nodes.iter().all(|node| node.is_empty()) {
        return Vec::new();
    }
    let mut reasons = Vec::new();
    for silent in silent_nodes(management).await {
        if nodes.contains(&silent.node.as_str()) {
            let remedy = format!(
                "Velero copies a volume there: bring {} back, or cancel this run and start it again",
                silent.node
            );
            reasons.push(about_node(cluster, &silent, remedy));
        }
    }
    reasons
}

/// One reason for each copy that is not complete. `kind` is `datauploads` or `datadownloads`.
pub(crate) fn of_copies(
    cluster: &HostedRef,
    kind: &str,
    copies: &VolumeCopies,
    restored: &RestoredClaims,
) -> Vec<Reason> {
    let look = format!("{} get {kind},pods,pvc", cluster.oc_in(OADP));
    let reason = |copy: &VolumeCopy| {
        let status = &copy.status;
        let phase = phase(&status.phase);
        let done = status.progress.bytes_done >> 20;
        let about = |what: String| Reason::waiting(format!("volume {}", copy.claim), what);
        match (phase, status.progress.total_bytes >> 20) {
            ("Failed" | "Canceled" | "Canceling", _) => {
                let what = format!("is {phase}: {}", status.message);
                about(what.trim_end_matches([':', ' ']).to_owned()).graded(Concern::Broken)
            }
            ("New", _) => about("is New: no node agent has taken it yet".to_owned()),
            ("Accepted", _) => restored.lacks_node(cluster, &copy.claim).unwrap_or_else(|| {
                about("is Accepted: the pod that copies it has not started yet".to_owned())
            }),
            (_, 0) => about(format!("is {phase}")),
            (_, total) => about(format!("is {phase}, {done} of {total} MiB copied")),
        }
    };
    let unfinished = copies.0.iter().filter(|copy| !copy.is_complete());
    unfinished.map(|copy| reason(copy).look(look.clone())).collect()
}
