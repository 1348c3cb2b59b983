//! What it means when the machine-config daemon reports a node as `Degraded`.
//!
//! The state alone does not say whether the node is being updated, or whether it still fails:
//!
//! - The daemon also degrades a node that no pool has chosen, most often because someone has changed
//!   a managed file. Such a node [fails at rest](fails_at_rest). It stops a rollout, but it is not
//!   under way, and nothing will reboot it.
//! - The daemon retries a failed update, and never goes back to `Working`. The state and the old
//!   reason stay through the drain and the reboot, until the node is `Done`. The pool and the
//!   operator repeat them for as long. Such a node [is past its failure](is_past_failure).

use std::time::Duration;

use windlass_cluster::Snapshot;
use windlass_cluster::views::{
    Condition, Conditions as _, MachineConfigPool, Node, Status, excerpt,
};
use windlass_engine::Timestamp;

use super::cure::daemon_cure;
use super::nodes::subject;
use super::recorded::Symptom;
use super::{Concern, Reason};

/// After a boot, the daemon verifies the node and has it uncordoned before it reports `Done`.
const FINISHING: Duration = Duration::from_mins(2);

/// Whether the node is degraded although it has not been sent to another configuration.
/// upstream: changed-file-degrades
pub fn fails_at_rest(node: &Node) -> bool {
    is_failing(node)
        && !node.has_other_target()
        && !node.is_drained_by_operator()
        && !node.has_pending_drain_request()
}

/// Whether the node is degraded, and nothing shows that a later try has succeeded.
pub fn is_failing(node: &Node) -> bool {
    node.is_degraded() && !is_past_failure(node)
}

/// Whether the update of a degraded node has gone on. Before 4.15 no annotation announces a reboot,
/// so a drained node that is down counts too. If it stays down, that is reported instead.
/// upstream: degraded-until-done
fn is_past_failure(node: &Node) -> bool {
    let is_down = node.is_drained_by_operator() && node.says("Ready") != Status::True;
    node.is_rebooting() || !node.is_draining() && (node.has_drain_timed_out() || is_down)
}

/// Whether a degraded node is past its failure, or has only just come back from its reboot.
pub(crate) fn is_recovering(node: &Node, now: Timestamp) -> bool {
    node.is_degraded()
        && (is_past_failure(node) || node.has_other_target() && has_just_returned(node, now))
}

/// Whether a degraded pool only repeats failures that its nodes have left behind.
pub(crate) fn has_only_past_failures(snapshot: &Snapshot, pool: &MachineConfigPool) -> bool {
    let now = snapshot.now;
    let has_own_failure = pool.conditions().iter().any(|it| {
        it.status == Status::True
            && it.kind.ends_with("Degraded")
            && !matches!(it.kind.as_str(), "Degraded" | "NodeDegraded")
    });
    let nodes = || snapshot.nodes_of(pool);
    !has_own_failure
        && nodes().all(|node| !node.is_degraded() || is_recovering(node, now))
        // The pool's status follows a node's `Done` by some seconds.
        && nodes().any(|node| node.is_degraded() || has_just_returned(node, now))
}

fn has_just_returned(node: &Node, now: Timestamp) -> bool {
    let since = node.holds("Ready").and_then(Condition::since);
    since.is_some_and(|since| now.since(since) < FINISHING)
}

/// The failure that the node's daemon reports, with its cure.
pub(super) fn failure(node: &Node) -> Reason {
    let reported = excerpt(node.config_reason());
    let cause = match &*reported {
        "" => "no reason given",
        cause => cause,
    };
    Reason::waiting(subject(node), Symptom::ConfigFailed.because(cause))
        .graded(Concern::Broken)
        .remedy(daemon_cure(node))
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{healthy, node};

    use super::*;
    use crate::check::AcceptedFindings;
    use crate::condition::health::{Bearing, NextStep, findings};
    use crate::condition::{Round, configuring, moves};
    use crate::testing::annotate;

    const CHOSEN: (&str, &str) = ("desiredConfig", "r1");
    const DRAINING: (&str, &str) = ("desiredDrain", "drain-r1");
    const DRAINED: (&str, &str) = ("lastAppliedDrain", "drain-r1");
    const REBOOTING: (&str, &str) = ("post-config-action", "Rebooting");
    const TIMED_OUT: (&str, &str) = ("reason", "failed to drain node: worker-0 after 1 hour");

    fn degraded(annotations: &[(&str, &str)], ready: Status) -> Snapshot {
        let mut snapshot = healthy();
        node(&mut snapshot, "worker-0", |node| {
            annotate(node, &[("state", "Degraded"), ("reason", "why")]);
            annotate(node, annotations);
            node.status.conditions[0].status = ready;
        });
        snapshot
    }

    /// upstream: changed-file-degrades, degraded-until-done
    #[test]
    fn a_degraded_node_is_judged_by_how_far_its_update_is() {
        use Status::{True, Unknown};
        let fails = "!! node worker-0 cannot apply its configuration: why";
        let goes_on = "node worker-0 is moving to r1, after an earlier failure";
        let reboots = "node worker-0 is rebooting into r1";
        let blocked = "!! node worker-0 does not drain: failed to drain";
        for (annotations, ready, is_under_way, expected) in [
            (vec![], True, false, fails),
            (vec![], Unknown, false, fails),
            (vec![("desiredImage", "new")], True, true, fails),
            (vec![CHOSEN], True, true, fails),
            (vec![CHOSEN, DRAINING, DRAINED], True, true, fails),
            (vec![DRAINING, DRAINED], True, true, fails),
            (vec![CHOSEN, DRAINING, TIMED_OUT], True, true, blocked),
            (vec![CHOSEN, DRAINING, DRAINED, TIMED_OUT], True, true, goes_on),
            (vec![CHOSEN, DRAINING, DRAINED], Unknown, true, goes_on),
            (vec![CHOSEN, DRAINING, DRAINED, REBOOTING], True, true, reboots),
        ] {
            let snapshot = degraded(&annotations, ready);
            let node = &snapshot.nodes["worker-0"];
            assert_eq!(moves(node), is_under_way, "{annotations:?}");
            let found = configuring(node).unwrap().to_string();
            assert!(found.starts_with(expected), "{annotations:?}: {found}");
        }
    }

    #[test]
    fn a_node_with_a_changed_file_stops_the_rounds_without_being_under_way() {
        let snapshot = degraded(&[("reason", "content mismatch for file")], Status::True);
        let round = Round::of(&snapshot, &snapshot.pools["worker"]);
        assert!(round.under_way.is_empty() && round.has_nodes_out_of_service());
        let found = findings(&snapshot, &[], &NextStep::Other, &AcceptedFindings::new());
        assert_eq!(found[0].bearing, Bearing::Holds);
        let remedy = found[0].reason.remedy.as_deref().unwrap();
        assert!(remedy.contains("debug node/worker-0 -- chroot /host touch /run/machine-config"));
    }
}
