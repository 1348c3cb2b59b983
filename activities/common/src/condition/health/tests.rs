use std::sync::Arc;

use serde_json::json;
use windlass_cluster::testing::fixtures::{at, condition, healthy, node, operator, pool, version};
use windlass_cluster::views::Status;

use super::*;
use crate::testing::view;

type Edit<'a> = &'a dyn Fn(&mut Snapshot);

const OLD: &str = "rendered-worker-r0";
const NEW: &str = "rendered-worker-r1";

/// The pool `worker` is paused, with both its nodes behind.
fn between_nights(edit: Edit<'_>) -> Snapshot {
    let mut snapshot = healthy();
    pool(&mut snapshot, "worker", |pool| {
        pool.spec.paused = true;
        pool.spec.configuration.name = NEW.to_owned();
        pool.status.updated_machine_count = 0;
    });
    edit(&mut snapshot);
    snapshot
}

fn rollout(slots: u32) -> NextStep {
    NextStep::Pool { pool: "worker".into(), max_unavailable: Some(slots.to_string()) }
}

/// It "asks" if the step goes on once a person has accepted everything.
fn effect(snapshot: &Snapshot, storage: &[CephCluster], next: &NextStep) -> &'static str {
    let stopping = |accepted: &AcceptedFindings| -> AcceptedFindings {
        let mut found = findings(snapshot, storage, next, accepted);
        found.retain(|it| it.bearing != Bearing::Passes);
        found.into_iter().map(|it| it.key).collect()
    };
    let found = stopping(&AcceptedFindings::new());
    if found.is_empty() {
        "passes"
    } else if stopping(&found).is_empty() {
        "asks"
    } else {
        "holds"
    }
}

fn effects(snapshot: &Snapshot, storage: &[CephCluster]) -> String {
    let steps = [
        NextStep::Hop,
        NextStep::PatchHop,
        rollout(2),
        NextStep::Other,
        NextStep::End,
        NextStep::AllNodes,
    ];
    steps.map(|next| effect(snapshot, storage, &next)).join(" ")
}

fn cordon(snapshot: &mut Snapshot, name: &str) {
    node(snapshot, name, |it| it.spec.unschedulable = true);
}

fn kill(snapshot: &mut Snapshot, name: &str) {
    node(snapshot, name, |it| {
        it.status.conditions[0].status = Status::Unknown;
    });
}

fn configure(snapshot: &mut Snapshot, name: &str, current: &str, desired: &str) {
    node(snapshot, name, |node| {
        for (key, config) in [("currentConfig", current), ("desiredConfig", desired)] {
            let key = format!("machineconfiguration.openshift.io/{key}");
            let annotations = node.metadata.annotations.get_or_insert_default();
            annotations.insert(key, config.to_owned());
        }
    });
}

fn join(snapshot: &mut Snapshot, minutes_ago: i64) {
    kill(snapshot, "worker-0");
    node(snapshot, "worker-0", |node| {
        node.metadata.annotations = None;
        node.metadata.creation_timestamp = view(json!(at(-minutes_ago).to_datetime()));
    });
}

fn scale_down(snapshot: &mut Snapshot) {
    cordon(snapshot, "worker-0");
    kill(snapshot, "worker-0");
    let taint = json!({"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"});
    node(snapshot, "worker-0", |it| it.spec.taints.push(view(taint)));
}

/// Gives an operator, which is added if need be, the bad value of a condition.
fn upset(snapshot: &mut Snapshot, name: &str, kind: &str) {
    let sound = snapshot.operators["dns"].clone();
    let operators = Arc::make_mut(&mut snapshot.operators);
    operators.entry(name.to_owned()).or_insert(sound);
    let status = if kind == "Available" { Status::False } else { Status::True };
    operator(snapshot, name, |it| {
        it.metadata.name = Some(name.to_owned());
        it.status.conditions.retain(|it| it.kind != kind);
        it.status.conditions.push(condition(kind, status, "no pods"));
    });
}

fn fail(snapshot: &mut Snapshot, reason: &str, message: &str) {
    version(snapshot, |it| {
        it.status.conditions[2] = condition("Failing", Status::True, message);
        it.status.conditions[2].reason = reason.to_owned();
    });
}

fn degrade_pool(snapshot: &mut Snapshot) {
    let degraded = condition("RenderDegraded", Status::True, "bad file");
    pool(snapshot, "worker", |it| it.status.conditions.push(degraded));
}

const HOLDS: &str = "holds holds holds holds holds holds";

