//! Which node pools a run rolls, and in which order.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::View as _;
use windlass_cluster::views::hosted::NodePool;
use windlass_engine::ActivityError;

use super::summary::NodePoolSummary;
use crate::state::HostedObservation;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PoolChoice {
    /// Smallest first.
    #[default]
    All,
    /// In this order; may be empty.
    Only(Vec<String>),
}

impl PoolChoice {
    pub(crate) fn among<'a>(
        &self,
        state: &'a HostedObservation,
    ) -> Result<Vec<&'a NodePool>, ActivityError> {
        let Self::Only(names) = self else {
            let mut all: Vec<&NodePool> = state.pools.iter().collect();
            all.sort_by_key(|pool| NodePoolSummary::of(pool).nodes);
            return Ok(all);
        };
        let find = |name: &String| {
            state.pools.iter().find(|pool| pool.name() == name).ok_or_else(|| {
                let known: Vec<&str> = state.pools.iter().map(NodePool::name).collect();
                let message = format!(
                    "hosted cluster {} has no node pool {name}; give --pools all, none, or some of \
                     {}",
                    state.cluster,
                    known.join(",")
                );
                ActivityError::permanent("no-pool", message)
            })
        };
        names.iter().map(find).collect()
    }
}
