//! The plan of an update with windows is a calendar.

use serde_json::{Value, json};
use windlass_engine::journal::Journal as _;
use windlass_engine::{CommandId, Effect, Event, Json};

use crate::borders::expect;
use crate::rehearse::NIGHTS;
use crate::served::Served;
use crate::support::{CliHarness, CommandOutput, append, id, open, scheduled, started};

fn windlass(cli: &CliHarness, sim: &Served, line: &str, window: &[&str]) -> CommandOutput {
    let words: Vec<&str> = line.split(' ').collect();
    cli.windlass(&[&["--kubeconfig", &sim.kubeconfig()], &*words, window].concat())
}

/// Catches: the pool waits for the one night a year that is an hour longer.
#[test]
fn a_large_pool_is_spread_over_nights_and_the_plan_says_how_to_save_some() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &["--nodes", "3+59"]);
    let plan = |options: &str, window: &str| {
        let line = format!("plan -v eus-update --to 4.18 --expect-node 40m{options}");
        windlass(&cli, &sim, &line, &["--window", window])
    };
    let slow = plan("", NIGHTS);
    for text in [
        " windows, ends about ",
        ", pools paused for ",
        "update 23 of the 57 nodes of pool worker",
        "  --max-unavailable worker=",
        "a hop may take longer, and can't be stopped",
    ] {
        expect(&slow, 0, text);
    }
    let fast = plan(" --max-unavailable worker=20", NIGHTS);
    expect(&fast, 0, "worker: 57 nodes, 20 at a time");
    expect(&fast, 0, "maxUnavailable of pool worker is changed");
    let weekly = plan(" --pause-days 10", "Sat 22:00-06:00 Europe/Berlin");
    assert_ne!(weekly.code, 0);
    expect(&weekly, weekly.code, "and --pause-days allows 10");
}

#[test]
fn a_plan_learns_from_the_nodes_of_an_earlier_run() {
    let cli = CliHarness::new();
    let sim = Served::at_speed(&cli, "3000", &[]);
    let plan = || windlass(&cli, &sim, "plan -v eus-update --to 4.18", &[]);
    expect(&plan(), 0, "measured elsewhere");
    let update = windlass(&cli, &sim, "start cluster-update --to latest --yes", &[]);
    expect(&update, 0, "completed");
    assert_log_names_each_node(&cli, &update.err);
    expect(&plan(), 0, "from 6 nodes in earlier runs on this cluster");
}

fn assert_log_names_each_node(cli: &CliHarness, log: &str) {
    let (_, log) = log.split_once(" running on ").unwrap();
    let nodes = cli.windlass(&["history", "--nodes", "-o", "json"]).out;
    assert_eq!(nodes.lines().count(), 9, "{nodes}");
    for node in nodes.lines() {
        let node: Value = serde_json::from_str(node).unwrap();
        let name = format!("  {} ", node["node"].as_str().unwrap());
        assert!((1..=3).contains(&log.matches(&name).count()), "{name}: {log}");
    }
    // On this clock a read can take minutes, and then its end is logged.
    let mut starts = log.lines().filter(|line| line.contains("started: "));
    assert!(!starts.any(|line| line.contains(" list the ")), "{log}");
}

/// Catches: a person pauses the run when nodes reboot, and `resume` then leaves the pool open.
#[test]
fn resume_closes_the_pool_of_an_interrupted_round_also_for_a_paused_run() {
    resume_closes_the_pool(None);
}

#[test]
fn resume_closes_the_pool_of_an_interrupted_round_also_for_an_overtaken_run() {
    resume_closes_the_pool(Some(crate::overtaken::hold()));
}

/// Without a `hold`, a person pauses the run.
fn resume_closes_the_pool(hold: Option<Event>) {
    let cli = CliHarness::new();
    let faults = cli.path("rolling.yaml");
    let rolling = "world: [{kind: drain-blocked, node: worker/0}, \
                   {kind: machine-config-added, pool: worker}]";
    std::fs::write(&faults, rolling).unwrap();
    let sim = Served::start(&cli, &["--faults", faults.to_str().unwrap()]);
    let run = |line: &str| windlass(&cli, &sim, line, &[]);
    let plan: Value =
        serde_json::from_str(&run("plan cluster-update --to latest -o json").out).unwrap();
    let mut first = started();
    if let Event::RunStarted { cluster, .. } = &mut first {
        *cluster = plan["cluster"].as_str().map(str::to_owned);
    }
    let mut round = scheduled(0, "open-round", Effect::Irreversible, "open pool worker");
    if let Event::ActivityScheduled { input, .. } = &mut round {
        let seen = json!({"pool": "worker", "target": "t", "nodes": 4, "waiting": 4});
        *input = Json::of(&seen).unwrap();
    }
    let mut journal = open(&cli.journal());
    let is_held = hold.is_some();
    let events = [first, round].into_iter().chain(hold);
    append(&mut journal, id(1), 1, (0..).zip(events).collect());
    Box::new(journal).close().unwrap();

    let warning = "pool worker may be open and rolling";
    if !is_held {
        expect(&run("pause latest --reason reboots"), 3, warning);
    }
    assert!(run("status").transcript().contains(warning));
    expect(&run("resume latest"), 3, "was left open, and is paused again");
    assert!(!run("resume latest").transcript().contains("was left open"));
    let history = run("history latest").out;
    let notes = history.matches("windlass noted: paused pool worker");
    assert_eq!(notes.count(), 1, "{history}");
}

#[test]
fn a_paused_run_without_a_runner_says_how_its_health_checks_get_resumed() {
    let cli = CliHarness::new();
    let held = Event::ChangeHeld {
        command: CommandId(0),
        key: "machine-health-check/workers/paused".to_owned(),
        text: "machine health check workers is paused".to_owned(),
        prior: Json::null(),
    };
    let mut journal = open(&cli.journal());
    append(&mut journal, id(1), 1, vec![(0, started()), (1, held)]);
    Box::new(journal).close().unwrap();

    let pause = cli.windlass(&["pause", "latest", "--reason", "storage"]);
    expect(&pause, 0, "paused");
    for (command, code) in [("status", 0), ("explain", 0), ("resume", 3)] {
        expect(&cli.windlass(&[command, "latest"]), code, "windlass serve");
    }
}
