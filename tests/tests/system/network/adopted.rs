//! Adopting a manually started network migration at every possible stopping point. The run
//! continues without repeating manual steps. Each node reboots once to be prepared and once into
//! the new plugin.

use std::time::Duration;

use futures::FutureExt as _;
use serde_json::{Value, json};
use windlass_cluster::exec::{CommandEffect, Exec};
use windlass_cluster::{Cluster, Settings};
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::shape::NetworkPlugin;
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{NAMESPACES, NETWORKS_CONFIG, NETWORKS_OPERATOR, NODES, PODS};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{Hooks, Proof, RunOutcome, TestCluster, on_paused_time, proofs};

/// Where the manual migration stopped.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Stop {
    /// The migration was just requested.
    Asked,
    /// Some nodes are prepared.
    Rolling,
    Prepared,
    Switched,
    /// One worker and one control-plane node have since rebooted, by `shutdown -r +1`.
    RebootedInPart,
    Rebooted,
    Ended,
    SettingsGone,
    Done,
}

const NAMESPACE: &str = "openshift-machine-config-operator";
const DAEMON: &str = "machine-config-daemon";

async fn advance_minutes(simulated: &TestCluster, minutes: u64) {
    simulated.sim.clock().sleep(Duration::from_secs(60 * minutes)).await;
}

fn set(simulated: &TestCluster, operator: bool, field: &[&str], value: &Value) {
    let resource = if operator { &NETWORKS_OPERATOR } else { &NETWORKS_CONFIG };
    let edit = |object: &mut Value| {
        let place = field.iter().fold(object, |object, key| &mut object[key]);
        *place = value.clone();
    };
    simulated.sim.store().modify(resource, None, "cluster", edit).expect("it is there");
}

/// `oc rsh` into the daemon's pod, and `shutdown -r +1` on the host.
pub(crate) async fn shut_down(simulated: &TestCluster, node: &str) {
    let client = kube::Client::new(simulated.sim.service(), "default");
    let cluster = Cluster::from_client(client, Settings::simulated(simulated.clock().clone()))
        .await
        .expect("the cluster answers");
    let pods = simulated.sim.store().list(&PODS);
    let daemon = |pod: &&std::sync::Arc<Value>| {
        pod["spec"]["nodeName"] == node
            && pod["metadata"]["namespace"] == NAMESPACE
            && pod["metadata"]["labels"]["app"] == DAEMON
    };
    let pod = pods.iter().find(daemon).expect("a daemon")["metadata"]["name"]
        .as_str()
        .expect("a name")
        .to_owned();
    let words = ["chroot", "/rootfs", "shutdown", "-r", "+1"];
    let limit = Duration::from_secs(60);
    let exec = Exec {
        namespace: NAMESPACE,
        pod: &pod,
        container: DAEMON,
        words: &words,
        effect: CommandEffect::Write,
        limit,
        max_bytes: 1 << 16,
    };
    // Retry on a broken connection, like the vendor's script.
    let mut is_found = false;
    for _ in 0..3 {
        is_found = is_found || cluster.exec(&exec).await.is_ok_and(|ended| ended.code == 0);
    }
    assert!(is_found, "{node} can't be told");
}

/// Performs the vendor's manual steps up to `stop`.
async fn by_hand(simulated: &TestCluster, stop: Stop) {
    set(simulated, true, &["spec", "migration"], &json!({"networkType": "OVNKubernetes"}));
    if stop == Stop::Rolling {
        advance_minutes(simulated, 12).await;
        let counts = simulated.sim.reboot_counts();
        assert!(
            counts.values().any(|times| *times == 1) && counts.values().any(|times| *times == 0),
            "{counts:?}"
        );
    }
    if stop <= Stop::Rolling {
        return;
    }
    advance_minutes(simulated, 12 * 60).await;
    if stop >= Stop::Switched {
        set(simulated, false, &["spec", "networkType"], &json!("OVNKubernetes"));
        advance_minutes(simulated, 3).await;
    }
    let rebooted: &[&str] = match stop {
        Stop::RebootedInPart => &["worker-0", "master-1"],
        Stop::Rebooted | Stop::Ended | Stop::SettingsGone | Stop::Done => {
            &["worker-0", "worker-1", "master-0", "master-1", "master-2"]
        }
        Stop::Asked | Stop::Rolling | Stop::Prepared | Stop::Switched => &[],
    };
    for node in rebooted {
        shut_down(simulated, node).await;
    }
    advance_minutes(simulated, if rebooted.is_empty() { 0 } else { 60 }).await;
    if stop >= Stop::Ended {
        set(simulated, true, &["spec", "migration"], &Value::Null);
    }
    if stop >= Stop::SettingsGone {
        set(simulated, true, &["spec", "defaultNetwork", "openshiftSDNConfig"], &Value::Null);
    }
    if stop >= Stop::Done {
        simulated
            .sim
            .store()
            .delete(&NAMESPACES, None, "openshift-sdn", &Preconditions::default())
            .expect("it is there");
    }
    advance_minutes(simulated, 3).await;
}

