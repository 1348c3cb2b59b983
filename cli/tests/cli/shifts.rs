//! What a team does between the nights: it hands a run over, and changes its mind about a gate.

use serde_json::{Value, json};
use windlass_tests::served::try_seldom;

use crate::borders::expect;
use crate::served::Served;
use crate::stops::as_person;
use crate::support::{CliHarness, CommandOutput, Terminal};

fn object(output: &CommandOutput) -> Value {
    serde_json::from_str(&output.out).unwrap_or_else(|_| panic!("{}", output.transcript()))
}

#[test]
fn a_run_goes_to_a_colleague_and_back_with_what_each_has_said() {
    let cli = CliHarness::new();
    let sim = Served::at_speed(&cli, "1200", &["--pools", "infra=2,worker=3"]);
    let ana = |line: &str| as_person(&cli, &sim, "ana", line);
    let ben = |line: &str| as_person(&cli, &sim, "ben", line);
    expect(&ana("start eus-update --to 4.18.99 --yes"), 2, "4.18.3");
    let update = "eus-update --to 4.18.3 --via 4.17.11 --alerts off --delete-blocking-pods shop-0";
    let plan = object(&ana(&format!("plan {update} -o json")));
    let digest = plan["digest"].as_str().unwrap();
    expect(&ana(&format!("start {update} --digest {digest}")), 3, "ack-hop-2");

    expect(&ana("approve release-pool-infra typo --ahead"), 4, "has no gate typo");
    expect(
        &ana("approve release-pool-infra release-pool-worker --ahead"),
        0,
        "delete pods in shop-0 whose PDB",
    );
    let second = ana("start eus-update --to 4.18.5 --yes").transcript();
    assert!(second.contains("(eus-update to 4.18.3)"), "{second}");
    let journal = cli.path("ben").display().to_string();
    let adopted = cli
        .on_terminal(&["--kubeconfig", &sim.kubeconfig(), "--journal", &journal, "adopt"], "n\n");
    for part in ["replica is complete", "worker: approved in advance by ana", "Continue on this"] {
        expect(&adopted, 0, part);
    }
    let (before, _) = adopted.out.split_once("Continue on this").unwrap();
    let screen: Vec<&str> = before.lines().rev().take(20).collect();
    for part in ["waiting for approval", "in advance: release-pool-infra"] {
        assert!(screen.iter().any(|line| line.contains(part)), "{before}");
    }
    expect(&ben("unpause"), 0, "not paused");
    expect(&ana("status"), 0, "This is its replica");
    assert!(object(&ana("list -o json"))[0]["needs_person"].is_null());
    expect(&ana("approve ack-hop-2"), 5, "was adopted by");
    expect(&ana("resume --yes"), 0, "to take it over from its replica");

    expect(&ben("approve release-pool-worker --withdraw --reason sale"), 0, "withdrawn");
    expect(&ben("resume --yes"), 3, "release-pool-worker");
    expect(&ben("approve release-pool-infra --withdraw"), 2, "has used the approval");
    expect(&ben("approve release-pool-worker --withdraw"), 2, "has no approval");
    expect(&ben("approve release-pool-worker"), 0, "approved");

    expect(&ana("adopt"), 0, "on another cluster: eus-update --to 4.18.3 --via 4.17.11");
    expect(&ana("history"), 0, "withdrew the approval of gate release-pool-worker: sale");
    assert_eq!(
        object(&ana("status -o json"))["repeat"],
        json!(["--to", "4.18.3", "--via", "4.17.11"])
    );
}

#[test]
fn a_gate_opens_again_if_its_approval_is_withdrawn_before_the_window() {
    withdraw_while_waiting(false);
}

#[test]
fn a_gate_opens_again_if_its_approval_is_withdrawn_during_a_freeze() {
    withdraw_while_waiting(true);
}

fn withdraw_while_waiting(is_frozen: bool) {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &["--network", "OpenShiftSDN", "--pools", "worker=2"]);
    let kubeconfig = sim.kubeconfig();
    let day = chrono::Utc::now() + chrono::Days::new(5);
    let window = day.format("%a 00:00-24:00 UTC").to_string();
    let mut start = vec!["--kubeconfig", &kubeconfig];
    start.extend("start sdn-to-ovn --yes --window".split(' '));
    start.push(&window);
    let mut terminal = Terminal::open(&cli, &start);
    let await_status = |text: &'static str| {
        try_seldom(text, || {
            let status = cli.windlass(&["status", "-o", "json"]).out;
            status.contains(text).then_some(()).ok_or(status)
        });
    };
    await_status("window-override");
    if is_frozen {
        expect(&as_person(&cli, &sim, "ben", "freeze --reason sale"), 0, "frozen");
        await_status("wait for the freeze by");
    }
    expect(&cli.windlass(&["approve", "prepare-nodes", "--withdraw"]), 0, "withdrawn");
    assert!(terminal.await_prompt().contains("approval: gate prepare-nodes"));
    terminal.press("l\n");
    assert_eq!(terminal.finish().code, 3);
}

#[test]
fn one_unpause_lifts_a_pause_that_the_replica_lacks() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &["--network", "OpenShiftSDN", "--pools", "worker=2"]);
    let ana = |line: &str| as_person(&cli, &sim, "ana", line);
    let ben = |line: &str| as_person(&cli, &sim, "ben", line);
    let path = |name| cli.path(name).display().to_string();
    std::fs::create_dir(path("share")).unwrap();
    let update = "sdn-to-ovn";
    let plan = object(&ana(&format!("plan {update} -o json")));
    let digest = plan["digest"].as_str().unwrap();
    expect(
        &ana(&format!("start {update} --digest {digest} --replica {}", path("share"))),
        3,
        "etcd-backup",
    );

    let copied =
        std::process::Command::new("cp").args(["-a", &path("share"), &path("old-share")]).status();
    assert!(copied.unwrap().success());
    expect(&ana("pause --reason INC-1"), 0, "paused");
    expect(&ben(&format!("adopt --from {}", path("old-share"))), 3, "unpause");
    expect(&ben("status"), 0, "INC-1");
    expect(&ben("unpause"), 0, "resume");
    expect(&ben("resume"), 3, "etcd-backup");
    expect(&ben("freeze --list"), 0, "no stop");
}
