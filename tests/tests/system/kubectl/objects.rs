//! The objects that kubectl is tested against.

use anyhow::Result;
use serde_json::{Value, json};
use windlass_sim::Store;
use windlass_sim::api::BudgetAllowance;
use windlass_sim::store::resources::{
    CLUSTEROPERATORS, CLUSTERVERSIONS, CONFIGMAPS, MACHINECONFIGPOOLS, NAMESPACES, NODES, PDBS,
    PODS,
};

pub(super) fn conditions(of: &[(&str, &str)]) -> Value {
    of.iter()
        .map(|(kind, status)| {
            json!({
                "type": kind,
                "status": status,
                "lastTransitionTime": "2025-06-15T14:06:40Z",
            })
        })
        .collect()
}

pub(super) fn populate(store: &Store) -> Result<()> {
    for ns in ["default", "openshift-config", "shop"] {
        store.create(
            &NAMESPACES,
            json!({ "metadata": { "name": ns }, "status": { "phase": "Active" } }),
        )?;
    }
    for name in ["worker-0", "worker-1"] {
        store.create(
            &NODES,
            json!({
                "metadata": { "name": name, "labels": { "node-role.kubernetes.io/worker": "" } },
                "spec": {},
                "status": {
                    "conditions": conditions(&[("Ready", "True")]),
                    "nodeInfo": { "kubeletVersion": "v1.29.6" },
                },
            }),
        )?;
    }
    store.create(
        &CLUSTERVERSIONS,
        json!({
            "metadata": { "name": "version" },
            "spec": { "channel": "eus-4.16", "clusterID": "c" },
            "status": {
                "history": [{ "state": "Completed", "version": "4.16.3" }],
                "conditions": conditions(&[("Available", "True"), ("Progressing", "False")]),
            },
        }),
    )?;
    store.create(
        &CLUSTEROPERATORS,
        json!({
            "metadata": { "name": "etcd" },
            "spec": {},
            "status": {
                "versions": [{ "name": "operator", "version": "4.16.3" }],
                "conditions": conditions(&[("Available", "True"), ("Progressing", "False"), ("Degraded", "False")]),
            },
        }),
    )?;
    for pool in ["master", "worker"] {
        store.create(
            &MACHINECONFIGPOOLS,
            json!({
                "metadata": { "name": pool },
                "spec": { "paused": false, "configuration": { "name": "rendered-1" } },
                "status": {
                    "configuration": { "name": "rendered-1" },
                    "machineCount": 3,
                    "readyMachineCount": 3,
                    "updatedMachineCount": 3,
                    "degradedMachineCount": 0,
                    "conditions": conditions(&[("Updated", "True"), ("Updating", "False"), ("Degraded", "False")]),
                },
            }),
        )?;
    }
    store.create(
        &CONFIGMAPS,
        json!({
            "metadata": { "name": "admin-acks", "namespace": "openshift-config" },
            "data": {},
        }),
    )?;
    create_workload(store)
}

/// Two pods and their disruption budget.
fn create_workload(store: &Store) -> Result<()> {
    for (name, node) in [("web-0", "worker-0"), ("web-1", "worker-1")] {
        pod(store, name, node)?;
    }
    let selector = json!({ "matchLabels": { "app": "web" } });
    let pdb = store.create(
        &PDBS,
        json!({
            "metadata": { "name": "web", "namespace": "shop" },
            "spec": { "minAvailable": 1, "selector": selector },
        }),
    )?;
    let status = BudgetAllowance::of(store, &pdb)?.status(&pdb);
    store.modify(&PDBS, Some("shop"), "web", |pdb| pdb["status"] = status)?;
    Ok(())
}

fn pod(store: &Store, name: &str, node: &str) -> Result<()> {
    store.create(
        &PODS,
        json!({
            "metadata": {
                "name": name,
                "namespace": "shop",
                "labels": { "app": "web" },
                "ownerReferences": [{
                    "apiVersion": "apps/v1",
                    "kind": "ReplicaSet",
                    "name": "web",
                    "uid": "u",
                    "controller": true,
                }],
            },
            "spec": {
                "nodeName": node,
                "containers": [{ "name": "web", "image": "web:1" }],
                "terminationGracePeriodSeconds": 30,
            },
            "status": {
                "phase": "Running",
                "conditions": conditions(&[("Ready", "True")]),
                "containerStatuses": [{ "name": "web", "ready": true, "restartCount": 0 }],
            },
        }),
    )?;
    Ok(())
}
