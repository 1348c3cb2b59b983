//! Starts pods at once, while the clusters are built.

use std::sync::Arc;

use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::store::resources::{DEPLOYMENTS, NODES, PODS, REPLICASETS};
use windlass_sim_common::store::{ApiError, Store};
use windlass_sim_common::world::json::{
    ConditionValue, annotate, label, name, namespace, set_condition, text,
};
use windlass_sim_common::world::nodes::address_of;
use windlass_sim_common::world::workloads::{
    REVISION, is_probed, mark_ready, pod_of, revision_of, start_on,
};

use crate::context::{OPERATOR_NAMESPACE, count, owned_by};
use crate::state::{ClusterKey, HostedState};

/// Starts what is new in the namespaces of operator and control planes; returns whether there was
/// anything.
pub(crate) fn start_management_pods(state: &HostedState) -> Result<bool, ApiError> {
    let mut started = false;
    for site in &state.sites {
        let store = site.store();
        started |= start_pods(store, OPERATOR_NAMESPACE, false)?;
        for cluster in &state.shape.clusters {
            let ns = ClusterKey::from(cluster).control_plane();
            started |= start_pods(store, &ns, cluster.crowded_etcd)?;
        }
    }
    Ok(started)
}

/// The nodes that take any pod.
pub(crate) fn workers(store: &Store) -> Vec<Arc<Value>> {
    let mut all = store.list(&NODES);
    all.retain(|node| {
        node["spec"]["taints"].is_null() && label(node, "kubernetes.io/os") == Some("linux")
    });
    all
}

/// Rolls out a namespace's new Deployments and spreads its pending pods over the workers.
pub(crate) fn start_pods(store: &Store, ns: &str, crowds_etcd: bool) -> Result<bool, ApiError> {
    let workers = workers(store);
    if workers.is_empty() {
        return Ok(false);
    }
    let mut started = false;
    for deployment in store.list_in(&DEPLOYMENTS, ns) {
        if deployment["status"].is_null() {
            roll_out(store, &deployment)?;
            started = true;
        }
    }
    let now = store.clock().now();
    // The pods of one workload follow each other in the list.
    for (index, pod) in store.list_in(&PODS, ns).iter().enumerate() {
        if !text(pod, "/spec/nodeName").is_empty() {
            continue;
        }
        let index = index - usize::from(crowds_etcd && name(pod) == "etcd-1");
        let node: &Arc<Value> = &workers[index % workers.len()];
        store.modify(&PODS, Some(ns), name(pod), |pod| {
            start_on(pod, name(node), address_of(node), &rfc3339(now));
            if is_probed(pod) {
                mark_ready(pod, false, now);
            }
        })?;
        started = true;
    }
    Ok(started)
}

fn roll_out(store: &Store, deployment: &Value) -> Result<(), ApiError> {
    let ns = namespace(deployment);
    let replicas = count(deployment, "/spec/replicas");
    let status = json!({
        "replicas": replicas,
        "readyReplicas": replicas,
        "availableReplicas": replicas,
        "observedGeneration": 1,
    });
    let mut set = revision_of(deployment, &status, 1);
    set["metadata"]["ownerReferences"] = owned_by(deployment);
    let set = store.create(&REPLICASETS, set)?;
    for _ in 0..replicas {
        let mut pod = pod_of(&set["spec"]["template"], ns, "");
        pod["metadata"]["generateName"] = json!(format!("{}-", name(&set)));
        pod["metadata"]["ownerReferences"] = owned_by(&set);
        store.create(&PODS, pod)?;
    }
    let now = store.clock().now();
    let available = ConditionValue::new(
        "True",
        "MinimumReplicasAvailable",
        "Deployment has minimum availability.",
    );
    let progressed = format!("ReplicaSet \"{}\" has successfully progressed.", name(&set));
    let progressed = ConditionValue::new("True", "NewReplicaSetAvailable", progressed);
    store.modify(&DEPLOYMENTS, Some(ns), name(deployment), |deployment| {
        annotate(deployment, REVISION, "1");
        deployment["status"] = status;
        deployment["status"]["updatedReplicas"] = json!(replicas);
        set_condition(deployment, "Available", &available, now);
        set_condition(deployment, "Progressing", &progressed, now);
    })?;
    Ok(())
}
