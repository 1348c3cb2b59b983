//! The one connection to etcd that a runner and its clones share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use windlass_engine::journal::JournalId;
use windlass_etcd::{EtcdOptions, EtcdStore};

use super::location::EtcdLocation;
use crate::failure::Failure;

/// Is called before a journal is first used.
type FirstUse<'a> = &'a dyn Fn(&EtcdStore, JournalId) -> Result<(), Failure>;

#[derive(Default)]
pub(crate) struct LazyEtcd {
    /// With whether it is known to have the journal.
    store: Mutex<Option<(EtcdStore, Arc<AtomicBool>)>>,
}

impl LazyEtcd {
    /// `None` if etcd has no journal under the prefix.
    pub(crate) fn existing(
        &self,
        location: &EtcdLocation,
        on_first_use: FirstUse<'_>,
    ) -> Result<Option<EtcdStore>, Failure> {
        let (store, has_journal) = self.store(location)?;
        if !has_journal.load(Ordering::Relaxed) {
            let Some(journal) = store.journal_id()? else {
                return Ok(None);
            };
            on_first_use(&store, journal)?;
            has_journal.store(true, Ordering::Relaxed);
        }
        Ok(Some(store))
    }

    pub(crate) fn created(
        &self,
        location: &EtcdLocation,
        on_first_use: FirstUse<'_>,
    ) -> Result<EtcdStore, Failure> {
        let (store, has_journal) = self.store(location)?;
        if !has_journal.load(Ordering::Relaxed) {
            on_first_use(&store, store.create()?)?;
            has_journal.store(true, Ordering::Relaxed);
        }
        Ok(store)
    }

    pub(crate) fn connection(&self) -> Option<EtcdStore> {
        self.store.lock().clone().map(|(store, _)| store)
    }

    /// The next use makes a connection that knows nothing of this one.
    pub(crate) fn disconnect(&self) {
        *self.store.lock() = None;
    }

    fn store(&self, location: &EtcdLocation) -> Result<(EtcdStore, Arc<AtomicBool>), Failure> {
        let mut store = self.store.lock();
        if let Some(store) = &*store {
            return Ok(store.clone());
        }
        let connected = match &location.options {
            Some(options) => EtcdStore::connect(&location.address, options)?,
            None => EtcdStore::connect(&location.address, &EtcdOptions::from_env()?)?,
        };
        Ok(store.insert((connected, Arc::default())).clone())
    }
}
