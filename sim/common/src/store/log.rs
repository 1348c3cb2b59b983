//! Recent changes in order, for resuming watches and point-in-time lists.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;

use super::ResourceType;

/// Older changes are dropped, since each holds a whole object. This is by the clients' clock, which
/// a fast cluster outruns.
const LIFETIME: Duration = Duration::from_mins(5);

/// So many changes stay, however old they are.
pub const ALWAYS_KEPT: usize = 1_000;

/// One write that changed something.
#[derive(Clone, Debug)]
pub struct StoreChange {
    /// The resulting resourceVersion.
    pub revision: u64,
    pub resource: ResourceType,
    pub kind: ChangeKind,
    /// The object after the change; for a removal its last state, with the removal's
    /// resourceVersion.
    pub object: Arc<Value>,
    /// The object before the change, unless it was created.
    pub previous: Option<Arc<Value>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    Added,
    Modified,
    Deleted,
}

/// The newest changes. Revisions have no gaps, so a revision is an index.
#[derive(Debug)]
pub(super) struct ChangeLog {
    changes: VecDeque<(Instant, Arc<StoreChange>)>,
    revision: u64,
    keep: usize,
}

/// The requested revision has been compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Compacted {
    /// The oldest revision a reader can resume from.
    pub(super) oldest: u64,
}

impl ChangeLog {
    pub(super) fn new(keep: usize) -> Self {
        // "0" means "any version" to clients, so an empty cluster is at 1.
        Self { changes: VecDeque::new(), revision: 1, keep }
    }

    pub(super) fn revision(&self) -> u64 {
        self.revision
    }

    pub(super) fn push(&mut self, change: StoreChange) {
        assert_eq!(change.revision, self.revision + 1, "revisions have no gaps");
        self.revision = change.revision;
        let now = Instant::now();
        self.changes.push_back((now, Arc::new(change)));
        self.compact_to(self.keep);
        while self.changes.len() > ALWAYS_KEPT && now - self.changes[0].0 > LIFETIME {
            self.changes.pop_front();
        }
    }

    pub(super) fn keep(&mut self, keep: usize) {
        self.keep = keep;
        self.compact_to(keep);
    }

    pub(super) fn compact_to(&mut self, keep: usize) {
        let surplus = self.changes.len().saturating_sub(keep);
        self.changes.drain(..surplus);
    }

    /// Changes after `revision`, oldest first.
    pub(super) fn since(
        &self,
        revision: u64,
    ) -> Result<impl DoubleEndedIterator<Item = &Arc<StoreChange>>, Compacted> {
        let oldest = self.revision - self.changes.len() as u64;
        let skip = revision.checked_sub(oldest).ok_or(Compacted { oldest })?;
        Ok(self
            .changes
            .iter()
            .skip(usize::try_from(skip).unwrap_or(usize::MAX))
            .map(|(_, change)| change))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::resources::NODES;

    fn write(log: &mut ChangeLog, changes: usize) {
        for _ in 0..changes {
            log.push(StoreChange {
                revision: log.revision() + 1,
                resource: NODES,
                kind: ChangeKind::Added,
                object: Arc::default(),
                previous: None,
            });
        }
    }

    /// Catches: a controller misses a part of a burst, or old objects pile up.
    #[tokio::test(start_paused = true)]
    async fn a_burst_stays_whole_until_it_is_old() {
        let mut log = ChangeLog::new(10_000);
        write(&mut log, 3_000);
        tokio::time::advance(LIFETIME).await;
        write(&mut log, 1);
        assert_eq!(log.since(1).map(Iterator::count), Ok(3_001));
        tokio::time::advance(Duration::from_secs(1)).await;
        write(&mut log, 1);
        assert_eq!(log.since(1).err(), Some(Compacted { oldest: 2_003 }));
    }

    #[test]
    fn readers_resume_until_the_log_is_compacted() {
        let mut log = ChangeLog::new(3);
        for revision in 2..=6 {
            let object = Arc::new(Value::Null);
            log.push(StoreChange {
                revision,
                resource: NODES,
                kind: ChangeKind::Added,
                object,
                previous: None,
            });
        }
        let read =
            |from| log.since(from).map(|changes| changes.map(|c| c.revision).collect::<Vec<_>>());
        assert_eq!(read(2), Err(Compacted { oldest: 3 }));
        assert_eq!(read(3), Ok(vec![4, 5, 6]));
        assert_eq!(read(5), Ok(vec![6]));
        assert_eq!(read(6), Ok(vec![]));
        assert_eq!(read(99), Ok(vec![]));
    }
}
