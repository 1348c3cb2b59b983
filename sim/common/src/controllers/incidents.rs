//! Effects of the less common scripted faults.

use serde_json::{Value, json};

use super::ReconcileContext;
use super::applications::{deploy, redeploy, scale};
use super::autoscaler::{scale_down, scale_up};
use super::fault_schedule::node_name;
use super::hosts::{add_taint, remove_taints};
use super::machines::machine_of;
use super::pod_faults::PodFault;
use crate::scenario::{Pressure, WorldFault};
use crate::store::Preconditions;
use crate::store::resources::{
    CERTIFICATESIGNINGREQUESTS, DEPLOYMENTS, MACHINECONFIGS, MACHINES, NAMESPACES,
    NETWORKS_OPERATOR, NODES, PODS, REPLICASETS,
};
use crate::world::json::{ConditionValue, annotation, cordoned, name, set_condition};
use crate::world::network::{CLUSTER, Network};
use crate::world::nodes::MACHINE_API;
use crate::world::pools::mco;
use crate::world::render::{PULL_SECRET, file};
use crate::world::shape::PodRequests;
use crate::world::virtual_machines;
use crate::world::workloads::{Workload, deployment_objects, pod_object, pod_of, start};

/// The namespace of the pods that block drains.
pub(super) const LEGACY: &str = "legacy";

/// The namespace of the pods that come and go.
const CI: &str = "ci";

/// The finalizer of a pod stuck terminating.
const FINALIZER: &str = "example.com/flush-before-exit";

/// Starts a fault.
pub(super) fn begin(cx: &mut ReconcileContext<'_>, fault: &WorldFault) {
    match fault {
        WorldFault::NodeOff { node, minutes, .. } => {
            let back = minutes.map(|m| cx.now + crate::clock::minutes(m));
            cx.shared.lose_power(&node_name(node), cx.now, back);
        }
        WorldFault::KubeletDown { node, minutes, .. } => {
            let back = minutes.map(|m| cx.now + crate::clock::minutes(m));
            cx.shared.stop_kubelet(&node_name(node), cx.now, back);
        }
        WorldFault::NodeOn { node, .. } => cx.shared.repair(&node_name(node), cx.now),
        WorldFault::NodePressure { node, of, .. } => set_pressure(cx, &node_name(node), *of, true),
        WorldFault::SigningRequestPending { node, .. } => request_certificate(cx, &node_name(node)),
        WorldFault::PodStuck { node, .. } => {
            let node = node_name(node);
            pin_workload(cx, &stuck(&node), &node, &[FINALIZER]);
        }
        WorldFault::MachineDeleted { node, .. } => delete_machine(cx, &node_name(node)),
        WorldFault::NodeReplaced { node, .. } => {
            delete_machine(cx, &node_name(node));
            cx.shared.faults.kept_names.push_back(node_name(node));
        }
        WorldFault::ScaledUp { node, .. } | WorldFault::BootsIntoPool { node, .. } => {
            scale_up(cx, &node_name(node));
        }
        WorldFault::ScaledDown { node, .. } => scale_down(cx, &node_name(node)),
        WorldFault::VmsStarted { node, count, migration_minutes, .. } => {
            start_vms(cx, &node_name(node), *count, *migration_minutes);
        }
        WorldFault::WorkloadAdded { .. }
        | WorldFault::WorkloadRedeployed { .. }
        | WorldFault::WorkloadScaled { .. }
        | WorldFault::PodsFail { .. } => change_workload(cx, fault),
        WorldFault::PodsStarted { node, .. } => start_pods(cx, &node_name(node)),
        WorldFault::Busy { .. } => {
            cx.shared.wake("busy");
            cx.shared.wake("tenants");
        }
        WorldFault::PullSecretChanged { .. } => change_pull_secret(cx),
        WorldFault::ReleasePublished { version, .. } => {
            cx.shared.republish(|graph| graph.add_patch(version));
        }
        WorldFault::RiskChanged { from, to, risk, applies, .. } => {
            cx.shared.republish(|graph| graph.set_risk(from, to, risk, *applies));
        }
        WorldFault::ClockJump { hours, .. } => {
            cx.store.clock().jump(crate::clock::minutes(hours * 60.0).num_milliseconds());
        }
        WorldFault::RaftCut { node, .. }
        | WorldFault::RaftHangs { node, .. }
        | WorldFault::RaftCrashes { node, .. }
        | WorldFault::RaftRejoins { node, .. } => disturb(cx, fault, &node_name(node), true),
        WorldFault::ApiAway { .. } => cx.shared.wake("kubelets"),
        // The disruptions controller starts these.
        WorldFault::DrainBlocked { .. }
        | WorldFault::NodeStuck { .. }
        | WorldFault::NodesDie { .. }
        | WorldFault::AlertFires { .. }
        | WorldFault::MonitoringFails { .. }
        | WorldFault::BackupFails { .. }
        | WorldFault::PullFails { .. }
        | WorldFault::MirrorPruned { .. }
        | WorldFault::JobsFail { .. }
        | WorldFault::NodeCordoned { .. }
        | WorldFault::NodeSilent { .. }
        | WorldFault::FileChanged { .. }
        | WorldFault::ServiceFails { .. }
        | WorldFault::DaemonsDeaf { .. }
        | WorldFault::BuildsDelayed { .. }
        | WorldFault::BuildsFail { .. }
        | WorldFault::OperatorDegraded { .. }
        | WorldFault::OperatorSlow { .. }
        | WorldFault::UpdateRefused { .. }
        | WorldFault::PoolDegraded { .. }
        | WorldFault::EdgeWithdrawn { .. }
        | WorldFault::MachineConfigAdded { .. }
        | WorldFault::PoolPaused { .. }
        | WorldFault::SignerEnds { .. }
        | WorldFault::EtcdSlow { .. }
        | WorldFault::NodeRebootsTwice { .. }
        | WorldFault::MigrationTakenBack { .. }
        | WorldFault::PodsStranded { .. }
        | WorldFault::NodeUncordoned { .. } => {}
    }
}

