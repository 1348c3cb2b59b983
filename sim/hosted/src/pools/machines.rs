//! Cluster API's Machines: their status, and their deletion with its drain.

use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::controllers::machines::duration;
use windlass_sim_common::store::resources::{CAPI_MACHINES, NODES};
use windlass_sim_common::world::json::{
    ConditionValue, condition, condition_is, has_annotation, name, node_ready, set_condition, text,
    time,
};

use super::common::{active_cluster, infrastructure_of, other_cause};
use super::drain;
use super::sets::MACHINE_FINALIZER;
use crate::context::{CAPI_PAUSED, HostedContext, content, is_deleting, no};
use crate::state::ClusterKey;

/// Annotations with this prefix hold a deletion after the drain.
const PRE_TERMINATE_HOOK: &str = "pre-terminate.delete.hook.machine.cluster.x-k8s.io";
const SKIP_VOLUMES: &str = "machine.cluster.x-k8s.io/exclude-wait-for-node-volume-detach";

pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let ns = key.control_plane();
    let Some(cluster) = active_cluster(cx, &ns, "cluster-api") else {
        return;
    };
    let guest = &cx.state.guests[key];
    let inside = guest.is_up_on(cx.site).then(|| cx.inside(guest));
    for machine in cx.store.list_in(&CAPI_MACHINES, &ns) {
        if has_annotation(&machine, CAPI_PAUSED) {
            continue;
        }
        let counterpart = cx.get(infrastructure_of(&machine), &ns, name(&machine));
        if !is_deleting(&machine) {
            report(cx, inside.as_ref(), &machine, &counterpart.unwrap_or_default());
        } else if machine["status"]["phase"] != "Deleting" {
            guest.note_deletion(text(&machine, "/spec/providerID"), other_cause(cx, key));
            cx.edit(&CAPI_MACHINES, &machine, |machine| {
                machine["status"]["phase"] = json!("Deleting");
            });
        } else if (is_deleting(&cluster)
            || (is_drained(cx, inside.as_ref(), &machine)
                && is_detached(cx, inside.as_ref(), &machine)))
            && !waits_for_hook(cx, &machine)
        {
            if counterpart.is_some() {
                cx.delete(infrastructure_of(&machine), &ns, name(&machine));
                continue;
            }
            if let Some(inside) = inside.filter(|_| !is_deleting(&cluster)) {
                inside.delete(&NODES, "", text(&machine, "/status/nodeRef/name"));
            }
            cx.finalize(&CAPI_MACHINES, &machine, MACHINE_FINALIZER);
        }
    }
}

/// While the hosted API is away, what is known about the node stays as it was.
fn report(
    cx: &HostedContext<'_>,
    inside: Option<&HostedContext<'_>>,
    machine: &Value,
    counterpart: &Value,
) {
    let id = text(counterpart, "/spec/providerID");
    let node = inside.map(|inside| {
        let mut nodes = inside.store.list(&NODES).into_iter();
        nodes.find(|node| !id.is_empty() && node["spec"]["providerID"] == id)
    });
    let provisioned =
        condition(counterpart, "Ready").map_or_else(|| no("WaitingForInfrastructure", ""), content);
    cx.edit(&CAPI_MACHINES, machine, |machine| {
        if !id.is_empty() {
            machine["spec"]["providerID"] = json!(id);
        }
        for kind in ["Ready", "InfrastructureReady"] {
            set_condition(machine, kind, &provisioned, cx.now);
        }
        if let Some(node) = &node {
            report_node(cx, machine, node.as_deref());
        }
        let phase = if counterpart["status"]["failureReason"].is_string() {
            "Failed"
        } else if provisioned.status != "True" {
            "Provisioning"
        } else if machine["status"]["nodeRef"].is_null() {
            "Provisioned"
        } else {
            "Running"
        };
        machine["status"]["phase"] = json!(phase);
    });
}

