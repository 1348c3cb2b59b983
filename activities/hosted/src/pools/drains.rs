//! Predicts and explains the drains of hosted nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::hosted::CapiMachine;
use windlass_cluster::views::{
    Budget, Node, PersistentVolume, Pod, View as _, VirtualMachineInstance,
};
use windlass_cluster::{CallError, Cluster, NodeName, Query};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card};
use windlass_common::check::FindingKey;
use windlass_common::condition::recorded::Symptom;
use windlass_common::condition::{Concern, Reason, pod_trouble, unschedulable};
use windlass_common::drain::{BlockCause, Blocker, PredictedDrain, blocked, find_awaited};
use windlass_common::rbac::Permission;
use windlass_common::text::list;
use windlass_common::wait::{drain_moves, inspect_drain};
use windlass_engine::{ActivityContext, ActivityError, Timestamp};
use windlass_openshift::preflight::drains::predict_every_node;
use windlass_openshift::preflight::{Facts, OptionalRead};

use super::observation::{LIST_MACHINES, read_machines};
use super::summary::{NodePoolSummary, RolloutStyle};
use crate::guest::{CONNECT, GuestObjects, connect};
use crate::target::HostedRef;
use crate::{checks, limits};

/// A PDB that holds a drain for longer does not just wait for a replacement pod.
const USUAL_DRAIN: Duration = Duration::from_mins(5);

/// Maximum blockers listed at a gate; the rest are counted.
const MAX_LISTED: usize = 5;

pub(crate) async fn pods_on(api: &Cluster, node: &str) -> Result<Vec<Pod>, CallError> {
    let query = Query { fields: Some(format!("spec.nodeName={node}")), ..Query::default() };
    let mut pods: Vec<Pod> = api.list(&query).await?;
    pods.retain(Pod::must_be_evicted);
    Ok(pods)
}

/// How far a node's drain is, with the pods and PDBs that hold it.
pub(crate) async fn explain_drain(
    guest: &GuestObjects,
    node: &str,
    since: Option<Timestamp>,
    now: Timestamp,
) -> Reason {
    let name = NodeName::new(node);
    let read = async {
        let budgets: Vec<Budget> = guest.api.list(&Query::default()).await?;
        Ok::<_, CallError>((pods_on(&guest.api, node).await?, budgets))
    };
    let (pods, budgets) = match read.await {
        Ok(found) => found,
        Err(error) => {
            let what = format!("is being drained; its pods can't be read: {error}");
            return guest.about_node(node, what).since(since);
        }
    };
    let drain = blocked(&name, &pods, &budgets);
    let may_yield = !drain.held.is_empty() && drain.held.iter().all(|held| !held.for_ever);
    let mut held_since = since;
    let mut is_late = false;
    if let Some(since) = since {
        let found = inspect_drain(&guest.api, &name, since, &pods, &budgets, now).await;
        held_since = found.reasons.first().and_then(|it| it.since).or(held_since);
        is_late = now.since(since) > USUAL_DRAIN && !drain_moves(&name, now);
    }
    let holds = |budget: &&Budget| {
        let full_name = format!("{}/{}", budget.namespace_name(), budget.name());
        drain.held.iter().any(|one| one.budgets.contains(&full_name))
    };
    if is_late && let Some(cause) = unplaced(guest, budgets.iter().filter(holds).collect()).await {
        return guest
            .about_node(node, Symptom::NoDrain.because(format!("{drain}; {cause}")))
            .since(since)
            .graded(Concern::BlockedDrain(name))
            .remedy("make room for that pod: add a node, or uncordon one");
    }
    if let Some(held) = drain.held.iter().find(|held| held.for_ever || is_late) {
        let what = match find_awaited(&guest.api, &held.pods[0], &pods, &budgets).await {
            None => drain.to_string(),
            Some(cause) => format!("{drain}; {cause}"),
        };
        return guest
            .about_node(node, Symptom::NoDrain.because(what))
            .since(held_since)
            .yielding(may_yield)
            .graded(Concern::BlockedDrain(name))
            .remedy(format!(
                "in the hosted cluster ({}): {}; see `{}`",
                guest.oc(),
                held.remedy,
                held.look
            ));
    }
    let stuck = pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_some());
    let mut stuck = stuck.filter_map(|pod| Some((pod, pod_trouble(pod, now)?)));
    let reason = match stuck.next() {
        None => guest.about_node(node, format!("is being drained: {drain}")).yielding(may_yield),
        Some((pod, cause)) => {
            let pod = format!("{}/{}", pod.namespace_name(), pod.name());
            let what = format!("is being drained: {drain}; pod {pod} {cause}");
            guest.about_node(node, what).graded(Concern::Slow)
        }
    };
    reason.since(since)
}

