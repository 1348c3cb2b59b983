//! The decisions that delete a hosted cluster and its volumes.

use serde_json::{Value, json};
use windlass_cluster::UntypedObject;
use windlass_common::condition::Verdict;
use windlass_openshift::preflight::CheckVerdict::{self, Block, Pass, Warn};

use super::address::{BalancedApi, Balancer};
use super::hosts::BoundHosts;
use super::remains::{Remains, RemovalProgress};
use super::removal::to_delete;
use super::request::missing_parts;
use super::selection::{RestorePart, RestoredDefinition};
use super::survey::RestoreFacts;
use super::teardown::KEEP_NAMESPACE;
use super::{HostedRemoval, LiftDeletionPauses, RestoreSurvey, TearDownHosted};
use crate::backup::content::VolumeCopies;
use crate::backup::kinds::{
    CAPI_CLUSTERS, CAPI_PAUSED, CLAIMS, CONTROL_PLANES, HOSTED_CLUSTERS, MACHINE_DEPLOYMENTS,
    MACHINES, NODE_POOLS, ObjectKind, PODS,
};
use crate::backup::tests::{
    EARLIER, LATER, NOW, TAKEN, assert_finds, claim, copy, late, now, object, parsed, shop,
};

fn left(objects: impl IntoIterator<Item = (ObjectKind, UntypedObject)>) -> Remains {
    Remains(objects.into_iter().map(|(kind, one)| (kind, vec![one])).collect())
}

fn hosted(platform: &str, mut rest: Value) -> (ObjectKind, UntypedObject) {
    rest["spec"]["platform"]["type"] = json!(platform);
    (HOSTED_CLUSTERS, object("shop", rest))
}

fn deleted(mut rest: Value) -> Value {
    rest["metadata"]["deletionTimestamp"] = json!(LATER);
    rest["metadata"]["finalizers"] = json!(["example.com/hold"]);
    rest
}

fn paused() -> Value {
    json!({"spec": {"pausedUntil": "true"}})
}

fn annotated(key: &str) -> Value {
    json!({"metadata": {"annotations": {key: "true"}}})
}

fn with_condition(kind: &str, status: &str) -> Value {
    json!({"status": {"conditions": [{"type": kind, "status": status, "message": "why"}]}})
}

fn cluster_api(replicas: u32) -> Vec<UntypedObject> {
    let rest = json!({"spec": {"replicas": replicas}, "status": {"availableReplicas": replicas}});
    vec![object("cluster-api", rest)]
}

/// OADP is ready, and the backup holds etcd and the claim `copied`.
fn facts(objects: impl IntoIterator<Item = (ObjectKind, UntypedObject)>) -> RestoreFacts {
    let status = json!({"phase": "Completed", "startTimestamp": TAKEN});
    let backup = parsed(json!({"spec": {"storageLocation": "s3"}, "status": status}));
    let copies = ["data-etcd-0", "data-etcd-1", "data-etcd-2", "copied"];
    let copies = VolumeCopies(copies.map(|name| copy(name, "Completed", 1)).into());
    let mut facts = RestoreFacts {
        objects: left(objects),
        deployments: cluster_api(1),
        backup: Some((backup, copies)),
        binding: late(false),
        ..RestoreFacts::default()
    };
    let mut application = with_condition("Reconciled", "True");
    application["spec"]["configuration"] =
        json!({"velero": {"defaultPlugins": ["hypershift", "csi"]}, "nodeAgent": {"enable": true}});
    facts.tool.applications = vec![parsed(application)];
    let location = json!({"metadata": {"name": "s3"}, "status": {"phase": "Available"}});
    facts.tool.locations = vec![parsed(location)];
    facts
}

fn survey(facts: &RestoreFacts) -> RestoreSurvey {
    facts.survey(&shop(), "nightly", now())
}

fn verdict(survey: &RestoreSurvey, number: &str) -> Option<CheckVerdict> {
    let mut checks = survey.findings.checks.iter();
    checks.find(|one| one.number == number).map(|one| one.verdict)
}

#[test]
fn only_a_running_cluster_api_outside_agent_destroys_machines() {
    let uid = || "shop".to_owned();
    let teardown = |uid| HostedRemoval::Teardown { uid };
    let on = |platform| vec![hosted(platform, json!({}))];
    for (objects, replicas, expected) in [
        (on("AWS"), 1, HostedRemoval::ByOperator { uid: uid() }),
        (on("KubeVirt"), 1, HostedRemoval::ByOperator { uid: uid() }),
        (on("Agent"), 1, teardown(Some(uid()))),
        (on("AWS"), 0, teardown(Some(uid()))),
        (vec![(PODS, object("etcd-0", json!({})))], 1, teardown(None)),
        (vec![], 0, HostedRemoval::Nothing),
    ] {
        let mut facts = facts(objects);
        facts.deployments = cluster_api(replicas);
        assert_eq!(survey(&facts).removal, expected);
    }
}

