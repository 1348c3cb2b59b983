//! What a checking activity contributes to `plan` and `preflight`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use windlass_cluster::PoolName;

use crate::check::Check;
use crate::drain::PredictedDrain;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PlanFindings {
    pub checks: Vec<Check>,
    /// Labelled lines at the top of the plan. The digest covers them, so they must not change from
    /// one minute to the next.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub facts: Vec<(String, String)>,
    /// Values that the plan records in the run's input, by description.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub pins: BTreeMap<String, String>,
    /// The release before an update, then each release that the control plane is updated to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub releases: Vec<String>,
    /// How many nodes reboot or are replaced.
    pub nodes: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub drains: Vec<PredictedDrain>,
    /// For each pool that is neither of the control plane nor a side pool.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headroom: BTreeMap<String, Headroom>,
    /// See `PreflightReport::side_pools`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub side_pools: Vec<PoolName>,
}

/// How many nodes of a pool the cluster can do without at once.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Headroom {
    /// With so many of its fullest nodes down, their pods have room on the others. It is 0 for a
    /// pool that is never raised.
    pub nodes: u32,
    /// The same while nodes of a side pool are down too.
    pub nodes_beside: u32,
    /// Whether the pods have room if it keeps its own `maxUnavailable` beside a side pool.
    pub has_room_beside: bool,
    /// How many PDBs cover pods of the pool.
    pub budgets: u32,
    /// How long the slowest of those takes to let all its pods in the pool go.
    pub budget_seconds: u64,
    /// How many workloads in the pool have several pods, and no PDB.
    pub unprotected: u32,
}

impl PlanFindings {
    pub fn of(checks: Vec<Check>) -> Self {
        Self { checks, ..Self::default() }
    }

    #[must_use]
    pub fn fact(mut self, label: &str, text: impl Into<String>) -> Self {
        self.facts.push((label.to_owned(), text.into()));
        self
    }

    #[must_use]
    pub fn pin(mut self, what: &str, value: impl Into<String>) -> Self {
        self.pins.insert(what.to_owned(), value.into());
        self
    }

    /// Adds what is new. A workflow repeats its checks before each disruptive step.
    pub fn merge(&mut self, more: Self) {
        for check in more.checks {
            let is_same = |known: &&mut Check| {
                known.id == check.id && (!check.is_line() || known.evidence == check.evidence)
            };
            match self.checks.iter_mut().find(is_same) {
                Some(known) if known.verdict < check.verdict => *known = check,
                Some(_) => {}
                None => self.checks.push(check),
            }
        }
        self.checks.sort_by(|a, b| a.number.cmp(&b.number));
        for fact in more.facts {
            if !self.facts.contains(&fact) {
                self.facts.push(fact);
            }
        }
        for (what, value) in more.pins {
            self.pins.entry(what).or_insert(value);
        }
        if self.releases.is_empty() {
            self.releases = more.releases;
        }
        if self.drains.is_empty() {
            self.drains = more.drains;
        }
        self.headroom.extend(more.headroom);
        if self.side_pools.is_empty() {
            self.side_pools = more.side_pools;
        }
        self.nodes = self.nodes.max(more.nodes);
    }
}
