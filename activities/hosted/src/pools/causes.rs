//! Why a machine gets no node, or does not go away.

use std::time::Duration;

use windlass_cluster::views::hosted::{
    CapiMachine, HostAgent, HostedCluster, NodePool, VolumeAttachment,
};
use windlass_cluster::views::{
    Condition, Conditions as _, SigningRequest, Status, View as _, timestamp,
};
use windlass_cluster::{Cluster, Query};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{Concern, Reason};
use windlass_common::parse;
use windlass_common::text::list;
use windlass_engine::Timestamp;

use super::drains::explain_drain;
use super::observation::{free_agents, read_agents, selector_text};
use super::summary::NodePoolSummary;
use crate::guest::{GuestObjects, hosted_oc};
use crate::remediation::CAPI_PAUSED;
use crate::state::condition_text;
use crate::target::HostedRef;

/// For a hook, for detaching volumes, and for a host to boot as far as its ignition.
const USUAL_STEP: Duration = Duration::from_mins(5);
/// The approver answers within seconds.
const USUAL_APPROVAL: Duration = Duration::from_mins(2);
const MAX_LISTED: usize = 3;

/// The objects around a pool's machines.
pub(crate) struct MachineCauses {
    cluster: HostedRef,
    pool: NodePool,
    now: Timestamp,
    /// `None` if not needed, or not readable.
    agents: Option<Vec<HostAgent>>,
    requests: Vec<SigningRequest>,
    attachments: Vec<VolumeAttachment>,
}

fn unmet<'a>(machine: &'a CapiMachine, kind: &str) -> Option<&'a Condition> {
    let condition = machine.condition(kind)?;
    (condition.status == Status::False).then_some(condition)
}

impl MachineCauses {
    /// These objects only add detail, so the wait does without those that can't be read.
    pub(crate) async fn read(
        cluster: &HostedRef,
        hosted: &HostedCluster,
        management: &Cluster,
        guest: Option<&GuestObjects>,
        pool: &NodePool,
        machines: &[CapiMachine],
    ) -> Self {
        let mut causes = Self::new(cluster, pool, management.time());
        let lacks_node = machines.iter().any(|one| one.node().is_none());
        if lacks_node && pool.spec.platform.kind == "Agent" {
            causes.agents = read_agents(management, hosted).await.ok();
        }
        let Some(guest) = guest else {
            return causes;
        };
        let all = Query::default();
        if lacks_node || guest.nodes.iter().any(|one| one.holds("Ready").is_none()) {
            causes.requests = guest.api.list(&all).await.unwrap_or_default();
        }
        if machines.iter().any(|one| unmet(one, "VolumeDetachSucceeded").is_some()) {
            causes.attachments = guest.api.list(&all).await.unwrap_or_default();
        }
        causes
    }

    fn new(cluster: &HostedRef, pool: &NodePool, now: Timestamp) -> Self {
        Self {
            cluster: cluster.clone(),
            pool: pool.clone(),
            now,
            agents: None,
            requests: Vec::new(),
            attachments: Vec::new(),
        }
    }

    pub(crate) fn about(&self, machine: &CapiMachine, what: impl Into<String>) -> Reason {
        let name = machine.name();
        Reason::waiting(SubjectKind::Machine.named(name), what)
            .look(format!("{} describe machines.cluster.x-k8s.io {name}", self.cluster.oc()))
    }

    /// Gives a reason this concern once it has lasted for `usual`.
    pub(crate) fn after(&self, usual: Duration, concern: Concern, reason: Reason) -> Reason {
        match reason.since {
            Some(since) if self.now.since(since) >= usual => reason.graded(concern),
            Some(_) | None => reason,
        }
    }

    fn paused(&self, machine: &CapiMachine) -> Option<Reason> {
        machine.annotation(CAPI_PAUSED)?;
        let reason = self.about(machine, "is paused by an annotation");
        Some(reason.graded(Concern::Broken).remedy(format!(
            "find out who paused it, then run {} annotate machines.cluster.x-k8s.io {} {CAPI_PAUSED}-",
            self.cluster.oc(),
            machine.name()
        )))
    }

    /// Why a machine that was deleted still exists.
    pub(crate) async fn leaving(
        &self,
        guest: Option<&GuestObjects>,
        machine: &CapiMachine,
    ) -> Reason {
        let since = machine.metadata.deletion_timestamp.as_ref().map(timestamp);
        if let Some(reason) = self.besides_drain(machine, since) {
            return reason;
        }
        if let (Some(guest), Some(node)) = (guest, machine.node()) {
            let reason = explain_drain(guest, node, since, self.now).await;
            return Reason {
                subject: format!("machine {} with {}", machine.name(), reason.subject),
                ..reason
            };
        }
        let drain = machine.condition("DrainingSucceeded");
        let drain = drain.map_or("its drain has not started", Condition::explanation);
        let reason = self.about(machine, format!("is being deleted: {drain}"));
        self.after(USUAL_STEP, Concern::Slow, reason.since(since))
    }

