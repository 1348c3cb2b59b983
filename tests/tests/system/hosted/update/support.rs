//! Shapes and a fixture for the tests of updates, restarts and pool replacements.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_engine::Event;
use windlass_engine::control::Action;
use windlass_sim::check::HostedBaseline;
use windlass_sim::hosted::{Hosted, HostedShape};
use windlass_sim::store::resources::{
    CAPI_MACHINEHEALTHCHECKS, HOSTEDCLUSTERS, NODEHEALTHCHECKS, NODES,
};
use windlass_sim::{ClusterShape, Scenario, Store, hazards};
use windlass_tests::{RunOutcome, TestCluster};

pub const MINUTE: Duration = Duration::from_secs(60);

/// One hosted cluster with short durations.
pub fn only(cluster: &str) -> ClusterShape {
    ClusterShape::management(HostedShape::only(cluster))
}

/// `shop` with a hazard.
pub fn staged(number: u8) -> ClusterShape {
    let mut shape = only("shop");
    (hazards::numbered(number).expect("a hazard").apply)(&mut shape);
    shape
}

pub fn settings(cluster: &str) -> Value {
    json!({"cluster": format!("clusters/{cluster}")})
}

/// The same input, with a blocking check accepted.
pub fn accepting(mut input: Value, check: &str) -> Value {
    input["terms"]["accepted_checks"] = json!([{"check": check, "reason": "test", "by": "tester"}]);
    input
}

pub fn names(gates: &[&str]) -> Vec<String> {
    gates.iter().map(ToString::to_string).collect()
}

#[track_caller]
pub fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in:\n{text}");
    }
}

pub fn hosted(cluster: &TestCluster) -> &Hosted {
    cluster.sim.hosted().expect("a management cluster")
}

/// The objects of a hosted cluster's own API.
pub fn inside(cluster: &TestCluster, name: &str) -> Store {
    let api = hosted(cluster).api(name).expect("a hosted cluster");
    api.store().clone()
}

/// Commands in etcd's pods only read, and may repeat.
pub fn without_commands(effect: &str) -> Option<String> {
    (!effect.contains("/exec")).then(|| effect.to_owned())
}

/// Asserts that the journal's pending reverts cover the pauses and cordons that are left.
pub fn assert_changes_recorded(cluster: &TestCluster, what: &str) {
    let held: Vec<String> =
        cluster.state().map_or_default(|state| state.held.into_keys().collect());
    let guest = inside(cluster, &hosted(cluster).clusters()[0].name);
    let paused = "/metadata/annotations/cluster.x-k8s.io~1paused";
    let kinds = [
        (cluster.sim.store().list(&CAPI_MACHINEHEALTHCHECKS), paused, "machine-health-check"),
        (guest.list(&NODEHEALTHCHECKS), "/spec/pauseRequests/0", "node-health-check"),
        (guest.list(&NODES), "/metadata/annotations/windlass.dev~1owner", "node"),
    ];
    for (objects, mark, kind) in kinds {
        for object in objects {
            let key = format!("/{kind}/{}/", object["metadata"]["name"].as_str().unwrap());
            let is_changed = object.pointer(mark).is_some();
            assert_eq!(
                held.iter().any(|one| one.contains(&key)),
                is_changed,
                "{what}: {key} on record and on the cluster; held: {held:?}"
            );
        }
    }
}

/// A run on a management cluster, and the state before it.
pub struct HostedTrial {
    pub cluster: TestCluster,
    pub before: HostedBaseline,
}

impl HostedTrial {
    /// Lets the scripted changes of the start take effect.
    pub async fn new(workflow: &'static str, shape: ClusterShape) -> Self {
        let cluster = TestCluster::new(workflow, shape, Scenario::default());
        cluster.sim.clock().sleep(5 * MINUTE).await;
        let before = HostedBaseline::of(&cluster.sim);
        Self { cluster, before }
    }

