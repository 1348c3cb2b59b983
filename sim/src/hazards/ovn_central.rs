//! Raft hazards of ovn-central: F50 to F61.

use windlass_sim_common::scenario::{When, WorldFault};
use windlass_sim_common::world::shape::ClusterShape;
use windlass_sim_common::world::shape::ovn_central::KubeOvnShape;

use super::{Hazard, as_usual, no_faults, of};

pub(super) const ALL: &[Hazard] = &[
    Hazard {
        number: 50,
        title: "this Kube-OVN version deletes databases that list fewer servers than NODE_IPS",
        apply: |shape| kube_ovn(shape).version = "1.15.9".into(),
        scenario: no_faults,
    },
    Hazard {
        number: 51,
        title: "a member is down while another one is to be removed",
        apply: plain,
        scenario: || {
            of(
                51,
                vec![WorldFault::NodeSilent {
                    when: When::default(),
                    node: member(1),
                    minutes: None,
                }],
            )
        },
    },
    Hazard {
        number: 52,
        title: "someone else removes a member and adds it again, with a new server id",
        apply: plain,
        scenario: || of(52, vec![WorldFault::RaftRejoins { when: after(5.1), node: member(2) }]),
    },
    Hazard {
        number: 53,
        title: "a node still has database files of an earlier membership",
        apply: |shape| kube_ovn(shape).stale_files = true,
        scenario: no_faults,
    },
    Hazard {
        number: 54,
        title: "all members are unreachable at the same time",
        apply: plain,
        scenario: || of(54, (0..3).map(|n| silent(n, 4.0)).collect()),
    },
    Hazard {
        number: 55,
        title: "no leader is elected for a while",
        apply: plain,
        scenario: || {
            let cut = |n| WorldFault::RaftCut {
                when: When::default(),
                node: member(n),
                minutes: Some(30.0),
            };
            of(55, vec![cut(0), cut(1)])
        },
    },
    Hazard {
        number: 56,
        title: "the leader labels are on a pod that is not a leader",
        apply: |shape| kube_ovn(shape).stale_leader_labels = true,
        scenario: no_faults,
    },
    Hazard {
        number: 57,
        title: "both databases list the server of a node that no longer exists",
        apply: |shape| kube_ovn(shape).ghost = true,
        scenario: no_faults,
    },
    Hazard {
        number: 58,
        title: "the pods of ovs-ovn use new addresses only after they are deleted",
        apply: |shape| kube_ovn(shape).version = "1.11.0".into(),
        scenario: no_faults,
    },
    Hazard {
        number: 61,
        title: "a server no longer answers commands",
        apply: plain,
        scenario: || {
            of(
                61,
                vec![WorldFault::RaftHangs {
                    when: When::default(),
                    node: member(1),
                    minutes: Some(30.0),
                }],
            )
        },
    },
];

fn kube_ovn(shape: &mut ClusterShape) -> &mut KubeOvnShape {
    shape.kube_ovn.get_or_insert_default()
}

/// A Kube-OVN cluster that starts healthy.
fn plain(shape: &mut ClusterShape) {
    as_usual(shape);
    kube_ovn(shape);
}

fn member(number: usize) -> String {
    format!("control-plane/{number}")
}

/// A rehearsal starts five minutes after its cluster.
fn after(after_minutes: f64) -> When {
    When { after_minutes, ..When::default() }
}

fn silent(number: usize, minutes: f64) -> WorldFault {
    WorldFault::NodeSilent { when: When::default(), node: member(number), minutes: Some(minutes) }
}
