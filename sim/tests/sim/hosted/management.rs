//! What a maintenance of the management cluster does to the hosted clusters.

use std::collections::BTreeSet;

use http::Method;
use serde_json::json;
use windlass_sim::check::{HostedBaseline, pools_updated};
use windlass_sim::hazards::{self, Faults};
use windlass_sim::hosted::HostedShape;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::resources::{JOBS, PDBS, PODS};
use windlass_sim::{ClusterShape, Sim};

use super::support::{
    attempt, cluster, hosted, managing, object, only, pass, staged, state, until,
};
use crate::support::start;

fn roll_workers(sim: &Sim) {
    sim.disturb(WorldFault::MachineConfigAdded { when: When::default(), pool: "worker".into() });
}

fn etcd_node(sim: &Sim, member: usize) -> String {
    let pod = object(sim, &PODS, "clusters-shop", &format!("etcd-{member}"));
    pod["spec"]["nodeName"].as_str().expect("a node").to_owned()
}

#[tokio::test(start_paused = true)]
async fn drains_of_management_nodes_move_the_control_plane_without_an_outage() {
    let sim = only("shop");
    let baseline = HostedBaseline::of(&sim);
    let uids = || -> BTreeSet<String> {
        sim.store()
            .list_in(&PODS, "clusters-shop")
            .iter()
            .map(|pod| pod["metadata"]["uid"].to_string())
            .collect()
    };
    let before = uids();
    roll_workers(&sim);
    until(&sim, "all workers have rebooted", || {
        assert!(hosted(&sim).is_up("shop"));
        sim.reboots().len() == 3 && pools_updated(sim.store()).is_empty()
    })
    .await;
    pass(&sim, 5).await;
    assert!(uids().is_disjoint(&before));
    assert_eq!(state(&cluster(&sim, "shop"), "Degraded"), "False AsExpected");
    assert_eq!(baseline.check_maintenance(&sim, "none"), []);
}

#[tokio::test(start_paused = true)]
async fn single_replicas_block_a_drain() {
    let sim = staged(94, "shop");
    roll_workers(&sim);
    pass(&sim, 120).await;
    assert!(sim.reboots().len() < 3);
    assert!(hosted(&sim).is_up("shop"));
    let eviction = "/api/v1/namespaces/clusters-shop/pods/etcd-0/eviction";
    assert_eq!(attempt(&sim, Method::POST, eviction, json!({})).await.expect("a reply").0, 429);
}

#[tokio::test(start_paused = true)]
async fn the_loss_of_one_node_costs_quorum_only_if_it_has_two_members() {
    for (sim, survives) in [(only("shop"), true), (staged(95, "shop"), false)] {
        assert_eq!(etcd_node(&sim, 0) != etcd_node(&sim, 1), survives);
        sim.disturb(WorldFault::NodeOff {
            when: When::default(),
            node: etcd_node(&sim, 0),
            minutes: None,
        });
        pass(&sim, 3).await;
        assert_eq!(hosted(&sim).is_up("shop"), survives);
    }
}

#[tokio::test(start_paused = true)]
async fn every_hazard_makes_a_management_cluster_that_starts() {
    for hazard in hazards::of_hosted_clusters() {
        let faults = Faults::read(&format!("F{}", hazard.number)).expect("a hazard");
        let mut plain = ClusterShape::default();
        faults.apply(&mut plain);
        assert!(plain.hosted.is_some(), "F{}", hazard.number);
        assert_ne!(
            plain.hosted.filter(|_| plain.objects.is_empty()),
            Some(HostedShape::default()),
            "F{}",
            hazard.number
        );
        let mut shape = ClusterShape::management(HostedShape::only("web"));
        faults.apply(&mut shape);
        let script = faults.scenario(&shape).expect("a scenario").world;
        assert!(start(shape, script).hosted().is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn a_pool_that_cannot_be_migrated_shows_on_its_cluster() {
    for (migratable, shown) in
        [(true, "True AsExpected"), (false, "False KubeVirtNodesNotLiveMigratable")]
    {
        let mut shape = HostedShape::only("lab");
        shape.cluster_mut("lab").pools[0].live_migratable = migratable;
        assert_eq!(state(&cluster(&managing(shape), "lab"), "KubeVirtNodesLiveMigratable"), shown);
    }
}

#[tokio::test(start_paused = true)]
async fn budgets_differ_between_releases() {
    for (version, single, expected) in [
        ("4.14.21", true, json!([0, null, null])),
        ("4.14.21", false, json!([2, null, null])),
        ("4.19.21", true, json!([1, null, null])),
        ("4.20.21", false, json!([null, 1, "AlwaysAllow"])),
    ] {
        let mut shape = HostedShape::only("lab");
        shape.cluster_mut("lab").single_replica = single;
        let sim = start(ClusterShape::management(shape).with_version(version), vec![]);
        let budget = object(&sim, &PDBS, "clusters-lab", "etcd");
        let fields = ["minAvailable", "maxUnavailable", "unhealthyPodEvictionPolicy"];
        let found = fields.map(|field| &budget["spec"][field]);
        assert_eq!(json!(found), expected, "{version}");
    }
}

#[tokio::test(start_paused = true)]
async fn before_4_18_the_operator_repairs_no_member_of_etcd() {
    let sim = managing(HostedShape { newest_supported: Some(17), ..HostedShape::only("lab") });
    let etcd = hosted(&sim).etcd().cluster("lab");
    etcd.corrupt("etcd-2").expect("a member");
    pass(&sim, 60).await;
    assert_eq!(etcd.members().len(), 2);
    assert!(sim.store().list(&JOBS).is_empty());
}
