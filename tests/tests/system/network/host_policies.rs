//! Node network policies on the default route are backed up, then deleted by uid after a gate.
//! Others are left alone.

use std::time::Duration;

use futures::FutureExt as _;
use serde_json::{Value, json};
use windlass_engine::control::Action;
use windlass_sim::shape::NetworkPlugin;
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{NODENETWORKCONFIGURATIONPOLICIES as POLICIES, NODES};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{
    Hooks, Proof, RunOutcome, TestCluster, on_paused_time, recover_from_every_fault,
};

const GATES: [&str; 4] = ["delete-host-policies", "etcd-backup", "prepare-nodes", "switch-network"];

fn policy(name: &str, interface: &str, kind: &str) -> Value {
    json!({
        "apiVersion": "nmstate.io/v1",
        "kind": "NodeNetworkConfigurationPolicy",
        "metadata": {"name": name, "labels": {"team": "net"}},
        "spec": {
            "nodeSelector": {"kubernetes.io/os": "linux"},
            "desiredState": {"interfaces": [{"name": interface, "type": kind, "mtu": 9000}]},
        },
    })
}

/// Hosts with their default route on a two-port bond, and two policies, one of which configures the
/// bond.
fn shape() -> ClusterShape {
    let shape = ClusterShape {
        network: NetworkPlugin::Sdn,
        health_check_minutes: None,
        ..ClusterShape::default()
    };
    let mut shape = shape.with_nodes("3+2").expect("a shape");
    for node in ["master-0", "master-1", "master-2", "worker-0", "worker-1"] {
        shape.objects.push(json!({
            "apiVersion": "nmstate.io/v1beta1",
            "kind": "NodeNetworkState",
            "metadata": {"name": node},
            "status": {
                "currentState": {
                    "interfaces": [
                        {
                            "name": "bond0",
                            "type": "bond",
                            "link-aggregation": {"port": ["eno1", "eno2"]},
                        },
                        {"name": "eno5", "type": "ethernet"},
                    ],
                    "routes": {
                        "running": [{"destination": "0.0.0.0/0", "next-hop-interface": "bond0"}],
                    },
                },
            },
        }));
    }
    shape.objects.push(policy("bond0-static", "bond0", "bond"));
    shape.objects.push(policy("storage-net", "eno5", "ethernet"));
    shape
}

fn names(cluster: &TestCluster) -> Vec<String> {
    let policies = cluster.sim.store().list(&POLICIES);
    policies
        .iter()
        .filter_map(|policy| policy["metadata"]["name"].as_str().map(str::to_owned))
        .collect()
}

fn assert_migrated(cluster: &TestCluster) {
    assert_eq!(names(cluster), ["storage-net"]);
    for node in cluster.sim.store().list(&NODES) {
        let ready =
            |condition: &Value| condition["type"] == "Ready" && condition["status"] == "True";
        assert!(
            node["status"]["conditions"].as_array().is_some_and(|all| all.iter().any(ready)),
            "{}",
            node["metadata"]["name"]
        );
    }
    assert!(
        cluster.sim.reboot_counts().values().all(|times| *times == 2),
        "{:?}",
        cluster.sim.reboot_counts()
    );
}

/// Catches: the gate is skipped; every policy is treated as conflicting.
#[test]
fn default_route_policy_is_deleted_at_a_gate_and_can_be_restored() {
    on_paused_time(async {
        let cluster = TestCluster::new("sdn-to-ovn", shape(), Scenario::default());
        cluster
            .run(&json!({}), &GATES[1..].iter().map(ToString::to_string).collect::<Vec<_>>())
            .await;
        cluster.assert_at_gate(GATES[0]);
        assert!(
            cluster.effects().is_empty() && names(&cluster).len() == 2,
            "{:?}",
            cluster.effects()
        );
        let question = cluster.gate_text(GATES[0]);
        assert!(
            question.contains("bond0-static: it configures bond0")
                && !question.contains("storage-net"),
            "{question}"
        );
        cluster.approve(GATES[0]).await.expect("an open gate");
        cluster.assert_completed();
        assert_migrated(&cluster);
        let result = format!("{:?}", cluster.state().expect("it is there").ended);
        let path = result
            .split('`')
            .find_map(|part| part.strip_prefix("oc create -f "))
            .expect("the command that makes it again");
        let copy: Value =
            serde_json::from_str(&std::fs::read_to_string(path).expect("the copy is there"))
                .expect("it is JSON");
        let mut expected = policy("bond0-static", "bond0", "bond");
        expected["metadata"]["annotations"] = Value::Null;
        assert_eq!(copy["items"], json!([expected]));
    });
}

