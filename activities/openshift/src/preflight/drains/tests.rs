use serde_json::{Value, json};
use windlass_cluster::testing::fixtures::{at, healthy};
use windlass_common::check::BlockingFinding;
use windlass_common::release::Minor;

use super::*;
use crate::preflight::capacity::evictable;
use crate::preflight::tests::without_objects;
use crate::preflight::{OptionalRead, Preflight};

fn node(name: &str, cores: &str) -> Node {
    let mut node = (*healthy().nodes["worker-0"]).clone();
    node.metadata.name = Some(name.to_owned());
    let labels = node.metadata.labels.get_or_insert_default();
    labels.insert("kubernetes.io/hostname".to_owned(), name.to_owned());
    node.status.allocatable =
        serde_json::from_value(json!({"cpu": cores, "memory": "16Gi", "pods": "250"})).unwrap();
    node
}

/// A ReplicaSet pod requesting one core, on worker-0 unless `patch` overrides it.
fn pod(name: &str, patch: &Value) -> Pod {
    let mut object = json!({
        "metadata": {
            "name": name,
            "namespace": "shop",
            "labels": {"app": "cart"},
            "ownerReferences": [{
                "apiVersion": "apps/v1",
                "kind": "ReplicaSet",
                "name": "cart",
                "uid": "u",
                "controller": true,
            }],
        },
        "spec": {"nodeName": "worker-0", "containers": [{"resources": {"requests": {"cpu": "1"}}}]},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    });
    json_patch::merge(&mut object, patch);
    serde_json::from_value(object).unwrap()
}

fn budget(name: &str, allowed: i32, healthy: i32, desired: i32, expected: i32) -> Budget {
    serde_json::from_value(json!({
        "metadata": {"name": name, "namespace": "shop"},
        "spec": {"selector": {"matchLabels": {"app": "cart"}}},
        "status": {
            "disruptionsAllowed": allowed,
            "currentHealthy": healthy,
            "desiredHealthy": desired,
            "expectedPods": expected,
        },
    }))
    .unwrap()
}

fn facts(pods: Vec<Pod>, budgets: Vec<Budget>) -> Facts {
    Facts {
        now: at(0),
        nodes: vec![node("worker-1", "4"), node("worker-0", "4")],
        pods,
        budgets,
        ..without_objects()
    }
}

fn evictable_blocks_on(facts: &Facts, is_recheck: bool) -> Vec<BlockingFinding> {
    let facts = Facts { is_recheck, ..facts.clone() };
    evictable(&facts, &Preflight::new(Minor::new(4, 18), 0)).blocks_on
}

/// Checks the prediction for worker-0.
fn check(facts: &Facts, expect: &[&str]) -> PredictedDrain {
    let drains = predict(facts);
    assert_eq!(
        drains.iter().map(|drain| drain.node.as_str()).collect::<Vec<_>>(),
        ["worker-0", "worker-1"]
    );
    assert_eq!(
        evictable_blocks_on(facts, true),
        evictable_blocks_on(facts, false),
        "a recheck has left out a drain that never ends"
    );
    let first = drains.into_iter().next().unwrap();
    let line = |blocker: &Blocker| {
        let budget = blocker.budget.as_ref().map_or_default(|budget| format!(" [{budget}]"));
        let grade = if blocker.for_ever { "!! " } else { "" };
        format!("{grade}{}/{}{budget} {}", blocker.namespace, blocker.pod, blocker.cause)
    };
    assert_eq!(first.blockers.iter().map(line).collect::<Vec<_>>(), expect);
    first
}

