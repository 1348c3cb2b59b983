//! The offline rollback to OpenShift SDN.

use windlass_sim::check::ClusterBaseline;
use windlass_sim::shape::NetworkPlugin::{Ovn, Sdn};
use windlass_sim::store::resources::CLUSTEROPERATORS;

use crate::network::{SDN, arm, delete_namespace, set_migration, set_type, small};
use crate::support::{advance_minutes, condition, condition_status, get, node, pause, start};

#[tokio::test(start_paused = true)]
async fn preparing_nodes_first_breaks_their_network_and_stalls_the_pools() {
    let sim = start(small(Ovn, "4.16.21"), vec![]);
    let baseline = ClusterBaseline::of(&sim);
    for target in [Some(SDN), None] {
        set_migration(&sim, target).await;
        advance_minutes(&sim, 180).await;
        let lost = sim.ledger().boots_without_bridge;
        assert_eq!((lost.len(), sim.ledger().reboots.len()), (2, 2), "one node of each pool");
        assert!(lost.iter().all(|name| condition_status(&node(&sim, name), "Ready") == "False"));
    }
    assert!(format!("{:?}", baseline.check_migration(&sim, Sdn)).contains("booted without br-ex"));
}

#[tokio::test(start_paused = true)]
async fn the_vendors_order_keeps_the_invariants() {
    for version in ["4.12.60", "4.16.21"] {
        let sim = start(small(Ovn, version), vec![]);
        let baseline = ClusterBaseline::of(&sim);
        let machine_config =
            || condition(&get(&sim, &CLUSTEROPERATORS, None, "machine-config"), "Degraded");
        for pool in ["master", "worker"] {
            pause(&sim, pool, true).await;
        }
        set_migration(&sim, Some(SDN)).await;
        set_type(&sim, SDN).await;
        advance_minutes(&sim, 10).await;
        for name in sim.reboot_counts().keys() {
            arm(&sim, name, 60).await;
        }
        advance_minutes(&sim, 60).await;
        assert_eq!(machine_config().1, "RequiredPoolsFailed");
        for pool in ["master", "worker"] {
            pause(&sim, pool, false).await;
        }
        advance_minutes(&sim, 180).await;
        set_migration(&sim, None).await;
        delete_namespace(&sim, Ovn).await;
        assert_eq!(baseline.check_migration(&sim, Sdn), [], "{version}");
        assert_eq!(machine_config().0, "False");
    }
}
