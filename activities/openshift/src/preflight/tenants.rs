//! The hosted clusters on a management cluster: its update is a maintenance of each of them.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_cluster::views::hosted::HostedCluster;
use windlass_cluster::views::{Conditions as _, HistoryState, Pod, Status, View as _};
use windlass_common::check::FindingKey;
use windlass_common::release::{ENGINES, EngineRelease, Minor};
use windlass_common::text::duration::span;
use windlass_common::text::plural::count;
use windlass_engine::Timestamp;

use super::{CheckFindings, CheckOutcome, Facts, Preflight};
use crate::tenants::{CONTROL_PLANE_POD, etcd_pods, etcd_shortage};

/// An older update has stalled. That of a hosted cluster without nodes never completes.
const LONGEST_UPDATE: Duration = Duration::from_hours(6);

/// A login that may not list hosted clusters gets 403 on every cluster, so the pods decide.
pub(super) fn is_management_cluster(facts: &Facts) -> bool {
    !facts.all::<HostedCluster>().is_empty() || has_control_plane_pods(facts)
}

pub(super) fn has_control_plane_pods(facts: &Facts) -> bool {
    let mut pods = facts.pods.iter();
    pods.any(|pod| pod.has_label(CONTROL_PLANE_POD))
}

/// Drains neither hang on a hosted control plane nor cost its etcd the quorum (F94, F95).
pub(super) fn hosted_clusters(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    for hosted in facts.all::<HostedCluster>() {
        let name = hosted.hosted_name();
        let of_it = |what: String| format!("hosted cluster {name} {what}");
        let members = etcd_pods(hosted, &facts.pods);
        let mut update = updating(hosted, facts.now);
        let stalled = update.take_if(|(_, age)| *age >= LONGEST_UPDATE);
        let namespace = name.control_plane_namespace();
        let pods = facts.pods.iter();
        let pods: Vec<&Pod> = pods.filter(|pod| pod.namespace_name() == namespace).collect();
        for (symptom, what, placed) in [
            ("single-replica", single_replica(hosted, facts), Some(&pods)),
            ("etcd-short", etcd_shortage(hosted, &facts.pods), None),
            ("on-one-node", shared_node(&members), Some(&members)),
            ("updating", update.map(|(what, _)| what), None),
        ] {
            if let Some(what) = what {
                let key =
                    FindingKey::new("hosted-clusters", format!("hosted cluster {name}"), symptom);
                found.block_on([key], of_it(what));
                if let Some(pods) = placed {
                    found.only_under(pods);
                }
            }
        }
        found.warn(stalled.map(|(what, _)| of_it(what)));
        found.warn(shared_wave(&members, facts).map(of_it));
        found.warn(unmovable(hosted).map(of_it));
    }
    check_engine(&mut found, facts, plan.last_hop());
    found.fine(format!(
        "{}; each etcd has its members on different nodes",
        count(facts.all::<HostedCluster>().len(), "hosted cluster")
    ));
    found.conclude(
        "see \"Updating the management cluster\" in docs/workflows/hosted.md; `windlass start \
         hosted-etcd-replace` repairs a member",
    )
}

fn single_replica(hosted: &HostedCluster, facts: &Facts) -> Option<String> {
    let namespace = hosted.hosted_name().control_plane_namespace();
    let runs = |pod: &Pod| pod.namespace_name() == namespace && pod.runs();
    (hosted.is_single_replica() && facts.are_drained() && facts.pods.iter().any(runs)).then(|| {
        format!(
            "is SingleReplica: a drain of its pods in {namespace} is an outage of its API, and its \
             PDBs may block the drain until those pods are deleted"
        )
    })
}

fn shared_node(members: &[&Pod]) -> Option<String> {
    let mut by_node: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for pod in members {
        if let Some(node) = &pod.spec.node_name {
            by_node.entry(node).or_default().push(pod.name());
        }
    }
    let (node, pods) = by_node.into_iter().find(|(_, pods)| pods.len() > 1)?;
    Some(format!("has {} on node {node}: its quorum depends on that node", pods.join(" and ")))
}

/// A pool that drains several nodes at once, two of which hold members.
fn shared_wave(members: &[&Pod], facts: &Facts) -> Option<String> {
    facts.pools.iter().find_map(|pool| {
        let nodes = facts.members(pool);
        let at_once = pool.at_once(nodes.len());
        let holds_member = |name: &str| {
            let is_there = |pod: &&Pod| pod.spec.node_name.as_deref() == Some(name);
            members.iter().any(is_there)
        };
        let holders = nodes.iter().filter(|node| holds_member(node.name())).count();
        (at_once > 1 && holders > 1).then(|| {
            format!(
                "has etcd members on {holders} nodes of pool {}, which drains {at_once} at a \
                 time: only their PDB keeps the quorum",
                pool.name()
            )
        })
    })
}

/// An unfinished update, and its age.
fn updating(hosted: &HostedCluster, now: Timestamp) -> Option<(String, Duration)> {
    let head = hosted.status.version.history.first()?;
    let age = now.since(head.started_time?.into());
    let what = format!("is being updated to {}, for {}", head.version, span(age.as_secs()));
    (head.state == HistoryState::Partial).then_some((what, age))
}

fn unmovable(hosted: &HostedCluster) -> Option<String> {
    let movable = hosted.condition("KubeVirtNodesLiveMigratable")?;
    (movable.status == Status::False).then(|| {
        format!(
            "has nodes that are stopped by a drain, because their virtual machines can't migrate: \
             {}",
            movable.explanation()
        )
    })
}

fn check_engine(found: &mut CheckFindings, facts: &Facts, target: Minor) {
    let installed = facts.installed.all().iter();
    let mut versions = installed.filter_map(|one| one.name().strip_prefix("multicluster-engine.v"));
    let Some(version) = versions.next() else {
        return;
    };
    let is_it = |row: &&EngineRelease| version.starts_with(&format!("{}.", row.engine));
    let row = ENGINES.iter().find(is_it);
    match row.and_then(|row| row.newest_management) {
        Some(newest) => found.warn((target > newest).then(|| {
            format!("multicluster engine {version} supports management clusters up to {newest}")
        })),
        None if row.is_some_and(|row| row.openshift == target) => {}
        None => found.unknown(
            format!("whether multicluster engine {version} supports {target} is not known"),
            "see Red Hat's support matrix for hosted control planes",
        ),
    }
}
