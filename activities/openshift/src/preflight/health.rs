//! A start judges the cluster's health as its run will, so that no option passes a plan that the run
//! then refuses.

use std::sync::Arc;

use windlass_cluster::views::View;
use windlass_cluster::{Objects, Snapshot};
use windlass_common::check::AcceptedFindings;
use windlass_common::condition::health::{
    Bearing, HealthFinding, NextStep, dead_node_key, findings,
};
use windlass_common::release::Release;

use super::{CheckFindings, Facts, Preflight};

impl Facts {
    pub(super) fn snapshot(&self) -> Snapshot {
        Snapshot { nodes: by_name(self.nodes.iter().cloned()), ..self.snapshot_without_nodes() }
    }

    pub(super) fn snapshot_without_nodes(&self) -> Snapshot {
        Snapshot {
            now: self.now,
            versions: by_name([self.version.clone()]),
            operators: by_name(self.operators.iter().cloned()),
            pools: by_name(self.pools.iter().cloned()),
            ..Snapshot::default()
        }
    }
}

pub(super) fn by_name<K: View>(objects: impl IntoIterator<Item = K>) -> Objects<K> {
    let entry = |object: K| (object.name().to_owned(), Arc::new(object));
    Arc::new(objects.into_iter().map(entry).collect())
}

impl Preflight {
    pub(super) fn has_hop(&self, facts: &Facts) -> bool {
        let is_applied = |release: &Release| release.image == facts.version.status.desired.image;
        facts.minor() != Some(self.target) || !self.releases.iter().all(is_applied)
    }

    /// The findings of one check, for the run's first step. Workers that are `down` count as accepted.
    pub(super) fn health(&self, facts: &Facts, check: &str, down: &[&str]) -> Vec<HealthFinding> {
        // A recheck judges health for each of its steps.
        if facts.is_recheck {
            return Vec::new();
        }
        let next = if !self.has_hop(facts) {
            NextStep::Other
        } else if self.leaves_minor(facts) {
            NextStep::Hop
        } else {
            NextStep::PatchHop
        };
        let accepted: AcceptedFindings = down.iter().map(|node| dead_node_key(node)).collect();
        let mut found = findings(&facts.snapshot(), &[], &next, &accepted);
        found.retain(|finding| finding.key.check == check);
        // A run that joins a hop under way does not wait for health first.
        if facts.is_updating() {
            for finding in found.iter_mut().filter(|it| it.bearing == Bearing::Holds) {
                finding.bearing = Bearing::Asks;
            }
        }
        found
    }
}

impl CheckFindings {
    pub(super) fn add_health(&mut self, finding: HealthFinding) {
        let line = finding.reason.to_string();
        match finding.bearing {
            Bearing::Holds => self.hold_on(finding.key, line),
            Bearing::Asks => self.block_on([finding.key], line),
            Bearing::Delays | Bearing::Passes => self.warn([line]),
        }
    }
}
