//! Checks of the hosted cluster and its control plane.

use std::time::Duration;

use windlass_cluster::views::{Conditions, Pod, Status, View as _, timestamp};
use windlass_common::check::FindingKey;
use windlass_common::condition::Reason;
use windlass_common::text::plural::count;
use windlass_engine::Timestamp;
use windlass_openshift::preflight::{Check, CheckFindings, OptionalRead};

use super::facts::PlaneFacts;
use crate::checks;
use crate::guest::GuestState;
use crate::health::{PAUSED, Trouble, TroubleKind, troubles};
use crate::pools::observation::unpause_warning;
use crate::remediation::CAPI_PAUSED;
use crate::state::{API_SERVER, HostedObservation, condition_text, is_paused, unpause_command};

pub(crate) const FORCE_UPGRADE: &str = "hypershift.openshift.io/force-upgrade-to";

/// Annotations that are meant to be temporary.
const TEMPORARY: [&str; 3] = [
    "hypershift.openshift.io/skip-delete-hosted-controlplane-namespace",
    "hypershift.openshift.io/skip-release-image-validation",
    "oadp.openshift.io/paused-by",
];

/// The control plane renews a certificate 30 days before it ends.
const OVERDUE: Duration = Duration::from_hours(600);
const IMMINENT: Duration = Duration::from_hours(24);

pub(crate) fn lines(reasons: impl IntoIterator<Item = Reason>) -> Vec<String> {
    reasons.into_iter().map(|reason| line(&reason)).collect()
}

pub(crate) fn line(reason: &Reason) -> String {
    format!("{} {}", reason.subject, reason.what)
}

/// `without` says what the run can't do without the hosted API.
pub(crate) fn access(state: &HostedObservation, without: &str) -> Check {
    let mut found = CheckFindings::default();
    if let Some(outage) = state.guest.outage() {
        let key = FindingKey::new(checks::ACCESS.id, &outage.subject, "down");
        found.block_on([key], line(&outage));
    }
    if let GuestState::Up(guest) = &state.guest {
        found.fine(format!("the hosted API answers, and has {}", count(guest.nodes.len(), "node")));
    }
    let remedy = format!(
        "connect to the hosted cluster's network, and get the role that reads its kubeconfig \
         Secret (`windlass rbac`); {without}"
    );
    checks::ACCESS.judge(found, &remedy)
}

/// Problems block only if `is_strict`: a restart is often the cure, and an update that is under way
/// causes them.
pub(crate) fn health(state: &HostedObservation, is_strict: bool, more: Option<Trouble>) -> Check {
    let mut found = CheckFindings::default();
    let mut rollouts = Vec::new();
    for Trouble { key, reason, kind } in troubles(state, &[]).into_iter().chain(more) {
        match kind {
            TroubleKind::ComponentRollout | TroubleKind::OperatorRollout => rollouts.push(reason),
            TroubleKind::Fault | TroubleKind::OperatorFault | TroubleKind::Echo => {
                if is_strict {
                    found.block_on([key], line(&reason));
                } else {
                    found.warn([line(&reason)]);
                }
            }
        }
    }
    found.warn(lines(rollouts));
    if !state.has_nodes() {
        found.warn([
            "the hosted cluster has no nodes, so most of its operators are down".to_owned()
        ]);
    }
    found.fine(format!(
        "{} available, and no condition reports a problem",
        count(state.workloads.len(), "component")
    ));
    let name = &state.cluster.name;
    let remedy = format!(
        "fix this first; see `{} describe hostedcluster {}`",
        state.cluster.oc_in(&name.namespace),
        name.name
    );
    checks::HEALTH.judge(found, &remedy)
}

/// `pools` are those that the run changes.
pub(crate) fn leftovers(facts: &PlaneFacts, pools: &[&str], is_update: bool) -> Check {
    let state = &facts.state;
    let cluster = &state.cluster;
    let name = &cluster.name.name;
    let oc = cluster.oc_in(&cluster.name.namespace);
    let mut found = CheckFindings::default();
    let key = |object: String, symptom| FindingKey::new(checks::LEFTOVERS.id, object, symptom);
    for (object, line) in pauses(facts) {
        found.block_on([key(object, PAUSED)], line);
    }
    for pool in &state.pools {
        if is_paused(pool.spec.paused_until.as_deref(), state.now) {
            let command = unpause_warning(cluster, &state.hosted, pool);
            let object = format!("node pool {}", pool.name());
            let line = format!("{object} is paused: {command}");
            if pools.contains(&pool.name()) {
                found.block_on([key(object, PAUSED)], line);
            } else {
                found.warn([line]);
            }
        }
    }
    if let Some(release) = &state.hosted.spec.control_plane_release {
        let line = [format!(
            "spec.controlPlaneRelease holds the control plane at {}, and forces every update: {oc} \
             patch hostedcluster {name} --type=merge -p \
             '{{\"spec\":{{\"controlPlaneRelease\":null}}}}'",
            release.image
        )];
        if is_update {
            found.block(line);
        } else {
            found.warn(line);
        }
    }
    if let Some(image) = state.hosted.annotation(FORCE_UPGRADE) {
        let next = if is_update {
            "the run asks before it removes the annotation".to_owned()
        } else {
            format!("{oc} annotate hostedcluster {name} {FORCE_UPGRADE}-")
        };
        found.warn([format!("force-upgrade-to names {image}: {next}")]);
    }
    let set = TEMPORARY.iter().filter(|key| state.hosted.annotation(key).is_some());
    found.warn(set.map(|key| format!("{key} is set: {oc} annotate hostedcluster {name} {key}-")));
    found.fine("no pause, no forced release");
    checks::LEFTOVERS.judge(
        found,
        "find out who set it, then remove it as shown; what it holds back rolls out at once",
    )
}

