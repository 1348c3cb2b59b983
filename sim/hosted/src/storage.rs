//! The claims in a control plane's namespace, and the volumes that are provisioned for them.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value, json};
use windlass_sim_common::store::resources::{
    NODES, PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES, PODS, STORAGECLASSES,
};
use windlass_sim_common::store::{ApiError, Store};
use windlass_sim_common::world::json::{annotate, annotation, label, name, namespace, text};
use windlass_sim_common::world::placement::{HOSTNAME, ZONE};
use windlass_sim_common::world::shape::hosted::VolumeReach;

use crate::context::{HostedContext, is_deleting};
use crate::state::{ClusterKey, HostedState};

/// The class of etcd's volumes and of boot disks.
pub(crate) const CLASS: &str = "fast";
pub(crate) const DRIVER: &str = "csi.example.com";
pub(crate) const CLAIM_PROTECTION: &str = "kubernetes.io/pvc-protection";
/// Names the node of a claim's first consumer.
pub(crate) const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";
/// The label of a boot disk's claim.
pub(crate) const BOOT_IMAGE: &str = "hypershift.openshift.io/is-kubevirt-rhcos";
const WAITS: &str = "WaitForFirstConsumer";

pub(crate) fn install(store: &Store, reach: VolumeReach) -> Result<(), ApiError> {
    let (mode, parameters) = match reach {
        VolumeReach::Shared => ("Immediate", json!({})),
        VolumeReach::Zone => (WAITS, json!({ "topologyKey": ZONE })),
        VolumeReach::Node => (WAITS, json!({ "topologyKey": HOSTNAME })),
    };
    let class = json!({
        "metadata": { "name": CLASS },
        "provisioner": DRIVER,
        "reclaimPolicy": "Delete",
        "volumeBindingMode": mode,
        "parameters": parameters,
    });
    store.create(&STORAGECLASSES, class).map(drop)
}

pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let ns = key.control_plane();
    let pods = cx.store.list_in(&PODS, &ns);
    let claims = cx.store.list_in(&PERSISTENTVOLUMECLAIMS, &ns);
    for claim in &claims {
        let mut users = pods.iter().filter(|pod| mounts(pod, name(claim)));
        let node = users.find_map(|pod| pod["spec"]["nodeName"].as_str());
        if is_deleting(claim) {
            if node.is_none() {
                cx.finalize(&PERSISTENTVOLUMECLAIMS, claim, CLAIM_PROTECTION);
            }
        } else if is_bound(claim) {
            note_data(cx, key, claim);
        } else if !waits_for_consumer(cx, claim) {
            bind(cx, claim, "");
        } else if !annotation(claim, SELECTED_NODE).is_empty() {
            bind(cx, claim, annotation(claim, SELECTED_NODE));
        } else {
            cx.edit(&PERSISTENTVOLUMECLAIMS, claim, |claim| {
                claim["status"]["phase"] = json!("Pending");
                if let Some(node) = node {
                    annotate(claim, SELECTED_NODE, node);
                }
            });
        }
    }
    reclaim(cx, &ns, &claims);
}

pub(crate) fn mounts(pod: &Value, claim: &str) -> bool {
    let mut volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    volumes.any(|volume| volume["persistentVolumeClaim"]["claimName"] == claim)
}

pub(crate) fn is_bound(claim: &Value) -> bool {
    claim["status"]["phase"] == "Bound"
}

fn class_of(cx: &HostedContext<'_>, claim: &Value) -> Option<Arc<Value>> {
    let class = claim["spec"]["storageClassName"].as_str();
    cx.get(&STORAGECLASSES, "", class.unwrap_or(CLASS))
}

/// Whether a claim gets its volume only when a pod that mounts it has a node.
pub(crate) fn waits_for_consumer(cx: &HostedContext<'_>, claim: &Value) -> bool {
    text(claim, "/spec/volumeName").is_empty()
        && class_of(cx, claim).is_some_and(|class| class["volumeBindingMode"] == WAITS)
}

