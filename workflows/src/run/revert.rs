//! The one list of reverts, and the end of a run. A cancellation or a revert that fails does not
//! hold back the others.

use std::sync::Arc;

use serde::Serialize;
use windlass_activities::card::ClusterActivity;
use windlass_activities::openshift::pause::OwnPauses;
use windlass_activities::openshift::pool::PoolPause;
use windlass_cluster::PoolName;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::{Boxed, Run};
use crate::patch::Patch;

/// The order of reverts. Histories depend on it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Rank {
    /// A request that the cluster has not accepted.
    Request,
    /// Halts a node pool. After the requests, since one may turn out to be accepted.
    Rollout,
    /// A virtual machine that may be off.
    Power,
    /// What a paused node pool was given, and has not started to roll out.
    PoolConfig,
    /// Early, so that paging returns whatever becomes of the others.
    Silence,
    /// Before the pools, or it would refuse their unpause.
    PausePolicy,
    /// Finds out what a migration that ends early must leave paused.
    Migration,
    /// Leaves the pools of a rollback paused.
    Rollback,
    /// Takes over the pools that were paused when they were created.
    NewPools,
    Pool,
    /// After the pools are as they should stay.
    Guard,
    MaxUnavailable,
    /// After the pools: nodes can only return to a pool that accepts them.
    Wave,
    /// A RHEL node's cordon and mark, which say whether it may still reboot.
    Playbook,
    /// Finds out whether the health checks may be resumed.
    Reboots,
    /// A node of the cluster itself.
    Cordon,
    MachineHealthCheck,
    NodeHealthCheck,
    /// A hosted cluster's health checks and cordons.
    HostedNode,
    /// A temporary file in one of etcd's pods, or on a host.
    Scratch,
    /// Finds out whether a stopped control plane may start again.
    Fence,
    EtcdData,
    /// Pods that mount etcd's volumes.
    EtcdPods,
    /// A control plane's workloads that are scaled to 0.
    Replicas,
    HostedPause,
    /// The copy that a move has made.
    Copy,
    /// Pods that reach the disks of nodes.
    HostPods,
    /// Subscriptions, extensions and the settings of products.
    Operators,
    /// Images that are pinned on the nodes.
    Images,
    /// Templates of virtual machines, and scheduled upgrades of their hardware.
    Hardware,
    /// Finds out whether a GitOps tool must stay frozen.
    Freeze,
    /// The undo steps of hooks.
    Hook,
    /// Compares what the nodes have done with what the run has opened for.
    Accounts,
    /// Says how to continue.
    Advice,
}

impl Rank {
    /// Puts a rank's keys, given in the order in which they were made, in the order of their reverts.
    fn sort(self, keys: &mut [String]) {
        use Rank::{MachineHealthCheck, NodeHealthCheck, Pool, Wave};
        if matches!(self, Pool | Wave | MachineHealthCheck | NodeHealthCheck) {
            keys.sort_by(|a, b| a.split('/').cmp(b.split('/')));
        } else if matches!(self, Self::EtcdData | Self::Replicas | Self::HostedPause | Self::Hook) {
            keys.reverse();
        }
    }
}

/// A temporary change, as it is recorded.
pub(crate) struct Change<P> {
    /// Persisted, and read by other programs.
    pub(crate) key: String,
    /// The change, and how to revert it by hand. Part of a plan's digest.
    pub(crate) text: String,
    pub(crate) prior: P,
    pub(crate) rank: Rank,
}

impl Change<()> {
    pub(crate) fn new(key: &str, text: String, rank: Rank) -> Self {
        Self { key: key.to_owned(), text, prior: (), rank }
    }

    pub(crate) fn with_prior<P>(self, prior: P) -> Change<P> {
        let Self { key, text, rank, .. } = self;
        Change { key, text, prior, rank }
    }
}

pub(crate) enum Reverted {
    Done,
    /// It stays on record, for example because reverting it could cause a reboot.
    Left,
}

#[derive(Clone)]
pub(super) struct Revert {
    key: String,
    rank: Rank,
    is_recorded: bool,
    undo: Arc<dyn Fn(Run) -> Boxed<'static, Reverted> + Send + Sync>,
}

/// Counts a revert as running until it is dropped.
struct Running<'a>(&'a Run);

