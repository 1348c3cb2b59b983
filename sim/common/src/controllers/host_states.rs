//! The state of each node's hardware. Most hosts are simply up, and need no visit.

use std::collections::{BTreeMap, BTreeSet};

use super::hosts::Host;

#[derive(Debug)]
pub struct HostStates {
    names: BTreeSet<String>,
    not_up: BTreeMap<String, Host>,
}

impl HostStates {
    pub(super) fn all_up(names: impl Iterator<Item = String>) -> Self {
        Self {
            names: names.collect(),
            not_up: BTreeMap::new(),
        }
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
