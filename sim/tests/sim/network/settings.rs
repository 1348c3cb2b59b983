//! The operator's validation and defaulting of settings.

use serde_json::json;
use windlass_sim::shape::NetworkPlugin::{Ovn, Sdn};

use crate::network::{
    CONFIG, OVN, SDN, assert_degraded, configure, network, set_migration, set_type, small,
};
use crate::support::{advance_minutes, patch, start};

#[tokio::test(start_paused = true)]
async fn the_targets_settings_are_refused_only_at_the_switch() {
    let transit = json!({ "ipv4": { "internalTransitSwitchSubnet": "172.30.0.0/16" } });
    let two_joins = json!({
        "v4InternalSubnet": "100.70.0.0/16",
        "ipv4": { "internalJoinSubnet": "100.71.0.0/16" },
    });
    for (version, target, settings, why) in [
        ("4.16.21", OVN, json!({ "mtu": 575 }), "invalid MTU 575"),
        ("4.16.21", OVN, json!({ "mtu": 576, "v4InternalSubnet": "100.70.0.0/22" }), ""),
        ("4.16.21", OVN, json!({ "v4InternalSubnet": "100.70.0.0/23" }), "is not large enough"),
        ("4.16.21", OVN, json!({ "v6InternalSubnet": "fd99::/64" }), "matching IP families"),
        ("4.16.21", OVN, two_joins, "must be same as"),
        ("4.14.40", OVN, transit.clone(), "already in use"),
        ("4.13.50", OVN, transit, ""),
        (
            "4.12.60",
            OVN,
            json!({ "v4InternalSubnet": "10.129.0.0/16" }),
            "overlaps with ClusterNetwork",
        ),
        (
            "4.16.21",
            SDN,
            json!({ "vxlanPort": 70000, "mtu": 70000 }),
            "invalid VXLANPort 70000 invalid MTU 70000",
        ),
    ] {
        let sim = start(small(if target == OVN { Sdn } else { Ovn }, version), vec![]);
        set_migration(&sim, Some(target)).await;
        configure(&sim, target, settings).await;
        assert_degraded(&sim, "", "");
        set_type(&sim, target).await;
        assert_degraded(&sim, if why.is_empty() { "" } else { "InvalidOperatorConfig" }, why);
        assert_eq!(network(&sim)["status"]["networkType"] == target, why.is_empty(), "{why}");
    }
}

#[tokio::test(start_paused = true)]
async fn openshift_sdn_takes_one_service_network() {
    let mut shape = small(Ovn, "4.16.21");
    let ranges = json!({
        "serviceNetwork": ["172.30.0.0/16", "fd02::/112"],
        "clusterNetwork": [
            { "cidr": "10.128.0.0/14", "hostPrefix": 23 },
            { "cidr": "fd01::/48", "hostPrefix": 64 },
        ],
    });
    shape.objects.push(json!({
        "apiVersion": "config.openshift.io/v1",
        "kind": "Network",
        "metadata": { "name": "cluster" },
        "spec": ranges,
        "status": ranges,
    }));
    let sim = start(shape, vec![]);
    set_migration(&sim, Some(SDN)).await;
    set_type(&sim, SDN).await;
    assert_degraded(&sim, "InvalidOperatorConfig", "exactly 1 entry");
}

#[tokio::test(start_paused = true)]
async fn unsafe_changes_and_invalid_ranges_have_their_own_reasons() {
    let sim = start(small(Sdn, "4.16.21"), vec![]);
    set_migration(&sim, None).await;
    configure(&sim, SDN, json!({ "mtu": 1300 })).await;
    assert_degraded(&sim, "InvalidOperatorConfig", "mtu without migration");
    configure(&sim, SDN, json!({ "mtu": null })).await;
    set_migration(&sim, Some(SDN)).await;
    set_type(&sim, OVN).await;
    assert_degraded(&sim, "InvalidOperatorConfig", "to the target migration network type");
    set_migration(&sim, Some(OVN)).await;
    assert_degraded(&sim, "InvalidOperatorConfig", "after migration has started");
    for (range, reason, why) in [
        ("172.31.0.0/16", "InvalidOperatorConfig", "ServiceNetwork during migration"),
        ("10.128.0.0/16", "InvalidClusterConfig", "overlap"),
    ] {
        patch(&sim, CONFIG, json!({ "spec": { "serviceNetwork": [range] } })).await;
        advance_minutes(&sim, 1).await;
        assert_degraded(&sim, reason, why);
    }
}

#[tokio::test(start_paused = true)]
async fn a_custom_mtu_is_lost_unless_it_is_declared() {
    for (declared, expected) in [(None, 8901), (Some(1300), 1300)] {
        let mut shape = small(Sdn, "4.16.21");
        shape.objects.push(json!({
            "apiVersion": "operator.openshift.io/v1",
            "kind": "Network",
            "metadata": { "name": "cluster" },
            "spec": { "defaultNetwork": { "openshiftSDNConfig": { "mtu": 1350 } } },
        }));
        let sim = start(shape, vec![]);
        set_migration(&sim, Some(OVN)).await;
        configure(&sim, OVN, json!({ "mtu": declared })).await;
        set_type(&sim, OVN).await;
        assert_eq!(network(&sim)["status"]["clusterNetworkMTU"], expected);
    }
}
