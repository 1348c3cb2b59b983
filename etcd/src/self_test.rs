//! Proves at each worker start that this server evaluates the comparisons that fence a worker.

use crate::api::{KvCondition, KvOperation, KvRange, unique_id};
use crate::error::{EtcdError, EtcdResult};
use crate::keys::KeyFolder;
use crate::store::EtcdStore;

/// Three quarters of etcd's default quota; the actual quota can't be read before 3.6.
const LARGE_DATABASE_BYTES: u64 = 1_536 << 20;

/// For each minor version, the first patch that never renews a revoked lease.
const ADVISED_PATCHES: [(u32, u32); 3] = [(4, 38), (5, 23), (6, 5)];

/// What a member says about itself.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ServerReport {
    /// Empty if the user may not ask for it.
    pub version: String,
    pub database_bytes: u64,
}

impl ServerReport {
    /// What its operator should attend to.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let parts = self.version.split(['.', '-']);
        let numbers: Vec<u32> = parts.map_while(|part| part.parse().ok()).collect();
        if let [3, minor, patch] = numbers[..]
            && (ADVISED_PATCHES.iter()).any(|(of, first)| minor == *of && patch < *first)
        {
            warnings.push(format!(
                "etcd {} has known bugs in leases and watches; upgrade to 3.5.23, 3.6.5 or later",
                self.version
            ));
        }
        if self.database_bytes >= LARGE_DATABASE_BYTES {
            warnings.push(format!(
                "etcd's database has {} MiB and its default quota is 2048 MiB; remove ended runs, \
                 then run `etcdctl compact` and `etcdctl defrag`",
                self.database_bytes >> 20
            ));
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
            return Err(EtcdError::Refused(
                "it does not evaluate comparisons as etcd 3.4 does, so workers could overwrite \
                 each other; connect to the members directly, not through a proxy"
                    .to_owned(),
            ));
        }
        revoked?;
        match self.api().status() {
            Ok((version, database_bytes)) => Ok(ServerReport {
                version,
                database_bytes,
            }),
            Err(EtcdError::Refused(_)) => Ok(ServerReport::default()),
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
