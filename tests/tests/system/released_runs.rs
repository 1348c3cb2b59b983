//! A run of each release, killed midway, completes under the current code and gets its checks.
//!
//! The cluster's audit log is stored with the run's log. A simulated cluster is determined by its
//! seed, start and timed writes, so the test rebuilds it and resumes the run there.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::Deserialize;
use serde_json::{Value, json};
use windlass_engine::control::{Action, Request};
use windlass_engine::journal::{
    DiskJournal, Journal, JournalOptions, JournalReader, MemoryJournal,
};
use windlass_engine::{Event, OpenRun, Record};
use windlass_history::run::open_pool::pool_in_doubt;
use windlass_sim::audit::AuditRecord;
use windlass_sim::check::{ClusterBaseline, paused_pools};
use windlass_sim::store::resources::NODES;
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::readers::corpus;
use windlass_tests::{TestCluster, on_paused_time};

use crate::allowed::{rebooted_workers, undone, unpause_workers, until};
use crate::shapes::lean;

/// By 6bd54ee, 635ee643 and 01dec960. Each has all its gates approved in advance.
const RUNS: [&str; 3] = [
    "eus-update-r1-half-way",
    "eus-update-r2-635ee643-half-way",
    "eus-update-r2-01dec960-half-way",
];

/// From `scripts/record-histories`: killed between two rounds, under the admission policy.
const RUNS_IN_ROUNDS: [&str; 6] = [
    "eus-update-r2-0.3-half-way",
    "eus-update-r2-0.4-half-way",
    "eus-update-r2-0.5-half-way",
    "eus-update-r2-0.6-half-way",
    "eus-update-r2-0.7-half-way",
    "eus-update-r2-0.8-half-way",
];

/// The cluster's start parameters.
#[derive(Deserialize)]
struct InitialState {
    at: DateTime<Utc>,
    seed: u64,
    /// As for `--pools`.
    pools: Option<String>,
}

fn began(name: &str) -> InitialState {
    let text = std::fs::read_to_string(corpus(name).join("cluster.json")).expect("it is kept");
    serde_json::from_str(&text).expect("it says how the cluster began")
}

/// The old worker's cluster writes, excluding queries.
fn writes(name: &str) -> Vec<AuditRecord> {
    let text = std::fs::read_to_string(corpus(name).join("audit.jsonl")).expect("it is kept");
    let writes = text
        .lines()
        .map(|line| serde_json::from_str::<AuditRecord>(line).expect("an audit record a line"));
    writes.filter(|write| write.code < 300 && !write.path.contains("selfsubject")).collect()
}

/// Preconditions refer to object versions that only the original cluster had.
fn without_preconditions(mut body: Value) -> Value {
    if let Value::Array(operations) = &mut body {
        operations.retain(|operation| operation["op"] != "test");
    }
    if let Some(metadata) = body.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("resourceVersion");
    }
    body
}

/// Replays the writes at their original times.
async fn write_again(cluster: &TestCluster, writes: Vec<AuditRecord>) {
    let client = kube::Client::new(cluster.sim.service(), "default");
    for write in writes {
        cluster.sim.clock().sleep_until(write.at).await;
        let (method, content) = match (write.verb.as_str(), &write.body) {
            ("patch", Value::Array(_)) => ("PATCH", "application/json-patch+json"),
            ("patch", _) => ("PATCH", "application/merge-patch+json"),
            ("create", _) => ("POST", "application/json"),
            ("update", _) => ("PUT", "application/json"),
            ("delete", _) => ("DELETE", "application/json"),
            (other, _) => panic!("a write of a kind that no worker makes: {other}"),
        };
        let body = without_preconditions(write.body).to_string().into_bytes();
        let request = http::Request::builder()
            .method(method)
            .uri(&write.path)
            .header("content-type", content)
            .body(body);
        let output = client.request::<Value>(request.expect("it is a request")).await;
        assert!(output.is_ok(), "{} {} at {}: {output:?}", write.verb, write.path, write.at);
    }
}

