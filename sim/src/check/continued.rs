//! What to expect of an update that continues an earlier run's.

use std::collections::BTreeSet;

use windlass_sim_common::store::Store;
use windlass_sim_common::store::resources::{MACHINECONFIGPOOLS, MACHINEHEALTHCHECKS, NODES};
use windlass_sim_common::world::json::{annotation, name, text};
use windlass_sim_common::world::nodes::HEALTH_CHECK_PAUSED;
use windlass_sim_common::world::pools::mco;

use super::ClusterBaseline;

/// How a run begins its signature on the pause of a health check.
const RUN_MARK: &str = "windlass/";

/// What an earlier run has left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct EarlierRun {
    paused_checks: BTreeSet<String>,
    /// The nodes that have their pool's target.
    updated: BTreeSet<String>,
}

impl EarlierRun {
    pub(super) fn of(store: &Store) -> Self {
        let mut checks = store.list(&MACHINEHEALTHCHECKS);
        checks.retain(|check| annotation(check, HEALTH_CHECK_PAUSED).starts_with(RUN_MARK));
        let pools = store.list(&MACHINECONFIGPOOLS);
        let targets: Vec<&str> =
            pools.iter().map(|pool| text(pool, "/spec/configuration/name")).collect();
        let mut nodes = store.list(&NODES);
        nodes.retain(|node| targets.contains(&annotation(node, &mco("currentConfig"))));
        Self {
            paused_checks: checks.iter().map(|it| name(it).to_owned()).collect(),
            updated: nodes.iter().map(|it| name(it).to_owned()).collect(),
        }
    }

    /// The nodes that an update with these hops has nothing new for.
    pub(super) fn nodes_done(&self, hops: &[&str]) -> BTreeSet<String> {
        if hops.is_empty() { self.updated.clone() } else { BTreeSet::new() }
    }
}

impl ClusterBaseline {
    /// A completed update has also resumed the health checks that an earlier run paused.
    pub(super) fn without_earlier_pauses(mut self) -> Self {
        self.paused_checks = &self.paused_checks - &self.earlier.paused_checks;
        for requests in self.pause_requests.values_mut() {
            requests.retain(|request| !request.starts_with(RUN_MARK));
        }
        self
    }
}
