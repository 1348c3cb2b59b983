//! Finds, backs up and deletes (by name and UID) host network policies that manage the interface
//! needed for the new plugin's bridge. Deleting a policy does not change the hosts.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::Cluster;
use windlass_cluster::shell::quote;
use windlass_cluster::views::{
    HostInterface, NodeNetworkPolicy, NodeNetworkState, RawNodeNetworkPolicy, View as _,
};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::check::FindingKey;
use windlass_common::rbac::{Permission, on};
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::recheck::Obstacle;

use crate::rbac::HOST_POLICIES;

/// A policy that must be deleted before hosts are prepared.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostPolicy {
    pub name: String,
    /// A policy with the same name but another UID is left alone.
    pub uid: String,
    /// The conflicting configuration.
    pub why: String,
}

/// The ID under which a recheck reports a policy.
const POLICY_CHECK: &str = "host-policies";

/// Precedes a policy's name in its key. Journals store the key, so this must not change.
const KEY_PREFIX: &str = "policy ";

impl HostPolicy {
    /// With its UID, so that a policy which is applied again is news.
    pub fn key(&self) -> FindingKey {
        FindingKey::new(POLICY_CHECK, format!("{KEY_PREFIX}{}", self.name), &self.uid)
    }

    /// Enough of it to save and delete it. `None` for the key of another check.
    pub fn of_key(key: &FindingKey) -> Option<Self> {
        let name = key.object.strip_prefix(KEY_PREFIX)?;
        (key.check == POLICY_CHECK).then(|| Self {
            name: name.to_owned(),
            uid: key.symptom.clone(),
            why: String::new(),
        })
    }

    /// No run goes on beside it: one that accepts it deletes it.
    pub(crate) fn obstacle(&self, step: &str) -> Obstacle {
        let Self { name, why, .. } = self;
        Obstacle {
            step: step.to_owned(),
            is_of_partial_read: false,
            since: None,
            key: self.key(),
            text: format!(
                "host network policy {name} is in the way of br-ex: {why}; if you approve, the run \
                 saves and deletes it"
            ),
            remedy: None,
            is_firm: false,
        }
    }
}

/// The policies that conflict with the bridge, by name.
pub(crate) fn in_the_way(
    policies: &[NodeNetworkPolicy],
    states: &[NodeNetworkState],
) -> Vec<HostPolicy> {
    let taken = taken_interfaces(states);
    let mut found: Vec<HostPolicy> = policies
        .iter()
        .filter_map(|policy| {
            let why = policy
                .spec
                .desired_state
                .interfaces
                .iter()
                .find_map(|interface| reason(interface, &taken))?;
            Some(HostPolicy {
                name: policy.name().to_owned(),
                uid: policy.uid_text().to_owned(),
                why,
            })
        })
        .collect();
    found.sort_by(|a, b| a.name.cmp(&b.name));
    found
}

/// The interfaces with a default route on any host, and those below them: the ports of a bond or a
/// bridge, the base of a VLAN.
pub(crate) fn taken_interfaces(states: &[NodeNetworkState]) -> BTreeSet<&str> {
    let mut taken = BTreeSet::new();
    for state in states.iter().map(|state| &state.status.current_state) {
        let routes = state
            .routes
            .running
            .iter()
            .filter(|route| ["0.0.0.0/0", "::/0"].contains(&route.destination.as_str()));
        let mut open: Vec<&str> = routes.map(|route| route.next_hop_interface.as_str()).collect();
        while let Some(name) = open.pop() {
            if taken.insert(name) {
                let interface = state.interfaces.iter().find(|interface| interface.name == name);
                open.extend(interface.into_iter().flat_map(HostInterface::below));
            }
        }
    }
    taken
}

/// Why a policy's interface conflicts, if it does. If no host reports routes, any interface that
/// could have one counts, as does one whose name is resolved only on the hosts.
fn reason(interface: &HostInterface, taken: &BTreeSet<&str>) -> Option<String> {
    let name = interface.name.as_str();
    if taken.contains(name) || name == "br-ex" {
        return Some(format!("it configures {name}, which has the hosts' default route"));
    }
    if name.contains("{{") {
        return Some(format!("it configures {name}, which can only be checked on the hosts"));
    }
    let may_be = matches!(interface.kind.as_str(), "" | "ethernet" | "bond" | "vlan");
    (taken.is_empty() && may_be).then(|| {
        format!("it configures {name}, and no host reports which interface has its default route")
    })
}

/// Backs up policies before they are deleted.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BackUpHostPolicies {
    /// The run's directory under [`Cluster::files`]; created with mode 0700 if missing.
    pub folder: String,
    pub policies: Vec<HostPolicy>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoliciesCopy {
    /// The file has mode 0600.
    pub path: String,
    /// Hex-encoded.
    pub sha256: String,
    /// How to restore them manually.
    pub evidence: String,
}

impl ClusterActivity for BackUpHostPolicies {
    card!("back-up-host-policies", Observe, KeyRead);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = PoliciesCopy;

    fn summary(&self) -> String {
        format!(
            "back up the {} host network policies that block the migration",
            self.policies.len()
        )
    }

    fn assumed(&self) -> Option<PoliciesCopy> {
        Some(PoliciesCopy {
            path: self.folder.clone(),
            sha256: String::new(),
            evidence: ASSUMED.to_owned(),
        })
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_POLICY]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PoliciesCopy, ActivityError> {
        let mut items = Vec::new();
        for policy in &self.policies {
            let found: Option<RawNodeNetworkPolicy> = cx.world().get(None, &policy.name).await?;
            items.extend(
                found.filter(|found| found.uid_text() == policy.uid).map(|found| found.to_create()),
            );
        }
        let text = format!("{:#}\n", json!({"apiVersion": "v1", "kind": "List", "items": items}));
        let kept = cx.world().keep_copy(&self.folder, "host-policies", &text).await?;
        let names: Vec<&str> = self.policies.iter().map(|policy| policy.name.as_str()).collect();
        let evidence = format!(
            "policies {} are saved in {} (sha256 {}); they are not restored automatically; `oc \
             create -f {}` restores them",
            names.join(", "),
            kept.path,
            kept.sha256,
            quote(&kept.path)
        );
        Ok(PoliciesCopy { path: kept.path, sha256: kept.sha256, evidence })
    }
}

