//! Settings with which a switch gives the pools yet another config.

use serde_json::{Value, json};
use windlass_sim::Sim;
use windlass_sim::shape::NetworkPlugin::Sdn;
use windlass_sim::store::resources::PROXIES;

use crate::network::{CONFIG, OVN, arm, configure, set_migration, set_type, small};
use crate::support::{advance_minutes, get, patch, pause, pool, start};

/// Requests a migration while no node may move. Returns the workers' target.
async fn request(sim: &Sim) -> Value {
    for name in ["master", "worker"] {
        pause(sim, name, true).await;
    }
    set_migration(sim, Some(OVN)).await;
    target(sim).await
}

async fn target(sim: &Sim) -> Value {
    advance_minutes(sim, 10).await;
    pool(sim, "worker")["spec"]["configuration"]["name"].clone()
}

#[tokio::test(start_paused = true)]
async fn ipsec_reaches_the_pools_at_the_switch() {
    for (mode, changes) in [("Full", true), ("Disabled", false)] {
        let sim = start(small(Sdn, "4.16.21"), vec![]);
        configure(&sim, OVN, json!({ "ipsecConfig": { "mode": mode } })).await;
        let prepared = request(&sim).await;
        set_type(&sim, OVN).await;
        assert_eq!(target(&sim).await != prepared, changes, "{mode}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_range_reaches_the_proxy_when_the_operator_restarts() {
    let mut shape = small(Sdn, "4.16.21");
    shape.objects.push(json!({
        "apiVersion": "config.openshift.io/v1",
        "kind": "Proxy",
        "metadata": { "name": "cluster" },
        "status": { "noProxy": ".svc,10.128.0.0/14" },
    }));
    let sim = start(shape, vec![]);
    let prepared = request(&sim).await;
    let ranges = json!([{ "cidr": "10.132.0.0/14", "hostPrefix": 23 }]);
    let spec = json!({ "networkType": OVN, "clusterNetwork": ranges });
    patch(&sim, CONFIG, json!({ "spec": spec })).await;
    assert_eq!(target(&sim).await, prepared);
    arm(&sim, "master-0", 1).await;
    assert_ne!(target(&sim).await, prepared);
    let proxy = get(&sim, &PROXIES, None, "cluster");
    assert_eq!(proxy["status"]["noProxy"], ".svc,10.132.0.0/14");
}