/// A pod that one of these PDBs waits for, and that has no node.
async fn unplaced(guest: &GuestObjects, budgets: Vec<&Budget>) -> Option<String> {
    for budget in budgets {
        let query =
            Query { namespace: Some(budget.namespace_name().to_owned()), ..Query::default() };
        // They only add detail.
        let pods: Vec<Pod> = guest.api.list(&query).await.unwrap_or_default();
        let covered = pods.iter().filter(|pod| budget.covers(pod.metadata.labels.as_ref()));
        let mut unplaced = covered.filter_map(|pod| Some((pod.name(), unschedulable(pod)?)));
        if let Some((pod, why)) = unplaced.next() {
            let cordoned = guest.nodes.iter().filter(|node| node.spec.unschedulable);
            let cordoned: Vec<&str> = cordoned.map(Node::name).collect();
            return Some(format!(
                "pod {pod} can't be scheduled: {why} (cordoned: {})",
                list::and_more(&cordoned, MAX_LISTED)
            ));
        }
    }
    None
}

/// How the nodes of a hosted cluster would drain now.
pub(crate) struct DrainForecast {
    drains: Vec<PredictedDrain>,
    pub(crate) pods: Vec<Pod>,
}

/// What a pool's drains would run into.
#[derive(Default)]
pub(crate) struct DrainObstacles {
    pub(crate) hanging: Vec<String>,
    pub(crate) harmful: Vec<String>,
}

/// What becomes of the nodes that are drained.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NodeFate {
    Rebooted,
    Deleted,
    /// Deleted after a new node has joined, so its pods have a place.
    Succeeded,
}

impl NodeFate {
    pub(crate) fn in_update(pool: &NodePoolSummary) -> Self {
        match pool.style {
            RolloutStyle::InPlace { .. } => Self::Rebooted,
            RolloutStyle::Rolling { surge: 1.., .. } => Self::Succeeded,
            RolloutStyle::Rolling { .. } | RolloutStyle::OnDelete => Self::Deleted,
        }
    }
}

impl DrainForecast {
    pub(crate) async fn read(api: &Cluster, now: Timestamp) -> Result<Self, CallError> {
        let all = Query::default();
        let mut facts = Facts {
            now,
            nodes: api.list(&all).await?,
            pods: api.list_pods_for_drains().await?,
            budgets: api.list(&all).await?,
            ..Facts::default()
        };
        facts.put::<PersistentVolume>(OptionalRead::Seen(api.list_if_served(&all).await?));
        facts.put::<VirtualMachineInstance>(OptionalRead::Absent);
        Ok(Self { drains: predict_every_node(&facts), pods: facts.pods })
    }

    /// One line per PDB or pod.
    pub(crate) fn obstacles(
        &self,
        machines: &[CapiMachine],
        pool: &str,
        fate: NodeFate,
    ) -> DrainObstacles {
        let in_pool = |drain: &&PredictedDrain| {
            let node = Some(drain.node.as_str());
            machines.iter().any(|machine| machine.pool() == Some(pool) && machine.node() == node)
        };
        let mut lines = BTreeMap::new();
        for drain in self.drains.iter().filter(in_pool) {
            for blocker in &drain.blockers {
                if let Some(line) = describe(&drain.node, blocker, fate) {
                    let name = blocker.budget.as_ref().unwrap_or(&blocker.pod);
                    let key = (blocker.for_ever, &blocker.namespace, name);
                    lines.entry(key).or_insert(line);
                }
            }
        }
        let mut found = DrainObstacles::default();
        for ((for_ever, ..), line) in lines {
            if for_ever {
                found.hanging.push(line);
            } else {
                found.harmful.push(line);
            }
        }
        found
    }
}

