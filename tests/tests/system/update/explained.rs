//! Waits on a stuck simulated cluster must report the cause within a minute of it becoming visible.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::Value;
use windlass_activities::card::ClusterActivity;
use windlass_activities::openshift::pool::AwaitPool;
use windlass_activities::release::Release;
use windlass_activities::update::control_plane::{
    AwaitControlPlane, ReadUpdateState, RequestUpdate,
};
use windlass_sim::scenario::{PayloadFailure, When, WorldFault};
use windlass_sim::store::resources::{
    CLUSTEROPERATORS, CLUSTERVERSIONS, MACHINECONFIGPOOLS, MACHINES, NODES,
};
use windlass_sim::{ClusterShape, Scenario, Sim};
use windlass_tests::{ConnectedCluster, Fixture};

/// The deadline for reporting a cause.
const SOON: TimeDelta = TimeDelta::seconds(60);
/// How long a scenario's cause may take to appear.
const TIMEOUT: Duration = Duration::from_hours(12);

async fn start(world: Vec<WorldFault>) -> ConnectedCluster {
    let scenario = Scenario { world, ..Scenario::calm() };
    // Health checks deleting the machines of unreachable nodes would be a different scenario.
    let shape = ClusterShape { health_check_minutes: None, ..ClusterShape::default() };
    Fixture::of(shape).scenario(scenario).connected().await
}

/// When `fact` first held, and when a message or failure first contained `says`.
async fn watch<A: ClusterActivity>(
    connected: &ConnectedCluster,
    wait: A,
    fact: &dyn Fn(&Sim) -> bool,
    expected: &str,
) -> (DateTime<Utc>, DateTime<Utc>) {
    let running = async {
        if let Err(error) = connected.run(wait).await {
            connected.context().progress(error.message);
        }
        std::future::pending::<()>().await;
    };
    let looking = async {
        let mut since = None;
        loop {
            since =
                since.or_else(|| fact(&connected.sim).then(|| connected.clock.now().to_datetime()));
            let output = connected
                .reports()
                .iter()
                .find(|(_, text)| text.contains(expected))
                .map(|(at, _)| *at);
            if let (Some(since), Some(output)) = (since, output) {
                return (since, output);
            }
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
    };
    tokio::select! {
        () = running => unreachable!("it is pending"),
        times = tokio::time::timeout(TIMEOUT, looking) => times.unwrap_or_else(|_| {
            let reported = connected.reports();
            let tail: Vec<String> = reported.iter().rev().take(8).map(|(at, text)| format!("{at} {text}")).collect();
            panic!("{expected:?} was never told, or is no fact; last told:\n{}", tail.join("\n"))
        }),
    }
}

fn check_times((visible, reported): (DateTime<Utc>, DateTime<Utc>), expected: &str) {
    let late = reported - visible;
    assert!(late <= SOON, "{expected:?} was visible at {visible} and told at {reported}");
    // A report long before the fact would be a guess.
    assert!(
        late >= TimeDelta::seconds(-10),
        "{expected:?} was told at {reported}, before it was visible at {visible}"
    );
}

fn paused(scenario: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build()
        .unwrap();
    runtime.block_on(scenario);
}

/// A pool that rolls out because a machine config was added, while something else goes wrong.
fn rolling(faults: &[WorldFault], fact: impl Fn(&Sim) -> bool, expected: &str) {
    paused(async {
        let mut world =
            vec![WorldFault::MachineConfigAdded { when: after(2.0), pool: "worker".into() }];
        world.extend_from_slice(faults);
        let connected = start(world).await;
        let was = connected.sim.store().get(&MACHINECONFIGPOOLS, None, "worker").unwrap();
        let was = was["spec"]["configuration"]["name"].as_str().unwrap().into();
        check_times(
            watch(
                &connected,
                AwaitPool {
                    ends_when_held: false,
                    accepted: std::collections::BTreeSet::new(),
                    stall_seconds: None,
                    pool: "worker".into(),
                    was: Some(was),
                },
                &fact,
                expected,
            )
            .await,
            expected,
        );
    });
}

/// A control plane that is updated while something goes wrong.
fn updating(fault: WorldFault, fact: impl Fn(&Sim) -> bool, expected: &str) {
    paused(async {
        let connected = start(vec![fault]).await;
        let document = connected.sim.update_document("eus-4.18");
        let nodes = document["nodes"].as_array().unwrap();
        let node = nodes
            .iter()
            .find(|node| {
                node["version"].as_str().is_some_and(|version| version.starts_with("4.17."))
            })
            .unwrap();
        let version = node["version"].as_str().unwrap().parse().unwrap();
        let release = Release { version, image: node["payload"].as_str().unwrap().to_owned() };
        let seen = ReadUpdateState {}.run(connected.context()).await.unwrap();
        let request = RequestUpdate { release: release.clone(), seen, accepted_risks: Vec::new() };
        request.run(connected.context()).await.unwrap();
        check_times(
            watch(&connected, AwaitControlPlane { release }, &fact, expected).await,
            expected,
        );
    });
}

fn after(minutes: f64) -> When {
    When { after_minutes: minutes, ..When::default() }
}

fn during(minutes: f64) -> When {
    When { update: Some(1), after_minutes: minutes, ..When::default() }
}

fn nodes(sim: &Sim) -> Vec<Value> {
    sim.store().list(&NODES).iter().map(|node| Value::clone(node)).collect()
}

fn annotation<'a>(node: &'a Value, key: &str) -> &'a str {
    node["metadata"]["annotations"][format!("machineconfiguration.openshift.io/{key}")]
        .as_str()
        .unwrap_or_default()
}

