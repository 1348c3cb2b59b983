//! One of the workers of a shared journal, and its claims.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use windlass_engine::journal::LockOwner;
use windlass_engine::{Clock as _, OpenRun, SystemClock};
use windlass_etcd::{EtcdClaim, EtcdSession, EtcdStore};

use super::blocking::unblocked;
use super::board::{JournalBoard, NOTICES, Reachability, unit_of};
use super::outage::JournalHealth;
use crate::failure::Failure;
use crate::host::identity::hostname;

const ASK_AGAIN_AFTER: Duration = Duration::from_millis(250);

/// This process among the workers of a journal in etcd. It is cheap to clone.
#[derive(Clone)]
pub struct JournalMember(pub(super) Arc<JournalMembership>);

pub(super) struct JournalMembership {
    pub(super) session: EtcdSession,
    owner: LockOwner,
    held: Mutex<BTreeMap<String, Weak<EtcdClaim>>>,
    /// Requests may be waiting in the inbox of a new claim.
    pub(super) claimed: Notify,
    /// Kept current by the relay.
    pub(super) board: watch::Sender<JournalBoard>,
    pub(super) health: Mutex<JournalHealth>,
    pub(super) reachability: Mutex<Reachability>,
    /// Held while a request is checked and recorded.
    pub(super) turn: tokio::sync::Mutex<()>,
    is_closed: std::sync::Once,
}

/// The right to append to the runs of one cluster. While a clone exists, this worker's appends to
/// them depend on it, also after it is lost.
#[derive(Clone)]
pub struct UnitClaim {
    claim: Arc<EtcdClaim>,
}

impl JournalMember {
    pub(crate) fn join(store: &EtcdStore) -> Result<Self, Failure> {
        let host = hostname();
        let session = store.session(&host)?;
        Ok(Self(Arc::new(JournalMembership {
            health: Mutex::new(JournalHealth::new(session.server().clone())),
            session,
            owner: LockOwner { pid: std::process::id(), host, since: SystemClock.now() },
            held: Mutex::default(),
            claimed: Notify::new(),
            board: watch::Sender::default(),
            reachability: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            is_closed: std::sync::Once::new(),
        })))
    }

    pub fn store(&self) -> &EtcdStore {
        self.0.session.store()
    }

    pub fn owner(&self) -> &LockOwner {
        &self.0.owner
    }

    /// Claims a unit, or returns its holder.
    pub async fn claim(&self, unit: &str) -> Result<Result<UnitClaim, LockOwner>, Failure> {
        let session = self.0.session.clone();
        let name = unit.to_owned();
        let claim = match unblocked(move || session.claim(&name)).await? {
            Ok(claim) => Arc::new(claim),
            Err(holder) => return Ok(Err(holder)),
        };
        let mut held = self.0.held.lock();
        held.retain(|_, claim| claim.strong_count() > 0);
        held.insert(unit.to_owned(), Arc::downgrade(&claim));
        self.0.claimed.notify_one();
        Ok(Ok(UnitClaim { claim }))
    }

    /// The holder of the run's claim, or else a server that is going to claim it.
    pub fn driver_of(&self, run: &OpenRun) -> Option<LockOwner> {
        self.0.board.borrow().driver_of(run).cloned()
    }

    /// Whether this worker holds the run's claim.
    pub fn holds(&self, run: &OpenRun) -> bool {
        self.held(&unit_of(run)).is_some()
    }

    pub(crate) fn session(&self) -> &EtcdSession {
        &self.0.session
    }

    /// Asks etcd, because the board may be behind, until it answers. The relay reports its silence.
    pub(crate) async fn holder_of(&self, unit: &str) -> Option<LockOwner> {
        loop {
            let store = self.store().clone();
            let claims = unblocked(move || store.claims()).await;
            match claims.map(|mut claims| claims.remove(unit)) {
                // A claim of this process that is about to go is no rival.
                Ok(Some(holder)) if self.is_own(&holder) => {}
                Ok(holder) => return holder,
                Err(_) => {}
            }
            tokio::time::sleep(ASK_AGAIN_AFTER).await;
        }
    }

    /// Gives up all claims at once.
    pub(crate) async fn leave(&self) {
        let member = self.clone();
        unblocked(move || member.0.close()).await;
    }

    pub(super) fn held(&self, unit: &str) -> Option<Arc<EtcdClaim>> {
        let claim = self.0.held.lock().get(unit)?.upgrade();
        claim.filter(|claim| !claim.is_lost())
    }

    pub(super) fn is_own(&self, holder: &LockOwner) -> bool {
        holder.pid == self.0.owner.pid && holder.host == self.0.owner.host
    }

    pub(super) fn units(&self) -> BTreeSet<String> {
        let mut units: BTreeSet<String> = self.0.held.lock().keys().cloned().collect();
        units.retain(|unit| self.held(unit).is_some());
        units
    }

    pub(super) fn notice_key(&self) -> String {
        format!("{NOTICES}{:016x}", self.0.session.incarnation())
    }
}

impl JournalMembership {
    fn close(&self) {
        // If etcd does not answer, the session's lease expires by itself.
        self.is_closed.call_once(|| drop(self.session.close()));
    }
}

impl Drop for JournalMembership {
    fn drop(&mut self) {
        self.close();
    }
}

impl UnitClaim {
    pub fn is_lost(&self) -> bool {
        self.claim.is_lost()
    }

    /// Completes when the claim is lost. The future keeps the claim.
    pub fn lost(&self) -> impl Future<Output = ()> + Send + use<> {
        let claim = self.claim.clone();
        async move { claim.lost().await }
    }

    /// Higher than that of any earlier claim.
    pub(crate) fn revision(&self) -> u64 {
        self.claim.fence().unsigned_abs()
    }

    /// A claim that is still in use, or that etcd does not take back now, is removed once it is
    /// dropped.
    pub(crate) async fn release(self) {
        if let Some(claim) = Arc::into_inner(self.claim) {
            drop(unblocked(move || claim.release()).await);
        }
    }
}
