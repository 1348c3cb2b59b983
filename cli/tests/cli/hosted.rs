//! The workflows on hosted clusters, from the command line.

use serde_json::Value;

use crate::support::CliHarness;

fn rehearse(words: &str) -> Value {
    let line = format!("rehearse {words} -o json");
    let output = CliHarness::new().windlass(&line.split(' ').collect::<Vec<_>>());
    assert_eq!(output.code, 0, "{}", output.transcript());
    let report: Value = serde_json::from_str(&output.out).unwrap();
    assert_eq!(report["state"], "completed", "{report}");
    assert_eq!(report["violations"], serde_json::json!([]), "{report}");
    assert_eq!(report["still_held"], serde_json::json!([]), "{report}");
    report
}

/// The simulated management cluster has three hosted clusters, and a change to another one is a
/// violation.
#[test]
fn every_workflow_rehearses_without_options() {
    let hosted = windlass_workflows::CATALOGUE.iter().filter(|one| one.is_hosted());
    for workflow in hosted {
        let report = rehearse(workflow.name);
        assert!(!report["writes"].as_object().unwrap().is_empty(), "{report}");
    }
}

/// Catches: a workflow's --pools or --from is taken for that of the simulated cluster.
#[test]
fn options_that_a_rehearsal_has_too_go_to_the_workflow() {
    let update = rehearse("hosted-update --cluster web --to 4.17 --pools web-b");
    assert_eq!(update["updates_asked_for"].as_array().unwrap().len(), 1);
    let writes = update["writes"].to_string();
    assert!(writes.contains("nodepools/web-b") && !writes.contains("nodepools/web-a"));
    rehearse("hosted-restore --cluster clusters/lab --from nightly");
}

#[test]
fn roles_for_one_hosted_cluster_write_only_in_its_namespaces() {
    let words = "rbac hosted-etcd-restore --cluster clusters/shop -o json";
    let output = CliHarness::new().windlass(&words.split(' ').collect::<Vec<_>>());
    let objects: Vec<Value> = serde_json::from_str(&output.out).unwrap();
    let writing = objects.iter().filter(|role| {
        let rules = role["rules"].to_string();
        ["create", "patch", "delete"].iter().any(|verb| rules.contains(verb))
    });
    let namespaces: Vec<_> = writing.map(|role| role["metadata"]["namespace"].as_str()).collect();
    assert_eq!(namespaces, ["clusters", "clusters-shop", "windlass", "windlass"].map(Some));
}

#[test]
fn roles_that_are_wider_than_the_hosted_cluster_say_so() {
    for (words, warns) in [
        ("rbac hosted-restore --cluster clusters/lab", true),
        ("rbac hosted-move --cluster clusters/shop", true),
        ("rbac hosted-restore", false),
        ("rbac hosted-backup --cluster clusters/lab", false),
    ] {
        let printed = CliHarness::new().windlass(&words.split(' ').collect::<Vec<_>>());
        let has_warned = printed.err.contains("is granted in all namespaces");
        assert_eq!(has_warned, warns, "{}", printed.transcript());
    }
}

#[test]
fn the_roles_for_a_snapshot_need_no_oadp() {
    for (words, needs_oadp) in
        [("rbac hosted-backup", true), ("rbac hosted-backup --etcd-only", false)]
    {
        let printed = CliHarness::new().windlass(&words.split(' ').collect::<Vec<_>>());
        assert!(printed.out.contains("pods/exec"), "{}", printed.transcript());
        assert_eq!(printed.out.contains("openshift-adp"), needs_oadp, "{words}");
    }
}

#[test]
fn creating_and_scaling_name_the_vendors_command() {
    for (task, command) in
        [("hosted-create", "hcp create cluster"), ("hosted-scale", "oc scale nodepool")]
    {
        let output = CliHarness::new().windlass(&["start", task]);
        assert_eq!(output.code, 2, "{}", output.transcript());
        assert!(output.err.contains(command), "{}", output.err);
    }
}

#[test]
fn changes_with_a_secret_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("proxy.yaml");
    let proxy = "{configuration: {proxy: {httpsProxy: 'http://ana:hunter2@proxy:3128'}}}";
    std::fs::write(&file, format!("kind: HostedCluster\nspec: {proxy}\n")).unwrap();
    for workflow in ["hosted-config", "hosted-update"] {
        let words = ["rehearse", workflow, "--changes", file.to_str().unwrap()];
        let refused = CliHarness::new().windlass(&words);
        assert_eq!(refused.code, 2, "{}", refused.transcript());
        assert!(refused.err.contains("proxy.yaml line 2 has a proxy's login"));
        assert!(!refused.err.contains("hunter2"));
    }
}
