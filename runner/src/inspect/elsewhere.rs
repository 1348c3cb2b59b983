//! The runs that a cluster has of other machines, as their replicas and kept histories show them.

use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_cluster::lease::LeaseRecord;
use windlass_cluster::shell::quote;
use windlass_engine::{Event, OpenRun, Record, RunId, Timestamp};
use windlass_history::run::elsewhere::RunElsewhere;
use windlass_history::run::kind::RunKind;
use windlass_history::run::recorded::EndCause;
use windlass_history::run::replica::IN_CLUSTER;
use windlass_history::run::standing::{CopyState, RunOwner, RunStanding};

use crate::connect::access::ClusterAccess;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureCause, FailureClass};
use crate::owner::{ClusterCopies, LeaseReading, standing_of};
use crate::plan::{BlockingRun, Planner, WorkflowInput};
use crate::replica::{ReplicaOptions, ReplicaSource};
use crate::restore::{cluster_run_time, end_in};
use crate::runner::{Runner, RunnerFuture};

/// What a cluster has beyond this journal.
pub struct ClusterRuns {
    /// Oldest first, open or ended.
    pub runs: Vec<RunElsewhere>,
    /// The run that has moved last, if the lease shows it as open, and no readable replica has it.
    pub unreplicated: Option<RunStanding>,
    pub(super) cluster: Arc<Cluster>,
}

