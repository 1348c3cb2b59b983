//! What a run costs a server while it waits.

#[path = "../../../cli/src/clock.rs"]
mod clock;

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use chrono::Utc;
use peak_alloc::PeakAlloc;
use serde_json::json;
use tokio::runtime::Runtime;
use windlass_cluster::replica::read_cluster;
use windlass_cluster::{Cluster, Connection, PlainHttp, Settings};
use windlass_engine::view::{RunView, StepKind};
use windlass_engine::{Event, RunId, SystemClock};
use windlass_history::run::model::RunModel;
use windlass_runner::{
    ActiveWorker, ClusterAccess, ClusterEndpoint, ReplicaOptions, Runner, ServeOptions,
};
use windlass_server::{
    BoundServer, HttpOptions, NotifyTargets, RunningServer, ServedWorker, WorkerMetrics,
};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::served::{Served, try_until};
use windlass_tests::{Fixture, TestCluster};

#[global_allocator]
static HEAP: PeakAlloc = PeakAlloc;

/// Set in a process that runs only the test of the heap.
const ALONE: &str = "WINDLASS_TEST_ALONE";

/// These fill what is set up once, such as the patterns for secrets.
const FIRST_RUNS: usize = 2;
const COUNTED_RUNS: usize = 4;

/// A run takes about 165 KiB here. That includes its history in the store's cache, which is far from
/// full. A registry would add 135.
const LIMIT_BYTES: usize = 200 << 10;

fn heap_bytes() -> usize {
    HEAP.current_usage()
}

/// The TCP connections of this process. Each watch has one.
fn connections() -> usize {
    let files = std::fs::read_dir("/proc/self/fd").expect("this is Linux");
    let targets = files.filter_map(|file| std::fs::read_link(file.ok()?.path()).ok());
    let own: Vec<String> = targets.map(|it| it.display().to_string()).collect();
    let is_own = |line: &&str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let is_established = fields[3] == "01";
        is_established && own.contains(&format!("socket:[{}]", fields[9]))
    };
    let all = std::fs::read_to_string("/proc/self/net/tcp").expect("this is Linux");
    all.lines().filter(is_own).count()
}

fn connection(served: &Served, context: Option<String>) -> Connection {
    Connection { kubeconfig: Some(served.path("sim/kubeconfig")), context }
}

/// As `windlass serve`, but in this process.
async fn serve(served: &Served) -> (ActiveWorker, RunningServer) {
    let kubeconfig = connection(served, None);
    let runner = Runner::new(Some(served.journal()), |_| {}).locating(move |_, known| {
        let connection =
            Connection { context: known.map(|known| known.context.clone()), ..kubeconfig.clone() };
        vec![ClusterAccess {
            settings: clock::settings(&connection),
            endpoint: ClusterEndpoint::Kubeconfig(connection),
            plain_http: PlainHttp::default(),
        }]
    });
    let options = HttpOptions {
        listen: ([127, 0, 0, 1], 0).into(),
        url: None,
        token_file: None,
        roles_file: None,
        tls: None,
        proxy: None,
    };
    let bound = BoundServer::bind(&options, &served.journal()).expect("it binds");
    let replica = ReplicaOptions { defaults_to_cluster: true, ..ReplicaOptions::default() };
    let metrics = None;
    let worker = runner.serve(ServeOptions { replica, metrics }).await;
    let worker = worker.expect("the worker starts");
    let running = bound.start(ServedWorker {
        owner: runner.worker().await.expect("the worker answers"),
        runner,
        handle: worker.handle().clone(),
        member: None,
        metrics: WorkerMetrics::default(),
        targets: NotifyTargets {
            targets: Vec::new(),
            command: None,
            policy: windlass_server::notify::CallPolicy::default(),
        },
        log: Box::new(|_| {}),
    });
    (worker, running.expect("the server starts"))
}

fn start_waiting(served: &Served, cluster: usize) -> RunId {
    let day = Utc::now().date_naive() + chrono::Duration::days(30);
    let window = format!("--window={day} 00:00-23:00 UTC");
    let run = served.start(cluster, &["cluster-update", "--to=latest", "--yes", &window]);
    served.await_history("the wait for the window", run, |records| {
        let mut events = records.iter().map(|record| &record.event);
        events.any(|it| matches!(it, Event::SignalAwaited { .. })).then_some(())
    });
    run
}