fn change_workload(cx: &mut ReconcileContext<'_>, fault: &WorldFault) {
    if let WorldFault::WorkloadAdded { workload, replicas, stateful, probe, .. } = fault {
        deploy(cx, workload, *replicas, *stateful, *probe);
    } else if let WorldFault::WorkloadRedeployed { workload, broken, .. } = fault {
        redeploy(cx, workload, *broken);
    } else if let WorldFault::WorkloadScaled { workload, replicas, .. } = fault {
        scale(cx, workload, *replicas);
    } else if let WorldFault::PodsFail { workload, how, on, pods, pod_minutes, minutes, .. } = fault
    {
        let fault = PodFault {
            on: *on,
            pods: *pods,
            pod_age: pod_minutes.map(crate::clock::minutes),
            until: minutes.map(|it| cx.now + crate::clock::minutes(it)),
            ..PodFault::new(workload, *how, cx.now)
        };
        fault.begin(cx);
    }
}

/// Ends a fault after its duration. Another actor's change happens only at this point.
pub(super) fn end(cx: &mut ReconcileContext<'_>, fault: &WorldFault) {
    if let WorldFault::NodePressure { node, of, .. } = fault {
        set_pressure(cx, &node_name(node), *of, false);
    } else if let WorldFault::SigningRequestPending { node, .. } = fault {
        approve(cx, &request_name(&node_name(node)));
    } else if let WorldFault::PodsStarted { node, .. } = fault {
        for pod in passing_pods(&node_name(node)) {
            cx.delete(&PODS, Some(CI), name(&pod));
        }
    } else if let WorldFault::WorkloadRedeployed { workload, .. } = fault {
        redeploy(cx, workload, None);
    } else if let WorldFault::NodeUncordoned { node, .. } = fault {
        uncordon(cx, &node_name(node));
    } else if let WorldFault::RaftCut { node, .. } | WorldFault::RaftHangs { node, .. } = fault {
        disturb(cx, fault, &node_name(node), false);
    } else if matches!(fault, WorldFault::MigrationTakenBack { .. }) {
        cx.modify(&NETWORKS_OPERATOR, None, CLUSTER, |o| {
            o["spec"].as_object_mut().map(|spec| spec.remove("migration"));
        });
    } else if matches!(fault, WorldFault::ApiAway { .. }) {
        cx.shared.wake("kubelets");
    } else if let WorldFault::PodStuck { node, .. } = fault {
        let prefix = stuck(&node_name(node)).name;
        for ((_, pod), _) in
            cx.informer.pods_in(LEGACY).filter(|((_, pod), _)| pod.starts_with(&prefix))
        {
            cx.modify(&PODS, Some(LEGACY), pod, |p| {
                p["metadata"]["finalizers"] = json!([]);
            });
        }
    }
}

