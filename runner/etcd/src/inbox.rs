//! Requests to the worker that has a run's claim.
//!
//! The transaction that records a request's effect deletes the request. So a request that is still
//! there has had no effect, whatever became of the worker.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use windlass_engine::control::{Refusal, Request};

use crate::api::{
    KvCondition, KvEntry, KvOperation, KvRange, MAX_TRANSACTION_BYTES, to_json, unique_id,
};
use crate::error::{ErrorText, EtcdError, EtcdResult};
use crate::holdings::{SessionHoldings, TakenRequest};
use crate::keys::KeyFolder;
use crate::store::EtcdStore;

/// The wait for an answer, in units of the time limit. It outlasts the claim of a dead worker, even
/// if an election restarts its lease.
const ANSWER_TIME_LIMITS: u32 = 4;

/// The life of a request whose sender has died, in units of the time limit.
const REQUEST_TIME_LIMITS: u32 = 9;

const FIRST_POLL: Duration = Duration::from_millis(5);
const SLOWEST_POLL: Duration = Duration::from_millis(250);

const SENT: &[u8] = b"sent";
const WITHDRAWN: &[u8] = b"withdrawn";

/// What became of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum InboxOutcome {
    /// A worker recorded or refused it.
    Answered(Result<(), Refusal>),
    /// No worker has the claim. The request was not recorded and never will be.
    Unclaimed,
}

/// A request that waits for the holder of a claim.
#[derive(Clone, Debug)]
pub struct InboxRequest {
    pub unit: String,
    pub request: Request,
    key: String,
}

#[derive(Serialize, Deserialize)]
struct StoredRequest {
    unit: String,
    request: Request,
    stage: RequestStage,
}

#[derive(PartialEq, Eq, Serialize, Deserialize)]
enum RequestStage {
    Waiting,
    /// By the claim with this fence.
    Taken(i64),
    Refused(Refusal),
}

impl InboxRequest {
    /// `None` if it is answered or was written by a newer build, or is taken and `or_taken` is
    /// false.
    pub(crate) fn of(entry: &KvEntry, or_taken: bool) -> Option<Self> {
        let stored: StoredRequest = entry.parse().ok()?;
        let is_open = match stored.stage {
            RequestStage::Waiting => true,
            RequestStage::Taken(_) => or_taken,
            RequestStage::Refused(_) => false,
        };
        is_open.then(|| Self { unit: stored.unit, request: stored.request, key: entry.key.clone() })
    }
}

/// A sender's keys. The receipt keeps a repeated transaction from posting the request again.
struct PostedRequest {
    key: String,
    receipt: String,
    claim: String,
    lease: i64,
}

impl EtcdStore {
    /// Passes a request to the worker that has claimed the unit, and waits for its answer. Only
    /// after [`EtcdError::Unsettled`] is it unknown whether it was recorded.
    pub fn send(&self, unit: &str, request: &Request) -> EtcdResult<InboxOutcome> {
        let value = to_json(&StoredRequest {
            unit: unit.to_owned(),
            request: request.clone(),
            stage: RequestStage::Waiting,
        })?;
        let claim = self.keys().of(KeyFolder::Claim, unit);
        if self.get(&claim)?.is_none() {
            return Ok(InboxOutcome::Unclaimed);
        }
        if value.len() > MAX_TRANSACTION_BYTES {
            return Err(EtcdError::Rejected(ErrorText::new(format!(
                "the request has {} bytes, and a runner elsewhere accepts {MAX_TRANSACTION_BYTES}",
                value.len()
            ))));
        }
        let id = unique_id();
        let posted = PostedRequest {
            key: self.keys().of(KeyFolder::Inbox, &id),
            receipt: self.keys().of(KeyFolder::Sent, &id),
            claim,
            lease: self.api().grant(self.options().time_limit * REQUEST_TIME_LIMITS)?,
        };
        let is_new = KvCondition::CreatedAt(posted.receipt.clone(), 0);
        let post = vec![
            KvOperation::PutLeased(posted.key.clone(), value, posted.lease),
            KvOperation::PutLeased(posted.receipt.clone(), SENT.into(), posted.lease),
        ];
        self.transact(vec![is_new], post).map_err(|error| {
            // etcd can apply a write and still answer that it has no space.
            if error == EtcdError::NoSpace { error.unsettled() } else { error }
        })?;
        let outcome = self.await_answer(&posted).map_err(EtcdError::unsettled)?;
        if let Err(error) = self.api().revoke(posted.lease) {
            tracing::debug!("an answered request stays until its lease expires: {error}");
        }
        outcome.ok_or_else(|| {
            EtcdError::Rejected(ErrorText::advised(
                format!(
                    "the runner that has claimed {unit} did not take the request, and nothing \
                     was recorded"
                ),
                "check that runner, then try again",
            ))
        })
    }