/// Catches: a waiting run keeps its registry, its workflow, a connection, or its replica's text.
#[test]
fn a_waiting_run_keeps_no_connection_and_little_memory() {
    if std::env::var_os(ALONE).is_none() {
        let name = "waiting::a_waiting_run_keeps_no_connection_and_little_memory";
        let mut alone = Command::new(std::env::current_exe().unwrap());
        let status = alone.args(["--exact", name, "--nocapture"]).env(ALONE, "1");
        return assert!(status.status().unwrap().success());
    }
    let mut served = Served::new();
    let shape = ["--nodes", "3+2", "--speed", "20"];
    served.simulate(FIRST_RUNS + COUNTED_RUNS, &shape);
    let runtime = Runtime::new().unwrap();
    let _serving = runtime.block_on(serve(&served));
    let heap_at_rest = || {
        let open = connections();
        let heap = heap_bytes();
        (open == 0).then_some(heap).ok_or(format!("{open} connections"))
    };
    let runs: Vec<RunId> = (0..FIRST_RUNS).map(|n| start_waiting(&served, n)).collect();
    let before = try_until("the connections to close", heap_at_rest);
    for cluster in FIRST_RUNS..FIRST_RUNS + COUNTED_RUNS {
        start_waiting(&served, cluster);
    }
    let each = try_until("the memory to be freed", || {
        let each = heap_at_rest()?.saturating_sub(before) / COUNTED_RUNS;
        let is_small = each <= LIMIT_BYTES;
        is_small.then_some(each).ok_or(format!("{each} bytes a run"))
    });
    println!("{each} bytes for each waiting run");

    // It is still driven, and its replica goes on where it was.
    served.succeed(&["note", &runs[0].to_string(), "still here"]);
    let connection = connection(&served, served.contexts().into_iter().next());
    let connecting = Cluster::connect_with(&connection, clock::settings(&connection));
    let cluster = runtime.block_on(connecting).unwrap();
    try_until("the note in the replica", || {
        let copies = runtime.block_on(read_cluster(&cluster)).unwrap();
        let there = copies[0].open[&runs[0]].len();
        let here = served.records(runs[0]).len();
        (there == here).then_some(()).ok_or(format!("{there} of {here}"))
    });
    served.succeed(&["cancel", &runs[0].to_string(), "--reason", "enough"]);
    let end = served.await_end(runs[0]);
    assert!(matches!(end, Event::RunCancelled { .. }), "{end:?}");
}

/// Catches: watches linger on a cluster whose runs wait, or stop under a step that needs them.
#[tokio::test(start_paused = true)]
async fn a_resting_cluster_has_only_the_watches_that_are_in_use() {
    let sim = Fixture::default().beginning_now().sim();
    let client = kube::Client::new(sim.service(), "default");
    let settings = Settings::simulated(Arc::new(SystemClock));
    let cluster = Cluster::from_client(client, settings).await.unwrap();
    let watches = async || {
        tokio::time::sleep(Duration::from_secs(1)).await;
        sim.audit().open_watches()
    };
    let snapshots = cluster.snapshots();
    assert_eq!(watches().await, 4);
    drop(snapshots);
    assert_eq!(watches().await, 4, "the next step may need them");
    cluster.set_resting(true);
    assert_eq!(watches().await, 0);
    let _snapshots = cluster.snapshots();
    assert_eq!(watches().await, 4);
}

#[tokio::test(start_paused = true)]
async fn a_watched_run_keeps_every_output_but_the_report_of_a_preflight() {
    let cluster = TestCluster::new("eus-update", ClusterShape::default(), Scenario::default());
    let input = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14});
    cluster.run(&input, &[]).await;
    let history = cluster.history();
    let mut watched = RunModel::new(RunView::begin(&history[0]).unwrap());
    for record in &history {
        watched.apply(record);
    }
    let whole = RunView::fold(&history).unwrap();
    let mut forgotten = Vec::new();
    for (step, kept) in whole.steps.iter().zip(&watched.view.steps) {
        if let StepKind::Activity { name, .. } = &step.kind
            && step.output != kept.output
        {
            forgotten.push(name.as_str());
        }
    }
    forgotten.dedup();
    assert_eq!(forgotten, ["preflight"]);
}
