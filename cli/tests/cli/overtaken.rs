//! The way out of a run that people have overtaken.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_engine::control::OVERTAKEN_CHECK;
use windlass_engine::journal::Journal as _;
use windlass_engine::{CommandId, Event, Json};
use windlass_sim::check::ClusterBaseline;
use windlass_sim::store::resources::{CLUSTERVERSIONS, NODES};
use windlass_sim::{ClusterShape, Sim};
use windlass_tests::{Fixture, ServedCluster};

use crate::borders::expect;
use crate::support::{CliHarness, CommandOutput, Terminal, append, id, open, started};

pub(crate) fn hold() -> Event {
    Event::RunPaused {
        by: OVERTAKEN_CHECK.to_owned(),
        reason: "the release is now 4.16.25".to_owned(),
    }
}

#[test]
fn an_overtaken_run_that_has_ended_does_not_advise_its_old_release() {
    let command = "start cluster-update --to 4.16.23";
    for hold in [None, Some(hold())] {
        let is_advised = hold.is_none();
        let cancel = Event::CancelRequested { by: "ana".to_owned(), reason: None };
        let end = Event::RunCancelled {
            error: format!("To continue with the pools that are still paused: windlass {command}"),
        };
        let paused_pool = Event::ChangeHeld {
            command: CommandId(0),
            key: "pool/worker/paused".to_owned(),
            text: "pool worker is paused".to_owned(),
            prior: Json::null(),
        };
        let events = [started(), paused_pool].into_iter().chain(hold).chain([cancel, end]);
        let cli = CliHarness::new();
        let mut journal = open(&cli.journal());
        append(&mut journal, id(1), 1, (0..).zip(events).collect());
        Box::new(journal).close().unwrap();
        let said = cli.windlass(&["explain", "latest"]).transcript();
        assert_eq!(said.contains("start --rest-of"), is_advised, "{said}");
        assert!(!said.contains(command), "{said}");
    }
}

async fn update_by_hand(sim: &Sim, to: &str) {
    let token = sim.service().log_in(chrono::TimeDelta::days(1));
    let store = sim.store();
    for _ in 0..600 {
        let version = store.get(&CLUSTERVERSIONS, None, "version").unwrap();
        let head = &version["status"]["history"][0];
        if head["version"] == to && head["state"] == "Completed" {
            return;
        }
        let offers = version["status"]["availableUpdates"].as_array();
        if version["spec"]["desiredUpdate"]["version"] != to
            && let Some(offer) = offers.into_iter().flatten().find(|it| it["version"] == to)
        {
            let wish = json!({"version": to, "image": offer["image"]});
            let patch = json!({"spec": {"desiredUpdate": wish}});
            let request =
                http::Request::patch("/apis/config.openshift.io/v1/clusterversions/version")
                    .header("authorization", format!("Bearer {token}"))
                    .header("content-type", "application/merge-patch+json")
                    .body(patch.to_string().into_bytes());
            let client = kube::Client::new(sim.service(), "default");
            client.request::<Value>(request.unwrap()).await.unwrap();
        }
        sim.clock().sleep(Duration::from_secs(60)).await;
    }
    panic!("the cluster has not reached {to}");
}

async fn two_workers() -> (ServedCluster, String) {
    let shape = ClusterShape::default().with_pools("worker=2").unwrap();
    let fixture = Fixture::of(shape).beginning_now().speed(600.0);
    let served = fixture.served().await;
    let kubeconfig = served.home().join("sim/kubeconfig").display().to_string();
    (served, kubeconfig)
}

#[track_caller]
fn assert_way_out(output: &CommandOutput, code: i32) {
    for part in
        ["is now 4.16.25", " cancel ", "start --rest-of ", "start cluster-update --to 4.16.25"]
    {
        expect(output, code, part);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resume_ends_an_adopted_run_and_plans_the_rest_at_a_terminal_but_not_for_a_script() {
    let (served, kubeconfig) = two_workers().await;
    let baseline = ClusterBaseline::of(&served.sim);
    let cli = CliHarness::new();
    let first = cli.path("first").display().to_string();
    let start = "start cluster-update --to 4.16.23 --max-unavailable worker=50%".split(' ');
    let start: Vec<&str> =
        start.chain(["--kubeconfig", &kubeconfig, "--journal", &first]).collect();
    let left = cli.on_terminal(&start, "y\nl\n");
    assert_eq!(left.code, 3, "{}", left.out);
    update_by_hand(&served.sim, "4.16.25").await;

    for (command, code) in [
        (&["status", "--journal", &first][..], 0),
        (&["explain", "--journal", &first], 0),
        (&["adopt", "--kubeconfig", &kubeconfig], 3),
        (&["resume", "--yes"], 3),
    ] {
        assert_way_out(&cli.windlass(command), code);
    }

    let mut terminal = Terminal::open(&cli, &["resume"]);
    for part in ["plan the rest", "50%", "gate release-pool-worker"] {
        let shown = terminal.await_prompt();
        assert!(shown.contains(part), "{shown}");
        terminal.press("y\n");
    }
    let output = terminal.finish();
    assert_eq!(output.code, 0, "{}", output.out);
    let violations = baseline.check_update(&served.sim, &["4.16.23", "4.16.25"]);
    assert!(violations.is_empty(), "{violations:?}");
    expect(&cli.windlass(&["leftovers"]), 0, "no temporary changes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn apply_holds_its_run_and_a_script_starts_the_rest_with_the_same_options() {
    let (served, kubeconfig) = two_workers().await;
    let baseline = ClusterBaseline::of(&served.sim);
    let cli = CliHarness::new();
    let file = cli.path("patch.yaml").display().to_string();
    let options = "options: {to: 4.16.23, max-unavailable: worker=50%}";
    let text = format!("name: patch\nworkflow: cluster-update\n{options}\n");
    std::fs::write(&file, text).unwrap();
    let apply = ["apply", "-f", &file, "--yes", "--kubeconfig", &kubeconfig];
    expect(&cli.windlass(&apply), 3, "gate release-pool-worker");
    update_by_hand(&served.sim, "4.16.25").await;
    assert_way_out(&cli.windlass(&apply), 3);

    let cordon = |is_cordoned: bool| {
        let set = |node: &mut Value| node["spec"]["unschedulable"] = json!(is_cordoned);
        let store = served.sim.store();
        store.modify(&NODES, None, "worker-0", set).unwrap();
    };
    cordon(true);
    let asked = cli.on_terminal(&["resume"], "n\n");
    for part in ["The rest can't be planned now", "blockers", "all the same"] {
        expect(&asked, 3, part);
    }
    cordon(false);

    let rest = ["start", "--rest-of", "latest", "--yes"];
    expect(&cli.windlass(&rest), 2, "is still open");
    expect(&cli.windlass(&["cancel", "latest"]), 0, "--rest-of");
    expect(&cli.windlass(&["resume"]), 1, "cancelled");
    expect(&cli.windlass(&rest), 0, "50%");
    let violations = baseline.check_update(&served.sim, &["4.16.23", "4.16.25"]);
    assert!(violations.is_empty(), "{violations:?}");
    expect(&cli.windlass(&rest), 0, "nothing to do");
}
