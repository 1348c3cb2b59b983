//! What stops an open update, and what must not.

use std::collections::BTreeSet;

use windlass_cluster::NodeName;
use windlass_cluster::testing::fixtures::condition;
use windlass_cluster::views::Condition;
use windlass_common::check::AcceptedFindings;
use windlass_common::condition::health::{HELD, NextStep};
use windlass_common::rbac::READ_VERSION;

use super::catalogue::{of, seen};
use super::*;
use crate::preflight::shared;
use crate::recheck::RecheckFindings;

type Edit = fn(&mut Facts);

const DNS: usize = 1;
const WORKERS: usize = 1;
const FINISHED: usize = 3;
const BEHIND: usize = 4;

fn plan() -> Preflight {
    Preflight::new(Minor::new(4, 18), 14)
}

fn edited(edit: Edit) -> Facts {
    let mut facts = facts();
    edit(&mut facts);
    facts
}

/// After the last hop. `worker-0` is finished, and `worker-1` is behind.
fn half_rolled(edit: Edit) -> Facts {
    let mut facts = edited(edit);
    "4.18.5".clone_into(&mut facts.version.status.history[0].version);
    facts.pools[WORKERS].spec.paused = true;
    // A node with a full disk takes a slot.
    facts.pools[WORKERS].spec.max_unavailable = of(json!(2));
    let annotations = facts.nodes[BEHIND].metadata.annotations.as_mut().unwrap();
    for value in annotations.values_mut() {
        *value = value.replace("rendered-worker", "rendered-worker-old");
    }
    facts
}

fn recheck(mut facts: Facts, accepted: &AcceptedFindings) -> RecheckFindings {
    facts.is_recheck = true;
    let pool = NextStep::Pool { pool: "worker".into(), max_unavailable: None };
    let steps = [("hop".to_owned(), NextStep::Hop), ("pool".to_owned(), pool)];
    let done = usize::from(!plan().has_hop(&facts));
    plan().judge_steps(facts, &steps[done..], accepted)
}

fn pod_on(facts: &mut Facts, node: &str) {
    facts.pods.push(of(json!({
        "metadata": {"name": "cart", "namespace": "shop", "labels": {"app": "cart"}},
        "spec": {"nodeName": node},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    })));
}

fn budget_on(facts: &mut Facts, node: &str) {
    pod_on(facts, node);
    facts.budgets = vec![budget("cart", 0, 1, 1, 1)];
}

fn stuck_pod_on(facts: &mut Facts, node: &str) {
    pod_on(facts, node);
    facts.pods[0].metadata.deletion_timestamp = of(json!("2026-02-01T00:00:00Z"));
}

fn full_disk(facts: &mut Facts, node: usize) {
    let pressure = condition("DiskPressure", Status::True, "full");
    facts.nodes[node].status.conditions.push(pressure);
}

fn webhook_on(facts: &mut Facts, nodes: &[&str]) {
    *facts = super::webhooks::cluster(&json!({}), nodes);
}

fn add_override(facts: &mut Facts) {
    facts.version.spec.overrides =
        of(json!([{"kind": "Deployment", "name": "dns", "unmanaged": true}]));
}

fn object(facts: &mut Facts, reason: &str) {
    facts.version.status.conditions.push(Condition {
        reason: reason.to_owned(),
        ..condition("Upgradeable", Status::False, "not now")
    });
}

const BOTH_HOLD: &str = "hop holds, pool holds";
const BOTH_ASK: &str = "hop asks, pool asks";

