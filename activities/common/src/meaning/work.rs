//! Work that must be finished, and the steps that begin and end it.

/// The worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Harm {
    /// Pods have no network. No key shows this: the steps of a migration do.
    NetworkOutage,
    /// A hosted cluster is deleted or being restored.
    HostedRestore,
    /// A hosted cluster's source stays stopped, and its copy is not fully started. No key shows
    /// this either.
    HostedMove,
    /// A hosted cluster's etcd may have restored data on some volumes, and old data on others.
    EtcdData,
    /// A hosted cluster's API server is stopped.
    HostedApi,
    /// Kube-OVN's databases may be one failure away from losing their quorum.
    OvnQuorum,
    /// So may a hosted cluster's etcd.
    EtcdQuorum,
    VmOff,
    /// A completed run has left a workload without a ready pod, or a lost node down.
    Workloads,
}

impl Harm {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NetworkOutage => "network-outage",
            Self::HostedRestore => "hosted-restore",
            Self::HostedMove => "hosted-move",
            Self::EtcdData => "etcd-data",
            Self::HostedApi => "hosted-api",
            Self::OvnQuorum => "ovn-quorum",
            Self::EtcdQuorum => "etcd-quorum",
            Self::VmOff => "vm-off",
            Self::Workloads => "workloads-down",
        }
    }
}

/// What a step does to work that must be finished.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WorkMark {
    /// The work may have begun while the step is under way, and surely has once it is done.
    Begins(Harm),
    /// The step shows that the work has begun.
    FindsBegun(Harm),
    /// The step shows that the work is not under way.
    FindsNone(Harm),
    /// The run asks for the end of the work, so from here on an end is no sign of people.
    Mends(Harm),
    /// While the step is open, the cluster ends the work by itself.
    AwaitsEnd(Harm),
    /// Once the step is done, the run has nothing more to do for the work.
    Ends(Harm),
}
