//! What a journal copies in without an adoption: its own lost events, and the end of an old copy.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_engine::archive::{ImportError, import_run};
use windlass_engine::journal::{Journal, JournalError, JournalId};
use windlass_engine::{Event, OpenRun, Record, RunId, Timestamp};
use windlass_history::run::kind::RunKind;
use windlass_history::run::recorded::{EndCause, ended_elsewhere_event};
use windlass_history::run::standing::RunStanding;

use super::copies::ClusterCopies;
use super::lease::LeaseReading;
use super::look::RunLook;
use super::standing::{continues, standing_of};
use crate::connect::access::ClusterAccess;
use crate::connect::in_turns::in_turns;
use crate::connect::look::within;
use crate::drive::ownership::refuse_if_held;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::journal::{JournalView, open_for_writing};
use crate::replica::{ReplicaOptions, ReplicaSource, SavedReplica, unless_hanging};
use crate::runner::{Runner, RunnerFuture};
use crate::shared::unblocked;

/// How long a request waits for the cluster's replica.
const PATIENCE: Duration = Duration::from_secs(5);

/// A whole history, of which the journal lacks the last part.
pub(crate) type LongerHistory = Vec<Record>;

impl RunLook {
    pub(crate) fn closed_history(&self) -> Option<LongerHistory> {
        let now = self.cluster.time();
        closed_history(&self.history, &self.standing, &self.lease, &self.copies, now)
    }
}

/// The history that closes the open copy of a run that has ended: the owner's, or else `local` with
/// an end that names the other journal.
pub(crate) fn closed_history(
    local: &[Record],
    standing: &RunStanding,
    lease: &LeaseReading,
    copies: &ClusterCopies,
    now: Timestamp,
) -> Option<LongerHistory> {
    let end = standing.ended_elsewhere()?;
    let run = local.last().filter(|last| !last.event.ends_run())?.run;
    let journal = lease.adopter(run).or(lease.journal.as_deref())?;
    let is_whole = |it: &&[Record]| EndCause::of_history(it).is_some() && continues(local, it);
    if let Some(owners) = copies.history_in(journal, run).filter(is_whole) {
        return Some(owners.to_vec());
    }
    let end = ended_elsewhere_event(journal, end, standing.owner_name()?);
    Some(followed_by(local.to_vec(), now, end))
}

