//! An offline migration whose workers a client prepares one by one.

use serde_json::Value;
use windlass_sim::check::ClusterBaseline;
use windlass_sim::shape::NetworkPlugin::{Ovn, Sdn};
use windlass_sim::store::resources::CLUSTEROPERATORS;

use crate::network::{OVN, arm, delete_namespace, network, set_migration, small, switch};
use crate::support::{
    advance_minutes, choose, condition_status, get, pause, rolled_out, start, until,
};

/// upstream: offline-migration-rests
#[tokio::test(start_paused = true)]
async fn a_half_prepared_migration_rests_for_days_and_then_finishes() {
    for version in ["4.14.21", "4.16.21"] {
        let sim = start(small(Sdn, version), vec![]);
        let baseline = ClusterBaseline::of(&sim);
        pause(&sim, "worker", true).await;
        set_migration(&sim, Some(OVN)).await;
        advance_minutes(&sim, 5).await;
        choose(&sim, "worker-0", "worker", Value::Null).await;
        advance_minutes(&sim, 3 * 24 * 60).await;
        assert_eq!(sim.reboots().len(), 4);
        assert_eq!(network(&sim)["status"]["migration"]["networkType"], OVN);
        for name in ["network", "machine-config", "ingress"] {
            let operator = get(&sim, &CLUSTEROPERATORS, None, name);
            let status = |kind| condition_status(&operator, kind);
            let found = ["Available", "Progressing", "Degraded"].map(status);
            assert_eq!(found, ["True", "False", "False"], "{name} on {version}");
        }
        choose(&sim, "worker-1", "worker", Value::Null).await;
        until(&sim, 60, "the rest", |sim| rolled_out(sim, "worker")).await;
        pause(&sim, "worker", false).await;
        switch(&sim).await;
        advance_minutes(&sim, 10).await;
        for name in sim.reboot_counts().keys() {
            arm(&sim, name, 60).await;
        }
        advance_minutes(&sim, 120).await;
        set_migration(&sim, None).await;
        delete_namespace(&sim, Sdn).await;
        assert_eq!(baseline.check_migration(&sim, Ovn), [], "{version}");
    }
}
