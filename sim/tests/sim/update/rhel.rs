//! RHEL workers under their pool and under the playbook.

use serde_json::json;
use windlass_sim::check::{ClusterBaseline, rhel_updated};
use windlass_sim::containers::Output;
use windlass_sim::disruption::{Cause, Kind};
use windlass_sim::outside::ProgramExit;
use windlass_sim::rhel::{PLAYBOOK, PlaybookFault};
use windlass_sim::store::resources::CLUSTEROPERATORS;
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    advance_minutes, condition, condition_status, eus_update, get, hop, node, patch, pause,
    pause_health_check, prepare, rolled_out, small, start, until,
};

const RHEL: &str = "worker-0";
const HOST: &str = "worker-0.harbour.example.com";
const NODE_PATH: &str = "/api/v1/nodes/worker-0";

fn with(add_on: &str) -> Sim {
    start(small().with_add_ons(add_on).expect("an add-on"), vec![])
}

fn launch(sim: &Sim, program: &str, arguments: &[&str]) -> ProgramExit {
    let program = sim.service().outside().program(program);
    let arguments: Vec<String> = arguments.iter().map(|one| (*one).to_owned()).collect();
    let end = ProgramExit::default();
    program.expect("it is played").start(&arguments, end.clone());
    end
}

async fn playbook(sim: &Sim, host: &str) -> i32 {
    let arguments = ["-i", "hosts", "--limit", host, "playbooks/upgrade.yml"];
    let end = launch(sim, "ansible-playbook", &arguments);
    until(sim, 60, "the playbook", |_| end.get().is_some()).await;
    end.get().expect("it has ended").code
}

fn ask_hosts(sim: &Sim) -> Output {
    let end = launch(sim, "ansible", &["workers", "-a", "echo windlass-host x"]);
    end.get().expect("it answers at once").clone()
}

fn info(sim: &Sim, name: &str, field: &str) -> String {
    let value = &node(sim, name)["status"]["nodeInfo"][field];
    value.as_str().expect("a field").to_owned()
}

fn is_cordoned(sim: &Sim) -> bool {
    node(sim, RHEL)["spec"]["unschedulable"] == true
}

#[tokio::test(start_paused = true)]
async fn core_os_has_the_id_of_rhel_only_from_4_19() {
    for (version, id) in [("4.18.5", "rhcos"), ("4.19.3", "rhel")] {
        let sim = start(small().with_version(version).with_rhel(), vec![]);
        let ids = [RHEL, "worker-1"]
            .map(|name| node(&sim, name)["metadata"]["labels"]["node.openshift.io/os_id"].clone());
        assert_eq!(ids, ["rhel", id]);
        advance_minutes(&sim, 1).await;
        let operator = get(&sim, &CLUSTEROPERATORS, None, "machine-config");
        let (_, reason, _) = condition(&operator, "Upgradeable");
        assert_eq!(reason == "RHELNodes", version == "4.18.5");
    }
}

#[tokio::test(start_paused = true)]
async fn the_pool_leaves_the_old_kubelet_and_the_playbook_reboots_once_more() {
    let sim = with("rhel");
    let before = ClusterBaseline::of(&sim);
    let old = info(&sim, RHEL, "kubeletVersion");
    eus_update(&sim).await;
    assert_eq!(info(&sim, RHEL, "kubeletVersion"), old);
    assert_eq!(sim.reboot_counts()[RHEL], 1);
    assert_eq!(rhel_updated(&sim).len(), 1);

    pause_health_check(&sim, true).await;
    assert_eq!(playbook(&sim, HOST).await, 0);
    pause_health_check(&sim, false).await;
    assert_eq!(rhel_updated(&sim), []);
    assert!(!info(&sim, RHEL, "osImage").contains("CoreOS"));
    let all = sim.disruptions().into_iter();
    let own = all.filter(|one| one.cause == Cause::Playbook && one.pool == "worker");
    let kinds: Vec<Kind> = own.map(|one| one.kind).collect();
    assert_eq!(kinds, [Kind::Drain, Kind::Reboot]);
    let hops = ["4.17.11", "4.18.5"];
    assert_eq!(before.check_update(&sim, &hops), []);

    pause_health_check(&sim, true).await;
    assert_eq!(playbook(&sim, HOST).await, 0);
    let found = format!("{:?}", before.check_update(&sim, &hops));
    assert!(found.contains("worker-0 rebooted 3 times"), "{found}");
}

