use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::shell::quote;
use windlass_cluster::views::{Deployment, Node, View as _};
use windlass_cluster::{Cluster, NodeName, Patch, retry_on_conflict};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::lasting::LastingWrite;
use windlass_common::meaning::{FieldValue, Harm, Meaning, WorkMark};
use windlass_common::rbac::Permission;
use windlass_common::silent::SilentNode;
use windlass_common::text::requests::patch_line;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::{CONTAINER, NAME as DEPLOYMENT, NODE_IPS, changed, configured_addresses, permitted};
use crate::label::{NodeLabel, member_is_gone};
use crate::observe::CentralObservation;
use crate::placement::{self, planned_switch, required_label, switch_patch};
use crate::rbac::{PATCH_DEPLOYMENT, READ_CENTRAL};
use crate::silence::{NeededNode, silent_among};
use crate::template::{AddressVariable, describe_change};
use crate::{Central, CentralPod, DisruptiveAction, ExactRequests, OvnNamespace, list};

/// Sets ovn-central's `spec.replicas` and `NODE_IPS` in one patch, causing a rolling restart.
/// Refuses if either has neither its old nor its new value, if the quorum guard forbids a restart,
/// or if the eligible nodes are not the members.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SetCentralMembers {
    /// The desired `NODE_IPS`, with a new address last.
    pub node_ips: Vec<IpAddr>,
    /// The previous `NODE_IPS`.
    pub was: Vec<IpAddr>,
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub namespace: OvnNamespace,
    /// The label that replaces its node selector and required node affinity, in the same patch.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub switch_to: Option<NodeLabel>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CentralSet {
    /// The Deployment generation that includes the change.
    pub generation: i64,
    pub already: bool,
}

