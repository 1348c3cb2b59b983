//! Nodes, their machines and their health checks.

use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::graph::Release;
use super::json::{ConditionValue, set_condition, text};
use super::kubelets::{DEFAULT_MAX_PODS, max_pods, show_max_pods};
use super::pools::mco;
use super::shape::{ARBITER, ClusterShape, Extra, NodeSize};
use super::{BuildContext, ObjectDraft, pools, rhel};
use crate::clock::rfc3339;
use crate::rng::Rng;
use crate::store::resources::{
    MACHINEHEALTHCHECKS, MACHINES, MACHINESETS, NODEHEALTHCHECKS, NODES,
};

/// The namespace of machines.
pub const MACHINE_API: &str = "openshift-machine-api";
/// The annotation whose presence pauses a health check.
pub const HEALTH_CHECK_PAUSED: &str = "cluster.x-k8s.io/paused";
pub(crate) const ARO_HEALTH_CHECK: &str = "aro-machinehealthcheck";
/// Keeps a machine until its node is gone.
pub(crate) const MACHINE_FINALIZER: &str = "machine.machine.openshift.io";

const REGION: &str = "us-east-2";
const ZONES: [&str; 3] = ["us-east-2a", "us-east-2b", "us-east-2c"];

/// A node to create.
pub(crate) struct NodePlan<'a> {
    pub(crate) name: &'a str,
    pub(crate) pool: &'a str,
    pub(crate) index: usize,
    pub(crate) machine: &'a str,
    pub(crate) config: &'a str,
    pub(crate) release: &'a Release,
    pub(crate) now: DateTime<Utc>,
    pub(crate) shape: &'a ClusterShape,
}

/// The zone of the nth node of a pool.
pub(crate) fn zone(index: usize) -> &'static str {
    ZONES[index % ZONES.len()]
}

/// Where a pool begins to count its zones. A hosted control plane needs a worker in each zone, so
/// on a management cluster with only small pools, each goes on where the one before has ended.
fn first_index(shape: &ClusterShape, pool: &str) -> usize {
    let has_every_zone = shape.pools.iter().any(|it| it.nodes >= ZONES.len());
    if shape.hosted.is_none() || has_every_zone || pool == "master" {
        return 0;
    }
    let before = shape.pools.iter().take_while(|it| it.name != pool);
    before.map(|it| it.nodes).sum()
}

/// The machine set of a pool in a zone.
pub(crate) fn machine_set(infra: &str, pool: &str, zone: &str) -> String {
    format!("{infra}-{pool}-{zone}")
}

pub(super) fn drafts(plan: &mut BuildContext<'_>) -> Vec<ObjectDraft> {
    let mut all = vec![];
    let master = std::iter::once(("master".to_owned(), plan.shape.control_plane));
    let pools: Vec<(String, usize)> =
        master.chain(plan.shape.pools.iter().map(|p| (p.name.clone(), p.nodes))).collect();
    let on_rhel = plan.shape.add_ons.rhel.nodes.iter();
    let on_rhel: Vec<String> = on_rhel.filter_map(|node| plan.shape.node_named(node)).collect();
    for (pool, count) in pools {
        let first = first_index(plan.shape, &pool);
        all.extend(machine_sets(plan, &pool, first..first + count));
        let rendered = pools::initial_config(plan, &pool);
        let config = super::json::name(&rendered).to_owned();
        for index in 0..count {
            let name = format!("{pool}-{index}");
            let set = machine_set(&plan.infra, &pool, zone(first + index));
            let machine = if pool == "master" {
                format!("{}-master-{index}", plan.infra)
            } else {
                format!("{set}-{}", plan.suffix())
            };
            let node = NodePlan {
                name: &name,
                pool: &pool,
                index: first + index,
                machine: &machine,
                config: &config,
                release: &plan.release,
                now: plan.now,
                shape: plan.shape,
            };
            let machine = ObjectDraft::new(MACHINES, machine_object(&node));
            all.push(if pool == "master" {
                machine
            } else {
                machine.owned_by(&MACHINESETS, MACHINE_API, &set)
            });
            let mut object = node_object(&node, &mut plan.rng);
            show_max_pods(&mut object, DEFAULT_MAX_PODS, max_pods(&rendered));
            super::image_mode::install(plan, &pool, &mut object);
            if on_rhel.contains(&name) {
                rhel::install(&mut object);
            }
            // The order in which nodes joined is the order in which they are updated.
            let joined = i64::try_from(index).unwrap_or(0) * 7;
            all.push(
                ObjectDraft::new(NODES, object)
                    .aged(super::CLUSTER_AGE - TimeDelta::minutes(joined)),
            );
        }
    }
    all.extend(super::windows::drafts(plan));
    all.extend(super::image_mode::drafts(plan));
    all.extend(health_checks(plan));
    all
}

