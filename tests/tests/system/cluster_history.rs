//! What a run records of nodes, operators and requests, compared with the simulator's own books.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_engine::Timestamp;
use windlass_engine::control::Action;
use windlass_history::report::cluster_history::{ClusterHistory, Moment, NodeUpdate};
use windlass_history::report::format;
use windlass_history::report::logbook::Logbook;
use windlass_history::report::requests::requests_in;
use windlass_history::report::rows::lines::step_lines;
use windlass_sim::Scenario;
use windlass_sim::api::Verb;
use windlass_sim::disruption::Kind;
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};
use windlass_sim::scenario::{When, WorldFault};
use windlass_tests::{TestCluster, on_paused_time};

use crate::shapes::lean;

const MINUTE: Duration = Duration::from_secs(60);

fn test_cluster(world: Vec<WorldFault>) -> TestCluster {
    let scenario = Scenario { world, ..Scenario::default() };
    TestCluster::new("eus-update", lean(), scenario)
}

async fn start(cluster: &TestCluster) {
    start_with(cluster, json!({})).await;
}

async fn start_with(cluster: &TestCluster, terms: Value) {
    let input = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14, "terms": terms});
    let gates = ["ack-hop-1", "ack-hop-2", "release-pool-infra", "release-pool-worker"];
    let approvals = gates.map(str::to_owned);
    cluster.run(&input, &approvals).await;
}

fn history(cluster: &TestCluster) -> ClusterHistory {
    ClusterHistory::of(&cluster.history())
}

fn workers(history: &ClusterHistory) -> Vec<&NodeUpdate> {
    let is_worker = |update: &&NodeUpdate| update.pool.as_deref() == Some("worker");
    history.nodes.iter().filter(is_worker).collect()
}

/// Returns before that node's drain begins.
async fn first_chosen_worker(cluster: &TestCluster) -> String {
    loop {
        for write in cluster.sim.audit().records() {
            if let Some(rest) = write.path.strip_prefix("/api/v1/nodes/")
                && rest.starts_with("worker")
                && write.body.to_string().contains("desiredConfig")
                && !rest.contains("dryRun")
            {
                return rest.split('?').take(1).collect();
            }
        }
        cluster.appended(cluster.journal.appends() + 1).await;
    }
}

/// Returns once a drain of a worker is on record.
async fn first_worker_drains(cluster: &TestCluster) {
    let has_begun = |cluster: &TestCluster| {
        let all = cluster.sim.disruptions();
        all.iter().any(|one| one.pool == "worker")
    };
    while !has_begun(cluster) || workers(&history(cluster)).is_empty() {
        cluster.appended(cluster.journal.appends() + 1).await;
    }
}

/// The simulator's times for a node, in order.
fn times_of(cluster: &TestCluster, node: &str, kind: &Kind) -> Vec<Timestamp> {
    let all = cluster.sim.disruptions().into_iter();
    all.filter(|one| one.node == node && one.kind == *kind).map(|one| one.at.into()).collect()
}

/// Whether the cluster's own time is within two minutes of one of these.
fn is_near(moment: Option<Moment>, times: &[Timestamp]) -> bool {
    let is_close = |at: &Timestamp, other: Timestamp| at.since(other).max(other.since(*at));
    moment.is_some_and(|moment| {
        !moment.is_seen && times.iter().any(|at| is_close(at, moment.at) <= 2 * MINUTE)
    })
}

fn observations(cluster: &TestCluster) -> usize {
    let history = cluster.history().into_iter();
    history.filter(|one| one.event.is_observation()).count()
}

