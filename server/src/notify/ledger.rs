//! What was sent and what is still to send, in a file beside the journal or in its etcd.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use windlass_engine::RunId;
use windlass_engine::journal::private;
use windlass_runner::{Failure, FailureClass, JournalMember, UnitClaim};

use super::outbox::Outbox;

pub(super) const FILE: &str = "outbox.json";

/// Among the values of a journal in etcd.
const KEY: &str = "notify/outbox";

pub(super) enum LedgerStore {
    File(PathBuf),
    /// Only the server with the claim sends, and only what it could save.
    Shared {
        member: JournalMember,
        claim: UnitClaim,
        /// Of the value as this server last saw it; `None` once another has written it.
        revision: Option<i64>,
    },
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

impl LedgerStore {
    /// The inner error is for a ledger that is there, but unreadable.
    pub(super) fn load(&mut self) -> Result<Result<NotifyLedger, String>, Failure> {
        match self {
            Self::File(path) => Ok(NotifyLedger::load(path)
                .map_err(|error| format!("can't read {}: {error}", path.display()))),
            Self::Shared {
                member, revision, ..
            } => {
                let value = member.store().value(KEY)?;
                *revision = Some(value.as_ref().map_or(0, |value| value.revision));
                let read = value.map(|value| serde_json::from_str(&value.text));
                let read = read.transpose().map(Option::unwrap_or_default);
                Ok(read.map_err(|error| format!("can't read {KEY} in etcd: {error}")))
            }
        }
    }

    pub(super) fn save(&mut self, ledger: &NotifyLedger) -> Result<(), Failure> {
        let (store, revision) = match self {
            Self::File(path) => {
                let saved = ledger.save(path);
                return saved.map_err(|error| Failure::io("writing", path, &error));
            }
            Self::Shared {
                member, revision, ..
            } => (member.store(), revision),
        };
        let failed = |message: String| Failure::new(FailureClass::Failed, message, "retry");
        let text = serde_json::to_string(ledger).map_err(|error| failed(error.to_string()))?;
        if let Some(known) = *revision {
            // An earlier attempt without an answer may have written it, so the text decides.
            store.swap_value(KEY, known, &text)?;
            let stored = store.value(KEY)?.filter(|value| value.text == text);
            *revision = stored.map(|value| value.revision);
        }
        let replaced = || failed("another server has taken them over".to_owned());
        revision.map(drop).ok_or_else(replaced)
    }

    /// Whether another server may be sending by now.
    pub(super) fn is_lost(&self) -> bool {
        match self {
            Self::File(_) => false,
            Self::Shared {
                claim, revision, ..
            } => claim.is_lost() || revision.is_none(),
        }
    }
}

impl NotifyLedger {
    /// A missing file is an empty ledger.
    fn load(path: &Path) -> io::Result<Self> {
        match fs::read(path) {
            Ok(text) => Ok(serde_json::from_slice(&text)?),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error),
        }
    }

    /// A crash leaves the old file or the new one. The old one repeats messages with the same ids.
    fn save(&self, path: &Path) -> io::Result<()> {
        let draft = path.with_extension("new");
        let mut file = private::create(&draft)?;
        file.write_all(&serde_json::to_vec(self)?)?;
        file.sync_data()?;
        fs::rename(draft, path)
    }
}
