//! The pods of a hosted control plane that hang, with the events that explain them.

use std::time::Duration;

use windlass_cluster::views::hosted::PlaneEvent;
use windlass_cluster::views::{Pod, View as _, timestamp};
use windlass_cluster::{Cluster, Query};
use windlass_common::condition::{Concern, Reason, pod_trouble, unschedulable};
use windlass_engine::{ActivityError, Timestamp};
use windlass_openshift::preflight::OptionalRead;

use crate::silent::Stranded;
use crate::target::HostedRef;

/// An autoscaler would have added a node by then.
const NEVER_PLACED: Duration = Duration::from_mins(30);

/// A control plane needs each of its pods, so one that finds no node calls a person.
fn concern(pod: &Pod, now: Timestamp) -> Concern {
    let created = pod.metadata.creation_timestamp.as_ref().map(timestamp);
    if unschedulable(pod).is_some() && created.is_some_and(|at| now.since(at) >= NEVER_PLACED) {
        Concern::Broken
    } else {
        Concern::Slow
    }
}

/// The newest warning about each of the pod's claims while it is pending, and about the pod.
fn warnings(pod: &Pod, events: &[PlaneEvent]) -> String {
    let newest = |is_about: &dyn Fn(&PlaneEvent) -> bool| {
        let about = events.iter().filter(|event| is_about(event));
        about.max_by_key(|event| event.last_timestamp)
    };
    let is_pending = pod.status.phase.as_deref() == Some("Pending");
    let volumes = pod.spec.volumes.iter().filter(|_| is_pending);
    let of_claims = volumes.filter_map(|volume| {
        let claim = &volume.persistent_volume_claim.as_ref()?.claim_name;
        let event = newest(&|event| {
            let subject = &event.involved_object;
            subject.kind == "PersistentVolumeClaim" && subject.name == *claim
        })?;
        Some(format!("; claim {claim}: {}", event.message))
    });
    // The pod's status has these already.
    let own = newest(&|event| {
        event.involved_object.uid == pod.uid_text()
            && !matches!(event.reason.as_str(), "FailedScheduling" | "BackOff")
    });
    let own = own.map(|event| format!("; {}: {}", event.reason, event.message));
    of_claims.chain(own).collect()
}

/// Names those of a control plane's pods that hang, each with its cause.
pub(crate) async fn stuck_pods(
    cluster: &HostedRef,
    management: &Cluster,
    pods: &[Pod],
) -> Result<Vec<Reason>, ActivityError> {
    stuck_members(cluster, management, pods, &[]).await
}

/// The same, with the etcd members whose volumes a person may delete.
pub(crate) async fn stuck_members(
    cluster: &HostedRef,
    management: &Cluster,
    pods: &[Pod],
    discardable: &[String],
) -> Result<Vec<Reason>, ActivityError> {
    if pods.is_empty() {
        return Ok(Vec::new());
    }
    let stranded = Stranded::find(cluster, management).await;
    let (mut reasons, others) = on_silent_nodes(cluster, &stranded, pods, discardable);
    reasons.extend(troubles(cluster, management, &others).await?);
    Ok(reasons)
}

/// The reasons about silent nodes, and the pods that those do not explain.
fn on_silent_nodes<'a>(
    cluster: &HostedRef,
    stranded: &[Stranded],
    pods: &'a [Pod],
    discardable: &[String],
) -> (Vec<Reason>, Vec<&'a Pod>) {
    let holding = stranded.iter().filter_map(|it| it.holding(cluster, pods));
    let mut reasons: Vec<Reason> = holding.collect();
    let mut others = Vec::new();
    for pod in pods {
        let name = pod.name();
        if stranded.iter().any(|it| it.has_pod(name)) {
            continue;
        }
        let mut volumes = stranded.iter().filter_map(|it| Some((it, it.claim_of(pod)?)));
        let (Some((there, claim)), None) = (volumes.next(), &pod.spec.node_name) else {
            others.push(pod);
            continue;
        };
        let remedy = if discardable.iter().any(|member| member == name) {
            there.give_up_volume(cluster, claim, name)
        } else {
            format!(
                "bring {} back; if it is lost, end this run, and run `windlass plan \
                 hosted-etcd-replace --cluster {} --member {name}`",
                there.silent.node, cluster.name
            )
        };
        let what = format!("has the volume of pod {name}");
        reasons.push(there.reason(cluster, &what, remedy));
    }
    (reasons, others)
}

