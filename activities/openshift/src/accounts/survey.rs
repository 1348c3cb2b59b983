//! What shows on a node that it has drained or rebooted.

use std::collections::BTreeMap;
use std::ops::Not;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{MachineConfigPool, Node, View as _};
use windlass_cluster::{Cluster, FIELD_MANAGER, NodeName, PoolName, Query, Snapshot, membership};
use windlass_common::condition::{is_scaled_down, moves, not_ready};
use windlass_common::undone;
use windlass_common::wait::being_deleted;
use windlass_engine::ActivityError;

use crate::cordon::is_cordoned_by_us;
use crate::guard::urgent::ROLL_NOW;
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
    /// Whether its nodes that have the target are finished. They are not while it is paused for a
    /// hop that has yet to render one.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(super) has_update: bool,
    /// `None` if it is paused, or is one that no run pauses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) unpaused_by: Option<String>,
    /// The content of the configuration that an administrator has released it for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) by_hand: Option<String>,
    pub(super) nodes: BTreeMap<NodeName, NodeMark>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct NodeMark {
    /// The [content](content_of) of the configuration that it was sent to.
    pub(super) config: String,
    /// `None` while its update may still reboot it, and for a RHEL node, whose playbook does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) boot: Option<String>,
    /// By another actor than its update, a run or an autoscaler.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(super) is_cordoned: bool,
    /// Cordoned, and not ready or losing its machine, as when a health check replaces it.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(super) is_down: bool,
    /// The marks of release 0.3 lack this, and the fields below.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) uid: Option<String>,
    /// The pool that its configuration is of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) pool: Option<PoolName>,
    /// Takes the place of `boot` while a reboot may be due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) unsettled: Option<Unsettled>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Unsettled {
    pub(super) boot: String,
    pub(super) phase: UpdatePhase,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum UpdatePhase {
    /// A RHEL node that has its configuration.
    Idle,
    /// Its daemon has not asked for a drain, and may need none.
    Chosen,
    Draining,
}

/// Of `rendered-POOL-HASH`.
fn pool_of(config: &str) -> Option<PoolName> {
    let (pool, _) = config.strip_prefix("rendered-")?.rsplit_once('-')?;
    Some(PoolName::new(pool))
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
        let mut survey = Self(pools.iter().filter_map(of_pool).collect());
        let cordoned: Vec<&Node> = nodes
            .iter()
            .filter(|it| it.spec.unschedulable && !it.is_control_plane())
            .filter(|it| NodeMark::of(it).is_cordoned)
            .collect();
        for node in being_deleted(cluster, &cordoned).await? {
            let name = NodeName::new(node.name());
            for pool in survey.0.values_mut() {
                if let Some(mark) = pool.nodes.get_mut(&name) {
                    mark.is_down = true;
                }
            }
        }
        Ok(survey)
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
            has_update: !is_required
                && (!pool.spec.paused
                    || pool.spec.configuration.name != pool.status.configuration.name),
            unpaused_by,
            by_hand: pool.annotation(ROLL_NOW).map(|it| content_of(it).to_owned()),
            nodes: configured.map(|it| (NodeName::new(it.name()), NodeMark::of(it))).collect(),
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

    pub(super) fn is_replacement_of(&self, before: &Self) -> bool {
        before.uid.is_some() && self.uid != before.uid
    }

    pub(super) fn phase(&self) -> UpdatePhase {
        self.unsettled.as_ref().map_or(UpdatePhase::Idle, |it| it.phase)
    }

    /// `None` if that is unknown, or an earlier update may have rebooted it.
    pub(super) fn has_booted_since(&self, before: &Self) -> Option<bool> {
        if before.phase() != UpdatePhase::Idle {
            return None;
        }
        Some(self.last_boot()? != before.last_boot()?)
    }

    fn last_boot(&self) -> Option<&String> {
        self.boot.as_ref().or(self.unsettled.as_ref().map(|it| &it.boot))
    }

    pub(super) fn of(node: &Node) -> Self {
        let should_rest = !moves(node) && !is_rhel(node);
        let is_cordoned = should_rest
            && node.spec.unschedulable
            && !is_cordoned_by_us(node)
            && !is_scaled_down(node);
        let boot = &node.status.node_info.boot_id;
        let phase = if !moves(node) {
            UpdatePhase::Idle
        } else if node.is_drained_by_operator() {
            UpdatePhase::Draining
        } else {
            UpdatePhase::Chosen
        };
        Self {
            config: content_of(node.desired_config()).to_owned(),
            boot: (should_rest && !boot.is_empty()).then(|| shortened(boot).to_owned()),
            is_cordoned,
            is_down: is_cordoned && not_ready(node).is_some(),
            uid: Some(shortened(node.uid_text()).to_owned()),
            pool: pool_of(node.desired_config()),
            unsettled: (!should_rest)
                .then(|| Unsettled { boot: shortened(boot).to_owned(), phase }),
        }
    }
}