fn machine_sets(plan: &BuildContext<'_>, pool: &str, indexes: Range<usize>) -> Vec<ObjectDraft> {
    if pool == "master" {
        return vec![];
    }
    let set = |(position, zone): (usize, &&str)| {
        let replicas = indexes.clone().filter(|i| i % ZONES.len() == position).count();
        let name = machine_set(&plan.infra, pool, zone);
        let labels = json!({ "machine.openshift.io/cluster-api-machineset": name });
        ObjectDraft::new(
            MACHINESETS,
            json!({
                "metadata": {
                    "name": name,
                    "namespace": MACHINE_API,
                    "labels": { "machine.openshift.io/cluster-api-cluster": plan.infra },
                },
                "spec": {
                    "replicas": replicas,
                    "selector": { "matchLabels": labels },
                    "template": { "metadata": { "labels": labels } },
                },
                "status": {
                    "replicas": replicas,
                    "readyReplicas": replicas,
                    "availableReplicas": replicas,
                    "fullyLabeledReplicas": replicas,
                    "observedGeneration": 1,
                },
            }),
        )
    };
    ZONES.iter().enumerate().map(set).collect()
}

/// A running machine.
pub(crate) fn machine_object(node: &NodePlan<'_>) -> Value {
    let role = if node.pool == "master" { "master" } else { "worker" };
    let mut labels = json!({
        "machine.openshift.io/cluster-api-machine-role": role,
        "machine.openshift.io/cluster-api-machine-type": role,
        "machine.openshift.io/region": REGION,
        "machine.openshift.io/zone": zone(node.index),
        "machine.openshift.io/instance-type": "m6i.2xlarge",
    });
    if role == "worker" {
        let set = node.machine.rsplit_once('-').map_or(node.machine, |(set, _)| set);
        labels["machine.openshift.io/cluster-api-machineset"] = json!(set);
    }
    json!({
        "metadata": {
            "name": node.machine,
            "namespace": MACHINE_API,
            "labels": labels,
            "finalizers": [MACHINE_FINALIZER],
            "annotations": { "machine.openshift.io/instance-state": "running" },
        },
        "spec": {
            "lifecycleHooks": {},
            "metadata": {},
            "providerID": format!("aws:///{}/{}", zone(node.index), node.machine),
        },
        "status": {
            "phase": "Running",
            "lastUpdated": rfc3339(node.now),
            "nodeRef": { "kind": "Node", "name": node.name },
            "addresses": [{ "type": "Hostname", "address": node.name }],
        },
    })
}

/// A node that is ready and at its target.
pub(crate) fn node_object(node: &NodePlan<'_>, rng: &mut Rng) -> Value {
    let uncordon = format!("uncordon-{}", node.config);
    let mut object = json!({
        "metadata": {
            "name": node.name,
            "labels": labels(node),
            "annotations": {
                "machine.openshift.io/machine": format!("{MACHINE_API}/{}", node.machine),
                mco("controlPlaneTopology"): node.shape.topology(),
                mco("currentConfig"): node.config,
                mco("desiredConfig"): node.config,
                mco("desiredDrain"): uncordon,
                mco("lastAppliedDrain"): uncordon,
                mco("lastSyncedControllerConfigResourceVersion"): "24893",
                mco("reason"): "",
                mco("state"): "Done",
                "volumes.kubernetes.io/controller-managed-attach-detach": "true",
            },
        },
        "spec": { "providerID": format!("aws:///{}/{}", zone(node.index), node.machine) },
        "status": {
            "addresses": [
                { "type": "InternalIP", "address": address(node.pool, node.index) },
                { "type": "Hostname", "address": node.name },
            ],
            "capacity": capacity(node.shape.node_size),
            "allocatable": allocatable(node.shape.node_size),
            "daemonEndpoints": { "kubeletEndpoint": { "Port": 10250 } },
            "nodeInfo": {
                "architecture": "amd64",
                "operatingSystem": "linux",
                "kernelVersion": "5.14.0-427.42.1.el9_4.x86_64",
                "containerRuntimeVersion": "cri-o://1.29.10-3.rhaos4.16.git319967e.el9",
                "kubeProxyVersion": "",
                "machineID": rng.uuid().simple().to_string(),
                "systemUUID": rng.uuid().to_string(),
                "bootID": rng.uuid().to_string(),
            },
        },
    });
    if node.pool == "master" && node.shape.workers() > 0 {
        object["spec"]["taints"] =
            json!([{ "key": "node-role.kubernetes.io/master", "effect": "NoSchedule" }]);
    }
    if node.pool == ARBITER && node.shape.has_arbiter() {
        object["spec"]["taints"] =
            json!([{ "key": "node-role.kubernetes.io/arbiter", "effect": "NoSchedule" }]);
    }
    install(&mut object, node.release);
    kubelet_conditions(&mut object, node.now);
    object
}