    /// Another run on the same cluster.
    pub fn next(self, workflow: &'static str) -> Self {
        Self { cluster: self.cluster.next_run(workflow), before: self.before }
    }

    pub async fn start(&self, input: &Value, gates: &[&str]) {
        let approvals = names(gates);
        self.cluster.run(input, &approvals).await;
    }

    /// Starts the run, and calls `then` once a wait has said `words`. Returns what it said.
    pub async fn start_until(
        &self,
        input: &Value,
        gates: &[&str],
        words: &str,
        then: impl AsyncFnOnce(),
    ) -> String {
        let watch = async {
            for _ in 0..6 * 3600 / 5 {
                let said = self.cluster.progress().await.join("\n");
                if said.contains(words) {
                    then().await;
                    return said;
                }
                self.cluster.sim.clock().sleep(MINUTE / 12).await;
            }
            panic!("no wait said {words:?}: {}", self.diagnosis());
        };
        tokio::join!(self.start(input, gates), watch).1
    }

    pub async fn cancel(&self) {
        let sent = self.cluster.send_with_reason(Action::Cancel, "test").await;
        sent.unwrap().unwrap();
    }

    pub async fn reject(&self, gate: &str) {
        let gate = gate.to_owned();
        self.cluster.send(Action::Reject { gate }).unwrap().unwrap();
        self.cluster.resume(None).await.unwrap();
    }

    fn diagnosis(&self) -> String {
        let mut said = self.cluster.progress_log();
        said.dedup();
        let last = &said[said.len().saturating_sub(4)..];
        format!("{:?}; {}; {last:#?}", self.cluster.ending(), self.cluster.last_failure())
    }

    /// Returns the run's report.
    #[track_caller]
    pub fn completed(&self) -> String {
        let output = self.cluster.history().into_iter().find_map(|record| {
            let Event::RunCompleted { output } = record.event else {
                return None;
            };
            Some(output.to_string())
        });
        output.unwrap_or_else(|| panic!("{}", self.diagnosis()))
    }

    /// Returns the question.
    #[track_caller]
    pub fn at_gate(&self, gate: &str) -> String {
        let expected = RunOutcome::AtGates(names(&[gate]));
        assert_eq!(self.cluster.ending(), expected, "{}", self.diagnosis());
        self.cluster.gate_text(gate)
    }

    /// Returns the error of a run that ended early, and reverted everything.
    #[track_caller]
    pub fn failed(&self) -> String {
        let RunOutcome::Failed(error) = self.cluster.ending() else {
            panic!("{}", self.diagnosis());
        };
        assert_eq!(self.before.check_reverted(&self.cluster.sim), []);
        error
    }

    /// Returns the error of a run that ends before any change. The plan must show a blocker too.
    pub async fn refused(&self, input: &Value) -> String {
        assert_ne!(self.cluster.blockers(input).await.unwrap(), [""; 0]);
        self.start(input, &[]).await;
        assert_eq!(self.writes(), [""; 0]);
        self.failed()
    }

    pub fn writes(&self) -> Vec<String> {
        let effects = self.cluster.effects();
        effects.iter().filter_map(|one| without_commands(one)).collect()
    }

    pub async fn warnings(&self, input: &Value) -> String {
        self.cluster.plan(input).await.unwrap().warnings.join("\n")
    }

    pub fn said(&self) -> String {
        self.cluster.progress_log().join("\n")
    }

    /// Changes the HostedCluster `shop`, as another client would.
    pub fn edit_shop(&self, change: impl FnOnce(&mut Value)) {
        let store = self.cluster.sim.store();
        store.modify(&HOSTEDCLUSTERS, Some("clusters"), "shop", change).unwrap();
    }

    #[track_caller]
    pub fn assert_updated(&self, cluster: &str, hops: &[&str], pools: &[&str]) {
        self.completed();
        assert_eq!(self.before.check_update(&self.cluster.sim, cluster, hops, pools), []);
    }
}
