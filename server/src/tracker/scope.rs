//! Limits a tracker to the runs that one caller may see.

use std::sync::Arc;

use windlass_engine::{OpenRun, RunId};
use windlass_history::run::recorded::fleet_of;
use windlass_runner::{Failure, FailureClass, no_such_run, or_by_name};

use super::{TrackedRun, Tracker};
use crate::access::Caller;

impl Tracker {
    /// The same runs, without those on other clusters. They appear not to exist.
    pub(crate) fn seen_by(&self, caller: Arc<Caller>) -> Self {
        Self { shared: self.shared.clone(), caller }
    }

    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    /// A fleet shows all its clusters, so it takes a role on each.
    pub(crate) fn shows(&self, run: &OpenRun) -> bool {
        let names = || self.runner.shown_names(run);
        self.caller.sees_all() || names().iter().all(|name| self.caller.sees(name))
    }

    pub(crate) fn shows_run(&self, run: RunId) -> bool {
        if self.caller.sees_all() {
            return true;
        }
        let open = self.lock().open.get(&run).map(|it| it.tracked.clone());
        if let Some(open) = open {
            return self.shows(open.state());
        }
        let ended = self.lock().ended.get(&run).cloned();
        ended.is_some_and(|it| self.shows(&it))
    }

    pub(super) fn refuse_hidden(&self, run: RunId) -> Result<(), Failure> {
        let shown = self.shows_run(run).then_some(());
        shown.ok_or_else(|| no_such_run(&format!("{run:#}")))
    }

    /// Accepts what the command line accepts. No refusal names a run that is hidden.
    pub(crate) fn resolve(&self, text: &str) -> Result<RunId, Failure> {
        or_by_name(text, self.resolve_id(text), || {
            let mut runs = self.ended();
            runs.extend(self.open().iter().map(|run| run.state().clone()));
            self.runner.add_names(&mut runs);
            Ok(runs)
        })
    }

    fn resolve_id(&self, text: &str) -> Result<RunId, Failure> {
        let found = text.parse().or_else(|_| self.find(text));
        match found {
            _ if self.caller.sees_all() => found,
            Ok(run) if self.shows_run(run) => Ok(run),
            Err(failure) if failure.kind == FailureClass::Unavailable => Err(failure),
            Ok(_) | Err(_) => Err(no_such_run(text)),
        }
    }

    /// Who started the open fleets that wait for a run, or will at its cluster's turn.
    pub(crate) fn adopters(&self, run: RunId) -> Vec<String> {
        let starter = |fleet: &TrackedRun| {
            let progress = &fleet.watched.fleet.as_ref()?.progress;
            let planned = progress.input.members();
            let adopted = planned.filter_map(|(_, one)| Some(one.adopts.as_ref()?.run));
            let mut runs = adopted.chain(progress.members.iter().filter_map(|one| one.run));
            runs.any(|one| one == run).then(|| fleet.watched.view.by.clone())
        };
        let runs = self.lock();
        runs.open.values().filter_map(|it| starter(&it.tracked)).collect()
    }

    /// Who started a run, or its fleet. The caller need not see that fleet.
    pub(crate) fn starter(&self, run: &TrackedRun) -> Result<String, Failure> {
        let by = &run.watched.view.by;
        let Some(fleet) = fleet_of(by) else {
            return Ok(by.clone());
        };
        if let Some(open) = self.lock().open.get(&fleet) {
            return Ok(open.tracked.watched.view.by.clone());
        }
        self.drivers.refuse_if_away()?;
        self.runner.started_by(fleet)
    }
}
