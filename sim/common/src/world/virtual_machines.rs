//! Live-migratable `KubeVirt` virtual machines.

use serde_json::{Value, json};

use super::config::namespace;
use super::graph::{ordinal, parse};
use super::json::{annotate, condition_is, name, namespace as namespace_of, text};
use super::shape::ClusterShape;
use super::workloads::start;
use super::{CLUSTER_AGE, create_aged};
use crate::clock::rfc3339;
use crate::store::resources::{NAMESPACES, PDBS, PODS, VIRTUALMACHINEINSTANCES};
use crate::store::{ApiError, Store};

const NAMESPACE: &str = "machines";
/// The last minor release that creates budgets for VMs; later ones rely on refusing evictions.
const LAST_WITH_BUDGETS: u64 = 19;
/// The label with the uid of a pod's VM.
const CREATED_BY: &str = "kubevirt.io/created-by";
/// The annotation with the name of a pod's VM.
pub(crate) const DOMAIN: &str = "kubevirt.io/domain";
/// The annotation of a VM that says how long its migrations take.
pub(crate) const MIGRATION_MINUTES: &str = "sim.windlass.dev/migration-minutes";
/// The label of a VM whose pod is older than the operator.
pub const OUTDATED: &str = "kubevirt.io/outdatedLauncherImage";

/// Creates the shape's VMs, one per worker.
pub fn install(store: &Store, shape: &ClusterShape) -> Result<(), ApiError> {
    let workers = shape
        .nodes_by_pool()
        .into_iter()
        .filter(|(pool, _)| pool == "worker")
        .flat_map(|(_, nodes)| nodes);
    for node in workers.take(shape.add_ons.virtual_machines) {
        add(store, shape, &node, None)?;
    }
    Ok(())
}

/// Creates a VM that runs on a node.
pub(crate) fn add(
    store: &Store,
    shape: &ClusterShape,
    node: &str,
    migration_minutes: Option<f64>,
) -> Result<(), ApiError> {
    let since = rfc3339(store.clock().now() - CLUSTER_AGE);
    let index = store.list_in(&VIRTUALMACHINEINSTANCES, NAMESPACE).len();
    if store.get(&NAMESPACES, None, NAMESPACE).is_none() {
        create_aged(store, &NAMESPACES, namespace(NAMESPACE).object)?;
    }
    let condition =
        |kind: &str| json!({ "type": kind, "status": "True", "lastTransitionTime": since });
    let mut machine = json!({
        "metadata": { "name": format!("vm-{index}"), "namespace": NAMESPACE },
        "spec": { "evictionStrategy": "LiveMigrate", "domain": {} },
        "status": {
            "phase": "Running",
            "nodeName": node,
            "conditions": [condition("Ready"), condition("LiveMigratable")],
        },
    });
    if let Some(minutes) = migration_minutes {
        annotate(&mut machine, MIGRATION_MINUTES, &minutes.to_string());
    }
    let machine = create_aged(store, &VIRTUALMACHINEINSTANCES, machine)?;
    let mut pod = launcher(&machine, &format!("x{index}q7z"));
    start(&mut pod, node, &since);
    create_aged(store, &PODS, pod)?;
    if ordinal(&parse(&shape.version)) <= LAST_WITH_BUDGETS {
        create_aged(store, &PDBS, budget(&machine, index))?;
    }
    Ok(())
}

fn owner(machine: &Value) -> Value {
    json!([{
        "apiVersion": "kubevirt.io/v1",
        "kind": "VirtualMachineInstance",
        "name": name(machine),
        "uid": machine["metadata"]["uid"],
        "controller": true,
        "blockOwnerDeletion": true,
    }])
}

/// A pending pod for a VM.
pub(crate) fn launcher(machine: &Value, suffix: &str) -> Value {
    json!({
        "metadata": {
            "name": format!("virt-launcher-{}-{suffix}", name(machine)),
            "namespace": namespace_of(machine),
            "labels": {
                "kubevirt.io": "virt-launcher",
                CREATED_BY: machine["metadata"]["uid"],
                "vm.kubevirt.io/name": name(machine),
            },
            "annotations": { DOMAIN: name(machine) },
            "ownerReferences": owner(machine),
        },
        "spec": {
            "nodeSelector": { "node-role.kubernetes.io/worker": "" },
            "terminationGracePeriodSeconds": 60,
            "containers": [{
                "name": "compute",
                "resources": { "requests": { "cpu": "200m", "memory": "1Gi" } },
            }],
        },
        "status": { "phase": "Pending" },
    })
}

fn budget(machine: &Value, index: usize) -> Value {
    json!({
        "metadata": {
            "name": format!("kubevirt-disruption-budget-{index}b5kx"),
            "namespace": namespace_of(machine),
            "ownerReferences": owner(machine),
        },
        "spec": {
            "minAvailable": 1,
            "selector": { "matchLabels": { CREATED_BY: machine["metadata"]["uid"] } },
        },
    })
}

/// Why `KubeVirt` refuses to evict a VM's pod; `None` for other pods. The refusal starts a live
/// migration.
pub fn refuse_eviction(store: &Store, pod: &Value, dry_run: bool) -> Option<String> {
    let over = matches!(text(pod, "/status/phase"), "Succeeded" | "Failed");
    if pod["metadata"]["labels"]["kubevirt.io"] != "virt-launcher" || over {
        return None;
    }
    let ns = namespace_of(pod);
    let machine = pod["metadata"]["annotations"][DOMAIN].as_str()?;
    let object = store.get(&VIRTUALMACHINEINSTANCES, Some(ns), machine)?;
    let strategy = text(&object, "/spec/evictionStrategy");
    let migratable = condition_is(&object, "LiveMigratable", "True");
    match strategy {
        "LiveMigrate" if !migratable => {
            return Some(format!(
                "VMI {machine} is configured with an eviction strategy but is not live-migratable"
            ));
        }
        "LiveMigrate" => {}
        "LiveMigrateIfPossible" if migratable => {}
        _ => return None,
    }
    let evacuation = format!("Eviction triggered evacuation of VMI \"{ns}/{machine}\"");
    if !text(&object, "/status/evacuationNodeName").is_empty() {
        return Some(format!("Evacuation in progress: {evacuation}"));
    }
    let node = text(pod, "/spec/nodeName").to_owned();
    if text(&object, "/status/nodeName") != node {
        return Some("Eviction request for target Pod".to_owned());
    }
    if !dry_run {
        let marked = store.modify(&VIRTUALMACHINEINSTANCES, Some(ns), machine, |m| {
            m["status"]["evacuationNodeName"] = json!(node);
        });
        if let Err(error) = marked {
            return Some(format!("kubevirt failed marking the vmi for eviction: {error}"));
        }
    }
    Some(evacuation)
}
