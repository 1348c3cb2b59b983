//! Cluster API's providers for AWS, KubeVirt and Agents, and the service that installs Agents.

use std::sync::Arc;

use serde_json::{Value, json};
use windlass_sim_common::store::ResourceType;
use windlass_sim_common::store::resources::{
    AGENTMACHINES, AGENTS, AWSMACHINES, CAPI_MACHINES, HOSTEDCLUSTERS, KUBEVIRTMACHINES,
};
use windlass_sim_common::world::json::{
    ConditionValue, annotation, condition_is, label, name, namespace, put, selects, set_condition,
    text,
};

use super::common::{active_cluster, other_cause, pool_of};
use super::user_data;
use crate::addresses::bare_address;
use crate::backup::lacks_identity;
use crate::context::{AGENT_NAMESPACE, CAPI_PAUSED, HostedContext, is_deleting, no, spec_id};
use crate::guest::{Guest, Instance};
use crate::state::ClusterKey;

/// The label that ties an Agent to its AgentMachine.
const AGENT_MACHINE: &str = "agentMachineRef";
const AGENT_SCHEME: &str = "agent://";
const AGENT_FINALIZER: &str = "agentmachine.agent-install.openshift.io/deprovision";

/// The platforms that start machines on demand: resource, finalizer and seconds to a new node.
const CLOUDS: [(&ResourceType, &str, f64); 2] = [
    (&AWSMACHINES, "awsmachine.infrastructure.cluster.x-k8s.io", 360.0),
    (&KUBEVIRTMACHINES, "kubevirtmachine.infrastructure.cluster.x-k8s.io", 600.0),
];
const INSTALL_SECONDS: f64 = 900.0;
/// How long a machine waits for an ignition that does not come.
const NEVER_SECONDS: f64 = 365.0 * 86_400.0;
/// How long an unbound host takes to boot the discovery image.
const RECLAIM_SECONDS: f64 = 300.0;

pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let ns = key.control_plane();
    if active_cluster(cx, &ns, "capi-provider").is_some() {
        for (resource, finalizer, seconds) in CLOUDS {
            for counterpart in cx.store.list_in(resource, &ns) {
                cloud_machine(cx, key, resource, finalizer, seconds, &counterpart);
            }
        }
    }
    // This provider ignores a paused Cluster.
    if cx.runs(&ns, "capi-provider") {
        for counterpart in cx.store.list_in(&AGENTMACHINES, &ns) {
            agent_machine(cx, key, &counterpart);
        }
    }
    for agent in cx.store.list_in(&AGENTS, AGENT_NAMESPACE) {
        follow_agent(cx, key, &agent);
    }
}

fn cloud_machine(
    cx: &HostedContext<'_>,
    key: &ClusterKey,
    r: &ResourceType,
    finalizer: &str,
    seconds: f64,
    counterpart: &Value,
) {
    let guest = &cx.state.guests[key];
    let known = text(counterpart, "/spec/providerID");
    if is_deleting(counterpart) {
        let cluster = cx.get(&HOSTEDCLUSTERS, &key.namespace, &key.name);
        if !cluster.is_some_and(|cluster| lacks_identity(&cluster)) {
            guest.destroy(known, other_cause(cx, key));
            cx.finalize(r, counterpart, finalizer);
        }
        return;
    }
    if known.is_empty() && waits_for_user_data(cx, guest, r, counterpart) {
        return;
    }
    let number = guest.lock().started;
    let (id, node) = if *r == AWSMACHINES {
        let id = format!(
            "aws:///us-east-2a/i-{}",
            &blake3::hash(name(counterpart).as_bytes()).to_hex()[..17]
        );
        (id, format!("ip-10-0-{}-{}", number / 250, 4 + number % 250))
    } else {
        (format!("kubevirt://{}", name(counterpart)), name(counterpart).to_owned())
    };
    // A virtual machine that is gone is made again; an instance is not.
    let starts = known.is_empty() || (*r == KUBEVIRTMACHINES && guest.instance(&id).is_none());
    if starts && !start(cx, key, counterpart, &id, &node, seconds) {
        return;
    }
    report(cx, guest, r, finalizer, counterpart, &id);
}