fn shape() -> ClusterShape {
    // A health check would replace slow-booting nodes during the manual steps.
    let shape = ClusterShape {
        network: NetworkPlugin::Sdn,
        health_check_minutes: None,
        ..ClusterShape::default()
    };
    shape.with_nodes("3+2").expect("a shape")
}

fn test_cluster() -> TestCluster {
    TestCluster::new("sdn-to-ovn", shape(), Scenario::default())
}

fn input() -> Value {
    json!({"adopt": true})
}

/// A run's writes, by purpose.
fn writes(simulated: &TestCluster) -> Vec<&'static str> {
    let effects = simulated.effects();
    let known = |effect: &String| match effect {
        effect if effect.contains("/exec?") => None,
        effect if effect.contains("config.openshift.io/v1/networks") => Some("switch"),
        effect
            if effect.contains("operator.openshift.io/v1/networks")
                && effect.contains("openshiftSDNConfig") =>
        {
            Some("settings")
        }
        effect
            if effect.contains("operator.openshift.io/v1/networks")
                && effect.contains("\"migration\":null") =>
        {
            Some("end")
        }
        effect if effect.contains("namespaces/openshift-sdn") => Some("namespace"),
        _ => Some("something else"),
    };
    effects.iter().filter_map(known).collect()
}

/// The number of reboot requests that the run sent.
fn rebooted_nodes(simulated: &TestCluster) -> usize {
    simulated.effects().iter().filter(|effect| effect.contains("systemd-run")).count()
}

fn assert_migrated(simulated: &TestCluster) {
    for (node, times) in simulated.sim.reboot_counts() {
        assert_eq!(times, 2, "{node} rebooted {times} times");
    }
    let store = simulated.sim.store();
    let config = store.get(&NETWORKS_CONFIG, None, "cluster").expect("it is there");
    assert!(
        config["status"]["networkType"] == "OVNKubernetes"
            && config["status"]["migration"].is_null(),
        "{config}"
    );
    let operator = store.get(&NETWORKS_OPERATOR, None, "cluster").expect("it is there");
    assert!(
        operator["spec"]["migration"].is_null()
            && operator["spec"]["defaultNetwork"]["openshiftSDNConfig"].is_null()
    );
    assert!(store.get(&NAMESPACES, None, "openshift-sdn").is_none());
    assert!(simulated.state().is_some_and(|state| state.held.is_empty()), "nothing is owed");
}

/// Catches: nodes that already rebooted are rebooted again.
#[test]
fn run_continues_from_each_manual_stopping_point() {
    let all = ["switch", "end", "settings", "namespace"];
    let check = |stop: Stop, expected: &[&str], left: usize| {
        on_paused_time(async {
            let simulated = test_cluster();
            by_hand(&simulated, stop).await;
            let before = rebooted_nodes(&simulated);
            let approvals = ["adopt", "etcd-backup", "switch-network"].map(str::to_owned);
            simulated.run(&input(), &approvals).await;
            assert_eq!(
                simulated.ending(),
                RunOutcome::Completed,
                "{stop:?}: {}",
                simulated.last_failure()
            );
            assert_eq!(
                (writes(&simulated).as_slice(), rebooted_nodes(&simulated) - before),
                (expected, left),
                "{stop:?}"
            );
            assert_migrated(&simulated);
        });
    };
    check(Stop::Asked, &all, 5);
    check(Stop::Rolling, &all, 5);
    check(Stop::Prepared, &all, 5);
    check(Stop::Switched, &all[1..], 5);
    check(Stop::RebootedInPart, &all[1..], 3);
    check(Stop::Rebooted, &all[1..], 0);
    check(Stop::Ended, &all[2..], 0);
    check(Stop::SettingsGone, &all[3..], 0);
    check(Stop::Done, &[], 0);
}

#[test]
fn nothing_changes_before_the_findings_are_approved() {
    on_paused_time(async {
        let simulated = test_cluster();
        by_hand(&simulated, Stop::RebootedInPart).await;
        let before = simulated.effects().len();
        simulated.run(&input(), &[]).await;
        simulated.assert_at_gate("adopt");
        assert_eq!(simulated.effects().len(), before);
        let question = simulated.gate_text("adopt");
        for part in [
            "network.config: spec.networkType OVNKubernetes, status.networkType OVNKubernetes, \
             status.migration OVNKubernetes",
            "5 of 5 nodes are prepared for OVN-Kubernetes",
            "Already done, not repeated:",
            "- the reboot of master-1, worker-0",
            "- reboot master-0, master-2, worker-1 once",
        ] {
            assert!(question.contains(part), "{part}: {question}");
        }
    });
}

