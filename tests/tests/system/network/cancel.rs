//! Cancelling a network migration at any point. Machine health checks resume only if no node still
//! has to boot without a network; otherwise they stay paused and recorded.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use windlass_activities::card::{ClusterActivity as _, minutes};
use windlass_activities::meaning::Harm;
use windlass_activities::network::reboot::ArmReboot;
use windlass_engine::control::Action;
use windlass_engine::{ActivityError, Before};
use windlass_history::report::aftermath::Stop;
use windlass_sim::shape::NetworkPlugin;
use windlass_sim::store::resources::{MACHINEHEALTHCHECKS, NETWORKS_CONFIG};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{RunOutcome, TestCluster, on_activity, on_paused_time};

use super::adopted::shut_down;
use crate::unfinished::{harms, model, remaining, warns, way_out};

/// The run's phase at cancellation, as it affects health checks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum CancelPoint {
    BeforeTheSwitch,
    /// Not every node got a reboot request.
    Switched,
    /// All got one, and came back before the run ended.
    Told,
}

fn test_cluster() -> TestCluster {
    // A reboot keeps its length, so that a health check can run out of patience.
    let mut shape = ClusterShape {
        network: NetworkPlugin::Sdn,
        workloads_per_node: 0,
        ..ClusterShape::default()
    };
    shape.timing.write_minutes = 0.3;
    TestCluster::new("sdn-to-ovn", shape.with_nodes("3+1").expect("a shape"), Scenario::default())
}

fn approvals() -> [String; 3] {
    ["etcd-backup", "prepare-nodes", "switch-network"].map(str::to_owned)
}

async fn start(cluster: &TestCluster, crash_after: Option<u64>) {
    cluster.start(&json!({}), &approvals(), crash_after, None).await.expect("the worker runs");
}

fn paused(cluster: &TestCluster) -> usize {
    let checks = cluster.sim.store().list(&MACHINEHEALTHCHECKS);
    checks
        .iter()
        .filter(|check| check["metadata"]["annotations"].get("cluster.x-k8s.io/paused").is_some())
        .count()
}

/// Cancels a crashed run, lets it end, and checks the remaining state.
async fn cancel(cluster: &TestCluster, what: &str) -> Option<CancelPoint> {
    // It crashed before its first event, or after its last.
    cluster.state().filter(|state| state.ended.is_none())?;
    cluster.send(Action::Cancel).expect("the journal works").expect("an open run");
    cluster.resume(None).await.expect("the worker runs");
    let error = match cluster.ending() {
        RunOutcome::Failed(error) => error,
        ending @ (RunOutcome::Completed
        | RunOutcome::Parked(_)
        | RunOutcome::AtGates(_)
        | RunOutcome::Held(_)
        | RunOutcome::Stuck(_)) => {
            unreachable!("{what}: {ending:?}")
        }
    };
    let held = cluster.state().expect("it is there").held;
    let on_record = held.keys().filter(|key| key.starts_with("machine-health-check/")).count();
    assert_eq!(paused(cluster), on_record, "{what}: paused, and on record: {held:?}");
    let config = cluster.sim.store().get(&NETWORKS_CONFIG, None, "cluster").expect("it is there");
    let unfinished = harms(&model(cluster));
    if config["spec"]["networkType"] != "OVNKubernetes" {
        assert_eq!(unfinished, [], "{what}");
        return Some(CancelPoint::BeforeTheSwitch);
    }
    if cluster.sim.reboot_counts().values().all(|times| *times == 2) {
        assert_eq!(on_record, 0, "{what}: every node is back: {error}");
        assert_eq!(unfinished, [], "{what}");
        return Some(CancelPoint::Told);
    }
    assert!(on_record > 0, "{what}: nodes are to boot, and health checks go on: {error}");
    assert!(error.contains("To continue: windlass adopt-procedure sdn-to-ovn"), "{what}: {error}");
    assert!(held.contains_key("network-migration"), "{what}: {held:?}");
    assert_eq!(unfinished, [Harm::NetworkOutage], "{what}");
    Some(CancelPoint::Switched)
}

/// Catches: health checks are always resumed; rebooting nodes are not awaited.
#[test]
fn health_checks_stay_paused_while_reboots_are_pending() {
    let mut appends = 0;
    on_paused_time(async {
        let cluster = test_cluster();
        start(&cluster, None).await;
        cluster.assert_completed();
        assert!(
            paused(&cluster) == 0 && !cluster.sim.store().list(&MACHINEHEALTHCHECKS).is_empty()
        );
        appends = cluster.journal.appends();
    });
    let mut places = BTreeSet::new();
    for append in 0..appends {
        on_paused_time(async {
            let what = format!("cancelled at append {append} of {appends}");
            let cluster = test_cluster();
            start(&cluster, Some(append)).await;
            places.extend(cancel(&cluster, &what).await);
            cluster.sim.clock().sleep(Duration::from_hours(3)).await;
            assert!(
                cluster.sim.ledger().machine_deletions.is_empty(),
                "{what}: a node was replaced"
            );
        });
    }
    assert_eq!(
        places.into_iter().collect::<Vec<_>>(),
        [CancelPoint::BeforeTheSwitch, CancelPoint::Switched, CancelPoint::Told]
    );
}

#[test]
fn the_outage_outlasts_a_cancel_until_the_last_node_is_rebooted_by_hand() {
    on_paused_time(async {
        let cluster = test_cluster();
        let refusal = on_activity(ArmReboot::NAME.as_str(), || {
            Before::Fail(ActivityError::permanent("refused", "not now"))
        });
        cluster.run_with(&json!({}), &approvals(), refusal).await;
        assert!(warns(&cluster, Stop::End) && warns(&cluster, Stop::Pause));
        let point = cancel(&cluster, "before the reboots").await;
        assert_eq!(point, Some(CancelPoint::Switched));
        let run = model(&cluster);
        assert_eq!(way_out(&run), "windlass adopt-procedure sdn-to-ovn");
        cluster.sim.clock().sleep(minutes(5)).await;
        for node in cluster.sim.reboot_counts().keys() {
            assert_eq!(remaining(&cluster, &run).await, [Harm::NetworkOutage]);
            shut_down(&cluster, node).await;
            cluster.sim.clock().sleep(minutes(20)).await;
        }
        assert_eq!(remaining(&cluster, &run).await, []);
    });
}