/// Binds a claim to the volume that it names, or to a new one within reach of this node.
pub(crate) fn bind(cx: &HostedContext<'_>, claim: &Value, node: &str) {
    let uid = text(claim, "/metadata/uid");
    let mut volume = text(claim, "/spec/volumeName").to_owned();
    if volume.is_empty() {
        let Some(class) = class_of(cx, claim) else {
            return;
        };
        volume = format!("pvc-{uid}");
        let node = cx.get(&NODES, "", node).unwrap_or_default();
        let spec = volume_spec(claim, &class, &node);
        let new = json!({ "metadata": { "name": volume }, "spec": spec });
        cx.create(&PERSISTENTVOLUMES, new);
    }
    cx.modify(&PERSISTENTVOLUMES, "", &volume, |volume| {
        volume["spec"]["claimRef"] = json!({
            "kind": PERSISTENTVOLUMECLAIMS.kind,
            "namespace": namespace(claim),
            "name": name(claim),
            "uid": uid,
        });
        volume["status"]["phase"] = json!("Bound");
    });
    cx.edit(&PERSISTENTVOLUMECLAIMS, claim, |claim| {
        claim["spec"]["volumeName"] = json!(volume);
        claim["status"] = json!({
            "phase": "Bound",
            "accessModes": ["ReadWriteOnce"],
            "capacity": claim["spec"]["resources"]["requests"],
        });
    });
}

fn volume_spec(claim: &Value, class: &Value, node: &Value) -> Value {
    let mut spec = json!({
        "accessModes": ["ReadWriteOnce"],
        "capacity": claim["spec"]["resources"]["requests"],
        "storageClassName": name(class),
        "persistentVolumeReclaimPolicy": class["reclaimPolicy"].as_str().unwrap_or("Delete"),
    });
    let handle = text(claim, "/metadata/uid");
    // The name of a CSI driver has no slash.
    if text(class, "/provisioner").contains('/') {
        spec["nfs"] = json!({ "server": "nfs.example.com", "path": format!("/{handle}") });
    } else {
        spec["csi"] = json!({ "driver": class["provisioner"], "volumeHandle": handle });
    }
    let key = text(class, "/parameters/topologyKey");
    if let Some(place) = label(node, key) {
        let there = json!({ "key": key, "operator": "In", "values": [place] });
        let terms = json!([{ "matchExpressions": [there] }]);
        spec["nodeAffinity"] = json!({ "required": { "nodeSelectorTerms": terms } });
    }
    spec
}

/// Deletes or releases the volumes whose claims are gone.
fn reclaim(cx: &HostedContext<'_>, ns: &str, claims: &[Arc<Value>]) {
    for volume in cx.store.list(&PERSISTENTVOLUMES) {
        let owner = &volume["spec"]["claimRef"];
        let is_owner = |claim: &Arc<Value>| claim["metadata"]["uid"] == owner["uid"];
        if owner["namespace"] != ns || owner["uid"].is_null() || claims.iter().any(is_owner) {
            continue;
        }
        if volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete" {
            cx.delete(&PERSISTENTVOLUMES, "", name(&volume));
        } else {
            cx.edit(&PERSISTENTVOLUMES, &volume, |volume| {
                volume["status"]["phase"] = json!("Released");
            });
        }
    }
}

/// The first workload claim of each name has the data that must not be lost.
fn note_data(cx: &HostedContext<'_>, key: &ClusterKey, claim: &Value) {
    if label(claim, BOOT_IMAGE).is_none() && !name(claim).starts_with("data-etcd-") {
        let uid = || BTreeSet::from([text(claim, "/metadata/uid").to_owned()]);
        let mut guest = cx.state.guests[key].lock();
        let holders = guest.data_holders.entry(name(claim).to_owned());
        holders.or_insert_with(uid);
    }
}

/// Records that a claim now has the data of the claim with the uid `source`.
pub(crate) fn note_copy(cx: &HostedContext<'_>, claim: &Value, source: &str) {
    for guest in cx.state.guests.values() {
        let mut guest = guest.lock();
        let holders = guest.data_holders.get_mut(name(claim));
        if let Some(holders) = holders.filter(|holders| holders.contains(source)) {
            holders.insert(text(claim, "/metadata/uid").to_owned());
        }
    }
}

/// The workload claims whose data is on no management cluster.
pub(crate) fn lost_claims(state: &HostedState, key: &ClusterKey) -> Vec<String> {
    let ns = key.control_plane();
    let mut all = state.guests[key].lock().data_holders.clone();
    for site in &state.sites {
        for claim in site.store().list_in(&PERSISTENTVOLUMECLAIMS, &ns) {
            all.retain(|_, holders| !holders.contains(text(&claim, "/metadata/uid")));
        }
    }
    all.into_keys().collect()
}