    /// The steps are a hook, the drain, the volumes, a hook, and the infrastructure. The last one
    /// that has started counts: a step that timed out keeps its condition.
    fn besides_drain(&self, machine: &CapiMachine, since: Option<Timestamp>) -> Option<Reason> {
        let hook = |kind, step| Some(self.hook(machine, step, unmet(machine, kind)?));
        let is_done = |kind| machine.holds(kind).is_some();
        let infrastructure = || {
            let step = machine.condition("PreTerminateDeleteHookSucceeded");
            let why = unmet(machine, "InfrastructureReady").or(unmet(machine, "NodeHealthy"));
            let why = why.map(|why| format!(": {}", why.explanation()));
            let what = format!("is being deleted{}", why.unwrap_or_default());
            let reason = self.about(machine, what);
            let reason = reason.since(step.and_then(Condition::since).or(since));
            self.after(USUAL_STEP * 2, Concern::Slow, reason)
        };
        self.paused(machine)
            .or_else(|| is_done("PreTerminateDeleteHookSucceeded").then(infrastructure))
            .or_else(|| hook("PreTerminateDeleteHookSucceeded", "pre-terminate"))
            .or_else(|| Some(self.volumes(machine, unmet(machine, "VolumeDetachSucceeded")?)))
            .or_else(|| hook("PreDrainDeleteHookSucceeded", "pre-drain"))
            .or_else(|| {
                (is_done("DrainingSucceeded") || machine.node().is_none()).then(infrastructure)
            })
    }

    fn hook(&self, machine: &CapiMachine, step: &str, waiting: &Condition) -> Reason {
        let prefix = format!("{step}.delete.hook.machine.cluster.x-k8s.io/");
        let annotations = machine.metadata.annotations.iter().flatten();
        let hooks: Vec<String> = annotations
            .filter_map(|(key, owner)| Some(format!("{} {owner}", key.strip_prefix(&prefix)?)))
            .collect();
        let hooks = list::and_more(&hooks, MAX_LISTED);
        let what = format!("waits for the {step} hook {}", hooks.trim_end());
        let reason = self.about(machine, what).since(waiting.since());
        let remedy = "see the controller that set this annotation: it removes it when it is done";
        self.after(USUAL_STEP, Concern::Slow, reason.remedy(remedy))
    }

    fn volumes(&self, machine: &CapiMachine, waiting: &Condition) -> Reason {
        let node = machine.node().unwrap_or_default();
        let attached = self.attachments.iter().filter(|one| one.spec.node_name == node);
        let described = |one: &VolumeAttachment| {
            let volume = one.spec.source.persistent_volume_name.as_deref();
            let volume = volume.unwrap_or(one.name());
            match &one.status.detach_error {
                Some(error) => format!("{volume} ({})", error.message),
                None => volume.to_owned(),
            }
        };
        let attached: Vec<String> = attached.map(described).collect();
        let attached = match attached[..] {
            [] => String::new(),
            _ => format!(": {}", list::and_more(&attached, MAX_LISTED)),
        };
        let timeout = machine.spec.node_volume_detach_timeout.as_deref();
        let (limit, concern) = match timeout.filter(|text| parse::duration(text).is_ok()) {
            Some(limit) => (format!("for up to {limit}"), Concern::Slow),
            None => ("without a limit".to_owned(), Concern::Broken),
        };
        let what = format!("waits {limit} for the volumes of node {node} to be detached{attached}");
        let oc = hosted_oc(&self.cluster.name);
        let reason = self.about(machine, what).since(waiting.since());
        let reason = reason.look(format!("{oc} get volumeattachments")).remedy(
            "stop the pods that still use them, such as a DaemonSet's, or repair the storage driver",
        );
        self.after(USUAL_STEP, concern, reason)
    }

    /// Why a machine has no node.
    pub(crate) fn starting(&self, machine: &CapiMachine) -> Reason {
        let since = machine.metadata.creation_timestamp.as_ref().map(timestamp);
        let about = |cause: &str| {
            let what = format!("has no node yet{cause}");
            self.about(machine, what).since(since)
        };
        let failure = machine.status.failure_message.as_ref();
        let stopped = self
            .paused(machine)
            .or_else(|| failure.map(|why| about(&format!(": {why}")).graded(Concern::Broken)))
            .or_else(|| self.host(machine).map(|reason| reason.since(since)));
        if let Some(reason) = stopped {
            return reason;
        }
        let waiting = unmet(machine, "BootstrapReady").or(unmet(machine, "InfrastructureReady"));
        let reason = match waiting {
            Some(why) if why.reason.contains("Fail") => {
                let reason = about(&format!(": {}", why.explanation()));
                return self.after(USUAL_APPROVAL, Concern::Broken, reason);
            }
            Some(why) => about(&format!(": {}", why.explanation())),
            None => about(""),
        };
        let usual = NodePoolSummary::of(&self.pool).machine_time().p90_seconds;
        let reason = match machine.status.phase.as_str() {
            "Failed" => reason.graded(Concern::Broken),
            _ => self.after(Duration::from_secs(usual), Concern::Slow, reason),
        };
        self.or_unsigned(self.or_unignited(machine, reason))
    }

