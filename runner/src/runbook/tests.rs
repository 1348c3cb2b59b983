//! The script's own logic, in bash, with a function in place of `oc`.

use std::process::Command;

use serde_json::{Value, json};

use super::document::{Runbook, RunbookStep, ShellLibrary};
use super::steps::gate;
use super::text::sh;

/// Whether the script succeeds, and what it prints.
fn run(setup: String, steps: Vec<RunbookStep>) -> (bool, String) {
    let runbook = Runbook {
        libraries: [
            ShellLibrary::Nodes,
            ShellLibrary::Update,
            ShellLibrary::Rounds,
        ]
        .into(),
        cluster_check: setup,
        steps,
        ..Runbook::default()
    };
    let markdown = runbook.markdown();
    let blocks = markdown.split("\n```sh").skip(1);
    let script: String = blocks.filter_map(|it| it.split("\n```").next()).collect();
    let script = format!("oc() {{ :; }}; exec 2>&1{script}");
    let output = Command::new("bash").args(["-c", &script]).output().unwrap();
    (
        output.status.success(),
        String::from_utf8(output.stdout).unwrap(),
    )
}

fn line(text: &str) -> RunbookStep {
    RunbookStep::run([text.to_owned()])
}

#[test]
fn nothing_follows_a_refused_gate_a_failure_or_a_step_that_is_not_printed() {
    let unprinted = || RunbookStep {
        unprinted: Some(Vec::new()),
        ..RunbookStep::default()
    };
    for (setup, first, goes_on) in [
        ("exec <<<yes", gate("a", "Go?\n```\n$(exit 1)"), true),
        ("exec <<<no", gate("a", "Go?"), false),
        ("", gate("a", "Go?"), false),
        ("", line("false"), false),
        ("POLL_SECONDS=0", line("require false"), false),
        ("exec <<<yes", unprinted(), false),
        ("FIRST_STEP=2", unprinted(), true),
    ] {
        let (succeeds, output) = run(setup.to_owned(), vec![first, line("echo REBOOT")]);
        assert_eq!(
            (succeeds, output.contains("REBOOT")),
            (goes_on, goes_on),
            "{setup}: {output}"
        );
    }
}

#[test]
fn a_step_starts_neither_before_its_night_nor_too_late_in_one() {
    for (now, night, expect) in [
        (99, 1, "night 1 has not begun"),
        (150, 1, "REBOOT"),
        (151, 1, "night 2 has not begun"),
        (150, 2, "night 2 has not begun"),
        (351, 1, "no night has room"),
    ] {
        let setup =
            format!("NIGHTS=('100 200' '300 400'); date() {{ echo {now}; }}; pause() {{ exit; }}");
        let (_, output) = run(
            setup,
            vec![line(&format!("await_window {night} 50; echo REBOOT"))],
        );
        assert!(
            output.lines().last().unwrap().contains(expect),
            "{now}: {output}"
        );
    }
}

fn green_pool_with_node_at(config: &str) -> Value {
    json!({"items": [
        {
            "kind": "MachineConfigPool",
            "metadata": {"name": "worker", "generation": 2},
            "spec": {"configuration": {"name": "new"}, "nodeSelector": {"matchLabels": {"role": ""}}},
            "status": {"observedGeneration": 2, "configuration": {"name": "new"},
                "conditions": [{"type": "Updated", "status": "True"}]},
        },
        {
            "kind": "Node",
            "metadata": {"name": "a", "labels": {"role": ""}, "annotations": {
                "machineconfiguration.openshift.io/currentConfig": config,
                "machineconfiguration.openshift.io/desiredConfig": config,
            }},
            "status": {"conditions": [{"type": "Ready", "status": "True"}]},
        },
    ]})
}

#[test]
fn a_pool_is_done_only_if_its_nodes_are() {
    for (config, is_done) in [("old", false), ("new", true)] {
        let setup = sh!(
            "POLL_SECONDS=0; get() {{ echo {}; }}",
            green_pool_with_node_at(config)
        );
        let (succeeds, output) = run(setup, vec![line("require pool_updated worker")]);
        assert_eq!(succeeds, is_done, "{output}");
    }
}

#[test]
fn a_round_that_is_interrupted_pauses_its_pool() {
    let setup = sh!(r#"oc() { echo "$*"; }; waiting() { echo 2; }; pause() { kill $$; }"#);
    let (succeeds, output) = run(setup, vec![line("round worker new")]);
    assert!(
        !succeeds && output.ends_with("{\"spec\":{\"paused\":true}}\n"),
        "{output}"
    );
}

#[test]
fn a_runbook_begins_with_its_cluster_and_a_table_of_steps() {
    let runbook = Runbook {
        title: "eus-update".to_owned(),
        cluster_name: Some("east".to_owned()),
        steps: vec![line("true").titled("reboot a|b").no_way_back("it is done")],
        ..Runbook::default()
    };
    let markdown = runbook.markdown();
    let (head, _) = markdown.split_once("## Usage").unwrap();
    assert!(head.starts_with("# Runbook: eus-update on cluster east\n"));
    assert!(
        head.contains("| 1 | reboot `a¦b` |  | **none** |"),
        "{head}"
    );
}