fn report_node(cx: &HostedContext<'_>, machine: &mut Value, node: Option<&Value>) {
    let healthy = match node {
        Some(node) if node_ready(node) => ConditionValue::yes(),
        Some(_) => ConditionValue::new(
            "Unknown",
            "NodeConditionsFailed",
            "Node condition Ready is Unknown.",
        ),
        None if machine["status"]["nodeRef"].is_null() => no("WaitingForNodeRef", ""),
        None => no("NodeNotFound", ""),
    };
    set_condition(machine, "NodeHealthy", &healthy, cx.now);
    if let Some(node) = node {
        machine["status"]["nodeRef"] =
            json!({ "apiVersion": "v1", "kind": "Node", "name": name(node) });
        machine["status"]["nodeInfo"] = node["status"]["nodeInfo"].clone();
    }
}

/// Drains a machine's node. After `nodeDrainTimeout` the remaining pods die with the machine.
fn is_drained(cx: &HostedContext<'_>, inside: Option<&HostedContext<'_>>, machine: &Value) -> bool {
    let node = text(machine, "/status/nodeRef/name");
    let began = time(machine, "/status/deletion/nodeDrainStartTime").unwrap_or(cx.now);
    let timeout = duration(text(machine, "/spec/nodeDrainTimeout"));
    if node.is_empty()
        || condition_is(machine, "DrainingSucceeded", "True")
        || (!timeout.is_zero() && cx.reached(began + timeout))
    {
        return true;
    }
    let left = inside.map(|inside| {
        inside.get(&NODES, "", node).map_or_default(|node| drain::attempt(inside, &node))
    });
    let drained = match left {
        None => no("DrainingFailed", "failed to connect to the cluster"),
        Some(left) if left.is_empty() => ConditionValue::yes(),
        Some(left) => no(
            "Draining",
            format!(
                "Drain not completed yet (started at {}):\n{}",
                rfc3339(began),
                left.join("\n")
            ),
        ),
    };
    cx.edit(&CAPI_MACHINES, machine, |machine| {
        machine["status"]["deletion"]["nodeDrainStartTime"] = json!(rfc3339(began));
        set_condition(machine, "DrainingSucceeded", &drained, cx.now);
    });
    drained.status == "True"
}

/// Waits until a drained node has no volume, unless it is unreachable or the timeout has passed.
fn is_detached(
    cx: &HostedContext<'_>,
    inside: Option<&HostedContext<'_>>,
    machine: &Value,
) -> bool {
    const BEGAN: &str = "waitForNodeVolumeDetachStartTime";
    let node = text(machine, "/status/nodeRef/name");
    let began = time(machine, &format!("/status/deletion/{BEGAN}")).unwrap_or(cx.now);
    let timeout = duration(text(machine, "/spec/nodeVolumeDetachTimeout"));
    if node.is_empty()
        || has_annotation(machine, SKIP_VOLUMES)
        || condition_is(machine, "VolumeDetachSucceeded", "True")
        || (!timeout.is_zero() && cx.reached(began + timeout))
    {
        return true;
    }
    let waits = inside.is_none_or(|inside| {
        let node = inside.get(&NODES, "", node).unwrap_or_default();
        !node["status"]["volumesAttached"][0].is_null() && !condition_is(&node, "Ready", "Unknown")
    });
    let detached = if waits {
        no("WaitingForVolumeDetach", "Waiting for node volumes to be detached")
    } else {
        ConditionValue::yes()
    };
    cx.edit(&CAPI_MACHINES, machine, |machine| {
        machine["status"]["deletion"][BEGAN] = json!(rfc3339(began));
        set_condition(machine, "VolumeDetachSucceeded", &detached, cx.now);
    });
    !waits
}

fn waits_for_hook(cx: &HostedContext<'_>, machine: &Value) -> bool {
    let mut annotations = machine["metadata"]["annotations"].as_object().into_iter().flatten();
    let waits = annotations.any(|(key, _)| key.starts_with(PRE_TERMINATE_HOOK));
    let passed = if waits { no("WaitingExternalHook", "") } else { ConditionValue::yes() };
    cx.edit(&CAPI_MACHINES, machine, |machine| {
        set_condition(machine, "PreTerminateDeleteHookSucceeded", &passed, cx.now);
    });
    waits
}
