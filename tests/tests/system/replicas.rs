//! Setting, changing and removing replicas, and their `status` output. Uses the real CLI over
//! HTTPS.

use std::path::Path;

use serde_json::{Value, json};
use tokio::process::Command;
use windlass_cluster::replica::read_cluster;
use windlass_cluster::{Cluster, Connection, Settings};
use windlass_engine::replica::{ReplicaCopy, read_directory};
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};
use windlass_sim::store::resources::LEASES;
use windlass_sim::{FaultScript, Scenario, Sim, SimClock};
use windlass_tests::command::{self, TIMEOUT, command_on};
use windlass_tests::{Fixture, ServedCluster, serve};

use crate::shapes::{quick, quick_with_seed};

/// Simulated seconds per second.
const SPEED: f64 = 3_000.0;

/// A cluster, two shares, and a run with these flags that waits for its first approval.
async fn waiting_run(flags: &[&str]) -> ServedCluster {
    let served = Fixture::of(quick()).beginning_now().speed(SPEED).served().await;
    for share in ["one", "two"] {
        std::fs::create_dir(served.path(share)).expect("a folder can be made");
    }
    start(&served, "sim/kubeconfig", flags).await;
    served
}

/// Runs an update on the given cluster up to its first gate.
async fn start(served: &ServedCluster, kubeconfig: &str, flags: &[&str]) {
    let update = ["eus-update", "--to", "4.18"];
    let plan = expect_exit_on(served, 0, kubeconfig, &[&["plan"], &update[..]].concat()).await;
    let digest = plan
        .split("plan digest ")
        .nth(1)
        .and_then(|rest| rest.split_whitespace().next())
        .expect("a plan has a digest");
    expect_exit_on(
        served,
        3,
        kubeconfig,
        &[&["start", "--digest", digest], &update[..], flags].concat(),
    )
    .await;
}

/// Runs a command in the shares' directory, asserts its exit code, and returns its output.
async fn expect_exit(served: &ServedCluster, code: i32, args: &[&str]) -> String {
    expect_exit_on(served, code, "sim/kubeconfig", args).await
}

/// The same on the given cluster.
async fn expect_exit_on(
    served: &ServedCluster,
    code: i32,
    kubeconfig: &str,
    args: &[&str],
) -> String {
    command::expect_exit(
        command_on(served.home(), "journal", kubeconfig).env_remove("WINDLASS_JOURNAL").args(args),
        code,
    )
    .await
}

/// The replica's `status` output, as text and JSON.
async fn replica_status(served: &ServedCluster) -> (String, Value) {
    let table = expect_exit(served, 0, &["status", "-v"]).await;
    let row = table
        .lines()
        .find_map(|line| line.strip_prefix("replica "))
        .unwrap_or_default()
        .trim()
        .to_owned();
    let status: Value =
        serde_json::from_str(&expect_exit(served, 0, &["status", "-o", "json"]).await)
            .expect("JSON");
    (row, status["mirror"].clone())
}

/// Whether a share's replica is authoritative, and its run count.
fn in_share(served: &ServedCluster, name: &str) -> (bool, usize) {
    required_and_count(&read_directory(&served.path(name)).expect("it is readable"))
}

/// The same for the in-cluster replica.
async fn in_cluster(served: &ServedCluster) -> (bool, usize) {
    in_cluster_of(served, "sim/kubeconfig").await
}

async fn in_cluster_of(served: &ServedCluster, kubeconfig: &str) -> (bool, usize) {
    let connection = Connection { kubeconfig: Some(served.path(kubeconfig)), context: None };
    let cluster = Cluster::connect_with(&connection, Settings::default())
        .await
        .expect("the cluster is there");
    required_and_count(&read_cluster(&cluster).await.expect("it is readable"))
}

fn is_free(served: &ServedCluster) -> bool {
    let lease =
        served.sim.store().get(&LEASES, Some("windlass"), "windlass").expect("it was taken");
    lease["spec"]["holderIdentity"] == ""
}

fn required_and_count(copies: &[ReplicaCopy]) -> (bool, usize) {
    (copies.iter().any(|copy| copy.required), copies.iter().map(|copy| copy.open.len()).sum())
}

fn moved(from: &Path, to: &Path) {
    std::fs::rename(from, to).expect("it can be moved");
}