/// upstream: cordon-time, ready-time, operator-times, pool-updated-time
#[test]
fn every_node_operator_and_request_is_on_record() {
    on_paused_time(async {
        let cluster = test_cluster(vec![WorldFault::OperatorSlow {
            when: When::default(),
            operator: "dns".into(),
            minutes: 100.0,
        }]);
        // For longer than one attempt of the wait lasts.
        let block = async {
            let node = first_chosen_worker(&cluster).await;
            cluster.sim.disturb(WorldFault::DrainBlocked {
                when: When::default(),
                node,
                minutes: Some(300.0),
            });
        };
        tokio::join!(start(&cluster), block);
        cluster.assert_completed();
        let history = history(&cluster);

        assert_eq!(history.nodes.len(), cluster.sim.reboots().len());
        for update in &history.nodes {
            let times = |kind| times_of(&cluster, &update.node, &kind);
            assert!(is_near(update.started, &times(Kind::Drain)), "{update:?}");
            assert!(is_near(update.down, &times(Kind::Reboot)), "{update:?}");
            let moments: Vec<Moment> = update.moments().collect();
            let is_in_order = moments.is_sorted_by_key(|moment| moment.at);
            assert!(moments.len() == 5 && is_in_order, "{update:?}");
        }
        let slowest = history.nodes.iter().max_by_key(|update| update.drain());
        let slowest = slowest.unwrap();
        assert!(slowest.drain() > Some(60 * MINUTE), "{slowest:?}");
        assert!(slowest.holds[0].contains("PDB"), "{slowest:?}");

        let versions: Vec<&str> = history.hops.iter().map(|hop| &*hop.version).collect();
        assert_eq!(versions, ["4.17.11", "4.18.5"]);
        let (operator, took) = history.hops[0].slowest().unwrap();
        assert!(operator.operator == "dns" && took > 100 * MINUTE, "{took:?}");
        for operator in history.hops.iter().flat_map(|hop| &hop.operators) {
            assert!(operator.took().is_some(), "{operator:?}");
        }
        let pools: Vec<&str> = history.pools.iter().map(|pool| &*pool.pool).collect();
        assert_eq!(pools, ["master", "master", "infra", "worker"]);

        let recorded = requests_in(&cluster.history()).into_iter();
        let recorded: Vec<(String, Value)> =
            recorded.map(|one| (one.request.target, one.request.body.unwrap())).collect();
        let received = cluster.sim.audit().records().into_iter();
        let received: Vec<(String, Value)> = received
            .filter(|one| !one.path.contains("selfsubject"))
            .map(|one| (one.path.split('?').next().unwrap().to_owned(), one.body))
            .collect();
        assert_eq!(recorded, received);

        // Hours of waiting add next to nothing.
        let operators: usize = history.hops.iter().map(|hop| hop.operators.len()).sum();
        let most = 7 * history.nodes.len() + 2 * operators + recorded.len();
        assert!(observations(&cluster) <= most, "{}", observations(&cluster));
    });
}

/// Catches: a node or a pool gets the time at which the worker came back.
#[test]
fn a_worker_that_was_away_records_the_times_of_the_cluster() {
    on_paused_time(async {
        let cluster = test_cluster(Vec::new());
        tokio::select! {
            () = start_with(&cluster, json!({"rounds": false})) => panic!("the run has ended"),
            () = first_worker_drains(&cluster) => {}
        }
        let left_at = cluster.clock().now();
        cluster.sim.clock().sleep(600 * MINUTE).await;
        cluster.resume(None).await.unwrap();
        cluster.assert_completed();

        let history = history(&cluster);
        assert_eq!(history.nodes.len(), cluster.sim.reboots().len());
        let workers = workers(&history);
        for update in &workers {
            let rebooted = times_of(&cluster, &update.node, &Kind::Reboot)[0];
            let back = update.back.unwrap();
            assert!(!back.is_seen && back.at > rebooted, "{update:?}");
            assert!(back.at.since(rebooted) < 30 * MINUTE, "{update:?}");
            assert_eq!(update.uncordoned, None);
        }
        // The cluster has forgotten the drains of the others, and no time is made up for them.
        let timed: Vec<bool> = workers.iter().map(|one| one.took().is_some()).collect();
        assert_eq!(timed, [true, false, false, false]);
        let completed_at = history.pools.last().unwrap().completed_at.unwrap();
        assert!(completed_at.since(left_at) < 120 * MINUTE, "{completed_at}");

        let records = cluster.history();
        let lines = step_lines(&mut Logbook::plain(), &records);
        let wait = lines.iter().find(|line| line.text.contains("node of pool worker"));
        let wait = wait.unwrap();
        let took = format::duration(completed_at.since(wait.record.at));
        assert!(wait.text.contains(&format!("({took}")), "{}", wait.text);
        assert!(wait.text.contains("windlass saw it 9 h"), "{}", wait.text);
    });
}

#[test]
fn a_cancelled_wait_keeps_what_it_saw() {
    on_paused_time(async {
        let cluster = test_cluster(Vec::new());
        let cancel = async {
            first_worker_drains(&cluster).await;
            cluster.send_with_reason(Action::Cancel, "enough").await
        };
        let ((), answer) = tokio::join!(start(&cluster), cancel);
        answer.unwrap().unwrap();
        cluster.assert_failed();
        let history = history(&cluster);
        let [update] = workers(&history)[..] else { panic!("{history:?}") };
        assert!(update.started.is_some() && !update.is_done, "{update:?}");
        assert_eq!(history.pools.last().unwrap().completed_at, None);
    });
}

#[test]
fn the_repeats_of_a_refused_request_are_recorded_once() {
    on_paused_time(async {
        let busy = ApiFault {
            on: Match { verbs: vec![Verb::Patch], ..Match::default() },
            when: FaultTrigger { times: Some(3), ..FaultTrigger::default() },
            effect: FaultEffect::Status { code: 429, retry_after_seconds: None, applied: false },
        };
        let scenario = Scenario { api: vec![busy], ..Scenario::default() };
        let cluster = TestCluster::new("eus-update", lean(), scenario);
        start(&cluster).await;
        assert_eq!(cluster.retries(), 3);
        let requests = requests_in(&cluster.history());
        let first = requests.iter().filter(|one| one.step == requests[0].step);
        let answers: Vec<&str> = first.map(|one| &*one.request.answer).collect();
        assert_eq!(answers, ["refused: 429", "ok"]);
    });
}
