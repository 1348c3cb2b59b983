//! Checks a pool for drain blockers just before requesting approval to reboot its nodes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::hosted::BatchJob;
use windlass_cluster::views::{Budget, MachineConfigPool, Node, Pod, View as _};
use windlass_cluster::{Cluster, LastList, PoolName, Query, membership};
use windlass_engine::{ActivityContext, ActivityError, Observer, Timestamp};

use super::{Allowance, BudgetIndex, PodDeletion, doomed_jobs, full_name, is_running_job};
use crate::card::{ActivityOptions, ClusterActivity, Planning, card, lists_all_pods};
use crate::check::{AcceptedFindings, FindingKey};
use crate::condition::never_chosen;
use crate::rbac::{LIST_POOLS, Permission, on};
use crate::text::list::and_more;

/// Finds what stands against draining a pool's nodes: PDBs that would block, and someone's pause.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckDrains {
    pub pool: PoolName,
    /// Pods that the run may delete block nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion: Option<PodDeletion>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct DrainsChecked {
    /// One line per PDB that needs manual intervention.
    pub blocked: Vec<String>,
    /// Their keys, followed by those that are only counted. Empty in records of 0.5 and earlier.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<FindingKey>,
    /// The pool's pause, if that is not windlass's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub foreign_pause: Option<PoolPause>,
    /// `None` if the nodes were not read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<RolloutSize>,
    /// Sentences about the nodes that will not start, and the Jobs that a drain would end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub caveats: Vec<String>,
}

/// A pool's nodes at the time of a check.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RolloutSize {
    pub target: String,
    pub nodes: u32,
    /// Those that have not been chosen for the target.
    pub waiting: u32,
}

/// A pause as recorded by the server.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolPause {
    /// The program that wrote it: `kubectl-patch`.
    pub by: String,
    /// The time of the pause, or later.
    pub since: Timestamp,
}

impl PoolPause {
    pub fn of(pool: &MachineConfigPool) -> Option<Self> {
        let (by, since) = pool.paused_by()?;
        let by = by.to_owned();
        Some(Self { by, since })
    }

    pub fn is_ours(&self) -> bool {
        self.by == windlass_cluster::FIELD_MANAGER
    }
}

impl CheckDrains {
    fn size(&self, pools: &[MachineConfigPool], nodes: &[Node]) -> Option<RolloutSize> {
        let pool = pools.iter().find(|it| it.name() == self.pool.as_str())?;
        let mut size =
            RolloutSize { target: pool.spec.configuration.name.clone(), nodes: 0, waiting: 0 };
        for node in nodes {
            if membership(node, pools.iter()).is_some_and(|it| it.name() == pool.name()) {
                size.nodes += 1;
                size.waiting += u32::from(node.desired_config() != size.target);
            }
        }
        Some(size)
    }

    /// The nodes that have yet to drain. If none has, the pool's next target is not rendered yet.
    fn nodes_to_drain<'a>(&self, pools: &[MachineConfigPool], nodes: &'a [Node]) -> Vec<&'a str> {
        let mut members = Vec::new();
        let mut behind = Vec::new();
        for node in nodes {
            let pool = membership(node, pools.iter());
            let Some(pool) = pool.filter(|it| it.name() == self.pool.as_str()) else {
                continue;
            };
            members.push(node.name());
            if node.current_config() != pool.spec.configuration.name {
                behind.push(node.name());
            }
        }
        if behind.is_empty() { members } else { behind }
    }

    /// The nodes among `drained` that the pool passes over, each with its cure.
    fn passed_over(
        &self,
        pools: &[MachineConfigPool],
        nodes: &[Node],
        drained: &[&str],
        now: Timestamp,
    ) -> Vec<String> {
        let pool = pools.iter().find(|it| it.name() == self.pool.as_str());
        let reasons = nodes
            .iter()
            .filter(|it| drained.contains(&it.name()))
            .filter_map(|node| never_chosen(node, pool?, now));
        let lines = reasons.take(MAX_LISTED).map(|it| {
            format!("But {} {}; {}.", it.subject, it.what, it.remedy.unwrap_or_default())
        });
        lines.collect()
    }

    fn foreign_pause(&self, pools: &[MachineConfigPool]) -> Option<PoolPause> {
        let pool = pools.iter().find(|it| it.name() == self.pool.as_str())?;
        PoolPause::of(pool).filter(|pause| !pause.is_ours())
    }
}

/// Journals hold a blocked drain only as a line. Its PDBs stand before these words.
const BEFORE_POD: &str = " (pod ";

