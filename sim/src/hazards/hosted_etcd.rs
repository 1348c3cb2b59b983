//! Hazards of a hosted cluster's etcd.

use windlass_sim_common::world::shape::ClusterShape;
use windlass_sim_common::world::shape::hosted::target;
use windlass_sim_common::world::shape::hosted_etcd::{EtcdShape, EtcdState};

use super::{Hazard, no_faults};

pub(super) const ALL: &[Hazard] = &[
    Hazard {
        number: 81,
        title: "an etcd member of shop crashes, and the hypershift operator starts its own repair",
        apply: |shape| etcd(shape).state = EtcdState::MemberBroken,
        scenario: no_faults,
    },
    Hazard {
        number: 82,
        title: "the etcd database of shop takes 5 of its volume's 8 GiB, so a snapshot does not \
                fit beside it",
        apply: |shape| etcd(shape).database_mib = 5 << 10,
        scenario: no_faults,
    },
    Hazard {
        number: 84,
        title: "one etcd member of shop was restored, and the other two started empty",
        apply: |shape| etcd(shape).state = EtcdState::RestoredAlone,
        scenario: no_faults,
    },
    Hazard {
        number: 85,
        title: "a restore by URL made three etcd clusters of one member in shop",
        apply: |shape| etcd(shape).state = EtcdState::Split,
        scenario: no_faults,
    },
    Hazard {
        number: 100,
        title: "the snapshot URL of shop has expired, so its etcd never starts",
        apply: |shape| etcd(shape).state = EtcdState::SnapshotUrlExpired,
        scenario: no_faults,
    },
];

fn etcd(shape: &mut ClusterShape) -> &mut EtcdShape {
    &mut target(shape, "shop").etcd
}