#[test]
fn pdbs_block_evictions() {
    let cart = || vec![pod("cart-1", &json!({}))];
    check(&facts(cart(), vec![]), &[]);
    check(&facts(cart(), vec![budget("cart", 1, 3, 2, 3)]), &[]);
    check(
        &facts(cart(), vec![budget("cart", 0, 1, 1, 1)]),
        &["!! shop/cart-1 [cart] its PDB never allows an eviction"],
    );
    check(
        &facts(cart(), vec![budget("cart", 0, 2, 2, 3)]),
        &["shop/cart-1 [cart] its PDB allows no eviction now"],
    );
    check(
        &facts(cart(), vec![budget("a", 1, 2, 1, 2), budget("b", 1, 2, 1, 2)]),
        &["!! shop/cart-1 [a, b] is covered by several PDBs: every eviction fails"],
    );
    let mut structural = budget("cart", 0, 1, 3, 3);
    structural.spec =
        serde_json::from_value(json!({"minAvailable": "100%", "selector": {}})).unwrap();
    check(
        &facts(cart(), vec![structural]),
        &["!! shop/cart-1 [cart] its PDB never allows an eviction"],
    );
}

/// upstream: guard-pods-are-made-again
#[test]
fn guards_of_the_control_plane_are_not_lost() {
    let guard = |namespace: &str| {
        let bare = json!({
            "metadata": {
                "namespace": namespace,
                "labels": {"app": "guard"},
                "ownerReferences": null,
            },
        });
        pod("etcd-guard-worker-0", &bare)
    };
    let mirror = json!({"kubernetes.io/config.mirror": ""});
    let etcd = json!({"metadata": {"namespace": "openshift-etcd", "annotations": mirror}});
    let etcd = || pod("etcd-worker-0", &etcd);
    check(&facts(vec![guard("openshift-etcd"), etcd()], vec![]), &[]);
    check(
        &facts(vec![guard("openshift-operators"), etcd()], vec![]),
        &["openshift-operators/etcd-guard-worker-0 has no controller to recreate it: it is lost"],
    );
}

/// upstream: pdb-expects-no-pods
#[test]
fn a_bare_pod_whose_pdb_expects_no_pods_stays_and_is_not_lost() {
    let bare = pod("lone", &json!({"metadata": {"ownerReferences": null}}));
    check(
        &facts(vec![bare], vec![budget("cart", 0, 1, 0, 0)]),
        &["!! shop/lone [cart] its PDB can't count its pods and allows no eviction"],
    );
}

/// upstream: operators-lift-budgets
#[test]
fn rook_lets_all_disks_of_one_node_go() {
    let pinned = json!({"spec": {"nodeSelector": {"kubernetes.io/hostname": "worker-0"}}});
    let disks = || vec![pod("osd-0", &pinned), pod("osd-1", &pinned)];
    let mut of_rook = budget("osd", 1, 6, 5, 6);
    let drains = predict(&facts(disks(), vec![of_rook.clone()]));
    assert!(drains[0].never_ends());
    let owner =
        json!([{"apiVersion": "ceph.rook.io/v1", "kind": "CephCluster", "name": "c", "uid": "u"}]);
    of_rook.metadata.owner_references = serde_json::from_value(owner).unwrap();
    assert!(!predict(&facts(disks(), vec![of_rook]))[0].never_ends());
}

#[test]
fn prediction_ignores_pods_that_drains_skip() {
    let daemon = json!({
        "metadata": {
            "ownerReferences": [{
                "apiVersion": "apps/v1",
                "kind": "DaemonSet",
                "name": "d",
                "uid": "u",
            }],
        },
    });
    let mirror = json!({
        "metadata": {"annotations": {"kubernetes.io/config.mirror": ""}, "ownerReferences": null},
    });
    let ended = json!({"status": {"phase": "Succeeded"}, "metadata": {"ownerReferences": null}});
    let pods = vec![pod("a", &daemon), pod("b", &mirror), pod("c", &ended)];
    let drain = check(&facts(pods, vec![budget("cart", 0, 1, 1, 1)]), &[]);
    assert_eq!((drain.pods, drain.never_ends()), (0, false));
}

