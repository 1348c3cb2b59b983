//! Explains a blocked drain: the remaining pods and the PDBs that protect them.

use std::collections::BTreeMap;
use std::fmt;

use windlass_cluster::views::{Budget, Pod, View as _};
use windlass_cluster::{CallError, Cluster, NodeName, Query};

use super::budgets::{Allowance, BudgetIndex, EvictionHold, full_name, is_of_machine};
use super::operators::{BudgetOperator, state_command};
use super::siblings::find_awaited;
use crate::text::list;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BlockedDrain {
    pub node: NodeName,
    /// Pods still to be evicted.
    pub left: usize,
    /// Blocking PDBs, each with its pods.
    pub held: Vec<BlockedEvictions>,
    /// Pods stuck terminating.
    pub terminating: Vec<String>,
}

/// Pods on a node that are blocked by one or more PDBs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BlockedEvictions {
    /// As `namespace/name`. Two PDBs on one pod make every eviction fail.
    pub budgets: Vec<String>,
    /// As `namespace/name`.
    pub pods: Vec<String>,
    /// The PDB's counts, or why it has none.
    pub state: String,
    /// The command that shows more.
    pub look: String,
    /// How to let the pods go.
    pub remedy: String,
    /// Whether it lasts until someone acts.
    pub for_ever: bool,
    /// Whether the PDB's operator may lift it, or move the pods itself.
    pub is_lifted: bool,
}

impl BlockedEvictions {
    fn of<'a>(pod: &Pod, hold: &EvictionHold<'a>, index: &BudgetIndex<'a>) -> Self {
        let state = match (hold.allowance, hold.budgets.as_slice()) {
            (Allowance::Failed(why), _) => format!("it can't count its pods: {why}"),
            (Allowance::Uncounted, _) => "it can't count its pods: expectedPods is 0".to_owned(),
            (_, [one]) => format!(
                "{} healthy, {} required",
                one.status.current_healthy, one.status.desired_healthy
            ),
            _ => String::new(),
        };
        let is_lifted = hold.budgets.iter().all(|one| index.may_be_lifted(one));
        let operator = hold.budgets.iter().find_map(|one| index.operator(one));
        Self {
            budgets: hold.names(),
            pods: Vec::new(),
            state,
            look: state_command(operator, pod.namespace_name()),
            remedy: index.remedy(hold),
            for_ever: hold.is_lasting() && !is_lifted,
            is_lifted,
        }
    }
}

/// Maximum pods listed per line.
const MAX_LISTED: usize = 3;

impl fmt::Display for BlockedDrain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let left =
            if self.left == 1 { "1 pod is".to_owned() } else { format!("{} pods are", self.left) };
        write!(f, "{left} left on node {}", self.node)?;
        for held in &self.held {
            let pods = named(&held.pods);
            match held.budgets.as_slice() {
                [budget] => write!(f, ", PDB {budget} allows no eviction of {pods}")?,
                several => write!(
                    f,
                    ", PDBs {} all cover {pods}, so every eviction fails",
                    several.join(", ")
                )?,
            }
        }
        if !self.terminating.is_empty() {
            write!(f, ", still terminating: {}", named(&self.terminating))?;
        }
        Ok(())
    }
}

fn named(pods: &[String]) -> String {
    list::and_more(pods, MAX_LISTED)
}

/// Inspects a node's pods and the PDBs in their namespaces.
pub async fn explain_blocked_drain(
    cluster: &Cluster,
    node: &NodeName,
) -> Result<String, CallError> {
    let pods: Vec<Pod> = cluster
        .list(&Query { fields: Some(format!("spec.nodeName={node}")), ..Query::default() })
        .await?;
    let budgets: Vec<Budget> = cluster.list(&Query::default()).await?;
    let drain = blocked(node, &pods, &budgets);
    let is_machine = |pod: &&Pod| pod.runs() && is_of_machine(pod);
    let (pod, look) = if let Some(held) = drain.held.first() {
        (held.pods[0].clone(), held.look.clone())
    } else if let Some(pod) = pods.iter().find(is_machine) {
        let look = state_command(Some(BudgetOperator::KubeVirt), pod.namespace_name());
        (full_name(pod), look)
    } else {
        return Ok(drain.to_string());
    };
    let cause = find_awaited(cluster, &pod, &pods, &budgets).await;
    let cause = cause.map_or_default(|it| format!("; {it}"));
    Ok(format!("{drain}{cause}; see `{look}`"))
}

/// Finds the pods and PDBs that block the node's drain.
pub fn blocked(node: &NodeName, pods: &[Pod], budgets: &[Budget]) -> BlockedDrain {
    let here =
        |pod: &&Pod| pod.spec.node_name.as_deref() == Some(node.as_str()) && pod.must_be_evicted();
    let left: Vec<&Pod> = pods.iter().filter(here).collect();
    let index = BudgetIndex::new(budgets, pods);
    let mut held: BTreeMap<Vec<String>, BlockedEvictions> = BTreeMap::new();
    for pod in &left {
        if let Some(hold) = index.refusal(pod) {
            let entry = held.entry(hold.names());
            let entry = entry.or_insert_with(|| BlockedEvictions::of(pod, &hold, &index));
            entry.pods.push(full_name(*pod));
        }
    }
    let terminating = left.iter().filter(|pod| pod.metadata.deletion_timestamp.is_some());
    BlockedDrain {
        node: node.clone(),
        left: left.len(),
        held: held.into_values().collect(),
        terminating: terminating.map(|pod| full_name(*pod)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(name: &str, app: &str, owner: &str) -> Pod {
        let owners = json!([{"apiVersion": "apps/v1", "kind": owner, "name": app, "uid": "u"}]);
        serde_json::from_value(json!({
            "metadata": {
                "name": name,
                "namespace": "shop",
                "labels": {"app": app},
                "ownerReferences": owners,
            },
            "spec": {"nodeName": "worker-0"},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
        }))
        .unwrap()
    }

    fn budget(name: &str, app: &str, allowed: i32) -> Budget {
        serde_json::from_value(json!({
            "metadata": {"name": name, "namespace": "shop"},
            "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": app}}},
            "status": {
                "disruptionsAllowed": allowed,
                "currentHealthy": 1 + allowed,
                "desiredHealthy": 1,
                "expectedPods": 1 + allowed,
            },
        }))
        .unwrap()
    }

    #[test]
    fn the_budget_and_the_pod_are_named() {
        let check = |pods: &[Pod], budgets: &[Budget], expect: &str| {
            assert_eq!(blocked(&NodeName::new("worker-0"), pods, budgets).to_string(), expect);
        };
        let cart = || pod("cart-1", "cart", "ReplicaSet");
        check(&[cart()], &[budget("cart", "cart", 1)], "1 pod is left on node worker-0");
        check(
            &[cart(), pod("log-1", "log", "DaemonSet")],
            &[budget("cart", "cart", 0), budget("other", "other", 0)],
            "1 pod is left on node worker-0, PDB shop/cart allows no eviction of shop/cart-1",
        );
        check(
            &[cart()],
            &[budget("a", "cart", 1), budget("b", "cart", 1)],
            "1 pod is left on node worker-0, PDBs shop/a, shop/b all cover shop/cart-1, so every \
             eviction fails",
        );
        let mut ending = cart();
        ending.metadata.deletion_timestamp =
            Some(serde_json::from_value(json!("2026-03-01T12:00:00Z")).unwrap());
        check(&[ending], &[], "1 pod is left on node worker-0, still terminating: shop/cart-1");
    }
}
