//! The state of each node's hardware.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};

use crate::reach::Unreachable;
use crate::world::graph::Release;

/// The state of one node's hardware.
#[derive(Clone, Debug, Default)]
pub enum Host {
    /// The kubelet is reporting.
    #[default]
    Up,
    /// The kubelet is unresponsive.
    Down(KubeletOutage),
    /// The kubelet is up, but its host is not prepared for any deployed pod network. Only a reboot
    /// or another plugin fixes this.
    Stranded,
    /// The kubelet is up and waiting for the pod network.
    Starting {
        /// When it is ready.
        ready_at: DateTime<Utc>,
    },
}

/// Cause and end of a kubelet outage.
#[derive(Clone, Debug)]
pub struct KubeletOutage {
    pub(super) since: DateTime<Utc>,
    pub(super) back_at: Option<DateTime<Utc>>,
    pub(super) cause: OutageCause,
    /// Whether the scenario caused the reboot.
    pub(super) scripted: bool,
    pub(super) shown: bool,
    pub(super) evicted: bool,
}

/// Why a kubelet is unresponsive.
#[derive(Clone, Debug)]
pub(super) enum OutageCause {
    /// Unknown cause; the node's processes are frozen.
    Silence,
    /// Its node boots into this release.
    Reboot(Release),
    /// Its node has no power. If the cut has interrupted a reboot, it boots into that release.
    NoPower(Option<Release>),
    /// Only the kubelet has stopped, and the containers still run.
    Stopped,
}

impl KubeletOutage {
    pub(super) fn new(since: DateTime<Utc>, back_at: Option<DateTime<Utc>>) -> Self {
        Self {
            since,
            back_at,
            cause: OutageCause::Silence,
            scripted: false,
            shown: false,
            evicted: false,
        }
    }

    /// Whether the node's processes have stopped, rather than frozen.
    pub fn is_off(&self) -> bool {
        matches!(self.cause, OutageCause::Reboot(_) | OutageCause::NoPower(_))
    }

    /// Whether the node's containers run on without their kubelet.
    pub fn spares_containers(&self) -> bool {
        matches!(self.cause, OutageCause::Stopped)
    }

    /// The release that the node has been told to boot into.
    pub(super) fn next_release(&self) -> Option<&Release> {
        match &self.cause {
            OutageCause::Reboot(release) => Some(release),
            OutageCause::NoPower(release) => release.as_ref(),
            OutageCause::Silence | OutageCause::Stopped => None,
        }
    }

    pub(super) fn unreachable(&self) -> Unreachable {
        if self.spares_containers() { Unreachable::Kubelet } else { Unreachable::Host(self.since) }
    }

    /// Whether the node lost power, with no graceful shutdown.
    pub fn is_unpowered(&self) -> bool {
        matches!(self.cause, OutageCause::NoPower(_))
    }

    /// `None` unless the outage is a reboot.
    pub fn reboot_began(&self) -> Option<DateTime<Utc>> {
        matches!(self.cause, OutageCause::Reboot(_)).then_some(self.since)
    }
}

/// Most hosts are simply up, and need no visit.
#[derive(Debug)]
pub struct HostStates {
    names: BTreeSet<String>,
    not_up: BTreeMap<String, Host>,
}

impl HostStates {
    pub(super) fn all_up(names: impl Iterator<Item = String>) -> Self {
        Self { names: names.collect(), not_up: BTreeMap::new() }
    }

    pub fn get(&self, node: &str) -> Option<&Host> {
        let up = || self.names.contains(node).then_some(&Host::Up);
        self.not_up.get(node).or_else(up)
    }

    pub fn insert(&mut self, node: String, host: Host) {
        if matches!(host, Host::Up) {
            self.not_up.remove(&node);
        } else {
            self.not_up.insert(node.clone(), host);
        }
        self.names.insert(node);
    }

    pub(super) fn remove(&mut self, node: &str) {
        self.names.remove(node);
        self.not_up.remove(node);
    }

    pub(super) fn count(&self) -> usize {
        self.names.len()
    }

    /// By name.
    pub(super) fn not_up(&self) -> &BTreeMap<String, Host> {
        &self.not_up
    }

    /// `None` for a host that is up.
    pub(super) fn get_mut(&mut self, node: &str) -> Option<&mut Host> {
        self.not_up.get_mut(node)
    }
}
