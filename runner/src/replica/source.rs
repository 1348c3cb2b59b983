//! The replica that runs are adopted from.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_cluster::replica::{KeptHistory, read_cluster, read_kept};
use windlass_cluster::shell::quote;
use windlass_engine::RunId;
use windlass_engine::replica::{Adoptable, ReplicaCopy, ReplicaError, read_directory};
use windlass_history::run::recorded::is_permission_missing;
use windlass_history::run::replica::IN_CLUSTER;

use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureCause, FailureClass};
use crate::journal::JournalView;
use crate::owner::{ClusterCopies, LeaseReading};
use crate::runner::Runner;
use crate::shared::unblocked;

/// A command that only looks waits so long for a directory, which may be on a network share.
const DIRECTORY_LIMIT: Duration = Duration::from_secs(5);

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
            Self::Directory(path) => {
                std::path::absolute(path).unwrap_or_else(|_| path.clone()).display().to_string()
            }
            Self::Cluster(_) => IN_CLUSTER.to_owned(),
        }
    }

    /// The replicas, without the histories of ended runs.
    pub(crate) async fn copies(&self) -> Result<ClusterCopies, Failure> {
        let replicas = match self {
            Self::Cluster(cluster) => read_cluster(cluster).await,
            // Off the event loop, because a network share may hang.
            Self::Directory(path) => {
                let path = path.clone();
                unblocked(move || read_directory(&path)).await
            }
        };
        let replicas = replicas.map_err(|error| self.unusable(&error))?;
        let place = |copy: &ReplicaCopy| (copy.journal.clone(), self.name());
        let in_directory = replicas.iter().filter(|_| matches!(self, Self::Directory(_)));
        Ok(ClusterCopies {
            directories: in_directory.map(place).collect(),
            replicas,
            ended: Vec::new(),
        })
    }

    /// The same for a look. A directory that no journal has used yet has none.
    pub(crate) async fn copies_if_present(&self) -> Result<ClusterCopies, Failure> {
        let Self::Directory(path) = self else {
            return self.copies().await;
        };
        let path = path.clone();
        unless_hanging(async {
            match unblocked(move || path.try_exists()).await {
                Ok(false) => Ok(ClusterCopies::default()),
                Ok(true) | Err(_) => self.copies().await,
            }
        })
        .await
    }

    /// Also with the histories that a cluster keeps. Of a directory's ended runs, it reads only those
    /// that are open in the runner's journal.
    pub(crate) async fn copies_with_ended(
        &self,
        runner: &Runner,
    ) -> Result<ClusterCopies, Failure> {
        let mut copies = self.copies_if_present().await?;
        match self {
            Self::Cluster(cluster) => {
                let kept = read_kept(cluster).await;
                for history in kept.map_err(|error| self.unusable(&error))? {
                    match history {
                        Ok(history) => copies.ended.push(history),
                        Err(error) => runner.report(RunnerEvent::JournalWarning(&format!(
                            "a history that the cluster keeps is left out: {error}"
                        ))),
                    }
                }
            }
            Self::Directory(path) => {
                let open = runner.view_if_present()?.map(|it| it.open_heads().runs);
                let open: Vec<RunId> = open.iter().flatten().map(|head| head.run).collect();
                let mut wanted = Vec::new();
                for copy in &copies.replicas {
                    let ended = open.iter().filter(|run| copy.ended.contains(run));
                    wanted.extend(ended.map(|run| (copy.journal.clone(), *run)));
                }
                let path = path.clone();
                copies.ended = unless_hanging(unblocked(move || ended_in(&path, wanted))).await?;
            }
        }
        Ok(copies)
    }

    /// The runs that can be adopted.
    pub(crate) fn open_runs(
        &self,
        copies: &ClusterCopies,
        lease: &LeaseReading,
    ) -> Result<Vec<Adoptable>, Failure> {
        let open = copies.open_runs(lease);
        open.map_err(|error| self.unusable(&error))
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

/// The histories of these runs in the replicas of these journals.
fn ended_in(replicas: &Path, wanted: Vec<(String, RunId)>) -> Result<Vec<KeptHistory>, Failure> {
    let read = |(journal, run): (String, RunId)| {
        let is_single = replicas.join("log").is_dir();
        let place = if is_single { replicas } else { &replicas.join(&journal) };
        let records = JournalView::open(place)?.records_of(run);
        let records = records.collect::<Result<_, _>>()?;
        Ok(KeptHistory { journal, records })
    };
    wanted.into_iter().map(read).collect()
}

/// Fails if reading a directory of replicas takes too long.
pub(crate) async fn unless_hanging<T>(
    read: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let read = tokio::time::timeout(DIRECTORY_LIMIT, read).await;
    read.unwrap_or_else(|_| {
        let seconds = DIRECTORY_LIMIT.as_secs();
        let message = format!("the replica's directory gave no answer within {seconds} s");
        Err(Failure::new(FailureClass::Unavailable, message, "retry"))
    })
}
