//! What a cluster's lease says of the owners of its runs. It has no I/O.

use std::time::Duration;

use windlass_cluster::lease::{Adopter, Holder, LeaseRecord, StopList};
use windlass_engine::{RunId, Timestamp};
use windlass_history::run::standing::RunOwner;

/// One reading of a cluster's lease, as this journal sees it.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaseReading {
    /// `None` if the cluster has no lease.
    pub(crate) record: Option<LeaseRecord>,
    /// This journal's id. `None` until it is first written.
    pub(crate) journal: Option<String>,
    /// Describes a runner that keeps renewing the lease, unless it is this journal's.
    pub(crate) driver: Option<String>,
}

impl LeaseReading {
    /// It trusts the time of the last renewal, which is enough for advice: a
    /// takeover watches the lease.
    pub(crate) fn new(
        record: Option<LeaseRecord>,
        us: Option<&Holder>,
        now: Timestamp,
        clock_skew: Duration,
    ) -> Self {
        let is_live = |lease: &&LeaseRecord| {
            let is_fresh = |at| now.since(at) < lease.term + clock_skew;
            let is_ours = us.is_some_and(|us| lease.is_of(us));
            !lease.is_free() && !is_ours && lease.owner.renewed.is_some_and(is_fresh)
        };
        let live = record.as_ref().filter(is_live);
        Self {
            driver: live.map(|lease| lease.owner.describe(now)),
            journal: us.map(|us| us.journal.clone()),
            record,
        }
    }

    pub(crate) fn position(&self, run: RunId) -> Option<&str> {
        Some(self.record.as_ref()?.positions().get(&run)?)
    }

    pub(crate) fn stops(&self) -> StopList {
        let stops = self.record.as_ref().map(LeaseRecord::stops);
        stops.cloned().unwrap_or_default()
    }

    /// The journal or runbook that has adopted the run last.
    pub(crate) fn adopter(&self, run: RunId) -> Option<&str> {
        Some(&self.record.as_ref()?.adopter(run)?.journal)
    }

    /// The journal or runbook that has had the run since `origin` last wrote it. An adoption that is
    /// repeated has left its own mark already.
    pub(crate) fn owner_after(&self, run: RunId, origin: &str) -> Option<&str> {
        let mark = self.record.as_ref()?.adopter(run)?;
        let owner = if self.is_ours(run) && mark.journal != origin {
            mark.after.as_deref()?
        } else {
            &mark.journal
        };
        (owner != origin).then_some(owner)
    }

    /// Whether a run that this journal has is still its own.
    pub(crate) fn is_ours(&self, run: RunId) -> bool {
        self.adopter(run).is_none_or(|it| Some(it) == self.journal.as_deref())
    }

    pub(crate) fn is_with_runbook(&self, run: RunId) -> bool {
        let adopter = self.record.as_ref().and_then(|it| it.adopter(run));
        adopter.is_some_and(Adopter::is_runbook)
    }

    /// A run that no one has adopted belongs to `starter`, the journal that has it.
    pub(super) fn owner(&self, run: RunId, starter: Option<&str>) -> RunOwner {
        if self.is_with_runbook(run) {
            return RunOwner::Runbook;
        }
        let record = self.record.as_ref();
        let adopter = record.and_then(|it| it.adopter(run));
        let journal = self.adopter(run).or(starter);
        if journal.is_some() && journal == self.journal.as_deref() {
            return RunOwner::Here;
        }
        let holder = record.and_then(LeaseRecord::holding_journal);
        let who = adopter.map(|it| &it.who).or(record.map(|it| &it.owner.who));
        RunOwner::Other {
            journal: journal.map(str::to_owned),
            who: who.map_or("another machine", String::as_str).to_owned(),
            is_live: self.driver.is_some() && journal.is_none_or(|it| holder == Some(it)),
        }
    }
}
