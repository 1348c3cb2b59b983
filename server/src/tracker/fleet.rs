//! A fleet among the tracked runs.

use std::collections::BTreeMap;

use windlass_engine::Record;
use windlass_history::report::fleet::FleetTable;
use windlass_history::report::fleet_audit::ClusterRun;
use windlass_history::report::redact::RunRedactor;
use windlass_history::run::labels;
use windlass_runner::Failure;

use super::{TrackedRun, Tracker};

impl Tracker {
    /// `None` unless the run is a fleet.
    pub(crate) fn fleet_table(&self, run: &TrackedRun) -> Option<FleetTable> {
        let child = |child| Some(self.lock().open.get(&child)?.tracked.state().clone());
        let history = run.watched.fleet.as_ref()?;
        let table = FleetTable::of(run.state(), history, child, run.now());
        Some(table.completed(&run.watched.hints))
    }

    /// Like [`Self::fleet_table`], with what each cluster needs and when it is expected.
    pub(super) fn fleet_outlook(&self, run: &TrackedRun) -> Option<FleetTable> {
        let table = self.fleet_table(run)?;
        let open = table.open_runs().into_iter();
        let children: BTreeMap<_, _> =
            open.filter_map(|id| Some((id, self.followed(id)?))).collect();
        let table = table.with_outlook(&run.watched, |id| Some(&children.get(&id)?.watched));
        let table = table.with_leftovers(|id| self.lock().ended.get(&id).cloned());
        Some(table.completed(&run.watched.hints))
    }

    /// The redacted runs of a fleet's clusters. Whoever may see a fleet may see all of those.
    pub(crate) fn fleet_runs(&self, fleet: &[Record]) -> Result<Vec<ClusterRun>, Failure> {
        let mut runs = self.runner().fleet_runs(fleet)?;
        for run in &mut runs {
            RunRedactor::default().history(&mut run.records);
        }
        Ok(runs)
    }
}

impl TrackedRun {
    pub(super) fn apply(&mut self, record: &Record) {
        self.watched.apply(record);
        // The name comes with the plan, just after the start.
        if let Some(name) = labels::cluster(self.state()).filter(|name| *name != self.cluster) {
            self.cluster = name.to_owned();
        }
    }
}
