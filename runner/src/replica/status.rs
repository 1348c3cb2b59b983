//! Reads from a journal how far its replica lags behind.

use std::collections::HashMap;
use std::path::Path;

use windlass_engine::replica::ReplicaState;
use windlass_engine::{Event, RunId};
use windlass_history::run::kind::RunKind;
use windlass_history::run::replica::{IN_CLUSTER, ReplicaStatus, UNKNOWN_REPLICA};

use super::saved::{NONE, SavedReplica};
use crate::failure::Failure;
use crate::journal::JournalView;

/// Whether a cluster's own replica holds the run that begins with this event.
fn is_copied_to(replica: Option<&str>, first: &Event) -> bool {
    let Event::RunStarted { workflow, cluster, .. } = first else {
        return true;
    };
    RunKind::of_workflow(workflow) == RunKind::Cluster
        && (cluster.is_none() || cluster.as_deref() == replica)
}

/// Whether a replica was named for the journal. The default one does not count.
pub fn has_replica(journal_dir: &Path) -> bool {
    SavedReplica::current(journal_dir).is_ok_and(|saved| saved.is_some_and(|it| !it.is_default))
}

/// Whether a replica, or `none`, was ever named for the journal. Settings that can't be read are
/// reported when the replica is attached.
pub fn is_replica_chosen(journal_dir: &Path) -> bool {
    let is_off = |saved: Option<SavedReplica>| saved.is_some_and(|it| it.target == NONE);
    SavedReplica::read(journal_dir).is_ok_and(|saved| saved.is_some())
        || SavedReplica::read_default(journal_dir).is_ok_and(is_off)
}

/// Compares the replica's last known position with the journal records that it should hold.
pub fn replica_status(
    journal: &JournalView,
    run_of: Option<&str>,
) -> Result<Option<ReplicaStatus>, Failure> {
    Ok(replica_statuses(journal, &[run_of])?.pop().flatten())
}

/// The same for each of these clusters, in one pass over the journal.
pub fn replica_statuses(
    journal: &JournalView,
    clusters: &[Option<&str>],
) -> Result<Vec<Option<ReplicaStatus>>, Failure> {
    let saved = match SavedReplica::current(&journal.dir) {
        Ok(saved) => saved,
        // A runner refuses such settings, since it can't tell where the replica is.
        Err(failure) => return Ok(clusters.iter().map(|_| Some(unknown(&failure))).collect()),
    };
    let mut each: Vec<Option<ReplicaStatus>> =
        clusters.iter().map(|cluster| last_known(saved.as_ref()?, *cluster)).collect();
    let least = each.iter().flatten().map(|it| it.state.held_to).min();
    if least.is_none_or(|least| least >= journal.record_count()) {
        return Ok(each);
    }
    let is_directory = saved.is_some_and(|saved| saved.target != IN_CLUSTER);
    let mut holders: HashMap<RunId, Vec<usize>> = HashMap::new();
    for record in journal.records().map_while(Result::ok) {
        let holders = holders.entry(record.run).or_insert_with(|| {
            (0..clusters.len())
                .filter(|index| is_directory || is_copied_to(clusters[*index], &record.event))
                .collect()
        });
        for index in holders {
            if let Some(status) = &mut each[*index]
                && record.global > status.state.held_to
            {
                status.behind += 1;
                status.since.get_or_insert(record.at);
            }
        }
    }
    Ok(each)
}

fn unknown(failure: &Failure) -> ReplicaStatus {
    ReplicaStatus {
        target: UNKNOWN_REPLICA.to_owned(),
        required: false,
        is_default: true,
        state: ReplicaState {
            error: Some(failure.with_next()),
            refused: true,
            ..ReplicaState::default()
        },
        behind: 0,
        since: None,
    }
}

fn last_known(saved: &SavedReplica, cluster: Option<&str>) -> Option<ReplicaStatus> {
    // A fleet's run is in no cluster, and so is one that works on this machine alone.
    if saved.target == IN_CLUSTER && cluster.is_none_or(|id| id == windlass_cluster::Cluster::NONE)
    {
        return None;
    }
    let state = saved.last_known(cluster).state;
    // No worker has had this cluster yet.
    if saved.is_default && state == ReplicaState::default() {
        return None;
    }
    Some(ReplicaStatus {
        target: saved.target.clone(),
        required: saved.required,
        is_default: saved.is_default,
        state,
        behind: 0,
        since: None,
    })
}