/// System-reserved memory.
const RESERVED_MIB: u64 = 1124;

pub fn capacity(size: NodeSize) -> Value {
    json!({
        "cpu": size.cpus.to_string(),
        "ephemeral-storage": "125238252Ki",
        "memory": format!("{}Ki", size.memory_gib * 1024 * 1024),
        "pods": size.pods.to_string(),
    })
}

pub fn allocatable(size: NodeSize) -> Value {
    let memory = (size.memory_gib * 1024).saturating_sub(RESERVED_MIB) * 1024;
    json!({
        "cpu": format!("{}m", (size.cpus * 1000).saturating_sub(500)),
        "ephemeral-storage": "114345831029",
        "memory": format!("{memory}Ki"),
        "pods": size.pods.to_string(),
    })
}

/// Makes a node run the kubelet and the operating system of a release. RHEL stays RHEL.
pub fn install(node: &mut Value, release: &Release) {
    if !rhel::is_rhel(node) {
        node["status"]["nodeInfo"]["osImage"] = json!(release.os_image());
    }
    let info = &mut node["status"]["nodeInfo"];
    info["kubeletVersion"] = json!(release.kubelet());
    info["kubeProxyVersion"] = json!(release.kubelet());
}

/// The minor version of a node's kubelet, from `v1.29.10+67d3387`.
pub fn kubelet_minor(node: &Value) -> Option<u64> {
    text(node, "/status/nodeInfo/kubeletVersion").split('.').nth(1)?.parse().ok()
}

