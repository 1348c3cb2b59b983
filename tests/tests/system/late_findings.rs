//! What arises while a run waits is named before the window opens, and holds the step until it has
//! healed. It neither parks nor fails the run.
//!
//! Each workflow has one row here, which ends as soon as its step starts. The tables beside each
//! subject raise every blocking check, and their twins the harmless events.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use chrono::{DateTime, Timelike as _, Utc};
use serde_json::{Value, json};
use windlass_activities::openshift::recheck::{Obstacle, Recheck, RecheckSubject};
use windlass_engine::Event;
use windlass_history::run::recheck::RecheckLog;
use windlass_sim::hosted::shape::managed;
use windlass_sim::ovn_central::KubeOvnShape;
use windlass_sim::shape::OlmOperator;
use windlass_sim::store::resources::{DEPLOYMENTS, MACHINECONFIGPOOLS};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::migration::{from_kuryr, live, to_ovn, to_sdn};
use windlass_tests::{Proof, TestCluster, failing, on_paused_time};
use windlass_workflows::{CATALOGUE, has_rechecks};

use crate::shapes::{quick, short_timing};

const MINUTE: Duration = Duration::from_secs(60);

/// The cause arises at noon, and the window opens at this hour.
const OPENS: u32 = 20;

/// The cause lasts for the first hour of the window.
const LASTS_MINUTES: u32 = 9 * 60;

struct Row {
    workflow: &'static str,
    shape: ClusterShape,
    input: Value,
    approvals: &'static [&'static str],
    /// The run first goes as far as this gate, which is approved once the cause is there.
    gate: Option<&'static str>,
    /// Raises the cause, or ends it.
    cause: fn(&TestCluster, bool),
    /// The step that the finding holds, and the ID of its check.
    finding: (&'static str, &'static str),
    /// The activity that must wait.
    held: &'static str,
}

fn windows() -> Value {
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    json!({"zone": "UTC", "slots": [{"days": days, "from": "20:00", "until": "06:00"}]})
}

pub(crate) fn disturb(cluster: &TestCluster, fault: Value) {
    let fault = serde_json::from_value(fault).expect("it is a fault");
    cluster.sim.disturb(fault);
}

pub(crate) fn degrade(cluster: &TestCluster, operator: &str, minutes: u32) {
    let fault = json!({
        "kind": "operator-degraded", "operator": operator, "minutes": minutes,
        "reason": "Failed", "message": "it has failed",
    });
    disturb(cluster, fault);
}

fn degraded_insights(cluster: &TestCluster, is_raised: bool) {
    if is_raised {
        degrade(cluster, "insights", LASTS_MINUTES);
    }
}

fn paused_pool(cluster: &TestCluster, is_raised: bool) {
    let edit = |pool: &mut Value| pool["spec"]["paused"] = json!(is_raised);
    let store = cluster.sim.store();
    let modified = store.modify(&MACHINECONFIGPOOLS, None, "worker", edit);
    modified.expect("the pool exists");
}

fn hanging_member(cluster: &TestCluster, is_raised: bool) {
    let kube_ovn = cluster.sim.kube_ovn().expect("it runs Kube-OVN");
    kube_ovn.hang("control-plane-1", is_raised);
}

/// Takes the first address from a client, or gives it that of every member again.
fn client_without_member(cluster: &TestCluster, is_raised: bool) {
    let store = cluster.sim.store();
    let edit = |workload: &str, variable: &str, change: &mut dyn FnMut(&mut Value)| {
        let edited = store.modify(&DEPLOYMENTS, Some("kube-system"), workload, |it| {
            let all = it["spec"]["template"]["spec"]["containers"][0]["env"].as_array_mut();
            let mut all = all.expect("it has variables").iter_mut();
            change(&mut all.find(|it| it["name"] == variable).expect("it is set")["value"]);
        });
        edited.expect("the workload exists");
    };
    let mut members = String::new();
    edit("ovn-central", "NODE_IPS", &mut |value| {
        value.as_str().expect("a list").clone_into(&mut members);
    });
    let (_, others) = members.split_once(',').expect("several members");
    edit("kube-ovn-controller", "OVN_DB_IPS", &mut |value| {
        *value = json!(if is_raised { others } else { &members });
    });
}

