//! The replica that runs are adopted from.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_cluster::replica::read_cluster;
use windlass_cluster::shell::quote;
use windlass_engine::replica::{Adoptable, ReplicaCopy, ReplicaError, adoptable, read_directory};

use super::saved::IN_CLUSTER;
use crate::failure::{Failure, FailureCause, FailureClass};
use crate::run::recorded::is_permission_missing;

/// What is left to do for a run that is lost with its machine.
pub const WITHOUT_REPLICA: &str = "If a lost run has no replica, repeat its `windlass start`: the \
     new run takes over what it left paused";

/// The location of a lost journal's replica.
pub(crate) enum ReplicaSource {
    Directory(PathBuf),
    /// In the runs' target cluster.
    Cluster(Arc<Cluster>),
}

impl ReplicaSource {
    /// A name independent of the working directory.
    pub(crate) fn name(&self) -> String {
        match self {
            Self::Directory(path) => std::path::absolute(path)
                .unwrap_or_else(|_| path.clone())
                .display()
                .to_string(),
            Self::Cluster(_) => IN_CLUSTER.to_owned(),
        }
    }

    pub(crate) async fn open_runs(&self) -> Result<Vec<Adoptable>, Failure> {
        self.read(read_directory).await
    }

    /// A directory that no journal has used yet has none.
    pub(crate) async fn open_runs_if_present(&self) -> Result<Vec<Adoptable>, Failure> {
        self.read(|path| match path.try_exists() {
            Ok(false) => Ok(Vec::new()),
            Ok(true) | Err(_) => read_directory(path),
        })
        .await
    }

    /// Reads a directory off the event loop, because a network share may hang.
    async fn read(
        &self,
        read_directory: fn(&Path) -> Result<Vec<ReplicaCopy>, ReplicaError>,
    ) -> Result<Vec<Adoptable>, Failure> {
        let copies = match self {
            Self::Cluster(cluster) => read_cluster(cluster).await,
            Self::Directory(path) => {
                let path = path.clone();
                let read = tokio::task::spawn_blocking(move || read_directory(&path)).await;
                read.map_err(|error| {
                    Failure::new(
                        FailureClass::Failed,
                        format!("reading the replica crashed: {error}"),
                        "retry",
                    )
                })?
            }
        };
        copies
            .and_then(|copies| adoptable(&copies))
            .map_err(|error| self.unusable(&error))
    }

    fn unusable(&self, error: &ReplicaError) -> Failure {
        let name = quote(self.name());
        match (self, error) {
            (Self::Directory(_), ReplicaError::Trouble(why)) => Failure::new(
                FailureClass::Failed,
                format!("replica {name}: {why}"),
                format!("check that {name} exists and is mounted, then retry"),
            ),
            (Self::Directory(_), ReplicaError::Refused(why)) => Failure::new(
                FailureClass::Damaged,
                format!("replica {name}: {why}"),
                format!(
                    "`windlass --journal {name}/JOURNAL verify` shows the damage; or adopt from \
                     another copy"
                ),
            ),
            (Self::Cluster(_), ReplicaError::Trouble(why)) => {
                let text = format!("replica {name}: {why}");
                let failure =
                    Failure::with_advice(FailureClass::Failed, &text, "fix this, then retry");
                if is_permission_missing(why) {
                    failure.because(FailureCause::PermissionMissing)
                } else {
                    failure
                }
            }
            (Self::Cluster(_), ReplicaError::Refused(why)) => Failure::new(
                FailureClass::Damaged,
                format!("replica {name}: {why}"),
                "`oc get secret -n windlass -l windlass.dev/journal` shows what is there; restore \
                 it, or adopt from another copy",
            ),
        }
    }

    /// The error for an empty replica.
    pub(crate) fn no_open_run(&self) -> Failure {
        let next = match self {
            Self::Directory(_) => "use the directory that was given to --replica",
            Self::Cluster(_) => {
                "choose the cluster with --context or --kubeconfig; or use the directory that was \
                 given to --replica"
            }
        };
        Failure::not_found(
            format!("replica {} has no open run", self.name()),
            format!("{next}. {WITHOUT_REPLICA}"),
        )
    }
}
