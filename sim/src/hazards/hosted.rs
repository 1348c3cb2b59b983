//! Hazards of hosted clusters' updates, node pools and operators: F71 to F80, F83, F94 to F99,
//! F103, F108, F111, F136 and F137.

use serde_json::{Value, json};
use windlass_sim_common::world::graph::{Release, name_of, next_extended, ordinal, parse};
use windlass_sim_common::world::shape::ClusterShape;
use windlass_sim_common::world::shape::hosted::{
    HostedEvent, HostedMoment, HostedPlatform, NodePoolShape, UpgradeType, managed, target,
};

use super::{Hazard, no_faults, overlay};

const fn hazard(number: u8, title: &'static str, apply: fn(&mut ClusterShape)) -> Hazard {
    Hazard { number, title, apply, scenario: no_faults }
}

pub(super) const ALL: &[Hazard] = &[
    hazard(
        71,
        "shop is not upgradeable for three hours; then a refused update begins by itself",
        |shape| {
            upgradeable(shape, 0.0, "False");
            upgradeable(shape, 180.0, "True");
        },
    ),
    hazard(
        72,
        "shop's update is slow, while old green conditions carry the new generation",
        |shape| managed(shape).pace *= 5.0,
    ),
    hazard(
        73,
        "shop's channel lists releases two minors ahead, and the operator takes any",
        |shape| {
            let goal = name_of(next_extended(ordinal(&parse(&shape.version))));
            target(shape, "shop").channel = Some(format!("eus-{goal}"));
        },
    ),
    hazard(
        74,
        "shop is not upgradeable and has a force annotation for an older release",
        |shape| {
            upgradeable(shape, 0.0, "False");
            let image = Release::unlisted(&shape.version).image();
            let annotations = json!({ "hypershift.openshift.io/force-upgrade-to": image });
            let object =
                hosted_cluster(shape, json!({ "metadata": { "annotations": annotations } }));
            overlay(shape, object);
        },
    ),
    hazard(75, "a pool of shop is a patch release ahead of its control plane", |shape| {
        let mut ahead = parse(&shape.version);
        ahead.patch += 2;
        first_pool(shape).version = Some(ahead.to_string());
    }),
    hazard(76, "shop replaces its machines with a surge, and no agent is free", |shape| {
        managed(shape).spare_agents = 0;
        let cluster = target(shape, "shop");
        cluster.platform = HostedPlatform::Agent;
        for pool in &mut cluster.pools {
            pool.upgrade = UpgradeType::Replace;
        }
    }),
    hazard(77, "a disruption budget in shop allows no eviction", |shape| {
        let budget = json!({
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": { "name": "checkout", "namespace": "store" },
            "spec": { "maxUnavailable": 0, "selector": { "matchLabels": { "app": "checkout" } } },
        });
        inside(shape, 0.0, budget);
    }),
    hazard(78, "nodes of shop reboot for longer than their health check waits", |shape| {
        let pool = first_pool(shape);
        pool.upgrade = UpgradeType::InPlace;
        pool.reboot_minutes = Some(25.0);
    }),
    hazard(79, "shop gets a proxy during its update, which rolls every pool", |shape| {
        let proxy = json!({ "httpsProxy": "http://proxy.example.com:3128" });
        let object =
            hosted_cluster(shape, json!({ "spec": { "configuration": { "proxy": proxy } } }));
        let after_minutes = 10.0 * managed(shape).pace;
        let event = HostedEvent {
            from: HostedMoment::ControlPlaneUpdate,
            after_minutes,
            inside: false,
            object,
        };
        target(shape, "shop").events.push(event);
    }),
    hazard(80, "shop has no nodes, so that its update never completes", |shape| {
        for pool in &mut target(shape, "shop").pools {
            pool.nodes = 0;
        }
    }),
    hazard(83, "shop has pausedUntil \"null\", which an older CRD accepts as no pause", |shape| {
        managed(shape).validates_pause = false;
        let object = hosted_cluster(shape, json!({ "spec": { "pausedUntil": "null" } }));
        overlay(shape, object);
    }),
    hazard(
        94,
        "shop has single replicas, whose budgets block the drain of management nodes",
        |shape| {
            target(shape, "shop").single_replica = true;
        },
    ),
    hazard(95, "two members of shop's etcd are on one management node", |shape| {
        target(shape, "shop").crowded_etcd = true;
    }),
    hazard(96, "the hypershift operator does not run", |shape| {
        managed(shape);
        let stopped = json!({
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": { "name": "operator", "namespace": "hypershift" },
            "spec": { "replicas": 0 },
        });
        overlay(shape, stopped);
    }),
    hazard(97, "the registry lacks every release that shop could be updated to", |shape| {
        managed(shape).stale_mirror = true;
    }),
    hazard(98, "a node of shop degrades in its in-place update", |shape| {
        let pool = first_pool(shape);
        pool.upgrade = UpgradeType::InPlace;
        pool.degrades = true;
    }),
    hazard(99, "shop's API server still serves the certificate that was renewed", |shape| {
        target(shape, "shop").stale_certificate = true;
    }),
    hazard(
        103,
        "shop is behind a proxy, so that each release of its control plane rolls every pool",
        |shape| target(shape, "shop").proxy = true,
    ),
    hazard(108, "the console of shop is degraded, and no restart cures it", |shape| {
        let degraded = json!({
            "type": "Degraded",
            "status": "True",
            "reason": "RouteHealth_FailedGet",
            "message": "The console's route does not answer.",
            "lastTransitionTime": "2025-01-01T00:00:00Z",
        });
        inside(shape, 0.0, cluster_operator("console", &degraded));
    }),
    hazard(
        111,
        "the old machines of web wait without end for their volumes to be detached",
        |shape| {
            if let Some(pool) = target(shape, "web").pools.first_mut() {
                pool.upgrade = UpgradeType::Replace;
                pool.stuck_volumes = true;
            }
        },
    ),
    hazard(136, "an in-place update of shop takes one node more than its pool allows", |shape| {
        let pool = first_pool(shape);
        pool.upgrade = UpgradeType::InPlace;
        pool.overshoots = true;
    }),
    hazard(
        137,
        "web is behind a proxy, and its paused pools lose their user data at once",
        |shape| {
            managed(shape).user_data_minutes = 0.0;
            let cluster = target(shape, "web");
            cluster.proxy = true;
            if let Some(pool) = cluster.pools.first_mut() {
                pool.upgrade = UpgradeType::OnDelete;
            }
        },
    ),
];