impl Runner {
    /// The runs on the cluster that `access` leads to. `None` for a journal in etcd, which adopts
    /// nothing.
    pub fn cluster_runs<'a>(
        &'a self,
        access: &'a ClusterAccess,
    ) -> RunnerFuture<'a, Option<ClusterRuns>> {
        Box::pin(async move {
            if self.is_shared() {
                return Ok(None);
            }
            let cluster = self.look_through(access).await?;
            let lease = self.read_lease(&cluster).await?;
            self.cluster_runs_on(cluster, &lease).await.map(Some)
        })
    }

    /// The same for the cluster of a run of this journal. `None` unless the lease shows something
    /// foreign or newer.
    pub fn runs_beside<'a>(&'a self, own: &'a OpenRun) -> RunnerFuture<'a, Option<ClusterRuns>> {
        Box::pin(async move {
            // Also for a watch, which has no lease of its own.
            let is_known = |id: &&str| *id != Cluster::NONE && self.known_context(id).is_some();
            let id = own.cluster.as_deref().filter(is_known);
            let Some(id) = id.filter(|_| !self.is_shared()) else {
                return Ok(None);
            };
            let cluster = self.look_at(id).await?;
            let lease = self.read_lease(&cluster).await?;
            let is_news = |(_, at, is_open): &(_, _, bool)| *is_open || *at > own.last_at;
            if standing_of(own.run, &self.readable(own.run), &lease, None).is_current()
                && !self.foreign_positions(&lease)?.iter().any(is_news)
            {
                return Ok(None);
            }
            self.cluster_runs_on(cluster, &lease).await.map(Some)
        })
    }

    /// The open runs of other machines on the cluster that `access` leads to.
    pub fn runs_elsewhere<'a>(
        &'a self,
        access: &'a ClusterAccess,
    ) -> RunnerFuture<'a, Vec<RunElsewhere>> {
        Box::pin(async move {
            let found = self.cluster_runs(access).await?;
            let mut runs = found.map_or_default(|it| it.runs);
            runs.retain(RunElsewhere::is_open);
            Ok(runs)
        })
    }

    /// The same in the directory that a command names with `--replica`, if it names one.
    pub fn runs_in_directory<'a>(
        &'a self,
        access: &'a ClusterAccess,
        replica: &'a ReplicaOptions,
    ) -> RunnerFuture<'a, Vec<RunElsewhere>> {
        Box::pin(async move {
            if replica.target.as_deref().is_none_or(|it| it == IN_CLUSTER) {
                return Ok(Vec::new());
            }
            let cluster = self.look_through(access).await?;
            let mut runs = self.runs_in_replicas(&cluster, replica).await?;
            runs.retain(RunElsewhere::is_open);
            Ok(runs)
        })
    }

    /// The same over a connection that the command has already.
    pub fn runs_elsewhere_on(&self, cluster: Arc<Cluster>) -> RunnerFuture<'_, Vec<RunElsewhere>> {
        Box::pin(async move {
            if self.is_shared() {
                return Ok(Vec::new());
            }
            let lease = self.read_lease(&cluster).await?;
            let mut runs = self.cluster_runs_on(cluster, &lease).await?.runs;
            runs.retain(RunElsewhere::is_open);
            Ok(runs)
        })
    }

    async fn cluster_runs_on(
        &self,
        cluster: Arc<Cluster>,
        lease: &LeaseReading,
    ) -> Result<ClusterRuns, Failure> {
        let copies = match self.read_copies(&cluster).await {
            // The default role allows no replica, and the lease still names the open run.
            Err(failure) if failure.cause == FailureCause::PermissionMissing => {
                let is_open = |(_, _, is_open): &(_, _, bool)| *is_open;
                if !self.foreign_positions(lease)?.iter().any(is_open) {
                    return Err(failure);
                }
                ClusterCopies::default()
            }
            copies => copies?,
        };
        let runs = self.runs_in(&cluster, lease, &copies).await;
        let unreplicated = self
            .open_foreign_run(lease)?
            .filter(|run| runs.iter().all(|it| it.state.run != *run))
            .map(|run| standing_of(run, &self.readable(run), lease, Some(&copies)))
            .filter(|standing| standing.end.is_none() && standing.is_taken_over());
        Ok(ClusterRuns { runs, unreplicated, cluster })
    }

    async fn runs_in(
        &self,
        cluster: &Cluster,
        lease: &LeaseReading,
        copies: &ClusterCopies,
    ) -> Vec<RunElsewhere> {
        let found = copies.runs().into_iter();
        let found = found.filter_map(|run| run_elsewhere(run, &self.readable(run), lease, copies));
        // A directory has the runs of all clusters.
        let is_here = |run: &RunElsewhere| {
            let is_on_cluster = run.state.cluster.as_deref() == Some(cluster.id().as_str());
            run.place == IN_CLUSTER || is_on_cluster && RunKind::of(&run.state) == RunKind::Cluster
        };
        let mut runs: Vec<RunElsewhere> = found.filter(is_here).collect();
        runs.sort_by_key(|run| (run.state.started_at, run.state.run));
        let is_busy = runs.iter().any(RunElsewhere::is_open) && self.worker().await.is_some();
        for run in &mut runs {
            run.is_journal_busy = is_busy;
            let is_behind = run.standing.can_catch_up() && run.standing.copy == CopyState::Behind;
            if is_busy && is_behind && run.is_open() {
                let id = run.state.run;
                let copy = self.view().ok().and_then(|journal| journal.state(id));
                run.is_catching_up = copy.is_some_and(|it| !it.is_suspended())
                    && self.undriven().await.get(&id) != Some(&None);
            }
        }
        runs
    }

    /// The run that has moved last, if it is open and not this journal's. A run that was lost stays
    /// open on the lease, so no earlier one counts.
    pub(super) fn open_foreign_run(&self, lease: &LeaseReading) -> Result<Option<RunId>, Failure> {
        let positions = lease.record.iter().flat_map(LeaseRecord::positions);
        let last = positions.filter_map(|(_, text)| cluster_run_time(text)).max();
        let mut foreign = self.foreign_positions(lease)?.into_iter();
        let newest = foreign.find(|(_, at, _)| Some(*at) == last);
        Ok(newest.and_then(|(run, _, is_open)| is_open.then_some(run)))
    }

    /// Each run on the lease that is not this journal's: when it last moved, and whether it is open.
    fn foreign_positions(
        &self,
        lease: &LeaseReading,
    ) -> Result<Vec<(RunId, Timestamp, bool)>, Failure> {
        let known = self.view_if_present()?.map(|journal| journal.run_ids());
        let known = known.unwrap_or_default();
        // A runbook writes no end, so the person who has finished it abandons the run.
        let is_finished_by_hand =
            |run| lease.is_with_runbook(run) && EndCause::of_history(&self.readable(run)).is_some();
        let is_ours =
            |run: &RunId| known.contains(run) && (lease.is_ours(*run) || is_finished_by_hand(*run));
        let positions = lease.record.iter().flat_map(LeaseRecord::positions);
        let foreign = positions.filter(|(run, _)| !is_ours(run));
        let described = |(run, text): (&RunId, &String)| {
            // Release 0.4 does not say whether a cancelled run has ended, and most have.
            Some((*run, cluster_run_time(text)?, end_in(text, true).is_none()))
        };
        Ok(foreign.filter_map(described).collect())
    }

    /// See [`Starter::runs_elsewhere`](crate::Starter::runs_elsewhere).
    pub(crate) async fn runs_in_replicas(
        &self,
        cluster: &Arc<Cluster>,
        replica: &ReplicaOptions,
    ) -> Result<Vec<RunElsewhere>, Failure> {
        if self.is_shared() || cluster.is_none() {
            return Ok(Vec::new());
        }
        let directory = replica.directory(self.unchecked_dir()?)?;
        let is_other = replica.target.as_deref().is_some_and(|it| it != IN_CLUSTER);
        let in_cluster = (!is_other).then(|| ReplicaSource::Cluster(cluster.clone()));
        let sources = directory.map(ReplicaSource::Directory).into_iter();
        for source in sources.chain(in_cluster) {
            let copies = match source.copies_if_present().await {
                // The start itself reports a role that allows no replica.
                Err(failure) if failure.cause == FailureCause::PermissionMissing => continue,
                copies => copies?,
            };
            if copies.runs().is_empty() {
                continue;
            }
            let lease = self.read_lease(cluster).await?;
            let runs = self.runs_in(cluster, &lease, &copies).await;
            if !runs.is_empty() {
                return Ok(runs);
            }
        }
        Ok(Vec::new())
    }

    /// A fleet asks no one, so it starts no run beside another machine's. As for any start, a
    /// replica that can't be read is no obstacle.
    pub(crate) async fn refuse_run_elsewhere(
        &self,
        planner: &Planner,
        input: &WorkflowInput,
    ) -> Result<(), Failure> {
        let replica = ReplicaOptions::default();
        let found = self.runs_in_replicas(&planner.cluster, &replica).await;
        let found = found.unwrap_or_else(|failure| {
            let warning =
                format!("the runs of other machines are not checked: {}", failure.message);
            self.report(RunnerEvent::JournalWarning(&warning));
            Vec::new()
        });
        let Some(other) = found.iter().find(|other| !allows_beside(other, input)) else {
            return Ok(());
        };
        Err(Failure::new(
            FailureClass::NeedsPerson,
            format!(
                "run {:#} of another journal is open on this cluster, last driven on {}",
                other.state.run,
                other.machine()
            ),
            format!(
                "go on with that journal; if its machine is lost, use this cluster's --context \
                 with `windlass adopt --from {} --reason '…'`",
                quote(&other.place)
            ),
        ))
    }
}