    /// `None` if the request was withdrawn for lack of an answer.
    fn await_answer(&self, posted: &PostedRequest) -> EtcdResult<Option<InboxOutcome>> {
        let deadline = Instant::now() + self.options().time_limit * ANSWER_TIME_LIMITS;
        let unsettled = |why: &str| Err(EtcdError::Unsettled(why.to_owned()));
        let mut pause = FIRST_POLL;
        loop {
            let [entry, receipt, claim] =
                self.get_all([&posted.key, &posted.receipt, &posted.claim])?;
            let Some(receipt) = receipt else {
                return unsettled("the request has expired");
            };
            let Some(entry) = entry else {
                if receipt.value == WITHDRAWN {
                    let is_in_time = claim.is_none() || Instant::now() < deadline;
                    return Ok(is_in_time.then_some(InboxOutcome::Unclaimed));
                }
                return Ok(Some(InboxOutcome::Answered(Ok(()))));
            };
            let fence = claim.map(|claim| claim.created);
            let is_late = Instant::now() >= deadline || self.api().is_stopping();
            match entry.parse::<StoredRequest>()?.stage {
                RequestStage::Refused(why) => return Ok(Some(InboxOutcome::Answered(Err(why)))),
                RequestStage::Taken(by) if Some(by) == fence && is_late => {
                    return unsettled("a runner has taken the request and not answered");
                }
                RequestStage::Taken(_) | RequestStage::Waiting if fence.is_none() || is_late => {
                    if self.withdraw(posted, &entry)? {
                        return Ok(fence.is_none().then_some(InboxOutcome::Unclaimed));
                    }
                }
                RequestStage::Taken(_) | RequestStage::Waiting => {}
            }
            std::thread::sleep(pause);
            pause = (pause * 3 / 2).min(SLOWEST_POLL);
        }
    }

    fn withdraw(&self, posted: &PostedRequest, entry: &KvEntry) -> EtcdResult<bool> {
        let is_unchanged = KvCondition::ModifiedAt(posted.key.clone(), entry.modified);
        let withdraw = vec![
            KvOperation::Delete(KvRange::key(&posted.key)),
            KvOperation::PutLeased(posted.receipt.clone(), WITHDRAWN.into(), posted.lease),
        ];
        Ok(self.transact(vec![is_unchanged], withdraw)?.succeeded)
    }
}

impl SessionHoldings {
    pub(crate) fn requests(&self, unit: &str) -> EtcdResult<Vec<InboxRequest>> {
        let inbox = KvRange::under(&self.store.keys().of(KeyFolder::Inbox, ""));
        let entries = self.store.list(inbox)?;
        let open = entries.iter().filter_map(|entry| InboxRequest::of(entry, true));
        Ok(open.filter(|request| request.unit == unit).collect())
    }

    pub(crate) fn take(&self, inbox: &InboxRequest) -> EtcdResult<bool> {
        let Some(hold) = self.hold(&inbox.unit) else {
            return Ok(false);
        };
        let entry = |fence| TakenRequest { request: inbox.request.clone(), fence };
        {
            let mut taken = self.taken();
            if taken.contains_key(&inbox.key) {
                return Ok(false);
            }
            taken.insert(inbox.key.clone(), entry(0));
        }
        let outcome = self.mark(inbox, hold.fence, RequestStage::Taken(hold.fence));
        if outcome == Ok(true) {
            self.taken().insert(inbox.key.clone(), entry(hold.fence));
        } else {
            self.put_back(inbox);
        }
        outcome
    }

    pub(crate) fn answer(
        &self,
        inbox: &InboxRequest,
        answer: &Result<(), Refusal>,
    ) -> EtcdResult<()> {
        // The append that recorded its effect has removed it, here and in etcd.
        let Some(taken) = self.taken().remove(&inbox.key) else {
            return Ok(());
        };
        if let Err(refusal) = answer {
            let refused = RequestStage::Refused(refusal.clone());
            return self.mark(inbox, taken.fence, refused).map(drop);
        }
        let delete = KvOperation::Delete(KvRange::key(&inbox.key));
        self.store.transact(Vec::new(), vec![delete]).map(drop)
    }

    pub(crate) fn put_back(&self, inbox: &InboxRequest) {
        self.taken().remove(&inbox.key);
    }

    /// Returns whether the request has reached the stage, under the claim with this fence.
    fn mark(&self, inbox: &InboxRequest, fence: i64, stage: RequestStage) -> EtcdResult<bool> {
        let Some(entry) = self.store.get(&inbox.key)? else {
            return Ok(false);
        };
        let stored: StoredRequest = entry.parse()?;
        if matches!(stored.stage, RequestStage::Refused(_)) {
            return Ok(false);
        }
        let value = to_json(&StoredRequest { stage, ..stored })?;
        let when = vec![
            KvCondition::CreatedAt(self.store.keys().of(KeyFolder::Claim, &inbox.unit), fence),
            KvCondition::ModifiedAt(inbox.key.clone(), entry.modified),
        ];
        let put = KvOperation::PutLeased(inbox.key.clone(), value.clone(), entry.lease);
        Ok(self.store.transact(when, vec![put])?.succeeded
            || self.store.get(&inbox.key)?.is_some_and(|entry| entry.value == value))
    }
}
