//! The initial objects in a hosted cluster's own API.

use serde_json::{Value, json};
use windlass_sim_common::store::resources::{
    ALL, CLUSTERVERSIONS, CONFIGMAPS, DEPLOYMENTS, INFRASTRUCTURES, NODEHEALTHCHECKS, NODES, PDBS,
};
use windlass_sim_common::store::{ApiError, ResourceType, Store};
use windlass_sim_common::world::config::{ADMIN_ACKS, ADMIN_GATES};
use windlass_sim_common::world::shape::hosted::{HostedClusterShape, HostedPlatform};

use crate::objects::{deployment, ensure_namespace, named_release};
use crate::state::{ClusterKey, HostedState};
use crate::warm;

/// API groups that a hosted cluster lacks, because its machines are managed from outside.
const ABSENT_GROUPS: [&str; 2] = ["machine.openshift.io", "machineconfiguration.openshift.io"];

/// Namespace and name of each workload. All have a disruption budget if they have two pods.
const WORKLOADS: [(&str, &str); 2] =
    [("openshift-ingress", "router-default"), ("store", "checkout")];

pub(crate) fn install(state: &HostedState, shape: &HostedClusterShape) -> Result<(), ApiError> {
    let key = ClusterKey::from(shape);
    let guest = &state.guests[&key];
    let store = guest.api.store();
    guest.lock().kubeconfig = kubeconfig(&key);
    guest.api.set_version(&named_release(state, state.first_version(shape))?.kubelet());
    let is_served = |r: &&ResourceType| {
        !ABSENT_GROUPS.contains(&r.group) && (**r != NODEHEALTHCHECKS || shape.node_health_check)
    };
    store.serve(ALL.iter().copied().filter(is_served));
    for ns in ["default", "kube-system"] {
        ensure_namespace(store, ns)?;
    }
    for (ns, name) in [ADMIN_GATES, ADMIN_ACKS] {
        ensure_namespace(store, ns)?;
        store.create(&CONFIGMAPS, json!({ "metadata": { "name": name, "namespace": ns } }))?;
    }
    store.create(&CLUSTERVERSIONS, json!({ "metadata": { "name": "version" }, "spec": {} }))?;
    store.create(&INFRASTRUCTURES, infrastructure(shape))?;
    if shape.node_health_check {
        store.create(&NODEHEALTHCHECKS, node_health_check())?;
    }
    Ok(())
}

/// Starts the workloads, once the nodes are there.
pub(crate) fn start_workloads(store: &Store) -> Result<(), ApiError> {
    let replicas = store.list(&NODES).len().min(2);
    for (ns, name) in WORKLOADS {
        ensure_namespace(store, ns)?;
        let image = format!("quay.io/harbour/{name}:1.0");
        store.create(&DEPLOYMENTS, deployment(ns, name, replicas, &image))?;
        if replicas > 1 {
            let spec =
                json!({ "maxUnavailable": 1, "selector": { "matchLabels": { "app": name } } });
            let mut budget = json!({ "metadata": { "name": name, "namespace": ns }, "spec": spec });
            windlass_sim_common::world::budgets::apply(
                &mut budget,
                replicas,
                replicas,
                store.clock().now(),
            );
            store.create(&PDBS, budget)?;
        }
        warm::start_pods(store, ns, false)?;
    }
    Ok(())
}

/// The kubeconfig of a cluster that is reached in memory, where only the path counts.
fn kubeconfig(key: &ClusterKey) -> String {
    let path = key.path();
    format!(
        "apiVersion: v1
kind: Config
clusters:
- name: cluster
  cluster:
    server: https://management.invalid{path}
contexts:
- name: admin
  context:
    cluster: cluster
    user: admin
current-context: admin
users:
- name: admin
  user:
    token: sim-hosted-admin
"
    )
}

fn infrastructure(shape: &HostedClusterShape) -> Value {
    let platform = match shape.platform {
        HostedPlatform::Agent => "None",
        HostedPlatform::KubeVirt => "KubeVirt",
        HostedPlatform::Aws => "AWS",
    };
    json!({
        "metadata": { "name": "cluster" },
        "spec": { "platformSpec": { "type": platform } },
        "status": {
            "infrastructureName": shape.name,
            "platform": platform,
            "platformStatus": { "type": platform },
            "controlPlaneTopology": "External",
            "infrastructureTopology": "HighlyAvailable",
            "apiServerURL": format!("https://api.{}.example.com:6443", shape.name),
        },
    })
}

fn node_health_check() -> Value {
    let workers = json!({ "key": "node-role.kubernetes.io/worker", "operator": "Exists" });
    let unready = ["False", "Unknown"]
        .map(|status| json!({ "type": "Ready", "status": status, "duration": "300s" }));
    json!({
        "metadata": { "name": "worker-nodes" },
        "spec": {
            "selector": { "matchExpressions": [workers] },
            "unhealthyConditions": unready,
            "minHealthy": "51%",
        },
        "status": { "phase": "Enabled" },
    })
}