impl ClusterActivity for SetCentralMembers {
    card!("set-central-members", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .marks(&[WorkMark::Begins(Harm::OvnQuorum)])
        .sets(|step| FieldValue::members(step.node_ips.clone()));
    type Output = CentralSet;

    fn summary(&self) -> String {
        let switch =
            self.switch_to.as_ref().map_or_default(|label| format!(", on nodes with {label}"));
        format!(
            "set ovn-central to {} replicas and NODE_IPS {}{switch}",
            self.node_ips.len(),
            list(&self.node_ips)
        )
    }

    fn requests(&self) -> Vec<String> {
        let replicas =
            json!({"op": "replace", "path": "/spec/replicas", "value": self.node_ips.len()});
        let members = [replicas, describe_change(CONTAINER, NODE_IPS, &self.node_ips)];
        let patch = Patch::Json(
            members.into_iter().chain(self.switch_to.iter().flat_map(planned_switch)).collect(),
        );
        vec![patch_line::<Deployment>(Some(self.namespace.as_str()), DEPLOYMENT, &patch)]
    }

    /// A kick can't be undone.
    fn lasting_writes(&self) -> Vec<LastingWrite> {
        let advice = "the old members would cost the quorum";
        let writes = crate::interference::workload_writes(&self.requests()).into_iter();
        writes.map(|it| it.vital().with_advice(advice)).collect()
    }

    fn assumed(&self) -> Option<CentralSet> {
        Some(CentralSet { generation: 0, already: false })
    }

    fn permissions() -> Vec<Permission> {
        [READ_CENTRAL, &[PATCH_DEPLOYMENT]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<CentralSet, ActivityError> {
        let permanent = |message| ActivityError::permanent("members-refused", message);
        self.keeps_order().map_err(permanent)?;
        let deployment: Deployment =
            cx.world().must_get(Some(self.namespace.as_str()), DEPLOYMENT).await?;
        let configured = configured_addresses(&deployment)?;
        let Some(operations) = self.decide(&deployment, &configured).map_err(permanent)? else {
            return Ok(CentralSet { generation: deployment.generation(), already: true });
        };
        let mut leaving = self.was.clone();
        leaving.retain(|address| !self.node_ips.contains(address));
        let look = permitted(&cx, &self.namespace, DisruptiveAction::RestartAll, &leaving).await?;
        self.keeps_members(&look.central).map_err(permanent)?;
        self.adds_only_nodes(&look.nodes)?;
        self.adds_no_silent_node(&look, cx.now())?;
        placement::guard(look.template(), self.switch_to.as_ref(), &look.nodes, &self.node_ips)?;
        self.spares_members(&look.central.pods)?;
        let patch = Patch::Json(Value::Array(operations));
        let set: Deployment = cx
            .world()
            .patch(Some(self.namespace.as_str()), DEPLOYMENT, &patch)
            .await
            .map_err(retry_on_conflict)?;
        Ok(CentralSet { generation: set.generation(), already: false })
    }
}

impl ExactRequests for SetCentralMembers {
    async fn exact_requests(&self, cluster: &Cluster) -> Result<Vec<String>, ActivityError> {
        let namespace = Some(self.namespace.as_str());
        let deployment: Deployment = cluster.must_get(namespace, DEPLOYMENT).await?;
        // A step that expects the result of an earlier one is refused today, and that one is tried.
        let Ok(Some(operations)) = self.decide(&deployment, &configured_addresses(&deployment)?)
        else {
            return Ok(Vec::new());
        };
        let patch = Patch::Json(Value::Array(operations));
        Ok(vec![patch_line::<Deployment>(namespace, DEPLOYMENT, &patch)])
    }
}

impl SetCentralMembers {
    /// The patch operations; `None` if already applied. The error explains a refusal.
    fn decide(
        &self,
        deployment: &Deployment,
        configured: &AddressVariable,
    ) -> Result<Option<Vec<Value>>, String> {
        let was = count(&self.was);
        let goal = count(&self.node_ips);
        let replicas = deployment.spec.replicas.unwrap_or(1);
        let switch = self
            .switch_to
            .as_ref()
            .map_or_default(|label| switch_patch(&deployment.spec.template.spec, label));
        if configured.addresses == self.node_ips && replicas == goal && switch.is_empty() {
            return Ok(None);
        }
        if configured.addresses != self.was && configured.addresses != self.node_ips {
            return Err(changed(&configured.addresses, &self.was, &self.node_ips));
        }
        if replicas != was && replicas != goal {
            return Err(format!(
                "ovn-central has {replicas} replicas; it had {was} when this was planned and \
                 should get {goal}: someone else changed that; find out who, then plan again"
            ));
        }
        let mut operations = vec![
            json!({"op": "test", "path": "/spec/replicas", "value": replicas}),
            json!({"op": "replace", "path": "/spec/replicas", "value": goal}),
        ];
        operations.extend(configured.change(&self.node_ips));
        operations.extend(switch);
        Ok(Some(operations))
    }

    /// An address without a node would get no pod.
    fn adds_only_nodes(&self, nodes: &[Node]) -> Result<(), ActivityError> {
        for address in self.node_ips.iter().filter(|it| !self.was.contains(it)) {
            if !nodes.iter().flat_map(Node::internal_addresses).any(|it| it == *address) {
                return Err(member_is_gone(&NodeName::new(address.to_string())));
            }
        }
        Ok(())
    }

    /// The new pod would never start, and the rollout would stand still behind it.
    fn adds_no_silent_node(
        &self,
        look: &CentralObservation,
        now: Timestamp,
    ) -> Result<(), ActivityError> {
        let mut joining = self.node_ips.clone();
        joining.retain(|address| !self.was.contains(address));
        let Some(silent) = silent_among(&look.nodes, &joining) else {
            return Ok(());
        };
        let label = self.switch_to.clone().or_else(|| required_label(look.template()));
        let unlabel = label.map(|label| {
            let removal = quote(format!("{}-", label.key));
            format!("kubectl label node {} {removal} && ", quote(&silent.node))
        });
        let remedy = format!(
            "it is to join, so bring it back. Or end this run, and add another node with \
             `{}windlass start ovn-central-add --node NODE`",
            unlabel.unwrap_or_default()
        );
        let seen = format!("NODE_IPS is still {}", list(&look.central.node_ips));
        let message = NeededNode { silent, remedy }.wait(&seen, now)?;
        Err(ActivityError::transient(SilentNode::CODE, message))
    }

    /// Until the switch, the old template can start a pod on a non-member node. A shrinking
    /// ReplicaSet deletes unready pods first, so that must be the only unready one.
    fn spares_members(&self, pods: &[CentralPod]) -> Result<(), ActivityError> {
        let is_member =
            |pod: &CentralPod| pod.address.is_some_and(|address| self.node_ips.contains(&address));
        let shrinks = self.switch_to.is_some() && self.node_ips.len() < self.was.len();
        let Some(pod) = pods.iter().find(|pod| shrinks && pod.runs && pod.ready != is_member(pod))
        else {
            return Ok(());
        };
        let (state, next) = if pod.ready {
            ("is ready but not a member", "delete it, then retry before its successor is ready")
        } else {
            ("is a member but not ready", "check it, then retry")
        };
        let message = format!(
            "pod {} {state}, so scaling down could delete a member's pod; {next}",
            pod.name
        );
        Err(ActivityError::transient("quorum-guard", message))
    }

    /// The pod with the first address bootstraps a new cluster if it reaches no leader, so new
    /// addresses must follow old ones.
    fn keeps_order(&self) -> Result<(), String> {
        let stay: Vec<_> =
            self.was.iter().filter(|address| self.node_ips.contains(address)).collect();
        let begins_so = self.node_ips.iter().zip(&stay).all(|(wished, stays)| wished == *stays);
        if stay.is_empty() || !begins_so {
            let was = list(&self.was);
            let wished = list(&self.node_ips);
            return Err(format!(
                "{wished} does not start with the members of {was} that stay, in their order; \
                 plan again"
            ));
        }
        Ok(())
    }

    /// A pod exits if its address is not in `NODE_IPS`, so every voter must be listed.
    fn keeps_members(&self, central: &Central) -> Result<(), String> {
        for raft in &central.databases {
            if let Some(lost) =
                raft.voters().find(|server| !self.node_ips.contains(&server.address))
            {
                return Err(format!(
                    "{} is a member of the {} database and could not restart once it is missing \
                     from NODE_IPS {}; remove it from the database first",
                    lost.address,
                    raft.database,
                    list(&self.node_ips)
                ));
            }
        }
        Ok(())
    }
}

fn count(addresses: &[IpAddr]) -> i32 {
    i32::try_from(addresses.len()).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ips(text: &str) -> Vec<IpAddr> {
        text.split(',').map(|last| format!("10.0.0.{last}").parse().unwrap()).collect()
    }

    fn deployment(replicas: i32, node_ips: &str) -> Deployment {
        let env =
            json!([{"name": "POD_IP", "valueFrom": {}}, {"name": NODE_IPS, "value": node_ips}]);
        let template = json!({"spec": {"containers": [{"name": CONTAINER, "env": env}]}});
        serde_json::from_value(json!({"spec": {"replicas": replicas, "template": template}}))
            .unwrap()
    }

    /// Catches: replicas are not compared; the patch omits the replicas `test`.
    #[test]
    fn members_change_only_from_the_planned_state() {
        let check = |replicas: i32, found: &str, expect: Result<usize, &str>| {
            let set = SetCentralMembers {
                was: ips("1,2,3"),
                node_ips: ips("1,3"),
                namespace: OvnNamespace::default(),
                switch_to: None,
            };
            let deployment = deployment(replicas, &list(&ips(found)));
            let decided = set.decide(&deployment, &configured_addresses(&deployment).unwrap());
            let decided = decided.map(|operations| operations.unwrap_or_default().len());
            match expect {
                Ok(operations) => assert_eq!(decided, Ok(operations)),
                Err(part) => {
                    assert!(decided.as_ref().is_err_and(|why| why.contains(part)), "{decided:?}");
                }
            }
        };
        check(3, "1,2,3", Ok(5));
        check(2, "1,3", Ok(0));
        // Either half was already applied manually.
        check(2, "1,2,3", Ok(5));
        check(3, "1,3", Ok(5));
        check(3, "1,2,4", Err("NODE_IPS of ovn-central is 10.0.0.1,10.0.0.2,10.0.0.4; it was"));
        check(3, "3,2,1", Err("someone else changed it"));
        check(4, "1,2,3", Err("ovn-central has 4 replicas; it had 3"));
    }

    #[test]
    fn an_address_that_is_new_comes_last() {
        let check = |was: &str, node_ips: &str, expect: bool| {
            let set = SetCentralMembers {
                was: ips(was),
                node_ips: ips(node_ips),
                namespace: OvnNamespace::default(),
                switch_to: None,
            };
            assert_eq!(set.keeps_order().is_ok(), expect, "{was} -> {node_ips}");
        };
        check("1,2,3", "1,2", true);
        check("1,2,3", "2,3", true);
        check("1,2", "1,2,3", true);
        check("2,3", "2,3,1", true);
        check("1,2", "3,1,2", false);
        check("1,2", "1,3,2", false);
        check("1,2,3", "2,1", false);
        check("1,2", "3,4", false);
    }

    #[test]
    fn the_patch_tests_both_values_and_sets_both() {
        let set = SetCentralMembers {
            was: ips("1,2"),
            node_ips: ips("1,2,3"),
            namespace: OvnNamespace::default(),
            switch_to: None,
        };
        let deployment = deployment(2, "10.0.0.1,10.0.0.2");
        let operations =
            set.decide(&deployment, &configured_addresses(&deployment).unwrap()).unwrap().unwrap();
        let variable = "/spec/template/spec/containers/0/env/1";
        let expect = json!([
            {"op": "test", "path": "/spec/replicas", "value": 2},
            {"op": "replace", "path": "/spec/replicas", "value": 3},
            {"op": "test", "path": "/spec/template/spec/containers/0/name", "value": "ovn-central"},
            {
                "op": "test",
                "path": variable,
                "value": {"name": "NODE_IPS", "value": "10.0.0.1,10.0.0.2"},
            },
            {
                "op": "replace",
                "path": format!("{variable}/value"),
                "value": "10.0.0.1,10.0.0.2,10.0.0.3",
            },
        ]);
        assert_eq!(Value::Array(operations), expect);
    }

    #[test]
    fn an_address_without_a_node_does_not_join() {
        let set = json!({"was": ["10.0.0.1"], "node_ips": ["10.0.0.1", "10.0.0.2"]});
        let set: SetCentralMembers = serde_json::from_value(set).unwrap();
        let node =
            json!({"status": {"addresses": [{"type": "InternalIP", "address": "10.0.0.2"}]}});
        assert!(set.adds_only_nodes(&[serde_json::from_value(node).unwrap()]).is_ok());
        assert_eq!(set.adds_only_nodes(&[]).unwrap_err().code, "not-found");
    }
}