#[test]
fn reports_pods_that_would_be_lost_or_down() {
    check(
        &facts(vec![pod("job", &json!({"metadata": {"ownerReferences": null}}))], vec![]),
        &["shop/job has no controller to recreate it: it is lost"],
    );
    let here = json!({"spec": {"nodeSelector": {"kubernetes.io/hostname": "worker-0"}}});
    check(
        &facts(vec![pod("cart-1", &here)], vec![]),
        &["shop/cart-1 can run only on this node: it is down until the node is back"],
    );
    let claims = json!({
        "spec": {
            "volumes": [
                {"name": "data", "persistentVolumeClaim": {"claimName": "data"}},
                {"name": "tmp"},
            ],
        },
    });
    let mut tied = facts(vec![pod("cart-1", &claims)], vec![]);
    check(&tied, &[]);
    let affinity = json!([{
        "matchExpressions": [{
            "key": "kubernetes.io/hostname",
            "operator": "In",
            "values": ["worker-0"],
        }],
    }]);
    let volume = json!({
        "metadata": {"name": "pv-1"},
        "spec": {
            "local": {"path": "/mnt/a"},
            "claimRef": {"namespace": "shop", "name": "data"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": affinity}},
        },
    });
    tied.put::<PersistentVolume>(OptionalRead::Seen(vec![serde_json::from_value(volume).unwrap()]));
    check(&tied, &["shop/cart-1 its volume is on this node: it is down until the node is back"]);
    let ending =
        |ends: &str| vec![pod("cart-1", &json!({"metadata": {"deletionTimestamp": ends}}))];
    check(&facts(ending("2026-03-01T11:58:00Z"), vec![]), &[]);
    check(&facts(ending("2026-03-01T11:50:00Z"), vec![]), &["!! shop/cart-1 is stuck terminating"]);
}

#[test]
fn capacity_is_computed_on_the_other_nodes() {
    let cart = |name: &str, patch: Value| pod(name, &patch);
    let four = || (1..=4).map(|n| cart(&format!("cart-{n}"), json!({}))).collect::<Vec<_>>();
    check(&facts(four(), vec![]), &[]);
    let mut five = four();
    five.push(cart("cart-5", json!({"spec": {"nodeName": "worker-1"}})));
    check(&facts(five.clone(), vec![]), &["shop/cart-4 no other node has room for it"]);
    let mut cordoned = facts(four(), vec![]);
    cordoned.nodes[0].spec.unschedulable = true;
    assert_eq!(check_count(&cordoned), 4);
    let mut tainted = facts(vec![cart("cart-1", json!({}))], vec![]);
    tainted.nodes[0].spec.taints =
        serde_json::from_value(json!([{"key": "gpu", "effect": "NoSchedule"}])).unwrap();
    check(&tainted, &["shop/cart-1 can run only on this node: it is down until the node is back"]);
    // A PDB that allows one disruption never releases the second of two unschedulable pods.
    let here = |name: &str| {
        cart(name, json!({"spec": {"nodeSelector": {"kubernetes.io/hostname": "worker-0"}}}))
    };
    check(
        &facts(vec![here("cart-1"), here("cart-2")], vec![budget("cart", 1, 2, 1, 2)]),
        &[
            "!! shop/cart-1 [cart] its PDB waits for replacement pods, and no other node can run \
             them",
            "!! shop/cart-2 [cart] its PDB waits for replacement pods, and no other node can run \
             them",
        ],
    );
}

fn check_count(facts: &Facts) -> usize {
    predict(facts)[0].blockers.len()
}

#[test]
fn a_virtual_machine_holds_its_node_only_if_it_must_be_moved_and_cannot() {
    let launcher = json!({
        "metadata": {
            "ownerReferences": [{
                "apiVersion": "kubevirt.io/v1",
                "kind": "VirtualMachineInstance",
                "name": "db",
                "uid": "u",
                "controller": true,
            }],
        },
    });
    let with = |strategy: &str, status: &str| {
        let machine = json!({
            "metadata": {"name": "db", "namespace": "shop"},
            "spec": {"evictionStrategy": strategy},
            "status": {
                "nodeName": "worker-0",
                "conditions": [{"type": "LiveMigratable", "status": status}],
            },
        });
        let mut facts = facts(vec![pod("launcher", &launcher)], vec![budget("vm", 0, 1, 1, 1)]);
        facts.put::<VirtualMachineInstance>(OptionalRead::Seen(vec![
            serde_json::from_value(machine).unwrap(),
        ]));
        facts
    };
    check(&with("LiveMigrate", "True"), &[]);
    check(
        &with("LiveMigrate", "False"),
        &["!! shop/launcher is a virtual machine that can't be live-migrated"],
    );
    check(&with("None", "False"), &[]);
}

#[test]
fn the_time_follows_the_rounds_of_a_budget_and_the_list_is_bounded() {
    let many = |count: usize| {
        (0..count).map(|n| pod(&format!("cart-{n:02}"), &json!({}))).collect::<Vec<_>>()
    };
    assert_eq!(predict(&facts(many(3), vec![]))[0].seconds, 30);
    assert_eq!(predict(&facts(many(3), vec![budget("cart", 1, 3, 2, 3)]))[0].seconds, 180);
    assert_eq!(predict(&facts(many(3), vec![budget("cart", 2, 3, 1, 3)]))[0].seconds, 120);
    let crowd = predict(&facts(many(25), vec![budget("cart", 0, 25, 25, 25)]));
    assert_eq!(
        (crowd[0].blockers.len(), crowd[0].more > 0, crowd[0].never_ends()),
        (LISTED, true, true)
    );
}

#[test]
fn predicts_six_thousand_pods_quickly() {
    let nodes: Vec<Node> = (0..100).map(|n| node(&format!("worker-{n:02}"), "64")).collect();
    let pods = (0..6000).map(|n| {
        pod(&format!("cart-{n}"), &json!({"spec": {"nodeName": format!("worker-{:02}", n % 100)}}))
    });
    let facts = Facts {
        now: at(0),
        nodes,
        pods: pods.collect(),
        budgets: vec![budget("cart", 1, 2, 1, 2)],
        ..without_objects()
    };
    let began = std::time::Instant::now();
    let drains = predict(&facts);
    assert_eq!((drains.len(), drains[7].pods), (100, 60));
    assert!(began.elapsed() < Duration::from_secs(60), "{:?}", began.elapsed());
}

#[test]
fn a_grace_period_is_a_limit_and_not_a_duration() {
    for (grace, seconds) in [(5, 5), (3600, 45)] {
        let router = pod("router", &json!({"spec": {"terminationGracePeriodSeconds": grace}}));
        assert_eq!(predict(&facts(vec![router], vec![]))[0].seconds, seconds);
    }
}

/// upstream: catalog-pod-returns
#[test]
fn the_pod_of_a_catalog_is_not_lost() {
    let owner = json!({
        "apiVersion": "operators.coreos.com/v1alpha1", "kind": "CatalogSource",
        "name": "harbour", "uid": "u", "controller": false,
    });
    let catalog = pod("harbour", &json!({"metadata": {"ownerReferences": [owner]}}));
    check(&facts(vec![catalog], vec![]), &[]);
}

#[test]
fn a_recheck_predicts_only_a_node_with_more_pods_than_their_pdb_lets_go() {
    let elsewhere = json!({"spec": {"nodeName": "worker-1"}});
    let pods = vec![
        pod("cart-1", &json!({})),
        pod("mail", &json!({"metadata": {"namespace": "post"}})),
        pod("cart-2", &json!({})),
        pod("cart-3", &elsewhere),
    ];
    for (allowed, expected) in [(1, vec!["worker-0"]), (2, vec![])] {
        let budget = budget("cart", allowed, 3, 3 - allowed, 3);
        let drains = predict_doubtful(&facts(pods.clone(), vec![budget]));
        let nodes: Vec<&str> = drains.iter().map(|it| it.node.as_str()).collect();
        assert_eq!(nodes, expected, "{allowed} allowed");
    }
}
