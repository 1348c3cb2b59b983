//! Small texts that all users of a journal share.

use crate::api::{KvCondition, KvEntry, KvOperation, KvRange, unique_id};
use crate::error::{ErrorText, EtcdError, EtcdResult};
use crate::keys::{JournalKeys, KeyFolder};
use crate::store::{EtcdStore, MAX_RACES, contended, modified};

const MAX_VALUE_BYTES: usize = 512 << 10;

/// A text under a key of the caller's choice.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SharedValue {
    pub key: String,
    pub text: String,
    /// Changes with each write; see [`EtcdStore::swap_value`].
    pub revision: i64,
}

impl SharedValue {
    /// A stored value is the id of its write, a space, and the text.
    pub(crate) fn of(keys: &JournalKeys, entry: &KvEntry) -> Option<Self> {
        let stored = String::from_utf8_lossy(&entry.value);
        Some(Self {
            key: keys.name_in(KeyFolder::Value, &entry.key)?.to_owned(),
            text: stored.split_once(' ')?.1.to_owned(),
            revision: entry.modified,
        })
    }
}

impl EtcdStore {
    pub fn value(&self, key: &str) -> EtcdResult<Option<SharedValue>> {
        let entry = self.get(&self.keys().of(KeyFolder::Value, key))?;
        Ok(entry.and_then(|entry| SharedValue::of(self.keys(), &entry)))
    }

    /// The values whose keys start with a text, sorted by key.
    pub fn values(&self, prefix: &str) -> EtcdResult<Vec<SharedValue>> {
        let entries = self.list(KvRange::under(&self.keys().of(KeyFolder::Value, prefix)))?;
        let value = |entry| SharedValue::of(self.keys(), entry);
        Ok(entries.iter().filter_map(value).collect())
    }

    /// Creates or replaces a value of up to 512 KiB.
    pub fn put_value(&self, key: &str, text: &str) -> EtcdResult<()> {
        self.overwrite_value(key, text, 0, None).map(drop)
    }

    /// Writes a value if its revision is still the given one; 0 means that it does not exist.
    ///
    /// If an answer is lost and another writer replaces the value at once, this returns false for
    /// a write that took place.
    pub fn swap_value(&self, key: &str, revision: i64, text: &str) -> EtcdResult<bool> {
        let key = self.keys().of(KeyFolder::Value, key);
        self.write_value(&key, revision, text, 0, None)
    }

    pub fn delete_value(&self, key: &str) -> EtcdResult<()> {
        let key = self.keys().of(KeyFolder::Value, key);
        for _ in 0..MAX_RACES {
            let Some(entry) = self.get(&key)? else {
                return Ok(());
            };
            let is_unchanged = KvCondition::ModifiedAt(key.clone(), entry.modified);
            let delete = KvOperation::Delete(KvRange::key(&key));
            if self.transact(vec![is_unchanged], vec![delete])?.succeeded {
                return Ok(());
            }
        }
        Err(contended(&key))
    }

    /// Compares the revision even here, or a delayed attempt could replace a newer value. Returns
    /// false if `guard` does not hold. The lease 0 is none.
    pub(crate) fn overwrite_value(
        &self,
        key: &str,
        text: &str,
        lease: i64,
        guard: Option<&KvCondition>,
    ) -> EtcdResult<bool> {
        let key = self.keys().of(KeyFolder::Value, key);
        let read = KvOperation::Read(KvRange { keys_only: true, ..KvRange::key(&key) });
        for _ in 0..MAX_RACES {
            let found = self.transact(guard.cloned().into_iter().collect(), vec![read.clone()])?;
            if !found.succeeded {
                return Ok(false);
            }
            if self.write_value(&key, modified(found.entries.first()), text, lease, guard)? {
                return Ok(true);
            }
        }
        Err(contended(&key))
    }

    fn write_value(
        &self,
        key: &str,
        revision: i64,
        text: &str,
        lease: i64,
        guard: Option<&KvCondition>,
    ) -> EtcdResult<bool> {
        if text.len() > MAX_VALUE_BYTES {
            return Err(EtcdError::Rejected(ErrorText::new(format!(
                "the value of {key} has {} bytes, over the limit of {MAX_VALUE_BYTES}",
                text.len()
            ))));
        }
        let value = format!("{} {text}", unique_id()).into_bytes();
        let mut when = vec![KvCondition::ModifiedAt(key.to_owned(), revision)];
        when.extend(guard.cloned());
        let put = KvOperation::PutLeased(key.to_owned(), value.clone(), lease);
        Ok(self.transact(when, vec![put])?.succeeded
            || self.get(key)?.is_some_and(|entry| entry.value == value))
    }
}
