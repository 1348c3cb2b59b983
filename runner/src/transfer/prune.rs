//! Removes ended runs, each after its export.

use std::collections::BTreeMap;
use std::sync::Arc;

use windlass_engine::journal::Journal as _;
use windlass_engine::{Clock, OpenRun, RunId, Timestamp};
use windlass_history::report::fleet_audit::runs_of_fleet;
use windlass_history::run::change::ChangeId;
use windlass_history::run::kind::RunKind;
use windlass_history::run::recorded::moved_to;

use super::copy::all_runs;
use super::target::arrival_key;
use crate::failure::Failure;
use crate::journal::{JournalView, open_for_writing};
use crate::replica::has_replica;
use crate::runner::Runner;

/// Returns only once a verified export of the run is on disk.
pub type RunArchiver<'a> = &'a mut dyn FnMut(&JournalView, RunId) -> Result<(), Failure>;

/// The runs that are old enough, oldest first.
pub struct PrunePlan {
    pub removed: Vec<RunId>,
    /// Each with the reason.
    pub kept: Vec<(RunId, String)>,
    /// With this time, a journal in a directory deletes exactly the runs in `removed`.
    pub(crate) cutoff: Timestamp,
}

impl Runner {
    /// What [`prune`](Self::prune) would do.
    pub fn plan_prune(&self, ended_before: Timestamp) -> Result<PrunePlan, Failure> {
        let journal = self.view()?;
        if has_replica(&journal.dir) {
            return Err(Failure::usage(
                "a journal with a replica can't be pruned: the replica would no longer match it",
                "end the replica with `windlass resume --replica none`",
            ));
        }
        let runs = all_runs(&journal)?;
        let mut limits = vec![(ended_before, String::new())];
        limits.extend(fleet_limits(&runs));
        let holders = journal.last_holders(&runs);
        let holders_of = |run: &OpenRun| -> Vec<RunId> {
            let holder = |key: &String| holders.get(&ChangeId::of(run, key)).copied();
            let keys = run.held.keys();
            keys.map(|key| holder(key).unwrap_or(run.run)).collect()
        };
        let is_holding =
            |run: &OpenRun| moved_to(run).is_none() && holders_of(run).contains(&run.run);
        for left in runs.iter().filter(|run| run.ended.is_some() && is_holding(run)) {
            // Without the run that took a change over, it would count as left behind again.
            let takers = holders_of(left);
            let has_taken = |run: &&OpenRun| run.run != left.run && takers.contains(&run.run);
            limits.extend(runs.iter().filter(has_taken).map(|taker| {
                let why = format!(
                    "run {:#} took over a change of run {:#}, so it and later runs stay",
                    taker.run, left.run
                );
                (taker.last_at, why)
            }));
        }
        let earliest = limits.into_iter().min_by_key(|(at, _)| *at);
        let (mut cutoff, mut why) = earliest.unwrap_or((ended_before, String::new()));
        for (last, first, fleet) in fleet_spans(&journal, &runs).into_iter().rev() {
            if first < cutoff && cutoff <= last {
                cutoff = first;
                why = format!(
                    "fleet {fleet:#} and its runs go only together, so later runs stay too"
                );
            }
        }
        let mut plan = PrunePlan { removed: Vec::new(), kept: Vec::new(), cutoff };
        for run in runs.iter().filter(|run| run.ended.is_some() && run.last_at < ended_before) {
            if is_holding(run) {
                plan.kept.push((run.run, "it ended with temporary changes in place".to_owned()));
            } else if run.last_at >= cutoff {
                plan.kept.push((run.run, why.clone()));
            } else {
                plan.removed.push(run.run);
            }
        }
        Ok(plan)
    }

    /// Removes the runs that ended before a time, but not what `apply` must know of their stops.
    /// A directory must have no worker.
    pub fn prune(
        &self,
        ended_before: Timestamp,
        clock: &Arc<dyn Clock>,
        archive: RunArchiver<'_>,
    ) -> Result<PrunePlan, Failure> {
        let view = self.view()?;
        if let Some(store) = self.etcd()? {
            let mut plan = self.plan_prune(ended_before)?;
            self.keep_stops(&plan)?;
            for run in std::mem::take(&mut plan.removed) {
                if let Some(damage) = self.damage_of(run)? {
                    plan.kept.push((run, damage.with_next()));
                    continue;
                }
                archive(&view, run)?;
                plan.removed.push(run);
            }
            // Only now, because the export of a fleet includes its clusters' runs.
            for run in &plan.removed {
                store.remove(*run)?;
                store.delete_value(&arrival_key(*run))?;
            }
            view.forget_reverted(&plan.removed)?;
            return Ok(plan);
        }
        // The lock comes first, so that no run is added between the exports and the removal.
        let mut journal = open_for_writing(&view.dir, clock)?;
        let plan = self.plan_prune(ended_before)?;
        for run in &plan.removed {
            archive(&view, *run)?;
        }
        self.keep_stops(&plan)?;
        journal.prune_reverted(plan.cutoff, &plan.removed)?;
        view.forget_reverted(&plan.removed)?;
        Box::new(journal).close()?;
        Ok(plan)
    }
}

/// A run that ended after an open fleet started may be one of its children.
fn fleet_limits(runs: &[OpenRun]) -> impl Iterator<Item = (Timestamp, String)> {
    let is_open_fleet = |run: &&OpenRun| RunKind::of(run) == RunKind::Fleet && run.ended.is_none();
    runs.iter().filter(is_open_fleet).map(|fleet| {
        let why = format!("it ended after open fleet {:#} started", fleet.run);
        (fleet.started_at, why)
    })
}

/// For each fleet, the last and the first end among its own run and those of its clusters, in order.
fn fleet_spans(journal: &JournalView, runs: &[OpenRun]) -> Vec<(Timestamp, Timestamp, RunId)> {
    let never = Timestamp::from_micros(i64::MAX);
    let end = |run: &OpenRun| run.ended.as_ref().map_or(never, |_| run.last_at);
    let ends: BTreeMap<RunId, Timestamp> = runs.iter().map(|run| (run.run, end(run))).collect();
    let span = |fleet: &OpenRun| {
        let records = journal.records_of(fleet.run).map_while(Result::ok);
        let clusters = runs_of_fleet(&records.collect::<Vec<_>>());
        let all = || clusters.iter().filter_map(|it| ends.get(&it.run).copied());
        let (last, first) = (all().fold(end(fleet), Ord::max), all().fold(end(fleet), Ord::min));
        (last, first, fleet.run)
    };
    let fleets = runs.iter().filter(|run| RunKind::of(run) == RunKind::Fleet);
    let mut spans: Vec<_> = fleets.map(span).collect();
    spans.sort_unstable();
    spans
}
