//! The kubelets of hosted nodes, and the cloud controller that removes the nodes of lost instances.

use serde_json::{Value, json};
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::resources::{NODEPOOLS, NODES};
use windlass_sim_common::world::json::{
    ConditionValue, annotation, name, node_ready, put, set_condition, text,
};
use windlass_sim_common::world::nodes::{allocatable, capacity, install, kubelet_conditions};
use windlass_sim_common::world::shape::NodeSize;

use super::common::NODE_POOL;
use crate::addresses::bare_address;
use crate::context::HostedContext;
use crate::guest::{Guest, Instance};
use crate::state::ClusterKey;

/// On a NodePool: `off` switches the machine of its first node off, and `on` switches it on again.
pub const FIRST_NODE: &str = "sim.windlass.dev/first-node";

pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let guest = &cx.state.guests[key];
    switch_power(cx, key, guest);
    if !guest.is_up_on(cx.site) {
        return;
    }
    let inside = cx.inside(guest);
    let instances = guest.lock().instances.clone();
    for node in inside.store.list(&NODES) {
        let id = text(&node, "/spec/providerID");
        if id.is_empty() || instances.contains_key(id) {
            continue;
        }
        if !id.starts_with("agent://") {
            inside.delete(&NODES, "", name(&node));
        } else if node_ready(&node) {
            show(&inside, name(&node), false);
        }
    }
    let stranded = guest.lock().stranded;
    let address = bare_address(cx, key);
    for (id, instance) in &instances {
        let is_ready = !stranded
            && instance.api_address == address
            && instance.back_at.is_none()
            && !guest.lock().silent.contains(&instance.node);
        match instance.shown_ready {
            None if is_ready && cx.reached(instance.joins_at) => {
                let pool = cx.get(&NODEPOOLS, &key.namespace, &instance.pool).unwrap_or_default();
                // A host that is installed again comes back under its old name.
                inside.delete(&NODES, "", &instance.node);
                inside.create(&NODES, node(cx, key, id, instance, &pool));
            }
            Some(shown) if shown != is_ready => show(&inside, &instance.node, is_ready),
            None | Some(_) => continue,
        }
        guest.change(id, |instance| instance.shown_ready = Some(is_ready));
    }
}

fn switch_power(cx: &HostedContext<'_>, key: &ClusterKey, guest: &Guest) {
    for pool in cx.store.list_in(&NODEPOOLS, &key.namespace) {
        let power = annotation(&pool, FIRST_NODE);
        // A copy of the pool has the annotation too, and must not lose a node.
        if power.is_empty() || !cx.once(format!("power {power} {key}")) {
            continue;
        }
        let instances = guest.lock().instances.clone();
        let mut own = instances.into_values().filter(|it| it.pool == name(&pool));
        if power == "off" {
            guest.lock().silent.extend(own.next().map(|it| it.node));
        } else {
            for instance in own {
                guest.lock().silent.remove(&instance.node);
            }
        }
    }
}

/// Shows a node as ready, or its kubelet as silent.
pub(super) fn show(inside: &HostedContext<'_>, node: &str, ready: bool) {
    inside.modify(&NODES, "", node, |node| {
        if ready {
            kubelet_conditions(node, inside.now);
        } else {
            let silent = ConditionValue::new(
                "Unknown",
                "NodeStatusUnknown",
                "Kubelet stopped posting node status.",
            );
            set_condition(node, "Ready", &silent, inside.now);
        }
    });
}

/// A boot id that differs for each node and time.
pub(super) fn boot_id(cx: &HostedContext<'_>, node: &str) -> String {
    Rng::new(cx.state.seed).fork(&format!("{node} {}", cx.now)).uuid().to_string()
}

/// A node that has just joined. It has no machine config annotations before its first in-place
/// update.
fn node(
    cx: &HostedContext<'_>,
    key: &ClusterKey,
    id: &str,
    instance: &Instance,
    pool: &Value,
) -> Value {
    let mut labels = json!({
        "kubernetes.io/arch": "amd64",
        "kubernetes.io/os": "linux",
        "kubernetes.io/hostname": instance.node,
        "node-role.kubernetes.io/worker": "",
        NODE_POOL: instance.pool,
    });
    for (label, value) in pool["spec"]["nodeLabels"].as_object().into_iter().flatten() {
        labels[label] = value.clone();
    }
    let mut node = json!({
        "metadata": {
            "name": instance.node,
            "labels": labels,
            "annotations": {
                "cluster.x-k8s.io/machine": instance.machine,
                "cluster.x-k8s.io/cluster-namespace": key.control_plane(),
            },
        },
        "spec": { "providerID": id },
        "status": {
            "addresses": [{ "type": "Hostname", "address": instance.node }],
            "capacity": capacity(NodeSize::default()),
            "allocatable": allocatable(NodeSize::default()),
            "nodeInfo": node_info(cx, id, &instance.node),
        },
    });
    put(&mut node["spec"], "taints", pool["spec"]["taints"].clone());
    let shape = cx.state.cluster_shape(&key.name);
    let mut pools = shape.into_iter().flat_map(|shape| &shape.pools);
    if cx.warm && pools.any(|pool| pool.name == instance.pool && pool.stuck_volumes) {
        let volume = format!("kubernetes.io/csi/csi.example.com^{}", instance.machine);
        node["status"]["volumesAttached"] = json!([{ "name": volume, "devicePath": "" }]);
    }
    install(&mut node, &instance.release);
    kubelet_conditions(&mut node, cx.now);
    node
}

/// What a kubelet reports of its machine, apart from the release.
fn node_info(cx: &HostedContext<'_>, id: &str, node: &str) -> Value {
    let machine = Rng::new(cx.state.seed).fork(id).uuid();
    json!({
        "architecture": "amd64",
        "operatingSystem": "linux",
        "kernelVersion": "5.14.0-427.42.1.el9_4.x86_64",
        "containerRuntimeVersion": "cri-o://1.29.10",
        "machineID": machine.simple().to_string(),
        "systemUUID": machine.to_string(),
        "bootID": boot_id(cx, node),
    })
}
