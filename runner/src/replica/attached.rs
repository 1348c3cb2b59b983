//! The journal's replica, in a directory or in the cluster itself.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_cluster::shell::quote;
use windlass_engine::Clock;
use windlass_engine::journal::DiskJournal;
use windlass_engine::replica::{Barrier, BarrierCondition, Follower, ReplicaWatch, Selection};

use super::configure::{RESPONSE_TIMEOUT, ReplicaSetup, sleep_real_time};
use super::options::{IN_CLUSTER, ReplicaOptions};
use super::saved::SavedReplica;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::runner::Runner;

/// Minimum interval between state saves.
const SAVED_EVERY: Duration = Duration::from_secs(1);

/// A replica of this process's journal.
pub(crate) struct AttachedReplica {
    dir: PathBuf,
    saved: SavedReplica,
    watch: ReplicaWatch,
    following: tokio::task::JoinHandle<()>,
    saving: tokio::task::JoinHandle<()>,
    clock: Arc<dyn Clock>,
}

/// Whether applying the replica settings writes to a cluster, and so needs its lease.
pub(crate) fn needs_lease(dir: &Path, options: &ReplicaOptions) -> Result<bool, Failure> {
    let known = SavedReplica::read(dir)?
        .is_some_and(|known| known.cluster.is_some() || !known.elsewhere.is_empty());
    Ok(known || options.target.as_deref() == Some(IN_CLUSTER))
}

/// Attaches the given or saved replica to a locked journal, before any run is driven.
pub(crate) async fn attach(
    runner: &Runner,
    dir: &Path,
    journal: &mut DiskJournal,
    options: &ReplicaOptions,
    cluster: &Arc<Cluster>,
    clock: &Arc<dyn Clock>,
) -> Result<Option<AttachedReplica>, Failure> {
    let id = journal.id().to_string();
    let setup = ReplicaSetup {
        dir,
        id: &id,
        cluster,
        clock,
    };
    let Some(saved) = setup.configure(options).await? else {
        return Ok(None);
    };
    let target = setup.open(&saved.target);
    let selection = match &saved.cluster {
        Some(cluster) => Selection::OfCluster(cluster.clone()),
        None => Selection::All,
    };
    let follower = Follower::new(
        journal.tail(),
        target,
        selection,
        &saved.state,
        clock.clone(),
    );
    let follower = follower.required(saved.required);
    let watch = follower.watch();
    let following = tokio::spawn(follower.run());
    let saving = tokio::spawn(keep_saving(
        dir.to_owned(),
        saved.clone(),
        watch.clone(),
        clock.clone(),
    ));
    let replica = AttachedReplica {
        dir: dir.to_owned(),
        saved,
        watch,
        following,
        saving,
        clock: clock.clone(),
    };
    replica.await_attached(runner, options).await?;
    Ok(Some(replica))
}

/// Saves the replica's state so that it can be read without a worker.
async fn keep_saving(
    dir: PathBuf,
    saved: SavedReplica,
    mut watch: ReplicaWatch,
    clock: Arc<dyn Clock>,
) {
    while watch.changed().await {
        save_state(&dir, &saved, &watch).await;
        sleep_real_time(&clock, SAVED_EVERY).await;
    }
    save_state(&dir, &saved, &watch).await;
}

async fn save_state(dir: &Path, saved: &SavedReplica, watch: &ReplicaWatch) {
    let vouches = saved.required || (saved.vouches && !watch.is_attached());
    let now = SavedReplica {
        state: watch.state(),
        vouches,
        ..saved.clone()
    };
    let dir = dir.to_owned();
    let written = tokio::task::spawn_blocking(move || now.save(&dir)).await;
    // This state is for display only; decisions query the replica itself.
    if let Ok(Err(error)) = written {
        tracing::warn!(%error, "could not save the state of the mirror");
    }
}

impl AttachedReplica {
    pub(crate) fn barrier(&self) -> Option<Barrier> {
        let demand = match (self.saved.required, self.saved.vouches) {
            (true, _) => BarrierCondition::Holds,
            (false, true) => BarrierCondition::KnowsItIsNotRequired,
            (false, false) => return None,
        };
        Some(self.watch.barrier(demand))
    }

    /// A newly specified replica must work. A saved one may be unreachable for now, but must not
    /// refuse.
    async fn await_attached(
        &self,
        runner: &Runner,
        options: &ReplicaOptions,
    ) -> Result<(), Failure> {
        let mut watch = self.watch.clone();
        let answered = async {
            while !watch.is_attached() && watch.state().error.is_none() && watch.changed().await {}
        };
        tokio::select! {
            () = answered => {}
            () = sleep_real_time(&self.clock, RESPONSE_TIMEOUT) => {}
        }
        if self.watch.is_attached() {
            return Ok(());
        }
        let state = self.watch.state();
        let target = &self.saved.target;
        let why = state
            .error
            .unwrap_or_else(|| "it does not answer".to_owned());
        let message = format!("mirror {target}: {why}");
        if state.refused {
            self.stop();
            let next = format!(
                "take over its runs with `windlass adopt --from {}`, or use another mirror with \
                 --mirror",
                quote(target)
            );
            return Err(Failure::new(FailureClass::Failed, message, next));
        }
        if options.target.is_some() {
            self.stop();
            let next = format!("make {target} available, or use another mirror with --mirror");
            return Err(Failure::with_advice(FailureClass::Failed, &message, &next));
        }
        runner.report(RunnerEvent::ReplicaUnavailable {
            replica: target,
            cause: &why,
            required: self.saved.required,
        });
        Ok(())
    }

    fn stop(&self) {
        self.following.abort();
        self.saving.abort();
    }

    /// Flushes the last records to the replica, with a timeout. The journal is already closed.
    pub(crate) async fn finish(self, runner: &Runner) {
        let Self {
            dir,
            saved,
            watch,
            mut following,
            saving,
            clock,
        } = self;
        tokio::select! {
            _ = &mut following => {}
            () = sleep_real_time(&clock, RESPONSE_TIMEOUT) => {
                runner.report(RunnerEvent::ReplicaIncomplete { replica: &saved.target });
            }
        }
        following.abort();
        saving.abort();
        save_state(&dir, &saved, &watch).await;
    }
}