fn update(workflow: &'static str, mut input: Value) -> Row {
    let spread = |minutes: u64| json!({"p50_seconds": minutes * 30, "p90_seconds": minutes * 60});
    input["channel"] = json!("eus-4.18");
    input["pause_days"] = json!(30);
    input["terms"] = json!({
        "windows": windows(),
        "estimates": {"hop": spread(60), "node": spread(12), "source": []},
    });
    Row {
        workflow,
        shape: quick(),
        input,
        approvals: &["ack-hop-1"],
        gate: None,
        cause: degraded_insights,
        finding: ("hop-1", "operators"),
        held: "request-update",
    }
}

fn operator_slot() -> Row {
    let mut row = update("cluster-update", json!({"wanted": {"version": "4.17.11"}}));
    row.input["terms"]["operators"] = json!({"update": true});
    Row {
        shape: ClusterShape {
            timing: short_timing(),
            ..crate::operators::shape(&[OlmOperator::Anchor])
        },
        approvals: &["operators-before", "ack-hop-1"],
        gate: Some("operators-hop-1"),
        finding: ("operators-hop-1", "operators"),
        held: "approve-install-plan",
        ..row
    }
}

fn migration(proof: Proof) -> Row {
    let mut proof = proof.quick();
    proof.input["windows"] = windows();
    Row {
        workflow: proof.workflow,
        shape: proof.shape,
        input: proof.input,
        approvals: &["etcd-backup", "prepare-nodes", "switch-network", "start-live-migration"],
        gate: None,
        cause: degraded_insights,
        finding: ("prepare", "operators"),
        held: "prepare-network-migration",
    }
}

fn central(workflow: &'static str, mut input: Value, held: &'static str) -> Row {
    let shape = ClusterShape { kube_ovn: Some(KubeOvnShape::default()), ..ClusterShape::default() };
    input["terms"] = json!({"windows": windows()});
    Row {
        workflow,
        shape: shape.with_nodes("3+2").expect("a shape"),
        input,
        approvals: &["kick-control-plane-2"],
        gate: None,
        cause: hanging_member,
        finding: ("ovn-central-members", "ovn-central"),
        held,
    }
}

fn add_member() -> Row {
    let input = json!({"node": "worker-0"});
    central("ovn-central-add", input, "set-central-members")
}

/// Every hosted workflow but the backup needs the HyperShift operator.
fn hosted_rows() -> [Row; 9] {
    let row = |workflow: &'static str, mut input: Value, approvals, step, held| {
        input["terms"] = json!({"cluster": "clusters/shop", "windows": windows()});
        let mut shape = crate::hosted::recheck::shape();
        managed(&mut shape).second_management = workflow == "hosted-move";
        Row {
            workflow,
            shape,
            input,
            approvals,
            gate: None,
            cause: crate::hosted::recheck::stop_operator,
            finding: (step, "operator"),
            held,
        }
    };
    let mirror = json!({"source": "quay.io/a", "mirrors": ["mirror.example.com/a"]});
    let config = json!({"changes": {"spec": {"imageContentSources": [mirror]}}});
    let replace =
        json!({"pool": "shop-b", "name": "new", "changes": {"replicas": 2}, "wave_size": 1});
    let none: &'static [&'static str] = &[];
    [
        Row {
            cause: crate::hosted::recheck::stop_node_agent,
            finding: ("backup", "backup-tool"),
            ..row(
                "hosted-backup",
                json!({"keep_seconds": 3600}),
                none,
                "backup",
                "create-velero-backup",
            )
        },
        row("hosted-update", json!({"to": "4.16.25"}), none, "hop-1", "request-hosted-release"),
        row("hosted-config", config, none, "config", "change-hosted-config"),
        row(
            "hosted-pool-replace",
            replace,
            &["drain-wave-1"],
            "drain-wave-1",
            "cordon-hosted-node",
        ),
        row("hosted-restart", json!({}), none, "restart", "restart-hosted-control-plane"),
        row(
            "hosted-move",
            json!({"to_context": "target"}),
            &["outage"],
            "move",
            "set-hosted-pause",
        ),
        row(
            "hosted-restore",
            json!({"from": "nightly"}),
            &["destroy-shop"],
            "restore",
            "set-hosted-pause",
        ),
        row(
            "hosted-etcd-restore",
            json!({}),
            &["restore-etcd"],
            "etcd-restore",
            "set-hosted-pause",
        ),
        row(
            "hosted-etcd-replace",
            json!({"member": "etcd-2"}),
            &["delete-member-etcd-2"],
            "etcd-replace",
            "set-hosted-pause",
        ),
    ]
}