/// Journals hold a drain that would hang only as a line, so these words must stay readable.
const BEFORE_BUDGET: &str = "(PDB ";

/// The part of such a line that all pods of its PDB share. Without a PDB, it is the whole line.
pub fn cause_of_hang(line: &str) -> &str {
    line.rfind(BEFORE_BUDGET).map_or(line, |at| &line[at..])
}

/// The key of such a line, which all pods of its PDB share too.
pub fn key_of_hang(line: &str) -> FindingKey {
    let budget = cause_of_hang(line).strip_prefix(BEFORE_BUDGET);
    let object = match budget.and_then(|rest| rest.split_once(')')) {
        Some((name, _)) => format!("PDB {name}"),
        None => line.to_owned(),
    };
    FindingKey::new(checks::DRAINS.id, object, "hangs")
}

fn describe(node: &NodeName, blocker: &Blocker, fate: NodeFate) -> Option<String> {
    let lacks_place = matches!(
        blocker.cause,
        BlockCause::BudgetWithoutPlace | BlockCause::Pinned | BlockCause::NoRoom
    );
    if lacks_place && fate == NodeFate::Succeeded {
        return None;
    }
    let cause = if blocker.cause == BlockCause::LocalVolume && fate != NodeFate::Rebooted {
        "its volume is on this node, and is lost with it".to_owned()
    } else {
        blocker.cause.to_string()
    };
    let Blocker { namespace, pod, .. } = blocker;
    let budget = blocker.budget.as_ref();
    let budget =
        budget.map_or_else(String::new, |name| format!(" {BEFORE_BUDGET}{namespace}/{name})"));
    let advice = blocker.advice.as_ref();
    let advice = advice.map_or_else(String::new, |advice| format!("; {advice}"));
    Some(format!("node {node}, pod {namespace}/{pod}: {cause}{budget}{advice}"))
}

/// Finds what would block the drains of a pool, right before its approval is requested.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckPoolDrains {
    pub cluster: HostedRef,
    pub pool: NodePoolSummary,
}

impl ClusterActivity for CheckPoolDrains {
    card!("check-node-pool-drains", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Vec<String>;

    fn summary(&self) -> String {
        format!("check whether the nodes of node pool {} can drain", self.pool.name)
    }

    /// The preflight has already checked the current PDBs.
    fn assumed(&self) -> Option<Vec<String>> {
        Some(Vec::new())
    }

    fn permissions() -> Vec<Permission> {
        [CONNECT, &[LIST_MACHINES]].concat()
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<String>, ActivityError> {
        let name = &self.pool.name;
        let management = self.cluster.management(cx.world()).await?;
        let machines = read_machines(&self.cluster, &management, Some(name)).await?;
        let api = connect(&self.cluster, cx.world()).await?;
        let forecast = DrainForecast::read(&api, management.time()).await?;
        let found = forecast.obstacles(&machines, name, NodeFate::in_update(&self.pool));
        Ok(list::entries(&found.hanging, MAX_LISTED))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_is_read_from_a_released_line() {
        let line = "node a, pod shop/till-1: no eviction is allowed (PDB shop/till)";
        assert_eq!(cause_of_hang(line), "(PDB shop/till)");
        assert_eq!(cause_of_hang("node a: no room"), "node a: no room");
        let other = "node b, pod shop/till-2: no eviction is allowed (PDB shop/till); scale it up";
        assert_eq!(key_of_hang(line), key_of_hang(other));
        assert_eq!(key_of_hang(line).object, "PDB shop/till");
    }

    /// A workflow makes these keys again at each replay.
    #[test]
    fn the_line_of_a_hanging_drain_is_read_as_released() {
        let line = "pod shop/cart-1 on node a can't be evicted (PDB shop/cart); add a replica";
        assert_eq!(key_of_hang(line), FindingKey::new(checks::DRAINS.id, "PDB shop/cart", "hangs"));
    }
}
