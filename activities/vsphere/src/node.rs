//! The cluster's side of a machine's downtime: the guard of etcd, and the node's return.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Condition, Node, View as _};
use windlass_cluster::{Cluster, NodeName, Query, Snapshot};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{
    Reason, Verdict, configuring, dead_node_remedy, not_ready, unplanned_silence,
};
use windlass_common::rbac::{Permission, WAIT, on};
use windlass_common::silent::SilentNode;
use windlass_common::text::requests::ASSUMED;
use windlass_common::wait::reporter::Reporter;
use windlass_common::wait::{WaitOptions, wait_for};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::hosts::boots::Boot;
use windlass_openshift::preflight::shared::{READ_ETCD, etcd_troubles};

const POLL: Duration = Duration::from_secs(20);

/// A VM is upgraded and has booted well within this time of its shutdown.
const LONGEST_DOWNTIME: Duration = minutes(15);

/// Whether it has a member of etcd.
pub(crate) fn has_vote(node: &Node) -> bool {
    node.is_control_plane() || node.has_label("node-role.kubernetes.io/arbiter")
}

/// Why a node is down, or may be about to go down.
pub(crate) fn why_away(node: &Node) -> Option<String> {
    let reason = not_ready(node).or_else(|| configuring(node));
    let cordoned = || format!("node {} is cordoned", node.name());
    reason.map(|it| it.to_string()).or_else(|| node.spec.unschedulable.then(cordoned))
}

pub(crate) fn guard_permissions() -> Vec<Permission> {
    [&READ_ETCD[..], &[on("list", "", "nodes")]].concat()
}

/// Why the control plane can't spare a node now. The `leaving` one is cordoned, and may be on its
/// way down.
pub(crate) async fn quorum_troubles(
    cluster: &Cluster,
    leaving: Option<&NodeName>,
) -> Result<Vec<String>, ActivityError> {
    let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
    let is_leaving = |node: &Node| leaving.is_some_and(|it| it.as_str() == node.name());
    let others = nodes.iter().filter(|it| has_vote(it) && !is_leaving(it));
    let mut troubles: Vec<String> = others.filter_map(why_away).collect();
    let mut of_etcd = etcd_troubles(cluster, nodes, |condition| {
        leaving.is_some_and(|node| blames_only(condition, node))
    })
    .await?;
    troubles.append(&mut of_etcd);
    Ok(troubles)
}

/// Whether etcd's operator says `2 of 3 members are available, NODE is unhealthy` of this node alone.
fn blames_only(condition: &Condition, node: &NodeName) -> bool {
    let blamed = condition.explanation().split_once(" members are available, ");
    condition.kind == "EtcdMembersDegraded"
        && blamed.is_some_and(|(_, blamed)| blamed == format!("{node} is unhealthy"))
}

/// Waits until etcd has all its members, and each control-plane node is up.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitQuorum {}

impl ClusterActivity for AwaitQuorum {
    card!("await-quorum", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        "wait until etcd has all its members".to_owned()
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        guard_permissions()
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(15))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let mut reporter = Reporter::new(&cx);
        loop {
            let troubles = quorum_troubles(cx.world(), None).await?;
            if troubles.is_empty() {
                return Ok("all members of etcd are healthy".to_owned());
            }
            let nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
            let voters = nodes.iter().filter(|node| has_vote(node));
            let silent: Vec<Reason> = voters
                .filter_map(|node| Some(unplanned_silence(node)?.reason(dead_node_remedy(node))))
                .collect();
            if silent.is_empty() {
                reporter.report_progress(troubles.join("; "));
            } else {
                reporter.give(&silent);
            }
            cx.sleep(POLL).await;
            reporter.beat();
        }
    }
}

/// Waits until a node is ready with another boot ID than this one. `Ready` alone may be stale.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitNodeBack(pub Boot);

impl ClusterActivity for AwaitNodeBack {
    card!("await-node-back", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("wait until node {} has booted and is ready", self.0.node)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::minutes(3, 10)
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(15))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        // Operators are expected to miss their pods on this node.
        let wait = WaitOptions { alone: true, ..WaitOptions::default() };
        let seen = wait_for(&cx, wait, |snapshot| self.judge(snapshot)).await?;
        Ok(seen.evidence)
    }
}

impl AwaitNodeBack {
    fn judge(&self, snapshot: &Snapshot) -> Verdict {
        let subject = SubjectKind::Node.named(&self.0.node);
        let Some(node) = snapshot.nodes.get(self.0.node.as_str()) else {
            // An autoscaler removes a node that is empty, and no wait brings it back.
            let evidence = format!("{subject} has left the cluster");
            return Verdict::Met { evidence };
        };
        if let Some(silent) = SilentNode::of(node)
            && silent.since.is_some_and(|at| snapshot.now.since(at) >= LONGEST_DOWNTIME)
        {
            let remedy = dead_node_remedy(node);
            let remedy = format!("look at the console of its VM in vCenter, then {remedy}");
            return Verdict::not_yet(silent.reason(remedy));
        }
        let boot_id = &node.status.node_info.boot_id;
        if boot_id.is_empty() || *boot_id == self.0.boot_id {
            return Verdict::not_yet(Reason::waiting(subject, "has not booted yet"));
        }
        Verdict::from_reasons(not_ready(node).into_iter().collect(), || {
            format!("{subject} is ready, with boot ID {boot_id}")
        })
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{at, condition, healthy, node};
    use windlass_cluster::views::Status;

    use super::*;

    /// Catches: a node that hangs is powered off while another member is down.
    #[test]
    fn only_the_leaving_member_may_be_unhealthy() {
        let is_excused = |kind: &str, blamed: &str| {
            let message = format!("2 of 3 members are available, {blamed}");
            blames_only(&condition(kind, Status::True, &message), &NodeName::new("m-1"))
        };
        let degraded = "EtcdMembersDegraded";
        assert!(is_excused(degraded, "m-1 is unhealthy"));
        assert!(!is_excused(degraded, "m-10 is unhealthy"));
        assert!(!is_excused(degraded, "m-1 is unhealthy, m-2 is unhealthy"));
        assert!(!is_excused("EtcdMembersAvailable", "m-1 is unhealthy"));
    }

    #[test]
    fn a_node_that_stays_silent_after_its_upgrade_is_a_problem() {
        for (minutes, expected) in
            [(14, "node worker-0 has not booted yet"), (15, "!! node worker-0 is silent")]
        {
            let mut snapshot = healthy();
            node(&mut snapshot, "worker-0", |node| {
                node.status.conditions[0].status = Status::Unknown;
                node.status.conditions[0].last_transition_time = Some(at(-minutes).to_datetime());
            });
            let wait = AwaitNodeBack(Boot::of(&snapshot.nodes["worker-0"]));
            let found = wait.judge(&snapshot).to_string();
            assert!(found.starts_with(expected), "{found}");
        }
    }
}