fn is_draining(node: &Value) -> bool {
    annotation(node, "desiredDrain").starts_with("drain-")
        && annotation(node, "desiredDrain") != annotation(node, "lastAppliedDrain")
}

/// Whether an object's condition has had this status for `minutes`.
fn lasts(object: &Value, kind: &str, status: &str, minutes: i64, sim: &Sim) -> bool {
    let conditions = object["status"]["conditions"].as_array().unwrap();
    let condition = conditions
        .iter()
        .find(|condition| condition["type"] == kind && condition["status"] == status);
    let since = condition.and_then(|condition| {
        condition["lastTransitionTime"].as_str()?.parse::<DateTime<Utc>>().ok()
    });
    since.is_some_and(|since| sim.clock().now() - since >= TimeDelta::minutes(minutes))
}

#[test]
fn a_drain_that_a_budget_blocks() {
    let fault =
        WorldFault::DrainBlocked { when: after(0.0), node: "worker/0".into(), minutes: None };
    rolling(
        &[fault],
        |sim| {
            nodes(sim)
                .iter()
                .any(|node| node["metadata"]["name"] == "worker-0" && is_draining(node))
        },
        "does not drain: ",
    );
}

#[test]
fn a_node_that_does_not_come_back() {
    let fault = WorldFault::NodeStuck { when: after(0.0), node: "worker/0".into(), minutes: None };
    let lost = |sim: &Sim| {
        nodes(sim).iter().any(|node| {
            lasts(node, "Ready", "Unknown", 20, sim) || lasts(node, "Ready", "False", 20, sim)
        })
    };
    rolling(&[fault], lost, "has not come back");
}

#[test]
fn a_node_that_is_off_before_its_turn() {
    let fault = WorldFault::NodeOff { when: after(3.0), node: "worker/2".into(), minutes: None };
    let silent = |sim: &Sim| {
        let is_silent = |node: &Value| lasts(node, "Ready", "Unknown", 0, sim);
        nodes(sim).iter().any(is_silent)
    };
    rolling(&[fault], silent, "node worker-2 is silent");
}

#[test]
fn an_external_cordon() {
    let fault =
        WorldFault::NodeCordoned { when: after(3.0), node: "worker/2".into(), minutes: None };
    let cordoned = |sim: &Sim| {
        nodes(sim).iter().any(|node| {
            node["metadata"]["name"] == "worker-2" && node["spec"]["unschedulable"] == true
        })
    };
    rolling(&[fault], cordoned, "node worker-2 is cordoned, and not by the update");
}

#[test]
fn a_pod_stuck_terminating() {
    let fault = WorldFault::PodStuck { when: after(0.0), node: "worker/0".into(), minutes: None };
    let stuck = |sim: &Sim| {
        let pods = sim.store().list(&windlass_sim::store::resources::PODS);
        pods.iter().any(|pod| {
            let ends = pod["metadata"]["deletionTimestamp"]
                .as_str()
                .and_then(|at| at.parse::<DateTime<Utc>>().ok());
            ends.is_some_and(|ends| sim.clock().now() - ends >= TimeDelta::minutes(5))
        })
    };
    rolling(&[fault], stuck, "still terminating, 5 min or more past");
}

#[test]
fn a_machine_that_is_deleted() {
    let fault = WorldFault::MachineDeleted { when: after(4.0), node: "worker/0".into() };
    let deleted = |sim: &Sim| {
        sim.store()
            .list(&MACHINES)
            .iter()
            .any(|machine| !machine["metadata"]["deletionTimestamp"].is_null())
    };
    rolling(&[fault], deleted, "is being deleted");
}

