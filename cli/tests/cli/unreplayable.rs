//! The way out of a run that this build can't replay.

use serde_json::{Value, json};
use windlass_engine::journal::Journal as _;
use windlass_engine::{Effect, Event, Json, NewEvent, OpenRun};
use windlass_sim::ClusterShape;
use windlass_sim::store::resources::MACHINEHEALTHCHECKS;
use windlass_tests::Fixture;
use windlass_tests::command::records;
use windlass_tests::served::synthetic;

use crate::borders::expect;
use crate::contexts::TwoClusters;
use crate::support::{CliHarness, CommandOutput, Terminal, append, id, open, scheduled};

/// Gives the journal's first run a step that only an older release took. Returns its short id.
fn add_older_step(cli: &CliHarness) -> String {
    let records = records(&cli.journal());
    let own = records.iter().filter(|it| it.run == records[0].run);
    let run = OpenRun::fold(own).unwrap();
    let step = NewEvent {
        run: run.run,
        seq: run.next_seq,
        at: run.last_at,
        event: scheduled(9999, "await-an-older-step", Effect::Observe, "wait"),
    };
    let mut journal = open(&cli.journal());
    journal.append(&[step]).unwrap();
    Box::new(journal).close().unwrap();
    format!("{:#}", run.run)
}

/// The suggested command with these words, as a person would paste it.
#[track_caller]
fn advice(output: &CommandOutput, words: &str) -> String {
    let said = output.transcript();
    let mut commands = said.lines().filter_map(|it| it.strip_prefix("next: "));
    let found = commands.find(|it| it.contains(words));
    found.unwrap_or_else(|| panic!("{said}")).to_owned()
}

#[test]
fn every_screen_leads_to_the_end_of_the_run_and_to_its_rest() {
    let site = TwoClusters::new();
    site.start("", "");
    let run = add_older_step(&site.cli);
    let parked = site.paste("windlass resume");
    expect(&parked, 3, "no longer matches");
    let abandon = format!("cancel {run} --abandon");
    for (command, code, next) in [
        ("resume latest", 3, &*abandon),
        ("status", 0, &abandon),
        ("explain", 0, &abandon),
        ("check", 3, &abandon),
        ("preflight", 1, "windlass check"),
        ("history", 0, "explain"),
        ("start cluster-update --to latest --yes", 3, "explain"),
        ("start --rest-of latest", 2, &abandon),
        ("cancel", 3, "--abandon"),
    ] {
        let output = site.paste(&format!("windlass {command}"));
        expect(&output, code, next);
        assert!(!output.transcript().contains("ctx.patched"), "{command}");
    }

    let abandoned = site.paste(&advice(&parked, "--abandon"));
    expect(&abandoned, 0, "not reverted: pool worker is paused");
    // Another machine asks only the cluster.
    let seen = site.paste(&format!("unset WINDLASS_JOURNAL; windlass status {run}"));
    expect(&seen, 0, "abandoned by");
    let rest = advice(&abandoned, "--rest-of").replace("--rest-of", "--yes --rest-of");
    expect(&site.paste(&rest), 0, "completed");
    expect(&site.paste("windlass leftovers"), 0, "no temporary changes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resume_offers_the_way_out_and_the_rest_takes_over_what_is_left() {
    let shape = ClusterShape::default().with_pools("worker=2").unwrap();
    let fixture = Fixture::of(shape).beginning_now().speed(1000.0);
    let served = fixture.served().await;
    let kubeconfig = served.home().join("sim/kubeconfig").display().to_string();
    let cli = CliHarness::new();
    let start = ["start", "cluster-update", "--to", "4.16.23"];
    let start = [&start[..], &["--kubeconfig", &kubeconfig]].concat();
    expect(&cli.on_terminal(&start, "y\nl\n"), 3, "release-pool-worker");
    let run = add_older_step(&cli);
    expect(&cli.on_terminal(&["resume"], "n\n"), 3, "stays open");

    let mut terminal = Terminal::open(&cli, &["resume", "--yes"]);
    for part in ["plan the rest", "abandoned", "gate release-pool-worker"] {
        let shown = terminal.await_prompt();
        assert!(shown.contains(part), "{shown}");
        terminal.press("y\n");
    }
    expect(&terminal.finish(), 0, "completed");

    // The cluster is now as a run leaves it that is abandoned after its last node.
    let store = served.sim.store();
    let namespace = Some("openshift-machine-api");
    let pause = |check: &mut Value| {
        check["metadata"]["annotations"]["cluster.x-k8s.io/paused"] = json!("windlass/older");
    };
    store.modify(&MACHINEHEALTHCHECKS, namespace, "worker-health", pause).unwrap();
    let rest = ["start", "--rest-of", &run, "--yes"];
    expect(&cli.windlass(&rest), 0, "completed");
    expect(&cli.windlass(&rest), 0, "nothing to do");
}

#[test]
fn a_fleet_ends_with_the_runs_of_its_clusters_and_no_timer_starts_it_again() {
    let site = TwoClusters::new();
    let file = "name: patch\nworkflow: cluster-update\noptions: {to: latest}\n\
                clusters: [{contexts: sim-1}]\n";
    std::fs::write(site.cli.path("fleet.yaml"), file).unwrap();
    let apply = "windlass apply -f fleet.yaml --yes";
    expect(&site.paste(apply), 3, "");
    let fleet = add_older_step(&site.cli);
    let parked = site.paste(&format!("windlass resume {fleet}"));
    let abandoned = site.paste(&advice(&parked, "--abandon"));
    expect(&abandoned, 0, "cancellation recorded");
    expect(&site.paste(&advice(&abandoned, "resume")), 1, "cancelled");
    expect(&site.paste("windlass check"), 0, "no open runs");
    expect(&site.paste(apply), 3, "cancelled by");
}

#[test]
fn a_run_without_a_cluster_is_abandoned() {
    let cli = CliHarness::new();
    let started = Event::RunStarted {
        workflow: "release-mirror".to_owned(),
        revision: 1,
        build: "0.1.0".to_owned(),
        input: Json::null(),
        cluster: Some("none".to_owned()),
        by: "ana@bastion".to_owned(),
    };
    append(&mut open(&cli.journal()), id(1), 1, vec![(0, started)]);
    expect(&cli.windlass(&["resume"]), 3, "--abandon");
    let abandon = ["cancel", "--abandon", "--reason", "upgrade"];
    expect(&cli.windlass(&abandon), 0, "abandoned");
    expect(&cli.windlass(&["check"]), 0, "no open runs");
}

#[test]
fn an_outage_names_the_build_that_can_end_it_and_then_the_way_without_it() {
    let cli = CliHarness::new();
    let mut events = synthetic::outage("east");
    let parked = json!({"RunParked": {"why": {"Nondeterminism": {"message": "it differs"}}}});
    events.push(Json::of(&parked).unwrap().to().unwrap());
    synthetic::write(&cli.journal(), [events]);
    let status: Value =
        serde_json::from_str(&cli.windlass(&["explain", "-o", "json"]).out).unwrap();
    let first = status["options"][0].as_str().unwrap();
    let places = ["with build", "--abandon", "adopt-procedure sdn-to-ovn"].map(|it| first.find(it));
    assert!(places[0].is_some() && places.is_sorted(), "{first}");
}
