//! `hosted-pool-replace` on each platform, and through crashes, repeats, failures and lost replies.

use futures::FutureExt as _;
use serde_json::{Value, json};
use windlass_activities::hosted::replace::{DeleteNodePool, PoolChanges, successor_name};
use windlass_cluster::HostedName;
use windlass_sim::ClusterShape;
use windlass_sim::hosted::HostedShape;
use windlass_sim::hosted::shape::{managed, target};
use windlass_sim::store::resources::{NODEPOOLS, NODES, PDBS, PODS};
use windlass_tests::{Hooks, Proof, TestCluster, proofs};

use super::update::support::{
    HostedTrial, MINUTE, accepting, assert_changes_recorded, assert_has, hosted, inside, names,
    only, settings, staged,
};

const REPLACE: &str = "hosted-pool-replace";
const GATES: [&str; 3] = ["drain-wave-1", "drain-wave-2", "delete-pool"];

fn input(cluster: &str, changes: &Value) -> Value {
    json!({
        "terms": settings(cluster),
        "pool": format!("{cluster}-a"),
        "name": "new",
        "changes": changes,
        "wave_size": 1,
    })
}

fn in_place() -> Value {
    json!({"management.upgradeType": "InPlace"})
}

fn pool(cluster: &TestCluster, name: &str) -> Option<Value> {
    let found = cluster.sim.store().get(&NODEPOOLS, Some("clusters"), name);
    found.map(|pool| (*pool).clone())
}

fn assert_replaced(cluster: &TestCluster, old: &str) {
    assert_eq!(pool(cluster, old), None);
    let new = pool(cluster, "new").unwrap();
    assert_eq!(new["status"]["replicas"], new["spec"]["replicas"]);
    assert_eq!(hosted(cluster).lost_machines(), []);
    assert!(cluster.state().unwrap().held.is_empty());
}

fn proof() -> Proof {
    let mut shape = only("web");
    managed(&mut shape).pace = 0.02;
    let pools = &mut target(&mut shape, "web").pools;
    pools[0].nodes = 1;
    Proof {
        workflow: REPLACE,
        input: input("web", &in_place()),
        approvals: names(&GATES),
        shape,
        hooks: Hooks {
            after: |cluster| async { assert_replaced(cluster, "web-a") }.boxed_local(),
            ..Hooks::default()
        },
    }
}

proofs!(replace, proof(), |cluster, what| {
    let is_kept = |pool: Value| pool["metadata"]["deletionTimestamp"].is_null();
    if pool(cluster, "web-a").is_some_and(is_kept) {
        assert_changes_recorded(cluster, what);
        let is_on_record = !cluster.state().unwrap().held.is_empty();
        assert!(is_on_record || pool(cluster, "new").is_none(), "{what}");
    }
});

#[tokio::test(start_paused = true)]
async fn each_platform_gets_its_new_pool_and_the_others_stay_untouched() {
    for (cluster, path, value) in [
        ("shop", "management.upgradeType", "Replace"),
        ("lab", "platform.kubevirt.compute.memory", "48Gi"),
        ("web", "platform.aws.instanceType", "m7i.4xlarge"),
    ] {
        let shape = HostedShape { pace: 0.2, ..HostedShape::default() };
        let trial = HostedTrial::new(REPLACE, ClusterShape::management(shape)).await;
        let input = input(cluster, &json!({path: value}));
        assert_eq!(trial.warnings(&input).await, "");
        trial.start(&input, &[]).await;
        for gate in GATES {
            trial.at_gate(gate);
            assert!(pool(&trial.cluster, &format!("{cluster}-a")).is_some());
            trial.cluster.approve(gate).await.unwrap();
        }
        trial.completed();
        assert_replaced(&trial.cluster, &format!("{cluster}-a"));
        super::roles::assert_within_roles(&trial.cluster, REPLACE, cluster);
        let new = pool(&trial.cluster, "new").unwrap();
        assert_eq!(
            new["spec"].pointer(&format!("/{}", path.replace('.', "/"))),
            Some(&json!(value))
        );
        assert_eq!(trial.before.check_maintenance(&trial.cluster.sim, cluster), []);
    }
}