#[tokio::test(start_paused = true)]
async fn a_node_that_stalls_holds_up_its_pool_until_the_playbook_has_run() {
    let sim = with("rhel-not-ready");
    let boot_id = info(&sim, RHEL, "bootID");
    prepare(&sim).await;
    hop(&sim, "4.17.11").await;
    pause(&sim, "worker", false).await;
    advance_minutes(&sim, 120).await;
    assert_eq!(condition_status(&node(&sim, RHEL), "Ready"), "Unknown");
    assert_eq!(info(&sim, RHEL, "bootID"), boot_id);
    assert_eq!(sim.reboot_counts()["worker-1"], 0);
    assert_eq!(ask_hosts(&sim).code, 0);

    assert_eq!(playbook(&sim, HOST).await, 0);
    until(&sim, 60, "the pool", |sim| rolled_out(sim, "worker")).await;
    assert_eq!(rhel_updated(&sim), []);
}

#[tokio::test(start_paused = true)]
async fn the_playbook_kills_a_node_that_has_the_configuration_of_an_older_release() {
    let sim = with("rhel");
    prepare(&sim).await;
    hop(&sim, "4.17.11").await;
    assert_eq!(playbook(&sim, HOST).await, 2);
    assert_eq!(condition_status(&node(&sim, RHEL), "Ready"), "Unknown");
    assert!(is_cordoned(&sim));
}

#[tokio::test(start_paused = true)]
async fn an_exit_code_says_little_about_the_node() {
    for (fault, code, cordoned, reboots) in [
        (PlaybookFault::Unreachable, 4, false, 0),
        (PlaybookFault::SkipsWork, 0, false, 0),
        (PlaybookFault::Packages, 2, true, 0),
        (PlaybookFault::Ready, 2, true, 1),
        (PlaybookFault::PostHook, 2, false, 1),
    ] {
        let sim = with("rhel");
        pause_health_check(&sim, true).await;
        sim.rhel().fail_next(RHEL, fault);
        let found = playbook(&sim, HOST).await;
        let found = (found, is_cordoned(&sim), sim.reboot_counts()[RHEL]);
        assert_eq!(found, (code, cordoned, reboots), "{fault:?}");
        assert_eq!(playbook(&sim, HOST).await, 0, "{fault:?}");
        assert_eq!(rhel_updated(&sim), []);
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_outside_the_group_gives_success_and_no_work() {
    let sim = start(ClusterShape::default().with_rhel(), vec![]);
    sim.rhel().move_to_group(RHEL, "new_workers");
    assert_eq!(playbook(&sim, HOST).await, 0);
    let answer = String::from_utf8(ask_hosts(&sim).stdout).unwrap();
    assert!(answer.contains("node=worker-2 ") && !answer.contains(RHEL));
    sim.rhel().forget(RHEL);
    assert_eq!(playbook(&sim, HOST).await, 1);
    assert_eq!(sim.rhel().runs(), []);
}

#[tokio::test(start_paused = true)]
async fn an_annotation_runs_the_playbook_which_lifts_any_cordon() {
    let sim = with("rhel");
    pause_health_check(&sim, true).await;
    let change = json!({
        "metadata": { "annotations": { PLAYBOOK: "run" } },
        "spec": { "unschedulable": true },
    });
    patch(&sim, NODE_PATH, change).await;
    let is_down = |sim: &Sim| condition_status(&node(sim, RHEL), "Ready") == "Unknown";
    until(&sim, 30, "the reboot", is_down).await;
    assert_eq!(ask_hosts(&sim).code, 4);
    let is_done = |sim: &Sim| node(sim, RHEL)["metadata"]["annotations"][PLAYBOOK] == "succeeded";
    until(&sim, 30, "the playbook", is_done).await;
    assert!(!is_cordoned(&sim));
    assert_eq!(sim.rhel().runs()[0].exit, Some(0));
}

#[tokio::test(start_paused = true)]
async fn become_fails_only_in_tasks_that_are_delegated() {
    let sim = with("rhel");
    let delegated = || {
        let end = launch(&sim, "ansible", &["workers", "-m", "include_tasks"]);
        end.get().expect("it answers at once").code
    };
    assert_eq!(delegated(), 0);
    sim.rhel().refuse_local_become(true);
    assert_eq!((ask_hosts(&sim).code, delegated()), (0, 2));
    assert_eq!(playbook(&sim, HOST).await, 2);
    assert!(!is_cordoned(&sim));
}
