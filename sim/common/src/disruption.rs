//! The record of everything that took a node out of service, began an update, or restarted an
//! operator.

use std::fmt;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use parking_lot::Mutex;

/// The start of something that a person must have allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disruption {
    pub at: DateTime<Utc>,
    /// When the node controller or a client chose the node, by setting its `desiredConfig`.
    pub chosen: Option<DateTime<Utc>>,
    /// The hosted cluster; `None` for the cluster itself.
    pub hosted: Option<String>,
    pub kind: Kind,
    /// Empty if the whole cluster is affected.
    pub node: String,
    /// Empty unless a pool's controllers took part, or the node runs RHEL.
    pub pool: String,
    pub cause: Cause,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    Drain,
    Reboot,
    /// The node's virtual machine was told to shut down, or lost its power.
    PowerOff(PowerOff),
    MachineDeletion,
    /// The control plane began its update to this version.
    Update(String),
    /// The network operator deployed another plugin. Every node must reboot after that.
    NetworkSwitch,
    /// OLM began to install these CSVs, or this bundle of an extension.
    OperatorUpdate(String),
    /// Virtual machines began to migrate, because their operator was updated.
    WorkloadUpdate,
}

/// How a node was switched off, and in which state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PowerOff {
    /// Whether the guest had no chance to shut down.
    pub is_hard: bool,
    pub is_control_plane: bool,
    /// Whether it was cordoned, and had no pod that a drain evicts.
    pub is_drained: bool,
    /// For a control-plane node: another one that was off, booting or not ready.
    pub peer_down: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The pool's controllers move its nodes to this configuration.
    Rollout(String),
    /// They move them to this configuration, which differs only in its mirror rules.
    MirrorRule(String),
    /// A client of the API, the hosts or the cloud.
    Client,
    /// The vendor's playbook for RHEL nodes.
    Playbook,
    /// OLM or an operator, by a policy that the cluster already had.
    Automatic,
    HealthCheck,
    /// A health check replaces a node that a scripted fault has killed.
    DeadNode,
    ScaleDown,
    PoolDeleted,
    ClusterDeleted,
    /// A scripted fault.
    Scenario,
}

impl fmt::Display for Disruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, pool, .. } = self;
        match &self.kind {
            Kind::Drain => write!(f, "the drain of {node}"),
            Kind::Reboot => write!(f, "the reboot of {node}"),
            Kind::PowerOff(how) if how.is_hard => write!(f, "the power-off of {node}"),
            Kind::PowerOff(_) => write!(f, "the shutdown of {node}"),
            Kind::MachineDeletion => write!(f, "the deletion of the machine of {node}"),
            Kind::Update(version) => write!(f, "the update to {version}"),
            Kind::NetworkSwitch => write!(f, "the switch of the network"),
            Kind::OperatorUpdate(csvs) => write!(f, "the update to {csvs}"),
            Kind::WorkloadUpdate => write!(f, "the migration of outdated virtual machines"),
        }?;
        if !pool.is_empty() {
            write!(f, " in pool {pool}")?;
        }
        if let Some(cluster) = &self.hosted {
            write!(f, " of hosted cluster {cluster}")?;
        }
        match self.cause {
            Cause::HealthCheck | Cause::DeadNode => write!(f, " by a health check")?,
            Cause::Playbook => write!(f, " by the playbook")?,
            Cause::MirrorRule(_) => write!(f, " for a mirror rule")?,
            Cause::Rollout(_)
            | Cause::Client
            | Cause::Automatic
            | Cause::ScaleDown
            | Cause::PoolDeleted
            | Cause::ClusterDeleted
            | Cause::Scenario => {}
        }
        write!(f, " at {}", self.at.format("%a %F %T UTC"))
    }
}

/// One cluster's disruptions, oldest first; clones share them.
#[derive(Clone, Debug, Default)]
pub struct DisruptionLog(Arc<Mutex<Vec<Disruption>>>);

impl DisruptionLog {
    /// Only the first eviction of a drain counts, and the first sign of a deletion. Each run of the
    /// playbook counts.
    pub fn push(&self, new: Disruption) {
        let mut all = self.0.lock();
        let last = all.iter().rfind(|old| old.node == new.node);
        // No reboot marks the end of a drain for a mirror rule.
        let last = last.filter(|last| !matches!(last.cause, Cause::MirrorRule(_)));
        let goes_on = matches!(new.kind, Kind::Drain | Kind::MachineDeletion)
            && new.cause != Cause::Playbook
            && last.is_some_and(|last| last.kind == new.kind);
        if !goes_on {
            all.push(new);
        }
    }

    pub fn all(&self) -> Vec<Disruption> {
        self.0.lock().clone()
    }
}