/// Reports a machine that can't be started because its user data is gone.
fn waits_for_user_data(
    cx: &HostedContext<'_>,
    guest: &Guest,
    r: &ResourceType,
    counterpart: &Value,
) -> bool {
    let machine =
        cx.get(&CAPI_MACHINES, namespace(counterpart), name(counterpart)).unwrap_or_default();
    let secret = text(&machine, "/spec/bootstrap/dataSecretName");
    if !user_data::is_lost(cx, guest, secret) {
        return false;
    }
    let why = format!("failed to retrieve bootstrap data secret: Secret \"{secret}\" not found");
    cx.edit(r, counterpart, |counterpart| {
        counterpart["status"]["ready"] = json!(false);
        set_condition(counterpart, "Ready", &no("InstanceProvisionFailed", why), cx.now);
    });
    true
}

/// Starts a machine with the release of its Machine; returns false if that is gone.
fn start(
    cx: &HostedContext<'_>,
    key: &ClusterKey,
    counterpart: &Value,
    id: &str,
    node: &str,
    seconds: f64,
) -> bool {
    let machine =
        cx.living(&CAPI_MACHINES, namespace(counterpart), name(counterpart)).unwrap_or_default();
    let Some(release) = cx.state.release_of(text(&machine, "/spec/version")) else {
        return false;
    };
    let api_address = bare_address(cx, key);
    let mut inner = cx.state.guests[key].lock();
    let user_data = text(&machine, "/spec/bootstrap/dataSecretName");
    let seconds =
        if inner.unserved.contains(user_data) { NEVER_SECONDS } else { cx.paced(seconds) };
    let instance = Instance {
        machine: name(&machine).to_owned(),
        pool: pool_of(&machine).1.to_owned(),
        node: node.to_owned(),
        release: release.clone(),
        api_address,
        joins_at: cx.after(seconds),
        shown_ready: None,
        back_at: None,
        is_fresh: !cx.warm,
        cause: None,
    };
    inner.started += 1;
    inner.instances.insert(id.to_owned(), instance);
    true
}

fn report(
    cx: &HostedContext<'_>,
    guest: &Guest,
    r: &ResourceType,
    finalizer: &str,
    counterpart: &Value,
    id: &str,
) {
    let instance = guest.instance(id);
    // A host is ready when it is installed, an instance as soon as it runs.
    let is_ready = instance
        .as_ref()
        .is_some_and(|instance| *r != AGENTMACHINES || cx.reached(instance.joins_at));
    let failure = json!(instance.is_none().then_some("UpdateError"));
    if counterpart["status"]["ready"] == is_ready
        && counterpart["status"]["failureReason"] == failure
        && counterpart["spec"]["providerID"] == id
    {
        return;
    }
    cx.edit(r, counterpart, |counterpart| {
        counterpart["metadata"]["finalizers"] = json!([finalizer]);
        counterpart["spec"]["providerID"] = json!(id);
        counterpart["status"]["ready"] = json!(is_ready);
        put(&mut counterpart["status"], "failureReason", failure);
        let ready = if is_ready { ConditionValue::yes() } else { no("InstanceNotReady", "") };
        set_condition(counterpart, "Ready", &ready, cx.now);
        if let Some(agent) = id.strip_prefix(AGENT_SCHEME) {
            counterpart["status"]["agentRef"] =
                json!({ "namespace": AGENT_NAMESPACE, "name": agent });
            set_condition(
                counterpart,
                "AgentReserved",
                &ConditionValue::new("True", "AgentReserved", ""),
                cx.now,
            );
        }
    });
}

