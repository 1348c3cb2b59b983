//! Cloud resources that block the clean-up.

use std::time::Duration;

use serde_json::json;
use windlass_sim::openstack::{CloudKind, CloudObject, CloudOwner};
use windlass_tests::migration::{assert_cleaned_up, from_kuryr};
use windlass_tests::{RunOutcome, TestCluster, on_paused_time};

use super::{approve, at_the_gate, cloud, ours};

/// A clean-up blocker that appears while the run waits at its gate.
struct Obstacle {
    cluster: fn(&TestCluster),
    /// The text of the extra gate that the run opens, if any.
    asks: Option<&'static str>,
    fix: fn(&TestCluster),
}

fn check_obstacle(obstacle: &Obstacle) {
    on_paused_time(async {
        let cluster = at_the_gate(from_kuryr().shape).await;
        (obstacle.cluster)(&cluster);
        approve(&cluster, vec!["clean-up-kuryr".to_owned()]).await;
        if let Some(words) = obstacle.asks {
            let gates = match cluster.ending() {
                RunOutcome::AtGates(gates) => gates,
                RunOutcome::Completed
                | RunOutcome::Failed(_)
                | RunOutcome::Parked(_)
                | RunOutcome::Held(_)
                | RunOutcome::Stuck(_) => Vec::new(),
            };
            let text: Vec<String> = gates.iter().map(|gate| cluster.gate_text(gate)).collect();
            assert!(
                text.iter().any(|text| text.contains(words)),
                "{text:?} does not say {words:?}"
            );
            (obstacle.fix)(&cluster);
            approve(&cluster, gates).await;
        }
        cluster.assert_completed();
        assert_cleaned_up(&cluster.sim, cluster.cloud.as_ref().expect("it was looked at"));
    });
}

/// F47.
#[test]
fn a_load_balancer_that_is_being_changed_is_waited_for() {
    let hold = |cluster: &TestCluster| {
        cloud(cluster).hold_load_balancer(
            &ours(cluster, CloudKind::LoadBalancer).id,
            Duration::from_mins(20),
        );
    };
    check_obstacle(&Obstacle { cluster: hold, asks: None, fix: |_| {} });
}

/// F47. Catches: the state is not checked after the deletion.
#[test]
fn failed_load_balancer_deletion_opens_a_gate() {
    let fail = |cluster: &TestCluster| {
        cloud(cluster).fail_deletion(&ours(cluster, CloudKind::LoadBalancer).id);
    };
    check_obstacle(&Obstacle {
        cluster: fail,
        asks: Some("went into ERROR instead of being deleted"),
        fix: |_| {},
    });
}

/// Octavia then returns it without tags. Catches: the tag is checked before the state.
#[test]
fn load_balancer_that_vanishes_mid_read_counts_as_deleted() {
    let cluster = |cluster: &TestCluster| {
        cloud(cluster).go_while_read(&ours(cluster, CloudKind::LoadBalancer).id);
    };
    check_obstacle(&Obstacle { cluster, asks: None, fix: |_| {} });
}

/// A user attached a machine to a Kuryr network. Catches: port tags are not checked.
#[test]
fn foreign_port_in_a_kuryr_network_opens_a_gate() {
    let cluster = |cluster: &TestCluster| {
        let is_pods = |object: &&CloudObject| {
            object.kind == CloudKind::Port
                && object.owner == Some(CloudOwner::Kuryr)
                && object.object["device_owner"] == "trunk:subport"
        };
        let port = cloud(cluster).objects().iter().find(is_pods).expect("a pod has a port").clone();
        cloud(cluster).change(CloudKind::Port, &port.id, |port| {
            port["tags"] = json!(["other-team"]);
        });
    };
    let fix = |cluster: &TestCluster| {
        let tags = ours(cluster, CloudKind::Network).object["tags"].clone();
        for port in cloud(cluster)
            .objects()
            .into_iter()
            .filter(|object| object.object["tags"] == json!(["other-team"]))
        {
            cloud(cluster).change(CloudKind::Port, &port.id, |port| {
                port["tags"] = tags.clone();
            });
        }
    };
    check_obstacle(&Obstacle { cluster, asks: Some("do not have the tag"), fix });
}

/// A user took over a security group after it was captured. Catches: the tag is checked only at
/// capture time.
#[test]
fn resource_untagged_since_capture_is_not_deleted() {
    let cluster = |cluster: &TestCluster| {
        let group = ours(cluster, CloudKind::SecurityGroup);
        cloud(cluster).change(CloudKind::SecurityGroup, &group.id, |group| {
            group["tags"] = json!(["other-team"]);
        });
    };
    let fix = |cluster: &TestCluster| {
        let tags = ours(cluster, CloudKind::SubnetPool).object["tags"].clone();
        for group in cloud(cluster)
            .objects()
            .into_iter()
            .filter(|object| object.object["tags"] == json!(["other-team"]))
        {
            cloud(cluster).change(CloudKind::SecurityGroup, &group.id, |group| {
                group["tags"] = tags.clone();
            });
        }
    };
    check_obstacle(&Obstacle { cluster, asks: Some("does not have the tag"), fix });
}
