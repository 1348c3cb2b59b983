//! The connection to a journal, and its identity.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use windlass_engine::RunId;
use windlass_engine::journal::JournalId;

use crate::address::EtcdAddress;
use crate::api::{
    EtcdApi, KvCondition, KvEntry, KvOperation, KvOutcome, KvPage, KvRange, KvTransaction,
    MAX_OPERATIONS, RetryLimit, to_json,
};
use crate::error::{ErrorText, EtcdError, EtcdResult};
use crate::gateway::GatewayClient;
use crate::keys::JournalKeys;
use crate::memory::MachineMemory;
use crate::options::EtcdOptions;

/// The layout that this build writes, and the newest it reads.
const FORMAT: u32 = 1;

/// Smaller pages read a long history three times as slowly.
pub(crate) const PAGE_KEYS: usize = 1_000;

/// How often a read and its dependent write are repeated while others change the key.
pub(crate) const MAX_RACES: usize = 100;

/// A journal in etcd. Clones share their connections.
#[derive(Clone)]
pub struct EtcdStore {
    shared: Arc<StoreConnection>,
    limit: RetryLimit,
}

struct StoreConnection {
    api: Box<dyn EtcdApi>,
    address: EtcdAddress,
    options: EtcdOptions,
    keys: JournalKeys,
    /// For each run seen: the revision that created it, and its last event.
    lengths: Mutex<HashMap<RunId, (i64, u64)>>,
    appends: Mutex<Vec<Instant>>,
    /// The runs that were found unreadable.
    damage: Mutex<BTreeMap<RunId, EtcdError>>,
    memory: Mutex<Option<MachineMemory>>,
}

#[derive(Serialize, Deserialize)]
struct StoredIdentity {
    format: u32,
    id: Option<JournalId>,
}

impl std::fmt::Debug for EtcdStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "EtcdStore({})", self.address())
    }
}

impl EtcdStore {
    /// Checks the options and reads the certificates. The first call makes the connection.
    pub fn connect(address: &EtcdAddress, options: &EtcdOptions) -> EtcdResult<Self> {
        let shared = StoreConnection {
            api: Box::new(GatewayClient::new(address, options)?),
            address: address.clone(),
            options: options.clone(),
            keys: JournalKeys { root: format!("{}/", address.prefix()) },
            lengths: Mutex::default(),
            appends: Mutex::default(),
            damage: Mutex::default(),
            memory: Mutex::default(),
        };
        Ok(Self { shared: Arc::new(shared), limit: RetryLimit::Bounded })
    }

    pub fn address(&self) -> &EtcdAddress {
        &self.shared.address
    }

    /// `None` if there is no journal at the prefix. Refuses a newer format, so call it first.
    pub fn journal_id(&self) -> EtcdResult<Option<JournalId>> {
        let Some(entry) = self.get(&self.keys().meta())? else {
            return Ok(None);
        };
        let identity: StoredIdentity = entry.parse()?;
        if identity.format > FORMAT {
            return Err(EtcdError::NewerFormat { found: identity.format, known: FORMAT });
        }
        let missing = || EtcdError::damaged(&entry.key, "it has no journal id");
        identity.id.ok_or_else(missing).map(Some)
    }

    /// Creates the journal unless it exists.
    pub fn create(&self) -> EtcdResult<JournalId> {
        if let Some(id) = self.journal_id()? {
            return Ok(id);
        }
        let key = self.keys().meta();
        let identity =
            StoredIdentity { format: FORMAT, id: uuid::Uuid::now_v7().to_string().parse().ok() };
        self.transact(
            vec![KvCondition::CreatedAt(key.clone(), 0)],
            vec![KvOperation::Put(key.clone(), to_json(&identity)?)],
        )?;
        self.journal_id()?.ok_or_else(|| EtcdError::damaged(&key, "it was deleted"))
    }

    /// How many attempts to write ended without a verdict, and had to be repeated.
    pub fn unknown_outcomes(&self) -> u64 {
        self.api().unknown_outcomes()
    }

    /// How long the oldest open append has been waiting for etcd.
    pub fn waiting(&self) -> Option<Duration> {
        self.appends().iter().min().map(Instant::elapsed)
    }

    /// Makes every wait for etcd end within seconds, now and later: the process is stopping. Calls
    /// that etcd answers still succeed.
    pub fn stop_waiting(&self) {
        self.api().stop_waiting();
    }