/// Works on a copy, because the corpus is immutable.
fn copy_of_log(name: &str, to: &Path) {
    std::fs::create_dir(to.join("log")).expect("a folder can be made");
    for entry in std::fs::read_dir(corpus(name).join("log")).expect("it is kept") {
        let from = entry.expect("it can be listed").path();
        let name = from.file_name().expect("a file has a name");
        std::fs::copy(&from, to.join("log").join(name)).expect("it can be copied");
    }
}

fn history(dir: &Path) -> Vec<Record> {
    let reader = JournalReader::open(dir).expect("the journal is there");
    reader.records().map(|record| record.expect("it is intact")).collect()
}

/// Delay before a killed worker restarts.
const WHILE: Duration = Duration::from_secs(60);

fn cluster_of(name: &str) -> TestCluster {
    let InitialState { at, seed, pools } = began(name);
    let mut shape = ClusterShape { seed, ..ClusterShape::default() };
    if let Some(pools) = pools {
        shape = shape.with_pools(&pools).expect("they are pools");
    }
    TestCluster::beginning_at(at, "eus-update", shape, Scenario::default())
}

/// Rebuilds the cluster as it was when the worker died, and resumes the run beside `act`. The
/// worker gets the request `first` as it starts.
async fn resumed(
    name: &str,
    first: Option<Action>,
    act: impl AsyncFnOnce(&TestCluster),
) -> (TestCluster, ClusterBaseline, Vec<Record>) {
    let cluster = cluster_of(name);
    let before = ClusterBaseline::of(&cluster.sim);
    write_again(&cluster, writes(name)).await;
    let dir = tempfile::tempdir().expect("a temporary folder");
    copy_of_log(name, dir.path());
    let left = history(dir.path());
    let last = left.last().expect("it has events").at.to_datetime();
    cluster.sim.clock().sleep_until(last + WHILE).await;
    let journal = DiskJournal::open(dir.path(), cluster.clock(), JournalOptions::default());
    let journal: Box<dyn Journal> = Box::new(journal.expect("it opens"));
    let first =
        first.map(|what| Request { run: left[0].run, by: "ana".to_owned(), reason: None, what });
    let (driven, ()) = tokio::join!(cluster.drive(journal, first, None), act(&cluster));
    driven.expect("the worker runs");
    let whole = history(dir.path());
    assert!(whole.starts_with(&left), "nothing that was recorded is changed");
    (cluster, before, whole)
}

#[test]
fn a_run_of_each_release_keeps_its_pools_paused() {
    for name in RUNS {
        on_paused_time(async {
            let (cluster, before, whole) = resumed(name, None, async |cluster| {
                cluster.sim.clock().sleep(WHILE).await;
                unpause_workers(&cluster.sim).await;
            })
            .await;
            assert_eq!(undone(&whole).len(), 1);
            assert_completed(name, &cluster, &before, &whole, true);
        });
    }
}

/// The other runs complete in the test above.
#[test]
fn a_run_of_each_release_completes() {
    for name in [RUNS[0]].into_iter().chain(RUNS_IN_ROUNDS) {
        on_paused_time(async {
            let (cluster, before, whole) = resumed(name, None, async |_| {}).await;
            assert_completed(name, &cluster, &before, &whole, name != RUNS[0]);
        });
    }
}

/// The recording is cut where its first round has unpaused the pool.
#[test]
fn a_run_that_0_7_left_with_its_pool_open_closes_that_and_completes() {
    on_paused_time(async {
        let name = "eus-update-r2-0.7-half-way";
        let cluster = cluster_of(name);
        let before = ClusterBaseline::of(&cluster.sim);
        let mut made = writes(name);
        let unpause = made.iter().rposition(|it| it.body[1]["path"] == "/spec/paused").unwrap();
        made.truncate(unpause + 1);
        let mut left = history(&corpus(name));
        left.retain(|it| it.at.to_datetime() <= made[unpause].at);
        let state = OpenRun::fold(&left).unwrap();
        assert_eq!(pool_in_doubt(&state), Some("worker".into()));
        write_again(&cluster, made).await;
        cluster.sim.clock().sleep(WHILE).await;
        assert!(!paused_pools(cluster.sim.store())["worker"]);

        let journal = MemoryJournal::truncated(&left, left.len());
        let (driven, ()) =
            tokio::join!(cluster.drive(Box::new(journal.reopen()), None, None), async {
                cluster.sim.clock().sleep(WHILE).await;
                assert!(paused_pools(cluster.sim.store())["worker"]);
            });
        driven.unwrap();
        let whole = journal.records();
        assert_completed(name, &cluster, &before, &whole, true);
        assert!(undone(&whole)[0].contains("was left open by a round"));
    });
}

