//! ovn-central membership changes on modelled Raft, through crashes, repeats, failures and lost
//! replies.

use std::time::Duration;

use futures::FutureExt as _;
use serde_json::{Value, json};
use windlass_sim::ClusterShape;
use windlass_sim::ovn_central::{Database, KubeOvnShape, MemberSelection};
use windlass_tests::{Hooks, Proof, RunOutcome, TestCluster, proofs};

/// Three members and some spare nodes.
fn shape(version: &str) -> ClusterShape {
    let kube_ovn = KubeOvnShape { version: version.to_owned(), ..KubeOvnShape::default() };
    let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..ClusterShape::default() };
    shape.with_nodes("3+2").expect("a shape")
}

fn proof(workflow: &'static str, input: Value) -> Proof {
    let node = input["node"].as_str().unwrap_or_default().to_owned();
    Proof {
        workflow,
        input,
        approvals: vec![format!("kick-{node}")],
        shape: shape("1.13.2"),
        hooks: Hooks {
            before: |cluster| async { remember(cluster, "before").await }.boxed_local(),
            after: |cluster| assert_healthy(cluster).boxed_local(),
            effect: normalize_write,
            ..Hooks::default()
        },
    }
}

/// A worker replaces the middle member.
fn replace() -> Proof {
    proof("ovn-central-replace", json!({"node": "control-plane-2", "with": "worker-0"}))
}

/// Up to 1.11 the pods of ovs-ovn are restarted one by one.
fn replace_on_delete() -> Proof {
    Proof { shape: shape("1.11.0"), ..replace() }
}

fn add() -> Proof {
    let mut proof = proof("ovn-central-add", json!({"node": "worker-0"}));
    proof.hooks.after = |cluster| assert_nothing_lost(cluster).boxed_local();
    proof.hooks.opposite = Some(|| self::proof("ovn-central-remove", json!({"node": "worker-0"})));
    proof
}

fn remove() -> Proof {
    let mut remove = proof("ovn-central-remove", json!({"node": "control-plane-2"}));
    remove.hooks.opposite = Some(|| proof("ovn-central-add", json!({"node": "control-plane-2"})));
    remove
}

fn add_first() -> Proof {
    proof(
        "ovn-central-replace",
        json!({"node": "control-plane-2", "with": "worker-0", "add_first": true}),
    )
}

/// The first member, the initial leader of both databases, leaves and rejoins with empty databases.
fn replace_leader_by_itself() -> Proof {
    proof("ovn-central-replace", json!({"node": "control-plane-0", "with": "control-plane-0"}))
}

/// The control plane's label selects the members, so the Deployment is switched to Kube-OVN's. It
/// has every step of [`replace`].
fn replace_with_switch() -> Proof {
    let mut proof = replace();
    let label = "node-role.kubernetes.io/control-plane".to_owned();
    proof.shape.kube_ovn = Some(KubeOvnShape {
        label,
        selection: Some(MemberSelection::Both),
        monitor_member: 2,
        ..KubeOvnShape::talos()
    });
    proof.approvals.push("switch-node-label".to_owned());
    proof
}

/// Disk checks may repeat, a kick may go to any member's pod, and pod names differ between runs.
fn normalize_write(effect: &str) -> Option<String> {
    if let Some((_, command)) = effect.split_once("/exec?") {
        let words = command.split(['&', ' ']).filter_map(|word| word.strip_prefix("command="));
        return Some(words.collect::<Vec<_>>().join(" "));
    }
    if effect.contains("windlass-host-") {
        return None;
    }
    let generated = |set: &str| {
        effect.starts_with(&format!("delete /api/v1/namespaces/kube-system/pods/{set}-"))
    };
    let set = ["ovn-central", "ovs-ovn", "kube-ovn-monitor"].into_iter().find(|set| generated(set));
    Some(set.map_or_else(|| effect.to_owned(), |set| format!("delete a pod of {set}")))
}

