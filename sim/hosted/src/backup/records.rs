//! What happened in backups, restores and moves, for the checks after a run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use crate::state::ClusterKey;

#[derive(Debug, Default)]
pub(super) struct RecoveryFacts {
    pub(super) violations: BTreeSet<String>,
    /// The infra ids whose OIDC documents are in the bucket that both operators write to.
    pub(super) oidc_documents: BTreeSet<String>,
    /// The infra id of each AWS cluster, by management cluster, while it exists there.
    pub(super) oidc_users: BTreeMap<(ClusterKey, usize), String>,
    /// The management cluster that each API's DNS name leads to, once it has changed.
    pub(super) names: BTreeMap<ClusterKey, usize>,
}

/// Clones share the facts.
#[derive(Clone, Debug, Default)]
pub(super) struct RecoveryRecords(Arc<Mutex<RecoveryFacts>>);

impl RecoveryRecords {
    pub(super) fn facts(&self) -> MutexGuard<'_, RecoveryFacts> {
        self.0.lock()
    }

    pub(super) fn violation(&self, text: String) {
        self.facts().violations.insert(text);
    }
}

impl RecoveryFacts {
    pub(super) fn infra_id(&self, cluster: &str) -> Option<String> {
        let mut users = self.oidc_users.iter();
        let found = users.find(|((key, _), _)| key.name == cluster);
        found.map(|(_, infra_id)| infra_id.clone())
    }
}
