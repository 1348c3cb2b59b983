//! What becomes of each change that a run has on record. Keys are persisted, so they say it.

use windlass_activities::meaning::Harm;

use crate::run::requests::{UNFINISHED, is_request};
use crate::vsphere::stopped_vm;
use crate::{hosted, kuryr, network, ovn_central};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Fate {
    /// The cluster is harmed until the work is done.
    MustBeFinished(Harm),
    /// No ending undoes it: a request that the cluster has accepted, or half of a harmless job.
    Stays,
    /// Every ending reverts it, unless that could reboot or replace a node.
    Reverted,
}

/// What a recorded change does to its cluster.
pub fn harm_of(key: &str) -> Option<Harm> {
    if key == ovn_central::UNFINISHED_KEY {
        return Some(Harm::OvnQuorum);
    }
    if stopped_vm(key).is_some() {
        return Some(Harm::VmOff);
    }
    let parts: Vec<&str> = key.split('/').collect();
    match parts[..] {
        ["unfinished", "hosted-restore"] => Some(Harm::HostedRestore),
        ["unfinished", "etcd-data", ..] => Some(Harm::EtcdData),
        ["unfinished", "etcd-member", ..] => Some(Harm::EtcdQuorum),
        ["hosted-replicas", .., "deployment", "kube-apiserver"] => Some(Harm::HostedApi),
        _ => None,
    }
}

/// The key of a network migration. Its steps show whether the outage is on.
pub const MIGRATION: &str = network::UNFINISHED_KEY;

/// The key of a move's source that must not start again. The steps show whether the copy serves.
pub const MOVED_SOURCE: &str = hosted::relocate::SOURCE;

/// Whether runs for different hosted clusters use this key for different changes.
pub fn is_per_hosted_cluster(key: &str) -> bool {
    key.starts_with("unfinished/hosted-")
}

impl Fate {
    pub fn of(key: &str) -> Self {
        // A stopped API server is one of several workloads that every ending starts again. Started
        // alone and by hand, it could serve data that is half restored.
        if let Some(harm) = harm_of(key)
            && harm != Harm::HostedApi
        {
            return Self::MustBeFinished(harm);
        }
        // The copy of a move is discarded by an early end.
        let is_half_done = key.starts_with(UNFINISHED) && key != hosted::relocate::COPY;
        if is_half_done || is_request(key) || key == MIGRATION || key == kuryr::UNFINISHED_KEY {
            Self::Stays
        } else {
            Self::Reverted
        }
    }
}

/// Whether a run asks this because it could not undo a harm, so that a rejection leaves it.
pub fn is_about_failed_undo(gate: &str) -> bool {
    let starts = ["start-source", "retry-revert-etcd-", "retry-volume-pods", "retry-power-on-"];
    starts.iter().any(|start| gate.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_keys_have_their_fate() {
        let must = Fate::MustBeFinished;
        for (key, fate) in [
            ("pool/worker/paused", Fate::Reverted),
            ("machine-health-check/workers/paused", Fate::Reverted),
            ("unfinished/hosted-move-copy", Fate::Reverted),
            ("hosted-replicas/clusters/shop/deployment/cluster-api", Fate::Reverted),
            ("update-request", Fate::Stays),
            ("unfinished/request/switch", Fate::Stays),
            ("network-migration", Fate::Stays),
            ("kuryr-clean-up", Fate::Stays),
            ("unfinished/hosted-move-source", Fate::Stays),
            ("unfinished/hosted/clusters/shop/node-pool/a", Fate::Stays),
            ("ovn-central-members", must(Harm::OvnQuorum)),
            ("vsphere-vm/worker-0/off", must(Harm::VmOff)),
            ("unfinished/hosted-restore", must(Harm::HostedRestore)),
            ("unfinished/etcd-data/clusters/shop/etcd-0", must(Harm::EtcdData)),
            ("unfinished/etcd-member/clusters/shop/etcd-0", must(Harm::EtcdQuorum)),
            ("hosted-replicas/clusters/shop/deployment/kube-apiserver", Fate::Reverted),
        ] {
            assert_eq!(Fate::of(key), fate, "{key}");
        }
    }
}
