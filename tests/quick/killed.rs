//! A runner is killed just after a write that must not be repeated, and another one resumes.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::launch::{Running, TIMEOUT};
use crate::{output, windlass};

fn simulator(home: &Path, options: &[&str]) -> Running {
    let mut sim = windlass(home, &["sim", "--dir", "sim"]);
    Running::serving(sim.args(options).stderr(Stdio::null())).0
}

fn runner(home: &Path, args: &[&str]) -> Running {
    let log = File::create(home.join("runner.log")).expect("it can be written");
    let mut runner = windlass(home, args);
    Running::spawn(runner.stdout(Stdio::null()).stderr(log))
}

fn log(home: &Path) -> String {
    fs::read_to_string(home.join("runner.log")).expect("the runner has a log")
}

fn wait_until(home: &Path, mut is_so: impl FnMut() -> bool) {
    let started = Instant::now();
    while !is_so() {
        assert!(started.elapsed() < TIMEOUT, "it hangs:\n{}", log(home));
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// The paths of the writes that the cluster accepted, and whose path or body contains `text`.
fn writes(home: &Path, text: &str) -> Vec<String> {
    let audit = fs::read_to_string(home.join("sim/audit.jsonl")).unwrap_or_default();
    let lines = audit.split_inclusive('\n');
    lines
        .filter(|line| line.ends_with('\n') && line.contains(text) && !line.contains("dryRun"))
        .map(|line| serde_json::from_str::<Value>(line).expect("it is JSON"))
        .filter(|write| write["code"].as_u64().is_some_and(|code| code < 300))
        .map(|write| write["path"].to_string())
        .collect()
}

/// Kills the runner at the first write with this text. Returns all such writes of the whole run.
fn kill_and_resume(cluster: &[&str], workflow: &[&str], text: &str) -> Vec<String> {
    let top = tempfile::tempdir().expect("a temporary directory");
    // Too long for the address of the runner's socket.
    let home = &top.path().join("deep".repeat(25));
    fs::create_dir(home).expect("it can be made");
    let _sim = simulator(home, cluster);

    // A new cluster is blocked until its operators have had a first look.
    wait_until(home, || {
        let mut plan = runner(home, &[&["plan"], workflow].concat());
        plan.0.wait().expect("it ends").success()
    });

    let mut first = runner(home, &[&["start"], workflow, &["--yes"]].concat());
    wait_until(home, || !writes(home, text).is_empty() || first.has_ended());
    assert!(!first.has_ended(), "it was not killed:\n{}", log(home));
    drop(first);

    let mut second = runner(home, &["resume", "--yes"]);
    wait_until(home, || second.has_ended());
    let status = second.0.wait().expect("it has ended");
    assert!(status.success(), "{status}:\n{}", log(home));

    let history = output(windlass(home, &["history", "--all"]));
    assert!(history.contains("resumed"), "{history}");
    output(windlass(home, &["verify"]));
    writes(home, text)
}

#[test]
fn an_eus_update_asks_for_each_release_once() {
    let requests = kill_and_resume(
        &["--nodes", "3+2", "--speed", "600"],
        &["eus-update", "--to", "4.18"],
        "/spec/desiredUpdate\"",
    );
    assert_eq!(requests.len(), 2, "{requests:#?}");
}

/// A request may be repeated, because it ends with the id of the only boot that it can end.
#[test]
fn a_network_migration_ends_one_boot_of_each_node() {
    let requests = kill_and_resume(
        &["--nodes", "3+2", "--speed", "300", "--network", "OpenShiftSDN"],
        &["sdn-to-ovn"],
        "systemd-run",
    );
    let boots: BTreeSet<&str> = requests
        .iter()
        .map(|path| path.split_once("boot_id").expect("it names a boot").1)
        .collect();
    assert_eq!(boots.len(), 5, "{requests:#?}");
}

#[test]
fn an_ovn_central_member_is_kicked_once_from_each_database() {
    let kicks = kill_and_resume(
        &["--nodes", "3+1", "--speed", "30", "--kube-ovn"],
        &["ovn-central-replace", "--node", "control-plane-2", "--with", "worker-0"],
        "kick",
    );
    assert_eq!(kicks.len(), 2, "{kicks:#?}");
}
