//! Making a cluster safe for a run that stays paused or parked. No lease is taken for such a run.

use windlass_activities::vsphere::PowerOnVm;
use windlass_engine::OpenRun;
use windlass_history::run::kind::RunKind;
use windlass_history::run::open_pool::{OpenPool, pool_in_doubt};

use super::{ResumeOptions, Resumption};
use crate::connect::access::ClusterAccess;
use crate::connect::locate::ReachedCluster;
use crate::drive::make_safe::{MakeSafe, SafeWrite};
use crate::drive::stopped_vm;
use crate::event::RunnerEvent;
use crate::failure::Failure;
use crate::runner::{Runner, RunnerFuture};

/// They are recorded last, so that no write waits for the record of another.
type PendingWrites = Vec<(MakeSafe, SafeWrite)>;

impl Runner {
    /// Closes the pool or starts the VM that a paused or parked run has left so. For a fleet, it
    /// does that for each such run of the journal. A cluster that fails is only reported.
    pub fn secure_suspended<'a>(
        &'a self,
        access: &'a ClusterAccess,
        run: &'a OpenRun,
    ) -> RunnerFuture<'a, ()> {
        Box::pin(async move {
            let resumption = Resumption {
                runner: self,
                access,
                options: &ResumeOptions::default(),
                journal: self.view()?,
                only: None,
            };
            let mut open = resumption.journal.open_runs().runs;
            open.retain(|it| it.run == run.run || RunKind::of(run) == RunKind::Fleet);
            let mut writes = Vec::new();
            for one in open.chunks(1) {
                if let Err(failure) = resumption.close_open_pools(one, &mut writes).await {
                    self.report(RunnerEvent::RunSkipped(&failure));
                }
            }
            let outcome = resumption.start_stopped_vms(&open, &mut writes).await;
            record(writes).await;
            outcome
        })
    }
}

impl Resumption<'_> {
    /// Fails if a pool may still be open.
    pub(super) async fn secure(&self, open: &[OpenRun]) -> Result<(), Failure> {
        let mut writes = Vec::new();
        let mut outcome = self.close_open_pools(open, &mut writes).await;
        if outcome.is_ok() {
            outcome = self.start_stopped_vms(open, &mut writes).await;
        }
        record(writes).await;
        outcome
    }

    async fn close_open_pools(
        &self,
        open: &[OpenRun],
        writes: &mut PendingWrites,
    ) -> Result<(), Failure> {
        for run in open.iter().filter(|run| run.is_suspended()) {
            let Some(pool) = pool_in_doubt(run) else {
                continue;
            };
            let make_safe = self.make_safe(run).await?;
            let pool = OpenPool { run: run.run, pool };
            if run.cluster.as_deref() == Some(make_safe.cluster.id().as_str())
                && let Some(write) = make_safe.pause_pool(&pool).await?
            {
                writes.push((make_safe, write));
            }
        }
        Ok(())
    }

    /// A run that goes on upgrades its machine first, and a live worker looks after its own.
    async fn start_stopped_vms(
        &self,
        open: &[OpenRun],
        writes: &mut PendingWrites,
    ) -> Result<(), Failure> {
        let stands_still = |run: &&OpenRun| {
            run.paused.is_some()
                || run.parked.is_some() && self.only.is_none()
                || self.runner.stays_parked(run)
        };
        for run in open.iter().filter(stands_still) {
            if let Some(power_on) = stopped_vm::power_on(&self.journal, run)?
                && self.runner.rival_of(Some(run)).await.is_none()
            {
                let doubt = format!("the VM of node {} may be off: ", power_on.0.boot.node);
                if let Err(mut failure) = self.start_vm(run, power_on, writes).await {
                    failure.message.insert_str(0, &doubt);
                    self.runner.report(RunnerEvent::RunSkipped(&failure));
                }
            }
        }
        Ok(())
    }

    async fn start_vm(
        &self,
        run: &OpenRun,
        power_on: PowerOnVm,
        writes: &mut PendingWrites,
    ) -> Result<(), Failure> {
        let make_safe = self.make_safe(run).await?;
        if let Some(write) = make_safe.start_vm(run.run, power_on).await? {
            writes.push((make_safe, write));
        }
        Ok(())
    }

    async fn make_safe(&self, run: &OpenRun) -> Result<MakeSafe, Failure> {
        let ReachedCluster { cluster, access } = self.reach(run.cluster.as_deref()).await?;
        Ok(MakeSafe { runner: self.runner.clone(), cluster, clock: access.settings.clock })
    }
}

async fn record(writes: PendingWrites) {
    for (make_safe, write) in writes {
        make_safe.record(write).await;
    }
}
