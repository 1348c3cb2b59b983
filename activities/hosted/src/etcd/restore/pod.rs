//! Our pod on a member's volume. It runs only while etcd is stopped.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use windlass_cluster::views::hosted::{RawPod, RawStatefulSet, VolumeClaim};
use windlass_cluster::views::{Pod, View as _};
use windlass_cluster::{Cluster, HostedName};
use windlass_common::helper_pod::{self, OURS, REQUIRED_SCC, RUN};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::silent::SilentNode;
use windlass_engine::{ActivityContext, ActivityError};

use crate::etcd::container::EtcdContainer;
use crate::etcd::layout::{CONTAINER, SCRATCH, STATEFUL_SET, VOLUME, claim_name};
use crate::etcd::observe::why_down;
use crate::pods::stuck_pods;
use crate::silent::Stranded;
use crate::target::HostedRef;

/// A volume takes up to six minutes to detach from a dead node.
const START_LIMIT: Duration = Duration::from_mins(10);
/// A node that reboots is back by then. Until then the step waits, and needs no approval to go on.
const SILENCE_LIMIT: Duration = Duration::from_mins(5);
/// Precedes the advice to give up a volume, of which a restore knows nothing while it can't read it.
const UNREAD_VOLUME: &str = "that volume may have the newest writes, or the only copy of the data, so \
                             give it up only if you have a snapshot or another member's data";
const PAUSE: Duration = Duration::from_secs(2);
/// A pod that is never deleted releases the volume after this long.
const LIFE_SECONDS: u32 = 24 * 3600;

const ADMITTED_BY: &str = "openshift.io/scc";

/// The settings of a member's pod that let ours pull its image and reach its volume.
const INHERITED: [&str; 6] = [
    "imagePullSecrets",
    "nodeSelector",
    "priorityClassName",
    "securityContext",
    "serviceAccountName",
    "tolerations",
];

/// What our pods take over from the members' pods. With another user or SELinux label, etcd could
/// not read the files that they write.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct VolumePodTemplate {
    image: String,
    scc: String,
    pod: Map<String, Value>,
    container_security: Value,
    /// The spec of a new volume claim.
    claim: Value,
}

impl VolumePodTemplate {
    /// From a member's pod, or the StatefulSet's template. `None` if it has no etcd container.
    pub(super) fn of(pod: &RawPod, set: &RawStatefulSet) -> Option<Self> {
        let spec = &pod.spec;
        let mut containers = spec["containers"].as_array()?.iter();
        let container = containers.find(|container| container["name"] == CONTAINER)?;
        let inherited = INHERITED
            .into_iter()
            .filter_map(|field| Some((field.to_owned(), spec.get(field)?.clone())));
        let affinity = own_affinity(&spec["affinity"]).map(|it| ("affinity".to_owned(), it));
        // Without this, an administrator's pod would be admitted as root.
        let scc = pod.annotation(ADMITTED_BY);
        Some(Self {
            image: container["image"].as_str()?.to_owned(),
            scc: scc.unwrap_or("restricted-v2").to_owned(),
            pod: inherited.chain(affinity).collect(),
            container_security: container["securityContext"].clone(),
            claim: set.spec["volumeClaimTemplates"][0]["spec"].clone(),
        })
    }

    /// Our pod on a member's volume.
    pub(super) fn manifest(&self, namespace: &str, member: &str, run: &str) -> Value {
        let mut spec = json!({
            // With 0, the pod would vanish from the API while its commands still run.
            "terminationGracePeriodSeconds": 1,
            "containers": [{
                "name": CONTAINER,
                "image": self.image,
                "imagePullPolicy": "IfNotPresent",
                "command": ["sleep", LIFE_SECONDS.to_string()],
                "securityContext": self.container_security,
                "volumeMounts": [
                    {"name": "data", "mountPath": VOLUME},
                    {"name": "scratch", "mountPath": SCRATCH},
                ],
            }],
            "volumes": [
                {"name": "data", "persistentVolumeClaim": {"claimName": claim_name(member)}},
                {"name": "scratch", "emptyDir": {}},
            ],
        });
        for (field, value) in &self.pod {
            spec[field] = value.clone();
        }
        let metadata = json!({
            "name": volume_pod_name(member),
            "namespace": namespace,
            "labels": {OURS.0: OURS.1},
            "annotations": {RUN: run, REQUIRED_SCC: self.scc},
        });
        helper_pod::manifest(&metadata, spec)
    }
}

