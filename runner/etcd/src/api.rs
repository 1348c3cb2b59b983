//! The calls that the journal needs from etcd, independent of the protocol.

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{ErrorText, EtcdError, EtcdResult};

/// etcd's default `--max-txn-ops`, for comparisons and for operations.
pub(crate) const MAX_OPERATIONS: usize = 128;

/// Leaves room for keys within etcd's default `--max-request-bytes` of 1.5 MiB.
pub(crate) const MAX_TRANSACTION_BYTES: usize = 1 << 20;

/// All reads are linearizable. An implementation settles an unknown outcome by sending the same
/// call again, so every transaction must be harmless if it arrives twice, or late.
pub(crate) trait EtcdApi: Send + Sync {
    fn transact(&self, change: &KvTransaction, limit: RetryLimit) -> EtcdResult<KvOutcome>;

    fn range(&self, range: &KvRange, limit: RetryLimit) -> EtcdResult<KvPage>;

    /// Streams the changes of a range, from a revision on.
    fn watch(&self, range: &KvRange, from: i64) -> EtcdResult<Box<dyn KvStream>>;

    fn grant(&self, ttl: Duration) -> EtcdResult<i64>;

    /// Returns whether the lease still exists.
    fn renew(&self, lease: i64) -> EtcdResult<bool>;

    fn revoke(&self, lease: i64) -> EtcdResult<()>;

    fn status(&self) -> EtcdResult<ServerReport>;

    /// How many attempts to write ended without a verdict.
    fn unknown_outcomes(&self) -> u64;

    /// Makes all calls, present and future, give up soon.
    fn stop_waiting(&self);

    fn is_stopping(&self) -> bool;
}

/// What a member says about itself.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ServerReport {
    /// Empty if the user may not ask for it.
    pub version: String,
    /// 0 if the user may not ask for it.
    pub database_bytes: u64,
    /// 0 if it is not reported.
    pub quota_bytes: u64,
}

pub(crate) trait KvStream: Send {
    /// The changes of whole revisions, in order; none if the stream stays silent for `wait`.
    fn next(&mut self, wait: Duration) -> EtcdResult<Vec<KvChange>>;

    /// Whether other calls have found its member unresponsive.
    fn is_suspect(&self) -> bool;
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RetryLimit {
    Bounded,
    UntilStopped,
}

#[derive(Default, Debug)]
pub(crate) struct KvTransaction {
    pub(crate) when: Vec<KvCondition>,
    pub(crate) then: Vec<KvOperation>,
}

/// A key that does not exist has the revision 0.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum KvCondition {
    CreatedAt(String, i64),
    ModifiedAt(String, i64),
    ModifiedAfter(String, i64),
    Exists(String),
    HasValue(String, Vec<u8>),
}

#[derive(Clone, Debug)]
pub(crate) enum KvOperation {
    Put(String, Vec<u8>),
    PutLeased(String, Vec<u8>, i64),
    Delete(KvRange),
    Read(KvRange),
}

#[derive(Clone, Default, Debug)]
pub(crate) struct KvRange {
    pub(crate) start: String,
    /// Exclusive; only `start` itself, if empty.
    pub(crate) end: String,
    /// 0 is no limit.
    pub(crate) limit: usize,
    /// 0 is the latest.
    pub(crate) revision: i64,
    pub(crate) keys_only: bool,
    /// Leaves out the keys that were created earlier; 0 leaves out none.
    pub(crate) created_from: i64,
}

impl KvRange {
    pub(crate) fn key(key: &str) -> Self {
        Self { start: key.to_owned(), ..Self::default() }
    }

    /// All keys that start with a text.
    pub(crate) fn under(prefix: &str) -> Self {
        Self { end: format!("{prefix}{}", char::MAX), ..Self::key(prefix) }
    }
}

#[derive(Debug)]
pub(crate) struct KvOutcome {
    pub(crate) succeeded: bool,
    pub(crate) revision: i64,
    /// What the reads found.
    pub(crate) entries: Vec<KvEntry>,
}

#[derive(Debug)]
pub(crate) struct KvPage {
    pub(crate) entries: Vec<KvEntry>,
    pub(crate) has_more: bool,
    pub(crate) revision: i64,
}

#[derive(Clone, Debug)]
pub(crate) struct KvEntry {
    pub(crate) key: String,
    pub(crate) value: Vec<u8>,
    pub(crate) created: i64,
    pub(crate) modified: i64,
    pub(crate) lease: i64,
}

impl KvEntry {
    pub(crate) fn parse<T: DeserializeOwned>(&self) -> EtcdResult<T> {
        serde_json::from_slice(&self.value).map_err(|error| EtcdError::damaged(&self.key, error))
    }
}

#[derive(Debug)]
pub(crate) struct KvChange {
    pub(crate) entry: KvEntry,
    pub(crate) is_deletion: bool,
}

pub(crate) fn to_json(value: &impl Serialize) -> EtcdResult<Vec<u8>> {
    serde_json::to_vec(value).map_err(|error| {
        EtcdError::Rejected(ErrorText::new(format!("a value can't be stored: {error}")))
    })
}

/// Marks a write, so that its author recognizes it after an unknown outcome. Sorts by time.
pub(crate) fn unique_id() -> String {
    uuid::Uuid::now_v7().simple().to_string()
}