/// Catches: the old replica is not notified; the in-cluster one is treated as a directory; the
/// lease is kept after a refusal.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_replica_is_not_authoritative_after_a_switch() {
    let served = waiting_run(&["--replica", "one", "--replica-required"]).await;
    assert_eq!(in_share(&served, "one"), (true, 1));
    let one = served.path("one").display().to_string();
    let (row, object) = replica_status(&served).await;
    assert_eq!(row, format!("{one}, required: up to date"));
    let expect = json!({
        "target": one,
        "required": true,
        "held_to": object["held_to"],
        "behind": 0,
        "since": null,
        "error": null,
        "refused": false,
    });
    assert_eq!(object, expect);
    expect_exit(&served, 3, &["resume", "--replica", "two", "--replica-required"]).await;
    assert_eq!((in_share(&served, "one"), in_share(&served, "two")), ((false, 1), (true, 1)));
    moved(&served.path("two"), &served.path("away"));
    for place in ["cluster", "one", "none"] {
        let output = expect_exit(&served, 1, &["resume", "--replica", place]).await;
        let two = served.path("two").display().to_string();
        let expect = format!(
            "the replica {two} is still marked as required, and that can't be changed: there is no \
             such directory"
        );
        assert!(
            output.contains(&expect)
                && output.contains(&format!("next: make {two} reachable, then retry")),
            "{place}: {output}"
        );
        assert_eq!(
            replica_status(&served).await.1["target"],
            two,
            "{place}: it is still the replica"
        );
        assert!(is_free(&served), "{place}");
    }
    assert_eq!(in_cluster(&served).await, (false, 0));
    moved(&served.path("away"), &served.path("two"));
    expect_exit(&served, 3, &["resume", "--replica", "cluster", "--replica-required"]).await;
    assert_eq!((in_share(&served, "two"), in_cluster(&served).await), ((false, 1), (true, 1)));
    assert_eq!(replica_status(&served).await.0, "cluster, required: up to date");
    // The replica and its settings are remembered.
    expect_exit(&served, 3, &["resume"]).await;
    assert_eq!(in_cluster(&served).await, (true, 1));
    expect_exit(&served, 1, &["resume", "--replica", "./cluster"]).await;
    assert_eq!(
        in_cluster(&served).await,
        (false, 1),
        "a directory of that name is no cluster, and is not there"
    );
}

/// Catches: no command gets the run past a share that is gone; the override leaves no record.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_required_replica_is_given_up_with_a_reason() {
    let served = waiting_run(&["--replica", "one", "--replica-required"]).await;
    moved(&served.path("one"), &served.path("away"));
    for (code, args) in [
        (3, &["resume"][..]),
        (1, &["resume", "--replica", "two"]),
        (2, &["cancel", "--abandon", "--reason", "gone"]),
    ] {
        let output = expect_exit(&served, code, args).await;
        assert!(output.contains("--replica-lost"), "{args:?}: {output}");
    }
    let replace = ["resume", "--replica", "two", "--replica-required"];
    let lost = |why| [&replace[..], &["--replica-lost", why]].concat();
    expect_exit(&served, 2, &lost(" ")).await;
    expect_exit(&served, 3, &lost("the filer burned")).await;
    assert_eq!(in_share(&served, "two"), (true, 1));
    let history = expect_exit(&served, 0, &["history"]).await;
    assert!(history.contains("the filer burned"), "{history}");
}

/// Catches: `explain` says "in progress"; the step that waits keeps the cancelled run open.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_that_waits_for_a_lost_replica_says_so_and_can_be_cancelled() {
    let served = waiting_run(&["--replica", "one", "--replica-required"]).await;
    moved(&served.path("one"), &served.path("away"));
    expect_exit(&served, 0, &["approve", "latest", "ack-hop-2"]).await;
    let cancel_when_held_up = async {
        let held_up = "Held up: no change begins until the required replica works";
        while !expect_exit(&served, 0, &["explain"]).await.contains(held_up) {}
        expect_exit(&served, 0, &["cancel", "--reason", "gone"]).await;
    };
    let both = async { tokio::join!(expect_exit(&served, 1, &["resume"]), cancel_when_held_up) };
    tokio::time::timeout(TIMEOUT, both).await.expect("it ends");
    let explained = expect_exit(&served, 0, &["explain", "latest"]).await;
    assert!(explained.contains("\nCancelled at"), "{explained}");
}

