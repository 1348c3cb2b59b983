//! How many nodes a plan may propose to take down at once.

use serde_json::Value;
use windlass_cluster::views::Node;

use super::catalogue::of;
use super::*;

const INFRA: &str = "node-role.kubernetes.io/infra";
const ZONE: &str = "topology.kubernetes.io/zone";

/// Twelve workers with four cores each. With `side`, the first two form a pool with that label.
fn cluster(side: Option<&str>) -> Facts {
    let mut facts = facts();
    let worker = facts.nodes.iter().find(|it| it.name() == "worker-0");
    let worker = worker.unwrap().clone();
    facts.nodes.retain(Node::is_control_plane);
    for node in &mut facts.nodes {
        node.spec.unschedulable = true;
    }
    for number in 0..12 {
        let mut node = worker.clone();
        node.metadata.name = Some(format!("worker-{number}"));
        node.status.allocatable = of(json!({"cpu": "4"}));
        let labels = node.metadata.labels.get_or_insert_default();
        labels.extend(side.filter(|_| number < 2).map(|it| (it.into(), String::new())));
        facts.nodes.push(node);
    }
    facts.pools.extend(side.map(|label| {
        let selector = json!({"matchLabels": {label: ""}});
        of(json!({"metadata": {"name": "side"}, "spec": {"nodeSelector": selector}}))
    }));
    facts
}

fn add_pod(facts: &mut Facts, name: &str, node: usize, cores: &str) {
    let (namespace, name) = name.split_once('/').unwrap();
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": "u"});
    facts.pods.push(of(json!({
        "metadata": {"namespace": namespace, "name": format!("{name}-{node}"),
            "labels": {"app": name}, "ownerReferences": [owner]},
        "spec": {"nodeName": format!("worker-{node}"),
            "containers": [{"name": "a", "resources": {"requests": {"cpu": cores}}}]},
        "status": {"phase": "Running"},
    })));
}

fn budget(namespace: &str, app: &str, allows: u32) -> Value {
    json!({"metadata": {"namespace": namespace, "name": app},
        "spec": {"selector": {"matchLabels": {"app": app}}},
        "status": {"disruptionsAllowed": allows}})
}

fn report(facts: &Facts, side_by_side: bool) -> PreflightReport {
    let plan = Preflight {
        window_seconds: Some(4 * 3600),
        side_by_side,
        ..Preflight::new(Minor::new(4, 18), 14)
    };
    judge(facts, &plan)
}

fn headroom(facts: &Facts) -> Option<Headroom> {
    report(facts, false).headroom.remove("worker")
}

#[test]
fn storage_and_a_router_without_a_pdb_forbid_a_higher_value() {
    for (pod, has_budget, most) in [
        ("shop/web", false, 6),
        ("openshift-ingress/router", true, 6),
        ("openshift-ingress/router", false, 0),
        ("rook/rook-ceph-osd-0", true, 0),
    ] {
        let mut facts = cluster(None);
        add_pod(&mut facts, pod, 0, "1");
        let (namespace, app) = pod.split_once('/').unwrap();
        facts.budgets.extend(has_budget.then(|| of(budget(namespace, app, 1))));
        assert_eq!(headroom(&facts).unwrap().nodes, most, "{pod}");
    }
}

#[test]
fn a_side_pool_is_known_by_its_label_and_is_never_raised() {
    for (label, is_side) in [
        (INFRA, true),
        ("cluster.ocs.openshift.io/openshift-storage", true),
        ("node-role.kubernetes.io/gpu", false),
    ] {
        let found = report(&cluster(Some(label)), false);
        assert_eq!(found.side_pools == ["side".into()], is_side, "{label}");
        assert_eq!(found.headroom.contains_key("side"), !is_side, "{label}");
    }
}

#[test]
fn a_pool_may_go_whole_if_it_is_one_of_three_zones() {
    for (zones, most) in [("aabbbbbccccc", 2), ("aabbbbbbbbbb", 1), ("aaabbbbccccc", 1)] {
        let mut facts = cluster(Some("node-role.kubernetes.io/zone-a"));
        let workers = facts.nodes.iter_mut().filter(|it| !it.is_control_plane());
        for (node, zone) in workers.zip(zones.chars()) {
            let labels = node.metadata.labels.get_or_insert_default();
            labels.insert(ZONE.to_owned(), zone.to_string());
        }
        let found = report(&facts, false).headroom["side"];
        assert_eq!(found.nodes, most, "{zones}");
    }
}

#[test]
fn the_room_is_judged_for_both_lanes_together() {
    let mut facts = cluster(Some(INFRA));
    for node in 0..12 {
        add_pod(&mut facts, "shop/web", node, "1");
        add_pod(&mut facts, "shop/api", node, "1");
        add_pod(&mut facts, "shop/db", node, "1");
    }
    let found = headroom(&facts).unwrap();
    assert_eq!((found.nodes, found.nodes_beside), (3, 2));
    assert!(found.has_room_beside);

    let worker = facts.pools.iter_mut().find(|it| it.name() == "worker");
    worker.unwrap().spec.max_unavailable = Some(of(json!(3)));
    assert!(!headroom(&facts).unwrap().has_room_beside);
    for (side_by_side, verdict) in [(false, CheckVerdict::Pass), (true, CheckVerdict::Warn)] {
        let checks = report(&facts, side_by_side).checks;
        let capacity = checks.iter().find(|it| it.id == "capacity").unwrap();
        assert_eq!(capacity.verdict, verdict, "{:?}", capacity.evidence);
    }
}

#[test]
fn a_pdb_sets_a_pace_and_replicas_without_one_are_counted() {
    let mut facts = cluster(None);
    for node in 0..12 {
        add_pod(&mut facts, "shop/web", node, "1m");
        add_pod(&mut facts, "shop/api", node, "1m");
    }
    add_pod(&mut facts, "shop/single", 0, "1m");
    facts.budgets.push(of(budget("shop", "web", 2)));
    let found = headroom(&facts).unwrap();
    let expected = (6, 1, 6 * 60, 1);
    let found = (found.nodes, found.budgets, found.budget_seconds, found.unprotected);
    assert_eq!(found, expected);
}