/// Each line with the object that is paused.
fn pauses(facts: &PlaneFacts) -> Vec<(String, String)> {
    let state = &facts.state;
    let cluster = &state.cluster;
    let mut lines = Vec::new();
    if state.paused().is_some() {
        let command = unpause_command(cluster, "hostedcluster", &cluster.name.name);
        let object = format!("hosted cluster {cluster}");
        let line = format!("{object} is paused: {command}");
        lines.push((object, line));
    } else if is_paused(state.plane.spec.paused_until.as_deref(), state.now)
        || facts.capi.as_ref().is_some_and(|capi| capi.spec.paused)
    {
        let line =
            "the HyperShift operator has not lifted a pause of the control plane or its machines";
        lines.push(("the control plane".to_owned(), line.to_owned()));
    }
    let annotated = facts.capi.iter();
    lines.extend(annotated.filter(|capi| capi.annotation(CAPI_PAUSED).is_some()).map(|capi| {
        let line = format!(
            "the machines are paused by an annotation: {} annotate \
                     clusters.cluster.x-k8s.io {} {CAPI_PAUSED}-",
            cluster.oc(),
            capi.name()
        );
        ("the machines".to_owned(), line)
    }));
    lines
}

pub(crate) fn replicas(state: &HostedObservation) -> Check {
    let mut found = CheckFindings::default();
    if state.hosted.is_single_replica() {
        found.warn([
            "the control plane is SingleReplica: its API is down for minutes while it rolls"
                .to_owned(),
        ]);
    }
    found.fine("the API servers and etcd roll one of three pods at a time");
    checks::REPLICAS.judge(found, "agree on the outage with the cluster's owner")
}

/// `is_restart` means that the run itself is the remedy.
pub(crate) fn certificates(facts: &PlaneFacts, is_restart: bool) -> Check {
    const WHAT: &str = "the API server's certificate";
    let state = &facts.state;
    let day = |at: Timestamp| at.to_datetime().format("%Y-%m-%d").to_string();
    let mut found = CheckFindings::default();
    match &facts.certificate {
        OptionalRead::Seen(validity) => {
            let ends = [format!("{WHAT} ends on {}", day(validity.not_after))];
            match validity.not_after.since(state.now) {
                left if left < IMMINENT && !is_restart => found.block(ends),
                left if left < OVERDUE => found.warn(ends),
                _ => found.fine(ends.concat()),
            }
            let is_older = |pod: &&Pod| {
                let created = pod.metadata.creation_timestamp.as_ref().map(timestamp);
                pod.label("app") == Some(API_SERVER)
                    && created.is_some_and(|created| created < validity.not_before)
            };
            found.warn(facts.pods.iter().find(is_older).map(|pod| {
                format!(
                    "{WHAT} was renewed on {}, but pod {} is older and may serve the previous one",
                    day(validity.not_before),
                    pod.name()
                )
            }));
        }
        OptionalRead::Absent => found.fine("the control plane does not manage its certificates"),
        OptionalRead::Unreadable(_) => found.unread(WHAT, &facts.certificate),
    }
    let operators = state.guest.objects().into_iter().flat_map(|guest| &guest.operators);
    let conditions = operators.flat_map(Conditions::conditions);
    let rejected = conditions.chain(state.hosted.conditions()).find(|one| {
        one.whole_message().contains("x509")
            && (one.kind == "Degraded") == (one.status == Status::True)
    });
    found.warn(rejected.map(|one| format!("a certificate is rejected: {}", condition_text(one))));
    let remedy = if is_restart {
        "this restart loads the current certificates".to_owned()
    } else {
        format!(
            "restart the control plane first: windlass start hosted-restart --cluster {}",
            state.cluster.name
        )
    };
    checks::CERTIFICATES.judge(found, &remedy)
}