/// The key of one PDB that allows no eviction, or of several that cover the same pods.
pub fn budget_key(names: &[String]) -> FindingKey {
    match names {
        [name] => FindingKey::new("budgets", format!("PDB {name}"), "no-eviction"),
        _ => FindingKey::new("budgets", format!("PDBs {}", names.join(" and ")), "overlap"),
    }
}

impl DrainsChecked {
    /// The PDBs that its lines name.
    pub fn listed_keys(&self) -> AcceptedFindings {
        self.keys.iter().take(MAX_LISTED).cloned().collect()
    }

    /// The lines about PDBs that are not `accepted`. A record without keys goes by what is `known`.
    pub fn news(&self, accepted: &AcceptedFindings, known: &str) -> Vec<String> {
        if self.keys.is_empty() {
            return self.beyond(known);
        }
        let keys = self.keys.iter().enumerate();
        let mut lines: Vec<String> = keys
            .filter(|(_, key)| !accepted.contains(key))
            .filter_map(|(index, _)| self.blocked.get(index.min(MAX_LISTED)).cloned())
            .collect();
        lines.dedup();
        lines
    }

    /// The lines about PDBs that `known` does not name. Another node or pod is no news.
    pub fn beyond(&self, known: &str) -> Vec<String> {
        let known: Vec<&str> = objects_in(known).collect();
        let is_new = |line: &&String| {
            let budgets = line.split(BEFORE_POD).next().unwrap_or(line);
            objects_in(budgets).any(|budget| !known.contains(&budget))
        };
        self.blocked.iter().filter(is_new).cloned().collect()
    }
}

/// The words of the form `namespace/name`.
fn objects_in(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c.is_whitespace() || ",:;()".contains(c)).filter(|word| word.contains('/'))
}

/// Maximum PDBs listed; the rest are counted.
const MAX_LISTED: usize = 5;