/// Keeps our pods apart as the members are. A new volume is made where its first pod runs, and its
/// member could not start on another member's node or zone.
fn own_affinity(members: &Value) -> Option<Value> {
    let mut affinity = members.as_object()?.clone();
    affinity.remove("podAffinity");
    let lists = affinity.get_mut("podAntiAffinity").and_then(Value::as_object_mut);
    let lists = lists.into_iter().flat_map(Map::values_mut);
    for term in lists.filter_map(Value::as_array_mut).flatten() {
        let term = match term.get("podAffinityTerm") {
            Some(_) => &mut term["podAffinityTerm"],
            None => term,
        };
        let ours = json!({"matchLabels": {OURS.0: OURS.1}});
        *term = json!({"topologyKey": term["topologyKey"], "labelSelector": ours});
    }
    Some(affinity.into())
}

pub fn volume_pod_name(member: &str) -> String {
    format!("windlass-disk-{member}")
}

pub(super) struct VolumePod<'a> {
    cx: &'a ActivityContext<Cluster>,
    cluster: HostedRef,
    namespace: String,
    member: &'a str,
    name: String,
}

impl<'a> VolumePod<'a> {
    pub(super) fn new(
        cx: &'a ActivityContext<Cluster>,
        cluster: &HostedName,
        member: &'a str,
    ) -> Self {
        Self {
            cx,
            cluster: cluster.clone().into(),
            namespace: cluster.control_plane_namespace(),
            member,
            name: volume_pod_name(member),
        }
    }

