//! The one connection to etcd that a runner and its clones share.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use windlass_etcd::{EtcdOptions, EtcdStore};

use super::location::EtcdLocation;
use crate::failure::Failure;

#[derive(Default)]
pub(crate) struct LazyEtcd {
    store: Mutex<Option<EtcdStore>>,
    has_journal: AtomicBool,
}

impl LazyEtcd {
    /// `None` if etcd has no journal under the prefix.
    pub(crate) fn existing(&self, location: &EtcdLocation) -> Result<Option<EtcdStore>, Failure> {
        let store = self.store(location)?;
        if !self.has_journal.load(Ordering::Relaxed) && store.journal_id()?.is_none() {
            return Ok(None);
        }
        self.has_journal.store(true, Ordering::Relaxed);
        Ok(Some(store))
    }

    pub(crate) fn created(&self, location: &EtcdLocation) -> Result<EtcdStore, Failure> {
        let store = self.store(location)?;
        if !self.has_journal.load(Ordering::Relaxed) {
            store.create()?;
            self.has_journal.store(true, Ordering::Relaxed);
        }
        Ok(store)
    }

    fn store(&self, location: &EtcdLocation) -> Result<EtcdStore, Failure> {
        let mut store = self.store.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(store) = &*store {
            return Ok(store.clone());
        }
        let connected = match &location.options {
            Some(options) => EtcdStore::connect(&location.address, options)?,
            None => EtcdStore::connect(&location.address, &EtcdOptions::from_env()?)?,
        };
        Ok(store.insert(connected).clone())
    }
}