/// upstream: schedule-keeps-snapshots
#[test]
fn a_backup_whose_snapshots_were_not_moved_is_refused_with_that_setting() {
    for is_moved in [false, true] {
        let mut facts = facts([hosted("AWS", json!({}))]);
        let (backup, copies) = facts.backup.as_mut().unwrap();
        backup.spec.snapshot_move_data = is_moved;
        copies.0.clear();
        let found = survey(&facts);
        assert_eq!(verdict(&found, "P54"), Some(Block));
        let mut evidence = found.findings.checks.iter().flat_map(|it| &it.evidence);
        assert_eq!(evidence.any(|it| it.contains("snapshotMoveData")), !is_moved);
    }
}

#[test]
fn an_older_claim_without_a_copy_blocks_and_a_newer_one_is_named() {
    for (name, created, content, age, lost) in [
        ("copied", EARLIER, Pass, Pass, false),
        ("orders", EARLIER, Block, Pass, false),
        ("orders", LATER, Pass, Warn, true),
    ] {
        let claim = (CLAIMS, claim(name, created, json!({})));
        let found = survey(&facts([hosted("KubeVirt", json!({})), claim]));
        assert_eq!(verdict(&found, "P54"), Some(content), "{name} {created}");
        assert_eq!(verdict(&found, "P43"), Some(age), "{name} {created}");
        assert_eq!(found.lost_claims == [name], lost);
        assert_eq!(found.consequences.concat().contains("claims orders are newer"), lost);
    }
}

#[test]
fn a_claim_that_gets_no_pod_needs_the_node_agents_setting() {
    for (of_etcd, of_workload, binding, expected) in [
        ("local", "shared", late(false), Pass),
        ("shared", "local", late(false), Block),
        ("shared", "local", late(true), Pass),
        ("local", "local", late(true), Warn),
    ] {
        let mut facts = facts([]);
        facts.binding = binding;
        for copy in &mut facts.backup.as_mut().unwrap().1.0 {
            let class = if copy.claim == "copied" { of_workload } else { of_etcd };
            copy.class = class.to_owned();
        }
        assert_eq!(verdict(&survey(&facts), "P53"), Some(expected), "{of_etcd} {of_workload}");
    }
}

#[test]
fn pauses_are_announced_and_leftovers_block() {
    let clean_up = "hypershift.openshift.io/cleanup-cloud-resources";
    let until = |time| json!({"spec": {"pausedUntil": time}});
    for (platform, rest, leftovers, deletion) in [
        ("AWS", json!({}), Pass, Some(Pass)),
        ("AWS", paused(), Pass, Some(Warn)),
        ("AWS", until("2027-01-01T00:00:00Z"), Pass, Some(Warn)),
        ("AWS", until(EARLIER), Pass, Some(Pass)),
        ("AWS", deleted(json!({})), Block, Some(Pass)),
        ("AWS", deleted(paused()), Pass, Some(Warn)),
        ("AWS", annotated(clean_up), Block, Some(Pass)),
        ("AWS", annotated(KEEP_NAMESPACE), Block, Some(Pass)),
        ("Agent", annotated(KEEP_NAMESPACE), Pass, None),
        ("Agent", deleted(paused()), Block, None),
    ] {
        let found = survey(&facts([hosted(platform, rest.clone())]));
        let verdicts = (verdict(&found, "P40"), verdict(&found, "P61"));
        assert_eq!(verdicts, (Some(leftovers), deletion), "{platform} {rest}");
    }
}

#[test]
fn a_deletion_that_cannot_end_by_itself_is_not_only_waited_for() {
    let found = survey(&facts([
        hosted("Agent", deleted(json!({}))),
        (MACHINES, object("a", deleted(annotated(CAPI_PAUSED)))),
    ]));
    let check = found.findings.checks.iter().find(|it| it.number == "P40");
    let said = check.unwrap().evidence.join("; ");
    assert!(said.contains("may not end by itself"), "{said}");
    assert!(said.contains("annotate machines"), "{said}");
}

#[test]
fn instances_are_listed_if_the_provider_may_not_end_them() {
    for (platform, kind, status, replicas, are_listed) in [
        ("AWS", "ValidAWSIdentityProvider", "True", 1, false),
        ("AWS", "ValidAWSIdentityProvider", "True", 0, true),
        ("AWS", "ValidAWSIdentityProvider", "False", 1, true),
        ("AWS", "ValidAWSIdentityProvider", "Unknown", 1, true),
        ("AWS", "ValidOIDCConfiguration", "False", 1, true),
        ("AWS", "Available", "False", 1, true),
        ("KubeVirt", "Available", "False", 1, false),
    ] {
        let machine = object("a", json!({"spec": {"providerID": "aws:///us-east-2a/i-0abc"}}));
        let hosted = hosted(platform, with_condition(kind, status));
        let mut facts = facts([hosted, (MACHINES, machine)]);
        facts.deployments = cluster_api(replicas);
        let found = survey(&facts);
        assert_eq!(found.stray_instances == ["i-0abc"], are_listed, "{kind} {status}");
        assert_eq!(found.consequences.concat().contains("by hand: i-0abc"), are_listed);
    }
}

