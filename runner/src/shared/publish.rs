//! Tells other machines that this worker lives, and what it is waiting for.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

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
        let of_runs = self.split_off_runs(member);
        let text = self.text()?;
        let key = member.notice_key();
        let stored = member.store().value(&key)?;
        member.check_health()?;
        if stored.is_none_or(|stored| stored.text != text) {
            member.session().put_value(&key, &text)?;
        }
        publish_runs(member, of_runs)
    }

    /// By key. They have the form of a worker's notice, so that earlier builds show them too.
    fn split_off_runs(&mut self, member: &JournalMember) -> BTreeMap<String, Self> {
        let mut notices = BTreeMap::new();
        let key = |run: RunId| format!("{}/{run}", member.notice_key());
        let empty = || Self::new(member, false);
        for progress in std::mem::take(&mut self.progress) {
            let notice = notices.entry(key(progress.run)).or_insert_with(empty);
            notice.progress.push(progress);
        }
        for (run, text) in std::mem::take(&mut self.status) {
            let notice = notices.entry(key(run)).or_insert_with(empty);
            notice.status.insert(run, text);
        }
        notices
    }

    fn text(&self) -> Result<String, Failure> {
        serde_json::to_string(self).map_err(|error| {
            let message = format!("the runner's progress can't be written as JSON: {error}");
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
        self.undriven.retain(|run, obstacle| obstacle.is_some() || is_ours(run));
        let damage = damage_obstacles(member.store());
        let damage = damage.into_iter().map(|(run, why)| (run, Some(why)));
        self.undriven.extend(damage);
        self.status.retain(|run, _| is_ours(run));
    }
}

/// Writes what differs from the board. So it also writes again what an expired lease took along.
fn publish_runs(
    member: &JournalMember,
    mut wanted: BTreeMap<String, WorkerNotice>,
) -> Result<(), Failure> {
    let began = Instant::now();
    let own = format!("{}/", member.notice_key());
    for notice in wanted.values_mut() {
        if notice.text()?.len() > LONGEST_NOTICE {
            notice.progress.clear();
        }
    }
    let mut changes: Vec<(String, Option<WorkerNotice>)> = Vec::new();
    {
        let stored = &member.0.board.borrow().notices;
        let keys = stored.keys().filter(|key| key.starts_with(&own));
        let gone = keys.filter(|key| !wanted.contains_key(*key));
        changes.extend(gone.map(|key| (key.clone(), None)));
        wanted.retain(|key, notice| stored.get(key) != Some(notice));
    }
    changes.extend(wanted.into_iter().map(|(key, notice)| (key, Some(notice))));
    for (key, notice) in changes {
        match notice {
            Some(notice) => member.session().put_value(&key, &notice.text()?)?,
            None => member.store().delete_value(&key)?,
        }
        // The next round goes on. A longer one would pass for an outage of etcd.
        if began.elapsed() > PUBLISH_EVERY {
            break;
        }
    }
    Ok(())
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
