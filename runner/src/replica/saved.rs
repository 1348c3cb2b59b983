//! Replica settings and state, saved with the journal.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use windlass_engine::replica::ReplicaState;
use windlass_history::run::replica::IN_CLUSTER;

use crate::documents::{Document, Documents};
use crate::failure::Failure;

/// Stops replication.
pub(super) const NONE: &str = "none";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct SavedReplica {
    /// A directory or `cluster`; `none` if only replicas in other clusters remain.
    pub(crate) target: String,
    /// Whether each intent must be replicated before the cluster is changed.
    pub(crate) required: bool,
    /// Whether the replica is, or may be, marked as required.
    pub(super) vouches: bool,
    /// The last known state.
    pub(super) state: ReplicaState,
    /// The cluster that stores the replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) cluster: Option<String>,
    /// Replicas in other clusters, by cluster id. Each holds only its own cluster's runs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) elsewhere: BTreeMap<String, LastKnownReplica>,
    /// Whether it is used without having been named.
    #[serde(skip)]
    pub(super) is_default: bool,
}

/// A replica's last known state.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LastKnownReplica {
    /// Whether the replica is, or may be, marked as required.
    pub(super) vouches: bool,
    pub(crate) state: ReplicaState,
}

const REMEDY: &str = "remove it, and name the replica again with --replica";

const NAMED: Document<SavedReplica> = Document::new("mirror.json", REMEDY);

/// Has the state of the default replica, or `none` to turn it off. A journal with [`NAMED`] can't be
/// pruned, and the default replica, which drops ended runs by itself, is no reason for that.
const DEFAULT: Document<SavedReplica> = Document::new("default-mirror.json", REMEDY);

impl SavedReplica {
    /// Reads the saved state of a named replica, even if replication was stopped.
    pub(super) fn read(dir: &Path) -> Result<Option<Self>, Failure> {
        Documents::in_directory(dir).read(&NAMED)
    }

    pub(super) fn read_default(dir: &Path) -> Result<Option<Self>, Failure> {
        let saved = Documents::in_directory(dir).read(&DEFAULT)?;
        Ok(saved.map(|saved| Self { is_default: true, ..saved }))
    }

    /// The journal's active replica.
    pub(crate) fn current(dir: &Path) -> Result<Option<Self>, Failure> {
        Ok(Self::chosen(dir)?.filter(|known| known.target != NONE))
    }

    /// Whether the journal's runs go to their clusters. That is the default, which a backup from
    /// before the first claim of a cluster has not saved yet.
    pub(crate) fn goes_to_clusters(dir: &Path) -> Result<bool, Failure> {
        Ok(Self::chosen(dir)?.is_none_or(|known| known.target == IN_CLUSTER))
    }

    fn chosen(dir: &Path) -> Result<Option<Self>, Failure> {
        Self::read(dir)?.map_or_else(|| Self::read_default(dir), |it| Ok(Some(it)))
    }

    /// The last known state of a cluster's replica. A directory holds the runs of all clusters.
    pub(crate) fn last_known(&self, cluster: Option<&str>) -> LastKnownReplica {
        let other = cluster.filter(|cluster| {
            self.target == IN_CLUSTER && self.cluster.as_deref() != Some(cluster)
        });
        let here = || LastKnownReplica { vouches: self.vouches, state: self.state.clone() };
        other.map_or_else(here, |other| self.elsewhere.get(other).cloned().unwrap_or_default())
    }

    pub(super) fn is_in_cluster(&self) -> bool {
        self.cluster.is_some()
    }

    /// Saves the states of replicas that share a file, and keeps what it has of other clusters.
    pub(super) fn update(dir: &Path, states: Vec<(Self, LastKnownReplica)>) -> Result<(), Failure> {
        let Some((first, _)) = states.first() else {
            return Ok(());
        };
        let saved = if first.is_default { Self::read_default(dir)? } else { Self::read(dir)? };
        let mut saved = saved.unwrap_or_else(|| first.clone());
        for (replica, last_known) in states {
            if let Some(cluster) = replica.cluster
                && saved.cluster.as_ref() != Some(&cluster)
            {
                saved.elsewhere.insert(cluster, last_known);
            } else {
                saved.vouches = last_known.vouches;
                saved.state = last_known.state;
            }
        }
        saved.persist(dir)
    }

    /// Drops a cluster's replica from the record, and returns its last known state.
    pub(super) fn forget(&mut self, cluster: &str) -> Option<LastKnownReplica> {
        if self.cluster.take_if(|here| here == cluster).is_none() {
            return self.elsewhere.remove(cluster);
        }
        Some(LastKnownReplica { vouches: self.vouches, state: std::mem::take(&mut self.state) })
    }

    /// Saves durably. Of `none`, only that it was chosen remains, and which clusters still have the
    /// default replica.
    pub(super) fn persist(&self, dir: &Path) -> Result<(), Failure> {
        let documents = Documents::in_directory(dir);
        if self.is_default {
            return documents.write(&DEFAULT, self);
        }
        if self.target != NONE || !self.elsewhere.is_empty() {
            return documents.write(&NAMED, self);
        }
        let turned_off = Self {
            target: NONE.to_owned(),
            is_default: true,
            ..Self::read_default(dir)?.unwrap_or_else(|| self.clone())
        };
        documents.write(&DEFAULT, &turned_off)?;
        documents.remove(&NAMED)
    }
}
