//! Checks that block a workflow, and accepting them.

use serde_json::{Value, json};
use windlass_sim::ovn_central::KubeOvnShape;
use windlass_sim::shape::NetworkPlugin;
use windlass_sim::store::resources::{EGRESSNETWORKPOLICIES, MACHINECONFIGPOOLS};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{RunOutcome, TestCluster, on_paused_time};

fn accepting(check: &str) -> Value {
    json!([{"check": check, "reason": "it is known", "by": "ana"}])
}

fn on_sdn() -> TestCluster {
    let shape =
        ClusterShape { network: NetworkPlugin::Sdn, egress: true, ..ClusterShape::default() };
    TestCluster::new("sdn-to-ovn", shape, Scenario::default())
}

fn on_kube_ovn(version: &str) -> TestCluster {
    let kube_ovn = KubeOvnShape { version: version.to_owned(), ..KubeOvnShape::default() };
    let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..ClusterShape::default() };
    TestCluster::new("ovn-central-replace", shape, Scenario::default())
}

/// The plan has this one blocker, and the run fails with it before any change.
async fn assert_blocked(cluster: &TestCluster, input: &Value, start: &str) {
    let blockers = cluster.blockers(input).await.unwrap();
    assert!(matches!(&blockers[..], [one] if one.starts_with(start)), "{blockers:?}");
    cluster.run(input, &[]).await;
    let ending = cluster.ending();
    assert!(matches!(&ending, RunOutcome::Failed(error) if error.contains(start)), "{ending:?}");
    assert_eq!(cluster.changes(), [""; 0]);
}

/// The plan only warns, and the run reaches its first gate.
async fn assert_accepted(cluster: &TestCluster, input: &Value, check: &str) {
    let plan = cluster.plan(input).await.unwrap();
    assert_eq!(plan.blockers, [""; 0]);
    let note = format!("{check}: accepted by ana (it is known): ");
    assert!(plan.warnings.iter().any(|line| line.starts_with(&note)), "{:?}", plan.warnings);
    cluster.run(input, &[]).await;
    let ending = cluster.ending();
    assert!(matches!(ending, RunOutcome::AtGates(_)), "{ending:?}");
}

#[test]
fn a_blocker_of_a_migration_is_accepted_by_its_own_id() {
    let with_two_policies = || {
        let cluster = on_sdn();
        let store = cluster.sim.store();
        let first = &store.list(&EGRESSNETWORKPOLICIES)[0];
        let mut second = Value::clone(first);
        second["metadata"] = json!({"name": "second", "namespace": first["metadata"]["namespace"]});
        store.create(&EGRESSNETWORKPOLICIES, second).unwrap();
        cluster
    };
    on_paused_time(async {
        let other = json!({"accepted_checks": accepting("mtu")});
        assert_blocked(&with_two_policies(), &other, "namespace ").await;
        let input = json!({"accepted_checks": accepting("egress")});
        assert_accepted(&with_two_policies(), &input, "egress").await;
    });
}

#[test]
fn an_unknown_version_of_kube_ovn_is_accepted() {
    let input = |accepted: Value| {
        let settings = json!({"accepted_checks": accepted});
        json!({"node": "control-plane-2", "with": "worker-0", "add_first": true, "terms": settings})
    };
    on_paused_time(async {
        assert_blocked(&on_kube_ovn("nightly"), &input(json!([])), "the image ").await;
        let input = input(accepting("unknown-version"));
        assert_accepted(&on_kube_ovn("nightly"), &input, "unknown-version").await;
    });
}

/// Catches: an edited plan file accepts what the command line refuses.
#[test]
fn a_blocker_that_guards_data_or_quorum_stays_when_an_input_accepts_it() {
    on_paused_time(async {
        for check in ["ovn-central", "unknown-version"] {
            let settings = json!({"accepted_checks": accepting(check)});
            let input = json!({"node": "control-plane-2", "with": "worker-0", "terms": settings});
            assert_blocked(&on_kube_ovn("1.16.1"), &input, "Kube-OVN 1.16.1 deletes").await;
        }
        let cluster = on_sdn();
        let pause = |pool: &mut Value| pool["spec"]["paused"] = json!(true);
        cluster.sim.store().modify(&MACHINECONFIGPOOLS, None, "worker", pause).unwrap();
        let input = json!({"accepted_checks": accepting("network")});
        assert_blocked(&cluster, &input, "pool worker is paused").await;
    });
}