/// The conditions of a node whose kubelet is reporting.
pub fn kubelet_conditions(node: &mut Value, now: DateTime<Utc>) {
    for (kind, reason, message) in [
        ("MemoryPressure", "KubeletHasSufficientMemory", "kubelet has sufficient memory available"),
        ("DiskPressure", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
        ("PIDPressure", "KubeletHasSufficientPID", "kubelet has sufficient PID available"),
    ] {
        set_condition(node, kind, &ConditionValue::new("False", reason, message), now);
    }
    set_condition(
        node,
        "Ready",
        &ConditionValue::new("True", "KubeletReady", "kubelet is posting ready status"),
        now,
    );
    beat(node, now);
}

/// Stamps the heartbeat of every condition.
pub(crate) fn beat(node: &mut Value, now: DateTime<Utc>) {
    for condition in node["status"]["conditions"].as_array_mut().into_iter().flatten() {
        condition["lastHeartbeatTime"] = json!(rfc3339(now));
    }
}

fn labels(node: &NodePlan<'_>) -> Value {
    let mut labels = json!({
        "kubernetes.io/arch": "amd64",
        "kubernetes.io/os": "linux",
        "kubernetes.io/hostname": node.name,
        "node.kubernetes.io/instance-type": "m6i.2xlarge",
        rhel::OS_ID: rhel::coreos_id(node.release),
        "topology.kubernetes.io/region": REGION,
        "topology.kubernetes.io/zone": zone(node.index),
    });
    let roles: &[&str] = match node.pool {
        // Without workers, control-plane nodes take that role.
        "master" if node.shape.workers() == 0 => &["control-plane", "master", "worker"],
        "master" => &["control-plane", "master"],
        "worker" => &["worker"],
        ARBITER if node.shape.has_arbiter() => &[ARBITER],
        custom => &["worker", custom],
    };
    for role in roles {
        labels[format!("node-role.kubernetes.io/{role}")] = json!("");
    }
    labels
}

/// A node's internal address; empty if it has none.
pub fn address_of(node: &Value) -> &str {
    let addresses = node["status"]["addresses"].as_array().into_iter().flatten();
    addresses
        .filter(|a| a["type"] == "InternalIP")
        .find_map(|a| a["address"].as_str())
        .unwrap_or_default()
}

fn address(pool: &str, index: usize) -> String {
    let subnet = blake3::hash(pool.as_bytes()).as_bytes()[0] % 96;
    format!("10.0.{}.{}", usize::from(subnet) + index / 250, 4 + index % 250)
}

fn health_checks(plan: &BuildContext<'_>) -> Vec<ObjectDraft> {
    let mut all: Vec<ObjectDraft> =
        plan.shape.node_health_checks.then(node_health_check).into_iter().collect();
    if plan.shape.has(Extra::AroHealthCheck) {
        all.push(aro_health_check());
    }
    let Some(minutes) = plan.shape.health_check_minutes else {
        return all;
    };
    let timeout = format!("{}s", minutes * 60);
    let check = |name: &str, selector: Value, conditions: Value, max: &str, workers: usize| {
        let spec = json!({
            "selector": selector,
            "unhealthyConditions": conditions,
            "maxUnhealthy": max,
            "nodeStartupTimeout": "10m",
        });
        let status = json!({
            "expectedMachines": workers,
            "currentHealthy": workers,
            "remediationsAllowed": workers,
        });
        ObjectDraft::new(
            MACHINEHEALTHCHECKS,
            json!({
                "metadata": { "name": name, "namespace": MACHINE_API },
                "spec": spec,
                "status": status,
            }),
        )
    };
    let role =
        json!({ "matchLabels": { "machine.openshift.io/cluster-api-machine-role": "worker" } });
    let unready = ["False", "Unknown"]
        .map(|status| json!({ "type": "Ready", "status": status, "timeout": timeout }));
    all.extend([
        check("worker-health", role, json!(unready), "40%", plan.shape.workers()),
        // Comes with the platform and watches spot instances only; it is never paused.
        check(
            "machine-api-termination-handler",
            json!({ "matchLabels": { "machine.openshift.io/interruptible-instance": "" } }),
            json!([{ "type": "Terminating", "status": "True", "timeout": "0s" }]),
            "100%",
            0,
        ),
    ]);
    all
}

fn aro_health_check() -> ObjectDraft {
    let unready = ["False", "Unknown"]
        .map(|status| json!({ "type": "Ready", "status": status, "timeout": "15m" }));
    let workers = json!({ "machine.openshift.io/cluster-api-machine-role": "worker" });
    let check = json!({
        "metadata": {
            "name": ARO_HEALTH_CHECK,
            "namespace": MACHINE_API,
            "ownerReferences": [{
                "apiVersion": "aro.openshift.io/v1alpha1",
                "kind": "Cluster",
                "name": "cluster",
                "uid": "5f0c2b1e-7a3d-4c58-9e16-0b8d4a6f2c71",
                "controller": true,
            }],
        },
        "spec": {
            "selector": { "matchLabels": workers },
            "unhealthyConditions": unready,
            "maxUnhealthy": 1,
        },
    });
    ObjectDraft::new(MACHINEHEALTHCHECKS, check)
}

fn node_health_check() -> ObjectDraft {
    let workers = json!({
        "matchExpressions": [
            { "key": "node-role.kubernetes.io/worker", "operator": "Exists" },
            { "key": "node-role.kubernetes.io/master", "operator": "DoesNotExist" },
        ],
    });
    let unready = ["False", "Unknown"]
        .map(|status| json!({ "type": "Ready", "status": status, "duration": "300s" }));
    let template = json!({
        "apiVersion": "self-node-remediation.medik8s.io/v1alpha1",
        "kind": "SelfNodeRemediationTemplate",
        "namespace": "openshift-workload-availability",
        "name": "self-node-remediation-automatic-strategy-template",
    });
    let spec = json!({
        "selector": workers,
        "unhealthyConditions": unready,
        "minHealthy": "51%",
        "remediationTemplate": template,
    });
    ObjectDraft::new(
        NODEHEALTHCHECKS,
        json!({
            "metadata": { "name": "worker-nodes" },
            "spec": spec,
            "status": { "phase": "Enabled" },
        }),
    )
}
