//! `PostgreSQL` clusters as `CloudNativePG` runs them: three instances, a budget for the primary
//! and one for the replicas.

use serde_json::{Value, json};

use super::config::namespace;
use super::json::{name, namespace as namespace_of};
use super::shape::ClusterShape;
use super::workloads::start;
use super::{CLUSTER_AGE, create_aged};
use crate::clock::rfc3339;
use crate::store::resources::{NAMESPACES, PDBS, PODS, POSTGRESQLCLUSTERS};
use crate::store::{ApiError, Store};

const NAMESPACE: &str = "databases";
/// The label that names the cluster of an instance.
pub(crate) const CLUSTER: &str = "cnpg.io/cluster";
/// The label that marks an instance as primary or replica.
pub(crate) const ROLE: &str = "cnpg.io/instanceRole";
const INSTANCES: usize = 3;

/// Creates the shape's database clusters, each on three workers.
pub fn install(store: &Store, shape: &ClusterShape) -> Result<(), ApiError> {
    let nodes: Vec<String> = shape
        .nodes_by_pool()
        .into_iter()
        .filter(|(pool, _)| pool != "master")
        .flat_map(|(_, nodes)| nodes)
        .collect();
    let since = rfc3339(store.clock().now() - CLUSTER_AGE);
    for index in 0..shape.add_ons.databases {
        if index == 0 {
            create_aged(store, &NAMESPACES, namespace(NAMESPACE).object)?;
        }
        let cluster = format!("orders-{index}");
        let primary = format!("{cluster}-1");
        let object = create_aged(
            store,
            &POSTGRESQLCLUSTERS,
            json!({
                "metadata": { "name": cluster, "namespace": NAMESPACE },
                "spec": { "instances": INSTANCES },
                "status": {
                    "phase": "Cluster in healthy state",
                    "instances": INSTANCES,
                    "readyInstances": INSTANCES,
                    "currentPrimary": primary,
                    "targetPrimary": primary,
                },
            }),
        )?;
        for number in 1..=INSTANCES {
            let mut pod =
                instance(&object, number, if number == 1 { "primary" } else { "replica" });
            if let Some(node) = nodes.get((index + number - 1) % nodes.len().max(1)) {
                start(&mut pod, node, &since);
            }
            create_aged(store, &PODS, pod)?;
        }
        for (suffix, role) in [("-primary", "primary"), ("", "replica")] {
            create_aged(store, &PDBS, budget(&object, suffix, role))?;
        }
    }
    Ok(())
}

fn owner(cluster: &Value) -> Value {
    json!([{
        "apiVersion": "postgresql.cnpg.io/v1",
        "kind": "Cluster",
        "name": name(cluster),
        "uid": cluster["metadata"]["uid"],
        "controller": true,
    }])
}

/// A pending instance of a cluster.
pub(crate) fn instance(cluster: &Value, number: usize, role: &str) -> Value {
    let pod = format!("{}-{number}", name(cluster));
    json!({
        "metadata": {
            "name": pod,
            "namespace": namespace_of(cluster),
            "ownerReferences": owner(cluster),
            "labels": { CLUSTER: name(cluster), "cnpg.io/instanceName": pod, ROLE: role },
        },
        "spec": {
            "nodeSelector": { "node-role.kubernetes.io/worker": "" },
            "terminationGracePeriodSeconds": 30,
            "containers": [{
                "name": "postgres",
                "resources": { "requests": { "cpu": "200m", "memory": "512Mi" } },
            }],
        },
        "status": { "phase": "Pending" },
    })
}

fn budget(cluster: &Value, suffix: &str, role: &str) -> Value {
    json!({
        "metadata": {
            "name": format!("{}{suffix}", name(cluster)),
            "namespace": namespace_of(cluster),
            "ownerReferences": owner(cluster),
        },
        "spec": {
            "minAvailable": 1,
            "selector": { "matchLabels": { CLUSTER: name(cluster), ROLE: role } },
        },
    })
}
