//! A journal that has only a copy of a run: from a backup, or after a handover.

use std::process::Stdio;

use serde_json::Value;
use windlass_tests::command::Running;
use windlass_tests::served::try_seldom;

use crate::borders::expect;
use crate::served::Served;
use crate::stops::as_person;
use crate::support::{CliHarness, Terminal};

fn copy_journal(cli: &CliHarness, from: &str, to: &str) {
    let mut cp = std::process::Command::new("cp");
    let copied = cp.arg("-a").arg(cli.path(from)).arg(cli.path(to)).status();
    assert!(copied.unwrap().success());
}

#[test]
fn a_copy_catches_up_or_closes_and_never_stands_for_the_next_run() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &["--network", "OpenShiftSDN", "--pools", "worker=2"]);
    let person = |name: &str, line: &str| as_person(&cli, &sim, name, line);
    let json = |name, line| -> Value { serde_json::from_str(&person(name, line).out).unwrap() };
    let start = |name| {
        let plan = json(name, "plan sdn-to-ovn -o json");
        let start = format!("start sdn-to-ovn --digest {}", plan["digest"].as_str().unwrap());
        expect(&person(name, &start), 3, "etcd-backup");
        json(name, "status -o json")["run"].as_str().unwrap().to_owned()
    };
    let copy = |from, to| copy_journal(&cli, from, to);
    let first = start("ana");

    copy("ana", "restored");
    expect(&person("ana", "pause --reason INC-1"), 0, "paused");
    expect(&person("ana", "unpause --reason over"), 0, "no longer");
    expect(&person("restored", "note latest fork"), 5, "catches up");
    expect(&person("restored", "resume"), 3, "has caught up by 4 events");
    expect(&person("restored", "history"), 0, "INC-1");

    copy("restored", "server");
    copy("restored", "forked");
    std::fs::rename(sim.kubeconfig(), cli.path("away")).unwrap();
    expect(&person("forked", "note latest fork"), 0, "would miss this");
    std::fs::rename(cli.path("away"), sim.kubeconfig()).unwrap();
    expect(&person("ben", "adopt --no-drive"), 0, "is complete");
    expect(&person("restored", "list"), 0, "was adopted by ben");
    let journal = cli.path("server").display().to_string();
    let kubeconfig = sim.kubeconfig();
    let place = ["--journal", &journal, "--kubeconfig", &kubeconfig];
    let serve = [&place[..], &["serve", "--listen", "127.0.0.1:0"]].concat();
    let (_server, _) = Running::serving(&mut cli.command(&serve));
    let day = (chrono::Utc::now() + chrono::Days::new(90)).date_naive();
    let blackout = format!("reschedule latest --blackout {day} --reason CHG-2");
    expect(&person("ben", &blackout), 0, "");
    expect(&person("ben", "cancel --reason later"), 0, "");
    expect(&person("ben", "resume"), 1, "cancelled");
    // Neither an open copy nor a closed one that has forked has the blackout in its own history.
    expect(&person("forked", "resume"), 0, "its copy is closed");
    for name in ["restored", "forked"] {
        expect(&person(name, "plan sdn-to-ovn"), 0, &day.to_string());
    }
    try_seldom("the server to close its copy", || {
        let state = json("server", "list -o json")[0]["state"].clone();
        (state == "cancelled").then_some(()).ok_or(state.to_string())
    });
    for name in ["restored", "server", "stranger"] {
        let line = format!("history {first} -o json");
        assert_eq!(
            person(name, &line).out.lines().count(),
            person("ben", &line).out.lines().count()
        );
        assert_eq!(json(name, "status -o json")["state"], "cancelled", "{name}");
    }
    assert_eq!(json("restored", "list -o json")[0]["state"], "cancelled");
    let export = format!("export {first} {}", cli.path("kept").display());
    expect(&person("stranger", &export), 0, "signs a copy");

    let next = start("ben");
    assert_eq!(json("restored", "status sim -o json")["run"], next);
    expect(&person("restored", "cancel sim"), 2, "has an old copy");
    expect(&person("restored", &format!("cancel {first}")), 2, "has ended");
    expect(&person("restored", "pause sim --reason INC-2"), 0, &next[next.len() - 8..]);
    expect(&person("restored", "resume"), 0, "its copy is closed");
    expect(&person("ben", "status"), 0, "INC-2");

    let watch = [
        "--journal",
        &cli.path("watcher").display().to_string(),
        "--kubeconfig",
        &kubeconfig,
        "watch",
    ]
    .map(str::to_owned);
    let mut watch = cli.command(&watch.each_ref().map(String::as_str));
    let _watch = Running::spawn(watch.stdout(Stdio::null()).stderr(Stdio::null()));
    try_seldom("the watch", || {
        let listed = person("watcher", "list").transcript();
        listed.contains(" watching ").then_some(()).ok_or(listed)
    });
    expect(&person("watcher", "pause sim --reason INC-3"), 0, "paused on the cluster");
    expect(&person("watcher", "cancel sim"), 2, "and the watch");
}

