//! Runs checks of the updates for other workflows that meet the same hazards.

use windlass_cluster::Cluster;
use windlass_cluster::views::Node;
use windlass_engine::{ActivityContext, ActivityError};

use super::{
    CHECKS, Check, CheckVerdict, Facts, HOSTED_CHECK, OptionalRead, Preflight, quorum, tenants,
    webhooks,
};
use crate::rbac::{OPERATOR_GROUP, Permission, on, within};
use crate::update::release::Minor;

/// For any cluster whose nodes are drained.
const OF_WORKLOADS: [&str; 4] = ["signing-requests", "storage", "single-replicas", "webhooks"];

/// For nodes that the machine-config operator drains and reboots.
const OF_REBOOTS: [&str; 10] = [
    "budgets",
    "capacity",
    "clock",
    "etcd",
    "evictable",
    "health-checks",
    "hosted-clusters",
    "out-of-band",
    "rendered-configs",
    "version",
];

/// For a hosted cluster that gets a new release.
const OF_RELEASES: [&str; 3] = ["installed-operators", "kernel-modules", "removed-apis"];

/// The checks with these ids, for an update through `hops`, or none.
fn selected(ids: &[&str], facts: &Facts, hops: &[Minor]) -> Vec<Check> {
    let here = facts.minor().unwrap_or(Minor::new(4, 0));
    let mut plan = Preflight::new(hops.last().copied().unwrap_or(here), 0);
    plan.hops = if hops.is_empty() {
        vec![here]
    } else {
        hops.to_vec()
    };
    let hosted = tenants::is_management_cluster(facts).then_some(&HOSTED_CHECK);
    let all = CHECKS.iter().chain(hosted);
    all.map(|(number, check)| check(facts, &plan).numbered(number))
        .filter(|check| ids.contains(&check.id.as_str()))
        .map(|check| check.knowing(&facts.unread))
        .collect()
}

/// For a run that has every node drained and rebooted. Nothing blocks one that `is_repair`.
pub(crate) async fn before_reboots(
    cx: &ActivityContext<Cluster>,
    is_repair: bool,
) -> Result<Vec<Check>, ActivityError> {
    let facts = Box::pin(Facts::read_for_reboots(cx)).await?;
    let mut checks = selected(&[&OF_WORKLOADS[..], &OF_REBOOTS].concat(), &facts, &[]);
    for check in checks.iter_mut().filter(|_| is_repair) {
        check.verdict = check.verdict.min(CheckVerdict::Warn);
    }
    Ok(checks)
}

pub(crate) const READ_ETCD: [Permission; 2] = [
    on("get", OPERATOR_GROUP, "etcds").named("cluster"),
    within("openshift-etcd", "get", "", "configmaps").named("etcd-endpoints"),
];

/// Why etcd can't lose a member now. Unlike the check, it fails if it can't tell.
pub(crate) async fn etcd_troubles(
    cluster: &Cluster,
    nodes: Vec<Node>,
) -> Result<Vec<String>, ActivityError> {
    let endpoints = cluster.must_get(Some("openshift-etcd"), "etcd-endpoints");
    let facts = Facts {
        nodes,
        etcd_endpoints: OptionalRead::Seen(endpoints.await?),
        etcd: OptionalRead::Seen(cluster.must_get(None, "cluster").await?),
        ..Facts::default()
    };
    let mut check = quorum::etcd(&facts, &Preflight::new(Minor::new(4, 0), 0));
    (check.evidence).retain(|_| check.verdict == CheckVerdict::Block);
    Ok(check.evidence)
}

/// For a run that drains hosted nodes, or takes a hosted control plane through `hops`.
pub(crate) async fn in_hosted_cluster(
    cx: &ActivityContext<Cluster>,
    api: &Cluster,
    hops: &[Minor],
    drains: bool,
) -> Result<Vec<Check>, ActivityError> {
    let facts = Box::pin(Facts::read_hosted(cx, api)).await?;
    let mut ids = Vec::new();
    ids.extend(OF_WORKLOADS.iter().filter(|_| drains));
    ids.extend(OF_RELEASES.iter().filter(|_| !hops.is_empty()));
    let mut checks = selected(&ids, &facts, hops);
    for line in checks.iter_mut().flat_map(|check| &mut check.evidence) {
        line.insert_str(0, "in the hosted cluster, ");
    }
    Ok(checks)
}

/// For a run that has the pods of one namespace made again.
pub(crate) async fn before_new_pods(
    cx: &ActivityContext<Cluster>,
    cluster: &Cluster,
    namespace: &str,
) -> Result<Check, ActivityError> {
    let facts = Box::pin(Facts::read_admission(cx, cluster, namespace)).await?;
    Ok(webhooks::pod_creation(&facts, namespace).numbered("P31"))
}

/// For any run: it may have windows.
pub(crate) fn clock(cluster: &Cluster) -> Vec<Check> {
    let facts = Facts {
        clock_skew: cluster.clock_skew(),
        ..Facts::default()
    };
    selected(&["clock"], &facts, &[])
}
