//! The checks of the start of `vsphere-hardware`, repeated before each node's turn.
//!
//! The start refuses any node that is down or cordoned. An open run tells them apart: a member of
//! etcd, and the node whose turn it is, must be back. A person may accept another worker that is
//! cordoned, and once the control plane is done, one that is down. A node that an autoscaler adds or
//! removes calls no one. The templates are left out, because no finding about them can harm a node,
//! and each is checked by its own step.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Node, View as _};
use windlass_cluster::{Cluster, NodeName, Query};
use windlass_common::card::ClusterActivity as _;
use windlass_common::check::{AcceptedFindings, CheckVerdict};
use windlass_common::condition::health::{Bearing, HealthFinding, NextStep};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::rbac::{Permission, WAIT};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::cordon::CordonNode;
use windlass_openshift::evict::DrainNode;
use windlass_openshift::preflight::{RunActivities, reconcilers, shared};
use windlass_openshift::recheck::{Recheck, RecheckFindings, RecheckSubject, read_health};

use crate::check::{CheckHardware, VSPHERE_CHECKS};
use crate::find::HardwareGoal;
use crate::node::has_vote;

pub type FindHardwareObstacles = Recheck<HardwareChecks>;

/// The step that stands for all turns after the next one.
const LATER_NODES: &str = "later-nodes";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HardwareChecks {
    pub goal: HardwareGoal,
    /// The node whose turn is next.
    pub node: NodeName,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_control_plane: bool,
    /// The nodes that may follow it in the same window. Their findings are named, but hold up only
    /// their own turns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub later: Vec<NodeName>,
}

impl HardwareChecks {
    /// More nodes than a night has room for. Each recheck records their names, and reads their VMs.
    const LOOKS_AHEAD: usize = 16;

    pub fn new<'a>(
        goal: &HardwareGoal,
        node: &NodeName,
        is_control_plane: bool,
        later: impl IntoIterator<Item = &'a NodeName>,
    ) -> Self {
        Self {
            goal: goal.clone(),
            node: node.clone(),
            is_control_plane,
            later: later.into_iter().take(Self::LOOKS_AHEAD).cloned().collect(),
        }
    }

    /// How the cluster's health is judged for this turn. A control-plane node reboots as in an update
    /// of the control plane: not while an operator rolls out a revision, nor beside a node that is down.
    pub fn judged_as(&self) -> NextStep {
        if self.is_control_plane { NextStep::PatchHop } else { NextStep::Other }
    }

    fn next_step(&self) -> String {
        format!("node-{}", self.node)
    }

    /// Makes the health of nodes as strict as the module's comment says.
    fn tighten(&self, health: &mut [HealthFinding], nodes: &[Node]) {
        let is_needed = |name: &str| {
            name == self.node.as_str() || nodes.iter().any(|it| it.name() == name && has_vote(it))
        };
        for finding in health.iter_mut().filter(|it| it.key.check == "nodes") {
            let node = SubjectKind::Node.name_in(&finding.key.object);
            if node.is_some_and(is_needed) {
                (finding.bearing, finding.is_accepted) = (Bearing::Holds, false);
            } else if finding.key.symptom == "cordoned" {
                finding.bearing = Bearing::Asks;
            }
        }
    }

    /// The logins and the controllers that could keep the run from taking a node out of service.
    async fn check_writes(&self, cluster: &Cluster) -> Result<RecheckFindings, ActivityError> {
        let step = self.next_step();
        let needed = [CordonNode::permissions(), DrainNode::permissions()].concat();
        let mut found =
            RecheckFindings::of_access(cluster, &step, needed.into_iter().collect()).await;
        let node = self.node.clone();
        let owners = reconcilers::check(cluster, &CordonNode { node }.lasting_writes()).await?;
        found.add_checks(&step, owners.as_slice());
        Ok(found)
    }
}

impl RecheckSubject for HardwareChecks {
    const ACTIVITY: &'static str = "find-hardware-obstacles";

    fn steps(&self) -> Vec<String> {
        let mut steps = vec![self.next_step()];
        steps.extend((!self.later.is_empty()).then(|| LATER_NODES.to_owned()));
        steps
    }

    fn watched_step(&self) -> Option<NextStep> {
        Some(NextStep::Other)
    }

    fn permissions() -> Vec<Permission> {
        [WAIT.to_vec(), CheckHardware::permissions()].concat()
    }

    async fn find(
        &self,
        cx: &ActivityContext<Cluster>,
        accepted: &AcceptedFindings,
        _: &RunActivities,
    ) -> Result<RecheckFindings, ActivityError> {
        let step = self.next_step();
        let nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
        let mut health = read_health(cx, &self.judged_as(), accepted).await?;
        self.tighten(&mut health, &nodes);
        let mut found = RecheckFindings::of_health(&step, health);
        found.merge(Box::pin(self.check_writes(cx.world())).await?);

        let check = CheckHardware(self.goal.clone());
        let turns = [
            (step.as_str(), std::slice::from_ref(&self.node)),
            (LATER_NODES, self.later.as_slice()),
        ];
        let mut drains = Vec::new();
        for (name, turn) in turns.into_iter().filter(|(_, turn)| !turn.is_empty()) {
            let report = Box::pin(check.repeat(cx, &nodes, turn)).await?;
            found.add_checks(name, &report.findings.checks);
            // A node that is gone, or has the version by now, is not drained.
            let is_old = |node: &&NodeName| report.nodes.iter().any(|it| it.boot.node == **node);
            let drained = turn.iter().filter(is_old).map(NodeName::as_str);
            drains.push((name, drained.collect()));
            // Each refused login brings the account closer to a lockout.
            let mut checks = report.findings.checks.iter();
            if checks.any(|it| it.id == VSPHERE_CHECKS.row.id && it.verdict == CheckVerdict::Block)
            {
                break;
            }
        }
        found.merge(Box::pin(shared::recheck_drains(cx, drains)).await?);

        // What stops the next turn stops all, and is listed once.
        let of_next = found.obstacles.iter().filter(|it| it.step == step);
        let of_next: BTreeSet<_> = of_next.map(|it| it.key.clone()).collect();
        found.obstacles.retain(|it| it.step == step || !of_next.contains(&it.key));
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::testing::fixtures::{condition, healthy, operator};
    use windlass_cluster::views::Status;
    use windlass_common::condition::health::findings;

    use super::*;

    /// Catches: a control-plane node shuts down while etcd restarts its member on another.
    #[test]
    fn a_rollout_of_etcd_delays_only_a_control_plane_node() {
        let mut snapshot = healthy();
        operator(&mut snapshot, "etcd", |it| {
            let conditions = &mut it.status.conditions;
            conditions.retain(|it| it.kind != "Progressing");
            conditions.push(condition("Progressing", Status::True, "1 node is at revision 8"));
        });
        let goal = serde_json::from_value(json!({"version": 19, "vcenters": []})).unwrap();
        for (is_control_plane, expect) in [(true, Bearing::Delays), (false, Bearing::Passes)] {
            let checks = HardwareChecks::new(&goal, &NodeName::new("a"), is_control_plane, []);
            let found = findings(&snapshot, &[], &checks.judged_as(), &AcceptedFindings::new());
            let bearings: Vec<Bearing> = found.iter().map(|it| it.bearing).collect();
            assert_eq!(bearings, [expect]);
        }
    }
}