const RAISED: &[(&str, &str, Edit)] = &[
    ("access", BOTH_HOLD, |it| {
        it.denied = OptionalRead::Seen(vec![READ_VERSION]);
    }),
    ("operators", "hop holds, pool asks", |it| {
        it.operators[DNS].status.conditions[2].status = Status::True;
    }),
    ("version", BOTH_HOLD, |it| {
        it.version.status.conditions[2].status = Status::True;
    }),
    ("upgradeable", "hop holds", |it| object(it, "Unknown")),
    ("pools", "hop holds", |it| it.pools[0].spec.paused = true),
    ("rendered-configs", BOTH_ASK, |it| {
        it.unrendered = seen(json!(["rendered-worker-r0"]));
    }),
    ("nodes", "hop holds, pool asks", |it| {
        it.nodes[BEHIND].status.conditions[0].status = Status::Unknown;
    }),
    ("budgets", "hop asks", |it| budget_on(it, "master-0")),
    ("budgets", "pool asks", |it| budget_on(it, "worker-0")),
    ("evictable", "pool asks", |it| stuck_pod_on(it, "worker-0")),
    ("etcd", BOTH_HOLD, |it| {
        it.etcd_endpoints = seen(json!({"data": {"a": "1", "b": "2"}}));
    }),
    ("installed-operators", "hop asks", |it| {
        let limit = r#"[{"type": "olm.maxOpenShiftVersion", "value": "4.16"}]"#;
        let metadata = json!({"name": "old.v1", "annotations": {"olm.properties": limit}});
        it.installed = seen(json!([{"metadata": metadata}]));
    }),
    ("health-checks", BOTH_ASK, |it| {
        it.set::<NodeHealthCheck>(json!([{"status": {"phase": "Remediating"}}]));
    }),
    ("images", "hop asks", |it| full_disk(it, 0)),
    ("leftovers", "hop asks", add_override),
    ("os-images", "hop asks", |it| {
        it.own_images = OptionalRead::Seen(vec![OwnImage {
            pool: "worker".to_owned(),
            image: "own".to_owned(),
            config: None,
        }]);
    }),
    ("storage", BOTH_HOLD, |it| {
        it.set::<CephCluster>(json!([{"status": {"ceph": {"health": "HEALTH_ERR"}}}]));
    }),
    ("webhooks", BOTH_ASK, |it| webhook_on(it, &[])),
    ("webhooks", "pool asks", |it| webhook_on(it, &["worker-0"])),
    ("hosted-clusters", BOTH_ASK, |it| {
        it.set::<HostedCluster>(json!([{"metadata": {"namespace": "clusters", "name": "shop"}}]));
        it.pods = vec![super::tenants::member(0, "worker-0")];
    }),
];

/// `UpdateChecks` judges these itself, and its tests raise them.
const RAISED_BY_THE_UPDATE: [&str; 2] = ["risks", "reconcilers"];

#[test]
fn each_blocking_check_stops_a_step_or_declares_an_exception() {
    for row in CHECKS {
        let is_raised =
            RAISED.iter().any(|(id, ..)| *id == row.id) || RAISED_BY_THE_UPDATE.contains(&row.id);
        assert_eq!(is_raised, row.is_rechecked(true), "{}", row.id);
    }
    for (id, expect, edit) in RAISED {
        let start = judge(&edited(*edit), &plan());
        assert!(start.blockers().any(|it| it.id == *id), "{id}");
        let mut found = recheck(edited(*edit), &AcceptedFindings::new()).obstacles;
        found.retain(|it| it.key.check == *id);
        let stops: BTreeSet<String> = found
            .iter()
            .map(|it| format!("{} {}", it.step, if it.is_firm { "holds" } else { "asks" }))
            .collect();
        assert_eq!(Vec::from_iter(stops).join(", "), *expect, "{id}");
    }
}

/// The checks that stop a step which is neither a hop nor a pool: in an update, and in a workflow
/// that shares the checks before reboots.
fn stops_of_other_step(edit: Edit, drains: &[&str]) -> [BTreeSet<String>; 2] {
    let facts = || Facts { is_recheck: true, ..edited(edit) };
    let nodes: Vec<NodeName> = drains.iter().map(|it| NodeName::new(*it)).collect();
    let steps = [("step".to_owned(), NextStep::Other)];
    let own = plan().judge_steps_draining(facts(), &steps, &nodes, &AcceptedFindings::new());
    let shared = shared::judge_drains(&facts(), vec![("step", drains.iter().copied().collect())]);
    [own, shared].map(|found| found.obstacles.into_iter().map(|it| it.key.check).collect())
}