#[tokio::test(start_paused = true)]
async fn a_protected_workload_that_fails_on_the_new_pool_holds_the_next_wave() {
    let trial = HostedTrial::new(REPLACE, only("web")).await;
    let mut input = input("web", &in_place());
    input["terms"]["extras"] = json!({"workloads": {"protect": ["store"]}});
    let guest = inside(&trial.cluster, "web");
    let before = guest.list_in(&PODS, "store");
    trial.start(&input, &GATES[..1]).await;
    trial.at_gate("drain-wave-2");
    let mut moved = guest.list_in(&PODS, "store");
    let name = |pod: &Value| pod["metadata"]["name"].as_str().unwrap().to_owned();
    moved.retain(|pod| before.iter().all(|old| name(old) != name(pod)));
    assert_eq!((moved.len(), before.len()), (1, 2));
    let crash = |pod: &mut Value| {
        pod["metadata"]["annotations"]["sim.windlass.dev/fails"] = json!("crash");
    };
    guest.modify(&PODS, Some("store"), &name(&moved[0]), crash).unwrap();
    trial.cluster.sim.clock().sleep(25 * MINUTE).await;
    trial.cluster.approve("drain-wave-2").await.unwrap();
    let words = ["Deployment store/checkout: 1 of 2 pods", "drain-wave-2"];
    assert_has(&trial.at_gate("despite-1"), &words);
}

#[tokio::test(start_paused = true)]
async fn a_rejection_uncordons_and_the_same_command_continues() {
    let trial = HostedTrial::new(REPLACE, only("web")).await;
    let input = input("web", &in_place());
    trial.start(&input, &GATES[..2]).await;
    trial.reject("delete-pool").await;
    assert_has(&trial.failed(), &["node pool web-a of clusters/web by new is unfinished"]);
    let trial = trial.next(REPLACE);
    trial.start(&input, &GATES).await;
    trial.completed();
    assert_replaced(&trial.cluster, "web-a");
    let created = trial.writes().iter().filter(|one| one.contains("\"NodePool\"")).count();
    assert_eq!(created, 1);
}

#[tokio::test(start_paused = true)]
async fn the_old_pool_stays_if_a_node_is_in_use_again_or_the_new_pool_is_down() {
    let trial = HostedTrial::new(REPLACE, only("web")).await;
    let mut input = input("web", &in_place());
    // Otherwise the comparison of workloads would wait for the node first.
    input["terms"]["extras"] = json!({"workloads": {"mode": "warn"}});
    trial.start(&input, &GATES[..2]).await;
    let guest = inside(&trial.cluster, "web");
    let node_of = |pool: &str| {
        let nodes = guest.list(&NODES);
        let is_its =
            |node: &Value| node["metadata"]["labels"]["hypershift.openshift.io/nodePool"] == pool;
        let node = nodes.iter().find(|node| is_its(node)).unwrap();
        node["metadata"]["name"].as_str().unwrap().to_owned()
    };
    let uncordon = |node: &mut Value| node["spec"]["unschedulable"] = json!(false);
    guest.modify(&NODES, None, &node_of("web-a"), uncordon).unwrap();
    let old = pool(&trial.cluster, "web-a").unwrap();
    let delete = DeleteNodePool {
        cluster: HostedName::new("clusters", "web").into(),
        pool: "web-a".to_owned(),
        uid: old["metadata"]["uid"].as_str().unwrap().to_owned(),
        successor: "new".to_owned(),
    };
    let refusal = trial.cluster.run_alone(delete.clone(), drop).await.unwrap_err();
    assert_has(&refusal.to_string(), &[&node_of("web-a"), "is not drained"]);
    hosted(&trial.cluster).silence("web", &node_of("new"), true);
    trial.cluster.sim.clock().sleep(2 * MINUTE).await;
    let refusal = trial.cluster.run_alone(delete, drop).await.unwrap_err();
    let words = ["node pool new is not ready", &node_of("new")];
    assert_has(&refusal.to_string(), &words);
    let person = async {
        trial.cluster.sim.clock().sleep(3 * MINUTE).await;
        assert_has(&trial.said(), &["before delete-pool", &node_of("new")]);
        assert!(pool(&trial.cluster, "web-a").unwrap()["metadata"]["deletionTimestamp"].is_null());
        let node = guest.get(&NODES, None, &node_of("web-a")).unwrap();
        assert_eq!(node["spec"]["unschedulable"], true, "the cordon is kept");
        trial.cancel().await;
    };
    let (approved, ()) = tokio::join!(trial.cluster.approve("delete-pool"), person);
    approved.unwrap();
    assert_has(&trial.failed(), &["was uncordoned by"]);
}