/// `None` if this journal's own history is to be believed, or the run has ended and left none.
fn run_elsewhere(
    run: RunId,
    local: &[Record],
    lease: &LeaseReading,
    copies: &ClusterCopies,
) -> Option<RunElsewhere> {
    let standing = standing_of(run, local, lease, Some(copies));
    let owner = match &standing.owner {
        RunOwner::Here if standing.can_catch_up() => lease.journal.as_deref(),
        RunOwner::Here | RunOwner::Unknown => return None,
        RunOwner::Other { journal, .. } => journal.as_deref(),
        RunOwner::Runbook => None,
    };
    let owner = owner.filter(|journal| copies.history_in(journal, run).is_some());
    // An earlier owner's replica is better than nothing.
    let journal = owner.or_else(|| copies.longest_open(run).filter(|_| local.is_empty()))?;
    let history = copies.history_in(journal, run)?;
    let state = OpenRun::fold(history)?;
    if standing.end.is_some() && state.ended.is_none() {
        return None;
    }
    let host = history.iter().rev().find_map(|record| {
        let Event::RunResumed { host, .. } = &record.event else {
            return None;
        };
        Some(host.clone())
    });
    let starter = history.iter().find_map(|record| {
        let Event::RunStarted { by, .. } = &record.event else {
            return None;
        };
        Some(by.clone())
    });
    let place = copies.directories.get(journal);
    Some(RunElsewhere {
        driver: lease.driver.clone().filter(|_| state.ended.is_none()),
        is_journal_busy: false,
        is_catching_up: false,
        journal: journal.to_owned(),
        place: place.map_or(IN_CLUSTER, String::as_str).to_owned(),
        state,
        standing,
        starter,
        host,
        history: history.to_vec(),
    })
}

/// Whether a run with this input could start beside it, if both were in one journal.
pub fn allows_beside(other: &RunElsewhere, input: &WorkflowInput) -> bool {
    BlockingRun::of(&other.state, None).allows(input)
}
