//! What was sent and what is still to send, in a file beside the journal.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind, Write as _};
use std::path::Path;

use serde::{Deserialize, Serialize};
use windlass_engine::journal::private;

use super::outbox::Outbox;

pub(super) const FILE: &str = "outbox.json";

/// Its size depends on the open runs and the targets, not on the journal's past.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct NotifyLedger {
    /// The journal's events up to this number have been queued.
    pub(super) through: u64,
    /// By the target's name.
    pub(super) outboxes: BTreeMap<String, Outbox>,
}

impl NotifyLedger {
    /// A missing file is an empty ledger.
    pub(super) fn load(path: &Path) -> io::Result<Self> {
        match fs::read(path) {
            Ok(text) => Ok(serde_json::from_slice(&text)?),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error),
        }
    }

    /// A crash leaves the old file or the new one. The old one repeats messages with the same ids.
    pub(super) fn save(&self, path: &Path) -> io::Result<()> {
        let draft = path.with_extension("new");
        let mut file = private::create(&draft)?;
        file.write_all(&serde_json::to_vec(self)?)?;
        file.sync_data()?;
        fs::rename(draft, path)
    }
}
