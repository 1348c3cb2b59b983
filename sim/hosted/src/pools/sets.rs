//! Cluster API's MachineDeployments and MachineSets.

use std::sync::Arc;

use serde_json::{Value, json};
use windlass_sim_common::store::resources::{
    CAPI_MACHINEDEPLOYMENTS, CAPI_MACHINES, CAPI_MACHINESETS, NODEPOOLS,
};
use windlass_sim_common::world::json::{
    ConditionValue, annotate, annotation, condition_is, has_annotation, label, name, namespace,
    put, set_condition, text,
};

use super::common::{
    NODE_POOL, SET_NAME, TIMEOUTS, active_cluster, delete_machine, infrastructure_of, pool_of,
    scaled,
};
use crate::context::{CAPI_PAUSED, HostedContext, count, is_deleting, no, owned_by, short_hash};
use crate::guest::Guest;
use crate::ledger::DestructionCause;
use crate::state::ClusterKey;

const DEPLOYMENT_NAME: &str = "cluster.x-k8s.io/deployment-name";
const DELETE_MACHINE: &str = "cluster.x-k8s.io/delete-machine";
/// Marks a set whose template is outdated.
const NO_NEW_MACHINES: &str = "cluster.x-k8s.io/disable-machine-create";
pub(super) const MACHINE_FINALIZER: &str = "machine.cluster.x-k8s.io";

pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let ns = key.control_plane();
    if active_cluster(cx, &ns, "cluster-api").is_none_or(|cluster| is_deleting(&cluster)) {
        return;
    }
    let is_active =
        |object: &Arc<Value>| !is_deleting(object) && !has_annotation(object, CAPI_PAUSED);
    for deployment in cx.store.list_in(&CAPI_MACHINEDEPLOYMENTS, &ns).into_iter().filter(is_active)
    {
        roll(cx, &deployment);
    }
    // The sets of a paused deployment are not paused.
    for set in cx.store.list_in(&CAPI_MACHINESETS, &ns).into_iter().filter(is_active) {
        fill(cx, &cx.state.guests[key], &set);
    }
}

/// A MachineSet with its machines, counting those that are being deleted.
struct SetSize {
    set: Arc<Value>,
    wanted: usize,
    existing: usize,
    deleting: usize,
    available: usize,
}

impl SetSize {
    fn of(cx: &HostedContext<'_>, set: Arc<Value>) -> Self {
        let machines = machines_of(cx, &set);
        Self {
            wanted: count(&set, "/spec/replicas"),
            existing: machines.len(),
            deleting: machines.iter().filter(|machine| is_deleting(machine)).count(),
            available: machines.iter().filter(|machine| is_available(machine)).count(),
            set,
        }
    }

    /// The machines that it has or is about to have.
    fn footprint(&self) -> usize {
        self.wanted.max(self.existing)
    }
}

fn machines_of(cx: &HostedContext<'_>, set: &Value) -> Vec<Arc<Value>> {
    let mut all = cx.store.list_in(&CAPI_MACHINES, namespace(set));
    all.retain(|machine| label(machine, SET_NAME) == Some(name(set)));
    all
}

fn is_available(machine: &Value) -> bool {
    condition_is(machine, "NodeHealthy", "True") && !is_deleting(machine)
}

