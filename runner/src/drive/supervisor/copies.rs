//! Runs of which this journal has only a copy. Their owner may end them at any time.

use std::time::Duration;

use windlass_engine::RunId;
use windlass_history::run::standing::RunOwner;

use super::Supervisor;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::owner::{LongerHistory, import_histories};
use crate::runner::Runner;

/// How long a fleet or a server's page may take to learn of the end.
const LOOK_EVERY: Duration = Duration::from_secs(60);

impl Supervisor {
    /// Closes the copy when its owner has ended the run. This does not keep the supervisor from
    /// returning.
    pub(super) fn watch_owner(&mut self, run: RunId) {
        if self.setup.member.is_some() || !self.watched.insert(run) {
            return;
        }
        let runner = self.setup.runner.reporting_to(|_| {});
        self.owners.spawn(async move { (run, await_end(&runner, run).await) });
    }

    pub(super) fn on_owner_news(
        &mut self,
        run: RunId,
        closed: Option<LongerHistory>,
    ) -> Result<(), Failure> {
        self.watched.remove(&run);
        if let Some(failure) = self.copy_in(Vec::from_iter(closed))? {
            self.setup.runner.report(RunnerEvent::RunSkipped(&failure));
        }
        Ok(())
    }

    /// Imports the histories, and takes on those of their runs that go on. A history that has
    /// changed since it was compared is no fault of the journal, so that failure is the value.
    pub(super) fn copy_in(
        &mut self,
        histories: Vec<LongerHistory>,
    ) -> Result<Option<Failure>, Failure> {
        let mut states = Vec::new();
        let group = &mut self.group;
        let imported = import_histories(&self.setup.runner, histories, &mut |history| {
            group.import(history).map(|state| states.extend(state))
        });
        let refusal = match imported {
            Err(failure) if failure.kind != FailureClass::Unavailable => return Err(failure),
            imported => imported.err(),
        };
        for state in states {
            let is_wanted = self.runs.contains_key(&state.run);
            if self.is_server() && state.ended.is_some() {
                self.runs.remove(&state.run);
            } else if self.is_server() || is_wanted {
                let unit = self.want(state, None);
                self.reconcile(&unit);
            }
        }
        Ok(refusal)
    }
}

/// The history that closes the copy. `None` as soon as the run is known to have no other owner.
async fn await_end(runner: &Runner, run: RunId) -> Option<LongerHistory> {
    let state = runner.first_state(run)?;
    let mut pause = LOOK_EVERY;
    loop {
        if let Ok(look) = runner.look_at_run(&state).await? {
            if look.standing.end.is_some() || !matches!(look.standing.owner, RunOwner::Other { .. })
            {
                return look.closed_history();
            }
            pause = look.cluster.scaled(LOOK_EVERY);
        }
        tokio::time::sleep(pause).await;
    }
}
