//! Reading a fleet from the journal, also beside a worker.

use std::collections::BTreeMap;
use std::sync::Arc;

use windlass_engine::{Clock, OpenRun, RunId};
use windlass_workflows::fleet::FleetHistory;

use super::input::fleet_input;
use crate::failure::Failure;
use crate::labels;
use crate::report::fleet::FleetTable;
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

    /// A fleet runs on the clock of its first cluster.
    pub fn clock_of_run(&self, run: &OpenRun) -> Arc<dyn Clock> {
        let first = fleet_input(run).and_then(|input| Some(input.members().next()?.1.id.clone()));
        self.clock_of(first.as_deref().or(run.cluster.as_deref()))
    }

    /// What a run works on, for people: its cluster, or the name of a fleet.
    pub fn run_label(&self, run: &OpenRun) -> String {
        match labels::name(run) {
            Some(name) => name,
            None => self.cluster_label(run.cluster.as_deref()),
        }
    }
}
