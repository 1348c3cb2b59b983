//! What a session holds: its lease, its claims, and the requests that it has taken.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, mpsc};

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use windlass_engine::control::{Action, RECOVERY_SIGNAL, Request};
use windlass_engine::journal::LockOwner;
use windlass_engine::{Clock as _, Event, NewEvent, SystemClock};

use crate::api::{KvCondition, KvEntry, KvOperation, KvRange};
use crate::error::{ErrorText, EtcdError, EtcdResult};
use crate::keys::KeyFolder;
use crate::store::EtcdStore;

/// The value of a claim's key.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredClaim {
    pub(crate) owner: LockOwner,
    /// The id of the write that made it.
    pub(crate) write: String,
}

/// A claim that this session made and has not dropped. It may have been lost.
#[derive(Clone)]
pub(crate) struct ClaimHold {
    /// The revision that created its key.
    pub(crate) fence: i64,
    pub(crate) owner: LockOwner,
    pub(crate) lost: Arc<watch::Sender<bool>>,
}

pub(crate) struct TakenRequest {
    pub(crate) request: Request,
    /// The claim that it was taken under; 0 while it is being taken.
    pub(crate) fence: i64,
}

pub(crate) struct SessionHoldings {
    pub(crate) store: EtcdStore,
    pub(crate) host: String,
    /// 0 once the session is closed.
    pub(crate) lease: AtomicI64,
    /// `None` while a claim is being made.
    claims: Mutex<HashMap<String, Option<ClaimHold>>>,
    /// By key, so oldest first.
    taken: Mutex<BTreeMap<String, TakenRequest>>,
    wake: mpsc::SyncSender<()>,
}

impl SessionHoldings {
    pub(crate) fn new(
        store: EtcdStore,
        host: &str,
        lease: i64,
        wake: mpsc::SyncSender<()>,
    ) -> Self {
        Self {
            store,
            host: host.to_owned(),
            lease: AtomicI64::new(lease),
            claims: Mutex::default(),
            taken: Mutex::default(),
            wake,
        }
    }

