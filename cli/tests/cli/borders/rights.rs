//! A login that has the usual roles and no more.

use serde_json::json;
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::command::Running;
use windlass_tests::served::try_seldom;

use crate::borders::{TestCluster, expect};
use crate::support::CommandOutput;

const NO_REPLICA: &str = "replica: this login may not copy";
const NO_POLICIES: &str = "policies: this login may not create";
const NO_ALERTS: &str = "alerts: this login may not read the alerts";

/// What the roles of 0.7 lacked unless they were asked for.
const OF_SAFEGUARDS: [&str; 3] = ["secrets", "validatingadmission*", "routes*"];

const FILE: &str = "workflow: cluster-update\noptions: {to: latest}\napprove: '*'\n";
const FLEET: &str = "clusters: [{contexts: sim}]\n";

fn forbid(cluster: &TestCluster, resources: &[&str]) {
    let rule = |resource| json!({"on": {"resource": resource}, "effect": "forbidden"});
    let rules: Vec<_> = resources.iter().map(rule).collect();
    let faults = serde_json::from_value(json!({"api": rules})).unwrap();
    cluster.sim.faults().add(faults);
}

fn cluster_with_policies() -> TestCluster {
    let shape = ClusterShape::default().with_pools("worker=2").unwrap();
    TestCluster::of(shape.with_version("4.18.4"), Scenario::calm())
}

/// A plan wraps its lines.
fn flowing(output: &CommandOutput) -> String {
    let transcript = output.transcript();
    transcript.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn update_needs_no_secrets_and_canary_needs_its_role_up_front() {
    let cluster = TestCluster::new();
    forbid(&cluster, &["secrets", "pods/eviction"]);
    let start = "start cluster-update --to latest --replica none --yes";
    expect(
        &cluster.run(&format!("{start} --canary 25%")),
        1,
        "may not create pods/eviction; `windlass rbac cluster-update --with canary` prints the \
         roles",
    );
    assert!(cluster.sim.audit().records().is_empty());
    expect(&cluster.run(start), 0, "warning: certificates: ");
}

#[test]
fn a_safeguard_that_the_login_lacks_blocks_every_new_run_until_it_is_declined() {
    let cluster = cluster_with_policies();
    forbid(&cluster, &OF_SAFEGUARDS);
    cluster.write("one.yaml", FILE);
    cluster.write("fleet.yaml", &format!("{FILE}{FLEET}"));
    let update = "cluster-update --to latest";
    for line in [
        &format!("preflight {update}"),
        &format!("start {update} --yes"),
        "apply -f one.yaml --yes",
        "apply -f fleet.yaml --yes",
    ] {
        let refused = cluster.run(line);
        let said = flowing(&refused);
        let grant = "`windlass rbac cluster-update --to-user USER | oc ";
        let parts = [NO_REPLICA, NO_POLICIES, NO_ALERTS, grant];
        let has_all = parts.iter().all(|part| said.contains(part));
        assert!(refused.code == 1 && has_all, "{line}: {said}");
    }
    assert!(cluster.sim.audit().records().is_empty());
    expect(&cluster.run(&format!("plan {update} -o runbook")), 0, "oc ");

    let mut plan = format!("plan {update}");
    for (blocker, declined, code) in [
        (NO_REPLICA, "--replica none", 1),
        (NO_POLICIES, "--no-enforce-pause", 1),
        (NO_ALERTS, "--alerts off", 0),
    ] {
        plan = format!("{plan} {declined}");
        let planned = cluster.run(&plan);
        let said = flowing(&planned);
        assert!(planned.code == code && !said.contains(blocker), "{said}");
    }

    // A read-only login starts no run, so it has nothing to decline.
    let writes = ["leases*", "clusterversions*"].map(|resource| {
        json!({"on": {"verbs": ["create", "patch"], "resource": resource}, "effect": "forbidden"})
    });
    let faults = serde_json::from_value(json!({"api": writes})).unwrap();
    cluster.sim.faults().add(faults);
    expect(&cluster.run(&format!("plan {update}")), 0, "read-only");
}

#[test]
fn a_login_that_reads_the_alerts_with_its_own_token_needs_no_role_for_them() {
    let cluster = TestCluster::new();
    forbid(&cluster, &["serviceaccounts*"]);
    expect(&cluster.run("plan cluster-update --to latest"), 0, "plan");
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
    let serve = ["--kubeconfig", &kubeconfig, "serve", "--listen", "127.0.0.1:0"];
    let mut serve = cluster.cli.command(&serve);
    let _server = Running::serving(serve.stderr(std::fs::File::create(&log).unwrap()));
    try_seldom("the server's warning", || {
        let said = std::fs::read_to_string(&log).unwrap();
        said.contains(warning).then_some(()).ok_or(said)
    });
}
