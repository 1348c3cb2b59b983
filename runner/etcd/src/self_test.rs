//! Proves at each worker start that this server evaluates the comparisons that fence a worker.

use crate::api::{KvCondition, KvOperation, KvRange, ServerReport, unique_id};
use crate::error::{ErrorText, EtcdError, EtcdResult};
use crate::keys::KeyFolder;
use crate::store::EtcdStore;

/// The actual quota can't be read before 3.6.
const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;

/// For each minor version, the first patch that never renews a revoked lease.
const ADVISED_PATCHES: [(u32, u32); 3] = [(4, 38), (5, 23), (6, 5)];

impl ServerReport {
    /// What its operator should attend to.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let parts = self.version.split(['.', '-']);
        let numbers: Vec<u32> = parts.map_while(|part| part.parse().ok()).collect();
        if let [3, minor, patch] = numbers[..]
            && ADVISED_PATCHES.iter().any(|(of, first)| minor == *of && patch < *first)
        {
            warnings.push(format!(
                "etcd {} has known bugs in leases and watches; upgrade to 3.5.23, 3.6.5 or later",
                self.version
            ));
        }
        if let [major, minor, ..] = numbers[..]
            && ADVISED_PATCHES.iter().all(|(of, _)| (major, minor) > (3, *of))
        {
            warnings.push(format!(
                "etcd {} is newer than any that this windlass knows, so it is not checked for \
                 known bugs",
                self.version
            ));
        }
        let (kind, quota) = match self.quota_bytes {
            0 => ("default quota", DEFAULT_QUOTA_BYTES),
            quota => ("quota", quota),
        };
        if self.database_bytes >= quota / 4 * 3 {
            warnings.push(format!(
                "etcd's database has {} MiB and its {kind} is {} MiB; remove ended runs, then run \
                 `etcdctl compact` and `etcdctl defrag`",
                self.database_bytes >> 20,
                quota >> 20
            ));
        }
        if self.version.is_empty() {
            warnings.push(
                "etcd tells its version and size only to root, so windlass can't warn before it \
                 is full; upgrade to 3.5.32, 3.6.12 or later, or alert on etcd's own metrics"
                    .to_owned(),
            );
        }
        warnings
    }
}

impl EtcdStore {
    /// Sends transactions that must fail and one that must succeed, on a key of its own.
    pub fn self_test(&self) -> EtcdResult<ServerReport> {
        let key = self.keys().of(KeyFolder::SelfTest, unique_id());
        let lease = self.api().grant(self.options().time_limit * 6)?;
        let verdict = self.test_comparisons(&key, lease);
        let revoked = self.api().revoke(lease);
        if !verdict? {
            return Err(EtcdError::Refused(ErrorText::advised(
                "it does not evaluate comparisons as etcd 3.4 does, so runners could \
                 overwrite each other",
                "connect to the members directly, not through a proxy",
            )));
        }
        revoked?;
        self.server_report()
    }

    /// What the member in use says about itself now.
    pub fn server_report(&self) -> EtcdResult<ServerReport> {
        match self.api().status() {
            Err(EtcdError::Refused(_)) => Ok(ServerReport::default()),
            report => report,
        }
    }

    /// Whether etcd refuses writes for lack of space. It does so before it compares, so a write
    /// whose comparison fails finds out and changes nothing.
    pub fn is_full(&self) -> EtcdResult<bool> {
        let key = self.keys().of(KeyFolder::SelfTest, "space");
        let never = KvCondition::Exists(key.clone());
        match self.transact(vec![never], vec![KvOperation::Put(key, Vec::new())]) {
            Err(EtcdError::NoSpace) => Ok(true),
            // A user who may only read can't tell.
            Ok(_) | Err(EtcdError::Refused(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn test_comparisons(&self, key: &str, lease: i64) -> EtcdResult<bool> {
        let created = |at| KvCondition::CreatedAt(key.to_owned(), at);
        let modified = |at| KvCondition::ModifiedAt(key.to_owned(), at);
        let put = |text: &str| vec![KvOperation::PutLeased(key.to_owned(), text.into(), lease)];
        // An operand that is ignored counts as 0, which matches a missing key.
        for wrong in [created(1), modified(1)] {
            if self.transact(vec![wrong], put("wrong"))?.succeeded {
                return Ok(false);
            }
        }
        self.transact(vec![created(0), modified(0)], put("right"))?;
        let Some(entry) = self.get(key)?.filter(|entry| entry.value == b"right") else {
            return Ok(false);
        };
        let read = vec![KvOperation::Read(KvRange::key(key))];
        let right = vec![created(entry.created), modified(entry.modified)];
        Ok(entry.lease == lease && self.transact(right, read)?.succeeded)
    }
}
