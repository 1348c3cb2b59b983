//! A member's keys, with their history.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use windlass_sim_common::machine_daemon::frame;

use crate::etcd::backend::EtcdAlarm;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct KeyDatabase {
    pub(super) revision: u64,
    pub(super) compacted: Option<u64>,
    /// Each with the id of its member, which a restore does not change.
    pub(super) alarms: BTreeSet<(u64, EtcdAlarm)>,
    /// The size that it stands for.
    pub(super) weight: u64,
    /// Revision, key and value; no value is a deletion.
    history: Vec<(u64, String, Option<String>)>,
}

/// A key that exists.
pub(super) struct StoredKey<'a> {
    pub(super) value: &'a str,
    pub(super) created: u64,
    pub(super) modified: u64,
    pub(super) version: u64,
}

impl Default for KeyDatabase {
    fn default() -> Self {
        Self { revision: 1, compacted: None, alarms: BTreeSet::new(), weight: 0, history: vec![] }
    }
}

impl KeyDatabase {
    pub(super) fn decode(file: &[u8]) -> Option<Self> {
        serde_json::from_slice(frame::content(file)?).ok()
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let content = serde_json::to_vec(self).expect("numbers and strings serialize");
        frame::wrap(&content, self.weight)
    }

    pub(super) fn size(&self) -> u64 {
        frame::weight(&self.encode())
    }

    /// The number of stored revisions, which `snapshot status` counts as keys.
    pub(super) fn entries(&self) -> usize {
        self.history.len()
    }

    pub(super) fn set(&mut self, key: &str, value: Option<&str>) {
        let last = || self.history.iter().rfind(|(_, other, _)| other == key);
        // Deleting a missing key makes no revision.
        if value.is_some() || last().is_some_and(|(.., value)| value.is_some()) {
            self.revision += 1;
            let entry = (self.revision, key.to_owned(), value.map(str::to_owned));
            self.history.push(entry);
        }
    }

    pub(super) fn keys(&self) -> BTreeMap<&str, StoredKey<'_>> {
        let mut keys: BTreeMap<&str, StoredKey<'_>> = BTreeMap::new();
        for (revision, key, value) in &self.history {
            let before = keys.remove(key.as_str());
            if let Some(value) = value {
                let stored = StoredKey {
                    value,
                    created: before.as_ref().map_or(*revision, |before| before.created),
                    modified: *revision,
                    version: before.map_or(1, |before| before.version + 1),
                };
                keys.insert(key, stored);
            }
        }
        keys
    }

    /// Moves the revision ahead, and drops the history before it.
    pub(super) fn bump_and_compact(&mut self, by: u64) {
        let current: BTreeSet<u64> = self.keys().values().map(|key| key.modified).collect();
        self.history.retain(|entry| current.contains(&entry.0));
        self.revision = self.revision.saturating_add(by);
        self.compacted = Some(self.revision);
    }

    /// The hash of the history up to a revision.
    pub(super) fn hash(&self, revision: u64) -> u32 {
        let mut hasher = blake3::Hasher::new();
        for (at, key, value) in self.history.iter().filter(|entry| entry.0 <= revision) {
            hasher.update(&at.to_be_bytes()).update(key.as_bytes());
            hasher.update(&[0, u8::from(value.is_some())]);
            hasher.update(value.as_deref().unwrap_or_default().as_bytes());
        }
        let [a, b, c, d, ..] = *hasher.finalize().as_bytes();
        u32::from_be_bytes([a, b, c, d])
    }
}