#[test]
fn only_the_approved_hosted_cluster_is_deleted() {
    for (found, uid, expected) in [
        (Some(json!({})), Some("shop"), Ok(true)),
        (Some(deleted(json!({}))), Some("shop"), Ok(false)),
        (None, Some("shop"), Ok(false)),
        (None, None, Ok(false)),
        (Some(json!({})), Some("another"), Err(())),
        (Some(json!({})), None, Err(())),
    ] {
        let decided = to_delete(&shop(), found.map(|rest| object("shop", rest)), uid);
        assert_eq!(decided.map(|one| one.is_some()).map_err(drop), expected, "{uid:?}");
    }
}

#[test]
fn a_teardown_deletes_nothing_whose_protection_has_lapsed() {
    let kept = || annotated(KEEP_NAMESPACE);
    let armed = json!({"metadata": {"finalizers": ["hypershift.io/aws-oidc-discovery"]}});
    let preserved = || json!({"spec": {"preserveOnDelete": true}});
    let mut owned = preserved();
    owned["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "v1", "kind": "AgentCluster", "name": "a", "uid": "a"}]);
    for (keeps_namespace, hosted, deployment, expected) in [
        (true, kept(), preserved(), ""),
        (false, json!({}), preserved(), ""),
        (true, json!({}), preserved(), "lost the annotation"),
        (false, armed, preserved(), "has the finalizer"),
        (true, kept(), json!({}), "lost preserveOnDelete"),
        (true, kept(), owned, "lost preserveOnDelete"),
    ] {
        let teardown = TearDownHosted { cluster: shop(), uid: None, keeps_namespace };
        let lapse = teardown.lapse(&object("shop", hosted), &[object("shop", deployment)]);
        assert_finds(&lapse.unwrap_or_default(), expected);
    }
}

#[test]
fn a_move_needs_the_infra_env_by_which_each_host_is_preserved() {
    let ours = || json!({"name": "shop", "namespace": "clusters-shop"});
    for (label, reference, expected) in [
        ("hosts", Value::Null, Pass),
        ("hosts", ours(), Pass),
        ("hosts", json!({"name": "lab", "namespace": "clusters-lab"}), Block),
        ("gone", Value::Null, Block),
    ] {
        let labels = json!({"agentMachineRef": "a", "infraenvs.agent-install.openshift.io": label});
        let agent =
            json!({"metadata": {"labels": labels}, "spec": {"clusterDeploymentName": ours()}});
        let mut hosts = BoundHosts::default();
        hosts.agents = vec![object("a", agent)];
        hosts.infra_envs = vec![object("hosts", json!({"spec": {"clusterRef": reference}}))];
        assert_eq!(hosts.judge(true).verdict, expected, "{label} {reference}");
        assert_eq!(hosts.judge(false).verdict, Pass);
    }
}

#[test]
fn nothing_is_unpaused_before_the_operator_is_deleting_it() {
    let held = || json!({"spec": {"paused": true}});
    let gone = || deleted(json!({}));
    for (uid, owner, pool, capi, lifts, expected) in [
        ("shop", paused(), gone(), deleted(held()), false, "not the one that this run deleted"),
        ("another", gone(), gone(), deleted(held()), false, "not the one that this run deleted"),
        ("shop", gone(), gone(), held(), false, "has not acted on the deletion"),
        ("shop", gone(), paused(), deleted(held()), false, "has not acted on the deletion"),
        ("shop", deleted(paused()), gone(), json!({}), false, "has not acted on the deletion"),
        ("shop", gone(), gone(), deleted(held()), true, "cluster/a is being unpaused"),
        ("shop", gone(), gone(), deleted(annotated(CAPI_PAUSED)), true, "is being unpaused"),
        ("shop", deleted(paused()), gone(), gone(), false, "no pause holds up"),
        ("shop", gone(), json!({}), json!({}), false, "no pause holds up"),
    ] {
        let parts = [(NODE_POOLS, object("a", pool)), (CAPI_CLUSTERS, object("a", capi))];
        let left = left(parts.into_iter().chain([hosted("AWS", owner)]));
        let step = LiftDeletionPauses { cluster: shop(), uid: uid.to_owned() };
        let (lifted, verdict) = step.decide(&left, now());
        assert_finds(&verdict.to_string(), expected);
        assert_eq!(!lifted.is_empty(), lifts, "{verdict}");
    }
}

#[test]
fn a_deletion_names_what_holds_it() {
    let draining = deleted(with_condition("VolumeDetachSucceeded", "False"));
    let on_node = json!({"metadata": {"deletionTimestamp": NOW}, "spec": {"nodeName": "w1"}});
    for (kind, rest, replicas, expected) in [
        (MACHINES, json!({}), 1, "machines not deleted yet: a"),
        (
            MACHINES,
            deleted(json!({})),
            1,
            "slow: machines not deleted yet: a; held by example.com/hold",
        ),
        (MACHINES, deleted(json!({})), 0, "but cluster-api does not run"),
        (MACHINES, draining, 1, "machine/a waits for VolumeDetachSucceeded: why"),
        (
            MACHINE_DEPLOYMENTS,
            deleted(annotated(CAPI_PAUSED)),
            1,
            "!! machinedeployment/a is paused",
        ),
        (CAPI_CLUSTERS, deleted(json!({"spec": {"paused": true}})), 1, "!! cluster/a is paused"),
        (CONTROL_PLANES, deleted(json!({})), 1, "but control-plane-operator does not run"),
        (CLAIMS, deleted(json!({})), 1, "is still used by pod user"),
        (PODS, on_node, 1, "node w1 has not stopped a"),
    ] {
        let volume = json!({"persistentVolumeClaim": {"claimName": "a"}});
        let user = object("user", json!({"spec": {"volumes": [volume]}}));
        let progress = RemovalProgress {
            left: left([(kind, object("a", rest)), (PODS, user)]),
            deployments: cluster_api(replicas),
            namespace: None,
        };
        assert_finds(&progress.reasons(&shop(), now())[0].to_string(), expected);
    }
    let mut progress = RemovalProgress::default();
    assert_eq!(progress.reasons(&shop(), now()), []);
    let held = deleted(with_condition("NamespaceFinalizersRemaining", "True"));
    progress.namespace = Some(parsed(held));
    let reason = progress.reasons(&shop(), now()).remove(0);
    assert_finds(&reason.to_string(), "namespace clusters-shop is terminating; why");
}

#[test]
fn hosts_are_not_left_with_an_address_that_is_gone() {
    let at = |address: &str| Balancer::At(address.to_owned());
    for (name, endpoint, called, balancer, expected) in [
        (None, None, Some("old"), at("old"), "is at old again"),
        (None, None, Some("old"), at("new"), "is now at new, but its hosts call old"),
        (None, Some("old"), None, at("new"), "is now at new, but its hosts call old"),
        (None, None, Some("old"), Balancer::Pending, "has no load balancer yet"),
        (None, None, Some("old"), Balancer::Unknown, "was not compared"),
        (Some("api"), Some("api"), Some("old"), at("new"), "so api must lead there"),
        (Some("api"), Some("api"), None, Balancer::Unknown, "no host is known"),
    ] {
        let api = BalancedApi {
            is_on_agent: true,
            name: name.map(str::to_owned),
            endpoint: endpoint.map(str::to_owned),
            balancer,
        };
        let verdict = api.verdict(&shop(), called);
        assert_finds(&verdict.to_string(), expected);
        let has_failed = matches!(verdict, Verdict::Failed { .. });
        assert_eq!(has_failed, expected.contains("hosts call"));
    }
}

#[test]
fn a_restore_needs_the_control_plane_and_the_pool_of_each_machine_group() {
    let of_pool = json!({"annotations": {"hypershift.openshift.io/nodePool": "clusters/a"}});
    let parts = [
        (MACHINE_DEPLOYMENTS, object("a", json!({"metadata": of_pool}))),
        (CONTROL_PLANES, object("shop", json!({}))),
        (NODE_POOLS, object("a", json!({}))),
    ];
    for (restored, expected) in [(3, ""), (2, "node pool a is missing"), (0, "HostedControlPlane")]
    {
        let missing = missing_parts(&left(parts[..restored].to_vec()));
        assert_finds(&missing.concat(), expected);
    }
}

#[test]
fn the_plugins_mark_is_removed_only_where_the_nodes_survive() {
    for (is_moved, needs_agent) in [(true, false), (false, true)] {
        let definition = RestoredDefinition { is_moved, ..RestoredDefinition::default() };
        let modifiers = RestorePart::Cluster.modifiers(&shop().name, &definition);
        let rules = modifiers["resourceModifierRules"].as_array().unwrap();
        let mut rules = rules.iter().map(Value::to_string);
        let rule = rules.find(|rule| rule.contains("restored-from-backup")).unwrap();
        assert_eq!(rule.contains("Agent"), needs_agent, "{rule}");
        assert_finds(&rule, "shop");
    }
}