impl<'a> Running<'a> {
    fn new(run: &'a Run) -> Self {
        run.state().reverts_running += 1;
        Self(run)
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.state().reverts_running -= 1;
    }
}

impl Run {
    /// For work that only takes back an earlier run's change. No stop holds its steps back.
    pub(crate) async fn as_revert<T>(&self, work: Boxed<'_, T>) -> WorkflowResult<T> {
        let _running = Running::new(self);
        work.await
    }

    /// Records a change that is about to be made. `undo` runs on every ending, and may be repeated.
    #[track_caller]
    pub(crate) fn change<F>(
        &self,
        change: Change<impl Serialize>,
        undo: impl FnOnce(Run) -> F + Clone + Send + Sync + 'static,
    ) -> WorkflowResult<()>
    where
        F: Future<Output = WorkflowResult<Reverted>> + Send + 'static,
    {
        self.ctx.hold(&change.key, change.text, &change.prior)?;
        self.add(change.key, change.rank, true, undo);
        Ok(())
    }

    /// The same for a change that one step reverts.
    #[track_caller]
    pub(crate) fn change_undone_by(
        &self,
        change: Change<impl Serialize>,
        undo: impl ClusterActivity,
    ) -> WorkflowResult<()> {
        self.change(change, |run| async move { run.undo(undo).await.map(|_| Reverted::Done) })
    }

    /// Runs the step of a revert, and reports what that leaves to others.
    pub(crate) async fn undo<A: ClusterActivity>(&self, step: A) -> WorkflowResult<A::Output> {
        let output = self.step(step.clone()).await?;
        if let Some(what) = step.left_to_others(&output) {
            self.report_left(&what);
        }
        Ok(output)
    }

    /// Says once, however the run ends, that a change stays because it is not the run's own.
    pub(crate) fn report_left(&self, what: &str) {
        let line = format!("Not this run's to revert: {what}.");
        let is_new = !self.state().notes.contains(&line);
        // The error is the input of hooks.
        if is_new && self.patched_onward(Patch::LaterPausesStay) {
            self.note(&line);
            self.notice(line);
        }
    }

    /// From now on the run may lift this pause, although it has not made it.
    pub(crate) fn take_over_pause(&self, pool: &PoolName, pause: Option<&PoolPause>) {
        let taken = pause.map(|pause| (pool.clone(), pause.clone()));
        self.state().taken_pauses.extend(taken);
    }

    pub(crate) fn own_pauses(&self, pool: &PoolName) -> Option<OwnPauses> {
        let taken_over = self.state().taken_pauses.get(pool).cloned();
        self.patched_onward(Patch::LaterPausesStay).then_some(OwnPauses { taken_over })
    }

    /// Makes a change that the run relies on. If another actor undoes it, the worker records that
    /// and makes it again.
    pub(crate) async fn make_and_keep(
        &self,
        key: String,
        make: impl ClusterActivity,
    ) -> WorkflowResult<()> {
        self.step(make.clone()).await?;
        self.keep(key, &make);
        Ok(())
    }

    /// Like [`Self::change`], for something to do at the end that is not on record.
    pub(crate) fn on_end<F>(
        &self,
        key: &str,
        rank: Rank,
        undo: impl FnOnce(Run) -> F + Clone + Send + Sync + 'static,
    ) where
        F: Future<Output = WorkflowResult<Reverted>> + Send + 'static,
    {
        self.add(key.to_owned(), rank, false, undo);
    }

    fn add<F>(
        &self,
        key: String,
        rank: Rank,
        is_recorded: bool,
        undo: impl FnOnce(Run) -> F + Clone + Send + Sync + 'static,
    ) where
        F: Future<Output = WorkflowResult<Reverted>> + Send + 'static,
    {
        let mut state = self.state();
        state.reverts.retain(|revert| revert.key != key);
        state.reverts.push(Revert {
            key,
            rank,
            is_recorded,
            undo: Arc::new(move |run| Box::pin(undo.clone()(run))),
        });
    }

    /// Takes a change off the list and the record, without reverting it.
    pub(crate) fn settle(&self, key: &str) {
        if self.remove(key).is_some_and(|revert| revert.is_recorded) {
            self.stop_keeping_at_all(key);
            self.mark_reverted(key);
        }
    }

