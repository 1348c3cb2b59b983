//! The machines that lack a ready node. They must not hold up the rollout that repairs them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::hosted::{CapiMachine, NodePool};
use windlass_cluster::views::{Conditions as _, View as _};

use crate::guest::GuestState;

/// Those that the preflight has found in the pools of a run, by pool.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct DownMachines(BTreeMap<String, Vec<String>>);

impl DownMachines {
    pub(crate) fn of(pools: &[&NodePool], machines: &[CapiMachine], guest: &GuestState) -> Self {
        let mut down = Self::default();
        for machine in machines.iter().filter(|it| is_down(it, guest)) {
            if let Some(pool) = pools.iter().find(|it| machine.pool() == Some(it.name())) {
                let names = down.0.entry(pool.name().to_owned()).or_default();
                names.push(machine.name().to_owned());
            }
        }
        down
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn names(&self) -> Vec<String> {
        self.0.values().flatten().cloned().collect()
    }

    pub fn in_pool(&self, pool: &str) -> &[String] {
        self.0.get(pool).map_or_default(Vec::as_slice)
    }
}

pub(crate) fn is_down(machine: &CapiMachine, guest: &GuestState) -> bool {
    let Some(name) = machine.node() else {
        return true;
    };
    match guest.objects() {
        Some(guest) => guest.node(name).is_none_or(|it| it.holds("Ready").is_none()),
        None => machine.holds("NodeHealthy").is_none(),
    }
}
