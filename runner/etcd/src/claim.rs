//! Claims: which worker may append to the runs of a cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::watch;
use windlass_engine::journal::LockOwner;

use crate::api::{KvCondition, KvEntry, KvOperation, KvRange, to_json, unique_id};
use crate::error::EtcdResult;
use crate::holdings::{ClaimHold, SessionHoldings, StoredClaim};
use crate::keys::KeyFolder;
use crate::store::{EtcdStore, MAX_RACES, contended, modified};

/// How the claim before this one ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PreviousHolder {
    /// There was none.
    None,
    /// Its worker had stopped working before it gave the claim back.
    Released,
    /// Its worker may still have writes to the cluster under way.
    Vanished(LockOwner),
}

/// While this exists, the session's appends to the unit's runs depend on it, even once it is lost.
/// Keep it until its worker has ended. Dropping it frees the unit, as [`PreviousHolder::Vanished`].
pub struct EtcdClaim {
    session: Arc<SessionHoldings>,
    unit: String,
    hold: ClaimHold,
    previous: PreviousHolder,
}

impl std::fmt::Debug for EtcdClaim {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "EtcdClaim({}, {})", self.unit, self.hold.fence)
    }
}

impl EtcdClaim {
    pub(crate) fn make(
        session: &Arc<SessionHoldings>,
        unit: &str,
    ) -> EtcdResult<Result<Self, LockOwner>> {
        {
            let mut claims = session.claims();
            if let Some(own) = claims.get(unit) {
                let owner = own.as_ref().map(|hold| hold.owner.clone());
                return Ok(Err(owner.unwrap_or_else(|| session.owner())));
            }
            claims.insert(unit.to_owned(), None);
        }
        let made = session.with_lease(|lease| acquire(session, unit, lease));
        let mut claims = session.claims();
        match &made {
            Ok(Ok((hold, _))) => claims.insert(unit.to_owned(), Some(hold.clone())),
            Ok(Err(_)) | Err(_) => claims.remove(unit),
        };
        Ok(made?.map(|(hold, previous)| Self {
            session: session.clone(),
            unit: unit.to_owned(),
            hold,
            previous,
        }))
    }

    pub fn unit(&self) -> &str {
        &self.unit
    }

    /// Higher than that of every earlier claim in this etcd.
    pub fn fence(&self) -> i64 {
        self.hold.fence
    }

    pub fn previous(&self) -> PreviousHolder {
        self.previous.clone()
    }

    /// Whether etcd has reported the claim as gone. False proves nothing.
    pub fn is_lost(&self) -> bool {
        *self.hold.lost.borrow()
    }

    /// Completes once [`Self::is_lost`].
    pub fn lost(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut lost = self.hold.lost.subscribe();
        // The wait also ends if the claim is dropped.
        async move { drop(lost.wait_for(|lost| *lost).await) }
    }

    /// Asks etcd whether the claim still exists.
    pub fn is_held(&self) -> EtcdResult<bool> {
        let entry = self.session.store.get(&self.key())?;
        let is_held = entry.is_some_and(|entry| entry.created == self.hold.fence);
        if !is_held {
            self.hold.lost.send_replace(true);
        }
        Ok(is_held)
    }

    /// Writes a shared value that ends with the session's lease; false if the claim is lost.
    pub fn put_value(&self, key: &str, text: &str) -> EtcdResult<bool> {
        let is_held = KvCondition::CreatedAt(self.key(), self.hold.fence);
        let store = &self.session.store;
        self.session.with_lease(|lease| store.overwrite_value(key, text, lease, Some(&is_held)))
    }

    /// Frees the unit at once, and tells the next holder that no work is under way.
    pub fn release(self) -> EtcdResult<()> {
        let store = &self.session.store;
        let holder = store.keys().of(KeyFolder::Holder, &self.unit);
        let is_held = KvCondition::CreatedAt(self.key(), self.hold.fence);
        let release = vec![
            KvOperation::Delete(KvRange::key(&self.key())),
            KvOperation::Put(holder, to_json(&None::<LockOwner>)?),
        ];
        store.transact(vec![is_held], release).map(drop)
    }

    fn key(&self) -> String {
        self.session.store.keys().of(KeyFolder::Claim, &self.unit)
    }
}

impl Drop for EtcdClaim {
    fn drop(&mut self) {
        self.session.claims().remove(&self.unit);
        self.hold.lost.send_replace(true);
        self.session.wake();
    }
}

/// The holder's key outlives the claim and changes with each one, so the transaction can succeed
/// only once, however late it arrives.
fn acquire(
    session: &SessionHoldings,
    unit: &str,
    lease: i64,
) -> EtcdResult<Result<(ClaimHold, PreviousHolder), LockOwner>> {
    let store = &session.store;
    let key = store.keys().of(KeyFolder::Claim, unit);
    let holder_key = store.keys().of(KeyFolder::Holder, unit);
    let own = StoredClaim { owner: session.owner(), write: unique_id() };
    let hold = |fence| ClaimHold {
        fence,
        owner: own.owner.clone(),
        lost: Arc::new(watch::Sender::new(false)),
    };
    let mut previous = PreviousHolder::None;
    for _ in 0..MAX_RACES {
        let [claim, holder] = store.get_all([&key, &holder_key])?;
        if let Some(entry) = claim {
            let found: StoredClaim = entry.parse()?;
            if found.write == own.write {
                return Ok(Ok((hold(entry.created), previous)));
            }
            if entry.lease != lease {
                return Ok(Err(found.owner));
            }
            session.delete_abandoned(&entry)?;
            continue;
        }
        previous = match holder.as_ref().map(KvEntry::parse).transpose()? {
            None => PreviousHolder::None,
            Some(None) => PreviousHolder::Released,
            Some(Some(owner)) => PreviousHolder::Vanished(owner),
        };
        let is_free = vec![
            KvCondition::CreatedAt(key.clone(), 0),
            KvCondition::ModifiedAt(holder_key.clone(), modified(holder.as_ref())),
        ];
        let take = vec![
            KvOperation::PutLeased(key.clone(), to_json(&own)?, lease),
            KvOperation::Put(holder_key.clone(), to_json(&own.owner)?),
        ];
        let outcome = store.transact(is_free, take)?;
        if outcome.succeeded {
            return Ok(Ok((hold(outcome.revision), previous)));
        }
    }
    Err(contended(&key))
}

impl EtcdStore {
    /// The holder of each claimed unit.
    pub fn claims(&self) -> EtcdResult<BTreeMap<String, LockOwner>> {
        let mut claims = BTreeMap::new();
        for entry in self.list(KvRange::under(&self.keys().of(KeyFolder::Claim, "")))? {
            if let Some(unit) = self.keys().name_in(KeyFolder::Claim, &entry.key) {
                claims.insert(unit.to_owned(), entry.parse::<StoredClaim>()?.owner);
            }
        }
        Ok(claims)
    }
}
