//! The runs of a journal in etcd that can't be read to their end.

use std::collections::BTreeMap;

use windlass_engine::RunId;
use windlass_engine::journal::JournalError;
use windlass_etcd::{EtcdError, EtcdStore};

use crate::failure::{Failure, etcd_cause};
use crate::runner::Runner;

/// Whether the error is the damage or the removal of one run, so that all others can be read.
pub fn is_of_one_run(error: &JournalError) -> bool {
    matches!(error, JournalError::UnknownEvent { .. })
        || etcd_cause(error).is_some_and(|cause| cause.damaged_run().is_some())
        || is_removal(error)
}

/// Whether a run was pruned or set aside while it was being read.
pub(super) fn is_removal(error: &JournalError) -> bool {
    matches!(etcd_cause(error), Some(EtcdError::Removed(_)))
}

/// Those that this process has come across.
pub(crate) fn damage_obstacles(store: &EtcdStore) -> BTreeMap<RunId, String> {
    let damaged = store.damaged_runs().into_iter();
    damaged.map(|(run, why)| (run, why.to_string())).collect()
}

impl Runner {
    /// Reads a run in etcd to its end, and returns why that fails.
    pub(crate) fn damage_of(&self, run: RunId) -> Result<Option<Failure>, Failure> {
        let damage = self.etcd()?.map(|store| store.damage_of(run));
        Ok(damage.transpose()?.flatten().map(Failure::from))
    }
}
