//! StatefulSets with volume claims in a control plane's namespace, whose pods start in parallel.

use std::sync::Arc;

use serde_json::{Value, json};
use windlass_sim_common::store::resources::{PERSISTENTVOLUMECLAIMS, PODS, STATEFULSETS};
use windlass_sim_common::world::json::{condition_is, label, name, namespace, text};
use windlass_sim_common::world::workloads::{REVISION_HASH, pod_of, template_hash};

use crate::context::{HostedContext, count, is_deleting, owned_by};
use crate::state::ClusterKey;
use crate::storage::CLAIM_PROTECTION;

pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let ns = key.control_plane();
    let pods = cx.store.list_in(&PODS, &ns);
    for set in cx.store.list_in(&STATEFULSETS, &ns) {
        if set["spec"]["volumeClaimTemplates"].is_array() && !is_deleting(&set) {
            sync(cx, &set, &pods);
        }
    }
}

fn sync(cx: &HostedContext<'_>, set: &Value, pods: &[Arc<Value>]) {
    let ns = namespace(set);
    let wanted = count(set, "/spec/replicas");
    let revision = if set["status"]["observedGeneration"] == set["metadata"]["generation"] {
        text(set, "/status/updateRevision").to_owned()
    } else {
        format!("{}-{}", name(set), template_hash(&set["spec"]["template"]))
    };
    let ordinal =
        |pod: &Value| name(pod).strip_prefix(name(set))?.strip_prefix('-')?.parse::<usize>().ok();
    let own: Vec<(usize, &Value)> =
        pods.iter().filter_map(|pod| Some((ordinal(pod)?, &**pod))).collect();
    let at = |index: usize| own.iter().find(|(other, _)| *other == index).map(|(_, pod)| *pod);
    for index in 0..wanted {
        match at(index) {
            None => start(cx, set, index, &revision),
            Some(pod) if pod["status"]["phase"] == "Pending" => _ = claims(cx, set, name(pod)),
            Some(_) => {}
        }
    }
    for (_, pod) in own.iter().filter(|(index, pod)| *index >= wanted && !is_deleting(pod)) {
        remove(cx, set, pod);
    }
    let is_updated =
        |pod: &Value| label(pod, REVISION_HASH) == Some(&revision) && !is_deleting(pod);
    let is_ready = |pod: &Value| condition_is(pod, "Ready", "True") && !is_deleting(pod);
    // The update waits for the pods above, but not for those below.
    let next = (0..wanted)
        .rev()
        .map(at)
        .find(|pod| !pod.is_some_and(|pod| is_updated(pod) && is_ready(pod)));
    if let Some(pod) = next.flatten().filter(|pod| !is_updated(pod) && !is_deleting(pod)) {
        cx.delete(&PODS, ns, name(pod));
    }
    let ready = own.iter().filter(|(_, pod)| is_ready(pod)).count();
    let updated = own.iter().filter(|(_, pod)| is_updated(pod)).count();
    let current = set["status"]["currentRevision"].as_str().filter(|_| next.is_some());
    let status = json!({
        "observedGeneration": set["metadata"]["generation"],
        "replicas": own.len(),
        "readyReplicas": ready,
        "availableReplicas": ready,
        "updatedReplicas": updated,
        "currentRevision": current.unwrap_or(&revision),
        "updateRevision": revision,
    });
    if set["status"] != status {
        cx.edit(&STATEFULSETS, set, |set| set["status"] = status);
    }
}

/// Deletes a surplus pod, and its claims if the set says so.
fn remove(cx: &HostedContext<'_>, set: &Value, pod: &Value) {
    let ns = namespace(set);
    cx.delete(&PODS, ns, name(pod));
    if set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete" {
        for template in templates(set) {
            cx.delete(&PERSISTENTVOLUMECLAIMS, ns, &format!("{}-{}", name(template), name(pod)));
        }
    }
}

fn templates(set: &Value) -> impl Iterator<Item = &Value> {
    set["spec"]["volumeClaimTemplates"].as_array().into_iter().flatten()
}

/// Creates a pod's missing claims and returns its volumes; `None` while a claim is being deleted.
fn claims(cx: &HostedContext<'_>, set: &Value, pod: &str) -> Option<Vec<Value>> {
    let volume = |template: &Value| {
        let claim = format!("{}-{pod}", name(template));
        let labels = &set["spec"]["selector"]["matchLabels"];
        let metadata = json!({ "labels": labels, "finalizers": [CLAIM_PROTECTION] });
        let fields = || json!({ "metadata": metadata, "spec": template["spec"] });
        let stored = cx.ensure(&PERSISTENTVOLUMECLAIMS, namespace(set), &claim, fields)?;
        let source = json!({ "claimName": claim });
        (!is_deleting(&stored))
            .then(|| json!({ "name": name(template), "persistentVolumeClaim": source }))
    };
    templates(set).map(volume).collect()
}

fn start(cx: &HostedContext<'_>, set: &Value, index: usize, revision: &str) {
    let pod_name = format!("{}-{index}", name(set));
    let Some(mut volumes) = claims(cx, set, &pod_name) else {
        return;
    };
    let mut pod = pod_of(&set["spec"]["template"], namespace(set), &pod_name);
    volumes.extend(pod["spec"]["volumes"].as_array().into_iter().flatten().cloned());
    pod["spec"]["volumes"] = json!(volumes);
    pod["spec"]["hostname"] = json!(pod_name);
    pod["spec"]["subdomain"] = set["spec"]["serviceName"].clone();
    pod["metadata"]["ownerReferences"] = owned_by(set);
    pod["metadata"]["labels"][REVISION_HASH] = json!(revision);
    pod["metadata"]["labels"]["statefulset.kubernetes.io/pod-name"] = json!(pod_name);
    cx.create(&PODS, pod);
}