impl Runner {
    /// Closes those of these runs that have ended elsewhere, and catches up with the replicas of
    /// their clusters. Returns the standings of those that another journal or a runbook has taken
    /// over. A cluster that does not answer changes nothing, and is compared when it is claimed.
    pub(crate) fn update_copies(&self, runs: &[OpenRun]) -> RunnerFuture<'_, Vec<RunStanding>> {
        let mut by_cluster: BTreeMap<String, Vec<RunId>> = BTreeMap::new();
        for run in runs.iter().filter(|_| !self.is_shared()) {
            if let Some(id) = self.lease_cluster(run) {
                by_cluster.entry(id.to_owned()).or_default().push(run.run);
            }
        }
        Box::pin(async move {
            let ask = |(id, runs): (String, Vec<RunId>)| {
                let runner = self.clone();
                async move { runner.news_of(&runner.look_at(&id).await?, &runs).await }
            };
            let mut histories = Vec::new();
            let mut taken = Vec::new();
            for answer in in_turns(by_cluster.into_iter().map(ask).collect()).await {
                match answer {
                    Ok((longer, standings)) => {
                        histories.extend(longer);
                        taken.extend(standings);
                    }
                    Err(failure) => tracing::debug!(%failure, "a cluster's runs are not compared"),
                }
            }
            self.copy_in(histories).await?;
            Ok(taken)
        })
    }

    /// Closes the copies of this cluster's runs that have ended elsewhere.
    pub(crate) async fn close_old_copies(&self, cluster: &Arc<Cluster>) -> Result<(), Failure> {
        let journal = self.view_if_present()?.filter(|_| !self.is_shared());
        let mut open = journal.map_or_default(|it| it.open_runs().runs);
        open.retain(|run| self.lease_cluster(run) == Some(cluster.id().as_str()));
        let mut closed = Vec::new();
        for run in open {
            // Taking the lease reports one that can't be read.
            let look = self.look_on(cluster.clone(), run.run).await;
            closed.extend(look.ok().and_then(|look| look.closed_history()));
        }
        self.copy_in(closed).await
    }

    async fn news_of(
        &self,
        cluster: &Arc<Cluster>,
        runs: &[RunId],
    ) -> Result<(Vec<LongerHistory>, Vec<RunStanding>), Failure> {
        let mut histories = Vec::new();
        let mut taken = Vec::new();
        let mut own_lease = None;
        for &run in runs {
            let look = self.look_on(cluster.clone(), run).await?;
            if look.standing.is_taken_over() {
                histories.extend(look.closed_history());
                taken.push(look.standing);
            } else {
                own_lease = Some(look.lease);
            }
        }
        if let Some(lease) = own_lease {
            histories.extend(self.lost_events(cluster, &lease).await);
        }
        Ok((histories, taken))
    }

    /// Catches up with the replica in the cluster that `access` leads to. It may have a run that was
    /// started after this journal's backup.
    pub(crate) async fn update_through(&self, access: &ClusterAccess) -> Result<(), Failure> {
        if !self.replicates_to_clusters() {
            return Ok(());
        }
        let Ok(cluster) = self.look_through(access).await else {
            return Ok(());
        };
        let Ok(lease) = self.read_lease(&cluster).await else {
            return Ok(());
        };
        let lost = self.lost_events(&cluster, &lease).await;
        if !lost.is_empty() {
            self.remember(&cluster, access, false)?;
        }
        self.copy_in(lost).await
    }

    fn replicates_to_clusters(&self) -> bool {
        let goes_there = self.journal_dir().and_then(SavedReplica::goes_to_clusters);
        !self.is_shared() && goes_there.unwrap_or_default()
    }

    /// Whether the lease knows more than this journal of one of its own open runs.
    pub(crate) fn is_behind(&self, lease: &LeaseReading, runs: &[OpenRun]) -> bool {
        let own = runs.iter().filter(|it| it.ended.is_none() && lease.is_ours(it.run));
        let mut own = own.filter(|it| lease.position(it.run).is_some() && !it.awaits_recovery());
        own.any(|it| !standing_of(it.run, &self.readable(it.run), lease, None).is_current())
    }

    /// What the cluster has of this journal's own runs, and the journal lacks. There is nothing while
    /// a runner is alive, since that may be a copy of this journal.
    pub(crate) async fn lost_events(
        &self,
        cluster: &Arc<Cluster>,
        lease: &LeaseReading,
    ) -> Vec<LongerHistory> {
        let is_readable = lease.driver.is_none() && self.replicates_to_clusters();
        let Some(journal) = lease.journal.as_ref().filter(|_| is_readable) else {
            return Vec::new();
        };
        let source = ReplicaSource::Cluster(cluster.clone());
        let copies = match source.copies_with_ended(self).await {
            Ok(copies) => copies,
            Err(failure) => {
                tracing::debug!(%failure, "the journal is not compared with its replica");
                return Vec::new();
            }
        };
        let lost = |run| {
            let history = copies.history_in(journal, run)?;
            let local = self.readable(run);
            let standing = standing_of(run, &local, lease, Some(&copies));
            // An ended run may have been pruned from the journal on purpose.
            let is_needed = !local.is_empty() || standing.end.is_none();
            (standing.can_catch_up() && is_needed).then(|| history.to_vec())
        };
        copies.runs().into_iter().filter_map(lost).collect()
    }

    /// Catches up with the journal's replica, if that is in a directory. It has every run.
    pub(crate) async fn update_from_replica(
        &self,
        replica: &ReplicaOptions,
    ) -> Result<(), Failure> {
        let mut watched = Vec::new();
        // During a watch, a runner may write more, and go on to another cluster.
        loop {
            let lost = self.lost_in_directory(replica).await?;
            let mut held = self.held_clusters(&lost).await;
            held.retain(|cluster| !watched.contains(cluster.id()));
            if held.is_empty() {
                return self.copy_in(lost).await;
            }
            watched.extend(held.iter().map(|cluster| cluster.id().clone()));
            if self.has_live_runner(held).await {
                return Ok(());
            }
        }
    }

    /// What catching up would make of a fleet, if its replica continues this journal's history.
    pub(crate) async fn lost_history_of_fleet(&self, state: &OpenRun) -> Option<LongerHistory> {
        if RunKind::of(state) != RunKind::Fleet || state.ended.is_some() {
            return None;
        }
        let lost = self.lost_in_directory(&ReplicaOptions::default()).await;
        let lost = lost.unwrap_or_else(|failure| {
            tracing::debug!(%failure, "the fleet is not compared with its replica");
            Vec::new()
        });
        // A view does not wait to see whether a lease is renewed.
        if !self.held_clusters(&lost).await.is_empty() {
            return None;
        }
        let is_its = |it: &LongerHistory| it.first().is_some_and(|first| first.run == state.run);
        lost.into_iter().find(is_its)
    }

    async fn lost_in_directory(
        &self,
        replica: &ReplicaOptions,
    ) -> Result<Vec<LongerHistory>, Failure> {
        if self.is_shared() {
            return Ok(Vec::new());
        }
        let dir = self.unchecked_dir()?;
        let Some((replicas, id)) = replica.directory(dir)?.zip(JournalId::read(dir)?) else {
            return Ok(Vec::new());
        };
        let runner = self.clone();
        let read = unblocked(move || runner.lost_events_in(&replicas.join(id.to_string())));
        match unless_hanging(read).await {
            Ok(lost) => Ok(lost),
            // Attaching that replica reports it.
            Err(failure) => {
                tracing::debug!(%failure, "the journal is not compared with its replica");
                Ok(Vec::new())
            }
        }
    }

    /// No lease shows that a fleet's history is from a backup, and a request would fork it.
    pub(crate) async fn update_fleet(&self, run: RunId) {
        let is_fleet = |state: OpenRun| RunKind::of(&state) == RunKind::Fleet;
        if self.first_state(run).is_some_and(is_fleet) && self.worker().await.is_none() {
            self.update_from_directory_once().await;
        }
    }

    /// The lease does not show either that a run has only read since its backup. There is no `look`
    /// if the cluster does not answer, and a replica in a directory can be read even then.
    pub(crate) async fn update_before_request(&self, look: Option<&RunLook>) {
        if look.is_some_and(|it| !it.standing.is_current()) || self.worker().await.is_some() {
            return;
        }
        if !self.replicates_to_clusters() {
            return self.update_from_directory_once().await;
        }
        let Some(look) = look else {
            return;
        };
        let read = async { Ok(self.lost_events(&look.cluster, &look.lease).await) };
        self.report_lag(async { self.copy_in(within(PATIENCE, read).await?).await }.await);
    }

    /// The same for the runs of a fleet. All their clusters together get the time of one, and a
    /// cluster that has not answered by then is compared when it is claimed.
    pub async fn update_before_requests(&self, runs: &[OpenRun]) {
        if self.worker().await.is_some() {
            return;
        }
        if !self.replicates_to_clusters() {
            return self.update_from_directory_once().await;
        }
        let deadline = tokio::time::Instant::now() + PATIENCE;
        let ask = |id: &str| {
            let (runner, id) = (self.clone(), id.to_owned());
            tokio::time::timeout_at(deadline, async move {
                let cluster = runner.look_at(&id).await.ok()?;
                let lease = runner.read_lease(&cluster).await.ok()?;
                Some(runner.lost_events(&cluster, &lease).await)
            })
        };
        let clusters = runs.iter().filter_map(|run| self.lease_cluster(run));
        let answers = in_turns(clusters.map(ask).collect()).await;
        let lost = answers.into_iter().flatten().flatten().flatten();
        self.report_lag(self.copy_in(lost.collect()).await);
    }

    /// The directory has every run, so the requests to a fleet's runs need not read it again.
    async fn update_from_directory_once(&self) {
        if !self.is_directory_compared.swap(true, Ordering::Relaxed) {
            self.report_lag(self.update_from_replica(&ReplicaOptions::default()).await);
        }
    }

    /// A failure to catch up must not hold back a stop, so it is only reported.
    fn report_lag(&self, caught_up: Result<(), Failure>) {
        if let Err(failure) = caught_up {
            let warning = format!("the journal has not caught up with its replica: {failure}");
            self.report(RunnerEvent::JournalWarning(&warning));
        }
    }

    /// The clusters of these runs whose lease shows a runner, which may be a copy of this journal.
    async fn held_clusters(&self, histories: &[LongerHistory]) -> Vec<Arc<Cluster>> {
        let states = histories.iter().filter_map(OpenRun::fold);
        let open = states.filter(|run| run.ended.is_none());
        let clusters = open.filter_map(|run| Some(self.lease_cluster(&run)?.to_owned()));
        let ask = |id: String| {
            let runner = self.clone();
            async move {
                let cluster = runner.look_at(&id).await.ok()?;
                let lease = runner.read_lease(&cluster).await.ok()?;
                lease.driver.is_some().then_some(cluster)
            }
        };
        let answers = in_turns(clusters.map(ask).collect()).await;
        answers.into_iter().flatten().collect()
    }

    /// Watches these leases for a renewal. That of a runner that was just killed still looks fresh.
    async fn has_live_runner(&self, held: Vec<Arc<Cluster>>) -> bool {
        let watch = |cluster: Arc<Cluster>| {
            let runner = self.clone();
            async move { refuse_if_held(&runner, &cluster).await }
        };
        let answers = in_turns(held.into_iter().map(watch).collect()).await;
        answers.iter().any(Result::is_err)
    }

    fn lost_events_in(&self, place: &Path) -> Result<Vec<LongerHistory>, Failure> {
        // The journal is read last, so that what its own runner adds is never taken for a loss.
        let replica = JournalView::open(place)?;
        let theirs = replica.runs().runs;
        let ours = self.view()?.runs();
        if let Some(damage) = ours.damage {
            return Err(damage.into());
        }
        let known: BTreeMap<RunId, u64> =
            ours.runs.iter().map(|it| (it.run, it.next_seq)).collect();
        let mut lost = Vec::new();
        for run in theirs {
            if known.get(&run.run).is_none_or(|ours| *ours < run.next_seq) {
                let history: Vec<Record> = replica.records_of(run.run).collect::<Result<_, _>>()?;
                if continues(&self.readable(run.run), &history) {
                    lost.push(history);
                }
            }
        }
        Ok(lost)
    }

    /// Imports histories under the journal's lock. If a runner has that, it is offered their runs.
    pub(crate) async fn copy_in(&self, histories: Vec<LongerHistory>) -> Result<(), Failure> {
        let states = histories.iter().filter_map(OpenRun::fold);
        let states: Vec<OpenRun> = states.collect();
        let Some(first) = states.first() else {
            return Ok(());
        };
        match open_for_writing(self.journal_dir()?, &self.clock_of_run(first)) {
            Ok(mut journal) => {
                import_histories(self, histories, &mut |it| {
                    import_run(&mut journal, it).map(drop)
                })?;
                Ok(Box::new(journal).close()?)
            }
            Err(JournalError::Locked { .. }) => {
                for state in &states {
                    if let Err(failure) = self.offer(state).await {
                        tracing::debug!(%failure, "the runner does not look at an old copy");
                    }
                }
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Passes each history to `import`, and reports it. No marker is needed: a part of such a history is
/// only another copy that is behind.
pub(crate) fn import_histories(
    runner: &Runner,
    histories: Vec<LongerHistory>,
    import: &mut dyn FnMut(Vec<Record>) -> Result<(), ImportError>,
) -> Result<(), Failure> {
    for mut history in histories {
        let Some(state) = OpenRun::fold(&history) else {
            continue;
        };
        let run = state.run;
        let known = runner.readable(run).len().min(history.len());
        let events = history.len() - known;
        if let Some(pause) = runner.pause_for_policy(&state, &history[known..])? {
            history = followed_by(history, runner.clock_of_run(&state).now(), pause);
        }
        import(history).map_err(|error| match error {
            ImportError::Journal(error) => error.into(),
            ImportError::Empty | ImportError::NoHistory { .. } | ImportError::Differs { .. } => {
                let message = format!("the journal can't catch up: {error}");
                Failure::new(FailureClass::Unavailable, message, "retry")
            }
        })?;
        runner.report(match EndCause::of_owner(&state) {
            Some(end) => RunnerEvent::CopyClosed { run, end },
            None => RunnerEvent::CaughtUp { run, events },
        });
    }
    Ok(())
}

pub(crate) fn followed_by(mut history: Vec<Record>, at: Timestamp, event: Event) -> Vec<Record> {
    let next = history.last().map(|last| Record {
        global: 0,
        run: last.run,
        seq: last.seq + 1,
        at,
        event,
    });
    history.extend(next);
    history
}
