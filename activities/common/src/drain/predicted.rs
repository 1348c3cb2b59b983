//! What a plan expects of a drain.

use std::fmt;

use serde::{Deserialize, Serialize};
use windlass_cluster::NodeName;

/// How a node will drain.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PredictedDrain {
    pub node: NodeName,
    /// How many pods must be evicted.
    pub pods: usize,
    /// Pods that block the drain or would be lost, most severe first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub blockers: Vec<Blocker>,
    /// Number of omitted blockers.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub more: usize,
    /// The usual eviction time if nothing blocks.
    pub seconds: u64,
}

/// A pod that cannot be evicted, or whose eviction deserves a warning.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Blocker {
    pub pod: String,
    pub namespace: String,
    pub cause: BlockCause,
    /// The blocking PDB or PDBs, without the namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<String>,
    /// Whether it blocks the drain until manual intervention.
    pub for_ever: bool,
    /// What to do, if the PDB must not simply be relaxed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BlockCause {
    /// Two PDBs cover it, so eviction fails with a server error.
    SeveralBudgets,
    /// Its PDB never allows an eviction.
    BudgetForbids,
    /// Its PDB's allowed disruptions cannot be computed, so it allows none.
    BudgetFailed,
    /// Its PDB allows fewer evictions than there are unschedulable pods.
    BudgetWithoutPlace,
    /// Its PDB currently allows no eviction.
    BudgetShort,
    /// A VM that cannot be migrated.
    VirtualMachine,
    /// Stuck terminating.
    Terminating,
    /// Its volume is on this node.
    LocalVolume,
    /// It can only run on this node.
    Pinned,
    /// The other nodes have no room for it.
    NoRoom,
    /// No controller recreates it, so it is lost.
    Bare,
    /// Its PDB would block the drain, and the run may delete it.
    Deleted,
}

impl fmt::Display for BlockCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::SeveralBudgets => "is covered by several PDBs: every eviction fails",
            Self::BudgetForbids => "its PDB never allows an eviction",
            Self::BudgetFailed => "its PDB can't count its pods and allows no eviction",
            Self::BudgetWithoutPlace => {
                "its PDB waits for replacement pods, and no other node can run them"
            }
            Self::BudgetShort => "its PDB allows no eviction now",
            Self::VirtualMachine => "is a virtual machine that can't be live-migrated",
            Self::Terminating => "is stuck terminating",
            Self::LocalVolume => "its volume is on this node: it is down until the node is back",
            Self::Pinned => "can run only on this node: it is down until the node is back",
            Self::NoRoom => "no other node has room for it",
            Self::Deleted => "its PDB blocks the drain: the run deletes it",
            Self::Bare => "has no controller to recreate it: it is lost",
        })
    }
}

impl PredictedDrain {
    /// Whether the drain needs manual intervention.
    pub fn never_ends(&self) -> bool {
        self.blockers.iter().any(|blocker| blocker.for_ever)
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(count: &usize) -> bool {
    *count == 0
}