/// Catches: `leftovers` of an earlier run prints the command that unpauses a live run's pool.
#[test]
fn a_run_without_a_replica_keeps_what_an_earlier_one_has_left() {
    let cli = CliHarness::new();
    // From 4.17 on, the cluster itself shows that windlass has paused a pool.
    let sim = Served::at_speed(&cli, "1200", &["--pools", "worker=2", "--version", "4.18.4"]);
    let person = |name: &str, line: &str| as_person(&cli, &sim, name, line);
    let start = |name, replica| {
        let update = "cluster-update --to 4.18.8 --alerts off";
        let plan = person(name, &format!("plan {update} -o json")).out;
        let plan: Value = serde_json::from_str(&plan).unwrap();
        let digest = plan["digest"].as_str().unwrap();
        let start = format!("start {update} --digest {digest} --replica {replica}");
        expect(&person(name, &start), 3, "release-pool-worker");
    };
    // An adopted run may lack steps, so its journal also reads the cluster's marks.
    start("dee", "cluster");
    expect(&person("ana", "adopt --no-drive"), 0, "adopted");
    expect(&person("ana", "cancel --reason later"), 0, "");
    expect(&person("ana", "resume"), 1, "cancelled");
    expect(&person("ana", "leftovers"), 0, "patch mcp/worker");
    expect(&person("cy", "leftovers"), 0, "not reverted when run");

    start("ben", "none");
    let leftovers = person("ana", "leftovers");
    expect(&leftovers, 0, "so revert nothing");
    let printed = leftovers.transcript();
    assert!(!printed.contains("patch mcp") && !printed.contains("no temporary"), "{printed}");
    for line in ["explain", "status"] {
        let shown = person("ana", line);
        expect(&shown, 0, "so revert nothing");
        let offers = |command| shown.out.contains(command);
        assert!(!offers("patch mcp") && !offers(" start "), "{}", shown.out);
    }
    std::fs::rename(sim.kubeconfig(), cli.path("away")).unwrap();
    for (line, code) in [("leftovers", 1), ("explain", 0)] {
        expect(&person("ana", line), code, "not checked whether a later run");
    }
    std::fs::rename(cli.path("away"), sim.kubeconfig()).unwrap();
    expect(&person("ana", "pause sim --reason INC-1"), 4, "nothing was stopped");
}

fn two_clusters_at_4_18(cli: &CliHarness) -> Served {
    let options = "--clusters 2 --pools worker=2 --version 4.18.4";
    Served::at_speed(cli, "1200", &options.split(' ').collect::<Vec<_>>())
}

fn restore_journal(cli: &CliHarness, backup: &str, journal: &str) {
    std::fs::remove_dir_all(cli.path(journal)).unwrap();
    std::fs::rename(cli.path(backup), cli.path(journal)).unwrap();
}

/// Catches: the marks of a live run are listed under the ended one, with the advice to revert them.
#[test]
fn an_adopted_run_that_has_left_nothing_does_not_claim_the_changes_of_the_next() {
    let cli = CliHarness::new();
    let sim = two_clusters_at_4_18(&cli);
    let person =
        |name: &str, line: &str| as_person(&cli, &sim, name, &format!("--context sim-2 {line}"));
    let update = "cluster-update --to 4.18.8 --alerts off";
    let day = (chrono::Utc::now() + chrono::Days::new(4)).format("%a");
    let window = format!("{day} 10:00-18:00 UTC");
    let kubeconfig = sim.kubeconfig();
    let mut later = vec!["--kubeconfig", &kubeconfig, "--context", "sim-2", "start"];
    later.extend(update.split(' ').chain(["--yes", "--window", &window]));
    Terminal::open(&cli, &later).interrupt_after("waiting for the window");
    expect(&person("ana", "adopt --no-drive"), 0, "adopted");
    expect(&person("ana", "cancel --reason later"), 0, "");
    expect(&person("ana", "resume"), 1, "cancelled");
    expect(&person("ana", "leftovers"), 0, "no temporary changes");

    let plan = person("ben", &format!("plan {update} --no-inherit -o json")).out;
    let plan: Value = serde_json::from_str(&plan).unwrap();
    let digest = plan["digest"].as_str().unwrap();
    let start = format!("start {update} --no-inherit --digest {digest} --replica none");
    expect(&person("ben", &start), 3, "release-pool-worker");
    expect(&person("ana", "leftovers"), 0, "only if that run is lost");
    assert_eq!(person("ana", "leftovers -o json").out.trim(), "[]");
    let from_sim_1 = as_person(&cli, &sim, "ana", "leftovers");
    expect(&from_sim_1, 0, "cluster sim-2 has temporary changes");
    let printed = from_sim_1.transcript();
    assert!(!printed.contains("patch mcp") && !printed.contains("no temporary"), "{printed}");
}

