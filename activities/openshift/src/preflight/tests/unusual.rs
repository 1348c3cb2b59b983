//! Clusters that are new, old, small or hosted get the true reason.

use super::catalogue::{of, seen};
use super::*;

fn judged(facts: &Facts, id: &str, target: &str) -> Check {
    let report = judge(facts, &Preflight::new(target.parse().unwrap(), 14));
    report.checks.into_iter().find(|it| it.id == id).unwrap()
}

/// upstream: signer-renewal
#[test]
fn the_installers_signer_is_judged_by_its_own_lifetime() {
    use CheckVerdict::{Block, Pass, Warn};
    for (age_hours, expect) in [(2, Pass), (20, Pass), (23, Warn), (25, Block)] {
        let date = |hours: i64| at((hours - age_hours) * 60).to_datetime().to_rfc3339();
        let mut facts = facts();
        facts.signers.push(of(json!({"metadata": {"name": "csr-signer-signer", "annotations": {
            "auth.openshift.io/certificate-not-before": date(0),
            "auth.openshift.io/certificate-not-after": date(24),
        }}})));
        assert_eq!(judged(&facts, "certificates", "4.18").verdict, expect);
    }
}

/// upstream: custom-pool-selector
#[test]
fn from_4_18_a_pool_must_select_the_role_worker() {
    let key = "machineconfiguration.openshift.io/role";
    let roles = |operator: &str, values: &[&str]| json!({"matchExpressions": [{"key": key, "operator": operator, "values": values}]});
    for (selector, expect) in [
        (json!({"matchLabels": {key: "worker"}}), [false, false]),
        (json!({"matchLabels": {key: "edge"}}), [false, true]),
        (roles("In", &["worker", "edge"]), [false, false]),
        (roles("In", &["edge"]), [false, true]),
        (roles("NotIn", &["master"]), [false, false]),
        (roles("in", &["worker"]), [true, true]),
    ] {
        let mut facts = facts();
        facts.pools[1].spec.machine_config_selector = of(selector.clone());
        let blocks = |to| judged(&facts, "rendered-configs", to).verdict == CheckVerdict::Block;
        assert_eq!(["4.16", "4.18"].map(blocks), expect, "{selector}");
    }
}

#[test]
fn a_hosted_cluster_is_not_blamed_for_its_lack_of_pools() {
    let mut facts = facts();
    facts.pools.clear();
    facts.platform = seen(json!({"status": {"controlPlaneTopology": "External"}}));
    let report = judge(&facts, &Preflight::new("4.18".parse().unwrap(), 14));
    let blocked: Vec<&str> = report.blockers().map(|it| it.id.as_str()).collect();
    assert_eq!(blocked, ["platform"]);
}

#[test]
fn workers_beside_one_control_plane_node_are_not_drained() {
    for (id, expect) in [
        ("capacity", "pass: no node is drained: its pods are down while it reboots"),
        ("single-replicas", "pass: one control-plane node: no node is drained"),
    ] {
        let platform = json!({"status": {"controlPlaneTopology": "SingleReplica"}});
        look(id, |facts, _| facts.platform = seen(platform), expect);
    }
}

#[test]
fn an_arbiter_must_be_a_member_of_etcd() {
    let mut facts = facts();
    facts.etcd_endpoints = seen(json!({"data": {"a": "", "b": ""}}));
    facts.nodes[2].metadata.labels = of(json!({"node-role.kubernetes.io/arbiter": ""}));
    assert_eq!(judged(&facts, "etcd", "4.18").verdict, CheckVerdict::Block);
    facts.nodes.remove(2);
    let evidence = judged(&facts, "etcd", "4.18").evidence;
    assert_eq!(evidence, ["etcd has 2 voting members: one alone has no majority"]);
}

#[test]
fn a_node_that_is_only_old_need_not_be_brought_back() {
    let remedy = judged(&facts(), "nodes", "4.22").remedy.unwrap();
    assert!(remedy.starts_with("these nodes are healthy"), "{remedy}");
}

#[test]
fn what_lies_outside_the_cluster_is_not_vouched_for() {
    let platform = json!({"status": {"platformStatus": {"type": "External"}}});
    look(
        "out-of-band",
        |facts, _| facts.platform = seen(platform),
        "not checked: the platform is unknown",
    );
    let hook = json!({"name": "a.example.com", "clientConfig": {"url": "https://a.example.com"}});
    look(
        "webhooks",
        |facts, _| facts.webhooks = seen(json!([["outside", hook]])),
        "pass: none that runs in pods reaches pods or nodes; not checked: 1 webhook behind a URL \
         or a service without a selector",
    );
}

#[test]
fn the_only_worker_of_a_volumes_zone_is_no_lack_of_room() {
    let mut facts = facts();
    for index in [0, 4] {
        let labels = facts.nodes[index].metadata.labels.get_or_insert_default();
        labels.insert("zone".to_owned(), "b".to_owned());
    }
    facts.nodes[0].spec.taints = of(json!([{"key": "master", "effect": "NoSchedule"}]));
    let zone = json!({"matchExpressions": [{"key": "zone", "operator": "In", "values": ["b"]}]});
    facts.set::<PersistentVolume>(json!([{"spec": {
        "claimRef": {"namespace": "shop", "name": "data"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [zone]}},
    }}]));
    facts.pods = of(json!([{
        "metadata": {"namespace": "shop", "name": "db"},
        "spec": {"nodeName": "worker-1", "volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]},
    }]));
    assert_eq!(judged(&facts, "capacity", "4.18").verdict, CheckVerdict::Pass);
    let evidence = judged(&facts, "evictable", "4.18").evidence.concat();
    assert!(evidence.contains("can run only on this node"), "{evidence}");
}

#[test]
fn a_budget_whose_pods_are_starting_needs_no_further_replica() {
    for (pods, expect) in [(3, "wait until the pods"), (2, "add a replica")] {
        let mut facts = facts();
        facts.budgets = vec![budget("cart", 0, 2, 2, pods)];
        let remedy = judged(&facts, "budgets", "4.18").remedy.unwrap();
        assert!(remedy.contains(expect), "{remedy}");
    }
}