    pub(super) fn container(&self) -> EtcdContainer<'_> {
        EtcdContainer { cluster: self.cx.world(), namespace: &self.namespace, pod: &self.name }
    }

    /// Creates the pod, unless this run has one that can still be used.
    pub(super) async fn create(&self, template: &VolumePodTemplate) -> Result<(), ActivityError> {
        self.provide_claim(template).await?;
        let run = self.cx.attempt().run.to_string();
        if let Some(pod) = self.find().await? {
            let is_live = !pod.has_ended() && pod.metadata.deletion_timestamp.is_none();
            if is_live && pod.annotation(RUN) == Some(&run) {
                return Ok(());
            }
            self.remove().await?;
        }
        let manifest = template.manifest(&self.namespace, self.member, &run);
        let created = self.cx.world().create::<Pod>(Some(&self.namespace), &manifest);
        Ok(created.await.map(drop)?)
    }

    async fn claim(&self) -> Result<Option<VolumeClaim>, ActivityError> {
        let name = claim_name(self.member);
        Ok(self.cx.world().get(Some(&self.namespace), &name).await?)
    }

    /// Whether its volume exists, and so decides where the pod runs.
    pub(super) async fn has_volume(&self) -> Result<bool, ActivityError> {
        let claim = self.claim().await?;
        Ok(claim.is_some_and(|it| it.bytes().is_some() && it.metadata.deletion_timestamp.is_none()))
    }

    /// Replaces a claim that was deleted. A StatefulSet without replicas does not.
    async fn provide_claim(&self, template: &VolumePodTemplate) -> Result<(), ActivityError> {
        let cluster = self.cx.world();
        let namespace = Some(self.namespace.as_str());
        let name = claim_name(self.member);
        let found = poll::until(self.cx, PAUSE, Limit::After(START_LIMIT), || async {
            match self.claim().await? {
                Some(claim) if claim.metadata.deletion_timestamp.is_some() => {
                    // Our own pod would keep a claim that is being deleted.
                    self.delete().await?;
                    self.not_gone(format!("claim {name} is still being deleted")).await
                }
                found => Ok(Look::Done(found)),
            }
        })
        .await?;
        if found.is_none() {
            let claim = json!({
                "apiVersion": "v1",
                "kind": "PersistentVolumeClaim",
                "metadata": {"name": name, "namespace": namespace, "labels": {"app": STATEFUL_SET}},
                "spec": template.claim,
            });
            cluster.create::<VolumeClaim>(namespace, &claim).await?;
        }
        Ok(())
    }

    pub(super) async fn open(&self, template: &VolumePodTemplate) -> Result<(), ActivityError> {
        self.create(template).await?;
        poll::until(self.cx, PAUSE, Limit::After(START_LIMIT), || async {
            let Some(pod) = self.find().await?.filter(|pod| !pod.has_ended()) else {
                let message = format!("pod {} has ended or was deleted", self.name);
                return Err(ActivityError::transient("volume-pod-gone", message));
            };
            // On a silent node, a pod's phase stays `Running`.
            if !pod.is_ready()
                && let Some(waiting) = self.on_silent_node(&pod).await?
            {
                return Ok(waiting);
            }
            if pod.runs() {
                return Ok(Look::Done(()));
            }
            let down = why_down(&pod).unwrap_or_default();
            let why = match stuck_pods(&self.cluster, self.cx.world(), &[pod]).await?.pop() {
                Some(stuck) => format!("{} {}", stuck.subject, stuck.what),
                None => format!("pod {} is not running yet: {down}", self.name),
            };
            Ok(self.not_yet(why))
        })
        .await
    }

    /// Deletes the pod, and waits until its commands have ended and it has released the volume.
    pub(super) async fn remove(&self) -> Result<(), ActivityError> {
        poll::until(self.cx, PAUSE, Limit::After(START_LIMIT), || async {
            let existed = self.delete().await?;
            if !existed {
                return Ok(Look::Done(()));
            }
            self.not_gone(format!("pod {} is still terminating", self.name)).await
        })
        .await
    }

    /// Requests the deletion. Returns whether the pod existed.
    pub(super) async fn delete(&self) -> Result<bool, ActivityError> {
        let Some(pod) = self.find().await? else {
            return Ok(false);
        };
        helper_pod::delete(self.cx.world(), &pod).await?;
        Ok(true)
    }

    /// For a wait that our terminating pod may hold up.
    async fn not_gone<T>(&self, why: String) -> Result<Look<T>, ActivityError> {
        if let Some(pod) = self.find().await?
            && let Some(waiting) = self.on_silent_node(&pod).await?
        {
            return Ok(waiting);
        }
        Ok(self.not_yet(why))
    }

    /// The wait for a silent node that has the pod or its volume. Fails once the silence lasts.
    async fn on_silent_node<T>(&self, pod: &Pod) -> Result<Option<Look<T>>, ActivityError> {
        let world = self.cx.world();
        let cluster = &self.cluster;
        let is_leaving = pod.metadata.deletion_timestamp.is_some();
        for there in Stranded::find(cluster, world).await {
            let has_pod = there.has_pod(&self.name);
            let (what, remedy) = match there.claim_of(pod) {
                // The step that deletes our pods does not need their volumes.
                Some(claim) if !is_leaving => (
                    format!("has the volume of {}", self.member),
                    format!(
                        "{UNREAD_VOLUME}; {}",
                        there.give_up_volume(cluster, claim, &self.name)
                    ),
                ),
                _ if has_pod => (format!("has pod {}", self.name), there.force_deletion(cluster)),
                _ => continue,
            };
            let message = format!("{}, and {what}; {remedy}", there.silent);
            let error = ActivityError::permanent(SilentNode::CODE, message);
            let since = there.silent.since;
            if since.is_none_or(|since| world.time().since(since) >= SILENCE_LIMIT) {
                return Err(error);
            }
            return Ok(Some(Look::NotYet {
                why: format!("{}; {remedy}", there.reason(cluster, &what, String::new())),
                at_limit: Err(error),
            }));
        }
        Ok(None)
    }

    fn not_yet<T>(&self, why: String) -> Look<T> {
        let message = format!(
            "{why}; see `oc -n {0} describe pod {1}`. If its volume is lost, this gives the \
             member a new one, as an administrator: `oc -n {0} delete pvc/{2} pod/{1}`",
            self.namespace,
            self.name,
            claim_name(self.member)
        );
        Look::NotYet { why, at_limit: Err(ActivityError::permanent("volume-pod-stuck", message)) }
    }

    async fn find(&self) -> Result<Option<Pod>, ActivityError> {
        let found: Option<Pod> = self.cx.world().get(Some(&self.namespace), &self.name).await?;
        if found.as_ref().is_none_or(|pod| pod.label(OURS.0) == Some(OURS.1)) {
            return Ok(found);
        }
        let message = format!(
            "pod {} in {} was not created by windlass; find out whose it is, delete it, then retry",
            self.name, self.namespace
        );
        Err(ActivityError::permanent("foreign-pod", message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn our_pods_keep_apart_as_the_members_do() {
        let affinity = |labels: Value| {
            let term = |key| json!({"topologyKey": key, "labelSelector": {"matchLabels": labels}});
            json!({
                "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {}},
                "podAntiAffinity": {
                    "requiredDuringSchedulingIgnoredDuringExecution": [term("hostname")],
                    "preferredDuringSchedulingIgnoredDuringExecution": [
                        {"weight": 100, "podAffinityTerm": term("zone")},
                    ],
                },
            })
        };
        let mut members = affinity(json!({"app": "etcd"}));
        members["podAffinity"] = json!({});
        assert_eq!(own_affinity(&members), Some(affinity(json!({OURS.0: OURS.1}))));
        assert_eq!(own_affinity(&Value::Null), None);
    }
}
