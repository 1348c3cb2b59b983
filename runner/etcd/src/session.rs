//! A worker's presence in the journal.

use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Weak};
use std::time::Duration;

use windlass_engine::control::Refusal;
use windlass_engine::journal::{JournalId, LockOwner};

use crate::api::ServerReport;
use crate::claim::EtcdClaim;
use crate::error::EtcdResult;
use crate::holdings::SessionHoldings;
use crate::inbox::InboxRequest;
use crate::journal::EtcdJournal;
use crate::store::{EtcdStore, spawn};

/// After a failed renewal, the next one can't wait for its turn.
const RENEWAL_RETRY: Duration = Duration::from_millis(500);

/// A lease that is renewed in the background, and replaced if it expires. Clones share it.
#[derive(Clone)]
pub struct EtcdSession {
    holdings: Arc<SessionHoldings>,
    journal_id: JournalId,
    incarnation: u64,
    server: ServerReport,
}

impl std::fmt::Debug for EtcdSession {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "EtcdSession({})", self.incarnation)
    }
}

impl EtcdStore {
    /// Starts a worker on `host`: creates the journal if needed, and tests the server.
    pub fn session(&self, host: &str) -> EtcdResult<EtcdSession> {
        let journal_id = self.create()?;
        let server = self.self_test()?;
        let incarnation = self.next_incarnation()?;
        let ttl = self.options().lease;
        let (wake, woken) = mpsc::sync_channel(1);
        let lease = self.api().grant(ttl)?;
        let holdings = Arc::new(SessionHoldings::new(self.clone(), host, lease, wake));
        let weak = Arc::downgrade(&holdings);
        spawn("etcd-lease", move || keep_alive(&weak, &woken, ttl / 3))?;
        Ok(EtcdSession { holdings, journal_id, incarnation, server })
    }
}

fn keep_alive(holdings: &Weak<SessionHoldings>, woken: &Receiver<()>, interval: Duration) {
    let mut pause = interval;
    while woken.recv_timeout(pause) != Err(RecvTimeoutError::Disconnected) {
        let Some(holdings) = holdings.upgrade().filter(|open| open.open_lease().is_ok()) else {
            return;
        };
        pause = match holdings.maintain() {
            Ok(()) => interval,
            Err(error) => {
                tracing::debug!("renewing the lease in etcd failed: {error}");
                RENEWAL_RETRY.min(interval)
            }
        };
    }
}

impl EtcdSession {
    pub fn store(&self) -> &EtcdStore {
        &self.holdings.store
    }

    pub fn journal_id(&self) -> JournalId {
        self.journal_id
    }

    /// A number that no other start of a worker on this journal has.
    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// What the self-test found.
    pub fn server(&self) -> &ServerReport {
        &self.server
    }

    /// The lease's id. It changes after a loss, and is 0 after [`Self::close`].
    pub fn lease(&self) -> i64 {
        self.holdings.lease.load(Ordering::SeqCst)
    }

    /// The journal for this worker. It waits for etcd until [`EtcdStore::stop_waiting`].
    pub fn journal(&self) -> EtcdJournal {
        EtcdJournal::new(self.store(), Some(self.holdings.clone()), self.incarnation)
    }

    /// Claims a unit if it is free, and otherwise returns its holder, which may be this session.
    pub fn claim(&self, unit: &str) -> EtcdResult<Result<EtcdClaim, LockOwner>> {
        EtcdClaim::make(&self.holdings, unit)
    }

    /// Whether this session has a claim that is not known to be lost.
    pub fn holds(&self, unit: &str) -> bool {
        let hold = self.holdings.hold(unit);
        hold.is_some_and(|hold| !*hold.lost.borrow())
    }

    /// Writes a shared value that ends with the present lease.
    pub fn put_value(&self, key: &str, text: &str) -> EtcdResult<()> {
        let put = |lease| self.store().overwrite_value(key, text, lease, None);
        self.holdings.with_lease(put).map(drop)
    }

    /// A unit's unanswered requests, oldest first, including those that an earlier holder took.
    pub fn requests(&self, unit: &str) -> EtcdResult<Vec<InboxRequest>> {
        self.holdings.requests(unit)
    }

    /// Keeps the sender from withdrawing a request. After true, pass it to the worker, then call
    /// [`Self::answer`] or [`Self::put_back`]. Handle one request of a run at a time.
    pub fn take(&self, request: &InboxRequest) -> EtcdResult<bool> {
        self.holdings.take(request)
    }

    pub fn answer(&self, request: &InboxRequest, answer: &Result<(), Refusal>) -> EtcdResult<()> {
        self.holdings.answer(request, answer)
    }

    /// Leaves a request that the worker did not decide to the next worker, or to its sender.
    pub fn put_back(&self, request: &InboxRequest) {
        self.holdings.put_back(request);
    }

    /// Ends the lease, with its values and the claims that were not released.
    pub fn close(&self) -> EtcdResult<()> {
        let lease = self.holdings.lease.swap(0, Ordering::SeqCst);
        self.holdings.wake();
        for hold in self.holdings.claims().values().flatten() {
            hold.lost.send_replace(true);
        }
        if lease == 0 {
            return Ok(());
        }
        self.store().api().revoke(lease)
    }
}