async fn troubles(
    cluster: &HostedRef,
    management: &Cluster,
    pods: &[&Pod],
) -> Result<Vec<Reason>, ActivityError> {
    let now = management.time();
    if pods.iter().all(|pod| pod_trouble(pod, now).is_none()) {
        return Ok(Vec::new());
    }
    let query = Query { fields: Some("type=Warning".to_owned()), ..cluster.in_control_plane(None) };
    let events = OptionalRead::of(management.list::<PlaneEvent>(&query).await)?;
    let reason = |pod: &Pod| {
        let name = pod.name();
        let what = pod_trouble(pod, now)? + &warnings(pod, events.all());
        let reason = Reason::waiting(format!("pod {name}"), what).graded(concern(pod, now));
        Some(reason.look(format!("{} describe pod {name}", cluster.oc())))
    };
    Ok(pods.iter().copied().filter_map(reason).collect())
}

/// The pods that a workload's rollout waits for. A Deployment does not wait for a terminating pod
/// once it has all its successors, unless that pod takes the place that one of them needs.
pub(crate) fn awaited_pods(pods: &[Pod], workload: &str, wanted: i32, now: Timestamp) -> Vec<Pod> {
    let mut own: Vec<Pod> =
        pods.iter().filter(|pod| pod.name().starts_with(workload)).cloned().collect();
    let is_live = |pod: &Pod| pod.metadata.deletion_timestamp.is_none();
    let lacks_place = |pod: &Pod| unschedulable(pod).is_some() && pod_trouble(pod, now).is_some();
    let placed = own.iter().filter(|pod| is_live(pod) && !lacks_place(pod));
    if placed.count() >= usize::try_from(wanted).unwrap_or_default() && !own.iter().any(lacks_place)
    {
        own.retain(is_live);
    }
    own
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use windlass_common::testing::{ago, view};

    use super::*;

    fn pod(phase: &str) -> Pod {
        let volumes = json!([{"persistentVolumeClaim": {"claimName": "data"}}]);
        view(
            json!({"metadata": {"uid": "u1"}, "spec": {"volumes": volumes}, "status": {"phase": phase}}),
        )
    }

    #[test]
    fn a_pod_that_finds_no_node_for_half_an_hour_needs_a_person() {
        let created = Timestamp::default();
        for (reason, minutes, expect) in [
            ("Unschedulable", 29, Concern::Slow),
            ("Unschedulable", 30, Concern::Broken),
            ("", 30, Concern::Slow),
        ] {
            let pod: Pod = view(json!({
                "metadata": {"creationTimestamp": created.to_datetime().to_rfc3339()},
                "status": {"conditions": [{"type": "PodScheduled", "reason": reason}]},
            }));
            let now = created.plus(Duration::from_secs(minutes * 60));
            assert_eq!(concern(&pod, now), expect);
        }
    }

    #[test]
    fn a_rollout_waits_for_a_terminating_pod_only_while_it_lacks_a_successor() {
        let named = |metadata: Value, reason: &str| -> Pod {
            let scheduled = json!({"type": "PodScheduled", "reason": reason});
            view(json!({"metadata": metadata, "status": {"conditions": [scheduled]}}))
        };
        let old = named(json!({"name": "api-old", "deletionTimestamp": ago(9)}), "");
        let new = |minutes, reason| {
            named(json!({"name": "api-new", "creationTimestamp": ago(minutes)}), reason)
        };
        for (successor, is_awaited) in [
            (named(json!({"name": "etcd-0"}), ""), true),
            (new(9, "Unschedulable"), true),
            (new(1, "Unschedulable"), false),
            (new(9, ""), false),
        ] {
            let pods = [old.clone(), successor];
            let awaited = awaited_pods(&pods, "api", 1, windlass_common::testing::now());
            assert_eq!(awaited.contains(&old), is_awaited, "{:?}", pods[1]);
        }
    }

    #[test]
    fn only_the_newest_warnings_of_this_pod_and_its_claims_are_added() {
        let event = |subject: Value, reason: &str, minutes| -> PlaneEvent {
            let at = ago(minutes);
            view(
                json!({"involvedObject": subject, "reason": reason, "message": reason, "lastTimestamp": at}),
            )
        };
        let claim = |name| json!({"kind": "PersistentVolumeClaim", "name": name});
        let events = [
            event(json!({"uid": "u1"}), "FailedMount", 2),
            event(json!({"uid": "u1"}), "FailedAttachVolume", 9),
            event(json!({"uid": "u1"}), "FailedScheduling", 1),
            event(json!({"uid": "earlier"}), "Unhealthy", 0),
            event(claim("data"), "ProvisioningFailed", 3),
            event(claim("other"), "VolumeMismatch", 0),
        ];
        let of = |phase| warnings(&pod(phase), &events);
        let own = "; FailedMount: FailedMount";
        assert_eq!(of("Pending"), format!("; claim data: ProvisioningFailed{own}"));
        assert_eq!(of("Running"), own);
    }
}
