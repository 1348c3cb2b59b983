//! The ended runs that still matter: a paused pool's certificates expire, and an outage goes on.

use std::sync::Arc;
use std::time::Duration;

use windlass_engine::{OpenRun, RunId};
use windlass_history::report::unfinished::Alarm;
use windlass_history::run::model::RunModel;
use windlass_history::run::needs::Need;
use windlass_history::run::unfinished::Unfinished;
use windlass_runner::Failure;
use windlass_workflows::paused_pool;

use super::{TrackedRun, TrackedRuns, Tracker};

/// How often a cluster is asked whether what a run has left unfinished is over.
const LOOK_EVERY: Duration = Duration::from_secs(30);

pub(super) fn still_matters(run: &OpenRun) -> bool {
    run.held.keys().any(|key| paused_pool(key).is_some()) || Unfinished::is_possible(run)
}

impl TrackedRuns {
    /// Without the changes that were reverted by hand, or that a later run has taken over.
    pub(super) fn left_run(&mut self, run: RunId) -> Option<Arc<TrackedRun>> {
        let state = self.ended.get(&run)?;
        if !still_matters(state) {
            self.left.remove(&run);
        }
        let tracked = self.left.get_mut(&run)?;
        if tracked.state().held.len() != state.held.len() {
            Arc::make_mut(tracked).watched.view.state = state.clone();
        }
        Some(tracked.clone())
    }
}

impl Tracker {
    /// The ended runs that still matter.
    pub(crate) fn left(&self) -> Vec<Arc<TrackedRun>> {
        let mut runs = self.lock();
        let ids: Vec<RunId> = runs.left.keys().copied().collect();
        let mut left: Vec<_> = ids.iter().filter_map(|run| runs.left_run(*run)).collect();
        drop(runs);
        left.retain(|tracked| self.shows(tracked.state()));
        left
    }

    /// Those that have left something unfinished.
    pub(crate) fn unfinished(&self) -> Vec<Arc<TrackedRun>> {
        let mut left = self.left();
        left.retain(|run| !Unfinished::of(&run.watched).is_empty());
        left
    }

    /// What other runs have left unfinished on this one's cluster.
    pub(super) fn other_alarms(&self, run: &OpenRun) -> Vec<Alarm> {
        let mut others = self.unfinished();
        others.retain(|other| other.state().run != run.run && other.state().cluster == run.cluster);
        let alarms = |other: &Arc<TrackedRun>| Alarm::of(&other.watched, other.now());
        others.iter().flat_map(alarms).collect()
    }

    /// The runs that need a person, open or ended.
    pub(crate) fn needing_person(&self) -> Vec<Arc<TrackedRun>> {
        let mut runs = [self.unfinished(), self.open()].concat();
        runs.retain(|run| run.need().is_some());
        runs
    }

    /// Never returns. What it finds comes back with the changes that were reverted by hand.
    pub(super) async fn keep_looking_at_unfinished(&self) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            // An alert must not depend on someone opening the page.
            self.read_ended().await;
            if let Err(failure) = self.look_at_unfinished().await {
                tracing::debug!(cause = failure.message, "could not look at what is left");
            }
            if let Err(failure) = self.look_at_open_harms().await {
                tracing::debug!(cause = failure.message, "could not look at the open runs");
            }
        }
    }

    /// People may end an outage while its run is paused, parked or at a gate.
    async fn look_at_open_harms(&self) -> Result<(), Failure> {
        let mut open = self.open();
        open.retain(|run| {
            run.need() == Some(Need::Unfinished) || !run.watched.harms_over.is_empty()
        });
        if open.is_empty() {
            return Ok(());
        }
        self.drivers.refuse_if_away()?;
        let mut runs: Vec<RunModel> = open.iter().map(|run| run.watched.clone()).collect();
        let runner = self.runner.clone();
        let look = async move {
            runner.look_at_open_harms(runs.iter_mut().collect()).await;
            runs
        };
        for seen in self.drivers.aside("harms", look)?.await {
            self.change(seen.view.state.run, |run, _| {
                if run.state().next_seq == seen.view.state.next_seq {
                    run.watched.harms_over = seen.harms_over;
                }
            });
        }
        Ok(())
    }

    async fn look_at_unfinished(&self) -> Result<(), Failure> {
        let unfinished = self.unfinished();
        let mut runs: Vec<RunModel> = unfinished.iter().map(|run| run.watched.clone()).collect();
        if runs.is_empty() {
            return Ok(());
        }
        self.drivers.refuse_if_away()?;
        let runner = self.runner.clone();
        let look = async move {
            let journal = runner.view()?;
            runner.look_at_unfinished(&journal, runs.iter_mut().collect()).await;
            Ok(())
        };
        self.drivers.aside("unfinished", look)?.await
    }
}