const READ_POLICY: Permission = on("get", "nmstate.io", HOST_POLICIES);

/// Deletes a host network policy by UID.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeleteHostPolicy {
    pub policy: HostPolicy,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostPolicyDeleted {
    Deleted,
    Gone,
    /// A different policy now has this name and was left alone.
    Another,
}

impl ClusterActivity for DeleteHostPolicy {
    card!("delete-host-policy", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = HostPolicyDeleted;

    fn summary(&self) -> String {
        format!(
            "delete host network policy {}; the hosts' network stays as it is",
            self.policy.name
        )
    }

    fn requests(&self) -> Vec<String> {
        vec![format!(
            "DELETE /apis/nmstate.io/v1/nodenetworkconfigurationpolicies/{}",
            self.policy.name
        )]
    }

    fn assumed(&self) -> Option<HostPolicyDeleted> {
        Some(HostPolicyDeleted::Deleted)
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_POLICY, on("delete", "nmstate.io", HOST_POLICIES)]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<HostPolicyDeleted, ActivityError> {
        let HostPolicy { name, uid, .. } = &self.policy;
        let Some(found) = cx.world().get::<NodeNetworkPolicy>(None, name).await? else {
            return Ok(HostPolicyDeleted::Gone);
        };
        if found.uid_text() != uid {
            return Ok(HostPolicyDeleted::Another);
        }
        cx.world().delete::<NodeNetworkPolicy>(None, name, uid).await?;
        Ok(HostPolicyDeleted::Deleted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_policies_on_the_default_interface_conflict() {
        let policy = |name: &str, interfaces: serde_json::Value| -> NodeNetworkPolicy {
            let spec = json!({"desiredState": {"interfaces": interfaces}});
            serde_json::from_value(json!({"metadata": {"name": name, "uid": name}, "spec": spec}))
                .unwrap()
        };
        let state: NodeNetworkState = serde_json::from_value(json!({"status": {"currentState": {
            "interfaces": [
                {"name": "bond0.7", "type": "vlan", "vlan": {"base-iface": "bond0", "id": 7}},
                {"name": "bond0", "type": "bond", "link-aggregation": {"port": ["eno1", "eno2"]}},
                {"name": "br1", "type": "linux-bridge", "bridge": {"port": [{"name": "eno3"}]}},
            ],
            "routes": {"running": [
                {"destination": "10.9.0.0/16", "next-hop-interface": "br1"},
                {"destination": "0.0.0.0/0", "next-hop-interface": "bond0.7"},
            ]},
        }}}))
        .unwrap();
        let check = |interfaces: serde_json::Value, known: bool, expect: Option<&str>| {
            let states = if known { std::slice::from_ref(&state) } else { &[] };
            let found = in_the_way(&[policy("p", interfaces.clone())], states);
            assert_eq!(
                found
                    .first()
                    .is_some_and(|found| expect.is_some_and(|part| found.why.contains(part))),
                expect.is_some()
            );
            assert_eq!(found.len(), usize::from(expect.is_some()), "{interfaces}");
        };
        check(
            json!([{"name": "bond0.7", "type": "vlan"}]),
            true,
            Some("which has the hosts' default route"),
        );
        check(json!([{"name": "eno9"}, {"name": "eno2", "type": "ethernet"}]), true, Some("eno2"));
        check(json!([{"name": "br-ex", "type": "ovs-bridge"}]), true, Some("br-ex"));
        check(
            json!([{"name": "br1", "type": "linux-bridge"}, {"name": "eno3", "type": "ethernet"}]),
            true,
            None,
        );
        check(
            json!([{"name": "{{ capture.primary.interfaces.0.name }}", "type": "ethernet"}]),
            true,
            Some("can only be checked on the hosts"),
        );
        check(json!([{"name": "eno9", "type": "ethernet"}]), false, Some("no host reports"));
        check(json!([{"name": "br1", "type": "linux-bridge"}]), false, None);
    }

    #[test]
    fn policy_can_be_recreated_from_its_backup() {
        let whole: RawNodeNetworkPolicy = serde_json::from_value(json!({
            "metadata": {"name": "p", "uid": "u", "resourceVersion": "7", "labels": {"a": "b"}},
            "spec": {
                "nodeSelector": {"x": "y"},
                "desiredState": {"interfaces": [{"name": "eno1", "mtu": 9000}]},
            },
            "status": {"conditions": []},
        }))
        .unwrap();
        let object = whole.to_create();
        assert_eq!(object["spec"]["desiredState"]["interfaces"][0]["mtu"], 9000);
        assert_eq!(
            object["metadata"],
            json!({"name": "p", "labels": {"a": "b"}, "annotations": null})
        );
        assert!(object["status"].is_null() && object["kind"] == "NodeNetworkConfigurationPolicy");
    }

    #[test]
    fn the_key_of_a_policy_is_read_as_released() {
        let released = FindingKey::new("host-policies", "policy bond", "uid-1");
        let policy = HostPolicy::of_key(&released).unwrap();
        assert_eq!([policy.name.as_str(), policy.uid.as_str()], ["bond", "uid-1"]);
        assert_eq!(policy.key(), released);
    }
}