/// Writes a name into both databases.
async fn remember(cluster: &TestCluster, what: &str) {
    let kube_ovn = cluster.sim.kube_ovn().expect("a Kube-OVN cluster");
    for (tool, verb) in [("ovn-nbctl", "ls-add"), ("ovn-sbctl", "chassis-add")] {
        let mut written = false;
        for node in kube_ovn.central_nodes() {
            let words: &[&str] = if verb == "ls-add" {
                &[tool, verb, what]
            } else {
                &[tool, verb, what, "geneve", "10.0.0.1"]
            };
            written |= kube_ovn.exec(&node, words).await.is_some_and(|output| output.code == 0);
            if written {
                break;
            }
        }
        assert!(written, "{tool} {verb} {what}");
    }
}

/// Asserts that every member is caught up in both databases, earlier data survives, and no server
/// was kicked twice.
async fn assert_nothing_lost(cluster: &TestCluster) {
    let kube_ovn = cluster.sim.kube_ovn().expect("a Kube-OVN cluster");
    // Let the newest pods become ready.
    cluster.sim.clock().sleep(Duration::from_secs(120)).await;
    assert_eq!(kube_ovn.violations().await, Vec::<String>::new());
    for node in kube_ovn.central_nodes() {
        let list = kube_ovn
            .exec(&node, &["ovn-nbctl", "--no-leader-only", "ls-list"])
            .await
            .expect("a running pod");
        assert!(
            String::from_utf8_lossy(&list.stdout).contains("before"),
            "{node} has lost what was written: {list:?}"
        );
    }
}

/// Nothing is lost, and one member was removed, once.
async fn assert_healthy(cluster: &TestCluster) {
    assert_nothing_lost(cluster).await;
    let kube_ovn = cluster.sim.kube_ovn().expect("a Kube-OVN cluster");
    for database in Database::BOTH {
        let kicks = kube_ovn.accepted_kicks();
        let kicks: Vec<_> = kicks.iter().filter(|((kicked, _), _)| *kicked == database).collect();
        assert!(kicks.len() == 1 && *kicks[0].1 == 1, "{database:?}: {kicks:?}");
    }
}

proofs!(@tests paused_exchange, replace_with_switch(), finish_in_a_pause("kick-ovn-server"));
proofs!(add, add(), assert_revert_pending_if_started);
proofs!(remove, remove(), assert_revert_pending_if_started);
proofs!(exchange, replace_with_switch(), assert_revert_pending_if_started);
proofs!(
    pods_restarted_one_by_one,
    replace_on_delete(),
    [recover_from_every_fault, repeat_every_activity]
);
proofs!(the_other_order, add_first(), [crash_at_every_append]);
proofs!(leader_comes_back_empty, replace_leader_by_itself(), [crash_at_every_append]);

/// The change is recorded as pending from its first write to its last.
fn assert_revert_pending_if_started(cluster: &TestCluster, what: &str) {
    let held: Vec<String> =
        cluster.state().map_or_default(|state| state.held.into_keys().collect());
    let kube_ovn = cluster.sim.kube_ovn().expect("a Kube-OVN cluster");
    let started = !kube_ovn.accepted_kicks().is_empty();
    let completed = cluster.ending() == RunOutcome::Completed;
    assert!(!completed || held.is_empty(), "{what}: done, and still owed: {held:?}");
    if !started || completed || !held.is_empty() {
        return;
    }
    // A cancel can still come while the run compares the workloads, after the change is complete.
    let members = kube_ovn.central_nodes();
    let replaces = cluster.state().is_some_and(|run| run.workflow == "ovn-central-replace");
    let is_whole = kube_ovn.violations().now_or_never() == Some(Vec::new());
    assert!(
        is_whole
            && !members.contains("control-plane-2")
            && members.contains("worker-0") == replaces,
        "{what}: begun, not done, and not owed: {members:?}"
    );
}

#[test]
fn the_judge_sees_the_kick() {
    windlass_tests::assert_judge_sees(&remove(), &["the kick of server"]);
}

#[test]
fn the_plans_are_as_recorded() {
    crate::recorded::assert_plan("ovn_central_add", &add());
    crate::recorded::assert_plan("ovn_central_remove", &remove());
    crate::recorded::assert_plan("ovn_central_replace", &replace());
}
