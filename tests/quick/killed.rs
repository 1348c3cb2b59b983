//! A runner is killed just after a write that must not be repeated, and another one resumes.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::{output, windlass};

/// A run takes seconds; this long means that it hangs.
const TIMEOUT: Duration = Duration::from_secs(300);

/// A process that gets SIGKILL when it is dropped.
struct Running(Child);

impl Running {
    fn has_ended(&mut self) -> bool {
        self.0.try_wait().expect("it can be asked").is_some()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn simulator(home: &Path, options: &[&str]) -> Running {
    let mut sim = windlass(home, &["sim", "--dir", "sim"]);
    let sim = sim.args(options).stdout(Stdio::piped());
    let mut sim = Running(sim.stderr(Stdio::null()).spawn().expect("it starts"));
    let mut kubeconfig = String::new();
    let mut out = BufReader::new(sim.0.stdout.as_mut().expect("it is piped"));
    out.read_line(&mut kubeconfig).expect("it can be read");
    assert!(!kubeconfig.is_empty(), "the simulator has ended");
    sim
}

fn runner(home: &Path, args: &[&str]) -> Running {
    let log = File::create(home.join("runner.log")).expect("it can be written");
    let mut runner = windlass(home, args);
    let runner = runner.arg("--yes").stdout(Stdio::null()).stderr(log);
    Running(runner.spawn().expect("it starts"))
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

/// The number of writes that the cluster accepted, and whose path or body contains `text`.
fn writes(home: &Path, text: &str) -> usize {
    let audit = fs::read_to_string(home.join("sim/audit.jsonl")).unwrap_or_default();
    let lines = audit.split_inclusive('\n');
    lines
        .filter(|line| line.ends_with('\n') && line.contains(text) && !line.contains("dryRun"))
        .map(|line| serde_json::from_str::<Value>(line).expect("it is JSON"))
        .filter(|write| write["code"].as_u64().is_some_and(|code| code < 300))
        .count()
}

/// Kills the runner at the first write with the text `once`, which a whole run makes `times` times.
fn kill_and_resume(cluster: &[&str], start: &[&str], once: &str, times: usize) {
    let top = tempfile::tempdir().expect("a temporary directory");
    // Too long for the address of the runner's socket.
    let home = &top.path().join("deep".repeat(25));
    fs::create_dir(home).expect("it can be made");
    let _sim = simulator(home, cluster);

    let mut first = runner(home, start);
    wait_until(home, || writes(home, once) > 0 || first.has_ended());
    assert!(!first.has_ended(), "it was not killed:\n{}", log(home));
    drop(first);

    let mut second = runner(home, &["resume"]);
    wait_until(home, || second.has_ended());
    let status = second.0.wait().expect("it has ended");
    assert!(status.success(), "{status}:\n{}", log(home));

    assert_eq!(writes(home, once), times, "{}", log(home));
    let history = output(windlass(home, &["history", "--all"]));
    assert!(history.contains("resumed"), "{history}");
    output(windlass(home, &["verify"]));
}

#[test]
fn an_eus_update_asks_for_each_release_once() {
    kill_and_resume(
        &["--nodes", "3+2", "--speed", "1000"],
        &["start", "eus-update", "--to", "4.18"],
        "/spec/desiredUpdate\"",
        2,
    );
}

#[test]
fn a_network_migration_reboots_each_node_once() {
    kill_and_resume(
        &[
            "--nodes",
            "3+2",
            "--speed",
            "300",
            "--network",
            "OpenShiftSDN",
        ],
        &["start", "sdn-to-ovn"],
        "systemd-run",
        5,
    );
}

#[test]
fn an_ovn_central_member_is_kicked_once_from_each_database() {
    kill_and_resume(
        &["--nodes", "3+1", "--speed", "30", "--kube-ovn"],
        &[
            "start",
            "ovn-central-replace",
            "--node",
            "control-plane-2",
            "--with",
            "worker-0",
        ],
        "kick",
        2,
    );
}
