//! Notices a restore of etcd by what this machine remembers, and tells the other processes.
//!
//! Each append also writes this machine's key, and compares it. Nothing else writes that key, so it
//! stays behind after a restore, however far etcd's revision has advanced.

use std::path::Path;

use serde::{Deserialize, Serialize};
use windlass_engine::journal::JournalId;

use crate::api::{KvCondition, KvEntry, KvOperation, KvRange, KvTransaction, to_json, unique_id};
use crate::error::{EtcdError, EtcdResult};
use crate::keys::KeyFolder;
use crate::memory::{MachineMemory, SeenJournal};
use crate::store::{EtcdStore, modified};

/// What [`EtcdStore::guard`] adds to a transaction's comparisons.
pub(crate) const GUARD_OPERATIONS: usize = 2;

#[derive(Default, Serialize, Deserialize)]
struct StoredNotice {
    restores: u64,
    text: String,
}

impl EtcdStore {
    /// Compares the journal with what this machine has seen of it, and keeps that up to date in
    /// `dir`. Returns the sign of a restore that no one has noticed. From now on, appends and
    /// watches fail with [`EtcdError::Restored`] after a restore, or when another process notices
    /// one.
    pub fn recall(&self, journal: JournalId, dir: Option<&Path>) -> EtcdResult<Option<String>> {
        // A snapshot that is tried out elsewhere has the same id.
        let mut members = self.address().members().to_vec();
        members.sort();
        let place = blake3::hash(format!("{journal} {}", members.join(",")).as_bytes());
        let file = dir.map(|dir| dir.join(format!("seen-{}.json", &place.to_hex()[..16])));
        let seen = file.as_deref().and_then(SeenJournal::read);
        let mut seen = seen.unwrap_or_else(|| SeenJournal::fresh(unique_id(), 0));
        let (notice, mut lost) = self.compare_with(&seen)?;
        let restores = parse_notice(notice.as_ref())?.restores;
        if restores > seen.restores {
            (seen, lost) = (SeenJournal::fresh(seen.machine, restores), None);
        }
        seen.lost.clone_from(&lost);
        let notice = modified(notice.as_ref());
        *self.memory() = Some(MachineMemory { file, seen, notice });
        Ok(lost)
    }

    /// The text of the last [`record_restore`](Self::record_restore).
    pub fn restore_notice(&self) -> EtcdResult<Option<String>> {
        let entry = self.get(&self.keys().restored())?;
        let notice = entry.map(|entry| parse_notice(Some(&entry)));
        Ok(notice.transpose()?.map(|notice| notice.text))
    }

    /// Tells all other processes of a restore, and starts this machine's memory over. Returns false
    /// if one of them was first.
    pub fn record_restore(&self, text: &str) -> EtcdResult<bool> {
        let key = self.keys().restored();
        let mut memory = self.memory();
        let Some(memory) = memory.as_mut() else {
            return Ok(false);
        };
        let notice = StoredNotice { restores: memory.seen.restores + 1, text: text.to_owned() };
        let outcome = self.transact(
            vec![KvCondition::ModifiedAt(key.clone(), memory.notice)],
            vec![KvOperation::Put(key, to_json(&notice)?)],
        )?;
        if outcome.succeeded {
            memory.notice = outcome.revision;
            memory.seen = SeenJournal::fresh(memory.seen.machine.clone(), notice.restores);
            memory.save();
        }
        Ok(outcome.succeeded)
    }

    /// Keeps the sign of a restore for the next [`recall`](Self::recall).
    pub fn remember_loss(&self, sign: &str) {
        if let Some(memory) = self.memory().as_mut() {
            memory.seen.lost = Some(sign.to_owned());
            memory.save();
        }
    }

    /// Fails with [`EtcdError::Restored`] as [`recall`](Self::recall) describes.
    pub fn refuse_restored(&self) -> EtcdResult<()> {
        let known = |memory: &MachineMemory| (memory.seen.clone(), memory.notice);
        let Some((seen, known)) = self.memory().as_ref().map(known) else {
            return Ok(());
        };
        let (notice, lost) = self.compare_with(&seen)?;
        let is_news = modified(notice.as_ref()) != known;
        let lost = lost.or_else(|| is_news.then(|| "another process has noticed it".to_owned()));
        lost.map_or(Ok(()), |sign| Err(EtcdError::Restored(sign)))
    }

    /// Makes an append depend on there having been no restore.
    pub(crate) fn guard(&self, change: &mut KvTransaction) -> EtcdResult<()> {
        let memory = self.memory();
        let Some(MachineMemory { seen, notice, file }) = memory.as_ref() else {
            return Ok(());
        };
        if let Some(sign) = &seen.lost {
            return Err(EtcdError::Restored(sign.clone()));
        }
        change.when.push(KvCondition::ModifiedAt(self.keys().restored(), *notice));
        if file.is_some() {
            let key = self.keys().of(KeyFolder::Machine, &seen.machine);
            change.when.push(KvCondition::ModifiedAfter(key.clone(), seen.wrote - 1));
            change.then.push(KvOperation::Put(key, Vec::new()));
        }
        Ok(())
    }

    /// After a guarded transaction.
    pub(crate) fn remember_append(&self, revision: i64) {
        if let Some(memory) = self.memory().as_mut().filter(|it| it.file.is_some()) {
            memory.seen.wrote = memory.seen.wrote.max(revision);
            memory.seen.saw = memory.seen.saw.max(revision);
            memory.save();
        }
    }

    pub(crate) fn remember_revision(&self, revision: i64) {
        if let Some(memory) = self.memory().as_mut().filter(|it| it.seen.saw < revision) {
            memory.seen.saw = revision;
            memory.save();
        }
    }

    /// The key `restored`, and the sign of a restore.
    fn compare_with(&self, seen: &SeenJournal) -> EtcdResult<(Option<KvEntry>, Option<String>)> {
        let notice = self.keys().restored();
        let own = self.keys().of(KeyFolder::Machine, &seen.machine);
        let reads = [&notice, &own].map(|key| KvOperation::Read(KvRange::key(key)));
        let now = self.transact(Vec::new(), reads.into())?;
        let entry = |key: &str| now.entries.iter().find(|entry| entry.key == key);
        let lost = if now.revision < seen.saw {
            let was = seen.saw;
            Some(format!("etcd's revision went back from {was} to {}", now.revision))
        } else if modified(entry(&own)) < seen.wrote {
            let wrote = seen.wrote;
            Some(format!("etcd has lost what was written at revision {wrote}"))
        } else if parse_notice(entry(&notice))?.restores < seen.restores {
            Some("etcd has lost the notice of an earlier restore".to_owned())
        } else {
            None
        };
        Ok((entry(&notice).cloned(), seen.lost.clone().or(lost)))
    }
}

fn parse_notice(entry: Option<&KvEntry>) -> EtcdResult<StoredNotice> {
    entry.map_or_else(|| Ok(StoredNotice::default()), KvEntry::parse)
}
