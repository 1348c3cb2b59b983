//! What a member keeps on its disk: the Raft log, the member list and the database.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use serde::{Deserialize, Serialize};

use super::database::KeyDatabase;
use crate::etcd::backend::{DATABASE_FILE, EtcdAlarm, WAL_DIR};
use crate::etcd::disks::write_file;

const WAL_FILE: &str = "0000000000000000-0000000000000000.wal";

/// An entry of the member list. A member that was added has no name until it starts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ListedPeer {
    pub(super) name: String,
    pub(super) peer_url: String,
    pub(super) client_url: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum RaftProposal {
    /// The first entry of a new leader.
    Empty,
    Set(String, Option<String>),
    Add(u64, ListedPeer),
    Remove(u64),
    /// A started member's id, name and client URL.
    Publish(u64, String, String),
    Alarm(u64, EtcdAlarm),
    Disarm,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct MemberDisk {
    pub(super) id: u64,
    pub(super) cluster_id: u64,
    pub(super) term: u64,
    pub(super) peers: BTreeMap<u64, ListedPeer>,
    pub(super) removed: BTreeSet<u64>,
    /// Index and term of the last entry that is no longer in the log.
    base: (u64, u64),
    log: Vec<(u64, RaftProposal)>,
    #[serde(skip)]
    pub(super) database: KeyDatabase,
}

/// etcd derives member and cluster ids from the first 8 bytes of a SHA-1.
pub(super) fn derive_id(bytes: &[u8]) -> u64 {
    let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes);
    let first = hash.as_ref().iter().take(8);
    first.fold(0, |id, byte| id << 8 | u64::from(*byte))
}

impl MemberDisk {
    /// A founding member. Its log has one entry per member at term 1, whether it starts empty or
    /// from a snapshot, so Raft cannot tell the two apart.
    pub(super) fn found(own_url: &str, peers: &[(String, String)], token: &str) -> Self {
        let id_of = |url: &str| derive_id(format!("{url}{token}").as_bytes());
        let listed = |(name, url): &(String, String)| {
            let peer = ListedPeer { name: name.clone(), peer_url: url.clone(), client_url: None };
            (id_of(url), peer)
        };
        let peers: BTreeMap<u64, ListedPeer> = peers.iter().map(listed).collect();
        let ids: Vec<u8> = peers.keys().flat_map(|id| id.to_be_bytes()).collect();
        Self {
            id: id_of(own_url),
            cluster_id: derive_id(&ids),
            term: 1,
            base: (peers.len() as u64, 1),
            peers,
            ..Self::default()
        }
    }

    /// A member that joins another's cluster under this id, with an empty log.
    pub(super) fn joining(id: u64, other: &Self) -> Self {
        Self { id, cluster_id: other.cluster_id, peers: other.peers.clone(), ..Self::default() }
    }

    /// Reads a data directory; `None` if it has no write-ahead log.
    pub(super) fn load(data_dir: &Path) -> Result<Option<Self>, String> {
        let Ok(wal) = fs::read(data_dir.join(WAL_DIR).join(WAL_FILE)) else {
            return Ok(None);
        };
        let mut disk: Self = serde_json::from_slice(&wal)
            .map_err(|_| "failed to read WAL, cannot be repaired: walpb: crc mismatch")?;
        let file = fs::read(data_dir.join(DATABASE_FILE)).unwrap_or_default();
        disk.database =
            KeyDatabase::decode(&file).ok_or("failed to open database: invalid database")?;
        Ok(Some(disk))
    }

    pub(super) fn save(&self, data_dir: &Path) -> io::Result<()> {
        write_file(&data_dir.join(DATABASE_FILE), &self.database.encode())?;
        let wal = serde_json::to_vec(self)?;
        write_file(&data_dir.join(WAL_DIR).join(WAL_FILE), &wal)
    }

    pub(super) fn index(&self) -> u64 {
        self.base.0 + self.log.len() as u64
    }

    /// Term and index of the last entry, by which Raft compares logs.
    pub(super) fn last(&self) -> (u64, u64) {
        let term = self.log.last().map_or(self.base.1, |entry| entry.0);
        (term, self.index())
    }

    pub(super) fn quorum(&self) -> usize {
        self.peers.len() / 2 + 1
    }

    /// Drops the log, as if it had had this many more entries.
    pub(super) fn truncate_log(&mut self, more: u64) {
        self.base = (self.index() + more, self.last().0);
        self.log.clear();
    }

    pub(super) fn append(&mut self, term: u64, proposal: RaftProposal) {
        match &proposal {
            RaftProposal::Empty => {}
            RaftProposal::Set(key, value) => self.database.set(key, value.as_deref()),
            RaftProposal::Add(id, peer) => {
                self.peers.insert(*id, peer.clone());
            }
            RaftProposal::Remove(id) => {
                self.peers.remove(id);
                self.removed.insert(*id);
            }
            RaftProposal::Publish(id, name, url) => {
                if let Some(peer) = self.peers.get_mut(id) {
                    peer.name.clone_from(name);
                    peer.client_url = Some(url.clone());
                }
            }
            RaftProposal::Alarm(id, alarm) => {
                self.database.alarms.insert((*id, *alarm));
            }
            RaftProposal::Disarm => self.database.alarms.clear(),
        }
        self.log.push((term, proposal));
    }

    /// The entries after a follower's last one; `None` if this log does not have that entry.
    fn after(&self, (term, index): (u64, u64)) -> Option<&[(u64, RaftProposal)]> {
        let known = usize::try_from(index.checked_sub(self.base.0)?).ok()?;
        let (before, after) = self.log.split_at_checked(known)?;
        (before.last().map_or(self.base.1, |entry| entry.0) == term).then_some(after)
    }

    /// Catches up with a leader. Only terms and indexes decide whether it needs the leader's
    /// database; the keys are never compared.
    pub(super) fn follow(&mut self, leader: &Self) {
        if let Some(entries) = leader.after(self.last()) {
            for (term, proposal) in entries {
                self.append(*term, proposal.clone());
            }
            self.term = leader.term;
        } else {
            *self = Self { id: self.id, ..leader.clone() };
        }
    }
}
