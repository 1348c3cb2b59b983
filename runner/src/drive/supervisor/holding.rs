//! A unit from its claim to its release.

use windlass_engine::journal::Journal;
use windlass_engine::{OpenRun, Until, Worker, WorkerHandle, WorkerOptions};

use super::{HeldUnit, Supervisor, UnitNews, UnitPhase, WorkUnit};
use crate::failure::{Failure, FailureClass};
use crate::host::identity::{BUILD, hostname};

impl Supervisor {
    /// For a unit that has an open run.
    pub(super) fn claim(&mut self, unit: &WorkUnit) {
        let open = self.open_on(unit).map(|one| one.run.state.clone());
        let mut open: Vec<OpenRun> = open.collect();
        let task = match unit {
            WorkUnit::Cluster(id) => self.claim_cluster(id.clone(), open),
            WorkUnit::Fleet(_) => self.claim_fleet(open.remove(0)),
            WorkUnit::Watch(_) => self.claim_watch(open.remove(0)),
        };
        self.units.insert(unit.clone(), UnitPhase::Claiming(task));
    }

    pub(super) fn drive(&mut self, unit: &WorkUnit, mut held: HeldUnit) {
        self.obstacles.remove(unit);
        self.skip(self.refusals(unit, &held));
        let cluster = self.cluster_id(unit);
        self.setup.runner.set_clock(&cluster, held.clock());
        let options = WorkerOptions {
            build: BUILD.to_owned(),
            host: hostname(),
            until: if self.setup.until == Until::Settled { Until::Settled } else { Until::Ended },
            cluster: Some(cluster),
            ..WorkerOptions::default()
        };
        let tasks = match &mut held {
            HeldUnit::Cluster(claim) => vec![self.drive_cluster(unit, claim, options)],
            HeldUnit::Fleet(fleet, claim) => self.drive_fleet(unit, fleet, claim.as_ref(), options),
        };
        self.units.insert(unit.clone(), UnitPhase::Driving(held, tasks));
    }

    /// Starts the engine's worker for the unit's open runs.
    pub(super) fn spawn_worker(
        &mut self,
        unit: &WorkUnit,
        make: impl FnOnce(Box<dyn Journal>) -> Worker,
    ) -> WorkerHandle {
        let runs = self.open_ids(unit);
        let is_server = self.is_server();
        self.workers.insert(unit.name(), unit.clone());
        self.group.spawn(&unit.name(), &runs, |journal| {
            let worker = if is_server {
                make(journal).keeping_watch()
            } else {
                self.lingering.apply_to(make(journal), unit)
            };
            match self.setup.metrics.clone() {
                Some(sink) => worker.with_metrics(move |metric| sink(metric)),
                None => worker,
            }
        })
    }

    /// The id of the cluster that the unit's runs are bound to, or else its name.
    pub(super) fn cluster_id(&self, unit: &WorkUnit) -> String {
        let run = self.open_on(unit).next();
        let id = run.and_then(|it| it.run.state.cluster.clone());
        id.unwrap_or_else(|| unit.name())
    }

    pub(super) fn release(&mut self, unit: &WorkUnit, held: HeldUnit, was_fenced: bool) {
        let id = unit.clone();
        let runner = self.setup.runner.clone();
        let may_yield = held.shared_claim().is_some() && self.is_server();
        let stopped = was_fenced.then(|| match self.obstacles.get(unit) {
            Some(why) if may_yield => yielded(why),
            Some(_) | None => fenced(),
        });
        let releasing = async move {
            let lost = held.release(&runner).await;
            Some((id, UnitNews::Released(lost.or(stopped))))
        };
        self.tasks.spawn_on(releasing, &self.setup.clusters);
        self.units.insert(unit.clone(), UnitPhase::Releasing);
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
    Failure::new(FailureClass::Unavailable, why, "another server reaches it, and takes over")
}
