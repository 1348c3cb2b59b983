//! Reads the status of a hosted etcd from its objects and its members.

use std::time::Duration;

use futures::future::{BoxFuture, try_join_all};
use windlass_cluster::Cluster;
use windlass_cluster::views::hosted::{BatchJob, HostedCluster, VolumeClaim};
use windlass_cluster::views::{Condition, Conditions as _, Pod, StatefulSet, Status, View};
use windlass_common::condition::stays_unready;
use windlass_common::poll::{self, Limit, Look};
use windlass_common::silent::SilentNode;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::container::{COMMAND_FAILED, EtcdContainer};
use super::layout::{CONTAINER, POD_SELECTOR, RECOVERY_JOB, STATEFUL_SET, URL_LOADER, claim_name};
use super::query;
use super::status::{EtcdMember, EtcdStatus, MemberObject, OperatorRepair, SNAPSHOT_URL};
use crate::silent::silent_nodes;
use crate::target::HostedRef;

const REVISION: &str = "controller-revision-hash";

/// An election or a compaction makes members disagree for a moment.
const SAMPLES: u32 = 3;
const PAUSE: Duration = Duration::from_secs(3);

/// Queries every member, and compares their keys.
pub fn read_etcd<'a>(
    management: &'a Cluster,
    cluster: &'a HostedRef,
) -> BoxFuture<'a, Result<EtcdStatus, ActivityError>> {
    Box::pin(async move {
        let mut status = read_members(management, cluster).await?;
        add_hashes(management, cluster, &mut status).await?;
        Ok(status)
    })
}

/// Reads the status until it is good, a few times at most.
pub(super) async fn read_settled(
    cx: &ActivityContext<Cluster>,
    cluster: &HostedRef,
    is_good: &(dyn Fn(&EtcdStatus) -> bool + Sync),
) -> Result<EtcdStatus, ActivityError> {
    let management = cluster.management(cx.world()).await?;
    poll::until(cx, PAUSE, Limit::Looks(SAMPLES), || async {
        let status = read_etcd(&management, cluster).await?;
        if is_good(&status) {
            return Ok(Look::Done(status));
        }
        Ok(Look::Silent { at_limit: Ok(status) })
    })
    .await
}

/// The status without hashes, which take a member seconds to compute.
pub(super) fn read_members<'a>(
    management: &'a Cluster,
    cluster: &'a HostedRef,
) -> BoxFuture<'a, Result<EtcdStatus, ActivityError>> {
    Box::pin(async move {
        let hosted = cluster.read(management).await?;
        if hosted.spec.etcd.management_type == "Unmanaged" {
            return Ok(EtcdStatus::default());
        }
        let namespace = cluster.name.control_plane_namespace();
        let set: Option<StatefulSet> = management.get(Some(&namespace), STATEFUL_SET).await?;
        let pods = member_pods(management, cluster).await?;
        let claims: Vec<VolumeClaim> = management.list(&cluster.in_control_plane(None)).await?;
        let silent = silent_nodes(management).await;
        let count = if hosted.is_single_replica() { 1 } else { 3 };
        let members = (0..count).map(|ordinal| {
            let name = format!("{STATEFUL_SET}-{ordinal}");
            let pod = pods.iter().find(|pod| pod.name() == name);
            let claim = claims.iter().find(|claim| claim.name() == claim_name(&name));
            read_member(management, name, pod, claim, &silent)
        });
        let members = try_join_all(members).await?;
        let replicas = set.as_ref().map_or(0, |set| set.spec.replicas.unwrap_or(1));
        let set = set.unwrap_or_default();
        let mut loaders = set.spec.template.spec.init_containers.iter();
        let rolling = set.status.current_revision != set.status.update_revision;
        let waits_for = rollout_waits_for(&set, &pods, management.time());
        Ok(EtcdStatus {
            members,
            replicas: usize::try_from(replicas).unwrap_or_default(),
            rolling,
            rollout_waits_for: waits_for.filter(|_| rolling).map(str::to_owned),
            sharded: !hosted.spec.etcd.managed.shards.is_empty(),
            restores_from_url: loaders.any(|container| container.name == URL_LOADER),
            repair: read_repair(management, cluster, &hosted, &pods).await?,
        })
    })
}

/// A rollout goes from the last pod to the first. It stops at one that stays unready, or that it
/// has deleted and that does not end.
pub(super) fn rollout_waits_for<'a>(
    set: &StatefulSet,
    pods: &'a [Pod],
    now: Timestamp,
) -> Option<&'a str> {
    let is_updated = |pod: &Pod| pod.label(REVISION) == Some(&set.status.update_revision);
    let open = pods.iter().filter(|pod| !is_updated(pod) || !pod.is_ready());
    let next = open.max_by_key(|pod| pod.name())?;
    let is_reached = is_updated(next) || next.metadata.deletion_timestamp.is_some();
    (is_reached && stays_unready(next, now)).then(|| next.name())
}

pub(super) async fn member_pods(
    management: &Cluster,
    cluster: &HostedRef,
) -> Result<Vec<Pod>, ActivityError> {
    let members = cluster.in_control_plane(Some(POD_SELECTOR));
    Ok(management.list(&members).await?)
}

