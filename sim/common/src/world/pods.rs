//! Assembles the workloads and pods of a generated cluster.

use super::config::namespace;
use super::shape::ARBITER;
use super::workloads::{
    STATIC_PODS, daemon_pod, daemon_set, daemons, deployment_drafts, nodes_by_role, role_runs_on,
    static_pod, workloads,
};
use super::{BuildContext, ObjectDraft, drain_blockers, guards};

pub(super) fn drafts(plan: &mut BuildContext<'_>) -> Vec<ObjectDraft> {
    let nodes = nodes_by_role(plan);
    let compact = plan.shape.workers() == 0;
    let mut all = vec![];
    for (ns, name) in daemons(plan.shape.network) {
        all.push(daemon_set(ns, name, nodes.iter().map(|(_, n)| n.len()).sum()));
        for node in nodes.iter().flat_map(|(_, nodes)| nodes) {
            let pod = daemon_pod(plan, ns, name, node);
            all.push(pod);
        }
    }
    let masters: Vec<String> =
        nodes.iter().filter(|(role, _)| role == "master").flat_map(|(_, n)| n).cloned().collect();
    all.extend(
        masters
            .iter()
            .flat_map(|node| STATIC_PODS.map(|(ns, name)| static_pod(plan, ns, name, node))),
    );
    all.extend(guards::drafts(plan, &masters));
    // An arbiter runs only etcd.
    let has_arbiter = plan.shape.has_arbiter();
    let arbiters =
        nodes.iter().filter(|(role, _)| has_arbiter && role == ARBITER).flat_map(|(_, n)| n);
    all.extend(arbiters.map(|node| static_pod(plan, STATIC_PODS[0].0, STATIC_PODS[0].1, node)));
    for workload in workloads(plan) {
        if !workload.namespace.starts_with("openshift-") {
            all.push(namespace(&workload.namespace));
        }
        let candidates: Vec<&String> = nodes
            .iter()
            .filter(|(role, _)| role_runs_on(&workload.role, role, compact))
            .flat_map(|(_, n)| n)
            .collect();
        all.extend(deployment_drafts(plan, &workload, &candidates));
    }
    let homes: Vec<&String> = nodes
        .iter()
        .filter(|(role, _)| role_runs_on("worker", role, compact))
        .flat_map(|(_, n)| n)
        .collect();
    all.extend(drain_blockers::drafts(plan, &homes));
    // Several applications share a namespace.
    let mut seen = std::collections::BTreeSet::new();
    all.retain(|d| {
        d.resource != crate::store::resources::NAMESPACES
            || seen.insert(super::json::name(&d.object).to_owned())
    });
    all
}
