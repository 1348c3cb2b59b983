//! A plan asks who else owns what its run writes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_activities::card::{ClusterActivity, OnCluster, Planning, card};
use windlass_activities::openshift::channel::AwaitUpdatesRetrieved;
use windlass_activities::preflight::CheckVerdict;
use windlass_activities::rbac::{Permission, on};
use windlass_cluster::views::Node;
use windlass_cluster::{Cluster, Patch, Settings};
use windlass_engine::dry_run::{ActivityRequest, Oracle, PredictedResult, dry_run};
use windlass_engine::{
    ActivityContext, ActivityError, Json, Registry, Timestamp, WorkflowContext, WorkflowResult,
};
use windlass_sim::shape::NetworkPlugin;
use windlass_sim::store::ResourceType;
use windlass_sim::store::resources::{CLUSTERVERSIONS, MACHINECONFIGPOOLS, NETWORKS_CONFIG, NODES};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::TestCluster;
use windlass_workflows::plan::check_owners;

use crate::shapes::lean;

/// Says that Argo CD has applied this spec. It replaces the object's earlier manifest.
fn commit(cluster: &TestCluster, kind: &ResourceType, name: &str, spec: &Value) {
    let mark = |object: &mut Value| {
        let annotations = &mut object["metadata"]["annotations"];
        annotations["argocd.argoproj.io/tracking-id"] = json!("base:group/Kind:/name");
        annotations["kubectl.kubernetes.io/last-applied-configuration"] =
            json!(json!({"spec": spec}).to_string());
    };
    cluster.sim.store().modify(kind, None, name, mark).unwrap();
}

fn eus_input(settings: &Value) -> Value {
    json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14, "terms": settings})
}

async fn assert_blocked(cluster: &TestCluster, input: &Value, parts: &[&str]) {
    let blockers = cluster.blockers(input).await.unwrap();
    let is_it = |line: &String| {
        line.starts_with("reconcilers: ") && parts.iter().all(|part| line.contains(part))
    };
    assert!(matches!(&blockers[..], [one] if is_it(one)), "{blockers:?}");
}