async fn read_member(
    cluster: &Cluster,
    name: String,
    pod: Option<&Pod>,
    claim: Option<&VolumeClaim>,
    silent: &[SilentNode],
) -> Result<EtcdMember, ActivityError> {
    let node = pod.and_then(|pod| pod.spec.node_name.as_deref());
    let silent_node = silent.iter().find(|it| Some(it.node.as_str()) == node);
    let silence = silent_node.map(ToString::to_string);
    let ready = pod.is_some_and(Pod::is_ready);
    let mut is_unread = false;
    let report = match pod.map(|pod| (pod, silence.or_else(|| why_down(pod)))) {
        None => Err("it has no pod".to_owned()),
        Some((_, Some(why))) => Err(why),
        Some((pod, None)) => {
            let container = EtcdContainer { cluster, namespace: pod.namespace_name(), pod: &name };
            query::report(container).await?.map_err(|error| {
                is_unread = ready && error.code != COMMAND_FAILED;
                error.message
            })
        }
    };
    Ok(EtcdMember {
        name,
        pod: pod.map(object),
        claim: claim.map(object),
        ready,
        volume_bytes: claim.and_then(VolumeClaim::bytes),
        report,
        silent_node: silent_node.cloned(),
        is_unread,
        is_unscheduled: pod.and_then(unscheduled).is_some(),
    })
}

fn object(view: &impl View) -> MemberObject {
    MemberObject {
        uid: view.uid_text().to_owned(),
        terminating: view.meta().deletion_timestamp.is_some(),
    }
}

/// Hashes at the highest revision: at the lowest, an empty member would equal a full one.
pub(super) async fn add_hashes(
    management: &Cluster,
    cluster: &HostedRef,
    status: &mut EtcdStatus,
) -> Result<(), ActivityError> {
    let Some(revision) = status.revision().filter(|_| status.answering().count() > 1) else {
        return Ok(());
    };
    let namespace = &cluster.name.control_plane_namespace();
    let hashing = status.members.iter_mut().map(|member| async move {
        if let Ok(report) = &mut member.report {
            let container = EtcdContainer { cluster: management, namespace, pod: &member.name };
            report.hash = query::hash(container, revision).await?;
        }
        Ok(())
    });
    try_join_all(hashing).await.map(drop)
}

fn unscheduled(pod: &Pod) -> Option<&Condition> {
    let mut conditions = pod.status.conditions.iter();
    conditions.find(|it| it.kind == "PodScheduled" && it.status == Status::False)
}

/// Why no command can run in the pod's etcd container. Container messages are left out: they may
/// quote a signed URL.
pub(super) fn why_down(pod: &Pod) -> Option<String> {
    let status = &pod.status;
    let mut failing = status.init_containers.iter().filter(|container| {
        let ended = container.state.terminated.as_ref();
        let ended = ended.or(container.last_state.terminated.as_ref());
        ended.is_some_and(|ended| ended.exit_code != 0)
    });
    let main = status.containers.iter().find(|it| it.name == CONTAINER);
    let waiting = main.and_then(|main| main.state.waiting.as_ref());
    let ended = main.and_then(|main| main.state.terminated.as_ref());
    let phase = status.phase.as_deref().unwrap_or("Pending");
    Some(if let Some(condition) = unscheduled(pod) {
        format!("its pod is not scheduled: {}", condition.message)
    } else if let Some(init) = failing.next() {
        let cause = if init.name == URL_LOADER {
            format!(" to load {SNAPSHOT_URL}, which may have expired")
        } else {
            String::new()
        };
        format!("its init container {} fails{cause}", init.name)
    } else if let Some(waiting) = waiting {
        format!("its container is waiting ({})", waiting.reason)
    } else if let Some(ended) = ended {
        format!("its container exited with code {}", ended.exit_code)
    } else if phase != "Running" {
        format!("its pod is {phase}")
    } else {
        return None;
    })
}

/// A paused cluster's Job keeps running, but no new one starts.
pub(super) async fn read_repair(
    management: &Cluster,
    cluster: &HostedRef,
    hosted: &HostedCluster,
    pods: &[Pod],
) -> Result<OperatorRepair, ActivityError> {
    let namespace = cluster.name.control_plane_namespace();
    let job: Option<BatchJob> = management.get(Some(&namespace), RECOVERY_JOB).await?;
    let crashes = |pod: &Pod| {
        let mut containers = pod.status.containers.iter();
        !pod.is_ready() && containers.any(|it| it.name == CONTAINER && it.restart_count > 0)
    };
    let is_watched = !hosted.is_single_replica() && !is_paused(hosted);
    Ok(match job {
        Some(job) if job.says("Failed") == Status::True => OperatorRepair::Failed,
        Some(job) if job.says("Complete") != Status::True => OperatorRepair::Running,
        _ if is_watched && pods.iter().any(crashes) => OperatorRepair::Expected,
        _ => OperatorRepair::Idle,
    })
}

/// The operator interprets `pausedUntil`, which may be a time or invalid.
pub(super) fn is_paused(hosted: &HostedCluster) -> bool {
    let until = hosted.spec.paused_until.as_deref();
    until == Some("true") || until.is_some() && hosted.says("ReconciliationActive") == Status::False
}