fn rows() -> Vec<Row> {
    let mut mirror = crate::mirror::release::input("/other");
    mirror["releases"]["path"]["to"] = json!({"minor": "4.16"});
    mirror["terms"] = json!({"windows": windows()});
    let leaving = json!({"node": "control-plane-2"});
    let exchange = json!({"node": "control-plane-2", "with": "worker-0"});
    vec![
        update("eus-update", json!({"target": "4.18"})),
        operator_slot(),
        migration(to_ovn()),
        Row {
            cause: paused_pool,
            finding: ("prepare", "network"),
            held: "start-live-migration",
            ..migration(live(to_sdn()))
        },
        Row {
            input: json!({"cloud": "openstack", "migration": {"windows": windows()}}),
            gate: Some("clean-up-kuryr"),
            finding: ("remove-old-plugin", "operators"),
            held: "delete-gateway-service",
            ..migration(from_kuryr())
        },
        add_member(),
        central("ovn-central-remove", leaving, "kick-ovn-server"),
        Row {
            cause: client_without_member,
            ..central("ovn-central-replace", exchange, "kick-ovn-server")
        },
        Row {
            workflow: "vsphere-hardware",
            shape: quick().with_vsphere(),
            input: json!({"terms": {"windows": windows()}, "goal": crate::vsphere::goal()}),
            approvals: &["upgrade-control-plane"],
            gate: None,
            cause: degraded_insights,
            finding: ("node-master-0", "operators"),
            held: "cordon-node",
        },
        Row {
            workflow: "release-mirror",
            shape: crate::mirror::release::shape(""),
            input: mirror,
            approvals: &["mirror-rules"],
            gate: None,
            cause: paused_pool,
            finding: ("mirror-rules", "paused-pools"),
            held: "add-mirror-rules",
        },
    ]
}

fn times_scheduled(cluster: &TestCluster, wanted: &str) -> usize {
    let history = cluster.history();
    let scheduled = history.iter().filter(
        |it| matches!(&it.event, Event::ActivityScheduled { activity, .. } if activity == wanted),
    );
    scheduled.count()
}

/// The step and the check of each finding that `status` shows.
pub(crate) fn named(cluster: &TestCluster) -> Vec<(String, String)> {
    let mut log = RecheckLog::default();
    for record in cluster.history() {
        log.apply(&record);
    }
    let obstacles = log.report.into_iter().flat_map(|it| it.found.obstacles);
    obstacles.map(|it| (it.step, it.key.check)).collect()
}

/// Makes one recheck without a run.
pub(crate) async fn recheck<S: RecheckSubject>(
    cluster: &TestCluster,
    subject: &S,
) -> Vec<Obstacle> {
    let input = json!({"subject": subject, "timing": "now"});
    let recheck: Recheck<S> = serde_json::from_value(input).expect("it is a recheck");
    let report = cluster.run_alone(recheck, |_| ()).await;
    let report = report.expect("it reads the cluster");
    report.expect("only a plan has none").found.obstacles
}

async fn sleep_until(cluster: &TestCluster, is_due: impl Fn(DateTime<Utc>) -> bool) {
    let clock = cluster.sim.clock();
    while !is_due(clock.now()) {
        clock.sleep(MINUTE).await;
    }
}

fn cluster_for(row: &Row) -> (TestCluster, Vec<String>) {
    let cluster = TestCluster::new(row.workflow, row.shape.clone(), Scenario::calm());
    let approvals = row.approvals.iter().map(ToString::to_string);
    (cluster, approvals.collect())
}

