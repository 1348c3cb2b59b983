//! What a rehearsal did to the hosted clusters of the simulated management cluster.

use std::collections::{BTreeMap, BTreeSet};

use windlass_cluster::HostedName;
use windlass_engine::view::{RunStatus, RunView};
use windlass_sim::Sim;
use windlass_sim::check::HostedBaseline;
use windlass_sim::hosted::Hosted;
use windlass_workflows::HOSTED_RESTORE;
use windlass_workflows::hosted::hosted_cluster;

pub(super) const VERIFIED: &str = "Verified: no release requested twice, no node rolled twice, \
     equal data in etcd, everything unpaused, other hosted clusters untouched\n";

pub(super) struct HostedRehearsal<'a> {
    sim: &'a Sim,
    hosted: &'a Hosted,
    cluster: HostedName,
}

impl<'a> HostedRehearsal<'a> {
    /// `None` unless the run is on a hosted cluster.
    pub(super) fn of(view: &RunView, sim: &'a Sim) -> Option<Self> {
        Some(Self { sim, hosted: sim.hosted()?, cluster: hosted_cluster(&view.state.input)? })
    }

    /// The releases that its control plane was asked for.
    pub(super) fn requested(&self) -> Vec<String> {
        self.hosted.releases_requested(&self.cluster.name, None)
    }

    /// How often each node rebooted or was replaced.
    pub(super) fn rolls(&self) -> BTreeMap<String, usize> {
        let mut rolls = BTreeMap::new();
        for roll in self.hosted.rolls(&self.cluster.name) {
            *rolls.entry(roll.node).or_default() += 1;
        }
        rolls
    }

    pub(super) fn violations(&self, view: &RunView, before: &HostedBaseline) -> Vec<String> {
        let name = &self.cluster.name;
        let status = view.status();
        let has_ended_early = matches!(status, RunStatus::Failed | RunStatus::Cancelled);
        let mut found = before.check_others_untouched(self.sim, name);
        let mut more = Vec::new();
        if status == RunStatus::Completed && view.state.workflow == HOSTED_RESTORE {
            // Most platforms make new machines for a restored cluster.
            found.extend(before.check_reverted(self.sim));
            more.extend(self.hosted.etcd().violations());
            more.extend(self.hosted.backups().violations());
        } else if status == RunStatus::Completed {
            found = before.check_maintenance(self.sim, name);
            more.extend(self.repeated_requests());
        } else if has_ended_early && view.state.held.is_empty() {
            found.extend(before.check_reverted(self.sim));
        }
        found.iter().map(ToString::to_string).chain(more).collect()
    }

    fn repeated_requests(&self) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let requests = self.hosted.ledger().requests.into_iter();
        requests
            .filter(|request| !seen.insert((request.pool.clone(), request.version.clone())))
            .map(|request| format!("{} was requested twice", request.version))
            .collect()
    }
}
