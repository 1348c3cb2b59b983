//! When each release converts egress IPs, and what is left of them.

use windlass_sim::shape::NetworkPlugin::{Ovn, Sdn};
use windlass_sim::shape::Platform;
use windlass_sim::store::resources::{EGRESSIPS, HOSTSUBNETS, NETNAMESPACES};
use windlass_sim::{ClusterShape, Sim};

use crate::world_network::{OVN, SDN, assert_degraded, set_migration, set_type, small};
use crate::world_support::{advance_minutes, start};

/// Addresses in NetNamespaces, HostSubnets and EgressIPs.
fn addresses(sim: &Sim) -> [usize; 3] {
    [
        (&NETNAMESPACES, "/egressIPs"),
        (&HOSTSUBNETS, "/egressIPs"),
        (&EGRESSIPS, "/spec/egressIPs"),
    ]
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
    for (version, requested, taken_back) in [
        ("4.15.31", [0, 0, 3], [0, 0, 0]),
        ("4.16.21", [3, 3, 0], [3, 3, 0]),
    ] {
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
        let sim = start(
            ClusterShape {
                platform,
                ..small(installed, version)
            },
            vec![],
        );
        for target in [OVN, SDN] {
            set_migration(&sim, None).await;
            set_migration(&sim, Some(target)).await;
            set_type(&sim, target).await;
        }
        advance_minutes(&sim, 4).await;
        assert_eq!(
            addresses(&sim),
            [3, hosted, 3],
            "{installed:?} {version} {platform:?}"
        );
        assert_degraded(&sim, "", "");
    }
}
