//! Follows a whole journal. The stream from etcd is only a shortcut: what was delivered is tracked
//! by run and by key, so that reading the present state can replace any part of it.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use windlass_engine::journal::LockOwner;
use windlass_engine::{Record, RunId};

use crate::api::{KvChange, KvEntry, KvRange};
use crate::commit::ChainCursor;
use crate::error::{EtcdError, EtcdResult};
use crate::head::HeadEntry;
use crate::holdings::StoredClaim;
use crate::inbox::InboxRequest;
use crate::keys::KeyFolder;
use crate::store::{EtcdStore, spawn};
use crate::values::SharedValue;

/// A slow receiver holds the watch up after this many changes, and loses none.
const BACKLOG: usize = 1_024;

/// A frozen member is silent, so a read checks it after this long.
const SILENCE: Duration = Duration::from_secs(2);

/// How often the present state is read, in case a connection has died or etcd has lost an event.
const RESYNC_INTERVAL: Duration = Duration::from_secs(60);

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A change in a journal.
#[derive(Clone, Debug)]
pub enum JournalChange {
    /// Each run's events come in order, each once.
    Recorded {
        unit: String,
        record: Record,
    },
    /// May be lost for a run that had ended, if the stream is.
    Removed(RunId),
    Claim {
        unit: String,
        holder: Option<LockOwner>,
    },
    /// A shared value was written or deleted.
    Value {
        key: String,
        text: Option<String>,
    },
    /// May come more than once.
    Request(InboxRequest),
    /// The claims, values and requests that existed at the start have been delivered.
    Synced,
    /// The watch has ended.
    Failed(EtcdError),
}

impl EtcdStore {
    /// Delivers the present claims, values and requests, then every change from this call on. It
    /// outlasts outages, and ends when the receiver is dropped.
    pub fn watch(&self) -> EtcdResult<mpsc::Receiver<JournalChange>> {
        let (changes, receiver) = mpsc::channel(BACKLOG);
        let revision = self.revision()?;
        let heads = self.open_entries(&[], revision)?;
        let watcher = JournalFollower {
            store: self.clone(),
            changes,
            runs: heads.iter().map(|head| (head.run, past(head))).collect(),
            open: heads.iter().map(|head| head.run).collect(),
            listed_at: revision,
            delivered: HashMap::new(),
            commit: None,
            revision,
            synced_at: None,
            has_synced: false,
        };
        spawn("etcd-watch", move || watcher.run())?;
        Ok(receiver)
    }

    fn revision(&self) -> EtcdResult<i64> {
        Ok(self.page(&KvRange::key(&self.keys().meta()))?.revision)
    }
}

/// The revision that created a run, and the end of its history.
fn past(head: &HeadEntry) -> (i64, ChainCursor) {
    let cursor = ChainCursor { run: head.run, last: head.last(), hash: head.hash().to_owned() };
    (head.created, cursor)
}

struct JournalFollower {
    store: EtcdStore,
    changes: mpsc::Sender<JournalChange>,
    /// Without those that had ended at the start.
    runs: HashMap<RunId, (i64, ChainCursor)>,
    /// Those that may have events to come.
    open: BTreeSet<RunId>,
    /// When the heads were last read. A run that was created later may be unknown.
    listed_at: i64,
    /// The revision of each claim, value and request that was delivered.
    delivered: HashMap<String, i64>,
    /// The latest commit in the stream. It counts once its head follows.
    commit: Option<KvEntry>,
    /// Everything up to this revision was delivered.
    revision: i64,
    /// `None` if the present state must be read.
    synced_at: Option<Instant>,
    has_synced: bool,
}

impl JournalFollower {
    fn run(mut self) {
        while !self.changes.is_closed() {
            match self.follow() {
                Ok(()) => {}
                Err(EtcdError::Compacted) => self.synced_at = None,
                Err(error) if error.is_transient() || error == EtcdError::NoSpace => {
                    tracing::debug!("the watch of etcd was interrupted: {error}");
                    std::thread::sleep(RETRY_PAUSE);
                }
                Err(error) => return self.emit(JournalChange::Failed(error)),
            }
        }
    }

    fn is_synced(&self) -> bool {
        self.synced_at.is_some_and(|at| at.elapsed() < RESYNC_INTERVAL)
    }

    /// Returns when the stream should be opened again.
    fn follow(&mut self) -> EtcdResult<()> {
        // This read also finds a member with a quorum, and renews the login.
        let now = self.store.revision()?;
        // Only now, because the stream may start after a notice of that revision.
        self.store.refuse_restored()?;
        if !self.is_synced() {
            self.resync(now)?;
        }
        let all = KvRange::under(&self.store.keys().root);
        let mut stream = self.store.api().watch(&all, self.revision + 1)?;
        while !self.changes.is_closed() && self.is_synced() {
            let changes = stream.next(SILENCE)?;
            let Some(last) = changes.last().map(|change| change.entry.modified) else {
                self.store.revision()?;
                if stream.is_suspect() {
                    break;
                }
                continue;
            };
            // If this fails halfway, the stream can't be resumed.
            let synced_at = self.synced_at.take();
            for change in changes {
                self.on_change(change)?;
            }
            self.synced_at = synced_at;
            self.revision = last;
        }
        Ok(())
    }

