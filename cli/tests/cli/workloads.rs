//! `--protect` and `--workloads`, from the command line to the result.

use serde_json::{Value, json};

use crate::served::Served;
use crate::support::CliHarness;

#[test]
fn a_plan_shows_the_options_for_workloads() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &["--nodes", "3+2"]);
    for (options, shown) in [
        ("", None),
        ("--protect shop", Some("protected in shop: ")),
        ("--protect shop --workloads warn", Some("only named")),
    ] {
        let kubeconfig = sim.kubeconfig();
        let line = format!("--kubeconfig {kubeconfig} plan cluster-update --to 4.16.25 {options}");
        let plan = cli.windlass(&line.split_whitespace().collect::<Vec<_>>());
        assert_eq!(plan.code, 0, "{}", plan.transcript());
        let row = plan.out.lines().find(|it| it.starts_with("  workloads "));
        assert_eq!(row.is_some(), shown.is_some(), "{}", plan.out);
        assert!(row.zip(shown).is_none_or(|(it, part)| it.contains(part)));
    }
}

#[test]
fn a_protected_workload_that_fails_stops_the_run_and_is_in_its_status() {
    let cli = CliHarness::new();
    let faults = json!({"name": "scene", "world": [
        {"kind": "workload-added", "workload": "shop/cart", "replicas": 4},
        {"kind": "pods-fail", "workload": "shop/cart", "how": "crash", "on": "updated-nodes"},
    ]});
    let file = cli.path("faults.json");
    std::fs::write(&file, faults.to_string()).unwrap();
    let line = "rehearse cluster-update --pools worker=4 --protect shop --faults";
    let args: Vec<&str> = line.split(' ').chain(file.to_str()).collect();
    let rehearsal = cli.windlass(&args);
    assert_eq!(rehearsal.code, 1, "{}", rehearsal.transcript());
    assert!(rehearsal.out.contains("beyond the plan: despite-1"));

    let screen = cli.windlass(&["status", "latest"]).out;
    assert!(screen.contains("To find out why:\n  oc get pods -n shop"), "{screen}");
    assert!(!rehearsal.transcript().contains("to repeat this"));

    let status = cli.windlass(&["status", "latest", "-o", "json"]).out;
    let status: Value = serde_json::from_str(&status).unwrap();
    let verdict = [&status["state"], &status["needs_person"]];
    assert_eq!(json!(verdict), json!(["completed", "unfinished"]));
    let worse = &status["worse_than_before"][0];
    let facts = ["namespace", "name", "ready", "reason", "stops_run"].map(|it| &worse[it]);
    assert_eq!(json!(facts), json!(["shop", "cart", 0, "CrashLoopBackOff", true]));
}
