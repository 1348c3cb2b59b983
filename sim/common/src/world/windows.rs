//! Windows workers. The Windows machine-config operator configures them: they are in no pool, and
//! run no machine-config daemon.

use serde_json::json;

use super::nodes::{capacity, kubelet_conditions, zone};
use super::placement::OS;
use super::{BuildContext, ObjectDraft};
use crate::store::resources::NODES;

pub(super) fn drafts(plan: &mut BuildContext<'_>) -> Vec<ObjectDraft> {
    (0..plan.shape.add_ons.windows_nodes).map(|index| node(plan, index)).collect()
}

fn node(plan: &mut BuildContext<'_>, index: usize) -> ObjectDraft {
    let name = format!("win-{index}");
    let kubelet = plan.release.kubelet();
    let version = kubelet.split('+').next().unwrap_or_default();
    let mut object = json!({
        "metadata": {
            "name": name,
            "labels": {
                "kubernetes.io/arch": "amd64",
                OS: "windows",
                "kubernetes.io/hostname": name,
                "node-role.kubernetes.io/worker": "",
                "node.kubernetes.io/windows-build": "10.0.20348",
                "node.openshift.io/os_id": "Windows",
                "topology.kubernetes.io/zone": zone(index),
            },
            "annotations": { "windowsmachineconfig.openshift.io/version": "10.16.1" },
        },
        "spec": { "taints": [{ "key": "os", "value": "Windows", "effect": "NoSchedule" }] },
        "status": {
            "addresses": [
                { "type": "InternalIP", "address": format!("10.0.200.{}", 4 + index) },
                { "type": "Hostname", "address": name },
            ],
            "capacity": capacity(plan.shape.node_size),
            "allocatable": capacity(plan.shape.node_size),
            "nodeInfo": {
                "architecture": "amd64",
                "operatingSystem": "windows",
                "osImage": "Windows Server 2022 Datacenter",
                "kernelVersion": "10.0.20348.2700",
                "containerRuntimeVersion": "containerd://1.7.20",
                "kubeletVersion": version,
                "kubeProxyVersion": version,
                "machineID": name,
                "systemUUID": plan.rng.uuid().to_string(),
                "bootID": "7",
            },
        },
    });
    kubelet_conditions(&mut object, plan.now);
    ObjectDraft::new(NODES, object)
}