fn agent_machine(cx: &HostedContext<'_>, key: &ClusterKey, counterpart: &Value) {
    let guest = &cx.state.guests[key];
    let agents = cx.store.list_in(&AGENTS, AGENT_NAMESPACE);
    let own = agents.iter().find(|agent| label(agent, AGENT_MACHINE) == Some(name(counterpart)));
    let is_paused = annotation(counterpart, CAPI_PAUSED) == "true";
    if is_deleting(counterpart) {
        if let Some(agent) = own.filter(|_| !is_paused) {
            cx.edit(&AGENTS, agent, |agent| {
                put(&mut agent["metadata"]["labels"], AGENT_MACHINE, Value::Null);
                put(&mut agent["spec"], "clusterDeploymentName", Value::Null);
            });
        }
        cx.finalize(&AGENTMACHINES, counterpart, AGENT_FINALIZER);
        return;
    }
    if is_paused {
        return;
    }
    let known = text(counterpart, "/spec/providerID");
    let id = match own {
        Some(agent) => Some(provider_id(agent)),
        None if known.is_empty() && waits_for_user_data(cx, guest, &AGENTMACHINES, counterpart) => {
            return;
        }
        None if known.is_empty() => reserve(cx, key, counterpart, &agents),
        None => Some(known.to_owned()),
    };
    if let Some(id) = id {
        report(cx, guest, &AGENTMACHINES, AGENT_FINALIZER, counterpart, &id);
        return;
    }
    cx.edit(&AGENTMACHINES, counterpart, |counterpart| {
        counterpart["status"]["ready"] = json!(false);
        for kind in ["AgentReserved", "Ready"] {
            set_condition(counterpart, kind, &no("NoSuitableAgents", ""), cx.now);
        }
    });
}

fn provider_id(agent: &Value) -> String {
    format!("{AGENT_SCHEME}{}", name(agent))
}

/// Binds a free Agent and starts its installation; returns its provider id.
fn reserve(
    cx: &HostedContext<'_>,
    key: &ClusterKey,
    counterpart: &Value,
    agents: &[Arc<Value>],
) -> Option<String> {
    let free = agents.iter().filter(|agent| {
        agent["spec"]["approved"] == true
            && label(agent, AGENT_MACHINE).is_none()
            && selects(&counterpart["spec"]["agentLabelSelector"], &agent["metadata"]["labels"])
            && [("Bound", "False"), ("Connected", "True"), ("Validated", "True")]
                .iter()
                .all(|(kind, status)| condition_is(agent, kind, status))
    });
    let agent = free.min_by_key(|agent| text(agent, "/spec/hostname"))?;
    let id = provider_id(agent);
    if !start(cx, key, counterpart, &id, text(agent, "/spec/hostname"), INSTALL_SECONDS) {
        return None;
    }
    cx.edit(&AGENTS, agent, |agent| {
        agent["metadata"]["labels"][AGENT_MACHINE] = json!(name(counterpart));
        agent["spec"]["clusterDeploymentName"] =
            json!({ "namespace": key.control_plane(), "name": key.name });
    });
    Some(id)
}

/// Reports an Agent's state, and wipes the host of one that is no longer bound.
fn follow_agent(cx: &HostedContext<'_>, key: &ClusterKey, agent: &Value) {
    let guest = &cx.state.guests[key];
    let id = provider_id(agent);
    let bound_to = text(agent, "/spec/clusterDeploymentName/namespace");
    let (state, bound) = if bound_to.is_empty() {
        // A free Agent wipes nothing: after a move, its copy on the target may use the host.
        let shown = text(agent, "/status/debugInfo/state");
        if !matches!(shown, "" | "unbinding" | "known-unbound") {
            for (user, guest) in &cx.state.guests {
                guest.destroy(&id, other_cause(cx, user));
            }
        }
        let is_back = !condition_is(agent, "Bound", "True")
            || cx.elapsed(format!("reclaim {}", spec_id(agent)), cx.paced(RECLAIM_SECONDS));
        if is_back {
            ("known-unbound", no("Unbound", ""))
        } else {
            ("unbinding", ConditionValue::new("True", "Unbinding", ""))
        }
    } else if bound_to == key.control_plane() {
        let is_installed = guest.instance(&id).is_none_or(|instance| cx.reached(instance.joins_at));
        let state =
            if is_installed { "added-to-existing-cluster" } else { "installing-in-progress" };
        (state, ConditionValue::new("True", "Bound", ""))
    } else {
        return;
    };
    if agent["status"]["debugInfo"]["state"] == state {
        return;
    }
    cx.edit(&AGENTS, agent, |agent| {
        agent["status"]["debugInfo"] = json!({ "state": state });
        set_condition(agent, "Bound", &bound, cx.now);
        set_condition(
            agent,
            "Connected",
            &ConditionValue::new("True", "AgentIsConnected", ""),
            cx.now,
        );
        set_condition(
            agent,
            "Validated",
            &ConditionValue::new("True", "ValidationsPassing", ""),
            cx.now,
        );
    });
}
