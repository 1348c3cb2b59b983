//! Removes the default replica once a journal has another one, or none. A copy that is no longer
//! updated would show its runs as open for ever, and adopting one would revive it.

use std::collections::BTreeSet;

use windlass_cluster::Query;
use windlass_cluster::lease::NAMESPACE;
use windlass_cluster::views::{TlsSecret as SecretMetadata, View as _};
use windlass_engine::replica::ReplicaError;
use windlass_history::run::recorded::is_permission_missing;
use windlass_history::run::replica::IN_CLUSTER;

use super::configure::ReplicaSetup;
use super::saved::SavedReplica;
use crate::event::RunnerEvent;
use crate::failure::Failure;
use crate::runner::Runner;

/// The label selector for the Secrets of a journal's replica.
pub fn replica_selector(journal: &str) -> String {
    format!("windlass.dev/journal={journal}")
}

impl ReplicaSetup<'_> {
    /// Needs the cluster's lease. After a passing failure, the next worker tries again.
    pub(super) async fn leave_default(&self, runner: &Runner) -> Result<(), Failure> {
        if SavedReplica::current(self.dir)?.is_some_and(|now| now.target == IN_CLUSTER) {
            return Ok(());
        }
        let Some(mut default) = SavedReplica::read_default(self.dir)? else {
            return Ok(());
        };
        let Some(last_known) = default.forget(self.cluster.id().as_str()) else {
            return Ok(());
        };
        if let Err(error) = self.delete_open_runs().await {
            let cause = error.to_string();
            let is_forbidden = is_permission_missing(&cause);
            // A role that never allowed the replica has left nothing.
            if !is_forbidden || last_known.state.held_to > 0 {
                runner.report(RunnerEvent::DefaultReplicaKept { journal: self.id, cause: &cause });
            }
            if !is_forbidden {
                return Ok(());
            }
        }
        default.persist(self.dir)
    }

    /// Deletes the Secrets. Releasing the runs instead would mark them as ended, for a later replica
    /// of this journal and for that of an adopter. The marks of runs that did end are written back,
    /// because they hide the copies of the machines that those runs were adopted from.
    pub(super) async fn delete_open_runs(&self) -> Result<(), ReplicaError> {
        let mut replica = self.open(IN_CLUSTER);
        let ended = match replica.open(false).await {
            Ok(held) => held.let_go,
            // It is damaged, as after an interrupted deletion.
            Err(ReplicaError::Refused(_)) => BTreeSet::new(),
            Err(error) => return Err(error),
        };
        let query = Query {
            namespace: Some(NAMESPACE.to_owned()),
            labels: Some(replica_selector(self.id)),
            ..Query::default()
        };
        let secrets = self.cluster.list_metadata::<SecretMetadata>(&query).await;
        for secret in secrets.map_err(ReplicaError::trouble)? {
            self.cluster
                .delete::<SecretMetadata>(Some(NAMESPACE), secret.name(), secret.uid_text())
                .await
                .map_err(ReplicaError::trouble)?;
        }
        if !ended.is_empty() {
            replica.open(false).await?;
            replica.release_ended(ended).await?;
        }
        Ok(())
    }
}