async fn play(row: &Row) {
    let (cluster, approvals) = cluster_for(row);
    let cluster = &cluster;
    let clock = cluster.sim.clock();
    let noon = || sleep_until(cluster, |now| now.hour() == 12);
    if let Some(gate) = row.gate {
        cluster.run(&row.input, &approvals).await;
        cluster.assert_at_gate(gate);
        noon().await;
    }
    let has_healed = Cell::new(false);
    let run = async {
        match row.gate {
            Some(gate) => cluster.approve(gate).await.expect("the gate is open"),
            None => cluster.run(&row.input, &approvals).await,
        }
        // A short step may end, and the run reach its next gate, between two looks at the history.
        if has_healed.get() {
            std::future::pending::<()>().await;
        }
    };
    let day_and_night = async {
        noon().await;
        let before = times_scheduled(cluster, row.held);
        (row.cause)(cluster, true);
        sleep_until(cluster, |now| now.hour() == OPENS - 1 && now.minute() >= 55).await;
        let (step, check) = row.finding;
        let found = named(cluster);
        let is_named = found.contains(&(step.to_owned(), check.to_owned()));
        assert!(is_named, "{}: {found:?}", row.workflow);

        clock.sleep(60 * MINUTE).await;
        assert_eq!(times_scheduled(cluster, row.held), before, "{}", row.workflow);
        (row.cause)(cluster, false);
        has_healed.set(true);
        while times_scheduled(cluster, row.held) == before {
            assert_ne!(clock.now().hour(), 5, "{}: {:?}", row.workflow, named(cluster));
            clock.sleep(5 * MINUTE).await;
        }
    };
    tokio::select! {
        () = day_and_night => {}
        () = run => panic!("{}: {:?}: {}", row.workflow, cluster.ending(), cluster.last_failure()),
    }
}

/// Goes on after a row has failed, so that one run of the test shows them all.
fn play_all(rows: &[Row]) {
    let fails = |row: &&Row| {
        let case = AssertUnwindSafe(|| on_paused_time(Box::pin(play(row))));
        catch_unwind(case).is_err()
    };
    let failed: Vec<&str> = rows.iter().filter(fails).map(|it| it.workflow).collect();
    assert_eq!(failed, [""; 0]);
}

#[test]
fn a_late_finding_is_named_by_day_and_holds_its_step_until_it_heals() {
    play_all(&rows());
}

#[test]
fn a_late_finding_on_a_hosted_cluster_is_named_by_day_and_holds_its_step() {
    play_all(&hosted_rows());
}

#[test]
fn each_workflow_with_a_recheck_has_a_row() {
    let rows: Vec<Row> = rows().into_iter().chain(hosted_rows()).collect();
    for name in CATALOGUE.iter().map(|it| it.name) {
        let has_row = rows.iter().any(|row| row.workflow == name);
        assert_eq!(has_row, has_rechecks(name), "{name}");
    }
}

/// Catches: the old plugin's objects are deleted on the word of a wait that ended days ago, or the
/// run's last wait ignores what a person has accepted.
#[tokio::test(start_paused = true)]
async fn the_old_plugin_stays_until_a_failing_operator_is_accepted() {
    let proof = to_ovn().quick();
    let cluster = &proof.cluster();
    let stops_at_egress = failing("await-egress");
    cluster.run_with(&proof.input, &proof.approvals, stops_at_egress).await;
    degrade(cluster, "ingress", 24 * 60);
    let person = async {
        let is_asked = || cluster.gate_text("despite-1").contains("operator ingress");
        crate::allowed::until(&cluster.sim, is_asked).await;
        assert_eq!(times_scheduled(cluster, "end-network-migration"), 0);
        let approval = windlass_engine::control::Action::Approve {
            gate: "despite-1".to_owned(),
            in_advance: false,
            seen: None,
            plan: None,
        };
        let sent = cluster.send_with_reason(approval, "it is known").await;
        sent.unwrap().unwrap();
    };
    cluster.sim.clock().sleep(30 * MINUTE).await;
    let degraded_at = cluster.sim.clock().now();
    let (approved, ()) = tokio::join!(cluster.approve("retry-egress"), person);
    approved.unwrap();
    cluster.assert_completed();
    assert!(cluster.sim.clock().now() < degraded_at + 120 * MINUTE);
}

/// Catches: only the start tests the Raft ports. A member that can't join still turns ready.
#[tokio::test(start_paused = true)]
async fn no_member_joins_through_raft_ports_that_have_closed_since_the_start() {
    let row = add_member();
    let (cluster, approvals) = cluster_for(&row);
    let kube_ovn = cluster.sim.kube_ovn().unwrap();
    tokio::join!(cluster.run(&row.input, &approvals), async {
        sleep_until(&cluster, |now| now.hour() == 12).await;
        kube_ovn.close_raft_ports("worker-0", true);
    });
    cluster.assert_at_gate("retry-look-worker-0");
    assert_eq!(times_scheduled(&cluster, row.held), 0);
    kube_ovn.close_raft_ports("worker-0", false);
    cluster.approve("retry-look-worker-0").await.unwrap();
    cluster.assert_completed();
}
