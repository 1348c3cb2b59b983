//! Which pods a scenario makes fail. `failing_pods.rs` plays what their kubelets then report.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::ReconcileContext;
use super::informer::CachedPod;
use crate::scenario::{AffectedPods, PodFailure};
use crate::world::json::{annotation, label, namespace, time};
use crate::world::pools::mco;
use crate::world::workloads::TEMPLATE_HASH;

/// In a pod template, it makes each pod of that revision fail. Its value is a [`PodFailure`].
pub(super) const FAILS: &str = "sim.windlass.dev/fails";

#[derive(Clone, Debug)]
pub(super) struct PodFault {
    /// `NAMESPACE/NAME`. Each half may end with `*`.
    pub(super) workload: String,
    pub(super) how: PodFailure,
    pub(super) on: AffectedPods,
    /// The most pods that it ever strikes.
    pub(super) pods: Option<usize>,
    /// The age at which a pod recovers.
    pub(super) pod_age: Option<TimeDelta>,
    pub(super) since: DateTime<Utc>,
    pub(super) until: Option<DateTime<Utc>>,
}

impl PodFault {
    /// A fault of all the workload's pods that never ends.
    pub(super) fn new(workload: &str, how: PodFailure, since: DateTime<Utc>) -> Self {
        Self {
            workload: workload.to_owned(),
            how,
            on: AffectedPods::All,
            pods: None,
            pod_age: None,
            since,
            until: None,
        }
    }

    pub(super) fn begin(self, cx: &mut ReconcileContext<'_>) {
        cx.shared.faults.of_pods.push(self);
        cx.shared.wake("replicas");
    }

    pub(super) fn names(&self, pod: &CachedPod) -> bool {
        let owner = pod.owner.as_ref();
        owner.is_some_and(|(_, owner)| self.names_owner(owner, &pod.object))
    }

    /// `object` is that controller, or one of its pods. A ReplicaSet goes by its Deployment's name.
    pub(super) fn names_owner(&self, owner: &str, object: &Value) -> bool {
        let Some((ns, name)) = self.workload.split_once('/') else {
            return false;
        };
        let deployment = label(object, TEMPLATE_HASH)
            .and_then(|hash| owner.strip_suffix(hash)?.strip_suffix('-'));
        matches(ns, namespace(object)) && matches(name, deployment.unwrap_or(owner))
    }

    /// Whether the pod fails now, apart from the limit on their number.
    pub(super) fn strikes(&self, cx: &ReconcileContext<'_>, pod: &CachedPod) -> bool {
        if self.until.is_some_and(|until| until <= cx.now) || !self.names(pod) {
            return false;
        }
        let is_chosen = match self.on {
            AffectedPods::All => true,
            AffectedPods::UpdatedNodes => is_updated(cx, &pod.node),
            // An object's timestamp has whole seconds.
            AffectedPods::NewPods => created(&pod.object).timestamp() >= self.since.timestamp(),
        };
        is_chosen && self.end_for(pod).is_none_or(|end| cx.now < end)
    }

    /// When the pod recovers.
    pub(super) fn end_for(&self, pod: &CachedPod) -> Option<DateTime<Utc>> {
        let by_age = self.pod_age.map(|age| created(&pod.object) + age);
        super::earlier(self.until, by_age)
    }
}

/// The failure that a pod has from its template.
pub(super) fn of_revision(pod: &Value) -> Option<PodFailure> {
    match annotation(pod, FAILS) {
        "" => None,
        how => serde_json::from_value(json!(how)).ok(),
    }
}

fn matches(pattern: &str, text: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(start) => text.starts_with(start),
        None => text == pattern,
    }
}

fn created(object: &Value) -> DateTime<Utc> {
    time(object, "/metadata/creationTimestamp").unwrap_or_default()
}

fn is_updated(cx: &ReconcileContext<'_>, node: &str) -> bool {
    let Some(object) = cx.informer.nodes.get(node) else {
        return false;
    };
    let has_joined = created(object) > cx.shared.started;
    let config = annotation(object, &mco("currentConfig"));
    let ledger = cx.shared.ledger();
    let mut reboots = ledger.reboots.iter().filter(|reboot| !reboot.scripted);
    reboots.any(|reboot| reboot.node == node || (has_joined && reboot.config == config))
}