    /// On Agent: no host can be claimed, or the claimed one reports a problem.
    fn host(&self, machine: &CapiMachine) -> Option<Reason> {
        let agents = self.agents.as_ref()?;
        let own = Some(machine.spec.infrastructure_ref.name.as_str());
        let Some(agent) = agents.iter().find(|agent| agent.machine() == own) else {
            let selector = &self.pool.spec.platform.agent.agent_label_selector;
            let what = format!("has no host: no free agent matches {}", selector_text(selector));
            let reason = self.about(machine, what).graded(Concern::Broken);
            let remedy = "boot a host into the discovery image, then approve its agent";
            return (free_agents(agents, selector) == 0).then(|| reason.remedy(remedy));
        };
        let problem = agent.conditions().iter().find(|one| {
            let is_lasting = one.since().is_none_or(|at| self.now.since(at) >= USUAL_STEP);
            let is_needed = ["SpecSynced", "Connected", "Validated"].contains(&one.kind.as_str());
            one.status == Status::False
                && (one.reason == "InstallationFailed" || is_needed && is_lasting)
        })?;
        let name = agent.name();
        let what = format!("waits for agent {name}, which has {}", condition_text(problem));
        let oc = self.cluster.oc_in(agent.namespace_name());
        let reason = self.about(machine, what).graded(Concern::Broken);
        Some(reason.look(format!("{oc} describe agent {name}")))
    }

    /// The pool only reports whether any of its machines has fetched the current ignition.
    fn or_unignited(&self, machine: &CapiMachine, reason: Reason) -> Reason {
        let running = machine.holds("InfrastructureReady").and_then(Condition::since);
        if self.pool.says("ReachedIgnitionEndpoint") != Status::False
            || running.is_none_or(|since| self.now.since(since) < USUAL_STEP)
        {
            return reason;
        }
        let what = "runs, but has not fetched its ignition (ReachedIgnitionEndpoint=False)";
        let reason = self.about(machine, what).since(running);
        reason.graded(Concern::Slow).remedy(
            "check that it reaches the HostedCluster's status.ignitionEndpoint: DNS, proxy, firewall",
        )
    }

