//! Which runs may be open together on one management cluster.

use serde_json::json;
use tempfile::TempDir;
use windlass_cluster::{PlainHttp, Settings};
use windlass_engine::Json;
use windlass_engine::control::Action;
use windlass_runner::{
    ClusterAccess, ClusterEndpoint, Runner, StartOptions, WorkflowInput, user_request,
};
use windlass_sim::hosted::HostedShape;
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::TestCluster;

struct ManagementJournal {
    runner: Runner,
    access: ClusterAccess,
    _world: TestCluster,
    _dir: TempDir,
}

impl ManagementJournal {
    fn new() -> Self {
        let shape =
            ClusterShape { hosted: Some(HostedShape::default()), ..ClusterShape::default() };
        let world = TestCluster::new("hosted-restart", shape, Scenario::calm());
        let dir = tempfile::tempdir().unwrap();
        let client = kube::Client::new(world.sim.service(), "default");
        Self {
            runner: Runner::new(Some(dir.path().join("journal")), |_| {}),
            access: ClusterAccess {
                endpoint: ClusterEndpoint::Client(client),
                settings: Settings::simulated(world.clock().clone()),
                plain_http: PlainHttp::default(),
            },
            _world: world,
            _dir: dir,
        }
    }

    /// Records a run without driving it.
    async fn open(&self, input: WorkflowInput) -> Result<windlass_engine::RunId, String> {
        let started = async {
            let starter = self.runner.starter(&self.access).await?;
            let prepared = starter.planner().plan(input, true).await?;
            let (run, session) = starter.start(&prepared, StartOptions::default()).await?;
            session.into_session().unwrap().close().await.map(|()| run)
        };
        started.await.map_err(|failure| failure.message)
    }
}

fn on(workflow: &str, cluster: &str) -> WorkflowInput {
    let input = Json::of(&json!({"terms": {"cluster": cluster}})).unwrap();
    WorkflowInput::read(workflow, &input).unwrap()
}

#[tokio::test(start_paused = true)]
async fn an_open_run_excludes_its_hosted_cluster_and_the_management_cluster() {
    let journal = ManagementJournal::new();
    journal.open(on("hosted-restart", "shop")).await.unwrap();
    journal.open(on("hosted-restart", "web")).await.unwrap();

    let again = journal.open(on("hosted-restart", "clusters/shop")).await;
    let refusal = again.unwrap_err();
    assert!(refusal.contains("(hosted-restart of clusters/shop) is open"), "{refusal}");
    let update = Json::of(&json!({"wanted": "newest", "pause_days": 14})).unwrap();
    let update = WorkflowInput::read("cluster-update", &update).unwrap();
    let planner = journal.runner.planner(&journal.access).await.unwrap();
    assert!(planner.blocking_run(&update).is_some());
}

#[tokio::test(start_paused = true)]
async fn only_a_repair_starts_beside_a_paused_run() {
    let journal = ManagementJournal::new();
    let run = journal.open(on("hosted-restart", "shop")).await.unwrap();
    let is_blocked = async |workflow| {
        let planner = journal.runner.planner(&journal.access).await.unwrap();
        planner.blocking_run(&on(workflow, "shop")).is_some()
    };
    assert!(is_blocked("hosted-etcd-restore").await);
    assert!(is_blocked("release-mirror").await);

    let pause = user_request(run, Some("etcd is down".to_owned()), Action::Pause);
    let clock = &journal.access.settings.clock;
    journal.runner.send(pause, clock).await.unwrap();
    assert!(!is_blocked("hosted-etcd-restore").await);
    assert!(!is_blocked("release-mirror").await);
    assert!(is_blocked("hosted-move").await);
}

#[tokio::test(start_paused = true)]
async fn a_name_that_matches_no_single_cluster_lists_the_choices() {
    let journal = ManagementJournal::new();
    for (typed, cause) in [("", "several hosted clusters"), ("shpo", "no hosted cluster shpo")] {
        let refusal = journal.open(on("hosted-restart", typed)).await.unwrap_err();
        assert!(refusal.contains(cause), "{refusal}");
    }
}