    fn resync(&mut self, revision: i64) -> EtcdResult<()> {
        self.synced_at = None;
        self.commit = None;
        let mut removed = self.open.clone();
        let heads = self.store.some_heads(self.listed_at, removed.clone(), revision)?;
        for head in &heads {
            removed.remove(&head.run);
            self.on_head(head)?;
        }
        for run in removed {
            self.on_removal(run);
        }
        self.listed_at = revision;
        let mut deleted: HashSet<String> = self.delivered.keys().cloned().collect();
        for folder in [KeyFolder::Claim, KeyFolder::Value, KeyFolder::Inbox] {
            let range = KvRange::under(&self.store.keys().of(folder, ""));
            for entry in self.store.list(KvRange { revision, ..range })? {
                deleted.remove(&entry.key);
                self.on_put(&entry)?;
            }
        }
        for key in deleted {
            self.on_deletion(&key);
        }
        if !std::mem::replace(&mut self.has_synced, true) {
            self.emit(JournalChange::Synced);
        }
        self.revision = revision;
        self.synced_at = Some(Instant::now());
        Ok(())
    }

    fn on_change(&mut self, change: KvChange) -> EtcdResult<()> {
        let KvChange { entry, is_deletion } = change;
        let keys = self.store.keys();
        let is_commit = keys.name_in(KeyFolder::Commit, &entry.key).is_some();
        match (keys.run_in(KeyFolder::Head, &entry.key), is_deletion) {
            (Some(run), true) => self.on_removal(run),
            (Some(run), false) => self.on_head(&self.store.head_or_substitute(run, &entry)?)?,
            (None, true) => self.on_deletion(&entry.key),
            (None, false) if entry.key == keys.restored() => self.store.refuse_restored()?,
            (None, false) if is_commit => self.commit = Some(entry),
            (None, false) => self.on_put(&entry)?,
        }
        Ok(())
    }

    fn on_head(&mut self, head: &HeadEntry) -> EtcdResult<()> {
        let run = head.run;
        if self.runs.get(&run).is_some_and(|(created, _)| *created != head.created) {
            self.on_removal(run);
        }
        self.open.insert(run);
        let start = || (head.created, ChainCursor::start(run));
        let (_, cursor) = self.runs.entry(run).or_insert_with(start);
        head.check_length(Some((head.created, cursor.last)))?;
        self.store.remember_length(run, head.created, head.last());
        self.store.remember_revision(head.modified());
        let mut deliver = |record| {
            let unit = head.unit().to_owned();
            match self.changes.blocking_send(JournalChange::Recorded { unit, record }) {
                Ok(()) => ControlFlow::Continue(()),
                Err(_) => ControlFlow::Break(()),
            }
        };
        // If the commit is of no use, the read below finds out why.
        if let Some(commit) = self.commit.take()
            && let Ok(records) = cursor.advance(&self.store, &commit)
            && records.into_iter().try_for_each(&mut deliver).is_break()
        {
            return Ok(());
        }
        match self.store.follow(cursor, head, &mut deliver) {
            Ok(()) if head.position().ended => {
                self.open.remove(&run);
                Ok(())
            }
            // The removal is reported in its turn.
            Err(EtcdError::Removed(_)) => Ok(()),
            // It is among the store's damaged runs now.
            Err(error) if error.damaged_run().is_some() => Ok(()),
            outcome => outcome,
        }
    }

    fn on_removal(&mut self, run: RunId) {
        self.store.lengths().remove(&run);
        self.store.damage().remove(&run);
        self.runs.remove(&run);
        self.open.remove(&run);
        self.emit(JournalChange::Removed(run));
    }

    fn on_put(&mut self, entry: &KvEntry) -> EtcdResult<()> {
        let keys = self.store.keys();
        let known = self.delivered.get(&entry.key);
        let change = if known == Some(&entry.modified) {
            None
        } else if let Some(unit) = keys.name_in(KeyFolder::Claim, &entry.key) {
            Some(JournalChange::Claim {
                unit: unit.to_owned(),
                holder: Some(entry.parse::<StoredClaim>()?.owner),
            })
        } else if keys.name_in(KeyFolder::Inbox, &entry.key).is_some() {
            InboxRequest::of(entry, known.is_none()).map(JournalChange::Request)
        } else {
            SharedValue::of(keys, entry)
                .map(|value| JournalChange::Value { key: value.key, text: Some(value.text) })
        };
        if let Some(change) = change {
            self.delivered.insert(entry.key.clone(), entry.modified);
            self.emit(change);
        }
        Ok(())
    }

    fn on_deletion(&mut self, key: &str) {
        if self.delivered.remove(key).is_none() {
            return;
        }
        let keys = self.store.keys();
        if let Some(unit) = keys.name_in(KeyFolder::Claim, key) {
            let unit = unit.to_owned();
            self.emit(JournalChange::Claim { unit, holder: None });
        } else if let Some(key) = keys.name_in(KeyFolder::Value, key) {
            let key = key.to_owned();
            self.emit(JournalChange::Value { key, text: None });
        }
    }

    fn emit(&self, change: JournalChange) {
        // The loops end when they see that the receiver is gone.
        drop(self.changes.blocking_send(change));
    }
}
