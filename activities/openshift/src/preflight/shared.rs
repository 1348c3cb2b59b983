//! Runs checks of the updates for other workflows that meet the same hazards.

use std::collections::BTreeSet;

use windlass_cluster::Cluster;
use windlass_cluster::views::{Condition, EtcdOperator, Node, View};
use windlass_common::rbac::{OPERATOR_GROUP, Permission, on, within};
use windlass_common::release::Minor;
use windlass_engine::{ActivityContext, ActivityError};

use super::row::listings;
use super::steps::{StepScope, recheck_rows};
use super::{
    Check, CheckRow, CheckScope, CheckVerdict, Facts, OptionalRead, PlanFindings, Preflight,
    headroom, quorum, table, webhooks,
};
use crate::max_unavailable::{PoolSizes, resize};
use crate::recheck::RecheckFindings;

/// The checks that [`before_reboots`] runs.
pub const BEFORE_REBOOTS: &[CheckScope] = &[CheckScope::Drains, CheckScope::Reboots];

/// The checks that [`in_hosted_cluster`] may run.
pub const IN_HOSTED_CLUSTER: &[CheckScope] = &[CheckScope::Drains, CheckScope::Releases];

/// Runs these checks for an update through `hops`, or for a run that keeps the release.
fn run_checks<'a>(
    rows: impl IntoIterator<Item = &'a CheckRow>,
    facts: &Facts,
    hops: &[Minor],
) -> Vec<Check> {
    let plan = plan_through(facts, hops);
    rows.into_iter().filter_map(|row| row.run(facts, &plan)).collect()
}

fn plan_through(facts: &Facts, hops: &[Minor]) -> Preflight {
    let here = facts.minor().unwrap_or(Minor::new(4, 0));
    let mut plan = Preflight::new(hops.last().copied().unwrap_or(here), 0);
    plan.hops = if hops.is_empty() { vec![here] } else { hops.to_vec() };
    plan
}

/// For a run that has every node drained and rebooted, and gives the pools these `sizes` first.
/// Nothing blocks one that `is_repair`. The findings have the checks and the headroom.
pub async fn before_reboots(
    cx: &ActivityContext<Cluster>,
    sizes: &PoolSizes,
    is_repair: bool,
) -> Result<PlanFindings, ActivityError> {
    let lists = listings(table::of_scopes(BEFORE_REBOOTS), false);
    let mut facts = Box::pin(Facts::read_for_reboots(cx, lists, false)).await?;
    resize(sizes, &mut facts.pools);
    let mut checks = run_checks(table::of_scopes(BEFORE_REBOOTS), &facts, &[]);
    if is_repair {
        for check in &mut checks {
            check.verdict = check.verdict.min(CheckVerdict::Warn);
        }
    }
    Ok(PlanFindings { headroom: headroom::of_pools(&facts), ..PlanFindings::of(checks) })
}

/// The same in an open run, for a step that `drains` all nodes or none.
pub async fn recheck_reboots(
    cx: &ActivityContext<Cluster>,
    sizes: &PoolSizes,
    step: &str,
    drains: bool,
) -> Result<RecheckFindings, ActivityError> {
    let mut facts = read_for_recheck(cx).await?;
    resize(sizes, &mut facts.pools);
    let nodes = facts.nodes.iter().filter(|_| drains);
    let steps = vec![(step, nodes.map(View::name).collect())];
    Ok(judge_drains(&facts, steps))
}

/// Like [`recheck_reboots`], for steps that each drain some nodes.
pub async fn recheck_drains(
    cx: &ActivityContext<Cluster>,
    steps: Vec<(&str, BTreeSet<&str>)>,
) -> Result<RecheckFindings, ActivityError> {
    Ok(judge_drains(&read_for_recheck(cx).await?, steps))
}

async fn read_for_recheck(cx: &ActivityContext<Cluster>) -> Result<Facts, ActivityError> {
    let lists = listings(table::of_scopes(BEFORE_REBOOTS), true);
    Box::pin(Facts::read_for_reboots(cx, lists, true)).await
}

pub(super) fn judge_drains(facts: &Facts, steps: Vec<(&str, BTreeSet<&str>)>) -> RecheckFindings {
    let steps: Vec<StepScope<'_>> = steps
        .into_iter()
        .map(|(name, drained)| StepScope { name, is_hop: false, drained })
        .collect();
    let mut found = RecheckFindings::default();
    let rows = table::of_scopes(BEFORE_REBOOTS);
    recheck_rows(&mut found, rows, facts, &plan_through(facts, &[]), &steps);
    found
}

pub const READ_ETCD: [Permission; 2] = [
    on("get", OPERATOR_GROUP, "etcds").named("cluster"),
    within("openshift-etcd", "get", "", "configmaps").named("etcd-endpoints"),
];

/// Why etcd can't lose a member now. Unlike the check, it fails if it can't tell. It leaves out
/// each condition of etcd's operator that `is_expected`.
pub async fn etcd_troubles(
    cluster: &Cluster,
    nodes: Vec<Node>,
    is_expected: impl Fn(&Condition) -> bool,
) -> Result<Vec<String>, ActivityError> {
    let endpoints = cluster.must_get(Some("openshift-etcd"), "etcd-endpoints").await?;
    let operator: EtcdOperator = cluster.must_get(None, "cluster").await?;
    let expected: Vec<String> = operator
        .status
        .conditions
        .iter()
        .filter(|condition| is_expected(condition))
        .map(quorum::describe_etcd_condition)
        .collect();
    let facts = Facts {
        nodes,
        etcd_endpoints: OptionalRead::Seen(endpoints),
        etcd: OptionalRead::Seen(operator),
        ..Facts::default()
    };
    let mut outcome = quorum::etcd(&facts, &Preflight::new(Minor::new(4, 0), 0));
    if outcome.verdict != CheckVerdict::Block {
        return Ok(Vec::new());
    }
    outcome.evidence.retain(|line| !expected.contains(line));
    Ok(outcome.evidence)
}

/// For a run that drains hosted nodes, or takes a hosted control plane through `hops`.
pub async fn in_hosted_cluster(
    cx: &ActivityContext<Cluster>,
    api: &Cluster,
    hops: &[Minor],
    drains: bool,
) -> Result<Vec<Check>, ActivityError> {
    let lists = listings(table::of_scopes(IN_HOSTED_CLUSTER), false);
    let facts = Box::pin(Facts::read_hosted(cx, api, lists)).await?;
    let mut scopes = Vec::new();
    if drains {
        scopes.push(CheckScope::Drains);
    }
    if !hops.is_empty() {
        scopes.push(CheckScope::Releases);
    }
    let mut checks = run_checks(table::of_scopes(&scopes), &facts, hops);
    for line in checks.iter_mut().flat_map(|check| &mut check.evidence) {
        line.insert_str(0, "in the hosted cluster, ");
    }
    Ok(checks)
}

/// For a run that has the pods of one namespace made again.
pub async fn before_new_pods(
    cx: &ActivityContext<Cluster>,
    cluster: &Cluster,
    namespace: &str,
) -> Result<Check, ActivityError> {
    let facts = Box::pin(Facts::read_admission(cx, cluster, namespace)).await?;
    let row = table::WEBHOOKS.titled("no webhook keeps pods from being created");
    Ok(row.with_outcome(webhooks::pod_creation(&facts, namespace)))
}

/// For any run: it may have windows.
pub fn clock(cluster: &Cluster) -> Vec<Check> {
    let facts = Facts { clock_skew: cluster.clock_skew(), ..Facts::default() };
    run_checks(&[table::CLOCK], &facts, &[])
}