impl ClusterActivity for CheckDrains {
    card!("check-drains", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = DrainsChecked;

    fn summary(&self) -> String {
        format!("check whether the nodes of pool {} can drain", self.pool)
    }

    /// The preflight already checked the current PDBs.
    fn assumed(&self) -> Option<DrainsChecked> {
        Some(DrainsChecked::default())
    }

    fn permissions() -> Vec<Permission> {
        vec![
            LIST_POOLS,
            on("list", "", "nodes"),
            on("list", "", "pods"),
            on("list", "policy", "poddisruptionbudgets"),
            on("list", "batch", "jobs"),
        ]
    }

    fn limits(&self) -> ActivityOptions {
        lists_all_pods()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<DrainsChecked, ActivityError> {
        let pools: Vec<MachineConfigPool> = cx.world().list(&Query::default()).await?;
        let nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
        let pods = cx.world().list_pods_for_drains().await?;
        let budgets: Vec<Budget> = cx.world().list(&Query::default()).await?;
        let drained = self.nodes_to_drain(&pools, &nodes);
        let mut caveats = self.passed_over(&pools, &nodes, &drained, cx.world().time());
        caveats.extend(jobs_at_risk(cx.world(), &pods, &drained).await?);
        Ok(DrainsChecked {
            caveats,
            foreign_pause: self.foreign_pause(&pools),
            size: self.size(&pools, &nodes),
            ..blocked(&drained, &pods, &budgets, self.deletion.as_ref())
        })
    }
}

/// Names the Jobs that the drains of these nodes would end. An older role may not list Jobs.
async fn jobs_at_risk(
    cluster: &Cluster,
    pods: &[Pod],
    nodes: &[&str],
) -> Result<Option<String>, ActivityError> {
    let is_there = |pod: &&Pod| pod.spec.node_name.as_deref().is_some_and(|it| nodes.contains(&it));
    let running: Vec<&Pod> = pods.iter().filter(|it| is_running_job(it)).filter(is_there).collect();
    if running.is_empty() {
        return Ok(None);
    }
    let jobs: Vec<BatchJob> = match cluster.list(&Query::default()).await {
        Err(error) if error.is_forbidden() => {
            let unread =
                "Jobs run on its nodes; this login may not read whether they survive a drain.";
            return Ok(Some(unread.to_owned()));
        }
        listed => listed?,
    };
    let doomed = doomed_jobs(running, &jobs);
    Ok((!doomed.is_empty()).then(|| {
        let names = and_more(&doomed, MAX_LISTED);
        format!("These Jobs fail for good unless they end before their node drains: {names}.")
    }))
}

/// The same check once more, after the approval. A plan does not list it again.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindBlockedDrains(pub CheckDrains);

impl ClusterActivity for FindBlockedDrains {
    card!("find-blocked-drains", Observe, BetweenRounds);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = DrainsChecked;

    fn summary(&self) -> String {
        format!("{} now", self.0.summary())
    }

    fn assumed(&self) -> Option<DrainsChecked> {
        self.0.assumed()
    }

    fn permissions() -> Vec<Permission> {
        CheckDrains::permissions()
    }

    fn limits(&self) -> ActivityOptions {
        lists_all_pods()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<DrainsChecked, ActivityError> {
        let mut last = LastList::default();
        swap_budgets(&mut last);
        let budgets = cx.world().list_again(&mut last).await?;
        // This runs before each round, and a list of all pods can take minutes.
        let is_doubtful = may_any_be_blocked(&self.0, cx.world(), budgets).await?;
        swap_budgets(&mut last);
        if !is_doubtful {
            let pools: Vec<MachineConfigPool> = cx.world().list(&Query::default()).await?;
            return Ok(DrainsChecked {
                foreign_pause: self.0.foreign_pause(&pools),
                ..DrainsChecked::default()
            });
        }
        self.0.run(cx).await
    }
}

/// With more, one list of all pods is cheaper than a list for each.
const MAX_NAMESPACES: usize = 50;

/// Exchanges the PDBs that the run has listed last. Few change from one round to the next.
fn swap_budgets(with: &mut LastList<Budget>) {
    if let Some(observer) = Observer::current() {
        observer.with_memory(|last| std::mem::swap(last, with));
    }
}

/// Reads only the pods beside doubtful PDBs. Other pods can lift a block, but never cause one.
async fn may_any_be_blocked(
    check: &CheckDrains,
    cluster: &Cluster,
    budgets: &[Budget],
) -> Result<bool, ActivityError> {
    let namespaces = BudgetIndex::new(budgets, &[]).doubtful_namespaces();
    if namespaces.len() > MAX_NAMESPACES {
        return Ok(true);
    }
    let mut pods = Vec::new();
    for namespace in namespaces {
        let query = Query { namespace: Some(namespace.to_owned()), ..Query::default() };
        pods.extend(cluster.select_pods_for_drains(&query).await?);
    }
    let index = BudgetIndex::new(budgets, &pods);
    let is_held = |pod: &&Pod| index.hold(pod).is_some_and(|hold| hold.is_lasting());
    let held = pods.iter().filter(is_held);
    let hosts: Vec<&str> = held.filter_map(|pod| pod.spec.node_name.as_deref()).collect();
    if hosts.is_empty() {
        return Ok(false);
    }
    let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
    let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
    let drained = check.nodes_to_drain(&pools, &nodes);
    Ok(drained.iter().any(|node| hosts.contains(node)))
}

/// The PDBs that never allow an eviction from these nodes, each with one of its pods.
fn blocked(
    nodes: &[&str],
    pods: &[Pod],
    budgets: &[Budget],
    deletion: Option<&PodDeletion>,
) -> DrainsChecked {
    let all = BudgetIndex::new(budgets, pods);
    let mut found: BTreeMap<FindingKey, String> = BTreeMap::new();
    for pod in pods {
        let Some(node) = pod
            .spec
            .node_name
            .as_deref()
            .filter(|node| nodes.contains(node) && pod.must_be_evicted())
        else {
            continue;
        };
        let Some(hold) = all.hold(pod) else { continue };
        if deletion.is_some_and(|it| it.covers(pod, &hold.budgets)) {
            continue;
        }
        let names = hold.names().join(" and ");
        let why = match hold.allowance {
            Allowance::Allowed | Allowance::NotNow => continue,
            Allowance::Never => format!("PDB {names} never allows an eviction"),
            Allowance::Failed(_) | Allowance::Uncounted => {
                format!("PDB {names} can't count its pods and allows no eviction")
            }
            Allowance::Several => {
                format!("PDBs {names} cover the same pods, so every eviction fails")
            }
        };
        found.entry(budget_key(&hold.names())).or_insert_with(|| {
            let advice = all.advice_on(&hold).map(|advice| format!("; {advice}"));
            let advice = advice.unwrap_or_default();
            format!("node {node}: {why}{BEFORE_POD}{}){advice}", full_name(pod))
        });
    }
    let more = found.len().saturating_sub(MAX_LISTED);
    let more = (more > 0).then(|| format!("and {more} more: see `oc get pdb -A`"));
    DrainsChecked {
        keys: found.keys().cloned().collect(),
        blocked: found.into_values().take(MAX_LISTED).chain(more).collect(),
        ..DrainsChecked::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Catches: the short check before a round overlooks a kind of PDB that blocks for good.
    #[test]
    fn only_separate_pdbs_with_room_need_no_look_at_their_pods() {
        let budget = |namespace: &str, expected: i32, healthy: i32| -> Budget {
            serde_json::from_value(json!({
                "metadata": {"name": "pdb", "namespace": namespace},
                "spec": {"minAvailable": 1, "selector": {"matchLabels": {"size": expected.to_string()}}},
                "status": {
                    "disruptionsAllowed": (healthy - 1).max(0),
                    "currentHealthy": healthy,
                    "desiredHealthy": 1,
                    "expectedPods": expected,
                },
            }))
            .unwrap()
        };
        let budgets = [
            budget("allowed", 2, 2),
            budget("allowed", 3, 3),
            budget("never", 2, 2),
            budget("several", 3, 3),
            budget("not-now", 2, 1),
            budget("never", 1, 1),
            budget("several", 2, 2),
            budget("several", 2, 2),
            budget("uncounted", 0, 0),
        ];
        let doubtful = BudgetIndex::new(&budgets, &[]).doubtful_namespaces();
        assert_eq!(doubtful, ["never", "several", "uncounted"]);
    }

    /// Catches: the gate promises the reboot of a node that no pool chooses.
    #[test]
    fn a_node_that_the_pool_passes_over_is_named_with_its_cure() {
        use windlass_cluster::testing::fixtures::{healthy, node};
        let mut snapshot = healthy();
        node(&mut snapshot, "worker-0", |it| it.spec.unschedulable = true);
        let pools = [snapshot.pools["worker"].as_ref().clone()];
        let nodes: Vec<Node> = snapshot.nodes.values().map(|it| (**it).clone()).collect();
        let check = CheckDrains { pool: "worker".into(), deletion: None };
        let lines =
            |drained: &[&str]| check.passed_over(&pools, &nodes, drained, snapshot.now).concat();
        assert_eq!(lines(&["worker-1"]), "");
        let said = lines(&["worker-0", "worker-1"]);
        assert!(
            said.contains("it gets no update; find out why, then `oc adm uncordon worker-0`"),
            "{said}"
        );
    }

    /// Catches: reboots are approved although the first drain would never finish.
    #[test]
    fn budgets_that_never_allow_an_eviction_are_named() {
        let pod = |name: &str, node: &str| -> Pod {
            let owners =
                json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": "u"}]);
            serde_json::from_value(json!({
                "metadata": {
                    "name": name,
                    "namespace": "shop",
                    "labels": {"app": name},
                    "ownerReferences": owners,
                },
                "spec": {"nodeName": node},
                "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
            }))
            .unwrap()
        };
        let budget = |name: &str, app: &str, pods: i32| -> Budget {
            serde_json::from_value(json!({
                "metadata": {"name": name, "namespace": "shop"},
                "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": app}}},
                "status": {
                    "disruptionsAllowed": pods - 1,
                    "currentHealthy": pods,
                    "desiredHealthy": 1,
                    "expectedPods": pods,
                },
            }))
            .unwrap()
        };
        let pods = [pod("till", "worker-0"), pod("cart", "worker-1"), pod("mail", "infra-0")];
        let budgets =
            [budget("till", "till", 1), budget("cart", "cart", 2), budget("mail", "mail", 1)];
        let checked = blocked(&["worker-0", "worker-1"], &pods, &budgets, None);
        assert_eq!(
            checked.blocked,
            ["node worker-0: PDB shop/till never allows an eviction (pod shop/till)"]
        );
        assert!(checked.news(&checked.listed_keys(), "").is_empty());
        let only_warned_of = checked.news(&AcceptedFindings::new(), "PDB shop/till");
        assert_eq!(only_warned_of, checked.blocked);
        assert!(checked.beyond("PDB shop/till").is_empty());
        assert_eq!(checked.beyond("PDB shop/cart"), checked.blocked);
        let twice = [budget("till", "till", 2), budget("all", "till", 2)];
        let found = blocked(&["worker-0"], &pods, &twice, None).blocked;
        assert_eq!(found.len(), 1);
        assert!(found[0].contains("cover the same pods"), "{found:?}");
        assert_eq!(blocked(&["worker-1"], &pods, &budgets, None).blocked, Vec::<String>::new());
    }
}