    /// The same for all changes of a rank, in the order in which they were made.
    pub(crate) fn forget(&self, rank: Rank) {
        let reverts = self.state().reverts.clone();
        for revert in reverts.iter().filter(|revert| revert.rank == rank) {
            self.settle(&revert.key);
        }
    }

    /// Leaves the changes of a rank in place and on record. Returns their keys.
    pub(crate) fn leave(&self, rank: Rank) -> Vec<String> {
        let keys = self.pending(rank);
        for key in &keys {
            self.remove(key);
            self.state().left.push(rank);
        }
        keys
    }

    pub(crate) fn has_left(&self, rank: Rank) -> bool {
        self.state().left.contains(&rank)
    }

    pub(crate) fn has_pending(&self, ranks: &[Rank]) -> bool {
        self.state().reverts.iter().any(|it| ranks.contains(&it.rank))
    }

    /// The keys of a rank that have not been reverted, in the order in which they will be.
    pub(crate) fn pending(&self, rank: Rank) -> Vec<String> {
        let state = self.state();
        let of_rank = state.reverts.iter().filter(|revert| revert.rank == rank);
        let mut keys: Vec<String> = of_rank.map(|revert| revert.key.clone()).collect();
        rank.sort(&mut keys);
        keys
    }

    /// Adds a line to the error with which the run ends, if it ends early.
    pub(crate) fn note(&self, line: impl Into<String>) {
        self.state().notes.push(line.into());
    }

    /// Reverts the changes of a rank now. What an error leaves is tried again at the end.
    pub(crate) async fn revert(&self, rank: Rank) -> WorkflowResult<()> {
        for key in self.pending(rank) {
            self.revert_one(&key).await?;
        }
        Ok(())
    }

    pub(crate) async fn revert_one(&self, key: &str) -> WorkflowResult<()> {
        let found = self.state().reverts.iter().find(|revert| revert.key == key).cloned();
        let Some(revert) = found else {
            return Ok(());
        };
        self.stop_keeping_at_all(key);
        let running = Running::new(self);
        let reverted = (revert.undo)(self.clone()).await;
        drop(running);
        match reverted? {
            // A pause that has arrived in the meantime must not keep the change on record.
            Reverted::Done => self.despite_pause(async { self.settle(key) }).await,
            Reverted::Left => {
                self.remove(key);
                self.state().left.push(revert.rank);
            }
        }
        Ok(())
    }

    fn remove(&self, key: &str) -> Option<Revert> {
        let reverts = &mut self.state().reverts;
        let index = reverts.iter().position(|revert| revert.key == key)?;
        Some(reverts.remove(index))
    }

    fn next_revert(&self) -> Option<(String, Rank)> {
        let rank = self.state().reverts.iter().map(|it| it.rank).min()?;
        Some((self.pending(rank).into_iter().next()?, rank))
    }

    /// Ends a run on any outcome: reverts what it can, and adds the notes to an error.
    pub(super) async fn end<T>(&self, mut outcome: WorkflowResult<T>) -> WorkflowResult<T> {
        if self.state().reverts.iter().any(|revert| revert.is_recorded) {
            self.status("reverting the temporary changes");
        }
        while let Some((key, rank)) = self.next_revert() {
            match self.revert_one(&key).await {
                Ok(()) => {}
                // A run's one cancellation may arrive just now. The revert is tried again.
                Err(WorkflowError::Cancelled) => {
                    outcome = outcome.and(Err(WorkflowError::Cancelled));
                }
                Err(error) => {
                    self.remove(&key);
                    self.state().left.push(rank);
                    if outcome.is_err() {
                        self.note(format!(
                            "Not everything was reverted ({error}); `windlass leftovers` lists \
                             the rest."
                        ));
                    }
                    outcome = outcome.and(Err(error));
                }
            }
        }
        let Err(error) = outcome else {
            return outcome;
        };
        let undone = self.interference().into_iter();
        let mut lines: Vec<String> = undone.map(|it| format!("During the run, {it}.")).collect();
        lines.append(&mut self.state().notes);
        if lines.is_empty() {
            return Err(error);
        }
        if error != WorkflowError::Cancelled {
            lines.insert(0, error.to_string());
        }
        Err(WorkflowError::Failed(lines.join("\n")))
    }
}