/// Catches: the saved setting remains; the old replica is not notified.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn none_disables_the_replica() {
    for place in ["one", "cluster"] {
        let served = waiting_run(&["--replica", place, "--replica-required"]).await;
        let output =
            expect_exit(&served, 2, &["resume", "--replica", "none", "--replica-required"]).await;
        assert!(output.contains("--replica-required needs a replica"), "{output}");
        expect_exit(&served, 3, &["resume", "--replica", "none"]).await;
        let vouches =
            if place == "one" { in_share(&served, "one").0 } else { in_cluster(&served).await.0 };
        assert!(
            !vouches
                && !served.path("journal/mirror.json").exists()
                && !served.path("none").exists(),
            "{place}"
        );
        assert_eq!(replica_status(&served).await, (String::new(), Value::Null), "{place}");
        expect_exit(&served, 3, &["resume"]).await;
        assert_eq!(replica_status(&served).await.1, Value::Null, "{place}");
    }
}

/// Catches: the error is not saved.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_reports_replica_lag_and_its_cause() {
    let served = waiting_run(&["--replica", "one"]).await;
    // The command would replicate its note if it could read the lease.
    let kubeconfig = served.server.kubeconfig().to_owned();
    moved(&kubeconfig, &served.path("no-login"));
    let output = expect_exit(&served, 0, &["note", "latest", "not replicated yet"]).await;
    assert!(output.contains("a takeover would miss this"), "{output}");
    moved(&served.path("no-login"), &kubeconfig);
    let (row, object) = replica_status(&served).await;
    assert!(row.contains(": 1 record behind for "), "{row}");
    assert_eq!(
        (&object["behind"], &object["error"], object["since"].is_string()),
        (&json!(1), &Value::Null, true)
    );
    moved(&served.path("one"), &served.path("away"));
    let output = expect_exit(&served, 3, &["resume"]).await;
    assert!(output.contains("there is no such directory; it will be updated later"), "{output}");
    let (row, object) = replica_status(&served).await;
    assert!(
        row.contains(" records behind for ") && row.ends_with(": there is no such directory"),
        "{row}"
    );
    assert!(object["behind"].as_u64().is_some_and(|behind| behind > 1), "{object}");
    assert_eq!(object["error"], "there is no such directory");
    moved(&served.path("away"), &served.path("one"));
    expect_exit(&served, 3, &["resume"]).await;
    let (row, object) = replica_status(&served).await;
    assert!(row.ends_with(": up to date"), "{row}");
    assert_eq!((&object["behind"], &object["error"]), (&json!(0), &Value::Null));
}

/// A killed runner stays the lease's holder. So may a live one of a copy of its journal.
async fn notes_are_replicated_after_a_crash(served: &ServedCluster) {
    let writes = served.sim.audit().records();
    let holders = writes.iter().filter_map(|it| it.body["spec"]["holderIdentity"].as_str());
    let own = holders.max_by_key(|it| it.len()).expect("it was taken");
    for (holder, warns) in [(format!("copy-{own}"), true), (own.to_owned(), false)] {
        let take = |lease: &mut Value| lease["spec"]["holderIdentity"] = json!(holder);
        let held = served.sim.store().modify(&LEASES, Some("windlass"), "windlass", take);
        held.expect("there is a lease");
        let output = expect_exit(served, 0, &["note", "latest", "after a crash"]).await;
        assert_eq!(output.contains("would miss this"), warns, "{output}");
    }
}

/// Catches: the missing permission is treated as a refusal; the lease is kept.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_cluster_replica_without_permission_is_refused_or_lags() {
    let served = waiting_run(&["--replica", "cluster"]).await;
    let on = Match {
        resource: Some("secrets".to_owned()),
        namespace: Some("windlass".to_owned()),
        ..Match::default()
    };
    served.sim.faults().add(FaultScript {
        api: vec![ApiFault { on, when: FaultTrigger::default(), effect: FaultEffect::Forbidden }],
    });
    let missing = "permission missing: list secrets in namespace windlass";
    let output = expect_exit(&served, 1, &["resume", "--replica", "cluster"]).await;
    let next = "next: `windlass rbac WORKFLOW` prints the roles that this login needs";
    assert!(output.contains(missing) && output.contains(next) && is_free(&served), "{output}");
    let output = expect_exit(&served, 3, &["resume"]).await;
    assert!(output.contains(missing) && output.contains("it will be updated later"), "{output}");
    let (row, object) = replica_status(&served).await;
    assert!(row.starts_with("cluster: ") && row.contains(missing), "{row}");
    assert!(object["behind"].as_u64().is_some_and(|behind| behind > 0), "{object}");
    let output = expect_exit(&served, 1, &["adopt", "--from", "cluster"]).await;
    assert!(output.contains(missing) && output.contains(next), "{output}");
    served.sim.faults().clear();
    expect_exit(&served, 3, &["resume"]).await;
    notes_are_replicated_after_a_crash(&served).await;
    assert_eq!(replica_status(&served).await.0, "cluster: up to date");
    let output = expect_exit(&served, 0, &["rbac", "eus-update"]).await;
    assert!(output.contains("- secrets"), "{output}");
}

