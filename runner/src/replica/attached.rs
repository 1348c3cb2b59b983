//! The journal's replica, in a directory or in the cluster itself.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;
use windlass_cluster::shell::quote;
use windlass_engine::Clock;
use windlass_engine::journal::LogTail;
use windlass_engine::replica::{
    Barrier, BarrierCondition, Follower, ReplicaState, ReplicaWatch, Selection,
};
use windlass_history::run::recorded::is_permission_missing;
use windlass_history::run::replica::{GIVE_UP_REPLICA, IN_CLUSTER};
use windlass_workflows::{FLEET, WATCH};

use super::configure::{RESPONSE_TIMEOUT, ReplicaSetup, sleep_real_time};
use super::options::ReplicaOptions;
use super::saved::SavedReplica;
use super::state_file::StateFile;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::runner::Runner;

/// An API server that restarts is back sooner.
const LASTING_ERROR: Duration = Duration::from_mins(5);

/// A replica of this process's journal.
pub(super) struct AttachedReplica {
    recorder: StateRecorder,
    following: JoinHandle<()>,
    saving: JoinHandle<()>,
    /// Dropped to let the follower return once it has caught up.
    keep_following: Option<watch::Sender<()>>,
    clock: Arc<dyn Clock>,
}

/// Saves a replica's state so that it can be read without a worker.
#[derive(Clone)]
struct StateRecorder {
    dir: PathBuf,
    saved: SavedReplica,
    watch: ReplicaWatch,
    file: Arc<StateFile>,
}

/// The distance between a journal and its replica.
pub(super) struct ReplicaLag {
    watch: ReplicaWatch,
    tail: LogTail,
    clock: Arc<dyn Clock>,
}

impl ReplicaLag {
    /// Waits until the replica has what the journal has now, or fails, with a timeout.
    pub(super) async fn closed(mut self) {
        let durable = self.tail.durable_to();
        let lags = |state: ReplicaState| state.held_to < durable && state.error.is_none();
        tokio::select! {
            () = async { while lags(self.watch.state()) && self.watch.changed().await {} } => {}
            () = sleep_real_time(&self.clock, RESPONSE_TIMEOUT) => {}
        }
    }
}

/// Whether applying the replica settings writes to a cluster, and so needs its lease.
pub(crate) fn needs_lease(dir: &Path, options: &ReplicaOptions) -> Result<bool, Failure> {
    let known = SavedReplica::read(dir)?
        .is_some_and(|known| known.cluster.is_some() || !known.elsewhere.is_empty());
    Ok(known || options.named(dir) == Some(IN_CLUSTER))
}

impl StateRecorder {
    /// Also reports a replica that keeps failing, once until it takes records again.
    async fn keep_saving(mut self, runner: Runner, clock: Arc<dyn Clock>) {
        // The state's own `since` restarts with each attempt on a replica that opens but is full.
        let mut failing_since = None;
        let mut is_reported = false;
        let mut held_to = self.watch.state().held_to;
        while self.watch.changed().await {
            self.file.note_change(&self.saved, &self.watch);
            let state = self.watch.state();
            runner.note_replica_error(self.saved.cluster.clone(), state.error.as_deref());
            if state.held_to > held_to {
                held_to = state.held_to;
                failing_since = None;
                is_reported = false;
            }
            if let Some(cause) = state.error.as_deref().filter(|_| !is_reported) {
                let now = clock.now();
                is_reported = now.since(*failing_since.get_or_insert(now)) >= LASTING_ERROR;
                if is_reported {
                    runner.report(RunnerEvent::ReplicaUnavailable {
                        replica: &self.saved.target,
                        cause,
                        required: self.saved.required,
                    });
                }
            }
            self.file.save_when_due(&self.dir, &self.saved, &clock).await;
        }
        self.save().await;
    }

    async fn save(&self) {
        self.file.note_change(&self.saved, &self.watch);
        self.file.save(&self.dir).await;
    }
}

