use windlass_cluster::testing::fixtures::{at, condition, healthy, node, pool};

use super::*;
use crate::check::AcceptedFindings;
use crate::condition::health::{Bearing, NextStep, findings};
use crate::condition::{Round, drains_blocked, moves, pool_rolled_out};
use crate::testing::annotate as set;

const OLD: &str = "rendered-worker-r0";
const NEW: &str = "rendered-worker-r1";
const FORCE: &str = "touch /run/machine-config-daemon-force";

fn with(edit: impl FnOnce(&mut Node)) -> Snapshot {
    let mut snapshot = healthy();
    node(&mut snapshot, "worker-0", edit);
    snapshot
}

/// The remedy of the node's finding, which the preflight and the rechecks show.
fn advice(snapshot: &Snapshot) -> String {
    let found = findings(snapshot, &[], &NextStep::Other, &AcceptedFindings::new());
    let of_node = found.iter().find(|it| it.key.check == "nodes").unwrap();
    of_node.reason.remedy.clone().unwrap()
}

/// upstream: daemon-reasons
#[test]
fn each_reason_of_the_daemon_has_its_cure_with_and_without_a_pending_update() {
    let drift = |cause: &str| format!("unexpected on-disk state validating against {OLD}: {cause}");
    let pull = |cause: &str| format!("failed to update OS to quay.io/os after retries: {cause}");
    let own = |reason: &str| reason.to_owned();
    let missing = format!("machineconfig.machineconfiguration.openshift.io \"{OLD}\" not found");
    // The reason, words of its cure, whether the force file helps, and whether a revert does.
    for (reason, cure, forces, reverts) in [
        (own("content mismatch for file \"/etc/a\""), "restore that file", true, false),
        (drift("could not stat file \"/etc/a\""), "restore that file", true, false),
        (drift("unit \"a\" expected enabled=true"), "or unit", true, false),
        (drift("mode mismatch for file: \"/etc/a\""), "the mode", true, false),
        (drift("expected target osImageURL \"a\""), "ostree-finalize", true, false),
        (drift("missing expected kernel arguments: [a]"), "kargs --append", false, false),
        (missing, "create it again", false, false),
        (own("bootstrap generated MC a does not match"), "installed with", false, false),
        (own("can't reconcile config a with b: disks"), "no retry helps", false, true),
        (pull("manifest unknown"), "its mirror has that image", false, true),
        (pull("No space left on device"), "free space", false, false),
        (pull("error: Transaction in progress"), "restart rpm-ostreed", false, false),
        (pull("error: Could not depsolve transaction"), "layered", false, true),
        (own("open /usr/a: read-only file system"), "correct its", false, true),
        (own("could not apply update: restarting crio"), "node-logs", false, true),
        (own("failed to uncordon node: a after 10 minutes"), "controller", false, false),
        (own("reboot command failed"), "reboot it by hand", false, false),
        (own("something new"), "its log has more", false, true),
    ] {
        for desired in [OLD, NEW] {
            let mut snapshot = with(|it| {
                set(it, &[("state", "Degraded"), ("reason", &reason)]);
                set(it, &[("desiredConfig", desired)]);
            });
            pool(&mut snapshot, "worker", |it| {
                desired.clone_into(&mut it.spec.configuration.name);
            });
            let advice = advice(&snapshot);
            let found = (advice.contains(FORCE), advice.contains(TAKE_BACK));
            assert!(advice.contains(cure), "{reason}: {advice}");
            assert_eq!(found, (forces, reverts && desired == NEW), "{reason}: {advice}");
        }
    }
}

#[test]
fn a_node_that_is_not_ready_gets_the_cure_for_its_condition() {
    let network = "container runtime network not ready: NetworkPluginNotReady";
    for (status, message, cure) in [
        (Status::False, network, "its network plugin"),
        (Status::False, "container runtime is down", "-u crio"),
        (Status::False, "other", "-u kubelet"),
        (Status::Unknown, "", "bring worker-0 back"),
    ] {
        let snapshot = with(|it| it.status.conditions = vec![condition("Ready", status, message)]);
        assert!(advice(&snapshot).contains(cure), "{}", advice(&snapshot));
    }
}

/// upstream: unavailable-node-keeps-change
#[test]
fn a_node_that_a_withdrawn_change_holds_is_sent_back() {
    use Status::{False, True, Unknown};
    let unwritable = "open /usr/a: read-only file system";
    let missing = format!("machineconfig.machineconfiguration.openshift.io \"{NEW}\" not found");
    for (current, reason, ready, target, is_sent_back) in [
        (NEW, "", False, OLD, true),
        (NEW, "", False, NEW, false),
        (NEW, "", Unknown, OLD, false),
        (OLD, unwritable, True, OLD, true),
        (OLD, unwritable, True, NEW, false),
        (OLD, missing.as_str(), True, OLD, true),
        (OLD, "content mismatch for file", True, OLD, false),
    ] {
        let mut snapshot = with(|it| {
            let state = if reason.is_empty() { "Done" } else { "Degraded" };
            set(it, &[("currentConfig", current), ("desiredConfig", NEW)]);
            set(it, &[("state", state), ("reason", reason)]);
            it.status.conditions[0].status = ready;
        });
        pool(&mut snapshot, "worker", |it| {
            target.clone_into(&mut it.spec.configuration.name);
        });
        let advice = advice(&snapshot);
        let command = format!("/desiredConfig={OLD}");
        assert_eq!(advice.contains(&command), is_sent_back, "{advice}");
        for held in Round::of(&snapshot, &snapshot.pools["worker"]).standstill() {
            assert_eq!(held.remedy.unwrap().contains(&command), is_sent_back);
        }
    }
}

/// upstream: drain-request-stays
#[test]
fn a_drain_request_that_was_left_on_a_node_is_the_only_cause() {
    for applied in ["drain-r0", "uncordon-r0"] {
        let mut snapshot = with(|it| {
            set(it, &[("desiredDrain", "drain-r0"), ("lastAppliedDrain", applied)]);
            it.spec.unschedulable = true;
        });
        snapshot.draining_since = std::sync::Arc::new([("worker-0".to_owned(), at(-30))].into());
        assert!(!moves(&snapshot.nodes["worker-0"]));
        assert_eq!(drains_blocked(&snapshot), []);
        assert!(advice(&snapshot).contains(&format!("/desiredDrain=uncordon-{OLD}")));
        let found = findings(&snapshot, &[], &NextStep::Other, &AcceptedFindings::new());
        assert_eq!(found[0].bearing, Bearing::Holds);
        let verdict = pool_rolled_out(&snapshot, &"worker".into(), None).to_string();
        let cause = "!! node worker-0 is done, but stays cordoned by a drain request";
        assert!(verdict.starts_with(cause), "{verdict}");
    }
}
