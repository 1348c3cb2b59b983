//! The real command and real Ansible, with a stand-in for the vendor's playbook. Every host is this
//! machine.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::process::Command;
use windlass_engine::Event;
use windlass_sim::SimClock;
use windlass_sim::store::resources::{CLUSTERVERSIONS, NODES};
use windlass_tests::command::{expect_exit, kill_at, output_of, printed};
use windlass_tests::{CliHarness, TIMEOUT};

use super::{assert_updated, run_by_hand, shape};

/// It works until the test has had the simulator update the node, or has ended.
const STAND_IN: &str = "
- hosts: workers
  serial: 1
  gather_facts: false
  tasks:
    - name: Update the host
      ansible.builtin.raw: >
        cd {{ inventory_dir }}; echo {{ inventory_hostname }} $SSH_ASKPASS_REQUIRE $SSH_ASKPASS >>started;
        while [ -e started ] && [ ! -e updated ]; do sleep 0.2; done
";

fn has_ansible() -> bool {
    let is_there = which::which("ansible-playbook").is_ok();
    let is_required = std::env::var("WINDLASS_REAL_ANSIBLE").is_ok_and(|it| it == "1");
    assert!(is_there || !is_required, "ansible-playbook is missing");
    if !is_there {
        eprintln!("skipped: ansible-playbook is missing; install ansible-core");
    }
    is_there
}

fn write(path: &Path, text: &str) {
    std::fs::create_dir_all(path.parent().expect("a folder")).expect("a folder can be made");
    std::fs::write(path, text).expect("a file can be written");
}

/// A cluster at 4.18 whose RHEL node is behind, and the programs that make this machine that node.
async fn harness() -> CliHarness {
    // Ansible must answer within ten simulated minutes, also on a busy machine.
    let clock = SimClock::new(chrono::Utc::now(), 40.0);
    let mut harness = CliHarness::of(shape(2, false).with_version("4.18.5"), clock).await;
    let store = harness.sim().store();
    let age = |node: &mut Value| node["status"]["nodeInfo"]["kubeletVersion"] = json!("v1.29.6");
    store.modify(&NODES, None, "worker-0", age).expect("the node exists");
    let version = store.get(&CLUSTERVERSIONS, None, "version");
    let id = version.expect("a version")["spec"]["clusterID"].to_string();
    for (name, script) in [
        ("uname", "echo Worker-0"),
        ("id", "[ \"$SSH_ASKPASS_REQUIRE $SSH_ASKPASS\" = 'force false' ] && echo 0"),
        ("dnf", "echo 4.17.0; echo 4.18.0"),
        ("rpm", "echo 4.18.0"),
        ("oc", &format!("echo {id}")),
    ] {
        let path = harness.beside("bin").join(name);
        write(&path, &format!("#!/bin/sh\n{script}\n"));
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).expect("it is ours");
    }
    write(&harness.beside("vendor/playbooks/upgrade.yml"), STAND_IN);
    for (option, name) in [("--rhel-inventory", "hosts"), ("--rhel-playbooks", "vendor")] {
        let path = harness.beside(name).display().to_string();
        harness.options.extend([option.to_owned(), path]);
    }
    harness
}

fn put_host_in(harness: &CliHarness, group: &str) {
    let host = "rhel.invalid ansible_connection=local";
    let python = "ansible_python_interpreter=\"{{ ansible_playbook_python }}\"";
    write(&harness.beside("hosts"), &format!("[{group}]\n{host} {python}\n"));
}

fn command(harness: &CliHarness) -> Command {
    let path = std::env::var("PATH").unwrap_or_default();
    let mut command = harness.command();
    command
        .env("WINDLASS_SIM_REAL_OUTSIDE", "1")
        .env("PATH", format!("{}:{path}", harness.beside("bin").display()))
        .env("HOME", harness.beside("home"))
        .env("ANSIBLE_REMOTE_TMP", harness.beside("remote"))
        .env("LC_ALL", "C.UTF-8");
    command
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let waiting = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, waiting).await.expect(what);
}

/// upstream: rhel-playbook-exit-code
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_playbook_that_outlives_its_worker_is_waited_for() {
    if !has_ansible() {
        return;
    }
    let harness = harness().await;
    let started = || std::fs::read_to_string(harness.beside("started")).unwrap_or_default();

    // The playbook would end with 0 and no work.
    put_host_in(&harness, "new_workers");
    let refusal = output_of(&mut command(&harness)).await;
    let output = printed(&refusal);
    assert!(!refusal.status.success(), "{output}");
    assert!(output.contains("calls itself worker-0"), "{output}");

    put_host_in(&harness, "workers");
    let has_started = until("the playbook starts", || !started().is_empty());
    kill_at(&mut command(&harness), has_started).await.unwrap();

    let mut resume = command(&harness);
    let playbook = async {
        let is_in_doubt = |event| matches!(event, Event::ActivityInDoubt { .. });
        let has_resumed = || harness.records().into_iter().any(|it| is_in_doubt(it.event));
        until("the next worker checks the outcome", has_resumed).await;
        // Longer than a worker waits for a node on which no playbook runs.
        let sim = harness.sim();
        sim.clock().sleep(Duration::from_mins(11)).await;
        run_by_hand(sim, "worker-0").await;
        write(&harness.beside("updated"), "");
    };
    tokio::join!(expect_exit(&mut resume, 0), playbook);
    assert_eq!(started(), "rhel.invalid force false\n");
    assert_updated(harness.sim());
}