#[test]
fn each_blocking_check_stops_a_playbook_and_the_workflows_that_share_it() {
    for (id, _, edit) in RAISED {
        let row = CHECKS.iter().find(|row| row.id == *id).unwrap();
        let [own, of_others] = stops_of_other_step(*edit, &["master-0", "worker-0"]);
        assert_eq!(own.contains(*id), row.is_rechecked(false), "{id}");
        // A failing version is a finding of health, which those workflows read themselves.
        let is_shared = shared::BEFORE_REBOOTS.contains(&row.scope) && *id != "version";
        assert!(of_others.contains(*id) || !is_shared, "{id}");
    }
}

/// Catches: a person accepts a degraded operator, and the version's echo of it then holds the run.
#[test]
fn the_shared_checks_leave_an_echo_of_operators_to_the_clusters_health() {
    let mut facts = facts();
    facts.is_recheck = true;
    facts.operators.clear();
    let conditions = &mut facts.version.status.conditions;
    conditions.retain(|it| it.kind != "Failing");
    conditions.push(Condition {
        reason: "ClusterOperatorDegraded".to_owned(),
        ..condition("Failing", Status::True, "Cluster operator insights is degraded")
    });
    let found = shared::judge_drains(&facts, vec![("step", BTreeSet::new())]);
    assert_eq!(found.obstacles, []);
}

#[test]
fn a_finding_on_a_node_stops_no_step_that_leaves_it_alone() {
    let rows: &[Edit] = &[
        |it| budget_on(it, "worker-0"),
        |it| stuck_pod_on(it, "worker-0"),
        |it| webhook_on(it, &["worker-0"]),
        add_override,
    ];
    for (row, edit) in rows.iter().enumerate() {
        for drains in [&[][..], &["worker-1"]] {
            let stops = stops_of_other_step(*edit, drains);
            assert!(stops.iter().all(BTreeSet::is_empty), "row {row}: {stops:?}");
        }
    }
}

#[test]
fn an_acceptance_ends_each_question_and_no_hold() {
    for (id, _, edit) in RAISED {
        let mut found = recheck(edited(*edit), &AcceptedFindings::new()).obstacles;
        let checks = judge(&edited(*edit), &plan()).checks.into_iter();
        let accepted = checks.flat_map(|it| it.blocks_on).map(|it| it.key).collect();
        found.retain(|it| it.is_firm);
        let mut left = recheck(edited(*edit), &accepted).obstacles;
        left.retain(|it| it.is_firm || !it.key.is_accepted(&accepted));
        assert_eq!(left, found, "{id}");
    }
}

#[test]
fn own_changes_and_failed_reads_stop_nothing() {
    let rows: &[(&str, &[&str], Edit)] = &[
        ("calm", &[], |_| {}),
        ("pause", &[], |it| it.pools[WORKERS].spec.paused = true),
        ("policy", &[], |it| {
            it.pools[WORKERS].metadata.annotations = of(json!({HELD: "true"}));
            it.pools[WORKERS].spec.configuration.name.push('1');
        }),
        ("acknowledgement", &[], |it| object(it, "AdminAckRequired")),
        ("credentials", &[], |it| {
            object(it, "MissingUpgradeableAnnotation");
        }),
        ("older signer", &[], |it| {
            it.signers = vec![signer("2026-03-20T12:00:00Z")];
        }),
        ("cordon beside a free slot", &[], |it| {
            it.nodes[BEHIND].spec.unschedulable = true;
            let pool = &mut it.pools[WORKERS].spec;
            (pool.paused, pool.max_unavailable) = (true, of(json!(2)));
            pool.configuration.name.push('1');
        }),
        ("volumes", &["evictable"], |it| {
            it.put::<PersistentVolume>(OptionalRead::Unreadable("503".to_owned()));
        }),
        ("pods", &["budgets", "evictable", "hosted-clusters", "webhooks"], |it| {
            webhook_on(it, &[]);
            it.unread.insert(Fact::Pods, "503".to_owned());
        }),
    ];
    for (name, unread, edit) in rows {
        let found = recheck(edited(*edit), &AcceptedFindings::new());
        assert!(found.obstacles.is_empty(), "{name}: {found:?}");
        assert_eq!(Vec::from_iter(found.unread), *unread, "{name}");
    }
}