    pub(crate) fn claims(&self) -> MutexGuard<'_, HashMap<String, Option<ClaimHold>>> {
        self.claims.lock()
    }

    pub(crate) fn hold(&self, unit: &str) -> Option<ClaimHold> {
        self.claims().get(unit).cloned().flatten()
    }

    pub(crate) fn taken(&self) -> MutexGuard<'_, BTreeMap<String, TakenRequest>> {
        self.taken.lock()
    }

    pub(crate) fn owner(&self) -> LockOwner {
        LockOwner { pid: std::process::id(), host: self.host.clone(), since: SystemClock.now() }
    }

    /// Calls `write` with the lease, and once more with a new one if that has expired.
    pub(crate) fn with_lease<T>(&self, write: impl Fn(i64) -> EtcdResult<T>) -> EtcdResult<T> {
        let lease = self.open_lease()?;
        match write(lease) {
            Err(EtcdError::LeaseGone) => {
                self.replace_lease(lease)?;
                write(self.open_lease()?)
            }
            outcome => outcome,
        }
    }

    pub(crate) fn open_lease(&self) -> EtcdResult<i64> {
        match self.lease.load(Ordering::SeqCst) {
            0 => Err(EtcdError::Rejected(ErrorText::new("this runner has stopped"))),
            lease => Ok(lease),
        }
    }

    /// Asks for [`Self::maintain`] now.
    pub(crate) fn wake(&self) {
        // If the channel is full, that request is pending already.
        let _ = self.wake.try_send(());
    }

    /// Renews the lease, signals the claims that are gone, and deletes those that were dropped.
    pub(crate) fn maintain(&self) -> EtcdResult<()> {
        let lease = self.open_lease()?;
        let is_alive = self.store.api().renew(lease)?;
        let reviewed = self.review_claims(lease);
        if !is_alive {
            self.replace_lease(lease)?;
        }
        reviewed
    }

    fn replace_lease(&self, expired: i64) -> EtcdResult<()> {
        tracing::warn!("this runner's lease in etcd has expired, and its claims with it");
        let new = self.store.api().grant(self.store.options().lease)?;
        let order = Ordering::SeqCst;
        let replaced = self.lease.compare_exchange(expired, new, order, order);
        self.wake();
        if replaced.is_err() {
            return self.store.api().revoke(new);
        }
        Ok(())
    }

    fn review_claims(&self, lease: i64) -> EtcdResult<()> {
        let keys = self.store.keys();
        let held_before = self.claims().clone();
        let entries = self
            .store
            .list(KvRange { keys_only: true, ..KvRange::under(&keys.of(KeyFolder::Claim, "")) })?;
        let stored: HashMap<&str, &KvEntry> = entries
            .iter()
            .filter_map(|entry| Some((keys.name_in(KeyFolder::Claim, &entry.key)?, entry)))
            .collect();
        for (unit, hold) in &held_before {
            let fence = stored.get(unit.as_str()).map(|entry| entry.created);
            if let Some(hold) = hold.as_ref().filter(|hold| fence != Some(hold.fence)) {
                hold.lost.send_replace(true);
            }
        }
        for (unit, entry) in stored {
            if entry.lease == lease && !self.claims().contains_key(unit) {
                self.delete_abandoned(entry)?;
            }
        }
        Ok(())
    }

    pub(crate) fn delete_abandoned(&self, claim: &KvEntry) -> EtcdResult<()> {
        let is_same = KvCondition::CreatedAt(claim.key.clone(), claim.created);
        let delete = KvOperation::Delete(KvRange::key(&claim.key));
        self.store.transact(vec![is_same], vec![delete]).map(drop)
    }

    /// The key and fence of each taken request whose effect is among the events.
    pub(crate) fn requests_behind(&self, events: &[&NewEvent]) -> Vec<(String, i64)> {
        let taken = self.taken();
        let mut found: Vec<(String, i64)> = Vec::new();
        for new in events {
            let cause = taken.iter().find(|(key, taken)| {
                taken.fence != 0
                    && is_effect(new, &taken.request)
                    && found.iter().all(|(known, _)| known != *key)
            });
            found.extend(cause.map(|(key, taken)| (key.clone(), taken.fence)));
        }
        found
    }
}

/// Mirrors `windlass_engine::control::decide`.
fn is_effect(new: &NewEvent, request: &Request) -> bool {
    let event = &new.event;
    let author = match (&request.what, event) {
        (Action::Signal { signal: name, .. }, Event::SignalReceived { signal: of, by, .. })
        | (Action::Approve { gate: name, .. }, Event::GateApproved { gate: of, by, .. })
        | (Action::Reject { gate: name }, Event::GateRejected { gate: of, by, .. })
            if name == of =>
        {
            by
        }
        (Action::Start { .. }, Event::RunStarted { by, .. })
        | (Action::Cancel, Event::CancelRequested { by, .. })
        | (Action::Unpark, Event::RunUnparked { by, .. })
        | (Action::Pause, Event::RunPaused { by, .. })
        | (Action::Unpause, Event::RunUnpaused { by, .. })
        | (Action::Retry { .. }, Event::RetryRequested { by, .. })
        | (Action::Skip { .. }, Event::StepSkipped { by, .. })
        | (Action::MarkDone { .. }, Event::StepMarkedDone { by, .. })
        | (Action::SetTimeout { .. }, Event::TimeoutChanged { by, .. })
        | (Action::Note { .. }, Event::NoteAdded { by, .. }) => by,
        (
            Action::Signal { signal, .. },
            Event::RunUnpaused { .. } | Event::RunPaused { .. } | Event::RunCancelled { .. },
        ) if signal == RECOVERY_SIGNAL => &request.by,
        _ => return false,
    };
    new.run == request.run && *author == request.by
}