/// Manual work continues while the gate is open, so the approval is stale.
///
/// Catches: the second check is skipped.
#[test]
fn manual_progress_during_the_gate_needs_a_new_approval() {
    on_paused_time(async {
        let simulated = test_cluster();
        by_hand(&simulated, Stop::Prepared).await;
        simulated.run(&input(), &["etcd-backup", "switch-network"].map(str::to_owned)).await;
        simulated.assert_at_gate("adopt");
        set(&simulated, false, &["spec", "networkType"], &json!("OVNKubernetes"));
        advance_minutes(&simulated, 3).await;
        shut_down(&simulated, "worker-1").await;
        advance_minutes(&simulated, 30).await;
        simulated.approve("adopt").await.expect("an open gate");
        assert_eq!(
            simulated.ending(),
            RunOutcome::AtGates(vec!["adopt".to_owned()]),
            "it is another step now"
        );
        let question = simulated.gate_text("adopt");
        assert!(question.contains("- the reboot of worker-1"), "{question}");
        // The approval still holds with one node fewer to reboot.
        shut_down(&simulated, "worker-0").await;
        advance_minutes(&simulated, 30).await;
        simulated.approve("adopt").await.expect("an open gate");
        simulated.assert_completed();
        assert_eq!(writes(&simulated), ["end", "settings", "namespace"]);
        assert_migrated(&simulated);
    });
}

fn assert_blocked(stop: Stop, edit: &dyn Fn(&TestCluster), part: &str) {
    on_paused_time(async {
        let simulated = test_cluster();
        if stop != Stop::Done {
            by_hand(&simulated, stop).await;
        }
        edit(&simulated);
        advance_minutes(&simulated, 3).await;
        let before = simulated.effects().len();
        let blockers = simulated.blockers(&input()).await.expect("a plan").join("\n");
        assert!(blockers.contains(part), "{stop:?}, {part}: the plan says: {blockers}");
        simulated.run(&input(), &["adopt".to_owned()]).await;
        let RunOutcome::Failed(error) = simulated.ending() else {
            panic!("{stop:?}: {:?}", simulated.ending())
        };
        assert!(error.contains(part), "the run: {error}");
        assert_eq!(simulated.effects().len(), before, "{stop:?}");
    });
}

#[test]
fn contradictory_or_unknown_state_blocks_plan_and_run() {
    // Nothing was done at all.
    assert_blocked(
        Stop::Done,
        &|_| {},
        "no migration to OVNKubernetes has started yet; run it with `windlass start sdn-to-ovn`",
    );
    let end = |simulated: &TestCluster| set(simulated, true, &["spec", "migration"], &Value::Null);
    assert_blocked(
        Stop::RebootedInPart,
        &end,
        "the migration was ended, but master-0, master-2, worker-1 have not rebooted",
    );
    assert_blocked(Stop::Rolling, &end, "they are being rolled back");
    let silence = |simulated: &TestCluster| {
        let when = When::default();
        simulated.sim.disturb(WorldFault::NodeSilent {
            when,
            node: "worker-1".to_owned(),
            minutes: None,
        });
    };
    assert_blocked(
        Stop::Rebooted,
        &silence,
        "can't tell whether worker-1 has rebooted since the switch: node worker-1 has been silent",
    );
    let lose = |simulated: &TestCluster| {
        let key = "machineconfiguration.openshift.io/currentConfig";
        let edit = |node: &mut Value| {
            node["metadata"]["annotations"][key] = json!("rendered-worker-older");
        };
        simulated.sim.store().modify(&NODES, None, "worker-1", edit).expect("it is there");
    };
    assert_blocked(Stop::Switched, &lose, "it would come back from its reboot without a network");
}

fn proof(before: for<'a> fn(&'a TestCluster) -> futures::future::LocalBoxFuture<'a, ()>) -> Proof {
    Proof {
        workflow: "sdn-to-ovn",
        input: input(),
        approvals: ["adopt", "etcd-backup", "switch-network"].map(str::to_owned).to_vec(),
        shape: shape(),
        hooks: Hooks {
            before,
            after: |simulated| async { assert_migrated(simulated) }.boxed_local(),
            // Reboot requests may repeat; only actual reboots count.
            effect: |effect| (!effect.contains("/exec?")).then(|| effect.to_owned()),
            ..Hooks::default()
        },
    }
}

fn half_rebooted() -> Proof {
    proof(|simulated| by_hand(simulated, Stop::RebootedInPart).boxed_local())
}

proofs!(@tests paused, half_rebooted().quick(), finish_in_a_pause("list-health-checks"));
proofs!(adopted, half_rebooted().quick(), |simulated, what| {
    let held: Vec<String> =
        simulated.state().map_or_default(|state| state.held.into_keys().collect());
    let effects = writes(simulated);
    if simulated.ending() == RunOutcome::Completed {
        assert!(held.is_empty(), "{what}: {held:?}");
    } else if rebooted_nodes(simulated) > 0 && !effects.contains(&"end") {
        assert!(held.iter().any(|key| key == "network-migration"), "{what}: {held:?}");
    }
});
proofs!(
    rolling,
    proof(|simulated| by_hand(simulated, Stop::Rolling).boxed_local()),
    [crash_at_every_append]
);
proofs!(
    an_hour_without_a_worker,
    half_rebooted().quick().away_for_hours(1),
    [crash_at_every_append]
);