fn roll(cx: &HostedContext<'_>, deployment: &Value) {
    let ns = namespace(deployment);
    let template = &deployment["spec"]["template"]["spec"];
    let hash = short_hash(&json!([template["bootstrap"], template["infrastructureRef"]["name"]]));
    let current = format!("{}-{}", name(deployment), &hash[..5]);
    let Some(set) = cx.ensure(&CAPI_MACHINESETS, ns, &current, || new_set(deployment)) else {
        return;
    };
    let mut new = SetSize::of(cx, set);
    let sets = cx.store.list_in(&CAPI_MACHINESETS, ns).into_iter();
    let is_old = |set: &Arc<Value>| {
        label(set, DEPLOYMENT_NAME) == Some(name(deployment)) && name(set) != current
    };
    let mut old: Vec<SetSize> = sets.filter(is_old).map(|set| SetSize::of(cx, set)).collect();
    let replicas = count(deployment, "/spec/replicas");
    let strategy = &deployment["spec"]["strategy"];
    let surge = scaled(&strategy["rollingUpdate"]["maxSurge"], replicas, true);
    let unavailable = scaled(&strategy["rollingUpdate"]["maxUnavailable"], replicas, false)
        .max(usize::from(surge == 0));
    let least = replicas.saturating_sub(unavailable);
    let used = new.footprint() + old.iter().map(SetSize::footprint).sum::<usize>();
    new.wanted = replicas.min(new.wanted + (replicas + surge).saturating_sub(used));
    if strategy["type"] == "OnDelete" {
        shrink_on_delete(&mut old, replicas - new.wanted);
    } else {
        shrink_rolling(&mut old, &new, least);
    }
    for size in old.iter().chain([&new]) {
        cx.edit(&CAPI_MACHINESETS, &size.set, |set| {
            set["spec"]["replicas"] = json!(size.wanted);
            copy_timeouts(template, &mut set["spec"]["template"]["spec"]);
            let is_outdated = name(set) != current;
            put(
                &mut set["metadata"]["annotations"],
                NO_NEW_MACHINES,
                json!(is_outdated.then_some("true")),
            );
        });
    }
    let existing = new.existing + old.iter().map(|size| size.existing).sum::<usize>();
    let available = new.available + old.iter().map(|size| size.available).sum::<usize>();
    cx.edit(&CAPI_MACHINEDEPLOYMENTS, deployment, |stored| {
        report(cx, stored, existing, available, least);
        let status = &mut stored["status"];
        status["observedGeneration"] = deployment["metadata"]["generation"].clone();
        status["updatedReplicas"] = json!(new.existing);
        status["unavailableReplicas"] = json!(existing.max(replicas) - available);
        status["phase"] = json!(match available.cmp(&replicas) {
            std::cmp::Ordering::Less => "ScalingUp",
            std::cmp::Ordering::Equal => "Running",
            std::cmp::Ordering::Greater => "ScalingDown",
        });
    });
}

fn new_set(deployment: &Value) -> Value {
    let mut template = deployment["spec"]["template"].clone();
    template["metadata"]["labels"][DEPLOYMENT_NAME] = json!(name(deployment));
    json!({
        "metadata": {
            "labels": template["metadata"]["labels"],
            "annotations": { NODE_POOL: annotation(deployment, NODE_POOL) },
            "ownerReferences": owned_by(deployment),
        },
        "spec": {
            "clusterName": deployment["spec"]["clusterName"],
            "replicas": 0,
            "selector": deployment["spec"]["selector"],
            "template": template,
        },
    })
}

/// Old sets follow the deletions of clients, and keep at most `room` machines.
fn shrink_on_delete(old: &mut [SetSize], mut room: usize) {
    for size in old {
        size.wanted = size.wanted.min(size.existing - size.deleting).min(room);
        room -= size.wanted;
    }
}

/// Removes old machines while at least `least` stay available, the unavailable ones first.
fn shrink_rolling(old: &mut [SetSize], new: &SetSize, least: usize) {
    let coming = new.available.min(new.wanted);
    let mut spare =
        (coming + old.iter().map(|size| size.wanted).sum::<usize>()).saturating_sub(least);
    for size in old.iter_mut() {
        let ill = size.wanted.saturating_sub(size.available).min(spare);
        size.wanted -= ill;
        spare -= ill;
    }
    for size in old {
        let less = size.wanted.min(spare);
        size.wanted -= less;
        spare -= less;
    }
}

/// Writes the counts of a set or deployment. It is ready with `least` available machines.
fn report(
    cx: &HostedContext<'_>,
    group: &mut Value,
    existing: usize,
    available: usize,
    least: usize,
) {
    group["status"]["replicas"] = json!(existing);
    group["status"]["readyReplicas"] = json!(available);
    group["status"]["availableReplicas"] = json!(available);
    let ready = if available >= least {
        ConditionValue::yes()
    } else {
        no(
            "WaitingForAvailableMachines",
            format!(
                "Minimum availability requires {least} replicas, current {available} available"
            ),
        )
    };
    set_condition(group, "Ready", &ready, cx.now);
}

