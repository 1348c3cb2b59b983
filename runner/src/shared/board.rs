//! The open runs of a shared journal, its claims, and what its workers have published.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use windlass_engine::journal::LockOwner;
use windlass_engine::{OpenRun, Progress, Record, RunId};
use windlass_etcd::{EtcdError, EtcdStore, claim_unit};
use windlass_history::run::recorded::ObstacleKind;

use super::outage::JournalOutage;
use crate::journal::damage_obstacles;

/// The prefix of the values that hold a [`WorkerNotice`].
pub(super) const NOTICES: &str = "worker/";

/// What a worker tells other machines. It vanishes with the worker's lease in etcd.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct WorkerNotice {
    pub(super) owner: LockOwner,
    /// Whether it takes on new runs.
    pub(super) is_server: bool,
    pub(super) units: BTreeSet<String>,
    /// The runs of its units that it leaves alone, and any run that it can't drive.
    pub(super) undriven: BTreeMap<RunId, Option<String>>,
    /// This and `status` change often, so each run has a notice of its own with only these.
    pub(super) progress: Vec<Progress>,
    pub(super) status: BTreeMap<RunId, String>,
    #[serde(default)]
    pub(super) reachability: Reachability,
}

/// By unit.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Reachability {
    /// What the worker holds, and can't reach.
    pub(super) cut_off: BTreeSet<String>,
    /// What it has reached while the holder was cut off.
    pub(super) reached: BTreeSet<String>,
}

#[derive(Default)]
pub(crate) struct JournalBoard {
    pub(super) open: BTreeMap<RunId, OpenRun>,
    /// Also of the runs that have ended since the board was read.
    pub(super) last_seq: BTreeMap<RunId, u64>,
    pub(crate) claims: BTreeMap<String, LockOwner>,
    /// By key.
    pub(super) notices: BTreeMap<String, WorkerNotice>,
}

impl JournalBoard {
    pub(crate) fn read(store: &EtcdStore) -> Result<Self, EtcdError> {
        Self::of_runs(store)?.with_workers(store)
    }

    /// Of these open runs only.
    pub(crate) fn read_for(store: &EtcdStore, open: &[&OpenRun]) -> Result<Self, EtcdError> {
        let mut board = Self::default();
        let open = open.iter().map(|state| (state.run, (*state).clone()));
        board.open.extend(open);
        board.with_workers(store)
    }

    fn with_workers(mut self, store: &EtcdStore) -> Result<Self, EtcdError> {
        self.claims = store.claims()?;
        for value in store.values(NOTICES)? {
            self.set_notice(value.key, Some(&value.text));
        }
        Ok(self)
    }

    pub(super) fn of_runs(store: &EtcdStore) -> Result<Self, EtcdError> {
        let mut board = Self::default();
        for stored in store.open_runs()? {
            let run = stored.head.run;
            board.last_seq.insert(run, stored.head.last_seq);
            let open = stored.state.filter(|state| state.ended.is_none());
            board.open.extend(open.map(|state| (run, state)));
        }
        Ok(board)
    }

    pub(super) fn last_seq(&self, run: RunId) -> u64 {
        self.last_seq.get(&run).copied().unwrap_or(0)
    }

    /// Applies a record if it is the next of its run.
    pub(super) fn apply(&mut self, record: &Record) -> bool {
        let run = record.run;
        if record.seq != self.last_seq(run) + 1 {
            return false;
        }
        self.last_seq.insert(run, record.seq);
        match self.open.get_mut(&run) {
            _ if record.event.ends_run() => drop(self.open.remove(&run)),
            Some(state) => state.apply(record),
            None => self.open.extend(OpenRun::begin(record).map(|state| (run, state))),
        }
        true
    }

