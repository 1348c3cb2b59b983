//! Reading a fleet from the journal, also beside a worker.

use std::collections::BTreeMap;

use windlass_engine::{OpenRun, Record, RunId};
use windlass_history::report::fleet::FleetTable;
use windlass_history::report::fleet_audit::{ClusterRun, runs_of_fleet};
use windlass_history::run::model::RunModel;
use windlass_workflows::fleet::FleetHistory;

use crate::failure::Failure;
use crate::inspect::models::RunModels;
use crate::runner::Runner;

impl Runner {
    /// `None` unless the run is a fleet. A damaged history counts as far as it can be read.
    pub fn fleet_table(&self, run: RunId) -> Result<Option<FleetTable>, Failure> {
        let journal = self.view()?;
        let mut records = journal.records_of(run).map_while(Result::ok);
        let begin = |first| FleetHistory::begin(&first).zip(OpenRun::begin(&first));
        let Some((mut history, mut state)) = records.next().and_then(begin) else {
            return Ok(None);
        };
        for record in records {
            history.apply(&record);
            state.apply(&record);
        }
        let runs = journal.open_runs().runs.into_iter();
        let open: BTreeMap<RunId, OpenRun> = runs.map(|run| (run.run, run)).collect();
        let now = self.clock_of_run(&state).now();
        let child = |run| open.get(&run).cloned();
        let table = FleetTable::of(&state, &history, child, now);
        Ok(Some(table.completed(&self.hints(&state))))
    }

    /// Like [`Self::fleet_table`], with what each cluster needs and when it is expected.
    pub async fn fleet_outlook(&self, fleet: &RunModel) -> Result<Option<FleetTable>, Failure> {
        let Some(table) = self.fleet_table(fleet.view.state.run)? else {
            return Ok(None);
        };
        let journal = self.view()?;
        let children = table.open_runs();
        let mut open = journal.open_runs().runs;
        open.retain(|run| children.contains(&run.run));
        let mut models = RunModels::default();
        models.refresh(self, &journal, &open).await?;
        let table = table.with_outlook(fleet, |run| models.get(run));
        let table = table.with_leftovers(|run| Some(journal.run(run).ok()?.view.state));
        Ok(Some(table.completed(&fleet.hints)))
    }

    /// The runs of a fleet's clusters, each as far as it is readable. One that this journal lacks
    /// has no records. Empty unless the history is a fleet's.
    pub fn fleet_runs(&self, fleet: &[Record]) -> Result<Vec<ClusterRun>, Failure> {
        let mut runs = runs_of_fleet(fleet);
        if runs.is_empty() {
            return Ok(runs);
        }
        let ids: Vec<RunId> = runs.iter().map(|one| one.run).collect();
        let positions: BTreeMap<RunId, usize> = ids.iter().copied().zip(0..).collect();
        for record in self.view()?.records_of_each(&ids) {
            runs[positions[&record.run]].records.push(record);
        }
        // In etcd, only a run's own history shows that it is damaged.
        for one in &mut runs {
            if self.is_shared() && one.ended_at().is_none() {
                one.records = self.history(one.run)?;
            }
        }
        Ok(runs)
    }
}
