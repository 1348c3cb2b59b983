//! Drives the runs of many clusters in one process.
//!
//! A cluster with a run that can continue is claimed and gets an engine worker. When that worker
//! returns, the cluster is released. Everything that waits for a cluster is a task of its own, so
//! a cluster that is away delays only its own runs.

mod fleets;

use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use windlass_engine::journal::JournalId;
use windlass_engine::{
    GroupEvent, Metric, OpenRun, RunId, Until, Worker, WorkerError, WorkerGroup, WorkerHandle,
    WorkerOptions,
};

use crate::claim::ClusterClaim;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::fleet::{awaits_plan, fleet_key};
use crate::identity::{BUILD, hostname};
use crate::locate::{no_context, unlocated};
use crate::ownership::Ownership;
use crate::replica::Replicas;
use crate::runner::Runner;

/// How long a server leaves a cluster alone that refused it: its login plugin runs each time.
const REST: Duration = Duration::from_secs(30);

/// Receives the engine's measurements, on the worker's thread. It must not block.
pub type MetricSink = Arc<dyn Fn(Metric<'_>) + Send + Sync>;

/// A run's last state, and why the worker gave it up, if it did.
#[derive(Clone, Debug)]
pub struct DrivenRun {
    pub state: OpenRun,
    pub failure: Option<Failure>,
}

pub(crate) struct SupervisorSetup {
    pub(crate) runner: Runner,
    pub(crate) journal: JournalId,
    /// Reaches all runs of the journal.
    pub(crate) handle: WorkerHandle,
    pub(crate) replicas: Arc<Replicas>,
    /// `Stopped` makes it a server, which takes every run and never gives up on a cluster.
    pub(crate) until: Until,
    pub(crate) metrics: Option<MetricSink>,
}

pub(crate) struct Supervisor {
    setup: SupervisorSetup,
    group: WorkerGroup,
    runs: BTreeMap<RunId, WantedRun>,
    clusters: BTreeMap<String, ClusterPhase>,
    /// What keeps a cluster's runs from being driven.
    obstacles: BTreeMap<String, String>,
    tasks: JoinSet<Option<(String, ClusterNews)>>,
    waits: mpsc::UnboundedReceiver<(String, Option<String>)>,
    report_wait: mpsc::UnboundedSender<(String, Option<String>)>,
    is_stopping: bool,
}

struct WantedRun {
    run: DrivenRun,
    cluster: String,
    /// Whether it has changed since a worker last had it.
    is_due: bool,
}

enum ClusterPhase {
    Claiming(AbortHandle),
    /// With the task that stops the worker if the lease is lost.
    Driving(Box<ClusterClaim>, Option<AbortHandle>),
    Releasing,
    Resting(AbortHandle),
}

enum ClusterNews {
    Claimed(Result<Box<ClusterClaim>, Failure>),
    /// With a failure if the lease had been lost.
    Released(Option<Failure>),
    Rested,
}

impl Supervisor {
    pub(crate) fn new(setup: SupervisorSetup, group: WorkerGroup) -> Self {
        let (report_wait, waits) = mpsc::unbounded_channel();
        Self {
            setup,
            group,
            runs: BTreeMap::new(),
            clusters: BTreeMap::new(),
            obstacles: BTreeMap::new(),
            tasks: JoinSet::new(),
            waits,
            report_wait,
            is_stopping: false,
        }
    }

    /// Takes on the first runs. Those bound to no cluster go with the one that is claimed already.
    pub(crate) fn begin(
        &mut self,
        runs: &[RunId],
        claim: Option<ClusterClaim>,
    ) -> Result<(), Failure> {
        let claimed = claim.as_ref().map(|claim| claim.cluster.id().to_string());
        let mut clusters = Vec::new();
        for run in runs {
            if let Some(state) = self.group.state(*run)? {
                clusters.push(self.want(state, claimed.as_deref()));
            }
        }
        if let Some((cluster, claim)) = claimed.zip(claim) {
            self.drive(&cluster, Box::new(claim));
        }
        for cluster in clusters {
            self.reconcile(&cluster);
        }
        Ok(())
    }

    /// Returns when no run can continue, or when it is stopped. The journal is closed then.
    pub(crate) async fn run(mut self) -> Result<Vec<DrivenRun>, Failure> {
        while !self.is_done() {
            self.stop_waiting_fleets();
            tokio::select! {
                biased;
                Some(ended) = self.tasks.join_next() => match ended {
                    Ok(Some((cluster, news))) => self.on_news(&cluster, news),
                    Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
                    Ok(None) | Err(_) => {}
                },
                Some((cluster, why)) = self.waits.recv() => self.on_wait(&cluster, why),
                event = self.group.next() => match event {
                    Ok(Some(event)) => self.on_event(event),
                    Ok(None) => {}
                    Err(WorkerError::Journal(error)) => return Err(self.abandon(error.into()).await),
                },
            }
        }
        self.group.close()?;
        Ok(self.runs.into_values().map(|wanted| wanted.run).collect())
    }

    fn is_server(&self) -> bool {
        self.setup.until == Until::Stopped
    }

    fn is_done(&self) -> bool {
        (self.is_stopping || !self.is_server()) && self.tasks.is_empty() && self.group.is_idle()
    }

    /// Without a journal nothing may go on: ends all workers. A write may be under way, so the
    /// leases are left to expire; this journal can take them back at once.
    async fn abandon(self, failure: Failure) -> Failure {
        drop((self.group, self.tasks));
        for phase in self.clusters.into_values() {
            if let ClusterPhase::Driving(claim, _) = phase {
                claim.replication.finish(&self.setup.runner).await;
            }
        }
        failure
    }

    fn on_event(&mut self, event: GroupEvent) {
        match event {
            GroupEvent::Changed(state)
                if !self.is_server() && !self.runs.contains_key(&state.run) => {}
            GroupEvent::Offered(state) | GroupEvent::Changed(state) => {
                let cluster = self.want(*state, None);
                // A person has acted, and may have removed the obstacle.
                if let Some(ClusterPhase::Resting(rest)) = self.clusters.get(&cluster) {
                    rest.abort();
                    self.clusters.remove(&cluster);
                }
                self.reconcile(&cluster);
            }
            GroupEvent::WorkerEnded { name, report } => self.on_worker_ended(&name, report.runs),
            GroupEvent::WorkerFenced { name } => self.on_worker_ended(&name, Vec::new()),
            GroupEvent::Stopping => {
                self.is_stopping = true;
                for phase in self.clusters.values() {
                    if let ClusterPhase::Claiming(task) | ClusterPhase::Resting(task) = phase {
                        task.abort();
                    }
                }
            }
        }
    }

    /// A server also reports a cluster that is away while its runs wait, maybe for days.
    fn on_wait(&mut self, cluster: &str, why: Option<String>) {
        let is_current = match self.clusters.get(cluster) {
            Some(ClusterPhase::Claiming(_)) => true,
            Some(ClusterPhase::Driving(..)) => self.is_server(),
            Some(ClusterPhase::Releasing | ClusterPhase::Resting(_)) | None => false,
        };
        match why {
            _ if !is_current => {}
            Some(why) => self.set_obstacle(cluster, why),
            None => {
                self.obstacles.remove(cluster);
                self.publish_obstacle(cluster);
            }
        }
    }

    fn on_worker_ended(&mut self, cluster: &str, runs: Vec<OpenRun>) {
        let until = self.setup.until;
        // Nothing else makes a worker return early.
        let was_fenced = !self.is_stopping && !runs.iter().all(|run| is_settled(run, until));
        for state in runs {
            if self.is_server() && state.ended.is_some() {
                self.runs.remove(&state.run);
            } else if let Some(wanted) = self.runs.get_mut(&state.run) {
                wanted.is_due = !is_settled(&state, until);
                wanted.run.state = state;
            }
        }
        if let Some(ClusterPhase::Driving(claim, watch)) = self.clusters.remove(cluster) {
            watch.iter().for_each(AbortHandle::abort);
            self.release(cluster, claim, was_fenced);
        }
        self.reconcile(cluster);
    }

    fn on_news(&mut self, cluster: &str, news: ClusterNews) {
        if matches!(news, ClusterNews::Rested)
            && !matches!(self.clusters.get(cluster), Some(ClusterPhase::Resting(_)))
        {
            return;
        }
        self.clusters.remove(cluster);
        match news {
            ClusterNews::Claimed(Ok(claim)) if self.is_stopping => {
                self.release(cluster, claim, false);
            }
            ClusterNews::Claimed(Ok(claim)) => self.drive(cluster, claim),
            ClusterNews::Claimed(Err(failure)) | ClusterNews::Released(Some(failure)) => {
                self.give_up(cluster, &failure);
            }
            ClusterNews::Released(None) | ClusterNews::Rested => {}
        }
        self.reconcile(cluster);
    }

    /// Returns the run's cluster.
    fn want(&mut self, state: OpenRun, unbound_to: Option<&str>) -> String {
        let known = self
            .runs
            .get(&state.run)
            .map(|wanted| wanted.cluster.as_str());
        let cluster = state.cluster.as_deref().or(known).or(unbound_to);
        let cluster = fleet_key(&state).unwrap_or_else(|| cluster.unwrap_or_default().to_owned());
        let wanted = WantedRun {
            cluster: cluster.clone(),
            is_due: true,
            run: DrivenRun {
                state,
                failure: None,
            },
        };
        self.runs.insert(wanted.run.state.run, wanted);
        cluster
    }

    /// The cluster's open runs that were not given up.
    fn open_on<'a>(&'a self, cluster: &'a str) -> impl Iterator<Item = &'a WantedRun> {
        self.runs.values().filter(move |wanted| {
            wanted.cluster == cluster
                && wanted.run.state.ended.is_none()
                && wanted.run.failure.is_none()
                && !awaits_plan(&wanted.run.state)
        })
    }

    fn open_ids(&self, cluster: &str) -> Vec<RunId> {
        self.open_on(cluster)
            .map(|wanted| wanted.run.state.run)
            .collect()
    }

    /// Takes the next step that the cluster's runs call for.
    fn reconcile(&mut self, cluster: &str) {
        let can_continue = |wanted: &WantedRun| wanted.is_due && !wanted.run.state.is_suspended();
        match self.clusters.get(cluster) {
            _ if self.is_stopping => {}
            None if self.open_on(cluster).any(can_continue) => self.claim(cluster),
            None => drop(self.obstacles.remove(cluster)),
            Some(ClusterPhase::Driving(claim, _)) => {
                let refusals = self.refusals(cluster, claim);
                self.skip(refusals);
                for run in self.open_ids(cluster) {
                    self.group.add(cluster, run);
                }
            }
            Some(_) => {}
        }
        self.publish_obstacle(cluster);
    }

    fn claim(&mut self, cluster: &str) {
        let id = cluster.to_owned();
        let open: Vec<OpenRun> = self
            .open_on(cluster)
            .map(|one| one.run.state.clone())
            .collect();
        if let Some(fleet) = open.iter().find(|run| fleet_key(run).is_some()) {
            return self.claim_fleet(cluster, fleet.clone());
        }
        let runner = self.reporting_waits(cluster);
        let journal = self.setup.journal;
        let replicas = self.setup.replicas.clone();
        let task = self.tasks.spawn(async move {
            let claim = ClusterClaim::take(&runner, journal, &replicas, &id, &open).await;
            Some((id, ClusterNews::Claimed(claim.map(Box::new))))
        });
        self.clusters
            .insert(cluster.to_owned(), ClusterPhase::Claiming(task));
    }

    /// A runner whose waits for the cluster become obstacles.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events are passed on"
    )]
    fn reporting_waits(&self, cluster: &str) -> Runner {
        let outer = self.setup.runner.clone();
        let waits = self.report_wait.clone();
        let cluster = cluster.to_owned();
        self.setup.runner.reporting_to(move |event| match event {
            RunnerEvent::ApiUnavailable { cause, .. } | RunnerEvent::LeaseProgress(cause) => {
                // The supervisor may have ended.
                let _ = waits.send((cluster.clone(), Some(cause.to_owned())));
            }
            other => outer.report(other),
        })
    }

    fn drive(&mut self, cluster: &str, mut claim: Box<ClusterClaim>) {
        self.obstacles.remove(cluster);
        self.skip(self.refusals(cluster, &claim));
        let runs = self.open_ids(cluster);
        let SupervisorSetup {
            runner,
            until,
            metrics,
            ..
        } = &self.setup;
        runner.set_clock(cluster, &claim.clock);
        for wanted in self.open_on(cluster).filter(|_| claim.fleet.is_none()) {
            runner.warn_of_plain_http(&wanted.run.state, &claim.cluster);
        }
        let options = WorkerOptions {
            build: BUILD.to_owned(),
            host: hostname(),
            until: if *until == Until::Settled {
                Until::Settled
            } else {
                Until::Ended
            },
            cluster: Some(cluster.to_owned()),
            epoch: claim.ownership.as_ref().map(Ownership::epoch),
            barrier: claim.replication.barrier.clone(),
            ..WorkerOptions::default()
        };
        let registry = claim.registry();
        let worker = self.group.spawn(cluster, &runs, |journal| {
            let worker = Worker::new(journal, registry, claim.clock.clone(), options);
            match metrics.clone() {
                Some(sink) => worker.with_metrics(move |metric| sink(metric)),
                None => worker,
            }
        });
        let watch = claim.ownership.as_ref().map(|ownership| {
            let waits = self.report_wait.clone();
            let id = cluster.to_owned();
            let lost = ownership.watch(
                worker,
                Box::new(move |why| drop(waits.send((id.clone(), why)))),
            );
            self.tasks.spawn(async move {
                lost.await;
                None
            })
        });
        let watch = watch.or_else(|| Some(self.follow_fleet(cluster, claim.fleet.as_mut()?)));
        self.clusters
            .insert(cluster.to_owned(), ClusterPhase::Driving(claim, watch));
    }

    fn release(&mut self, cluster: &str, claim: Box<ClusterClaim>, was_fenced: bool) {
        let id = cluster.to_owned();
        let runner = self.setup.runner.clone();
        self.tasks.spawn(async move {
            let lost = claim.release(&runner).await;
            Some((
                id,
                ClusterNews::Released(lost.or_else(|| was_fenced.then(fenced))),
            ))
        });
        self.clusters
            .insert(cluster.to_owned(), ClusterPhase::Releasing);
    }

    /// The runs that other journals have adopted.
    fn refusals(&self, cluster: &str, claim: &ClusterClaim) -> Vec<(RunId, Failure)> {
        let refusal = |run| Some((run, claim.refusal_to_drive(run)?));
        self.open_ids(cluster)
            .into_iter()
            .filter_map(refusal)
            .collect()
    }

    fn skip(&mut self, refusals: Vec<(RunId, Failure)>) {
        for (run, failure) in refusals {
            self.setup.runner.report(RunnerEvent::RunSkipped(&failure));
            self.group.expect(run, Some(failure.message));
            self.runs.remove(&run);
        }
    }

    /// A server tries again later; any other worker leaves the cluster's runs.
    fn give_up(&mut self, cluster: &str, failure: &Failure) {
        let runs = self.open_ids(cluster);
        let why = format!("{}; {}", failure.message, failure.next);
        if runs.is_empty() {
            // Losing the lease after the last step does no harm.
        } else if self.is_server() {
            self.set_obstacle(cluster, why);
            self.rest(cluster);
        } else if *failure == no_context(cluster) {
            let skipped = |run| (run, unlocated(run, cluster));
            self.skip(runs.into_iter().map(skipped).collect());
        } else {
            if self.runs.values().any(|wanted| wanted.cluster != cluster) {
                self.set_obstacle(cluster, why.clone());
            }
            for run in runs {
                self.group.expect(run, Some(why.clone()));
                self.runs
                    .entry(run)
                    .and_modify(|one| one.run.failure = Some(failure.clone()));
            }
        }
    }

    fn rest(&mut self, cluster: &str) {
        if self.is_stopping {
            return;
        }
        let id = cluster.to_owned();
        let task = self.tasks.spawn(async move {
            tokio::time::sleep(REST).await;
            Some((id, ClusterNews::Rested))
        });
        self.clusters
            .insert(cluster.to_owned(), ClusterPhase::Resting(task));
    }

    fn set_obstacle(&mut self, cluster: &str, why: String) {
        if self.obstacles.get(cluster) != Some(&why) {
            self.setup.runner.report(RunnerEvent::ClusterNotDriven {
                cluster: &self.setup.runner.cluster_label(Some(cluster)),
                cause: &why,
            });
            self.obstacles.insert(cluster.to_owned(), why);
            self.publish_obstacle(cluster);
        }
    }

    fn publish_obstacle(&mut self, cluster: &str) {
        for run in self.open_ids(cluster) {
            self.group.expect(run, self.obstacles.get(cluster).cloned());
        }
    }
}

/// Whether a worker had nothing more to do for the run.
fn is_settled(state: &OpenRun, until: Until) -> bool {
    match until {
        Until::Settled => state.needs_input(),
        Until::Ended | Until::Stopped => state.ended.is_some() || state.is_suspended(),
    }
}

fn fenced() -> Failure {
    Failure::new(
        FailureClass::Busy,
        "a lease that the run needs was lost; this worker has stopped and changed nothing since",
        "wait until its new holder is done, then `windlass resume`",
    )
}