    /// Returns the earlier notice. One that this build can't read counts as absent: claims alone
    /// decide who drives.
    pub(super) fn set_notice(&mut self, key: String, text: Option<&str>) -> Option<WorkerNotice> {
        match text.and_then(|text| serde_json::from_str(text).ok()) {
            Some(notice) => self.notices.insert(key, notice),
            None => self.notices.remove(&key),
        }
    }

    /// A live worker that takes on new runs.
    pub(crate) fn server(&self) -> Option<&LockOwner> {
        let server = self.notices.values().find(|notice| notice.is_server);
        server.map(|notice| &notice.owner)
    }

    pub(crate) fn holder_of(&self, run: &OpenRun) -> Option<&LockOwner> {
        self.claims.get(&unit_of(run))
    }

    /// The holder of the run's claim, or else a server that is going to claim it.
    pub(crate) fn driver_of(&self, run: &OpenRun) -> Option<&LockOwner> {
        let next = || self.server().filter(|_| !run.is_suspended());
        self.holder_of(run).or_else(next)
    }

    pub(crate) fn progress(&self) -> Vec<Progress> {
        let all = self.notices.values().flat_map(|notice| &notice.progress);
        all.cloned().collect()
    }

    /// As [`WorkerHandle::undriven`](windlass_engine::WorkerHandle::undriven), for all workers.
    pub(crate) fn undriven(&self) -> BTreeMap<RunId, Option<String>> {
        let has_news = |notice: &&WorkerNotice| !notice.undriven.is_empty();
        let workers: Vec<&WorkerNotice> = self.notices.values().filter(has_news).collect();
        let entry = |state: &OpenRun| {
            let run = state.run;
            let unit = unit_of(state);
            let mut notices = workers.iter();
            if self.claims.contains_key(&unit) {
                let holder = notices.find(|notice| notice.units.contains(&unit))?;
                return Some((run, holder.undriven.get(&run)?.clone()));
            }
            let obstacle = notices.find_map(|notice| notice.undriven.get(&run)?.clone());
            match self.driver_of(state) {
                _ if obstacle.as_deref().map(ObstacleKind::of) == Some(ObstacleKind::Damage) => {
                    Some((run, obstacle))
                }
                None if obstacle.is_none() || state.is_suspended() => Some((run, None)),
                None | Some(_) => Some((run, Some(obstacle?))),
            }
        };
        self.open.values().filter_map(entry).collect()
    }

    /// The same, with what this process knows by itself: an outage, and damage.
    pub(crate) fn undriven_in(
        &self,
        store: &EtcdStore,
        outage: Option<JournalOutage>,
    ) -> BTreeMap<RunId, Option<String>> {
        let mut undriven = self.undriven();
        if let Some(outage) = outage {
            let why = outage.failure(store.address()).with_next();
            let active = self.open.values().filter(|run| !run.is_suspended());
            undriven.extend(active.map(|run| (run.run, Some(why.clone()))));
        }
        let mut damage = damage_obstacles(store);
        damage.retain(|run, _| self.open.contains_key(run));
        undriven.extend(damage.into_iter().map(|(run, why)| (run, Some(why))));
        undriven
    }

    /// For a command, which has to ask whether etcd is full.
    pub(crate) fn undriven_now(
        &self,
        store: &EtcdStore,
    ) -> Result<BTreeMap<RunId, Option<String>>, EtcdError> {
        let is_full = !self.open.is_empty() && store.is_full()?;
        Ok(self.undriven_in(store, is_full.then_some(JournalOutage::Full)))
    }

    /// Whether each server has said why it can't drive the run.
    pub(crate) fn is_refused_by_all(&self, run: RunId) -> bool {
        let mut servers = self.notices.values().filter(|notice| notice.is_server);
        servers.all(|notice| matches!(notice.undriven.get(&run), Some(Some(_))))
    }

    pub(crate) fn open_run(&self, run: RunId) -> Option<&OpenRun> {
        self.open.get(&run)
    }
}

pub(super) fn unit_of(run: &OpenRun) -> String {
    claim_unit(run.run, run.cluster.as_deref())
}
