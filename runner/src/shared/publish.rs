//! Tells other machines that this worker lives, and what it is waiting for.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::sync::watch;
use windlass_engine::{RunId, WorkerHandle};

use super::blocking::unblocked;
use super::board::{Reachability, WorkerNotice, unit_of};
use super::member::JournalMember;
use crate::failure::{Failure, FailureClass};
use crate::journal::damage_obstacles;

/// Each change is a revision in etcd, so progress is published at most this often.
const PUBLISH_EVERY: Duration = Duration::from_secs(1);

/// Half of what a value may hold. A longer notice loses its progress.
const LONGEST_NOTICE: usize = 256 * 1024;

impl WorkerNotice {
    pub(super) fn new(member: &JournalMember, is_server: bool) -> Self {
        Self {
            owner: member.owner().clone(),
            is_server,
            units: BTreeSet::new(),
            undriven: BTreeMap::new(),
            progress: Vec::new(),
            status: BTreeMap::new(),
            reachability: Reachability::default(),
        }
    }

    /// Writes it unless etcd has it. The read also shows that etcd answers.
    pub(super) fn publish(mut self, member: &JournalMember) -> Result<(), Failure> {
        let mut text = self.text()?;
        if text.len() > LONGEST_NOTICE {
            self.progress.clear();
            text = self.text()?;
        }
        let key = member.notice_key();
        let stored = member.store().value(&key)?;
        member.check_health()?;
        if stored.is_none_or(|stored| stored.text != text) {
            member.session().put_value(&key, &text)?;
        }
        Ok(())
    }

    fn text(&self) -> Result<String, Failure> {
        serde_json::to_string(self).map_err(|error| {
            let message = format!("the worker's progress can't be written as JSON: {error}");
            Failure::new(FailureClass::Failed, message, "please report this bug")
        })
    }

    async fn update(&mut self, member: &JournalMember, group: &WorkerHandle) {
        // A worker that has stopped has nothing to report.
        self.progress = group.progress().await.unwrap_or_default();
        self.undriven = group.undriven().await.unwrap_or_default();
        self.units = member.units();
        self.reachability = member.reachability();
        let board = member.0.board.borrow();
        let is_ours = |run: &RunId| {
            let state = board.open.get(run);
            state.is_some_and(|state| self.units.contains(&unit_of(state)))
        };
        self.undriven
            .retain(|run, obstacle| obstacle.is_some() || is_ours(run));
        let damage = damage_obstacles(member.store());
        let damage = damage.into_iter().map(|(run, why)| (run, Some(why)));
        self.undriven.extend(damage);
        self.status.retain(|run, _| is_ours(run));
    }
}

/// `problem` receives why the last attempt failed, or `None`.
pub(super) async fn keep_publishing(
    member: JournalMember,
    group: WorkerHandle,
    mut notice: WorkerNotice,
    status: watch::Receiver<BTreeMap<RunId, String>>,
    problem: watch::Sender<Option<String>>,
) {
    loop {
        tokio::time::sleep(PUBLISH_EVERY).await;
        let mut fresh = notice.clone();
        fresh.status.clone_from(&status.borrow());
        // The group is silent while an append waits.
        let updated = tokio::time::timeout(PUBLISH_EVERY, fresh.update(&member, &group));
        if updated.await.is_ok() {
            notice = fresh;
        }
        let sent = (notice.clone(), member.clone());
        let published = unblocked(move || sent.0.publish(&sent.1)).await;
        problem.send_replace(published.err().map(|failure| failure.message));
    }
}
