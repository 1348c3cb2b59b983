//! The runner without a command line, as a server would use it.

use serde_json::json;
use windlass_cluster::{Cluster, PlainHttp, Settings};
use windlass_engine::view::RunStatus;
use windlass_engine::{Event, Json, Registry, Update};
use windlass_runner::{
    ActiveWorker, ClusterAccess, ClusterEndpoint, FailureClass, GatePolicy, ResumeOptions, Resumed,
    Runner, Session, StartOptions, WorkflowInput,
};
use windlass_sim::Scenario;
use windlass_sim::check::ClusterBaseline;
use windlass_tests::TestCluster;

use crate::shapes::lean;

#[tokio::test(start_paused = true)]
async fn an_interrupted_run_resumes_and_completes() {
    let cluster = TestCluster::new("eus-update", lean(), Scenario::calm());
    let baseline = ClusterBaseline::of(&cluster.sim);
    let access = ClusterAccess {
        endpoint: ClusterEndpoint::Client(kube::Client::new(cluster.sim.service(), "default")),
        settings: Settings::simulated(cluster.clock().clone()),
        plain_http: PlainHttp::default(),
    };
    let dir = tempfile::tempdir().unwrap();
    let runner = Runner::new(Some(dir.path().join("journal")), |_| {});

    assert_plan_reads_once(&runner, &access, &cluster).await;
    let worker = start_update(&runner, &access).await.drive(GatePolicy::Stop).unwrap();
    stop_at_first_change(&worker).await;
    let interrupted = worker.finish().await.unwrap().remove(0);
    assert!(interrupted.ended.is_none() && !interrupted.held.is_empty());

    #[cfg(target_os = "linux")]
    assert_status_reads_once(&runner).await;

    let refusal = runner.starter(&access).await.err().expect("the open run blocks a new one");
    assert_eq!(refusal.kind, FailureClass::NeedsPerson, "{refusal}");

    let options = ResumeOptions::default();
    let Resumed::Ready(session) = runner.resume(&access, &options).await.unwrap() else {
        panic!("the run should be ready to continue");
    };
    let resumed = session.drive(GatePolicy::Stop).unwrap().finish().await.unwrap().remove(0);
    assert_eq!(resumed.run, interrupted.run);
    assert_eq!(RunStatus::of(&resumed), RunStatus::Completed, "{resumed:?}");
    let violations = baseline.check_update(&cluster.sim, &["4.17.11", "4.18.5"]);
    assert!(violations.is_empty(), "{violations:?}");

    let again = runner.resume(&access, &options).await.unwrap();
    assert!(matches!(again, Resumed::NothingOpen { unreverted: None }));
}

fn input() -> WorkflowInput {
    let input = Json::of(&json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14}))
        .expect("it is JSON");
    WorkflowInput::read("eus-update", &input).expect("the input is valid")
}

/// Catches: a plan repeats its reads; the next plan gets the answers of the last.
async fn assert_plan_reads_once(runner: &Runner, access: &ClusterAccess, cluster: &TestCluster) {
    let planner = runner.planner(access).await.expect("the cluster answers");
    let audit = cluster.sim.audit();
    let requests = || {
        let dry_runs = u64::try_from(audit.dry_runs().len()).expect("they are few");
        *audit.reading().borrow() + dry_runs
    };
    for _ in 0..2 {
        let before = (requests(), audit.read_count("list", "nodes"));
        let outcome = planner.plan(input(), true).await;
        outcome.expect("the update can be planned");
        let count = requests() - before.0;
        assert!(count <= 90, "{count} requests: {:?}", audit.reads());
        assert_eq!(audit.read_count("list", "nodes") - before.1, 1);
    }
}

async fn start_update(runner: &Runner, access: &ClusterAccess) -> Session {
    let starter = runner.starter(access).await.expect("the cluster is free");
    let prepared = starter.planner().plan(input(), true).await.expect("the update can be planned");
    let options = StartOptions { approvals: prepared.plan.gates(), ..StartOptions::default() };
    let (_, driver) = starter.start(&prepared, options).await.expect("the run starts");
    driver.into_session().expect("no other worker runs")
}

/// Catches: each part of a status goes through the log again.
#[cfg(target_os = "linux")]
async fn assert_status_reads_once(runner: &Runner) {
    let bytes_read = || -> u64 {
        let text = std::fs::read_to_string("/proc/thread-self/io").expect("Linux has it");
        let count = text.lines().find_map(|it| it.strip_prefix("rchar: "));
        count.and_then(|it| it.parse().ok()).expect("it is a count")
    };
    let log = runner.journal_dir().expect("it has one").join("log/00000001.seg");
    let size = std::fs::metadata(log).expect("the run is recorded").len();
    let runner = runner.reading_once();
    let before = bytes_read();
    for _ in 0..2 {
        let run = runner.view().and_then(|it| it.only_open());
        let model = runner.model(run.expect("it is open")).await;
        assert!(model.is_ok_and(|it| it.damage.is_none()));
    }
    let passes = (bytes_read() - before) / size;
    assert!(passes <= 3, "{passes} passes");
}

async fn stop_at_first_change(worker: &ActiveWorker) {
    let mut updates = worker.handle().watch();
    while let Ok(update) = updates.recv().await {
        if matches!(update, Update::Recorded(record) if matches!(record.event, Event::ChangeHeld { .. }))
        {
            break;
        }
    }
    worker.handle().stop();
}

#[tokio::test]
async fn shared_activities_are_registered_once() {
    let registry = windlass_workflows::register(Registry::new(), &Cluster::absent().into());
    assert_eq!(registry.check(), Ok(()));
}

/// Catches: a command fails because it met a worker that was just exiting.
#[tokio::test]
async fn a_worker_that_closes_its_socket_unanswered_counts_as_gone() {
    let served = windlass_tests::served::Served::new();
    let dir = served.journal();
    served.succeed(&["rehearse", "cluster-update", "--journal", dir.to_str().unwrap()]);
    std::fs::remove_file(dir.join("worker.sock")).unwrap();
    let listener = tokio::net::UnixListener::bind(dir.join("worker.sock")).unwrap();
    let exiting = async move {
        let (stream, _) = listener.accept().await.unwrap();
        // Unread data turns the close into a reset.
        stream.readable().await.unwrap();
    };
    let runner = Runner::new(Some(dir), |_| {});
    let request = windlass_runner::user_request(
        served.runs()[0],
        None,
        windlass_engine::control::Action::Cancel,
    );
    let clock = runner.clock_of(None);
    let (sent, ()) = tokio::join!(runner.send(request, &clock), exiting);
    let message = sent.unwrap_err().message;
    assert!(message.contains("has already ended"), "{message}");
}
