//! The contexts that all machines of a journal in etcd know.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use windlass_etcd::{EtcdError, EtcdStore};

use crate::connect::contexts::{DIRECTORY, KnownContext};
use crate::documents::{Document, Documents};

/// A command may ask for each cluster's name many times.
const LONGEST_AGE: Duration = Duration::from_secs(30);

/// Once a relay keeps them current, no lookup asks etcd.
#[derive(Default)]
pub(crate) struct SharedContexts {
    /// By key, with the time of the lookup.
    known: Mutex<BTreeMap<String, (Instant, Option<KnownContext>)>>,
    is_followed: AtomicBool,
}

impl SharedContexts {
    /// A context is only a hint, so an outage of etcd is left for the journal to report.
    pub(crate) fn get(
        &self,
        document: &Document<KnownContext>,
        store: impl FnOnce() -> Option<EtcdStore>,
    ) -> Option<KnownContext> {
        let cached = self.known.lock().get(document.key()).cloned();
        let is_fresh = cached.as_ref().is_some_and(|it| it.0.elapsed() < LONGEST_AGE);
        let cached = cached.and_then(|(_, known)| known);
        if is_fresh || self.is_followed.load(Ordering::Relaxed) {
            return cached;
        }
        let known = match Documents::Etcd(store()?).find(document) {
            Ok(found) => found.value.unwrap_or_default(),
            Err(_) => cached,
        };
        self.set(document.key(), known.clone());
        known
    }

    /// Looks several keys up in one request. If that fails, [`get`](Self::get) asks for each.
    pub(crate) fn read_ahead(
        &self,
        mut keys: BTreeSet<String>,
        store: impl FnOnce() -> Option<EtcdStore>,
    ) {
        let is_stale = |it: &(Instant, _)| it.0.elapsed() >= LONGEST_AGE;
        keys.retain(|key| self.known.lock().get(key).is_none_or(is_stale));
        if keys.len() < 2 || self.is_followed.load(Ordering::Relaxed) {
            return;
        }
        let Some(Ok(values)) = store().map(|store| store.values(DIRECTORY)) else {
            return;
        };
        for value in values {
            if keys.remove(&value.key) {
                self.on_value(&value.key, Some(&value.text));
            }
        }
        for absent in keys {
            self.on_value(&absent, None);
        }
    }

    /// Reads them all. From now on, pass each changed value to [`on_value`](Self::on_value).
    pub(super) fn follow(&self, store: &EtcdStore) -> Result<(), EtcdError> {
        for value in store.values(DIRECTORY)? {
            self.on_value(&value.key, Some(&value.text));
        }
        self.is_followed.store(true, Ordering::Relaxed);
        Ok(())
    }

    pub(crate) fn on_value(&self, key: &str, text: Option<&str>) {
        if key.starts_with(DIRECTORY) {
            self.set(key, text.and_then(|text| serde_json::from_str(text).ok()));
        }
    }

    pub(crate) fn set(&self, key: &str, known: Option<KnownContext>) {
        self.known.lock().insert(key.to_owned(), (Instant::now(), known));
    }
}