#[test]
fn a_finding_stops_only_the_steps_that_it_can_harm() {
    let operators = "Errors:\n* Cluster operator a is degraded\n* Cluster operators b, c are not";
    let mixed = "Errors:\n* Cluster operator a is degraded\n* Could not update role";
    // The columns: hop, patch hop, pool with a spare slot, soak, end, migration.
    #[rustfmt::skip]
    let rows: &[(&str, &str, Edit<'_>)] = &[
        ("nothing", "passes passes passes passes passes passes", &|_| {}),
        ("cordoned worker", "passes passes passes passes passes holds", &|it| cordon(it, "worker-0")),
        ("scale-down", "passes passes passes passes passes holds", &scale_down),
        ("joining worker", "holds holds passes passes passes holds", &|it| join(it, 2)),
        ("failed join", "holds holds asks asks asks holds", &|it| join(it, 30)),
        ("dead worker", "holds holds asks asks asks holds", &|it| kill(it, "worker-0")),
        ("worker under way", HOLDS, &|it| configure(it, "worker-0", OLD, NEW)),
        ("degraded", "holds asks asks asks asks holds", &|it| upset(it, "insights", "Degraded")),
        ("unavailable", "holds asks asks asks asks holds", &|it| upset(it, "insights", "Available")),
        ("progressing", "holds holds passes passes passes holds", &|it| upset(it, "etcd", "Progressing")),
        ("cordoned master", HOLDS, &|it| cordon(it, "master-0")),
        ("dead master", HOLDS, &|it| kill(it, "master-0")),
        ("degraded pool", HOLDS, &degrade_pool),
        ("rolling pool", HOLDS, &|it| pool(it, "worker", |pool| pool.spec.paused = false)),
        ("etcd", HOLDS, &|it| upset(it, "etcd", "Degraded")),
        ("API server", HOLDS, &|it| upset(it, "kube-apiserver", "Degraded")),
        ("other API server", HOLDS, &|it| upset(it, "openshift-apiserver", "Available")),
        ("scheduler", HOLDS, &|it| upset(it, "kube-scheduler", "Degraded")),
        ("controllers", HOLDS, &|it| upset(it, "kube-controller-manager", "Degraded")),
        ("failing", HOLDS, &|it| fail(it, "UpdatePayloadFailed", "")),
        ("failing, and an echo", HOLDS, &|it| fail(it, "MultipleErrors", mixed)),
        ("echo", "passes passes passes passes passes holds", &|it| fail(it, "ClusterOperatorDegraded", "")),
        ("echoes", "passes passes passes passes passes holds", &|it| fail(it, "MultipleErrors", operators)),
    ];
    for (name, expect, edit) in rows {
        assert_eq!(effects(&between_nights(edit), &[]), *expect, "{name}");
    }
    for (health, expect) in [
        ("HEALTH_WARN", "passes passes passes passes passes passes"),
        ("HEALTH_ERR", "holds holds holds holds passes holds"),
    ] {
        let ceph = view(json!({"status": {"ceph": {"health": health}}}));
        assert_eq!(effects(&healthy(), &[ceph]), expect, "{health}");
    }
}

/// upstream: unavailable-nodes-use-up-slots
#[test]
fn a_node_out_of_service_takes_a_slot_and_is_never_excused_while_behind() {
    // `worker-0` is out of service: slots, updated nodes, the effect of a cordon and of its death.
    let rows: &[(u32, &[&str], [&str; 2])] = &[
        (1, &[], ["holds", "holds"]),
        (2, &[], ["passes", "asks"]),
        (1, &["worker-0"], ["holds", "holds"]),
        (2, &["worker-0"], ["passes", "asks"]),
        (2, &["worker-1"], ["holds", "holds"]),
        (1, &["worker-0", "worker-1"], ["passes", "asks"]),
    ];
    for (slots, updated, expect) in rows {
        let found = [cordon, kill].map(|remove| {
            let mut snapshot = between_nights(&|it| remove(it, "worker-0"));
            for name in *updated {
                configure(&mut snapshot, name, NEW, NEW);
            }
            effect(&snapshot, &[], &rollout(*slots))
        });
        assert_eq!(found, *expect, "{slots} slots, {updated:?}");
    }
}

#[test]
fn an_acceptance_covers_one_symptom_of_one_object_and_the_echo_of_a_dead_node() {
    let mut snapshot = healthy();
    kill(&mut snapshot, "worker-0");
    for name in ["console", "insights", "network"] {
        upset(&mut snapshot, name, "Degraded");
    }
    upset(&mut snapshot, "insights", "Available");
    hang_network(&mut snapshot, "rollout is not making progress");
    let insights = FindingKey::new("operators", "operator insights", "degraded");
    let left = |node: &str| {
        let accepted = [insights.clone(), dead_node_key(node)].into();
        let mut found = findings(&snapshot, &[], &NextStep::End, &accepted);
        found.retain(|it| it.bearing != Bearing::Passes);
        let keys = found.iter().map(|it| format!("{} {}", it.key.object, it.key.symptom));
        keys.collect::<Vec<_>>().join(", ")
    };
    let others = "operator console degraded, operator insights unavailable";
    assert_eq!(left("worker-0"), others);
    assert_eq!(
        left("worker-1"),
        format!("{others}, operator network misses-a-node, node worker-0 not-ready")
    );
}

fn hang_network(snapshot: &mut Snapshot, message: &str) {
    upset(snapshot, "network", "Degraded");
    operator(snapshot, "network", |it| {
        let degraded = &mut it.status.conditions[2];
        "RolloutHung".clone_into(&mut degraded.reason);
        message.clone_into(&mut degraded.message);
    });
}

#[test]
fn an_accepted_node_and_its_echo_excuse_no_crash_of_the_network() {
    let mut snapshot = healthy();
    kill(&mut snapshot, "worker-0");
    hang_network(&mut snapshot, "rollout is not making progress");
    let found = findings(&snapshot, &[], &NextStep::End, &AcceptedFindings::new());
    let accepted: AcceptedFindings = found.into_iter().map(|it| it.key).collect();
    hang_network(&mut snapshot, "pod ovnkube-node-x is in CrashLoopBackOff");
    let found = findings(&snapshot, &[], &NextStep::End, &accepted).into_iter();
    let left: Vec<Reason> = found.filter_map(HealthFinding::objection).collect();
    assert!(matches!(&left[..], [it] if it.subject == "operator network"));
}

/// upstream: external-ceph
#[test]
fn only_an_external_ceph_can_be_accepted_and_both_show_their_causes() {
    for (is_external, expect) in [(true, "asks"), (false, "holds")] {
        let details = json!({"MGR": {"severity": "HEALTH_ERR", "message": "a module has failed"}});
        let ceph = [view(json!({"spec": {"external": {"enable": is_external}},
            "status": {"ceph": {"health": "HEALTH_ERR", "details": details}}}))];
        assert_eq!(effect(&healthy(), &ceph, &NextStep::Hop), expect);
        let what = &storage_findings(&ceph, &NextStep::Hop)[0].reason.what;
        assert!(what.contains("(MGR: a module has failed)"), "{what}");
    }
}

#[test]
fn a_chosen_worker_is_lost_after_two_hours_unless_it_still_drains() {
    for (name, minutes_down, drained, is_lost) in [
        ("worker-0", 119, "drain-new", false),
        ("worker-0", 121, "drain-new", true),
        ("worker-0", 121, "uncordon-old", false),
        ("master-0", 121, "drain-new", false),
    ] {
        let mut snapshot = healthy();
        node(&mut snapshot, name, |it| {
            let notes = [
                ("state", "Working"),
                ("desiredDrain", "drain-new"),
                ("lastAppliedDrain", drained),
            ];
            crate::testing::annotate(it, &notes);
            let ready = &mut it.status.conditions[0];
            ready.status = Status::Unknown;
            ready.last_transition_time = Some(at(-minutes_down).to_datetime());
        });
        assert_eq!(never_returned(&snapshot.nodes[name], snapshot.now), is_lost);
        let expect = if is_lost { "asks" } else { "holds" };
        assert_eq!(effect(&snapshot, &[], &NextStep::Other), expect);
    }
}

/// upstream: operators-of-the-payload
#[test]
fn a_degraded_operator_without_an_owner_counts_if_it_has_the_release() {
    let mut snapshot = healthy();
    let owner =
        json!([{"apiVersion": "v1", "kind": "ClusterVersion", "name": "version", "uid": "u"}]);
    operator(&mut snapshot, "etcd", |it| {
        it.metadata.owner_references = view(owner);
    });
    upset(&mut snapshot, "dns", "Degraded");
    for (version, expect) in [("4.16.20", "asks"), ("3f2a9c1", "passes"), ("4.2.0", "passes")] {
        operator(&mut snapshot, "dns", |it| {
            it.status.versions[0].version = version.to_owned();
        });
        assert_eq!(effect(&snapshot, &[], &rollout(1)), expect, "{version}");
    }
}
