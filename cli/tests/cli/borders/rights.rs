//! A login that has the usual roles and no more.

use serde_json::json;
use windlass_tests::command::Running;
use windlass_tests::served::try_seldom;

use crate::borders::{TestCluster, expect};

#[test]
fn update_needs_no_secrets_and_canary_needs_its_role_up_front() {
    let cluster = TestCluster::new();
    let forbidden = ["secrets", "pods/eviction"]
        .map(|resource| json!({"on": {"resource": resource}, "effect": "forbidden"}));
    cluster
        .sim
        .faults()
        .add(serde_json::from_value(json!({"api": forbidden})).unwrap());
    let refused = cluster.run("start cluster-update --to latest --yes --canary 25%");
    expect(
        &refused,
        1,
        "may not create pods/eviction; `windlass rbac cluster-update --with canary` prints the \
         roles",
    );
    assert!(cluster.sim.audit().records().is_empty());
    let lost = "would not survive the loss of this machine";
    let planned = cluster.run("plan cluster-update --to latest");
    expect(&planned, 0, lost);
    let grant = "windlass rbac cluster-update --replica cluster --to-user USER | oc ";
    expect(&planned, 0, grant);
    let with_share = cluster.run("start cluster-update --to latest --replica share");
    assert!(!with_share.err.contains(lost), "{}", with_share.err);

    // The warning is no part of the digest.
    let (_, digest) = with_share.err.rsplit_once("--digest ").unwrap();
    let started = cluster.run(&format!(
        "start cluster-update --to latest --yes --digest {}",
        digest.trim()
    ));
    expect(&started, 0, "warning: certificates: ");
    let said = started.transcript();
    assert_eq!(said.matches(lost).count(), 1, "{said}");
    assert!(!said.contains("is not copied to the cluster"), "{said}");
}

#[test]
fn check_resume_and_serve_name_a_right_that_the_rounds_of_an_open_run_lack() {
    let cluster = TestCluster::new();
    let start = "start cluster-update --to latest";
    let refused = cluster.run(start);
    let (_, digest) = refused.err.rsplit_once("--digest ").unwrap();
    let started = cluster.run(&format!("{start} --digest {}", digest.trim()));
    expect(&started, 3, "release-pool-worker");
    let warning = "this login may not patch nodes; apply the roles that `windlass rbac \
                   cluster-update` prints";
    assert!(!cluster.run("check").err.contains("may not"));

    let rule = json!({"on": {"verbs": ["patch"], "resource": "nodes"}, "effect": "forbidden"});
    let faults = serde_json::from_value(json!({"api": [rule]})).unwrap();
    cluster.sim.faults().add(faults);
    expect(&cluster.run("check"), 0, warning);
    expect(&cluster.run("resume"), 3, warning);

    let log = cluster.cli.path("serve.log");
    let kubeconfig = cluster.server.kubeconfig().display().to_string();
    let serve = [
        "--kubeconfig",
        &kubeconfig,
        "serve",
        "--listen",
        "127.0.0.1:0",
    ];
    let mut serve = cluster.cli.command(&serve);
    let _server = Running::serving(serve.stderr(std::fs::File::create(&log).unwrap()));
    try_seldom("the server's warning", || {
        let said = std::fs::read_to_string(&log).unwrap();
        said.contains(warning).then_some(()).ok_or(said)
    });
}
