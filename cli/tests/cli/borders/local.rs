//! Local command execution, and where local credentials are sent.

use std::sync::mpsc::Receiver;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;
use windlass_runner::PlanFile;
use windlass_sim::{ClusterShape, Scenario};

use crate::borders::{MARK, TestCluster, expect, listen, run, stored};
use crate::support::CommandOutput;

const UPDATE: &str = "cluster-update --to latest --probes probes.yaml";
const ALLOW: &str = "--allow-http 127.0.0.1";

/// Sets up probes that create a file `ran` and send a token. Also returns the requests their server
/// receives.
fn with_probes() -> (TestCluster, Receiver<String>) {
    let cluster = TestCluster::new();
    let (url, requests) = listen(|_| {
        let watchdog = json!({"labels": {"alertname": "Watchdog"}, "state": "firing"});
        (200, json!({"status": "success", "data": {"alerts": [watchdog]}}).to_string())
    });
    cluster.write("token", &format!("{MARK}\n"));
    let command = json!({"program": "sh", "args": ["-c", "touch ran"]});
    cluster.write(
        "probes.yaml",
        &json!({"prometheus": {"url": url, "token_file": "token"}, "commands": [command]})
            .to_string(),
    );
    (cluster, requests)
}

fn expect_listed(output: &CommandOutput, code: i32) {
    expect(output, code, "  run sh -c 'touch ran'\n  send the token in /");
    expect(output, code, "/token to http://127.0.0.1:");
}

/// Asserts that nothing runs before consent, and everything does after the suggested command.
fn expect_question(cluster: &TestCluster, requests: &Receiver<String>, command: &str) {
    let asked = cluster.run(&format!("{command} --allow-local 0123"));
    expect_listed(&asked, 3);
    assert!(requests.try_recv().is_err() && !cluster.cli.path("ran").exists());
    let (_, next) = asked.err.rsplit_once("next: windlass ").expect("a way on");
    let allowed = run(&cluster.cli, next);
    assert!(!allowed.err.contains("needs your permission"), "{}", allowed.transcript());
    expect(&cluster.run(&format!("resume --yes {ALLOW}")), 0, "");
    assert!(requests.try_recv().is_ok_and(|request| request.contains(&format!("Bearer {MARK}"))));
    assert!(cluster.cli.path("ran").exists());
}

#[test]
fn colleagues_plan_needs_consent_for_local_effects() {
    let (cluster, requests) = with_probes();
    let planned =
        cluster.run(&format!("--journal theirs plan {UPDATE} --out plan.json --valid 60d"));
    expect_listed(&planned, 0);
    let key = planned.err.split("your key ").nth(1).and_then(|rest| rest.lines().next()).unwrap();
    let kubeconfig = cluster.server.kubeconfig().to_str().unwrap();
    let plan = cluster.cli.path("plan.json");
    let start =
        ["--kubeconfig", kubeconfig, "start", "--plan", plan.to_str().unwrap(), "--signer", key];
    let refused = cluster.cli.on_terminal(&start, "n\n");
    expect(&refused, 3, "Allow this on your machine? [y/N]");
    assert!(!refused.out.contains("--allow-local"), "{}", refused.out);
    expect_question(
        &cluster,
        &requests,
        &format!("start --plan plan.json --signer {key} --yes {ALLOW}"),
    );
}

#[test]
fn own_plan_prompts_only_if_its_commands_were_not_shown() {
    let (cluster, _requests) = with_probes();
    cluster.run(&format!("plan {UPDATE} --out plan.json --valid 60d"));
    let start = format!("start --plan plan.json {ALLOW}");
    expect(&cluster.run(&start), 3, "no terminal to confirm on");
    let mut earlier: PlanFile =
        serde_json::from_str(&stored(&cluster.cli.path("plan.json"))).unwrap();
    earlier.plan.local.clear();
    let key = Ed25519KeyPair::from_pkcs8(
        &std::fs::read(cluster.cli.journal().join("signing.key")).unwrap(),
    )
    .unwrap();
    cluster.write(
        "plan.json",
        &earlier
            .signed(STANDARD.encode(key.public_key()), &|bytes| STANDARD.encode(key.sign(bytes)))
            .unwrap(),
    );
    expect(&cluster.run(&start), 3, "needs your permission");
}

#[test]
fn adopted_run_needs_consent_for_local_effects() {
    let (cluster, requests) = with_probes();
    std::fs::create_dir(cluster.cli.path("share")).unwrap();
    let asked = cluster.run(&format!(
        "--journal theirs start {UPDATE} --replica share --replica-required {ALLOW}"
    ));
    let (_, start) = asked.err.rsplit_once("next: windlass ").unwrap();
    expect(&run(&cluster.cli, start), 3, "waiting for approval");
    std::fs::remove_file(cluster.cli.path("ran")).unwrap();
    assert!(requests.try_iter().count() > 0);
    // The probes run again only if their last result is older than 15 minutes.
    let expired = cluster.sim.clock().sleep(Duration::from_mins(16));
    cluster.runtime.block_on(expired);
    expect_question(&cluster, &requests, &format!("adopt --from share {ALLOW}"));
}

#[test]
fn a_token_is_not_sent_over_http_to_a_host_that_was_not_named() {
    let (cluster, requests) = with_probes();
    for (command, code) in [("preflight", 0), ("plan", 0), ("start --yes", 2)] {
        expect(
            &cluster.run(&format!("{command} {UPDATE} --allow-http localhost")),
            code,
            "127.0.0.1 unencrypted",
        );
    }
    assert!(requests.try_recv().is_err() && cluster.sim.audit().records().is_empty());
}

#[test]
fn neither_a_clouds_password_nor_its_token_is_sent_over_http() {
    let mut shape = ClusterShape::default();
    shape.use_kuryr();
    let cluster = TestCluster::of(shape, Scenario::calm());
    let (service, calls) = listen(|_| (403, String::new()));
    let endpoints = json!([{"interface": "public", "url": service}]);
    let catalog = ["network", "load-balancer", "compute"]
        .map(|kind| json!({"type": kind, "endpoints": endpoints}));
    let (keystone, logins) =
        listen(move |_| (201, json!({"token": {"catalog": catalog}}).to_string()));
    let auth =
        json!({"auth_url": keystone, "username": "ana", "password": MARK, "project_name": "lab"});
    cluster.write("clouds.yaml", &json!({"clouds": {"lab": {"auth": auth}}}).to_string());
    let plan = |more: &str| cluster.run(&format!("plan kuryr-to-ovn --os-cloud lab {more}"));
    expect(&plan(""), 2, ALLOW);
    assert!(logins.try_recv().is_err());
    expect(&plan(&format!("--allow-http {keystone}")), 1, ALLOW);
    assert!(logins.try_recv().is_ok() && calls.try_recv().is_err());
    plan(ALLOW);
    assert!(calls.try_recv().is_ok_and(|request| request.contains(MARK)));
}
