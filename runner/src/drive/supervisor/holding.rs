//! A cluster from its claim to its release.

use std::time::Duration;

use tokio::task::AbortHandle;
use windlass_activities::API_LOST;
use windlass_engine::{OpenRun, Until, Worker, WorkerHandle, WorkerOptions};

use super::{ClusterNews, ClusterPhase, Supervisor, SupervisorSetup};
use crate::begin::watch::is_watch;
use crate::drive::claim::ClusterClaim;
use crate::drive::ownership::Ownership;
use crate::failure::{Failure, FailureClass};
use crate::fleet::fleet_key;
use crate::host::identity::{BUILD, hostname};
use crate::restore::WitnessedJournal;
use crate::shared::UnitClaim;

/// After an outage, another server may reach the cluster first: a renewal can hang for 30 seconds.
const YIELD_AFTER: Duration = Duration::from_secs(45);

impl Supervisor {
    pub(super) fn claim(&mut self, cluster: &str) {
        let id = cluster.to_owned();
        let open: Vec<OpenRun> = self
            .open_on(cluster)
            .map(|one| one.run.state.clone())
            .collect();
        if let Some(fleet) = open.iter().find(|run| fleet_key(run).is_some()) {
            return self.claim_fleet(cluster, fleet.clone());
        }
        if let Some(watch) = open.iter().find(|run| is_watch(run)) {
            return self.claim_watch(cluster, watch.clone());
        }
        let runner = self.reporting_waits(cluster);
        let journal = self.setup.journal;
        let member = self.setup.member.clone();
        let replicas = self.setup.replicas.clone();
        let handle = self.setup.handle.clone();
        let claiming = async move {
            let mut claim =
                ClusterClaim::take(&runner, journal, member.as_ref(), &replicas, &id, &open).await;
            if let Ok(Ok(claim)) = &mut claim {
                for write in claim.take_safe_writes() {
                    write.record_through(&handle).await;
                }
            }
            Some((id, ClusterNews::of(claim)))
        };
        let task = self.tasks.spawn_on(claiming, &self.setup.clusters);
        self.clusters
            .insert(cluster.to_owned(), ClusterPhase::Claiming(task));
    }

    pub(super) fn drive(&mut self, cluster: &str, mut claim: Box<ClusterClaim>) {
        self.obstacles.remove(cluster);
        self.skip(self.refusals(cluster, &claim));
        let runs = self.open_ids(cluster);
        let SupervisorSetup {
            runner,
            until,
            metrics,
            ..
        } = &self.setup;
        runner.set_clock(self.cluster_id(cluster), &claim.clock);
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
            cluster: Some(self.cluster_id(cluster).to_owned()),
            epoch: claim.ownership.as_ref().map(Ownership::epoch),
            barrier: claim.replication.barrier.clone(),
            ..WorkerOptions::default()
        };
        let is_server = *until == Until::Stopped;
        // A worker with a single cluster has little to save, and a rehearsal would lose time.
        let hibernates = claim.ownership.is_some() && (is_server || self.drives_fleet());
        let registry = claim.registry(&self.fleets);
        let worker = self.group.spawn(cluster, &runs, |mut journal| {
            if claim.ownership.is_some() || claim.fleet.is_some() {
                let positions = claim.ownership.as_ref().map(Ownership::positions);
                journal = WitnessedJournal::around(journal, runner.clone(), positions);
            }
            let mut worker = Worker::new(journal, registry, claim.clock.clone(), options);
            if let Some(ownership) = &claim.ownership {
                worker = worker.outlasting_outages(API_LOST, ownership.is_cut_off());
            }
            // A fleet's steps read the journal, and change no cluster.
            if claim.unit.is_some() && claim.fleet.is_none() {
                worker = worker.running_steps_on(self.setup.clusters.clone());
            }
            if is_server {
                worker = worker.keeping_watch();
            } else {
                worker = self.lingering.apply_to(worker, cluster);
            }
            if hibernates {
                worker = worker.hibernating(claim.steps(&self.fleets));
            }
            match metrics.clone() {
                Some(sink) => worker.with_metrics(move |metric| sink(metric)),
                None => worker,
            }
        });
        let mut watch = vec![self.watch(cluster, &claim, worker)];
        if let Some(fleet) = &mut claim.fleet {
            watch.push(self.follow_fleet(cluster, fleet));
        }
        self.clusters
            .insert(cluster.to_owned(), ClusterPhase::Driving(claim, watch));
    }

    /// Stops the worker when the lease or the claim is lost. A server that can't reach the cluster
    /// stops it too, if another can.
    pub(super) fn watch(
        &mut self,
        cluster: &str,
        claim: &ClusterClaim,
        worker: WorkerHandle,
    ) -> AbortHandle {
        let waits = self.report_wait.clone();
        let id = cluster.to_owned();
        let member = self.setup.member.clone().filter(|_| self.is_server());
        let (report_trouble, trouble) = tokio::sync::watch::channel(false);
        let on_trouble = move |why: Option<String>| {
            report_trouble.send_replace(why.is_some());
            drop(waits.send((id.clone(), why)));
        };
        let grace = claim.cluster.scaled(YIELD_AFTER);
        let replaced = member.map(|member| member.replaceable(cluster.to_owned(), trouble, grace));
        // Boxed, because the task would hold each future twice, also one that is absent.
        let replaced = replaced.map(Box::pin);
        let ownership = claim.ownership.as_ref();
        let lease = ownership.map(|own| own.watch(worker.clone(), Box::new(on_trouble)));
        let lease = lease.map(Box::pin);
        let unit = claim.unit.as_ref().map(UnitClaim::lost).map(Box::pin);
        self.tasks.spawn(async move {
            let unit = async {
                unit?.await;
                worker.stop();
                Some(())
            };
            let lease = async {
                lease?.await;
                Some(())
            };
            let replaced = async {
                replaced?.await;
                worker.stop();
                Some(())
            };
            tokio::join!(lease, unit, replaced);
            None
        })
    }

    pub(super) fn release(&mut self, cluster: &str, claim: Box<ClusterClaim>, was_fenced: bool) {
        let id = cluster.to_owned();
        let runner = self.setup.runner.clone();
        let may_yield = claim.unit.is_some() && self.is_server();
        let away = self.obstacles.get(cluster).filter(|_| may_yield);
        let stopped = was_fenced.then(|| away.map_or_else(fenced, |why| yielded(why)));
        let releasing = async move {
            let lost = claim.release(&runner).await;
            Some((id, ClusterNews::Released(lost.or(stopped))))
        };
        self.tasks.spawn_on(releasing, &self.setup.clusters);
        self.clusters
            .insert(cluster.to_owned(), ClusterPhase::Releasing);
    }
}

fn fenced() -> Failure {
    Failure::new(
        FailureClass::Busy,
        "a lease that the run needs was lost; this runner has stopped and changed nothing since",
        "wait until its new holder is done, then `windlass resume`",
    )
}

fn yielded(why: &str) -> Failure {
    Failure::new(
        FailureClass::Unavailable,
        why,
        "another server reaches it, and takes over",
    )
}
