//! What a step does if it can't do without a node that is [silent](SilentNode).
//!
//! The step says at once since when the node has been silent, and how to end the wait. It keeps
//! waiting for a few minutes, because a node that reboots is silent too. Then it fails permanently,
//! which opens its gate `retry-STEP`. A transient failure would be retried for a quarter of an
//! hour, while the databases may be one failure away from losing their quorum.

use std::net::IpAddr;
use std::time::Duration;

use windlass_cluster::shell::quote;
use windlass_cluster::views::{Conditions as _, Node, Status, View as _};
use windlass_common::silent::SilentNode;
use windlass_engine::{ActivityError, Timestamp};

/// Kubernetes notices a silence after about a minute, and a step that is being retried may look
/// again only four minutes later. With this value, a person is still called within ten.
const REBOOT_TIME: Duration = Duration::from_mins(4);

/// A silent node that a step needs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct NeededNode {
    pub(crate) silent: SilentNode,
    /// What a person can do to end the wait.
    pub(crate) remedy: String,
}

impl NeededNode {
    /// The first silent node of these members.
    pub(crate) fn of_members(nodes: &[Node], members: &[IpAddr]) -> Option<Self> {
        let silent = silent_among(nodes, members)?;
        let node = quote(&silent.node);
        // Only a new preflight can tell whether the other members still have a quorum.
        let remedy = format!(
            "it is a member, so bring it back. If its machine is lost, end this run; `windlass \
             start ovn-central-remove --node {node}` then removes it, or names the next repair"
        );
        Some(Self { silent, remedy })
    }

    /// The node that is to join, while another can still take its place.
    pub(crate) fn before_first_change(silent: SilentNode) -> Self {
        let remedy = "it is to join, so bring it back. Or end this run, which has changed no \
             member, and repeat `windlass start` with another node";
        Self { silent, remedy: remedy.to_owned() }
    }

    /// Puts the node and the remedy before what the step has seen.
    pub(crate) fn describe(&self, seen: &str) -> String {
        format!("{}; {}. The step saw: {seen}", self.silent, self.remedy)
    }

    /// Returns what the step reports while it waits, and fails once a reboot would have ended.
    pub(crate) fn wait(&self, seen: &str, now: Timestamp) -> Result<String, ActivityError> {
        let message = self.describe(seen);
        match self.silent.since {
            Some(since) if now.since(since) < REBOOT_TIME => Ok(message),
            Some(_) | None => Err(ActivityError::permanent(SilentNode::CODE, message)),
        }
    }
}

/// The first silent node that has one of these addresses.
pub(crate) fn silent_among(nodes: &[Node], addresses: &[IpAddr]) -> Option<SilentNode> {
    nodes
        .iter()
        .filter(|node| node.internal_addresses().any(|it| addresses.contains(&it)))
        .find_map(SilentNode::of)
}

/// [`NeededNode::wait`] for a step that needs all these members. `seen` is returned as it is if
/// none of their nodes is silent.
pub(crate) fn wait_for_members(
    nodes: &[Node],
    members: &[IpAddr],
    seen: String,
    now: Timestamp,
) -> Result<String, ActivityError> {
    match NeededNode::of_members(nodes, members) {
        Some(needed) => needed.wait(&seen, now),
        None => Ok(seen),
    }
}

/// Says that a node is silent, or reports that it is not ready. `None` if it is ready.
pub(crate) fn describe_unready(node: &Node) -> Option<String> {
    if node.says("Ready") == Status::True {
        return None;
    }
    Some(match SilentNode::of(node) {
        Some(silent) => silent.to_string(),
        None => format!("node {} is not ready", node.name()),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_engine::FailureKind;

    use super::*;
    use crate::fixtures::address;

    #[test]
    fn a_silent_member_is_named_at_once_and_calls_a_person_after_the_time_of_a_reboot() {
        let node = |status: &str| -> Node {
            let ready = json!({
                "type": "Ready", "status": status, "lastTransitionTime": "2026-03-01T10:00:00Z",
            });
            let addresses = json!([{"type": "InternalIP", "address": address(2)}]);
            let status = json!({"conditions": [ready], "addresses": addresses});
            serde_json::from_value(json!({"metadata": {"name": "node-2"}, "status": status}))
                .unwrap()
        };
        let since = SilentNode::of(&node("Unknown")).unwrap().since.unwrap();
        let wait = |status: &str, member: u8, seconds: u64| {
            let now = since.plus(Duration::from_secs(seconds));
            wait_for_members(&[node(status)], &[address(member)], "seen".to_owned(), now)
        };
        assert_eq!(wait("True", 2, 999).unwrap(), "seen");
        assert_eq!(wait("False", 2, 999).unwrap(), "seen");
        assert_eq!(wait("Unknown", 3, 999).unwrap(), "seen");

        let progress = wait("Unknown", 2, 0).unwrap();
        assert!(progress.starts_with("node node-2 has been silent since 2026-03-01 10:00:00Z; "));
        assert!(progress.contains("`windlass start ovn-central-remove --node node-2`"));
        assert_eq!(wait("Unknown", 2, 239).unwrap(), progress);
        let error = wait("Unknown", 2, 240).unwrap_err();
        assert_eq!((error.kind, error.message), (FailureKind::Permanent, progress));
    }
}
