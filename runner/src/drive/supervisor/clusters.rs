//! Claiming a cluster, and driving the runs on it.

use std::time::Duration;

use tokio::task::AbortHandle;
use windlass_activities::API_LOST;
use windlass_engine::{OpenRun, Worker, WorkerHandle, WorkerOptions};

use super::{HeldUnit, Supervisor, UnitNews, WorkUnit};
use crate::drive::claim::{Claimant, Claimed, ClusterClaim};
use crate::drive::ownership::Ownership;
use crate::restore::WitnessedJournal;
use crate::shared::UnitClaim;

/// After an outage, another server may reach the cluster first: a renewal can hang for 30 seconds.
const YIELD_AFTER: Duration = Duration::from_secs(45);

impl Supervisor {
    pub(super) fn claim_cluster(&mut self, id: String, open: Vec<OpenRun>) -> AbortHandle {
        let unit = WorkUnit::Cluster(id.clone());
        let runner = self.reporting_waits(&unit);
        let journal = self.setup.journal;
        let member = self.setup.member.clone();
        let replicas = self.setup.replicas.clone();
        let handle = self.setup.handle.clone();
        let claiming = async move {
            let claimant =
                Claimant { runner: &runner, journal, member: member.as_ref(), replicas: &replicas };
            let news = match claimant.find_and_take(&id, &open).await {
                Ok(Ok(Claimed::Held(mut claim))) => {
                    for write in claim.take_safe_writes() {
                        write.record_through(&handle).await;
                    }
                    for hold in claim.take_holds() {
                        // The worker checks again before the run's next step.
                        if let Ok(Err(refusal)) = handle.send(hold).await {
                            tracing::debug!("an overtaken run is not held yet: {refusal}");
                        }
                    }
                    for run in &open {
                        runner.warn_of_missing_rights(run, &claim.cluster).await;
                    }
                    UnitNews::Claimed(Ok(HeldUnit::Cluster(claim)))
                }
                Ok(Ok(Claimed::Taken(holder))) => UnitNews::Taken(holder),
                Ok(Ok(Claimed::Behind(histories))) => UnitNews::Behind(histories),
                Ok(Err(foreign)) => UnitNews::Foreign(foreign),
                Err(failure) => UnitNews::Claimed(Err(failure)),
            };
            Some((unit, news))
        };
        self.tasks.spawn_on(claiming, &self.setup.clusters)
    }

    /// Returns the task that ends with the worker.
    pub(super) fn drive_cluster(
        &mut self,
        unit: &WorkUnit,
        claim: &ClusterClaim,
        mut options: WorkerOptions,
    ) -> AbortHandle {
        let runner = self.setup.runner.clone();
        for wanted in self.open_on(unit) {
            runner.warn_of_plain_http(&wanted.run.state, &claim.cluster);
        }
        options.epoch = claim.ownership.as_ref().map(Ownership::epoch);
        options.barrier.clone_from(&claim.replication.barrier);
        // A worker with a single cluster has little to save, and a rehearsal would lose time.
        let hibernates = claim.ownership.is_some() && (self.is_server() || self.drives_fleet());
        let steps = claim.steps(&self.fleets, runner.recheck_turns.clone());
        let runtime = self.setup.clusters.clone();
        let worker = self.spawn_worker(unit, |mut journal| {
            if claim.ownership.is_some() {
                journal = WitnessedJournal::around(journal, runner, Some(claim));
            }
            let mut worker = Worker::new(journal, steps.registry(), claim.clock.clone(), options);
            if let Some(ownership) = &claim.ownership {
                worker = worker.outlasting_outages(API_LOST, ownership.is_cut_off());
                let cluster = claim.cluster.clone();
                worker =
                    worker.outlasting_logins("unauthorized", move || cluster.has_login_ended());
                let lookout = ownership.lookout.clone();
                let clock = claim.clock.clone();
                worker = worker.holding_overtaken(move |run| lookout.check_if_due(run, &clock));
            }
            if claim.unit.is_some() {
                worker = worker.running_steps_on(runtime);
            }
            if hibernates {
                worker = worker.hibernating(steps);
            }
            worker
        });
        self.stop_if_lost(unit, claim, worker)
    }

    /// Stops the worker when the lease or the claim is lost. A server that can't reach the cluster
    /// stops it too, if another can. Until then, the worker's runs obey the cluster's stops.
    fn stop_if_lost(
        &mut self,
        unit: &WorkUnit,
        claim: &ClusterClaim,
        worker: WorkerHandle,
    ) -> AbortHandle {
        let waits = self.report_wait.clone();
        let id = unit.clone();
        let member = self.setup.member.clone().filter(|_| self.is_server());
        let (report_trouble, trouble) = tokio::sync::watch::channel(false);
        let on_trouble = move |why: Option<String>| {
            report_trouble.send_replace(why.is_some());
            drop(waits.send((id.clone(), why)));
        };
        let grace = claim.cluster.scaled(YIELD_AFTER);
        let replaced = member.map(|member| member.replaceable(unit.name(), trouble, grace));
        // Boxed, because the task would hold each future twice, also one that is absent.
        let replaced = replaced.map(Box::pin);
        let ownership = claim.ownership.as_ref();
        let lease = ownership.map(|own| own.watch(worker.clone(), Box::new(on_trouble)));
        let lease = lease.map(Box::pin);
        let stops = ownership.map(|own| Box::pin(own.stops.clone().keep(worker.clone())));
        let login = ownership.map(|own| Box::pin(own.login.clone().keep(worker.clone())));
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
            let stops = async {
                tokio::join!(stops?, login?);
                Some(())
            };
            tokio::join!(lease, unit, replaced, stops);
            None
        })
    }
}