/// The policy is recreated under the same name while the gate is open.
#[test]
fn recreated_policy_is_left_alone_and_reported() {
    on_paused_time(async {
        let cluster = TestCluster::new("sdn-to-ovn", shape(), Scenario::default());
        cluster.run(&json!({}), &["etcd-backup".to_owned()]).await;
        let store = cluster.sim.store();
        store
            .delete(&POLICIES, None, "bond0-static", &Preconditions::default())
            .expect("it is there");
        store.create(&POLICIES, policy("bond0-static", "eno5", "ethernet")).expect("it is gone");
        for gate in GATES.into_iter().filter(|gate| *gate != "etcd-backup") {
            cluster.approve(gate).await.expect("an open gate");
        }
        cluster.assert_completed();
        assert_eq!(names(&cluster), ["bond0-static", "storage-net"]);
        let result = format!("{:?}", cluster.state().expect("it is there").ended);
        assert!(
            result.contains("policy bond0-static was replaced in the meantime and left alone"),
            "{result}"
        );
    });
}

#[test]
fn a_policy_that_returns_is_asked_about_and_the_switch_gets_fresh_backups() {
    on_paused_time(async {
        let cluster = TestCluster::new("sdn-to-ovn", shape(), Scenario::default());
        let backups = tempfile::tempdir().unwrap();
        let settings = json!({"dir": backups.path(), "access": {"ssh": {"user": "core"}}});
        let approvals = [GATES[0], GATES[2]].map(str::to_owned);
        cluster.run(&json!({"etcd_backup": settings}), &approvals).await;
        let again = policy("bond0-static", "bond0", "bond");
        cluster.sim.store().create(&POLICIES, again).unwrap();
        let hours = Duration::from_hours(3);
        cluster.sim.clock().sleep(hours).await;
        let waits = tokio::time::timeout(hours, cluster.approve("switch-network"));
        assert!(waits.await.is_err(), "{:?}", cluster.ending());
        assert!(cluster.gate_text("despite-1").contains("bond0-static"));
        assert_eq!(names(&cluster).len(), 2);

        cluster.approve("despite-1").await.unwrap();
        cluster.assert_completed();
        assert_migrated(&cluster);
        assert_eq!(std::fs::read_dir(backups.path()).unwrap().count(), 2);
        let result = format!("{:?}", cluster.state().unwrap().ended);
        assert_eq!(result.matches("copy of the network's").count(), 2);
    });
}

#[test]
fn rejecting_the_deletion_ends_the_run_with_nothing_changed() {
    on_paused_time(async {
        let cluster = TestCluster::new("sdn-to-ovn", shape(), Scenario::default());
        cluster.run(&json!({}), &["etcd-backup".to_owned()]).await;
        cluster
            .send(Action::Reject { gate: GATES[0].to_owned() })
            .expect("a journal")
            .expect("an open gate");
        cluster.resume(None).await.expect("it works");
        assert!(
            matches!(cluster.ending(), RunOutcome::Failed(_)) && cluster.effects().is_empty(),
            "{:?}",
            cluster.effects()
        );
    });
}

#[test]
fn deleting_policies_survives_crashes_and_lost_replies() {
    let proof = Proof {
        workflow: "sdn-to-ovn",
        input: json!({}),
        approvals: GATES.map(str::to_owned).to_vec(),
        shape: shape(),
        hooks: Hooks {
            after: |cluster| async { assert_migrated(cluster) }.boxed_local(),
            effect: |effect| (!effect.contains("/exec?")).then(|| effect.to_owned()),
            ..Hooks::default()
        },
    };
    recover_from_every_fault(&proof);
}
