//! A bug report has no private name, replays, and rehearses the faults of its run.

use std::os::unix::fs::PermissionsExt as _;

use serde_json::Value;

use crate::served::Served;
use crate::support::{CliHarness, CommandOutput, crafted, id};

const CLUSTER: [&str; 4] = ["--pools", "worker=2,zebrabank=1", "--seed", "1"];

const FAULTS: &str = "
world:
- {kind: operator-degraded, when: {update: 1}, operator: dns, reason: Quokka, minutes: 90,
   message: no answer from ns1.quokka.de at 10.77.3.41}
- {kind: drain-blocked, when: {rollout: true}, node: zebrabank/0, minutes: 40}
- {kind: pod-stuck, when: {rollout: true}, node: worker/0, minutes: 130}
- {kind: node-stuck, node: master/1, minutes: 40}
";

/// Each fault as a wait reports it.
const DIAGNOSES: [&str; 4] =
    ["is degraded", "allows no eviction", "still terminating", "has not come back"];

fn succeed(cli: &CliHarness, args: &[&str]) -> CommandOutput {
    let output = cli.windlass(args);
    assert_eq!(output.code, 0, "{args:?}: {}", output.transcript());
    output
}

fn path(cli: &CliHarness, name: &str) -> String {
    cli.path(name).display().to_string()
}

fn read(file: &str) -> Value {
    serde_json::from_slice(&std::fs::read(file).expect("it is there")).expect("it is JSON")
}

fn assert_rehearses_the_faults(file: &str) {
    let ours = CliHarness::new();
    let rehearsal = succeed(&ours, &["rehearse", "cluster-update", "--from", file]);
    let history = succeed(&ours, &["export", "latest"]).out;
    let report = read(file);
    let findings = report["unexpected"].as_array().expect("it is a list");
    for diagnosis in DIAGNOSES {
        let found = findings.iter().find(|it| it.to_string().contains(diagnosis));
        let subject = format!(r#""subject":{}"#, found.expect(diagnosis)["subject"]);
        let mut holds = history.split('{').filter(|it| it.starts_with(&subject));
        assert!(
            holds.any(|it| it.contains(diagnosis)),
            "{subject} {diagnosis}: {}",
            rehearsal.transcript()
        );
    }
}

#[test]
fn a_report_has_no_names_and_rehearses_the_faults_of_its_run() {
    let cli = CliHarness::new();
    let faults = path(&cli, "faults.yaml");
    std::fs::write(&faults, FAULTS).expect("it can be written");
    succeed(&cli, &[["rehearse", "cluster-update", "--faults", &faults], CLUSTER].concat());

    let offline = path(&cli, "offline.json");
    let output = succeed(&cli, &["bug-report", "--out", &offline]);
    assert!(output.out.contains("layout: none"), "{}", output.out);

    // The same cluster, after the update.
    let sim = Served::start(&cli, &[&CLUSTER[..], &["--version", "4.16.25"]].concat());
    let whole = path(&cli, "whole.json");
    let output = succeed(&cli, &["bug-report", "--out", &whole, "--kubeconfig", &sim.kubeconfig()]);
    drop(sim);
    assert!(read(&whole)["layout"].is_object(), "{}", output.err);

    for file in [&offline, &whole] {
        let text = read(file).to_string();
        for name in ["zebrabank", "quokka", "10.77.", "harbour", "shop", "ledger"] {
            assert!(!text.contains(name), "{file}: {name}");
        }
        assert!(succeed(&cli, &["replay", file]).out.contains("replays"));
        let nodes = succeed(&cli, &["history", file, "--nodes"]).out;
        assert!(nodes.contains("master-1"), "{nodes}");
        assert_rehearses_the_faults(file);
    }
}

/// Catches: the outage is injected as a fault; the nodes have no daemon to reboot them.
#[test]
fn a_calm_migration_is_calm_in_its_rehearsal() {
    let cli = CliHarness::new();
    let file = path(&cli, "report.json");
    succeed(&cli, &["rehearse", "sdn-to-ovn", "--pools", "worker=3"]);
    succeed(&cli, &["bug-report", "--no-layout", "--out", &file]);
    let ours = CliHarness::new();
    let notes = succeed(&ours, &["rehearse", "sdn-to-ovn", "--from", &file]).err;
    assert!(!notes.contains("note: carried over"), "{notes}");
}

#[test]
fn files_are_private_and_never_overwritten_or_imported() {
    let cli = CliHarness::new();
    crafted(&cli.journal());
    let run = id(2).to_string();
    let file = path(&cli, "report.json");
    let legend = path(&cli, "legend.json");
    let args = ["bug-report", &run, "--no-layout", "--out", &file, "--legend", &legend];
    let output = succeed(&cli, &args);
    assert!(output.err.contains("the run itself does not replay"), "{}", output.err);
    let report = read(&file);
    assert_eq!(read(&legend)[report["run"].as_str().expect("an id")], run);
    for written in [&file, &legend] {
        let metadata = std::fs::metadata(written).expect("it is there");
        assert_eq!(metadata.permissions().mode() & 0o777, 0o600);
    }
    assert_eq!(cli.windlass(&args).code, 2);
    assert_eq!(cli.windlass(&["import", &file]).code, 2);

    std::fs::write(&file, r#"{"windlass": "bug-report", "format": 2}"#).expect("it is written");
    let newer = cli.windlass(&["replay", &file]);
    assert!(newer.err.contains("has format 2"), "{}", newer.err);
}