impl AttachedReplica {
    pub(super) fn start(
        runner: &Runner,
        setup: &ReplicaSetup<'_>,
        saved: SavedReplica,
        tail: LogTail,
        file: &Arc<StateFile>,
    ) -> Self {
        let selection = match &saved.cluster {
            Some(cluster) => Selection::OfCluster(cluster.clone()),
            None => Selection::All,
        };
        let clock = setup.clock.clone();
        let target = setup.open(&saved.target);
        let (keep_following, finish) = watch::channel(());
        let mut follower = Follower::new(tail, target, selection, &saved.state, clock.clone())
            .required(saved.required)
            .sleeping_through_others()
            .finishing(finish);
        if saved.cluster.is_some() {
            // A fleet's run describes all its clusters, and none of them drives it.
            follower = follower.without_workflow(FLEET);
            // Nothing of a watch is written to its cluster.
            follower = follower.without_workflow(WATCH);
        }
        let recorder = StateRecorder {
            dir: setup.dir.to_owned(),
            // Each save reads those again, and a copy for each cluster adds up.
            saved: SavedReplica { elsewhere: BTreeMap::new(), ..saved },
            watch: follower.watch(),
            file: file.clone(),
        };
        Self {
            following: tokio::spawn(follower.run()),
            saving: tokio::spawn(recorder.clone().keep_saving(runner.clone(), clock.clone())),
            recorder,
            keep_following: Some(keep_following),
            clock,
        }
    }

    pub(super) fn lag(&self, tail: LogTail) -> ReplicaLag {
        ReplicaLag { watch: self.recorder.watch.clone(), tail, clock: self.clock.clone() }
    }

    pub(super) fn barrier(&self) -> Option<Barrier> {
        let demand = match (self.recorder.saved.required, self.recorder.saved.vouches) {
            (true, _) => BarrierCondition::Holds,
            (false, true) => BarrierCondition::KnowsItIsNotRequired,
            (false, false) => return None,
        };
        Some(self.recorder.watch.barrier(demand))
    }

    /// A newly specified replica must work. A saved one may be unreachable for now, but must not
    /// refuse. The default one is dropped if the login's role does not allow it.
    pub(super) async fn attached(
        self,
        runner: &Runner,
        options: &ReplicaOptions,
    ) -> Result<Option<Self>, Failure> {
        let mut watch = self.recorder.watch.clone();
        let answered = async {
            while !watch.is_attached() && watch.state().error.is_none() && watch.changed().await {}
        };
        tokio::select! {
            () = answered => {}
            () = sleep_real_time(&self.clock, RESPONSE_TIMEOUT) => {}
        }
        if self.recorder.watch.is_attached() {
            return Ok(Some(self));
        }
        let state = self.recorder.watch.state();
        let target = &self.recorder.saved.target;
        let why = state.error.unwrap_or_else(|| "it does not answer".to_owned());
        let message = format!("replica {target}: {why}");
        let is_default = self.recorder.saved.is_default;
        if state.refused {
            let otherwise = if is_default {
                "do without it: --replica none"
            } else {
                "use another replica with --replica"
            };
            let next = format!(
                "take over its runs with `windlass adopt --from {}`, or {otherwise}",
                quote(target)
            );
            return Err(Failure::new(FailureClass::Failed, message, next));
        }
        if options.target.is_some() {
            let mut next =
                format!("make {target} available, or use another replica with --replica");
            if self.recorder.saved.vouches {
                next = format!("{next}; if it is lost: {GIVE_UP_REPLICA}");
            }
            return Err(Failure::with_advice(FailureClass::Failed, &message, &next));
        }
        if is_default && is_permission_missing(&why) {
            runner.report(RunnerEvent::NoDefaultReplica { cause: &why });
            let recorder = self.recorder.clone();
            drop(self);
            recorder.save().await;
            return Ok(None);
        }
        runner.report(RunnerEvent::ReplicaUnavailable {
            replica: target,
            cause: &why,
            required: self.recorder.saved.required,
        });
        Ok(Some(self))
    }

    /// Flushes the last records to the replica, with a timeout.
    pub(super) async fn finish(mut self, runner: &Runner) {
        self.keep_following = None;
        tokio::select! {
            _ = &mut self.following => {}
            () = sleep_real_time(&self.clock, RESPONSE_TIMEOUT) => {
                runner.report(RunnerEvent::ReplicaIncomplete { replica: &self.recorder.saved.target });
            }
        }
        let recorder = self.recorder.clone();
        drop(self);
        recorder.save().await;
    }
}

impl Drop for AttachedReplica {
    fn drop(&mut self) {
        self.following.abort();
        self.saving.abort();
        self.recorder.file.forget(&self.recorder.saved);
    }
}