/// Catches: the replica is attached before the journal has caught up, and so is refused.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn journal_restored_from_backup_catches_up_from_its_replica() {
    for place in ["one", "cluster"] {
        let served = waiting_run(&["--replica", place]).await;
        let journal = served.path("journal");
        let old = served.path("old");
        let copied = std::process::Command::new("cp")
            .arg("-r")
            .args([&journal, &old])
            .status()
            .expect("cp runs");
        assert!(copied.success());
        expect_exit(&served, 0, &["note", "latest", "this is not in the copy"]).await;
        expect_exit(&served, 3, &["resume"]).await;
        std::fs::remove_dir_all(&journal).expect("it can be removed");
        moved(&old, &journal);
        let output = expect_exit(&served, 3, &["resume"]).await;
        assert!(
            output.contains("has caught up by 2 events") && output.contains("waiting for approval"),
            "{place}: {output}"
        );
        let history = expect_exit(&served, 0, &["history", "latest"]).await;
        assert!(history.contains("this is not in the copy"), "{place}: {history}");
        assert!(replica_status(&served).await.0.ends_with(": up to date"), "{place}");
    }
}

/// Catches: `adopt` finds no open run, and the only way on, `--replica none`, goes on with the run.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_journal_gets_the_end_of_a_cancelled_run_from_its_replica() {
    let served = waiting_run(&["--replica", "one"]).await;
    let journal = served.path("journal");
    let old = served.path("old");
    let mut copy = Command::new("cp");
    let copied = copy.arg("-r").args([&journal, &old]).status().await;
    assert!(copied.expect("cp runs").success());
    expect_exit(&served, 0, &["cancel", "--reason", "not now"]).await;
    expect_exit(&served, 1, &["resume"]).await;
    std::fs::remove_dir_all(&journal).expect("it can be removed");
    moved(&old, &journal);
    let adopted = expect_exit(&served, 0, &["adopt", "--from", "one"]).await;
    let closed = "has ended without this journal (cancelled)";
    assert!(adopted.contains(closed), "{adopted}");
    let explained = expect_exit(&served, 0, &["explain", "latest"]).await;
    assert!(explained.contains("\nCancelled at"), "{explained}");
}

/// One journal and two clusters, each with a replica of its own runs. Catches: other clusters'
/// replicas are forgotten, or mistaken for this cluster's.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_cluster_replicates_only_its_own_runs() {
    let served = waiting_run(&["--replica", "cluster", "--replica-required"]).await;
    let other =
        Sim::start(quick_with_seed(2), Scenario::calm(), SimClock::new(chrono::Utc::now(), SPEED))
            .expect("a shape");
    let _server = serve(&other, &served.path("sim2")).await;
    assert_ne!(other.cluster_id(), served.sim.cluster_id());
    let on_other =
        async |code, args: &[&str]| expect_exit_on(&served, code, "sim2/kubeconfig", args).await;
    // Remembered and still required; the first cluster's replica is untouched.
    start(&served, "sim2/kubeconfig", &[]).await;
    assert_eq!(
        (in_cluster(&served).await, in_cluster_of(&served, "sim2/kubeconfig").await),
        ((true, 1), (true, 1))
    );
    let runs: Value = serde_json::from_str(&expect_exit(&served, 0, &["list", "-o", "json"]).await)
        .expect("JSON");
    for run in runs.as_array().expect("a list") {
        let run = run["run"].as_str().expect("an id");
        let status = expect_exit(&served, 0, &["status", "-v", run]).await;
        assert!(status.contains("cluster, required: up to date"), "{status}");
    }
    // Switch replicas here. The other cluster's stays authoritative until a worker connects there.
    on_other(3, &["resume", "--replica", "one"]).await;
    assert_eq!(
        (in_cluster(&served).await, in_cluster_of(&served, "sim2/kubeconfig").await),
        ((true, 1), (false, 1))
    );
    on_other(3, &["resume", "--replica", "none"]).await;
    expect_exit(&served, 3, &["resume"]).await;
    assert_eq!(
        in_cluster(&served).await,
        (false, 1),
        "nothing goes on here without its being told"
    );
    assert!(
        !served.path("journal/mirror.json").exists(),
        "and then there is nothing left to remember"
    );
}
