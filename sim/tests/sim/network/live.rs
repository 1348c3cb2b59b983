//! The limited live migration.

use serde_json::json;
use windlass_sim::Sim;
use windlass_sim::check::ClusterBaseline;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::shape::NetworkPlugin::{Ovn, Sdn};
use windlass_sim::snapshot::{KINDS, SnapshotFile};
use windlass_sim::store::resources::{self, CLUSTEROPERATORS, EGRESSIPS, HOSTSUBNETS};

use crate::network::{
    CONFIG, OVN, SDN, assert_degraded, delete_namespace, network, set_migration, small,
};
use crate::support::{
    advance_minutes, condition, condition_status, get, patch, pause, start, until,
};

const ANNOTATION: &str = "network.openshift.io/network-type-migration";

async fn request(sim: &Sim, target: &str) {
    patch(
        sim,
        CONFIG,
        json!({
            "metadata": { "annotations": { ANNOTATION: "" } },
            "spec": { "networkType": target },
        }),
    )
    .await;
    advance_minutes(sim, 4).await;
}

fn reason(sim: &Sim, step: &str) -> String {
    condition(&network(sim), &format!("NetworkTypeMigration{step}")).1
}

async fn complete(sim: &Sim) {
    until(sim, 12 * 60, "the live migration", |sim| {
        reason(sim, "InProgress") == "NetworkTypeMigrationCompleted"
    })
    .await;
    assert_degraded(sim, "", "");
}

#[tokio::test(start_paused = true)]
async fn each_direction_takes_two_rollouts_and_pods_stay_connected() {
    for version in ["4.15.31", "4.16.21"] {
        let sim = start(small(Sdn, version), vec![]);
        let ingress = || get(&sim, &CLUSTEROPERATORS, None, "ingress");
        let before = ingress();
        for (target, at_switch, at_end, egress, mtu) in
            [(OVN, 1, 2, [2, 0], 8901), (SDN, 2, 4, [0, 5], 8951)]
        {
            let rebooted = |times| sim.reboot_counts().values().all(|count| *count == times);
            request(&sim, target).await;
            until(&sim, 60, "the routable MTU", |sim| {
                network(sim)["status"]["migration"]["mtu"]["network"]["to"] == 8901
            })
            .await;
            until(&sim, 6 * 60, "the switch", |sim| {
                network(sim)["status"]["networkType"] == target
            })
            .await;
            assert!(rebooted(at_switch), "{target}: {:?}", sim.reboot_counts());
            complete(&sim).await;
            assert!(rebooted(at_end), "{target}: {:?}", sim.reboot_counts());
            assert_eq!([&EGRESSIPS, &HOSTSUBNETS].map(|kind| sim.store().list(kind).len()), egress);
            assert_eq!(network(&sim)["status"]["clusterNetworkMTU"], mtu);
            assert_eq!(
                condition_status(&network(&sim), "NetworkTypeMigrationOriginalCNIPurged"),
                "Unknown"
            );
        }
        assert_eq!(ingress(), before);
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_from_a_snapshot_migrates_and_keeps_the_invariants() {
    for (from, to) in [(Sdn, Ovn), (Ovn, Sdn)] {
        let original = start(small(from, "4.16.21"), vec![]);
        let mut snapshot = SnapshotFile::new("test", original.clock().now());
        for kept in KINDS {
            let (group, version) =
                kept.api_version.split_once('/').unwrap_or(("", kept.api_version));
            let served = resources::find(group, version, kept.plural).expect("a served kind");
            snapshot.objects.extend(
                original.store().list(served).iter().filter_map(|object| kept.trim(object)),
            );
        }
        let sim = start(snapshot.shape(1), vec![]);
        let baseline = ClusterBaseline::of(&sim);
        request(&sim, to.name()).await;
        complete(&sim).await;
        patch(&sim, CONFIG, json!({ "metadata": { "annotations": { ANNOTATION: null } } })).await;
        delete_namespace(&sim, from).await;
        assert_eq!(baseline.check_migration(&sim, to), []);
    }
}

#[tokio::test(start_paused = true)]
async fn a_paused_pool_holds_it_silently_and_a_degraded_one_degrades_the_operator() {
    let blocked = WorldFault::DrainBlocked {
        when: When::default(),
        node: "worker/0".into(),
        minutes: Some(400.0),
    };
    let sim = start(small(Sdn, "4.16.21"), vec![blocked]);
    pause(&sim, "worker", true).await;
    request(&sim, OVN).await;
    advance_minutes(&sim, 180).await;
    assert_eq!(reason(&sim, "MTUReady"), "MachineConfigNotApplied");
    assert_degraded(&sim, "", "");
    pause(&sim, "worker", false).await;
    advance_minutes(&sim, 150).await;
    assert_eq!(reason(&sim, "MTUReady"), "MachineConfigPoolDegraded");
    assert_degraded(&sim, "NetworkTypeMigrationFailed", "MCP is degraded");
    complete(&sim).await;
}

#[tokio::test(start_paused = true)]
async fn turning_back_midway_is_refused_after_the_rollout() {
    let sim = start(small(Sdn, "4.16.21"), vec![]);
    request(&sim, OVN).await;
    until(&sim, 120, "the rollout", |sim| reason(sim, "MTUReady") == "MachineConfigPoolsUpdating")
        .await;
    request(&sim, SDN).await;
    advance_minutes(&sim, 180).await;
    assert_degraded(&sim, "InvalidOperatorConfig", "after migration has started");
    request(&sim, OVN).await;
    complete(&sim).await;
}

#[tokio::test(start_paused = true)]
async fn the_annotation_stalls_an_offline_switch_since_4_15() {
    for (version, running, why) in [("4.14.40", OVN, ""), ("4.16.21", SDN, "TargetCNINotDeployed")]
    {
        let sim = start(small(Sdn, version), vec![]);
        set_migration(&sim, Some(OVN)).await;
        advance_minutes(&sim, 180).await;
        request(&sim, OVN).await;
        advance_minutes(&sim, 30).await;
        assert_eq!(network(&sim)["status"]["networkType"], running);
        assert_eq!(reason(&sim, "TargetCNIAvailable"), why);
        assert_degraded(&sim, "", "");
    }
}

#[tokio::test(start_paused = true)]
async fn unsupported_clusters_are_refused_before_anything_changes() {
    let operator = |settings| {
        json!({
            "apiVersion": "operator.openshift.io/v1",
            "kind": "Network",
            "metadata": { "name": "cluster" },
            "spec": { "defaultNetwork": settings },
        })
    };
    let router = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "spec": { "containers": [{ "name": "router" }] },
        "metadata": {
            "name": "router",
            "namespace": "mail",
            "annotations": { "pod.network.openshift.io/assign-macvlan": "true" },
        },
    });
    for (version, object, why) in [
        ("4.15.20", operator(json!({})), "self managed"),
        (
            "4.16.21",
            operator(json!({ "openshiftSDNConfig": { "mode": "Multitenant" } })),
            "Multitenant",
        ),
        (
            "4.16.21",
            operator(json!({ "ovnKubernetesConfig": { "v4InternalSubnet": "100.88.0.0/17" } })),
            "overlaps",
        ),
        ("4.16.21", router, "egress router"),
    ] {
        let mut shape = small(Sdn, version);
        shape.objects.push(object);
        let sim = start(shape, vec![]);
        request(&sim, OVN).await;
        assert_degraded(&sim, "InvalidClusterConfig", why);
        assert_eq!(reason(&sim, "InProgress"), "");
        request(&sim, SDN).await;
        assert_degraded(&sim, "", "");
    }
}
