//! Opening a session for the runs to resume: with their one cluster, or with the journal alone.

use std::collections::BTreeSet;
use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_engine::OpenRun;
use windlass_engine::control::Request;
use windlass_history::run::kind::{RunKind, is_watch};

use super::{Resumed, Resumption, paused};
use crate::connect::locate::{ReachedCluster, unlocated};
use crate::connect::reconnect::Reconnect;
use crate::drive::session::Session;
use crate::event::RunnerEvent;
use crate::failure::Failure;
use crate::replica;
use crate::steer::abandon::or_abandon;

impl Resumption<'_> {
    pub(super) async fn claim(
        &self,
        open: &[OpenRun],
        window_override: Option<Request>,
    ) -> Result<Resumed, Failure> {
        if open.is_empty() {
            return Ok(Resumed::AdoptedElsewhere);
        }
        if open.iter().all(is_watch) {
            return self.claim_watches(open).await;
        }
        let can_continue = |run: &&OpenRun| self.only.is_some() || !run.is_suspended();
        let bound = open.iter().filter(can_continue).filter_map(|run| run.cluster.as_deref());
        let mut clusters: BTreeSet<&str> = bound.collect();
        clusters.retain(|cluster| !self.candidates(cluster).is_empty());
        let is_known = |cluster: &&str| {
            *cluster == Cluster::NONE || self.runner.known_context(cluster).is_some()
        };
        // Without a known context, every candidate is the user's own.
        let is_own_only = self.access.connection().is_some() && !clusters.iter().any(is_known);
        let has_fleet =
            open.iter().filter(can_continue).any(|run| RunKind::of(run) == RunKind::Fleet);
        if has_fleet || clusters.len() > 1 && !is_own_only {
            return self.claim_journal(open, &clusters).await;
        }
        let target = clusters.first().filter(|_| clusters.len() == 1);
        self.claim_cluster(open, target.copied(), window_override).await
    }

    /// The worker claims each cluster by itself, so that none waits for another.
    pub(super) async fn claim_journal(
        &self,
        open: &[OpenRun],
        clusters: &BTreeSet<&str>,
    ) -> Result<Resumed, Failure> {
        let clock = self.runner.clock_of(clusters.first().copied());
        let mut session = Session::open(self.runner, &clock, self.only, &self.options.replica)?;
        session.replicas.attach_directory(&clock).await?;
        session.runs.clear();
        for run in open {
            let cluster = run.cluster.as_deref().unwrap_or("none");
            if !self.is_runnable(run) {
                session.runs.push(run.run);
            } else if clusters.contains(cluster) || RunKind::of(run) == RunKind::Fleet {
                session.runs.push(run.run);
                for request in self.unpark_and_approve(run) {
                    session.record(&request)?;
                }
            } else {
                self.runner.report(RunnerEvent::RunSkipped(&unlocated(run.run, cluster)));
            }
        }
        Ok(Resumed::Ready(Box::new(session)))
    }

    async fn claim_cluster(
        &self,
        open: &[OpenRun],
        target: Option<&str>,
        mut window_override: Option<Request>,
    ) -> Result<Resumed, Failure> {
        let runner = self.runner;
        let reconnect = Reconnect { runner, open, settings: &self.access.settings };
        let reached = reconnect.retry(|| Box::pin(self.reach(target))).await;
        let ReachedCluster { cluster, access } =
            reached.map_err(|failure| or_abandon(failure, open))?;
        let runs = self.runs_of(&cluster, open);
        let runs = runs.map_err(|failure| or_abandon(failure, open))?;
        let clock = &access.settings.clock;
        let mut session = Session::open(runner, clock, self.only, &self.options.replica)?;
        runner.remember(&cluster, &access, self.names_context())?;
        let mut runnable: Vec<&OpenRun> = runs.iter().filter(|run| self.is_runnable(run)).collect();
        if runnable.is_empty() {
            self.update_replica(session, &cluster).await?;
            return Ok(Resumed::Suspended(runs));
        }
        runner.refuse_own_etcd(&cluster, &access).await?;
        session.claim_in_outage(&cluster, &reconnect).await?;
        let ours = runs.iter().map(|run| run.run);
        session.runs = ours.filter(|run| session.refusal_to_drive(*run).is_none()).collect();
        runnable.retain(|run| session.runs.contains(&run.run));
        let checked = self.check_adopted_elsewhere(&session, &runs);
        if runnable.is_empty() {
            session.close().await?;
            return checked.map(|()| Resumed::AdoptedElsewhere);
        }
        let mut now = runner.view()?.open_runs().runs;
        now.retain(|run| session.runs.contains(&run.run));
        runnable.retain(|run| !now.iter().any(|it| it.run == run.run && it.is_overtaken()));
        if runnable.is_empty() {
            session.close().await?;
            return Ok(Resumed::Suspended(now));
        }
        for run in runnable {
            runner.warn_of_missing_rights(run, &cluster).await;
            let mut requests = Vec::from_iter(window_override.take());
            requests.extend(self.unpark_and_approve(run));
            let mut by = None;
            for request in &requests {
                by = Some(runner.admitted(request.clone())?.by);
                session.record(request)?;
            }
            if let Some(by) = by {
                let username = runner.username_on(cluster.id().as_str()).await;
                let identity = runner.identity_request(run.run, &by, username, requests.len());
                identity.map_or(Ok(()), |it| session.record(&it))?;
            }
        }
        Ok(Resumed::Ready(Box::new(session)))
    }

    /// Reports the reason if the run is not runnable.
    fn is_runnable(&self, run: &OpenRun) -> bool {
        if let Some(failure) = paused(run) {
            self.runner.report(RunnerEvent::RunSkipped(&failure));
            return false;
        }
        if run.parked.is_some() && self.only.is_none() {
            self.runner.report(RunnerEvent::RunStaysParked(run.run));
            return false;
        }
        true
    }

    /// Such a run is an error if the user named it, and is reported otherwise.
    fn check_adopted_elsewhere(&self, session: &Session, runs: &[OpenRun]) -> Result<(), Failure> {
        for failure in runs.iter().filter_map(|run| session.refusal_to_drive(run.run)) {
            if self.only.is_some() {
                return Err(failure);
            }
            self.runner.report(RunnerEvent::RunSkipped(&failure));
        }
        Ok(())
    }

    /// Updates or replaces the replica although nothing is driven. An unchanged one in a cluster is
    /// left to the next worker.
    async fn update_replica(
        &self,
        mut session: Session,
        cluster: &Arc<Cluster>,
    ) -> Result<(), Failure> {
        let options = &self.options.replica;
        if !replica::needs_lease(&self.journal.dir, options)? {
            session.attach_replica(cluster, None).await?;
        } else if options.changes_anything() {
            session.claim(cluster).await?;
        }
        session.close().await
    }
}
