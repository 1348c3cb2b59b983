//! What a colleague finds and gets who takes a run over.

use serde_json::{Value, json};
use windlass_engine::journal::Journal as _;
use windlass_engine::{CommandId, Effect, Event, Json};

use crate::borders::expect;
use crate::served::Served;
use crate::support::{CliHarness, append, id, open, scheduled};

/// A run that rolls pool worker in rounds. Its history ends before the first one, as a replica's may.
fn write_run(cli: &CliHarness, cluster: &str, backups: &str) {
    let input = json!({
        "channel": "eus-4.18",
        "target": "4.18",
        "pause_days": 60,
        "terms": {"etcd_backup": {"dir": backups}},
    });
    let first = Event::RunStarted {
        workflow: "eus-update".to_owned(),
        revision: 2,
        build: "0.2.0".to_owned(),
        input: Json::of(&input).unwrap(),
        cluster: Some(cluster.to_owned()),
        by: "bo@laptop-1".to_owned(),
    };
    let labels = Event::SignalReceived {
        signal: "reason".to_owned(),
        payload: Json::of(&json!({windlass_engine::LABELS_FIELD: {"reason": "CHG-7"}})).unwrap(),
        by: "bo@laptop-1".to_owned(),
    };
    let held = Event::ChangeHeld {
        command: CommandId(0),
        key: "pool/worker/paused".to_owned(),
        text: "pool worker is paused".to_owned(),
        prior: Json::of(&false).unwrap(),
    };
    let mut find = scheduled(1, "find-rollout", Effect::Observe, "look at pool worker");
    if let Event::ActivityScheduled { input, .. } = &mut find {
        *input = Json::of(&json!({"pool": "worker", "was": "old"})).unwrap();
    }
    let back_up = scheduled(2, "back-up-network", Effect::Observe, "copy the network");
    let copy = json!({"path": cli.path("lost.json"), "sha256": "", "evidence": ""});
    let copied = Event::ActivityCompleted {
        command: CommandId(2),
        attempt: 1,
        output: Json::of(&copy).unwrap(),
        evidence: None,
    };
    let mut journal = open(&cli.journal());
    let events = [first, labels, held, back_up, copied, find];
    let events = (0..).zip(events).collect();
    append(&mut journal, id(1), 1, events);
    Box::new(journal).close().unwrap();
}

#[test]
fn adopt_comes_first_closes_the_open_pool_and_checks_where_backups_go() {
    let cli = CliHarness::new();
    let path = |name| cli.path(name).display().to_string();
    let rolling = "world: [{kind: drain-blocked, node: worker/0}, \
                   {kind: machine-config-added, pool: worker}]";
    std::fs::write(path("rolling.yaml"), rolling).unwrap();
    let sim = Served::start(&cli, &["--faults", &path("rolling.yaml")]);
    let run = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        cli.windlass(&[&["--kubeconfig", &sim.kubeconfig()], &*words].concat())
    };
    let plan: Value =
        serde_json::from_str(&run("plan cluster-update --to latest -o json").out).unwrap();
    let cluster = plan["cluster"].as_str().unwrap();
    write_run(&cli, cluster, &path("rolling.yaml/backups"));
    run("pause latest --reason lost");
    expect(&run("resume --replica cluster"), 3, "paused");

    let other = |line: &str| run(&format!("--journal {} {line}", path("laptop-2")));
    let status = other("status");
    expect(&status, 0, "by bo@laptop-1\nreason       CHG-7");
    let refused = other("resume");
    expect(&refused, 4, "it was started by bo@laptop-1: CHG-7");
    expect(&refused, 4, "adopt --from cluster");
    for refused in [refused, other("unpause")] {
        assert!(!refused.err.contains("delete secret"), "{}", refused.err);
    }

    let asked = other("adopt --from cluster").err;
    let (_, digest) = asked.rsplit_once("--allow-local ").unwrap();
    let digest = digest.split_whitespace().next().unwrap();
    let adopt = format!("adopt --from cluster --allow-local {digest}");
    let adopted = other(&adopt);
    expect(&adopted, 3, "pool worker was left open, and is paused again");
    expect(&adopted, 3, "will fail at its next etcd backup");
    expect(&adopted, 3, "stayed on the machine that made them");
    let lost = "not on this machine: PLACE/lost.json";
    expect(&adopted, 3, lost);
    expect(&other("status"), 0, lost);
    // The old directory was all that needed permission.
    assert!(asked.contains("This run will") && asked.contains("rolling.yaml/backups"));
    let moved = other(&format!("adopt --from cluster --etcd-backup {}", path("here")));
    expect(&moved, 3, "/here on this machine");
    assert!(!moved.err.contains("was left open"), "{}", moved.err);
    let history = other("history latest");
    expect(&history, 0, "windlass noted: paused pool worker");

    // An adoption that is refused leaves the run with the journal that has it.
    let taken = "was adopted by";
    expect(&run("note latest diverged"), 5, taken);
    let away = path("away");
    std::fs::rename(sim.kubeconfig(), &away).unwrap();
    assert_eq!(run("note latest diverged").code, 0);
    std::fs::rename(&away, sim.kubeconfig()).unwrap();
    let refused = run(&adopt);
    assert!(refused.err.contains("different event"), "{}", refused.err);
    let resumed = other("resume");
    assert!(!resumed.err.contains(taken), "{}", resumed.err);
    expect(&resumed, 3, "paused");

    // The journal that has lost the run can only stop it, through the cluster.
    let local = || windlass_tests::command::records(&cli.journal());
    let before = local();
    let freeze = "reschedule latest --blackout 2099-01-01 --reason no";
    for refused in ["unpause latest", freeze] {
        expect(&run(refused), 5, "was adopted by");
    }
    expect(&run("pause latest --reason INC-7"), 0, "paused on the cluster");
    expect(&other("status latest"), 0, "INC-7");
    expect(&run("status latest"), 0, "1 event that this history lacks");
    assert_eq!(local(), before);

    // The journal that has lost the run ends only its copy.
    let abandon = "cancel latest --abandon --reason moved";
    assert_eq!(run(abandon).code, 0);
    expect(&run("status"), 0, "This is its replica");
    expect(&run("leftovers"), 0, "not this copy's to revert");
    assert!(!run("leftovers").transcript().contains("oc patch"));
    // Catches: the end of the old copy hides the run from everyone else.
    run("resume --replica cluster");
    let third = run(&format!("--journal {} status", path("laptop-3")));
    expect(&third, 0, "This is its replica");
    expect(&other("resume"), 3, "paused");
}