/// Applies or clears a fault in a node's ovn-central pod.
fn disturb(cx: &ReconcileContext<'_>, fault: &WorldFault, node: &str, on: bool) {
    if let Some(central) = &cx.shared.backends.ovn_central {
        central.disturb(fault, node, on);
    }
}

/// Whether another actor should act: its node is draining, or nodes are prepared for another
/// plugin.
pub(super) fn may_interfere(cx: &ReconcileContext<'_>, fault: &WorldFault) -> bool {
    if matches!(fault, WorldFault::MigrationTakenBack { .. }) {
        return Network::read(cx.store).prepared.is_some();
    }
    let WorldFault::NodeUncordoned { node, .. } = fault else {
        return false;
    };
    let Some(object) = cx.informer.nodes.get(&node_name(node)) else {
        return false;
    };
    let desired = annotation(object, &mco("desiredDrain"));
    let applied = annotation(object, &mco("lastAppliedDrain"));
    cordoned(object) && desired.starts_with("drain-") && desired != applied
}

fn uncordon(cx: &ReconcileContext<'_>, node: &str) {
    cx.modify(&NODES, None, node, |n| {
        n["spec"].as_object_mut().map(|spec| spec.remove("unschedulable"));
        remove_taints(n, "node.kubernetes.io/unschedulable");
    });
}

fn set_pressure(cx: &ReconcileContext<'_>, node: &str, of: Pressure, on: bool) {
    let (kind, short, long) = match of {
        Pressure::Disk => ("DiskPressure", "KubeletHasDiskPressure", "kubelet has disk pressure"),
        Pressure::Memory => (
            "MemoryPressure",
            "KubeletHasInsufficientMemory",
            "kubelet has insufficient memory available",
        ),
        Pressure::Pid => {
            ("PIDPressure", "KubeletHasInsufficientPID", "kubelet has insufficient PID available")
        }
    };
    let taint = match of {
        Pressure::Disk => "node.kubernetes.io/disk-pressure",
        Pressure::Memory => "node.kubernetes.io/memory-pressure",
        Pressure::Pid => "node.kubernetes.io/pid-pressure",
    };
    cx.modify(&NODES, None, node, |n| {
        if on {
            set_condition(n, kind, &ConditionValue::new("True", short, long), cx.now);
            add_taint(n, taint, "NoSchedule");
        } else {
            set_condition(
                n,
                kind,
                &ConditionValue::new("False", "KubeletHasEnoughAgain", "kubelet has enough again"),
                cx.now,
            );
            remove_taints(n, taint);
        }
    });
}

fn request_name(node: &str) -> String {
    format!("csr-{node}")
}

fn request_certificate(cx: &ReconcileContext<'_>, node: &str) {
    let user = format!("system:node:{node}");
    let request = json!({
        "metadata": { "name": request_name(node) },
        "spec": {
            "signerName": "kubernetes.io/kubelet-serving",
            "username": user,
            "groups": ["system:nodes", "system:authenticated"],
            "usages": ["digital signature", "server auth"],
            "request": "",
        },
        "status": {},
    });
    cx.create(&CERTIFICATESIGNINGREQUESTS, request);
}

fn approve(cx: &ReconcileContext<'_>, request: &str) {
    let value = ConditionValue::new("True", "ApprovedByAdministrator", "approved by hand");
    cx.modify(&CERTIFICATESIGNINGREQUESTS, None, request, |r| {
        set_condition(r, "Approved", &value, cx.now);
    });
}

