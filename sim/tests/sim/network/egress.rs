//! When each release converts egress IPs, and what is left of them.

use serde_json::json;
use windlass_sim::shape::NetworkPlugin::{Ovn, Sdn};
use windlass_sim::shape::Platform;
use windlass_sim::store::resources::{EGRESSIPS, HOSTSUBNETS, NETNAMESPACES};
use windlass_sim::{ClusterShape, Sim};

use crate::network::{OVN, SDN, assert_degraded, network, set_migration, set_type, small};
use crate::support::{advance_minutes, patch, pause, start, until, with_hazard};

/// Addresses in NetNamespaces, HostSubnets and EgressIPs.
fn addresses(sim: &Sim) -> [usize; 3] {
    [(&NETNAMESPACES, "/egressIPs"), (&HOSTSUBNETS, "/egressIPs"), (&EGRESSIPS, "/spec/egressIPs")]
        .map(|(kind, at)| {
            sim.store()
                .list(kind)
                .iter()
                .filter_map(|object| object.pointer(at)?.as_array())
                .flatten()
                .count()
        })
}

#[tokio::test(start_paused = true)]
async fn reverting_a_migration_destroys_egress_ips_before_4_16() {
    for (version, requested, taken_back) in
        [("4.15.31", [0, 0, 3], [0, 0, 0]), ("4.16.21", [3, 3, 0], [3, 3, 0])]
    {
        let sim = start(small(Sdn, version), vec![]);
        set_migration(&sim, Some(OVN)).await;
        assert_eq!(addresses(&sim), requested, "{version}");
        set_migration(&sim, None).await;
        assert_eq!(addresses(&sim), taken_back, "{version}");
    }
}

#[tokio::test(start_paused = true)]
async fn rollback_needs_a_cloud_or_saved_ranges_before_4_16() {
    for (installed, version, platform, hosted) in [
        (Ovn, "4.15.31", Platform::BareMetal, 0),
        (Sdn, "4.15.31", Platform::BareMetal, 3),
        (Ovn, "4.15.31", Platform::Aws, 3),
        (Ovn, "4.16.21", Platform::BareMetal, 3),
    ] {
        let sim = start(ClusterShape { platform, ..small(installed, version) }, vec![]);
        for target in [OVN, SDN] {
            set_migration(&sim, None).await;
            set_migration(&sim, Some(target)).await;
            set_type(&sim, target).await;
        }
        advance_minutes(&sim, 4).await;
        assert_eq!(addresses(&sim), [3, hosted, 3], "{installed:?} {version} {platform:?}");
        assert_degraded(&sim, "", "");
    }
}

const FIREWALL: &str = "/apis/k8s.ovn.org/v1/namespaces/payments/egressfirewalls/default";

#[tokio::test(start_paused = true)]
async fn a_rule_that_sdn_lacks_keeps_the_status_from_being_written() {
    let allow = |to| json!({ "type": "Allow", "to": to });
    let plain = allow(json!({ "dnsName": "bank.example.com." }));
    for (rule, times, converts) in [
        (plain.clone(), 1000, true),
        (plain, 1001, false),
        (allow(json!({ "dnsName": "*.example.com" })), 1, false),
        (allow(json!({ "cidrSelector": "::/0" })), 1, false),
        (allow(json!({ "nodeSelector": {} })), 1, false),
    ] {
        // Up to 4.15 the conversion comes at the request.
        let sim = with_hazard(small(Ovn, "4.15.31"), 134);
        patch(&sim, FIREWALL, json!({ "spec": { "egress": vec![&rule; times] } })).await;
        set_migration(&sim, Some(SDN)).await;
        let is_written = network(&sim)["status"]["migration"].is_object();
        assert_eq!(is_written, converts, "{times} of {rule}");
        assert_degraded(&sim, "", "");
    }
}

#[tokio::test(start_paused = true)]
async fn a_repaired_firewall_is_noticed_only_after_the_back_off() {
    let sim = with_hazard(small(Ovn, "4.16.21"), 134);
    for pool in ["master", "worker"] {
        pause(&sim, pool, true).await;
    }
    set_migration(&sim, Some(SDN)).await;
    set_type(&sim, SDN).await;
    advance_minutes(&sim, 23).await;
    assert_degraded(&sim, "", "");
    patch(&sim, FIREWALL, json!({ "spec": { "egress": [] } })).await;
    advance_minutes(&sim, 5).await;
    assert_eq!(network(&sim)["status"]["networkType"], OVN);
    until(&sim, 12, "the status", |sim| network(sim)["status"]["networkType"] == SDN).await;
}
