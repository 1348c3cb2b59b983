//! What ties bare-metal hosts to a hosted cluster: its ClusterDeployment, and the Agent provider's
//! hook on each Machine.

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::store::resources::{
    AGENTCLUSTERS, AGENTMACHINES, AGENTS, CAPI_MACHINES, CLUSTERDEPLOYMENTS, INFRAENVS,
};
use windlass_sim_common::world::json::{
    annotate, has_annotation, label, name, namespace, put, text,
};

use super::finalizers::{has_finalizer, hold, is_provider_paused, release};
use crate::context::{
    HostedChanges, HostedContext, HostedController, is_deleting, owned_by, unannotate,
};

const DEPROVISION: &str = "clusterdeployments.agent-install.openshift.io/ai-deprovision";
const HOOK: &str = "pre-terminate.delete.hook.machine.cluster.x-k8s.io/agentmachine";
const INFRA_ENV: &str = "infraenvs.agent-install.openshift.io";

pub(super) struct AgentBindings;

impl HostedController for AgentBindings {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        [&AGENTCLUSTERS, &AGENTMACHINES, &CAPI_MACHINES, &CLUSTERDEPLOYMENTS]
            .iter()
            .any(|r| changes.of(r))
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        let has_provider = |object: &Value| cx.runs(namespace(object), "capi-provider");
        for cluster in cx.store.list(&AGENTCLUSTERS) {
            if has_provider(&cluster) {
                own_deployment(cx, &cluster);
            }
        }
        for machine in cx.store.list(&CAPI_MACHINES) {
            let is_agent = machine["spec"]["infrastructureRef"]["kind"] == AGENTMACHINES.kind;
            if is_agent && has_provider(&machine) {
                keep_hook(cx, &machine);
            }
        }
        for deployment in cx.store.list(&CLUSTERDEPLOYMENTS) {
            hold(cx, &CLUSTERDEPLOYMENTS, &deployment, DEPROVISION);
            if is_deleting(&deployment) && has_finalizer(&deployment, DEPROVISION) {
                release_agents(cx, &deployment);
                release(cx, &CLUSTERDEPLOYMENTS, &deployment, DEPROVISION);
            }
        }
        None
    }
}

/// An AgentCluster owns its ClusterDeployment, unless it is paused.
fn own_deployment(cx: &HostedContext<'_>, cluster: &Value) {
    let ns = namespace(cluster);
    let mut owners = Value::Null;
    if !is_provider_paused(cluster) {
        if is_deleting(cluster) {
            return;
        }
        owners = owned_by(cluster);
        cx.ensure(&CLUSTERDEPLOYMENTS, ns, name(cluster), || {
            let spec = json!({
                "installed": true,
                "clusterName": name(cluster),
                "baseDomain": "example.com",
                "platform": { "agentBareMetal": { "agentSelector": {} } },
            });
            let labels = json!({ "agentClusterRef": name(cluster) });
            json!({ "metadata": { "labels": labels }, "spec": spec })
        });
    }
    cx.modify(&CLUSTERDEPLOYMENTS, ns, name(cluster), |deployment| {
        put(&mut deployment["metadata"], "ownerReferences", owners);
    });
}

/// A paused AgentMachine does not release its Machine until it is deleted itself.
fn keep_hook(cx: &HostedContext<'_>, machine: &Value) {
    let agent_machine = text(machine, "/spec/infrastructureRef/name");
    let is_released = match cx.get(&AGENTMACHINES, namespace(machine), agent_machine) {
        Some(paused) if is_provider_paused(&paused) => is_deleting(&paused),
        _ => is_deleting(machine),
    };
    if is_released {
        cx.edit(&CAPI_MACHINES, machine, |machine| unannotate(machine, HOOK));
    } else if !is_deleting(machine) && !has_annotation(machine, HOOK) {
        cx.edit(&CAPI_MACHINES, machine, |one| annotate(one, HOOK, ""));
    }
}

/// The assisted installer's clean-up. An unbound host is wiped; a deleted Agent leaves it alone.
fn release_agents(cx: &HostedContext<'_>, deployment: &Value) {
    for agent in cx.store.list(&AGENTS) {
        let bound = &agent["spec"]["clusterDeploymentName"];
        if bound["namespace"] != namespace(deployment) || bound["name"] != name(deployment) {
            continue;
        }
        if goes_with(cx, &agent, deployment) {
            cx.delete(&AGENTS, namespace(&agent), name(&agent));
        } else {
            cx.edit(&AGENTS, &agent, |agent| {
                put(&mut agent["spec"], "clusterDeploymentName", Value::Null);
            });
        }
    }
}

/// Whether an Agent is deleted. `preserveOnDelete` counts only for an InfraEnv of no cluster.
fn goes_with(cx: &HostedContext<'_>, agent: &Value, deployment: &Value) -> bool {
    let found = label(agent, INFRA_ENV).and_then(|env| cx.get(&INFRAENVS, namespace(agent), env));
    found.is_some_and(|env| {
        let cluster = &env["spec"]["clusterRef"];
        if cluster.is_null() {
            deployment["spec"]["preserveOnDelete"] == true
        } else {
            cluster["namespace"] == namespace(deployment) && cluster["name"] == name(deployment)
        }
    })
}