/// upstream: reconcilers-own-fields
#[tokio::test(start_paused = true)]
async fn an_update_is_blocked_only_by_what_git_would_undo() {
    let cluster = TestCluster::new("eus-update", lean(), Scenario::default());
    let plain = eus_input(&json!({}));
    let resized = |size: &str| eus_input(&json!({"max_unavailable": {"worker": size}}));
    let pool = |name: &str, spec: Value| commit(&cluster, &MACHINECONFIGPOOLS, name, &spec);
    let version = |spec: Value| commit(&cluster, &CLUSTERVERSIONS, "version", &spec);

    pool("master", json!({"paused": false}));
    pool("worker", json!({"nodeSelector": {}, "maxUnavailable": 2}));
    version(json!({"clusterID": "a", "channel": "eus-4.18"}));
    for input in [&plain, &resized("2")] {
        let planned = cluster.plan(input).await.unwrap();
        assert_eq!(planned.blockers, [""; 0]);
        let warnings = planned.warnings.concat();
        assert!(warnings.contains("pool worker is managed by"), "{warnings}");
    }

    let size = "spec.maxUnavailable of machineconfigpool worker is owned by argocd-controller \
         (Application base)";
    assert_blocked(&cluster, &resized("1"), &[size, "maxUnavailable: 1 to Git"]).await;
    version(json!({"desiredUpdate": {"version": "4.16.20"}}));
    assert_blocked(&cluster, &plain, &["spec.desiredUpdate of clusterversion"]).await;
    version(json!({"channel": "stable-4.16"}));
    assert_blocked(&cluster, &plain, &["commit the channel eus-4.18 to Git"]).await;
    version(json!({}));

    // The plan has no step for a pool without nodes, but the run pauses it.
    let selector = json!({"matchLabels": {"spare": ""}});
    let spare = json!({"metadata": {"name": "spare"}, "spec": {"nodeSelector": selector}});
    let store = cluster.sim.store();
    store.create(&MACHINECONFIGPOOLS, spare).unwrap();
    pool("spare", json!({"paused": false}));
    let accepted = json!([{"check": "reconcilers", "reason": "it is known", "by": "ana"}]);
    let accepting = eus_input(&json!({"accepted_checks": accepted}));
    for (input, verdict) in [(&plain, CheckVerdict::Block), (&accepting, CheckVerdict::Warn)] {
        let checks = cluster.checks(input).await.unwrap();
        let check = checks.iter().find(|it| it.id == "reconcilers").unwrap();
        assert_eq!(check.verdict, verdict);
        assert!(check.evidence[0].starts_with("spec.paused of machineconfigpool spare"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_hop_that_is_not_offered_names_the_tool_that_put_the_channel_back() {
    let cluster = TestCluster::new("eus-update", lean(), Scenario::default());
    let old = json!({"channel": "stable-4.16"});
    commit(&cluster, &CLUSTERVERSIONS, "version", &old);
    let wait = AwaitUpdatesRetrieved {
        channel: "eus-4.18".into(),
        offers: None,
        minor: None,
        accepted_risks: Vec::new(),
    };
    let message = cluster.run_alone(wait, |_| ()).await.unwrap_err().message;
    let start = "argocd-controller (Application base) has put the channel back";
    assert!(message.starts_with(start), "{message}");
    assert!(message.contains("in Git") && !message.contains("oc adm"));
}

#[tokio::test(start_paused = true)]
async fn a_migration_is_blocked_by_the_pause_of_a_pool_and_by_its_network_type() {
    let shape = ClusterShape { network: NetworkPlugin::Sdn, ..lean() };
    let cluster = TestCluster::new("sdn-to-ovn", shape.clone(), Scenario::default());
    let unpaused = json!({"paused": false});
    commit(&cluster, &MACHINECONFIGPOOLS, "worker", &unpaused);
    let blocker = "spec.paused of machineconfigpool worker is owned by argocd-controller";
    assert_blocked(&cluster, &json!({}), &[blocker]).await;
    let cluster = TestCluster::new("sdn-to-ovn", shape, Scenario::default());
    let old = json!({"networkType": "OpenShiftSDN"});
    commit(&cluster, &NETWORKS_CONFIG, "cluster", &old);
    let blocker = "spec.networkType of network.config cluster is owned by argocd-controller";
    assert_blocked(&cluster, &json!({}), &[blocker]).await;
}

/// An activity that the product does not know. It says nothing about owners.
#[derive(Clone, Serialize, Deserialize)]
struct Taint(String);

impl Taint {
    fn patch() -> Value {
        json!({"spec": {"taints": [{"key": "example.com/new", "effect": "NoSchedule"}]}})
    }
}

impl ClusterActivity for Taint {
    card!("taint", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("taint node {}", self.0)
    }

    fn requests(&self) -> Vec<String> {
        let patch = Self::patch();
        vec![format!("PATCH /api/v1/nodes/{} merge {patch}", self.0)]
    }

    fn permissions() -> Vec<Permission> {
        vec![on("patch", "", "nodes")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let patch = Patch::Merge(Self::patch());
        cx.world().patch::<Node>(None, &self.0, &patch).await?;
        Ok(())
    }
}

async fn taint_nodes(ctx: WorkflowContext, nodes: Vec<String>) -> WorkflowResult<()> {
    for node in nodes {
        ctx.run(OnCluster(Taint(node))).await?;
    }
    Ok(())
}

struct AllSucceed;

impl Oracle for AllSucceed {
    type Error = serde_json::Error;

    async fn answer(
        &mut self,
        _: &ActivityRequest,
        _: Timestamp,
    ) -> serde_json::Result<PredictedResult> {
        Ok(PredictedResult { result: Ok(Json::of(&())?), takes: Duration::ZERO })
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_write_of_a_new_workflow_is_checked_without_being_listed() {
    let simulated = TestCluster::new("eus-update", lean(), Scenario::default());
    let client = kube::Client::new(simulated.sim.service(), "default");
    let settings = Settings::simulated(simulated.clock().clone());
    let cluster = Arc::new(Cluster::from_client(client, settings).await.unwrap());
    let registry = Registry::new().workflow("taint-nodes", 1, taint_nodes);
    let registry = Taint::card().register(registry, &cluster);
    let cards = BTreeMap::from([("taint", Taint::card())]);
    commit(&simulated, &NODES, "worker-1", &json!({"taints": []}));
    // Many nodes are listed, and few are read by name.
    for (count, verdict) in
        [(1, CheckVerdict::Pass), (2, CheckVerdict::Block), (20, CheckVerdict::Block)]
    {
        let nodes: Vec<String> = (0..count).map(|n| format!("worker-{n}")).collect();
        let input = Json::of(&nodes).unwrap();
        let now = Timestamp::default();
        let steps = dry_run(&registry, "taint-nodes", &input, now, &mut AllSucceed).await;
        let check = check_owners(&cluster, &steps.unwrap(), &cards).await;
        let check = check.unwrap().unwrap();
        assert_eq!(check.verdict, verdict, "{check}");
        let is_named = check.evidence[0].starts_with("spec.taints of node worker-1 is owned by");
        assert_eq!(is_named, verdict == CheckVerdict::Block, "{check}");
    }
}