#[test]
fn a_restored_fleet_does_not_claim_the_changes_of_a_run_that_a_colleague_has_adopted() {
    let cli = CliHarness::new();
    let sim = two_clusters_at_4_18(&cli);
    let person = |name: &str, line: &str| as_person(&cli, &sim, name, line);
    let file = cli.path("fleet.yaml");
    let fleet = "{name: patch, workflow: cluster-update, options: {to: 4.18.8, alerts: 'off'}, \
                 clusters: [{contexts: sim-*}]}";
    std::fs::write(&file, fleet).unwrap();
    let apply = format!("apply -f {} --yes", file.display());
    expect(&person("ana", &apply), 3, "release-pool-worker");
    copy_journal(&cli, "ana", "backup");
    expect(&person("ana", "approve sim-1 release-pool-worker"), 0, "");
    expect(&person("ana", "resume"), 3, "release-pool-worker");
    let adopt = "--context sim-2 adopt --no-drive";
    expect(&person("ben", adopt), 0, "adopted");

    restore_journal(&cli, "backup", "ana");
    expect(&person("ana", "recover --yes"), 0, "");
    let leftovers = person("ana", "leftovers");
    expect(&leftovers, 0, "cluster sim-2 has temporary changes");
    assert!(!leftovers.out.contains("patch mcp"), "{}", leftovers.out);
}

/// Catches: the request forks the history, so that the journal can't resume the run.
#[test]
fn a_backup_that_only_its_replica_shows_to_be_behind_catches_up_before_a_request() {
    for (is_in_cluster, paused) in [(false, "sim"), (true, "move")] {
        let cli = CliHarness::new();
        let sim = Served::start(&cli, &["--network", "OpenShiftSDN", "--pools", "worker=2"]);
        let person = |line: &str| as_person(&cli, &sim, "ana", line);
        let file = cli.path("fleet.yaml");
        let fleet = "{name: move, workflow: sdn-to-ovn, clusters: [{contexts: sim}]}";
        std::fs::write(&file, fleet).unwrap();
        std::fs::create_dir(cli.path("share")).unwrap();
        let share = cli.path("share").display().to_string();
        let replica = if is_in_cluster { "cluster" } else { &share };
        let apply = format!("apply -f {} --yes --replica {replica}", file.display());
        expect(&person(&apply), 3, "etcd-backup");
        for request in ["note sim hello", &format!("pause {paused} --reason INC-1")] {
            copy_journal(&cli, "ana", "backup");
            expect(&person("resume"), 3, "etcd-backup");
            restore_journal(&cli, "backup", "ana");
            expect(&person(request), 0, "has caught up");
        }
        expect(&person(&format!("unpause {paused}")), 0, "");
        expect(&person("resume"), 3, "etcd-backup");
    }
}

/// Catches: the run has passed the gate in that replica, so nothing is withdrawn, and it goes on.
#[test]
fn an_approval_stays_withdrawn_if_the_replica_ends_before_the_wait_for_the_window() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &["--kube-ovn"]);
    let (kubeconfig, share) = (sim.kubeconfig(), cli.path("share").display().to_string());
    std::fs::create_dir(&share).unwrap();
    let own = |words: &[&str]| cli.windlass(&[&["--kubeconfig", &kubeconfig], words].concat());
    let day = (chrono::Utc::now() + chrono::Days::new(4)).format("%a");
    let window = format!("{day} 02:00-10:00 UTC");
    let work = ["ovn-central-remove", "--node", "control-plane-2", "--window", &window];
    let plan = own(&[&["plan"], &work[..], &["-o", "json"]].concat()).out;
    let plan: Value = serde_json::from_str(&plan).unwrap();
    let consent = ["--digest", plan["digest"].as_str().unwrap(), "--replica", &share];
    let gate = "kick-control-plane-2";
    expect(&own(&[&["start"], &work[..], &consent].concat()), 3, gate);
    expect(&own(&["approve", "latest", gate]), 0, "approved");
    copy_journal(&cli, "share", "earlier");
    let resume = ["--kubeconfig", &kubeconfig, "resume"];
    Terminal::open(&cli, &resume).interrupt_after("waiting for the window");
    expect(&own(&["approve", "latest", gate, "--withdraw"]), 0, "withdrawn");

    restore_journal(&cli, "earlier", "share");
    let ben = |line: &str| as_person(&cli, &sim, "ben", line);
    let adopted = ben(&format!("adopt --no-drive --from {share}")).transcript();
    assert!(adopted.contains("now ask again: kick-"), "{adopted}");
    expect(&ben("unpause"), 0, "");
    expect(&ben("resume"), 3, gate);
}