    /// Adds the signing requests that have been pending since a node was first missed.
    pub(crate) fn or_unsigned(&self, reason: Reason) -> Reason {
        let is_overdue = |request: &&SigningRequest| {
            let created = request.metadata.creation_timestamp.as_ref().map(timestamp);
            request.conditions().is_empty()
                && request.spec.signer_name.contains("kubelet")
                && created >= reason.since
                && created.is_some_and(|created| self.now.since(created) >= USUAL_APPROVAL)
        };
        let overdue = self.requests.iter().filter(is_overdue);
        let names: Vec<&str> = overdue.map(SigningRequest::name).collect();
        if names.is_empty() {
            return reason;
        }
        let what = format!(
            "{}; signing requests are not approved: {}",
            reason.what,
            list::and_more(&names, MAX_LISTED)
        );
        Reason { what, ..reason }
            .graded(Concern::Broken)
            .look(format!("{} get csr", hosted_oc(&self.cluster.name)))
            .remedy(format!(
                "see why with {} logs deployment/machine-approver; approve only this node's own",
                self.cluster.oc()
            ))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use windlass_common::testing::{ago, now, view};

    use super::*;
    use crate::testing::{condition, shop};

    fn machine(conditions: &[Value]) -> CapiMachine {
        let hooks = json!({
            "pre-drain.delete.hook.machine.cluster.x-k8s.io/move": "storage",
            "pre-terminate.delete.hook.machine.cluster.x-k8s.io/wipe": "",
        });
        view(json!({
            "metadata": {"name": "m1", "creationTimestamp": ago(10), "annotations": hooks},
            "spec": {"infrastructureRef": {"name": "m1"}},
            "status": {"nodeRef": {"name": "n1"}, "conditions": conditions},
        }))
    }

    fn causes() -> MachineCauses {
        let pool = view(json!({"spec": {"platform": {"type": "AWS"}}}));
        MachineCauses::new(&shop(), &pool, now())
    }

    /// Without its time.
    fn text(reason: Reason) -> String {
        reason.since(None).to_string().replace("machine m1 ", "")
    }

    #[test]
    fn a_deletion_is_explained_by_the_last_step_that_has_started() {
        let mut causes = causes();
        causes.attachments = view(json!([
            {"spec": {"nodeName": "n1", "source": {"persistentVolumeName": "pv-1"}},
             "status": {"detachError": {"message": "busy"}}},
            {"spec": {"nodeName": "n2", "source": {"persistentVolumeName": "pv-2"}}},
        ]));
        let waits = |kind: &str, minutes| condition(kind, "False", "Waiting", minutes);
        let done = |kind: &str, minutes| condition(kind, "True", "", minutes);
        let drain = || waits("DrainingSucceeded", 30);
        let volumes = |minutes| waits("VolumeDetachSucceeded", minutes);
        let last_hook = "PreTerminateDeleteHookSucceeded";
        let protected = condition("InfrastructureReady", "False", "DeletingFailed", 11);
        let detach = "waits without a limit for the volumes of node n1 to be detached: pv-1 (busy)";
        let table: [(&[Value], &str); 7] = [
            (&[drain()], ""),
            (
                &[waits("PreDrainDeleteHookSucceeded", 5)],
                "slow: waits for the pre-drain hook move storage",
            ),
            (&[drain(), volumes(1)], detach),
            (&[drain(), volumes(5)], &format!("!! {detach}")),
            (&[volumes(9), waits(last_hook, 1)], "waits for the pre-terminate hook wipe"),
            (&[done("DrainingSucceeded", 1)], "is being deleted"),
            (
                &[drain(), volumes(20), done(last_hook, 11), protected],
                "slow: is being deleted: DeletingFailed",
            ),
        ];
        for (conditions, expected) in table {
            let reason = causes.besides_drain(&machine(conditions), None);
            assert_eq!(reason.map_or_default(text), expected);
        }
        for (timeout, start) in
            [("10m0s", "slow: waits for up to 10m0s"), ("0s", "!! waits without")]
        {
            let mut limited = machine(&[volumes(5)]);
            limited.spec.node_volume_detach_timeout = Some(timeout.to_owned());
            let message = text(causes.besides_drain(&limited, None).unwrap());
            assert!(message.starts_with(start), "{message}");
        }
    }

    fn request(minutes: u64, conditions: &Value) -> SigningRequest {
        let metadata = json!({"name": format!("csr-{minutes}"), "creationTimestamp": ago(minutes)});
        let spec = json!({"signerName": "kubernetes.io/kube-apiserver-client-kubelet"});
        view(json!({"metadata": metadata, "spec": spec, "status": {"conditions": conditions}}))
    }

    fn claimed(condition: &Value) -> Vec<HostAgent> {
        let metadata = json!({"name": "a1", "labels": {"agentMachineRef": "m1"}});
        view(json!([{"metadata": metadata, "status": {"conditions": [condition]}}]))
    }

    type Scene = fn(&mut MachineCauses, &mut CapiMachine);

    #[test]
    fn a_machine_without_a_node_is_explained_by_its_neighbours() {
        let table: [(Scene, &str); 9] = [
            (|_, _| {}, "has no node yet"),
            (
                |_, it| it.status.failure_message = Some("terminated".to_owned()),
                "!! has no node yet: terminated",
            ),
            (
                |_, it| {
                    *it =
                        machine(&[condition("InfrastructureReady", "False", "ProvisionFailed", 9)]);
                },
                "!! has no node yet: ProvisionFailed",
            ),
            (
                |_, it| it.metadata.annotations = view(json!({CAPI_PAUSED: ""})),
                "!! is paused by an annotation",
            ),
            (
                |all, _| all.agents = Some(Vec::new()),
                "!! has no host: no free agent matches the empty selector",
            ),
            (
                |all, _| all.agents = Some(claimed(&condition("Connected", "False", "Gone", 5))),
                "!! waits for agent a1, which has Connected=False: Gone",
            ),
            (
                |all, _| {
                    all.agents = Some(claimed(&condition("Installed", "False", "InProgress", 9)));
                },
                "has no node yet",
            ),
            (
                |all, _| {
                    let reached = condition("ReachedIgnitionEndpoint", "False", "", 10);
                    all.pool.status.conditions = vec![view(reached)];
                },
                "slow: runs, but has not fetched its ignition (ReachedIgnitionEndpoint=False)",
            ),
            (
                |all, _| {
                    all.requests = [60, 3, 1].map(|age| request(age, &Value::Null)).into();
                    all.requests.push(request(4, &json!([{"type": "Approved"}])));
                },
                "!! has no node yet; signing requests are not approved: csr-3",
            ),
        ];
        for (set, expected) in table {
            let mut causes = causes();
            let mut machine = machine(&[condition("InfrastructureReady", "True", "", 6)]);
            set(&mut causes, &mut machine);
            assert_eq!(text(causes.starting(&machine)), expected);
        }
    }
}
