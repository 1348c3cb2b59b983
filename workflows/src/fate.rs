//! What becomes of each change that a run has on record. Keys are persisted, so they say it.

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

/// The worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Harm {
    /// Pods have no network. No key shows this: the steps of a migration do.
    NetworkOutage,
    /// A hosted cluster is deleted or being restored.
    HostedRestore,
    /// A hosted cluster's etcd has had its data moved aside.
    EtcdData,
    /// A hosted cluster's API server is stopped.
    HostedApi,
    /// Kube-OVN's databases may be one failure away from losing their quorum.
    OvnQuorum,
    /// So may a hosted cluster's etcd.
    EtcdQuorum,
    VmOff,
}

impl Harm {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NetworkOutage => "network-outage",
            Self::HostedRestore => "hosted-restore",
            Self::EtcdData => "etcd-data",
            Self::HostedApi => "hosted-api",
            Self::OvnQuorum => "ovn-quorum",
            Self::EtcdQuorum => "etcd-quorum",
            Self::VmOff => "vm-off",
        }
    }
}

/// The key of a network migration. Its steps show whether the outage is on.
pub const MIGRATION: &str = network::UNFINISHED_KEY;

impl Fate {
    pub fn of(key: &str) -> Self {
        if let Some(harm) = harm_of(key) {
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

fn harm_of(key: &str) -> Option<Harm> {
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
            (
                "hosted-replicas/clusters/shop/deployment/cluster-api",
                Fate::Reverted,
            ),
            ("update-request", Fate::Stays),
            ("unfinished/request/switch", Fate::Stays),
            ("network-migration", Fate::Stays),
            ("kuryr-clean-up", Fate::Stays),
            ("unfinished/hosted-move-source", Fate::Stays),
            ("unfinished/hosted/clusters/shop/node-pool/a", Fate::Stays),
            ("ovn-central-members", must(Harm::OvnQuorum)),
            ("vsphere-vm/worker-0/off", must(Harm::VmOff)),
            ("unfinished/hosted-restore", must(Harm::HostedRestore)),
            (
                "unfinished/etcd-data/clusters/shop/etcd-0",
                must(Harm::EtcdData),
            ),
            (
                "unfinished/etcd-member/clusters/shop/etcd-0",
                must(Harm::EtcdQuorum),
            ),
            (
                "hosted-replicas/clusters/shop/deployment/kube-apiserver",
                must(Harm::HostedApi),
            ),
        ] {
            assert_eq!(Fate::of(key), fate, "{key}");
        }
    }
}
