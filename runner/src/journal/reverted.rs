//! The changes of ended runs that the cluster no longer has. An ended run takes no more events, so
//! they are kept beside the log.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use windlass_activities::openshift::workloads::LeftOutage;
use windlass_engine::journal::private;
use windlass_engine::{OpenRun, RunEnd, RunId, Timestamp};
use windlass_history::run::change::{ChangeId, has_leftovers};
use windlass_history::run::model::RunModel;
use windlass_history::run::recorded::{PLAIN_CANCEL, split_continuation};
use windlass_history::run::unfinished::OUTAGE;
use windlass_workflows::paused_pool;

use super::view::JournalView;
use crate::documents::Document;
use crate::failure::Failure;

const REVERTED: Document<RevertedChanges> =
    Document::new("reverted.json", "`windlass leftovers` looks for them again");

/// What people have reverted by hand, by run.
#[derive(Default, Serialize, Deserialize)]
pub struct RevertedChanges(BTreeMap<RunId, RevertedOfRun>);

#[derive(Default, Serialize, Deserialize)]
struct RevertedOfRun {
    /// A run of a restored journal may end a second time, with other changes.
    ended_at: Timestamp,
    keys: BTreeSet<String>,
}

impl RevertedChanges {
    /// Removes them from a run's state.
    pub fn apply_to(&self, run: &mut OpenRun) {
        if let Some(reverted) = self.0.get(&run.run)
            && reverted.ended_at == run.last_at
        {
            retain_leftovers(run, |key| !reverted.keys.contains(key));
        }
    }

    /// The same for a model, which also learns whether its outage is over.
    pub fn apply_to_model(&self, model: &mut RunModel) {
        let run = &mut model.view.state;
        self.apply_to(run);
        model.is_outage_over = self.0.get(&run.run).is_some_and(|reverted| {
            reverted.ended_at == run.last_at && reverted.keys.contains(OUTAGE)
        });
    }

    pub(crate) fn add(&mut self, run: &OpenRun, key: &str) {
        let reverted = self.0.entry(run.run).or_default();
        if reverted.ended_at != run.last_at {
            reverted.ended_at = run.last_at;
            reverted.keys.clear();
        }
        reverted.keys.insert(key.to_owned());
    }
}

/// Keeps some changes of an ended run. The advice to continue goes with its last paused pool.
pub fn retain_leftovers(run: &mut OpenRun, is_left: impl Fn(&str) -> bool) {
    if run.ended.is_none() || run.held.keys().all(|key| is_left(key)) {
        return;
    }
    run.held.retain(|key, _| is_left(key));
    if run.held.keys().all(|key| paused_pool(key).is_none())
        && let Some(RunEnd::Failed(error) | RunEnd::Cancelled(error)) = &mut run.ended
    {
        *error = split_continuation(error).0;
        // Only a cancellation has no cause of its own.
        if error.is_empty() {
            error.push_str(PLAIN_CANCEL);
        }
    }
}

impl JournalView {
    /// Empty if the record can't be read: the changes then count as left until the next look.
    pub fn reverted(&self) -> RevertedChanges {
        match self.documents().read(&REVERTED) {
            Ok(reverted) => reverted.unwrap_or_default(),
            Err(failure) => {
                tracing::warn!("the record of reverted changes is ignored: {failure}");
                RevertedChanges::default()
            }
        }
    }

    /// Of two writers the last one wins. The next look finds again what the other had seen.
    pub(crate) fn save_reverted(&self, reverted: &RevertedChanges) -> Result<(), Failure> {
        if self.etcd().is_none() {
            // Reading a colleague's journal is allowed, so nothing has refused it yet.
            private::check(&self.dir)?;
        }
        self.documents().write(&REVERTED, reverted)
    }

    /// Drops the record of runs that were pruned.
    pub(crate) fn forget_reverted(&self, runs: &[RunId]) -> Result<(), Failure> {
        let mut reverted = self.reverted();
        if !runs.iter().any(|run| reverted.0.contains_key(run)) {
            return Ok(());
        }
        reverted.0.retain(|run, _| !runs.contains(run));
        self.save_reverted(&reverted)
    }

    /// Removes the changes of ended runs that were reverted by hand.
    pub(super) fn drop_reverted(&self, runs: &mut [OpenRun]) {
        if runs.iter().any(has_leftovers) {
            let reverted = self.reverted();
            for run in runs {
                reverted.apply_to(run);
            }
        }
    }

    /// Removes what is no longer an ended run's to revert or finish.
    pub(crate) fn drop_settled(&self, model: &mut RunModel) {
        let run = &model.view.state;
        if has_leftovers(run) || LeftOutage::of(run).is_some() {
            self.reverted().apply_to_model(model);
            self.drop_taken_over(&mut model.view.state);
        }
    }

    /// Removes the changes of an ended run that a later run took over.
    pub(super) fn drop_taken_over(&self, run: &mut OpenRun) {
        if has_leftovers(run)
            && let Some(cluster) = run.cluster.clone()
        {
            let holders = self.last_holders(&self.runs_on(&cluster).runs);
            let before = run.clone();
            retain_leftovers(run, |key| {
                let holder = holders.get(&ChangeId::of(&before, key));
                holder.is_none_or(|holder| *holder == before.run)
            });
        }
    }
}