/// Before 0.8, a run without windows had no rounds. It finishes as it was approved.
#[test]
fn a_run_that_0_7_planned_without_windows_unpauses_its_pool_whole() {
    on_paused_time(async {
        let cluster = TestCluster::new("eus-update", lean(), Scenario::calm());
        let terms = json!({"rounds": false});
        let input =
            json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14, "terms": terms});
        let gates = ["ack-hop-1", "ack-hop-2", "release-pool-infra", "release-pool-worker"];
        let gates = gates.map(str::to_owned);
        tokio::select! {
            () = cluster.run(&input, &gates) => panic!("it has ended: {:?}", cluster.ending()),
            () = until(&cluster.sim, || !rebooted_workers(&cluster.sim).is_empty()) => {}
        }
        cluster.resume(None).await.unwrap();
        cluster.assert_completed();
        assert!(cluster.sim.ledger().client_choices.is_empty());
    });
}

#[test]
fn a_run_that_a_cordon_has_parked_completes_beside_it() {
    on_paused_time(async {
        let name = "eus-update-r2-0.5-cordon-half-way";
        let (cluster, _, whole) = resumed(name, Some(Action::Unpark), async |_| {}).await;
        let end = whole.last().map(|record| &record.event);
        assert!(matches!(end, Some(Event::RunCompleted { .. })), "{end:?}");
        let mut rebooted = rebooted_workers(&cluster.sim);
        rebooted.sort();
        assert_eq!(rebooted, ["infra-0", "infra-1", "worker-0", "worker-1", "worker-2"]);
        let node = cluster.sim.store().get(&NODES, None, "infra-0").unwrap();
        assert_eq!(node["spec"]["unschedulable"], true);
    });
}

/// Catches: the audit log lacks the second update request, or has it twice.
fn assert_completed(
    name: &str,
    cluster: &TestCluster,
    before: &ClusterBaseline,
    whole: &[Record],
    repeats_pauses: bool,
) {
    let end = whole.last().map(|record| &record.event);
    assert!(matches!(end, Some(Event::RunCompleted { .. })), "{name}: {end:?}");
    let violations = [
        before.check_update(&cluster.sim, &["4.17.11", "4.18.5"]),
        before.check_reverted(&cluster.sim),
    ]
    .concat();
    assert!(violations.is_empty(), "{name}: {violations:?}");
    let mut effects = cluster.effects();
    if repeats_pauses {
        // Each hop and each round pauses and unpauses again, and each round clears its tickets.
        effects.retain(|effect| !effect.contains("paused") && !effect.contains("/spec/variables"));
    }
    assert_eq!(
        effects.iter().collect::<BTreeSet<_>>().len(),
        effects.len(),
        "{name}: each effect once: {effects:#?}"
    );
}

/// The stored audit log matches the stored journal: the run was not killed before its second hop.
#[test]
fn each_was_killed_half_way() {
    for name in RUNS.into_iter().chain(RUNS_IN_ROUNDS) {
        let asked = writes(name)
            .iter()
            .filter(|write| write.path.contains("/clusterversions/"))
            .filter(|write| write.body.to_string().contains("desiredUpdate"))
            .count();
        assert!((1..=2).contains(&asked), "{asked} updates were asked for");
        assert!(history(&corpus(name)).iter().all(|record| !record.event.ends_run()));
    }
}

#[test]
fn a_run_of_each_release_reboots_no_worker_after_a_cancel() {
    for name in RUNS {
        on_paused_time(async {
            let (cluster, _, whole) = resumed(name, Some(Action::Cancel), async |_| {}).await;
            let end = whole.last().map(|record| &record.event);
            assert!(matches!(end, Some(Event::RunCancelled { .. })), "{name}: {end:?}");
            cluster.sim.clock().sleep(24 * 60 * WHILE).await;
            assert_eq!(rebooted_workers(&cluster.sim), [""; 0], "{name}");
        });
    }
}
