//! Tells a [silent node](crate::silent) that is rebooting from one that nobody has asked to go down.
//!
//! Every reboot makes a node silent, for 20 minutes on bare metal. So a node that may be rebooting as
//! planned is left to the diagnostics, which compare it with other boots. Any other silent node is
//! reported at once by each wait that can't end without it.

use std::time::Duration;

use windlass_cluster::shell::quote;
use windlass_cluster::views::{Conditions as _, Node, View as _};
use windlass_cluster::{CallError, Cluster, Query, Snapshot};

use super::nodes::{is_scaled_down, subject};
use super::{Concern, Reason, moves};
use crate::silent::SilentNode;

/// A virtual machine that has crashed is back by then, or its health check has deleted it.
const MAY_RETURN: Duration = Duration::from_mins(5);

/// Like [`SilentNode::check`], for the role of an update, which may list nodes but not get them.
pub async fn find_silence(cluster: &Cluster, name: &str) -> Result<Option<SilentNode>, CallError> {
    let query = Query { fields: Some(format!("metadata.name={name}")), ..Query::default() };
    let nodes: Vec<Node> = cluster.list(&query).await?;
    let node = nodes.iter().find(|node| node.name() == name);
    Ok(node.and_then(SilentNode::of))
}

/// The node's silence, unless a reboot, its removal or its first start may explain that.
pub fn unplanned_silence(node: &Node) -> Option<SilentNode> {
    // The daemon does not drain where the control plane is a single node. Playbooks, people and
    // our own steps cordon a node before they reboot it.
    let may_reboot = !node.is_draining()
        && (node.is_rebooting()
            || node.is_drained_by_operator()
            || node.config_state() == "Working"
            || node.spec.unschedulable);
    let is_leaving = is_scaled_down(node) || node.metadata.deletion_timestamp.is_some();
    SilentNode::of(node).filter(|_| !(may_reboot || is_leaving || node.is_joining()))
}

/// How a person ends a wait for a node that is down. It would not be enough to delete its pods,
/// since a pool and some operators wait for the node itself. Deleting a node deletes its pods by
/// force, so its machine must be off.
pub fn dead_node_remedy(node: &Node) -> String {
    let name = quote(node.name());
    if node.is_control_plane() {
        return format!(
            "bring {name} back, or replace it as OpenShift's \"Replacing an unhealthy etcd \
             member\" describes"
        );
    }
    format!(
        "bring {name} back, or make sure that its machine is off and run `oc delete node {name}`"
    )
}

/// Reports the silent nodes that a wait needs. That replaces its other `reasons` about them: no
/// change of a PDB ends the drain of such a node. `awaited` are the reasons of the wait's condition.
/// upstream: drain-awaits-silent-node
pub(crate) fn name_silent_nodes(
    reasons: &mut Vec<Reason>,
    awaited: &[Reason],
    snapshot: &Snapshot,
) {
    let version = snapshot.version();
    let is_hop = version.is_some_and(|version| version.holds("Progressing").is_some());
    for node in snapshot.restless_nodes() {
        let Some(silent) = unplanned_silence(node) else {
            continue;
        };
        let subject = subject(node);
        // A hop waits for the machine-config daemon on every Linux node.
        if !(is_hop && !node.is_windows() || awaited.iter().any(|it| it.subject == subject)) {
            continue;
        }
        let mut reason = silent.reason(dead_node_remedy(node));
        let is_recent = silent.since.is_some_and(|at| snapshot.now.since(at) < MAY_RETURN);
        if is_recent && !moves(node) {
            reason.concern = Concern::Slow;
        }
        reasons.retain(|it| it.subject != subject || it.concern == Concern::Odd);
        reasons.insert(0, reason);
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::NodeName;
    use windlass_cluster::testing::fixtures::{at, condition, healthy, node, version};
    use windlass_cluster::views::Status;

    use super::*;
    use crate::testing::{annotate, scale_down};

    fn silent_for(minutes: i64, name: &str, edit: impl FnOnce(&mut Node)) -> Snapshot {
        let mut snapshot = healthy();
        node(&mut snapshot, name, |node| {
            node.status.conditions[0].status = Status::Unknown;
            node.status.conditions[0].last_transition_time = Some(at(-minutes).to_datetime());
            edit(node);
        });
        snapshot
    }

    /// What a wait for this node reports, if its own reason is a blocked drain.
    fn reported(snapshot: &Snapshot, name: &str) -> Reason {
        let awaited = [Reason::waiting(format!("node {name}"), "does not drain")
            .graded(Concern::BlockedDrain(NodeName::new(name)))];
        let mut reasons = awaited.to_vec();
        name_silent_nodes(&mut reasons, &awaited, snapshot);
        assert_eq!(reasons.len(), 1, "{reasons:?}");
        reasons.remove(0)
    }

    #[test]
    fn only_a_silence_that_no_reboot_explains_is_reported() {
        let chosen = ("desiredConfig", "r1");
        let working = ("state", "Working");
        let draining = ("desiredDrain", "drain-r1");
        let drained = ("lastAppliedDrain", "drain-r1");
        for (minutes, annotations, expected) in [
            (0, vec![], Some(Concern::Slow)),
            (5, vec![], Some(Concern::Broken)),
            (0, vec![chosen], Some(Concern::Broken)),
            (0, vec![chosen, working, draining], Some(Concern::Broken)),
            (19, vec![chosen, working, draining, drained], None),
            (19, vec![chosen, working], None),
            (19, vec![("currentConfig", "")], None),
        ] {
            let snapshot = silent_for(minutes, "worker-0", |node| annotate(node, &annotations));
            let reason = reported(&snapshot, "worker-0");
            let concern = (reason.what != "does not drain").then_some(reason.concern);
            assert_eq!(concern, expected, "{minutes} min, {annotations:?}");
        }
        let edits: [fn(&mut Node); 3] = [
            scale_down,
            |node| node.spec.unschedulable = true,
            |node| node.status.conditions[0].status = Status::False,
        ];
        for edit in edits {
            let snapshot = silent_for(19, "worker-0", edit);
            assert_eq!(unplanned_silence(&snapshot.nodes["worker-0"]), None);
        }
    }

    #[test]
    fn only_a_worker_is_offered_for_deletion() {
        let remedy = |name| reported(&silent_for(5, name, |_| {}), name).remedy.unwrap();
        assert!(remedy("worker-0").ends_with("machine is off and run `oc delete node worker-0`"));
        assert!(!remedy("master-0").contains("delete"));
    }

    #[test]
    fn a_node_that_the_wait_does_not_name_matters_only_in_a_hop() {
        let mut snapshot = silent_for(5, "worker-0", |_| {});
        let mut reasons = Vec::new();
        name_silent_nodes(&mut reasons, &[], &snapshot);
        assert_eq!(reasons, []);
        version(&mut snapshot, |it| {
            it.status.conditions = vec![condition("Progressing", Status::True, "")];
        });
        name_silent_nodes(&mut reasons, &[], &snapshot);
        assert_eq!(reasons[0].since, Some(at(-5)));
    }
}