fn start_vms(cx: &ReconcileContext<'_>, node: &str, count: u8, migration_minutes: Option<f64>) {
    for _ in 0..count {
        if let Err(error) =
            virtual_machines::add(cx.store, &cx.shared.shape, node, migration_minutes)
        {
            tracing::warn!(%error, "a scenario's virtual machine was not created");
        }
    }
}

/// The pod of a pipeline's task, and one without an owner.
fn passing_pods(node: &str) -> [Value; 2] {
    let [mut build, debug] = ["build", "debug"]
        .map(|app| pod_object(CI, &format!("{app}-{node}"), &json!({ "app": app }), app, 30));
    build["metadata"]["ownerReferences"] = json!([{
        "apiVersion": "tekton.dev/v1",
        "kind": "TaskRun",
        "name": name(&build),
        "uid": name(&build),
        "controller": true,
    }]);
    [build, debug]
}

fn start_pods(cx: &ReconcileContext<'_>, node: &str) {
    cx.create(&NAMESPACES, json!({ "metadata": { "name": CI }, "status": { "phase": "Active" } }));
    for mut pod in passing_pods(node) {
        pod["spec"]["nodeName"] = json!(node);
        cx.create(&PODS, pod);
    }
}

fn stuck(node: &str) -> Workload {
    Workload {
        namespace: LEGACY.into(),
        name: format!("ledger-{node}"),
        replicas: 1,
        role: "worker".into(),
        grace: 10,
        requests: PodRequests::default(),
        budget: None,
    }
}

/// The template controller writes it into the first config of each built-in role.
fn change_pull_secret(cx: &ReconcileContext<'_>) {
    let secret = file(PULL_SECRET, &format!("pull-secret-{}", cx.now.timestamp()));
    for config in ["00-master", "00-worker", "00-arbiter"] {
        cx.modify(&MACHINECONFIGS, None, config, |config| {
            if let Some(Value::Array(files)) = config.pointer_mut("/spec/config/storage/files") {
                files.retain(|it| it["path"] != PULL_SECRET);
                files.push(secret.clone());
            }
        });
    }
}

fn delete_machine(cx: &mut ReconcileContext<'_>, node: &str) {
    let Some(machine) = &machine_of(cx, node) else {
        return;
    };
    // Don't attribute a deletion already in progress to the scenario.
    let untouched = !machine["metadata"]["deletionTimestamp"].is_string();
    match cx.store.delete(&MACHINES, Some(MACHINE_API), name(machine), &Preconditions::default()) {
        Ok(_) if untouched => cx.shared.faults.note_deleted(name(machine)),
        Ok(_) | Err(_) => tracing::debug!(node, "the machine was already gone or being deleted"),
    }
}

/// Pins a single-pod workload with these finalizers to a node; returns the pod's name.
pub(super) fn pin_workload(
    cx: &ReconcileContext<'_>,
    workload: &Workload,
    node: &str,
    finalizers: &[&str],
) -> Option<String> {
    let (mut deployment, mut set) = deployment_objects(workload);
    for object in [&mut deployment, &mut set] {
        object["spec"]["template"]["spec"]["nodeSelector"] =
            json!({ "kubernetes.io/hostname": node });
    }
    cx.create(
        &NAMESPACES,
        json!({ "metadata": { "name": LEGACY }, "status": { "phase": "Active" } }),
    );
    let deployment = cx.create(&DEPLOYMENTS, deployment)?;
    set["metadata"]["ownerReferences"] = owner("Deployment", &deployment);
    let set = cx.create(&REPLICASETS, set)?;
    let mut pod = pod_of(&set["spec"]["template"], LEGACY, &format!("{}-x7k2p", name(&set)));
    pod["metadata"]["ownerReferences"] = owner("ReplicaSet", &set);
    if !finalizers.is_empty() {
        pod["metadata"]["finalizers"] = json!(finalizers);
    }
    start(&mut pod, node, &crate::clock::rfc3339(cx.now));
    cx.create(&PODS, pod).map(|pod| name(&pod).to_owned())
}

fn owner(kind: &str, object: &Value) -> Value {
    json!([{
        "apiVersion": "apps/v1",
        "kind": kind,
        "name": name(object),
        "uid": object["metadata"]["uid"],
        "controller": true,
        "blockOwnerDeletion": true,
    }])
}
