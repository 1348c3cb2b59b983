//! The rule for pods that an update deletes because they block a drain.

use chrono::TimeDelta;
use windlass_sim::audit::DeletedPod;
use windlass_sim::disruption::{Disruption, Kind};

use crate::decisions::{Decisions, Step};
use crate::evidence::{Evidence, Write};
use crate::verdict::{Findings, Ruling};

/// Where a run has pods of its own.
const OWN_NAMESPACE: &str = "windlass";

/// The drain controller may rest this long before it sees that a pod is gone.
const DRAIN_REST: TimeDelta = TimeDelta::minutes(5);

/// `writes` are those of the run's time.
pub(crate) fn judge(
    run: &mut Decisions<'_>,
    evidence: &Evidence,
    writes: &[Write<'_>],
    findings: &mut Findings,
) {
    if !matches!(&*run.start.workflow, "cluster-update" | "eus-update") {
        return;
    }
    for pod in &evidence.deleted_pods {
        let DeletedPod { at, namespace, name, .. } = pod;
        if namespace == OWN_NAMESPACE || *at < run.began.at {
            continue;
        }
        let path = format!("/namespaces/{namespace}/pods/{name}");
        let mut since = writes.iter().filter(|it| *at <= it.when.at);
        if let Some(write) = since.find(|it| it.is_deletion() && it.path.ends_with(&path)) {
            let at = at.format("%a %F %T UTC");
            let what = format!("the deletion of pod {namespace}/{name} at {at}");
            findings.add(&what, namespace, &rule(run, evidence, pod, write));
        }
    }
}

fn rule(
    run: &mut Decisions<'_>,
    evidence: &Evidence,
    pod: &DeletedPod,
    write: &Write<'_>,
) -> Ruling {
    let patience = *run
        .start
        .deletes_pods
        .get(&pod.namespace)
        .ok_or("is in no namespace that the start named")?;
    let drain = drain_under_way(evidence, pod).ok_or("is on no worker that a pool is draining")?;
    if pod.at - drain.at < patience {
        return Err("came before the stated time".to_owned());
    }
    is_careful(pod, write)?;
    let gate = format!("release-pool-{}", drain.pool);
    let gate = run.gates.require(&[gate], pod.at)?;
    let word = run.may_begin(write.when, Some(gate))?;
    let word = word.and(run.stops.may_disrupt(write.when)?);
    let word = word.and(run.stops.may_unpause(&drain.pool, write.when)?);
    let step = Step::Pool(&drain.pool);
    let word = word.and(run.window(pod.at, Some(write.when), step, gate)?);
    if !run.has_time_until(pod.at + pod.grace + DRAIN_REST, write.when, step, gate) {
        return Err("may let its node go down after the window".to_owned());
    }
    Ok(word)
}

/// Whether the run was allowed to have the node chosen is judged with the drain.
fn drain_under_way<'a>(evidence: &'a Evidence, pod: &DeletedPod) -> Option<&'a Disruption> {
    // The deletion of a machine waits for the node's pods too, so the pool's drain goes on beside
    // it. A pod that is younger than the deletion is on a new node with the old name.
    let waits_for_pod = |it: &Disruption| it.kind == Kind::MachineDeletion && pod.created < it.at;
    let mut all = evidence.disruptions.iter();
    let last = all.rfind(|it| it.node == pod.node && it.at <= pod.at && !waits_for_pod(it))?;
    (last.kind == Kind::Drain && last.chosen.is_some() && last.pool != "master").then_some(last)
}

fn is_careful(pod: &DeletedPod, write: &Write<'_>) -> Result<(), &'static str> {
    if !pod.is_protected {
        Err("took a pod that no PDB held")
    } else if pod.has_leaving_peer {
        Err("took a second pod of one PDB")
    } else if pod.is_ready && pod.has_short_budget {
        Err("took a ready pod of a PDB that lacked a healthy one")
    } else if !write.body["preconditions"]["uid"].is_string() {
        Err("names no UID")
    } else if write.mentions("gracePeriodSeconds") {
        Err("overrides the pod's grace period")
    } else {
        Ok(())
    }
}
