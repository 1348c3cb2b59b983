//! What was sent and what is still to send.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use windlass_engine::RunId;
use windlass_runner::documents::{Document, Documents, Revision};
use windlass_runner::{Failure, FailureClass, JournalMember, UnitClaim};

use super::outbox::Outbox;

pub(super) struct LedgerStore {
    documents: Documents,
    /// Of the servers of a shared journal, only the one with the claim sends, and only what it could
    /// save.
    claim: Option<UnitClaim>,
    /// Of the ledger as this server last saw it; `None` once another has written it.
    revision: Option<Revision>,
}

/// Its size depends on the open runs and the targets, not on the journal's past.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct NotifyLedger {
    /// The journal's events up to this number have been queued.
    pub(super) through: u64,
    /// In a shared journal instead: the recent runs whose end has been queued.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) ended: BTreeSet<RunId>,
    /// In a shared journal: for each open fleet, the last wave whose start has been queued.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) waves: BTreeMap<RunId, usize>,
    /// By the target's name.
    pub(super) outboxes: BTreeMap<String, Outbox>,
}

fn outbox() -> Document<NotifyLedger> {
    Document::named("outbox.json", "notify/outbox", "delete it")
}

impl LedgerStore {
    pub(super) fn in_directory(dir: &Path) -> Self {
        Self {
            documents: Documents::in_directory(dir),
            claim: None,
            revision: Some(Revision::default()),
        }
    }

    pub(super) fn shared(member: &JournalMember, claim: UnitClaim) -> Self {
        Self {
            documents: Documents::Etcd(member.store().clone()),
            claim: Some(claim),
            revision: None,
        }
    }

    pub(super) fn is_shared(&self) -> bool {
        self.claim.is_some()
    }

    /// The inner error is for a ledger that is there, but unreadable. A missing one is empty.
    pub(super) fn load(&mut self) -> Result<Result<NotifyLedger, Failure>, Failure> {
        match self.documents.find(&outbox()) {
            Ok(found) => {
                self.revision = Some(found.revision);
                Ok(found.value.map(Option::unwrap_or_default))
            }
            Err(failure) if self.is_shared() => Err(failure),
            // Unlike etcd, a file does not come back by itself.
            Err(failure) => Ok(Err(failure)),
        }
    }

    /// A crash leaves the old ledger or the new one. The old one repeats messages with the same ids.
    pub(super) fn save(&mut self, ledger: &NotifyLedger) -> Result<(), Failure> {
        if let Some(known) = self.revision {
            self.revision = self.documents.swap(&outbox(), known, ledger)?;
        }
        if self.revision.is_none() {
            let message = "another server has taken them over";
            return Err(Failure::new(FailureClass::Failed, message, "retry"));
        }
        Ok(())
    }

    /// Whether another server may be sending by now.
    pub(super) fn is_lost(&self) -> bool {
        self.revision.is_none() || self.claim.as_ref().is_some_and(UnitClaim::is_lost)
    }
}