#[test]
fn a_pool_that_is_degraded_with_the_nodes_own_reason() {
    let fault = WorldFault::PoolDegraded {
        when: after(3.0),
        pool: "worker".into(),
        reason: "disk is on fire".into(),
        minutes: None,
    };
    let degraded =
        |sim: &Sim| nodes(sim).iter().any(|node| annotation(node, "state") == "Degraded");
    rolling(&[fault], degraded, "disk is on fire");
}

#[test]
fn an_operator_that_stays_degraded() {
    let fault = WorldFault::OperatorDegraded {
        when: after(1.0),
        operator: "monitoring".into(),
        reason: "Failed".into(),
        message: "no room for Prometheus".into(),
        minutes: None,
    };
    let degraded = |sim: &Sim| {
        let operator = sim.store().get(&CLUSTEROPERATORS, None, "monitoring").unwrap();
        lasts(&operator, "Degraded", "True", 5, sim)
    };
    rolling(&[fault], degraded, "slow: operator monitoring is degraded: ");
}

#[test]
fn an_update_that_is_refused() {
    let fault = WorldFault::UpdateRefused {
        when: after(0.0),
        reason: PayloadFailure::RetrievePayload,
        version: None,
        minutes: None,
    };
    let refused = |sim: &Sim| {
        let version = sim.store().get(&CLUSTERVERSIONS, None, "version").unwrap();
        lasts(&version, "ReleaseAccepted", "False", 0, sim)
    };
    updating(fault, refused, "the update is not accepted yet, the cluster is retrying: ");
}

#[test]
fn a_stalled_update() {
    let fault = WorldFault::OperatorSlow {
        when: during(0.0),
        operator: "kube-apiserver".into(),
        minutes: 400.0,
    };
    let mut last = (String::new(), DateTime::<Utc>::MIN_UTC);
    let last = std::cell::RefCell::new(&mut last);
    let still = |sim: &Sim| {
        let version = sim.store().get(&CLUSTERVERSIONS, None, "version").unwrap();
        let conditions = version["status"]["conditions"].as_array().unwrap();
        let reported = conditions
            .iter()
            .find(|condition| condition["type"] == "Progressing" && condition["status"] == "True");
        let operators = sim.store().list(&CLUSTEROPERATORS);
        let versions: Vec<String> =
            operators.iter().map(|operator| operator["status"]["versions"].to_string()).collect();
        let reported = format!(
            "{} {versions:?}",
            reported.map_or_default(|reported| reported["message"].to_string())
        );
        let mut last = last.borrow_mut();
        if last.0 != reported {
            **last = (reported, sim.clock().now());
        }
        sim.clock().now() - last.1 >= TimeDelta::minutes(40)
    };
    updating(fault, still, "the update has made no progress for 40 min");
}

#[test]
fn a_master_that_is_rebooted_twice() {
    let fault = WorldFault::NodeRebootsTwice { when: during(0.0), node: "master/0".into() };
    let twice = |sim: &Sim| sim.reboot_counts().get("master-0").copied().unwrap_or_default() > 1;
    updating(fault, twice, "was rebooted 2 times");
}

#[test]
fn an_external_uncordon_of_a_draining_node() {
    // A stuck pod keeps the drain open long enough to be interfered with.
    let stuck = WorldFault::PodStuck { when: after(0.0), node: "worker/0".into(), minutes: None };
    // After an hour the operator looks only every five minutes, so the test can't miss the uncordon.
    let uncordoned = WorldFault::NodeUncordoned { when: after(55.0), node: "worker/0".into() };
    let free = |sim: &Sim| {
        nodes(sim).iter().any(|node| {
            is_draining(node) && node["spec"]["unschedulable"] != true && after_minutes(sim, 6)
        })
    };
    rolling(&[stuck, uncordoned], free, "was uncordoned during its drain");
}

#[test]
fn a_machine_config_that_is_added_during_the_update() {
    let fault = WorldFault::MachineConfigAdded { when: during(35.0), pool: "master".into() };
    let seen = std::cell::RefCell::new(Vec::<String>::new());
    let moved = |sim: &Sim| {
        let pool = sim.store().get(&MACHINECONFIGPOOLS, None, "master").unwrap();
        let target = pool["spec"]["configuration"]["name"].as_str().unwrap().to_owned();
        let mut seen = seen.borrow_mut();
        if seen.last() != Some(&target) {
            seen.push(target);
        }
        seen.len() > 2
    };
    updating(fault, moved, "pool master has changed its target again");
}

fn after_minutes(sim: &Sim, minutes: i64) -> bool {
    sim.clock().now() - sim.clock().epoch() >= TimeDelta::minutes(minutes)
}
