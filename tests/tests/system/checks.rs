//! Checks that block a workflow, and accepting them.

use serde_json::{Value, json};
use windlass_sim::ovn_central::KubeOvnShape;
use windlass_sim::shape::NetworkPlugin;
use windlass_sim::store::ResourceType;
use windlass_sim::store::resources::{
    CLUSTERVERSIONS, EGRESSNETWORKPOLICIES, MACHINECONFIGPOOLS, NETWORKS_CONFIG,
};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{RunOutcome, TestCluster, on_paused_time};

fn accepting(check: &str) -> Value {
    json!([{"check": check, "reason": "it is known", "by": "ana"}])
}

fn on_sdn() -> TestCluster {
    let shape = ClusterShape {
        network: NetworkPlugin::Sdn,
        egress: true,
        ..ClusterShape::default()
    };
    TestCluster::new("sdn-to-ovn", shape, Scenario::default())
}

fn on_kube_ovn(version: &str) -> TestCluster {
    let kube_ovn = KubeOvnShape {
        version: version.to_owned(),
        ..KubeOvnShape::default()
    };
    let shape = ClusterShape {
        kube_ovn: Some(kube_ovn),
        ..ClusterShape::default()
    };
    TestCluster::new("ovn-central-replace", shape, Scenario::default())
}

/// The plan has this one blocker, and the run fails with it before any change.
async fn assert_blocked(cluster: &TestCluster, input: &Value, start: &str) {
    let blockers = cluster.blockers(input).await.unwrap();
    assert!(
        matches!(&blockers[..], [one] if one.starts_with(start)),
        "{blockers:?}"
    );
    cluster.run(input, &[]).await;
    let ending = cluster.ending();
    assert!(
        matches!(&ending, RunOutcome::Failed(error) if error.contains(start)),
        "{ending:?}"
    );
    assert_eq!(cluster.changes(), [""; 0]);
}

/// The plan only warns, and the run reaches its first gate.
async fn assert_accepted(cluster: &TestCluster, input: &Value, check: &str) {
    let plan = cluster.plan(input).await.unwrap();
    assert_eq!(plan.blockers, [""; 0]);
    let note = format!("{check}: accepted by ana (it is known): ");
    assert!(
        plan.warnings.iter().any(|line| line.starts_with(&note)),
        "{:?}",
        plan.warnings
    );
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
        cluster
            .sim
            .store()
            .modify(&MACHINECONFIGPOOLS, None, "worker", pause)
            .unwrap();
        let input = json!({"accepted_checks": accepting("network")});
        assert_blocked(&cluster, &input, "pool worker is paused").await;
    });
}

/// Records `manager` as the owner of a field of the spec, in an object of the Application `base`.
fn own(cluster: &TestCluster, kind: &ResourceType, name: &str, manager: &str, field: &str) {
    let mark = |object: &mut Value| {
        let fields = json!({"f:spec": {format!("f:{field}"): {}}});
        let metadata = &mut object["metadata"];
        metadata["managedFields"] =
            json!([{"manager": manager, "operation": "Update", "fieldsV1": fields}]);
        metadata["annotations"]["argocd.argoproj.io/tracking-id"] = json!("base:group/Kind:/name");
    };
    cluster.sim.store().modify(kind, None, name, mark).unwrap();
}

/// upstream: reconcilers-own-fields
#[test]
fn a_reconciler_blocks_an_update_only_if_it_owns_a_field_that_the_run_changes() {
    let owned = |kind: &ResourceType, name: &str, manager: &str, field: &str| {
        let cluster = TestCluster::new("eus-update", ClusterShape::default(), Scenario::default());
        own(&cluster, kind, name, manager, field);
        cluster
    };
    on_paused_time(async {
        let mut input = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14});
        for (name, manager, field) in [
            ("worker", "argocd-controller", "maxUnavailable"),
            ("master", "argocd-controller", "paused"),
            ("worker", "kubectl-patch", "paused"),
            ("worker", "helm", "paused"),
        ] {
            let plan = owned(&MACHINECONFIGPOOLS, name, manager, field)
                .plan(&input)
                .await
                .unwrap();
            assert_eq!(plan.blockers, [""; 0], "{manager} {field}");
            let warning = format!("reconcilers: pool {name} is managed by");
            assert!(plan.warnings.iter().any(|line| line.starts_with(&warning)));
        }
        let version = owned(
            &CLUSTERVERSIONS,
            "version",
            "config-policy-controller",
            "desiredUpdate",
        );
        let blocker = "reconcilers: spec.desiredUpdate of clusterversion version is owned by";
        assert_blocked(&version, &input, blocker).await;
        let pool = || owned(&MACHINECONFIGPOOLS, "worker", "argocd-controller", "paused");
        let blocker = "reconcilers: spec.paused of pool worker is owned by argocd-controller \
             (Application base), which would revert the run's change; remove";
        assert_blocked(&pool(), &input, blocker).await;
        let applied = owned(
            &MACHINECONFIGPOOLS,
            "worker",
            "argocd-controller",
            "maxUnavailable",
        );
        let key = "kubectl.kubernetes.io/last-applied-configuration";
        let store = applied.sim.store();
        store
            .modify(&MACHINECONFIGPOOLS, None, "worker", |pool| {
                pool["metadata"]["annotations"][key] = r#"{"spec":{"paused":false}}"#.into();
            })
            .unwrap();
        assert_blocked(&applied, &input, blocker).await;
        input["terms"] = json!({"accepted_checks": accepting("reconcilers")});
        assert_accepted(&pool(), &input, "reconcilers").await;
    });
}

#[test]
fn a_reconciler_that_owns_the_network_type_blocks_a_migration() {
    let owned = || {
        let cluster = on_sdn();
        own(
            &cluster,
            &NETWORKS_CONFIG,
            "cluster",
            "argocd-controller",
            "networkType",
        );
        // This migration pauses no pool.
        own(
            &cluster,
            &MACHINECONFIGPOOLS,
            "worker",
            "argocd-controller",
            "paused",
        );
        cluster
    };
    on_paused_time(async {
        let blocker = "spec.networkType of network.config cluster is owned by argocd-controller";
        assert_blocked(&owned(), &json!({}), blocker).await;
        let input = json!({"accepted_checks": accepting("reconcilers")});
        assert_accepted(&owned(), &input, "reconcilers").await;
    });
}