fn first_pool(shape: &mut ClusterShape) -> &mut NodePoolShape {
    let pools = &mut target(shape, "shop").pools;
    if pools.is_empty() {
        pools.push(NodePoolShape::default());
    }
    &mut pools[0]
}

/// An overlay of these fields on the HostedCluster.
fn hosted_cluster(shape: &mut ClusterShape, mut fields: Value) -> Value {
    let cluster = target(shape, "shop");
    fields["apiVersion"] = json!("hypershift.openshift.io/v1beta1");
    fields["kind"] = json!("HostedCluster");
    fields["metadata"]["namespace"] = json!(cluster.namespace);
    fields["metadata"]["name"] = json!(cluster.name);
    fields
}

/// Changes an object in the hosted cluster.
pub(super) fn inside(shape: &mut ClusterShape, after_minutes: f64, object: Value) {
    let event = HostedEvent { from: HostedMoment::Start, after_minutes, inside: true, object };
    target(shape, "shop").events.push(event);
}

/// Sets the `Upgradeable` condition of one hosted cluster operator.
fn upgradeable(shape: &mut ClusterShape, after_minutes: f64, status: &str) {
    let mut condition = json!({
        "type": "Upgradeable",
        "status": status,
        "lastTransitionTime": "2025-01-01T00:00:00Z",
    });
    if status == "False" {
        condition["reason"] = json!("DeprecatedConfiguration");
        condition["message"] = json!("The monitoring configuration has a deprecated field.");
    }
    inside(shape, after_minutes, cluster_operator("monitoring", &condition));
}

fn cluster_operator(name: &str, condition: &Value) -> Value {
    json!({
        "apiVersion": "config.openshift.io/v1",
        "kind": "ClusterOperator",
        "metadata": { "name": name },
        "status": { "conditions": [condition] },
    })
}