#[tokio::test(start_paused = true)]
async fn the_old_pool_is_deleted_inside_a_window() {
    let trial = HostedTrial::new(REPLACE, only("web")).await;
    let mut input = input("web", &in_place());
    let slot = json!({"days": ["mon", "tue"], "from": "08:00", "until": "12:00"});
    input["terms"]["windows"] = json!({"zone": "UTC", "slots": [slot]});
    trial.start(&input, &GATES[..2]).await;
    trial.cluster.sim.clock().sleep(20 * 60 * MINUTE).await;
    trial.cluster.approve("delete-pool").await.unwrap();
    trial.completed();
    let records = trial.cluster.sim.audit().records();
    let mut writes = records.iter();
    let deletion = writes.rfind(|one| one.path.ends_with("/nodepools/web-a"));
    assert_eq!(deletion.unwrap().at.format("%a %H").to_string(), "Tue 08");
}

#[tokio::test(start_paused = true)]
async fn a_drain_that_hangs_for_hours_asks() {
    let trial = HostedTrial::new(REPLACE, staged(77)).await;
    let input = input("shop", &json!({"management.upgradeType": "Replace"}));
    trial.start(&accepting(input, "hosted-drains"), &GATES).await;
    let ending = format!("{:?}", trial.cluster.ending());
    assert_has(&ending, &["retry-drain-wave-"]);
}

#[tokio::test(start_paused = true)]
async fn f76_too_few_agents_refuse_the_replacement() {
    let trial = HostedTrial::new(REPLACE, staged(76)).await;
    let error = trial.refused(&input("shop", &in_place())).await;
    assert_has(&error, &["node pool new needs 2 free agents", "finds 0"]);
}

#[tokio::test(start_paused = true)]
async fn f77_a_pdb_holds_the_drain_and_is_named() {
    let trial = HostedTrial::new(REPLACE, staged(77)).await;
    let input = input("shop", &json!({"management.upgradeType": "Replace"}));
    assert_has(&trial.refused(&input).await, &["PDB store/checkout"]);
    let trial = trial.next(REPLACE);
    let relax = async || {
        let allow = |budget: &mut Value| budget["spec"]["maxUnavailable"] = json!(1);
        let guest = inside(&trial.cluster, "shop");
        guest.modify(&PDBS, Some("store"), "checkout", allow).unwrap();
    };
    let input = accepting(input, "hosted-drains");
    let said = trial.start_until(&input, &GATES, "does not drain", relax).await;
    assert_has(&said, &["PDB store/checkout allows no eviction of store/checkout-"]);
    trial.completed();
    assert_replaced(&trial.cluster, "shop-a");
}

#[test]
fn the_new_pool_is_a_changed_copy_without_state() {
    let old = json!({
        "metadata": {
            "name": "a", "namespace": "clusters", "uid": "1",
            "labels": {"team": "shop", "app.kubernetes.io/instance": "gitops"},
            "annotations": {"hypershift.openshift.io/nodePoolCurrentConfig": "5f3c"},
        },
        "spec": {
            "arch": "amd64", "pausedUntil": "false", "unknown": 1,
            "management": {"upgradeType": "Replace", "replace": {"strategy": "OnDelete"}},
            "platform": {"type": "AWS", "aws": {"instanceType": "m5.large", "ami": "ami-1"}},
        },
    });
    let manifest = |changes: Value| {
        serde_json::from_value::<PoolChanges>(changes).unwrap().manifest(&old, "b")
    };
    let new =
        manifest(json!({"management.upgradeType": "InPlace", "platform.aws.ami": null})).unwrap();
    let spec = json!({
        "arch": "amd64", "unknown": 1,
        "management": {"upgradeType": "InPlace"},
        "platform": {"type": "AWS", "aws": {"instanceType": "m5.large"}},
    });
    assert_eq!(new["spec"], spec);
    assert_eq!(new["metadata"]["labels"], json!({"team": "shop"}));
    assert_eq!(new["metadata"]["annotations"], json!({"windlass.dev/replaces": "1"}));
    for (changes, words) in [
        (json!({"arch": "amd64"}), "there is nothing to do"),
        (json!({"arch": "arm64"}), "--instance-type"),
        (json!({"release.image": "x"}), "can't differ"),
        (json!({"platform": {}}), "can't differ"),
        (json!({"arch.kind": "x"}), "is not a field of an object"),
    ] {
        assert_has(&manifest(changes).unwrap_err(), &[words]);
    }
    assert_eq!(["a", "a-2", "eu-1a"].map(successor_name), ["a-2", "a-3", "eu-1a-2"]);
}

#[test]
fn the_plan_is_as_recorded() {
    crate::recorded::assert_plan("hosted_pool_replace", &proof());
}
