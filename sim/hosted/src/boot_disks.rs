//! The boot disk of each KubeVirt machine, and the pod that mounts it.

use serde_json::{Value, json};
use windlass_sim_common::store::resources::{KUBEVIRTMACHINES, PERSISTENTVOLUMECLAIMS, PODS};
use windlass_sim_common::world::json::{name, namespace, text};
use windlass_sim_common::world::workloads::pod_of;

use crate::context::{HostedContext, is_deleting, owned_by};
use crate::objects::deployment;
use crate::state::ClusterKey;
use crate::storage::{BOOT_IMAGE, CLAIM_PROTECTION, CLASS};

pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let shape = cx.state.cluster_shape(&key.name);
    if !shape.is_some_and(|shape| shape.boot_disks) {
        return;
    }
    let ns = key.control_plane();
    for machine in cx.store.list_in(&KUBEVIRTMACHINES, &ns) {
        if !is_deleting(&machine) {
            launch(cx, &machine);
        }
    }
    for r in [&PODS, &PERSISTENTVOLUMECLAIMS] {
        for object in cx.store.list_in(r, &ns) {
            let owner = &object["metadata"]["ownerReferences"][0];
            let machine = || cx.get(&KUBEVIRTMACHINES, &ns, text(owner, "/name"));
            if owner["kind"] == KUBEVIRTMACHINES.kind
                && !is_deleting(&object)
                && machine().is_none()
            {
                cx.delete(r, &ns, name(&object));
            }
        }
    }
}

fn launch(cx: &HostedContext<'_>, machine: &Value) {
    let ns = namespace(machine);
    let claim = format!("{}-rhcos", name(machine));
    cx.ensure(&PERSISTENTVOLUMECLAIMS, ns, &claim, || {
        json!({
            "metadata": {
                "labels": { BOOT_IMAGE: "true" },
                "finalizers": [CLAIM_PROTECTION],
                "ownerReferences": owned_by(machine),
            },
            "spec": {
                "accessModes": ["ReadWriteOnce"],
                "storageClassName": CLASS,
                "resources": { "requests": { "storage": "32Gi" } },
            },
        })
    });
    cx.ensure(&PODS, ns, &format!("virt-launcher-{}", name(machine)), || {
        let image = "registry.example.com/kubevirt/virt-launcher:latest";
        let launcher = deployment(ns, "virt-launcher", 1, image);
        let mut pod = pod_of(&launcher["spec"]["template"], ns, "");
        pod["metadata"]["ownerReferences"] = owned_by(machine);
        pod["spec"]["volumes"] =
            json!([{ "name": "rhcos", "persistentVolumeClaim": { "claimName": claim } }]);
        pod
    });
}