fn copy_timeouts(from: &Value, to: &mut Value) {
    for timeout in TIMEOUTS {
        put(to, timeout, from[timeout].clone());
    }
}

/// Creates and deletes machines. One that is being deleted is replaced only when it is gone.
fn fill(cx: &HostedContext<'_>, guest: &Guest, set: &Value) {
    let mut machines = machines_of(cx, set);
    let wanted = count(set, "/spec/replicas");
    let is_outdated = has_annotation(set, NO_NEW_MACHINES);
    let template = &set["spec"]["template"]["spec"];
    for machine in &machines {
        if condition_is(machine, "OwnerRemediated", "False") {
            delete_machine(cx, guest, machine, DestructionCause::HealthCheck);
        }
        if TIMEOUTS.iter().any(|at| machine["spec"][at] != template[at]) {
            cx.edit(&CAPI_MACHINES, machine, |machine| {
                copy_timeouts(template, &mut machine["spec"]);
            });
        }
        if is_outdated {
            // Its successor has the new template, even if a client deletes it.
            let provider_id = text(machine, "/spec/providerID");
            guest.change(provider_id, |instance| {
                _ = instance.cause.get_or_insert(DestructionCause::Rollout);
            });
        } else if !is_deleting(machine) && !condition_is(machine, "OwnerRemediated", "False") {
            guest.change(text(machine, "/spec/providerID"), |instance| {
                instance.cause = None;
            });
        }
    }
    for _ in machines.len()..if is_outdated { 0 } else { wanted } {
        create_machine(cx, set);
    }
    machines.sort_by_key(|machine| {
        (!is_deleting(machine), !has_annotation(machine, DELETE_MACHINE), is_available(machine))
    });
    let cause = if is_outdated { DestructionCause::Rollout } else { DestructionCause::ScaleDown };
    for machine in &machines[..machines.len().saturating_sub(wanted)] {
        delete_machine(cx, guest, machine, cause);
    }
    let available = machines.iter().filter(|machine| is_available(machine)).count();
    cx.edit(&CAPI_MACHINESETS, set, |stored| {
        report(cx, stored, machines.len(), available, wanted);
        stored["status"]["observedGeneration"] = set["metadata"]["generation"].clone();
    });
}

/// Creates a Machine and its counterpart on the platform, under the same name.
fn create_machine(cx: &HostedContext<'_>, set: &Value) {
    let ns = namespace(set);
    let mut machine = set["spec"]["template"].clone();
    let metadata = &mut machine["metadata"];
    metadata["generateName"] = json!(format!("{}-", name(set)));
    metadata["namespace"] = json!(ns);
    metadata["labels"][SET_NAME] = json!(name(set));
    metadata["ownerReferences"] = owned_by(set);
    metadata["finalizers"] = json!([MACHINE_FINALIZER]);
    let kind =
        text(&machine, "/spec/infrastructureRef/kind").trim_end_matches("Template").to_owned();
    machine["spec"]["infrastructureRef"]["kind"] = json!(kind);
    let Some(machine) = cx.create(&CAPI_MACHINES, machine) else {
        return;
    };
    cx.edit(&CAPI_MACHINES, &machine, |stored| {
        stored["spec"]["infrastructureRef"]["name"] = json!(name(&machine));
    });
    let (pool_ns, pool) = pool_of(&machine);
    let pool = cx.get(&NODEPOOLS, pool_ns, pool).unwrap_or_default();
    cx.ensure(infrastructure_of(&machine), ns, name(&machine), || {
        let labels = &machine["metadata"]["labels"];
        let metadata = json!({ "labels": labels, "ownerReferences": owned_by(&machine) });
        let mut counterpart = json!({ "metadata": metadata, "spec": {} });
        annotate(&mut counterpart, NODE_POOL, annotation(&machine, NODE_POOL));
        let platform = &pool["spec"]["platform"];
        put(
            &mut counterpart["spec"],
            "agentLabelSelector",
            platform["agent"]["agentLabelSelector"].clone(),
        );
        put(&mut counterpart["spec"], "instanceType", platform["aws"]["instanceType"].clone());
        counterpart
    });
}
