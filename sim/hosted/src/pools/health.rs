//! Cluster API's MachineHealthChecks. They only mark machines; MachineSets delete what is marked.

use serde_json::{Value, json};
use windlass_sim_common::controllers::machines::duration;
use windlass_sim_common::store::resources::{CAPI_MACHINEHEALTHCHECKS, CAPI_MACHINES, NODES};
use windlass_sim_common::world::json::{
    ConditionValue, condition, condition_is, drop_condition, has_annotation, namespace, selects,
    set_condition, text, time,
};

use super::common::{active_cluster, scaled};
use crate::context::{CAPI_PAUSED, HostedContext, is_deleting, no};
use crate::state::ClusterKey;

pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let ns = key.control_plane();
    let guest = &cx.state.guests[key];
    if active_cluster(cx, &ns, "cluster-api").is_none() || !guest.is_up_on(cx.site) {
        return;
    }
    for check in cx.store.list_in(&CAPI_MACHINEHEALTHCHECKS, &ns) {
        if !has_annotation(&check, CAPI_PAUSED) {
            examine(cx, &cx.inside(guest), &check);
        }
    }
}

fn examine(cx: &HostedContext<'_>, inside: &HostedContext<'_>, check: &Value) {
    let mut machines = cx.store.list_in(&CAPI_MACHINES, namespace(check));
    machines.retain(|machine| selects(&check["spec"]["selector"], &machine["metadata"]["labels"]));
    let healthy =
        machines.iter().filter(|machine| condition_is(machine, "NodeHealthy", "True")).count();
    let unhealthy = machines.len() - healthy;
    let limit = scaled(&check["spec"]["maxUnhealthy"], machines.len(), false);
    for machine in machines.iter().filter(|machine| !is_deleting(machine)) {
        let verdict = illness(inside, check, machine)
            .map_or_else(ConditionValue::yes, |reason| no(reason, ""));
        let marks = verdict.status == "False" && unhealthy <= limit;
        if condition_is(machine, "HealthCheckSucceeded", verdict.status)
            && marks == condition(machine, "OwnerRemediated").is_some()
        {
            continue;
        }
        cx.edit(&CAPI_MACHINES, machine, |machine| {
            set_condition(machine, "HealthCheckSucceeded", &verdict, cx.now);
            if marks {
                set_condition(machine, "OwnerRemediated", &no("WaitingForRemediation", ""), cx.now);
            } else {
                drop_condition(machine, "OwnerRemediated");
            }
        });
    }
    let allowed = if unhealthy <= limit {
        ConditionValue::yes()
    } else {
        no("TooManyUnhealthy", "Remediation is not allowed")
    };
    cx.edit(&CAPI_MACHINEHEALTHCHECKS, check, |check| {
        check["status"]["expectedMachines"] = json!(machines.len());
        check["status"]["currentHealthy"] = json!(healthy);
        check["status"]["remediationsAllowed"] = json!(limit.saturating_sub(unhealthy));
        set_condition(check, "RemediationAllowed", &allowed, cx.now);
    });
}

/// The reason why a machine is to be replaced now.
fn illness(inside: &HostedContext<'_>, check: &Value, machine: &Value) -> Option<&'static str> {
    if machine["status"]["phase"] == "Failed" {
        return Some("MachineHasFailure");
    }
    let node = text(machine, "/status/nodeRef/name");
    if node.is_empty() {
        let provisioned =
            condition(machine, "InfrastructureReady").filter(|found| found["status"] == "True");
        let since = provisioned
            .and_then(|found| time(found, "/lastTransitionTime"))
            .or_else(|| time(machine, "/metadata/creationTimestamp"))?;
        return inside
            .reached(since + duration(text(check, "/spec/nodeStartupTimeout")))
            .then_some("NodeStartupTimeout");
    }
    let Some(node) = inside.get(&NODES, "", node) else {
        return Some("NodeNotFound");
    };
    let is_overdue = |rule: &Value| {
        let found =
            condition(&node, text(rule, "/type")).filter(|found| found["status"] == rule["status"]);
        let since = found.and_then(|found| time(found, "/lastTransitionTime"));
        since.is_some_and(|since| inside.reached(since + duration(text(rule, "/timeout"))))
    };
    check["spec"]["unhealthyConditions"]
        .as_array()?
        .iter()
        .any(is_overdue)
        .then_some("UnhealthyNode")
}
