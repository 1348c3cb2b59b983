//! What shows on a node that it has drained or rebooted.

use std::collections::BTreeMap;
use std::ops::Not;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{MachineConfigPool, Node, View as _};
use windlass_cluster::{Cluster, FIELD_MANAGER, NodeName, PoolName, Query, Snapshot, membership};
use windlass_common::condition::moves;
use windlass_common::undone;
use windlass_engine::ActivityError;

use crate::cordon::is_cordoned_by_us;
use crate::rhel::nodes::is_rhel;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct NodeSurvey(pub(super) BTreeMap<PoolName, PoolSurvey>);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct PoolSurvey {
    pub(super) slots: usize,
    /// The [content](content_of) of the configuration that it sends its nodes to.
    #[serde(default)]
    pub(super) target: String,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(super) is_required: bool,
    /// `None` if it is paused, or is one that no run pauses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) unpaused_by: Option<String>,
    pub(super) nodes: BTreeMap<NodeName, NodeMark>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct NodeMark {
    /// The [content](content_of) of the configuration that it was sent to.
    pub(super) config: String,
    /// `None` while its update may still reboot it, and for a RHEL node, whose playbook does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) boot: Option<String>,
    /// By another actor than its update or a run.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(super) is_cordoned: bool,
}

/// So much of a hash or a boot ID tells two apart. The history has both for each node.
fn shortened(id: &str) -> &str {
    id.get(id.len().saturating_sub(8)..).unwrap_or(id)
}

/// A configuration's name ends in a hash of its content, which a move between pools keeps.
pub(super) fn content_of(config: &str) -> &str {
    let end = shortened(config);
    end.rsplit('-').next().unwrap_or(end)
}

impl NodeSurvey {
    pub(super) async fn read(cluster: &Cluster) -> Result<Self, ActivityError> {
        let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
        let mut members: BTreeMap<&str, Vec<&Node>> = BTreeMap::new();
        for node in &nodes {
            if let Some(pool) = membership(node, pools.iter()) {
                members.entry(pool.name()).or_default().push(node);
            }
        }
        let of_pool = |pool: &MachineConfigPool| {
            let nodes = members.get(pool.name())?;
            Some((PoolName::new(pool.name()), PoolSurvey::of(pool, nodes)))
        };
        Ok(Self(pools.iter().filter_map(of_pool).collect()))
    }

    /// `None` until the watches have listed.
    pub(super) fn of(snapshot: &Snapshot) -> Option<Self> {
        let pools = snapshot.pools.values().map(|pool| {
            let nodes: Vec<&Node> = snapshot.nodes_of(pool).collect();
            (PoolName::new(pool.name()), PoolSurvey::of(pool, &nodes))
        });
        (!snapshot.pools.is_empty() && !snapshot.nodes.is_empty()).then(|| Self(pools.collect()))
    }
}

impl PoolSurvey {
    fn of(pool: &MachineConfigPool, nodes: &[&Node]) -> Self {
        let field = "/f:spec/f:paused";
        let is_required = pool.is_required_for_upgrade();
        let unpaused_by = if pool.spec.paused || is_required {
            None
        } else if undone::is_ours(&pool.metadata, field) {
            Some(FIELD_MANAGER.to_owned())
        } else {
            Some(undone::by(&pool.metadata, field))
        };
        // One that has just joined has no configuration yet.
        let configured = nodes.iter().filter(|it| !it.desired_config().is_empty());
        Self {
            slots: pool.at_once(nodes.len()),
            target: content_of(pool.spec.configuration.name.as_str()).to_owned(),
            is_required,
            unpaused_by,
            nodes: configured
                .map(|it| (NodeName::new(it.name()), NodeMark::of(it)))
                .collect(),
        }
    }

    pub(super) fn is_unpaused_by_us(&self) -> bool {
        self.unpaused_by.as_deref() == Some(FIELD_MANAGER)
    }
}

impl NodeMark {
    /// Whether the node has done nothing since this mark.
    pub(super) fn still_fits(&self, node: &Node) -> bool {
        let rests_as_marked = node.is_at_rest()
            && self.config == content_of(node.desired_config())
            && self.boot.as_deref() == Some(shortened(&node.status.node_info.boot_id));
        rests_as_marked || *self == Self::of(node)
    }

    pub(super) fn of(node: &Node) -> Self {
        let should_rest = !moves(node) && !is_rhel(node);
        let boot = &node.status.node_info.boot_id;
        Self {
            config: content_of(node.desired_config()).to_owned(),
            boot: (should_rest && !boot.is_empty()).then(|| shortened(boot).to_owned()),
            is_cordoned: should_rest && node.spec.unschedulable && !is_cordoned_by_us(node),
        }
    }
}
