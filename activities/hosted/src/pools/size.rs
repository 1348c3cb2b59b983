//! The approval of a node pool covers its size and its pace. Autoscalers and GitOps tools change
//! both while a run waits, and HyperShift rolls whatever the pool is by then.

use std::mem::discriminant;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::hosted::NodePool;
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits_for_healing,
};
use windlass_common::check::{Check, FindingKey};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::estimate::routine_size;
use windlass_openshift::preflight::{CheckFindings, CheckRow};

use super::observation::GET_POOL;
use super::summary::{NodePoolSummary, RolloutStyle};
use crate::target::HostedRef;

/// No start runs it, so `--accept-check` does not know it.
const POOL_SIZE: CheckRow = CheckRow::unnumbered("pool-size", "the node pool is as approved");

/// Blocks on what the pool is `now`, and its approval does not cover. Each key names a limit, so an
/// acceptance covers no further growth and no higher pace.
pub fn outgrown(approved: &NodePoolSummary, now: &NodePoolSummary) -> Check {
    let object = format!("node pool {}", now.name);
    let key = |symptom: &str| FindingKey::new(POOL_SIZE.id, &object, symptom);
    let mut found = CheckFindings::default();
    if discriminant(&approved.style) != discriminant(&now.style) {
        // The run deletes the machines of an OnDelete pool, and only waits for any other.
        let line = format!(
            "{object} has another spec.management.replace.strategy than was approved: {}",
            now.describe()
        );
        found.hold_on(key("strategy"), line);
        return POOL_SIZE.judge(found, "set it back, or cancel this run and start a new one");
    }
    if let Some(line) = higher_pace(approved, now) {
        let limits = now.relative_limits.clone();
        let limits = limits.unwrap_or_else(|| format!("{}, {}", now.at_once(), unavailable(now)));
        found.block_on([key(&format!("pace {limits}"))], line);
    }
    let mut limit = routine_size(approved.nodes);
    if now.nodes > limit {
        while now.nodes > limit {
            limit = routine_size(limit);
        }
        let line = format!(
            "{object} has grown from {} to {} nodes since it was approved",
            approved.nodes, now.nodes
        );
        found.block_on([key(&format!("up to {limit} nodes"))], line);
    }
    POOL_SIZE.judge(found, "set the pool back, or accept its rollout as it is now")
}

/// Says so if the pool rolls more nodes at once than were approved. A percentage allows more nodes
/// as the pool grows, and that was approved with it.
pub fn higher_pace(approved: &NodePoolSummary, now: &NodePoolSummary) -> Option<String> {
    let has_same_share =
        now.relative_limits.is_some() && now.relative_limits == approved.relative_limits;
    let is_faster = now.at_once().min(now.nodes) > approved.at_once()
        || unavailable(now).min(now.nodes) > unavailable(approved);
    (is_faster && !has_same_share).then(|| {
        format!(
            "node pool {} has a higher maxUnavailable or maxSurge now: it rolls {}, but was \
             approved for {}",
            now.name,
            pace(now),
            pace(approved)
        )
    })
}

/// How many nodes may be down without a successor.
fn unavailable(pool: &NodePoolSummary) -> u32 {
    match pool.style {
        RolloutStyle::Rolling { unavailable, .. } | RolloutStyle::InPlace { unavailable } => {
            unavailable
        }
        RolloutStyle::OnDelete => 1,
    }
}

fn pace(pool: &NodePoolSummary) -> String {
    match pool.style {
        RolloutStyle::Rolling { surge, unavailable } => {
            format!("{} at a time (maxSurge {surge}, maxUnavailable {unavailable})", pool.at_once())
        }
        RolloutStyle::OnDelete | RolloutStyle::InPlace { .. } => {
            format!("{} at a time", pool.at_once())
        }
    }
}

/// Reads a pool's present size and pace. The output is `None` in a plan, and if the pool is gone.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindNodePool {
    pub cluster: HostedRef,
    pub pool: String,
}

impl ClusterActivity for FindNodePool {
    card!("find-node-pool", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<NodePoolSummary>;

    fn summary(&self) -> String {
        format!("read the size of node pool {}", self.pool)
    }

    fn assumed(&self) -> Option<Self::Output> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_POOL]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::ZERO
    }

    fn limits(&self) -> ActivityOptions {
        waits_for_healing(minutes(5))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let namespace = Some(self.cluster.name.namespace.as_str());
        let pool: Option<NodePool> = management.get(namespace, &self.pool).await?;
        Ok(pool.as_ref().map(NodePoolSummary::of))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use windlass_common::testing::view;

    use super::*;

    fn pool(nodes: u32, management: &Value) -> NodePoolSummary {
        let spec = json!({"replicas": nodes, "management": management});
        NodePoolSummary::of(&view(json!({"metadata": {"name": "a"}, "spec": spec})))
    }

    fn in_place(nodes: u32, unavailable: impl Serialize) -> NodePoolSummary {
        let limits = json!({"maxUnavailable": unavailable});
        pool(nodes, &json!({"upgradeType": "InPlace", "inPlace": limits}))
    }

    fn rolling(surge: u32, unavailable: u32) -> NodePoolSummary {
        let limits = json!({"maxSurge": surge, "maxUnavailable": unavailable});
        pool(4, &json!({"replace": {"rollingUpdate": limits}}))
    }

    #[test]
    fn an_approval_covers_routine_growth_and_no_higher_pace() {
        let on_delete = pool(4, &json!({"replace": {"strategy": "OnDelete"}}));
        let cases: [(_, _, &[&str]); 13] = [
            (in_place(2, 1), in_place(7, 1), &[]),
            (in_place(40, 2), in_place(80, 1), &[]),
            (in_place(4, "50%"), in_place(8, "50%"), &[]),
            (in_place(1, 1), in_place(1, 3), &[]),
            (rolling(0, 1), rolling(1, 0), &[]),
            (in_place(2, 1), in_place(8, 1), &["up to 14 nodes"]),
            (in_place(2, 1), in_place(14, 1), &["up to 14 nodes"]),
            (in_place(2, 1), in_place(15, 1), &["up to 28 nodes"]),
            (in_place(2, 1), in_place(2, "100%"), &["pace 100%"]),
            (in_place(2, 1), in_place(4, 2), &["pace 2, 2"]),
            (rolling(1, 0), rolling(3, 0), &["pace 3, 0"]),
            (rolling(1, 0), rolling(0, 1), &["pace 1, 1"]),
            (on_delete, rolling(1, 0), &["strategy"]),
        ];
        for (approved, now, expected) in cases {
            let found = outgrown(&approved, &now).blocks_on;
            let symptoms: Vec<&str> = found.iter().map(|it| it.key.symptom.as_str()).collect();
            assert_eq!(symptoms, expected, "{approved:?} {now:?}");
        }
    }
}
