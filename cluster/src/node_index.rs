//! Groups the nodes by pool and configuration, so that a wait need not visit all when one changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::views::{Node, View as _};

/// Pools are known by their position among the snapshot's pools.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct NodeIndex {
    homes: Vec<Option<usize>>,
    /// By pool and rendered configuration.
    groups: BTreeMap<(usize, String), NodeGroup>,
    /// The other nodes by name, each with its pool.
    ungrouped: BTreeMap<String, (Arc<Node>, Option<usize>)>,
}

/// The nodes of one pool that are [at rest](Node::is_at_rest) at one configuration, are fit,
/// and have no image that was built on the cluster.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct NodeGroup(BTreeMap<(usize, String), Arc<Node>>);

/// All nodes of a pool.
#[derive(Debug)]
pub struct PoolNodes<'a> {
    /// Each with its configuration. Empty if no watch maintains the snapshot.
    pub groups: Vec<(&'a str, &'a NodeGroup)>,
    /// The other nodes, by name.
    pub ungrouped: Vec<&'a Node>,
}

impl NodeIndex {
    /// Takes the nodes by name, each with its pool.
    pub(crate) fn of<'a>(nodes: impl Iterator<Item = (&'a Arc<Node>, Option<usize>)>) -> Self {
        let mut index = Self::default();
        for (node, home) in nodes {
            index.homes.push(home);
            index.add(node, home);
        }
        index
    }

    /// The pool of each node, in the order of the nodes' names.
    pub fn homes(&self) -> &[Option<usize>] {
        &self.homes
    }

    /// For a node that stays in its pool.
    pub(crate) fn replace(&mut self, before: &Node, after: &Arc<Node>, home: Option<usize>) {
        if let Some(key) = group_key(before, home) {
            if let Some(group) = self.groups.get_mut(&key) {
                group.0.remove(&rank(before.name()));
                if group.0.is_empty() {
                    self.groups.remove(&key);
                }
            }
        } else {
            self.ungrouped.remove(before.name());
        }
        self.add(after, home);
    }

    fn add(&mut self, node: &Arc<Node>, home: Option<usize>) {
        if let Some(key) = group_key(node, home) {
            let group = self.groups.entry(key).or_default();
            group.0.insert(rank(node.name()), node.clone());
        } else {
            self.ungrouped.insert(node.name().to_owned(), (node.clone(), home));
        }
    }

    pub(crate) fn nodes_of(&self, pool: usize) -> PoolNodes<'_> {
        let groups = self.groups.range((pool, String::new())..(pool + 1, String::new()));
        let ungrouped = self.ungrouped.values().filter(|(_, home)| *home == Some(pool));
        PoolNodes {
            groups: groups.map(|((_, config), group)| (config.as_str(), group)).collect(),
            ungrouped: ungrouped.map(|(node, _)| &**node).collect(),
        }
    }

    pub(crate) fn ungrouped(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.ungrouped.values().map(|(node, _)| node)
    }
}

fn group_key(node: &Node, home: Option<usize>) -> Option<(usize, String)> {
    if node.is_at_rest() && node.unfitness().is_none() && node.desired_image().is_none() {
        Some((home?, node.desired_config().to_owned()))
    } else {
        None
    }
}

fn rank(name: &str) -> (usize, String) {
    (name.len(), name.to_owned())
}

impl NodeGroup {
    pub fn count(&self) -> usize {
        self.0.len()
    }

    pub fn get(&self, name: &str) -> Option<&Node> {
        self.0.get(&rank(name)).map(Arc::as_ref)
    }

    /// Shorter names come first, so that worker-10 follows worker-9.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.0.values().map(Arc::as_ref)
    }
}

impl PoolNodes<'_> {
    pub fn count(&self) -> usize {
        let grouped: usize = self.groups.iter().map(|(_, group)| group.count()).sum();
        grouped + self.ungrouped.len()
    }

    /// How many nodes of the groups have another configuration than this one.
    pub fn grouped_without(&self, config: &str) -> usize {
        let others = self.groups.iter().filter(|(own, _)| *own != config);
        others.map(|(_, group)| group.count()).sum()
    }
}