    /// A number that no other start has. An unknown outcome may skip one.
    pub(crate) fn next_incarnation(&self) -> EtcdResult<u64> {
        let key = self.keys().starts();
        for _ in 0..MAX_RACES {
            let entry = self.get(&key)?;
            let last: Option<u64> = entry.as_ref().map(KvEntry::parse).transpose()?;
            let next = last.unwrap_or(0) + 1;
            let unchanged = KvCondition::ModifiedAt(key.clone(), modified(entry.as_ref()));
            let put = KvOperation::Put(key.clone(), to_json(&next)?);
            if self.transact(vec![unchanged], vec![put])?.succeeded {
                return Ok(next);
            }
        }
        Err(contended(&key))
    }

    /// The same journal, for a worker: calls wait for etcd until the process stops.
    pub(crate) fn enduring(&self) -> Self {
        Self { shared: self.shared.clone(), limit: RetryLimit::UntilStopped }
    }

    pub(crate) fn api(&self) -> &dyn EtcdApi {
        self.shared.api.as_ref()
    }

    pub(crate) fn keys(&self) -> &JournalKeys {
        &self.shared.keys
    }

    pub fn options(&self) -> &EtcdOptions {
        &self.shared.options
    }

    pub(crate) fn lengths(&self) -> MutexGuard<'_, HashMap<RunId, (i64, u64)>> {
        self.shared.lengths.lock()
    }

    pub(crate) fn damage(&self) -> MutexGuard<'_, BTreeMap<RunId, EtcdError>> {
        self.shared.damage.lock()
    }

    pub(crate) fn memory(&self) -> MutexGuard<'_, Option<MachineMemory>> {
        self.shared.memory.lock()
    }

    pub(crate) fn appends(&self) -> MutexGuard<'_, Vec<Instant>> {
        self.shared.appends.lock()
    }

    pub(crate) fn transact(
        &self,
        when: Vec<KvCondition>,
        then: Vec<KvOperation>,
    ) -> EtcdResult<KvOutcome> {
        self.submit(&KvTransaction { when, then })
    }

    pub(crate) fn submit(&self, change: &KvTransaction) -> EtcdResult<KvOutcome> {
        self.api().transact(change, self.limit)
    }

    pub(crate) fn page(&self, range: &KvRange) -> EtcdResult<KvPage> {
        self.api().range(range, self.limit)
    }

    pub(crate) fn get(&self, key: &str) -> EtcdResult<Option<KvEntry>> {
        Ok(self.page(&KvRange::key(key))?.entries.pop())
    }

    /// Reads several keys at one moment.
    pub(crate) fn get_all<const N: usize>(
        &self,
        keys: [&str; N],
    ) -> EtcdResult<[Option<KvEntry>; N]> {
        let found = self.read_keys(&keys, 0)?.entries;
        Ok(keys.map(|key| found.iter().find(|entry| entry.key == key).cloned()))
    }

    /// Reads any number of keys, as of a revision; 0 is now.
    pub(crate) fn get_each(&self, keys: &[String], revision: i64) -> EtcdResult<Vec<KvEntry>> {
        let mut entries = Vec::new();
        for keys in keys.chunks(MAX_OPERATIONS) {
            entries.extend(self.read_keys(keys, revision)?.entries);
        }
        Ok(entries)
    }

    /// Reads as many keys as one transaction takes.
    pub(crate) fn read_keys(
        &self,
        keys: &[impl AsRef<str>],
        revision: i64,
    ) -> EtcdResult<KvOutcome> {
        let ranges = keys.iter().map(|key| KvRange::key(key.as_ref()));
        let reads = ranges.map(|range| KvOperation::Read(KvRange { revision, ..range }));
        self.transact(Vec::new(), reads.collect())
    }

    /// All pages of a range, as of its revision or else that of the first page.
    pub(crate) fn list(&self, mut range: KvRange) -> EtcdResult<Vec<KvEntry>> {
        range.limit = PAGE_KEYS;
        let mut entries = Vec::new();
        loop {
            let page = self.page(&range)?;
            entries.extend(page.entries);
            let Some(last) = entries.last().filter(|_| page.has_more) else {
                return Ok(entries);
            };
            range.start = format!("{}\0", last.key);
            if range.revision == 0 {
                range.revision = page.revision;
            }
        }
    }
}

pub(crate) fn modified(entry: Option<&KvEntry>) -> i64 {
    entry.map_or(0, |entry| entry.modified)
}

pub(crate) fn contended(key: &str) -> EtcdError {
    EtcdError::Rejected(ErrorText::advised(
        format!("others keep changing the key {key}"),
        "try again",
    ))
}

pub(crate) fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> EtcdResult<()> {
    let thread = std::thread::Builder::new().name(name.to_owned());
    thread.spawn(work).map(drop).map_err(|error| {
        EtcdError::Rejected(ErrorText::new(format!("no thread can be started: {error}")))
    })
}