#[test]
fn finished_nodes_and_hops_stop_neither_a_run_nor_a_start() {
    let rows: &[(&str, bool, Edit)] = &[
        ("budgets", false, |it| budget_on(it, "worker-0")),
        ("budgets", false, |it| budget_on(it, "master-0")),
        ("budgets", true, |it| budget_on(it, "worker-1")),
        ("evictable", false, |it| stuck_pod_on(it, "worker-0")),
        ("webhooks", false, |it| webhook_on(it, &["worker-0"])),
        ("images", false, |it| full_disk(it, FINISHED)),
        ("images", true, |it| full_disk(it, BEHIND)),
        ("leftovers", false, add_override),
    ];
    for (id, stops, edit) in rows {
        let facts = half_rolled(*edit);
        let start = judge(&facts, &plan().rest_of(&facts));
        assert_eq!(start.blockers().any(|it| it.id == *id), *stops, "{id}");
        let found = recheck(facts, &AcceptedFindings::new()).obstacles;
        assert_eq!(!found.is_empty(), *stops, "{id}: {found:?}");
    }
}

#[test]
fn each_line_of_a_check_has_its_own_key_and_only_a_flag_covers_them_all() {
    let mut facts = facts();
    facts.version.spec.overrides = of(json!([
        {"kind": "Deployment", "name": "dns", "unmanaged": true},
        {"kind": "Deployment", "name": "console", "unmanaged": true},
    ]));
    let mut found = recheck(facts, &AcceptedFindings::new()).obstacles;
    found.retain(|it| it.key.check == "leftovers");
    let [first, second] = &found[..] else {
        panic!("{found:?}");
    };
    assert!(!second.key.is_accepted(&[first.key.clone()].into()));
    assert!(second.key.is_accepted(&[first.key.as_accepted_check()].into()));
}

/// Catches: an acceptance ends between two pools, and the run asks about the same PDB again.
#[test]
fn a_finding_outside_the_next_steps_does_not_count_as_healed() {
    let facts = half_rolled(|it| budget_on(it, "worker-0"));
    let unjudged = recheck(facts, &AcceptedFindings::new()).unjudged;
    assert!(unjudged.iter().any(|it| it.object == "PDB shop/cart"));
    assert!(unjudged.iter().any(|it| it.check == "leftovers"));
}

#[test]
fn a_remedy_fits_its_finding_and_names_the_option_for_it() {
    let overlap: Edit = |it| {
        pod_on(it, "worker-0");
        it.budgets = vec![budget("cart", 1, 2, 1, 2), budget("all", 1, 2, 1, 2)];
    };
    let withdrawn: Edit = |it| {
        full_disk(it, BEHIND);
        let annotations = it.nodes[BEHIND].metadata.annotations.iter_mut().flatten();
        annotations.for_each(|(_, value)| *value = value.replace("-r0", "-r1"));
    };
    let rows: [(&str, Edit, &str, bool); 6] = [
        ("budgets", |it| budget_on(it, "worker-0"), "--delete-blocking-pods shop", true),
        ("budgets", |it| budget_on(it, "master-0"), "--delete-blocking-pods", false),
        ("budgets", overlap, "keep only one PDB", true),
        ("cordons", |it| it.nodes[BEHIND].spec.unschedulable = true, "--max-unavailable", true),
        ("nodes", |it| full_disk(it, BEHIND), "free space", true),
        ("nodes", withdrawn, "desiredConfig=rendered-worker-r0", true),
    ];
    for (id, edit, words, is_said) in rows {
        let checks = judge(&edited(edit), &plan()).checks;
        let check = checks.into_iter().find(|it| it.id == id).unwrap();
        let remedy = check.remedy.unwrap();
        assert_eq!(remedy.contains(words), is_said, "{remedy}");
    }
}
