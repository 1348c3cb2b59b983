//! `--operators update` against the simulator's OLM.

mod endings;
mod hazards;
mod hosted;
mod windows;

use std::time::Duration;

use serde_json::{Value, json};
use windlass_engine::Event;
use windlass_engine::control::Action;
use windlass_sim::check::{ClusterBaseline, approved_once, operators_sound};
use windlass_sim::disruption::Kind;
use windlass_sim::shape::OlmOperator::{
    self, Anchor, Beacon, Cargo, Crane, Dredger, Ferry, Gantry, Lantern, MulticlusterEngine, Odf,
    Sriov, Virtualization,
};
use windlass_sim::shape::OlmTrouble;
use windlass_sim::store::resources::{CLUSTEREXTENSIONS, SUBSCRIPTIONS};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{RunOutcome, TestCluster, assert_rule, on_paused_time};

use crate::allowed::until;

const GATES: [&str; 6] = [
    "operators-before",
    "ack-hop-1",
    "operators-hop-1",
    "ack-hop-2",
    "operators-hop-2",
    "release-pool-worker",
];

pub(super) fn shape(operators: &[OlmOperator]) -> ClusterShape {
    let shape = ClusterShape::default().with_pools("worker=3");
    let mut shape = shape.expect("such a pool can be");
    shape.workloads_per_node = 0;
    shape.with_operators(operators.iter().copied())
}

pub(super) fn settings() -> Value {
    let image = "registry.example.com/harbour/operator-index:v{release}";
    json!({"update": true, "rules": {"catalogs": {"harbour-operators": image}}})
}

/// A run, and the cluster before it.
struct Trial {
    cluster: TestCluster,
    before: ClusterBaseline,
    input: Value,
}

impl Trial {
    fn new(workflow: &'static str, shape: ClusterShape, mut input: Value) -> Self {
        let cluster = TestCluster::new(workflow, shape, Scenario::calm());
        input["channel"] = json!("eus-4.18");
        input["pause_days"] = json!(30);
        input["terms"] = json!({"operators": {"update": true}});
        Self { before: ClusterBaseline::of(&cluster.sim), cluster, input }
    }

    fn eus(shape: ClusterShape) -> Self {
        Self::new("eus-update", shape, json!({"target": "4.18"}))
    }

    fn one_hop(shape: ClusterShape) -> Self {
        Self::new("cluster-update", shape, json!({"wanted": {"version": "4.17.11"}}))
    }

    async fn start(&self, gates: &[&str]) {
        let gates: Vec<String> = gates.iter().map(ToString::to_string).collect();
        self.cluster.run(&self.input, &gates).await;
    }

    /// Approves what the plan names, as `--yes` does.
    async fn start_as_planned(&self) -> Vec<String> {
        let plan = crate::dry_runs::checked_plan(&self.cluster, &self.input).await;
        assert_eq!(plan.blockers, [""; 0]);
        let gates = plan.gates();
        self.start(&gates.iter().map(String::as_str).collect::<Vec<_>>()).await;
        gates
    }

    async fn approve(&self, gate: &str) {
        self.cluster.approve(gate).await.expect("the gate is open");
    }

    async fn send(&self, what: Action) {
        let sent = self.cluster.send_with_reason(what, "a test").await;
        sent.expect("it is recorded").expect("it is accepted");
    }

    /// Returns the run's error.
    async fn reject(&self, gate: &str) -> String {
        let gate = gate.to_owned();
        self.send(Action::Reject { gate }).await;
        self.cluster.resume(None).await.expect("the worker runs");
        self.error()
    }

    #[track_caller]
    fn error(&self) -> String {
        let RunOutcome::Failed(error) = self.cluster.ending() else {
            panic!("{}", self.diagnosis());
        };
        error
    }

    fn diagnosis(&self) -> String {
        let ending = self.cluster.ending();
        let text = match &ending {
            RunOutcome::AtGates(gates) => self.cluster.gate_text(&gates[0]),
            _ => self.cluster.last_failure(),
        };
        format!("{ending:?}: {text}")
    }

    #[track_caller]
    fn assert_at_gate(&self, gate: &str, words: &[&str]) {
        let expected = RunOutcome::AtGates(vec![gate.to_owned()]);
        assert_eq!(self.cluster.ending(), expected, "{}", self.diagnosis());
        assert_has(&self.cluster.gate_text(gate), words);
    }

    /// Asserts these versions, the rule, and that nothing is left. Returns the report.
    async fn assert_updated(&self, versions: &[(&str, &str)]) -> String {
        let Self { cluster, .. } = self;
        assert_eq!(cluster.ending(), RunOutcome::Completed, "{}", self.diagnosis());
        let report = cluster.history().into_iter().find_map(|it| match it.event {
            Event::RunCompleted { output } => Some(output.to_string()),
            _ => None,
        });
        let report = report.unwrap_or_default();
        assert_eq!(self.held(), [""; 0], "{report}");
        assert_rule(cluster, "the run").await;
        self.assert_versions(versions);
        assert_eq!(self.before.check_reverted(&cluster.sim), []);
        assert_eq!(approved_once(&cluster.sim.audit().records()), []);
        report
    }

    #[track_caller]
    fn assert_versions(&self, versions: &[(&str, &str)]) {
        let found = self.cluster.sim.operator_versions();
        for (package, version) in versions {
            assert_eq!(found[*package], *version, "{package}");
        }
        assert_eq!(operators_sound(&self.cluster.sim.ledger()), []);
    }

    fn held(&self) -> Vec<String> {
        let state = self.cluster.state().expect("the run exists");
        state.held.into_keys().collect()
    }

    /// The CSVs of each plan that the run has approved.
    fn approved(&self) -> Vec<String> {
        let all = self.cluster.sim.ledger().operators.approvals.clone();
        let ours = all.into_iter().filter(|it| it.by_client);
        ours.map(|mut it| {
            it.csvs.sort();
            it.csvs.join(" ")
        })
        .collect()
    }

    fn has_reached(&self, wanted: &str) -> bool {
        self.cluster.history().into_iter().any(
            |it| matches!(it.event, Event::ActivityScheduled { activity, .. } if activity == wanted),
        )
    }
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in:\n{text}");
    }
}

/// upstream: wake-after-edge
#[test]
fn every_kind_of_operator_follows_both_hops_and_none_moves_by_itself() {
    on_paused_time(async {
        let mut trial = Trial::eus(shape(&[Anchor, Beacon, Cargo, Crane, Dredger, Ferry, Gantry]));
        trial.input["terms"]["operators"] = settings();
        trial.start_as_planned().await;
        let versions = [
            ("anchor-operator", "1.2.1"),
            ("beacon-operator", "2.2.2"),
            ("cargo-operator", "3.2.1"),
            ("crane-operator", "0.7.0"),
            ("dredger-operator", "5.2.0"),
            ("ferry-operator", "4.18.0"),
            ("gantry-operator", "1.2.0"),
        ];
        let report = trial.assert_updated(&versions).await;
        let lasting = ["ferry-operator: stable-4.18", "harbour/operator-index:v4.18"];
        assert_has(&report, &lasting);
        // Two edges for each chain, and one plan for both of a namespace.
        let approved = trial.approved();
        assert_eq!(approved.len(), 16, "{approved:#?}");
        assert!(approved.contains(&"cargo-operator.v3.1.0 crane-operator.v0.6.0".to_owned()));
        // Without a wake, OLM makes the next plan only at its resync.
        let approvals = trial.cluster.sim.ledger().operators.approvals.clone();
        assert!((approvals[1].at - approvals[0].at).num_minutes() < 5, "{approvals:#?}");
    });
}

/// upstream: outdated-vms
#[test]
fn products_settle_before_the_next_step_and_workloads_move_once() {
    on_paused_time(async {
        let trial = Trial::eus(shape(&[Virtualization, Odf, Sriov]));
        let plan = trial.cluster.plan(&trial.input).await.unwrap();
        assert_has(
            &plan.warnings.join("\n"),
            &["VMs that migrate", "SR-IOV Network Operator may drain"],
        );
        trial.start_as_planned().await;
        let versions = [
            ("kubevirt-hyperconverged", "4.18.1"),
            ("odf-operator", "4.18.0"),
            ("ocs-operator", "4.18.0"),
            ("sriov-network-operator", "4.18.0"),
        ];
        trial.assert_updated(&versions).await;
        let sim = &trial.cluster.sim;
        let all = sim.disruptions();
        let times = |is: fn(&Kind, &str) -> bool| -> Vec<_> {
            let found = all.iter().filter(|it| is(&it.kind, &it.pool));
            found.map(|it| it.at).collect()
        };
        let migrations = times(|kind, _| *kind == Kind::WorkloadUpdate);
        let drains = times(|kind, pool| *kind == Kind::Drain && pool == "worker");
        let hops = times(|kind, _| matches!(kind, Kind::Update(_)));
        let changes = sim.ledger().operators.changes.clone();
        let done = |csv: &str| changes.iter().find(|it| it.name == csv && it.phase == "Succeeded");
        assert_eq!(migrations.len(), 1);
        assert!(done("kubevirt-hyperconverged-operator.v4.18.1").unwrap().at < migrations[0]);
        assert!(migrations[0] < drains[0]);
        assert_has(&trial.cluster.progress_log().join("\n"), &["has not migrated yet"]);
        // Ceph restarts for at least six minutes after the operator that ODF moves.
        assert!((hops[1] - done("ocs-operator.v4.17.0").unwrap().at).num_minutes() >= 6);
        assert!((drains[0] - done("ocs-operator.v4.18.0").unwrap().at).num_minutes() >= 6);
    });
}

/// upstream: extension-range
#[test]
fn an_extension_is_pinned_moved_and_released() {
    on_paused_time(async {
        let mut trial = Trial::eus(shape(&[Lantern]).with_version("4.18.21"));
        trial.input["channel"] = json!("eus-4.20");
        trial.input["target"] = json!("4.20");
        crate::dry_runs::checked_plan(&trial.cluster, &trial.input).await;
        trial.start(&["ack-hop-1", "ack-hop-2"]).await;
        trial.assert_at_gate("operators-hop-1", &["extension lantern-operator", "1.0.0 to 1.1.1"]);
        trial.assert_versions(&[("lantern-operator", "1.0.0")]);
        for gate in ["operators-hop-1", "operators-hop-2", "release-pool-worker"] {
            trial.approve(gate).await;
        }
        trial.assert_updated(&[("lantern-operator", "1.2.1")]).await;
        let extension = &trial.cluster.sim.store().list(&CLUSTEREXTENSIONS)[0];
        assert!(!extension["metadata"]["annotations"].to_string().contains("windlass"));
    });
}

#[test]
fn without_the_option_nothing_of_olm_is_written() {
    on_paused_time(async {
        let mut trial = Trial::one_hop(shape(&[Anchor, Beacon]));
        trial.input["terms"]["operators"] = json!({});
        let gates = trial.start_as_planned().await;
        assert!(gates.iter().all(|gate| !gate.starts_with("operators-")));
        trial.assert_updated(&[("anchor-operator", "1.0.0")]).await;
        let writes = trial.cluster.effects().join("\n");
        assert!(!writes.contains("operators.coreos.com"), "{writes}");
    });
}
