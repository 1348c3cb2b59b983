//! Pausing a hosted cluster and stopping parts of its control plane, with the prior values on
//! record.

use std::time::Duration;

use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::pause::{AwaitHostedPause, ReadHostedPause, SetHostedPause};
use windlass_activities::hosted::scale::{
    AwaitPlaneStopped, PlaneWorkload, ReadPlaneReplicas, ScalePlaneWorkload,
};
use windlass_engine::{WorkflowContext, WorkflowResult};

use crate::declaration::{Activities, cards};
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;

pub(super) const ACTIVITIES: &[Activities] = &[Activities::Always(cards![
    AwaitHostedPause,
    AwaitPlaneStopped,
    ReadHostedPause,
    ReadPlaneReplicas,
    ScalePlaneWorkload,
    SetHostedPause
])];

/// Operators see a pause within a minute, and an API server takes 135 s to stop.
const LIMIT: Duration = Duration::from_secs(10 * 60);

/// The changes to one hosted cluster that have not been reverted yet.
pub(super) struct Suspension<'a> {
    ctx: &'a WorkflowContext,
    cluster: HostedRef,
    /// The pool, or none for the cluster, and its prior `pausedUntil`.
    pauses: Vec<(Option<String>, Option<String>)>,
    replicas: Vec<(PlaneWorkload, i32)>,
    /// Qualifies each record, if the changes are not always reverted.
    caveat: String,
}

impl<'a> Suspension<'a> {
    pub(super) fn new(ctx: &'a WorkflowContext, cluster: HostedRef) -> Self {
        Self {
            ctx,
            cluster,
            pauses: Vec::new(),
            replicas: Vec::new(),
            caveat: String::new(),
        }
    }

    /// For changes that the run will [`forget`](Self::forget) at this event.
    pub(super) fn reverted_only_before(self, event: &str) -> Self {
        let caveat = format!(" (reverted only if the run ends before {event})");
        Self { caveat, ..self }
    }

    /// Pauses the hosted cluster, and its pools if asked, and waits until the operators have
    /// stopped. A pause with an end is made indefinite, so that it can't run out midway.
    pub(super) async fn pause(&mut self, with_pools: bool) -> WorkflowResult<()> {
        self.request_pause(with_pools).await?;
        let wait = AwaitHostedPause {
            cluster: self.cluster.clone(),
            paused: true,
        };
        let step = |_| {
            self.ctx
                .run(wait.clone())
                .timeout(LIMIT)
                .retry(WAIT_RETRIES)
        };
        retry_or_ask(self.ctx, "pause", step).await.map(drop)
    }

    /// Like [`Self::pause`], but does not wait for the operators.
    pub(super) async fn request_pause(&mut self, with_pools: bool) -> WorkflowResult<()> {
        let cluster = self.cluster.clone();
        let found = self.ctx.run(ReadHostedPause { cluster }).await?;
        let pools = found.pools.into_iter().filter(|_| with_pools);
        let pools = pools.map(|(pool, prior)| (Some(pool), prior));
        for (pool, prior) in std::iter::once((None, found.cluster)).chain(pools) {
            if prior.as_deref() == Some("true") {
                continue;
            }
            let text = self.pause_text(pool.as_deref(), prior.as_deref());
            self.ctx
                .hold(self.pause_key(pool.as_deref()), text, &prior)?;
            self.pauses.push((pool.clone(), prior));
            self.set_pause(pool, Some("true".to_owned())).await?;
        }
        Ok(())
    }

    /// Scales workloads to zero, in this order, and waits until their pods are gone. Skips those
    /// that this control plane lacks. Returns the prior replicas.
    pub(super) async fn stop(
        &mut self,
        workloads: &[PlaneWorkload],
    ) -> WorkflowResult<Vec<(PlaneWorkload, i32)>> {
        let read = ReadPlaneReplicas {
            cluster: self.cluster.clone(),
            workloads: workloads.to_vec(),
        };
        let found = self.ctx.run(read).await?;
        for (workload, prior) in found.iter().filter(|(_, prior)| *prior > 0) {
            let text = format!(
                "{workload} of {} is scaled to 0{}. To scale it up by hand: {} scale {workload} \
                 --replicas={prior}",
                self.cluster,
                self.caveat,
                self.cluster.oc()
            );
            self.ctx.hold(self.replicas_key(workload), text, prior)?;
            self.replicas.push((workload.clone(), *prior));
            self.scale(workload, 0).await?;
        }
        let wait = AwaitPlaneStopped {
            cluster: self.cluster.clone(),
            workloads: found.iter().map(|(workload, _)| workload.clone()).collect(),
        };
        let step = |_| {
            self.ctx
                .run(wait.clone())
                .timeout(LIMIT)
                .retry(WAIT_RETRIES)
        };
        retry_or_ask(self.ctx, "stop", step).await?;
        Ok(found)
    }

    /// Scales those of the workloads that were stopped back to their prior replicas.
    pub(super) async fn restart(&mut self, workloads: &[PlaneWorkload]) -> WorkflowResult<()> {
        let is_meant = |(workload, _): &(PlaneWorkload, i32)| workloads.contains(workload);
        while let Some(index) = self.replicas.iter().rposition(is_meant) {
            let (workload, prior) = self.replicas[index].clone();
            self.scale(&workload, prior).await?;
            self.ctx.mark_reverted(self.replicas_key(&workload));
            self.replicas.remove(index);
        }
        Ok(())
    }

    /// Reverts whatever is left, last change first. Call it on every ending.
    pub(super) async fn revert(&mut self) -> WorkflowResult<()> {
        let stopped: Vec<_> = self.replicas.iter().map(|(one, _)| one.clone()).collect();
        self.restart(&stopped).await?;
        while let Some((pool, prior)) = self.pauses.last().cloned() {
            self.set_pause(pool.clone(), prior).await?;
            self.ctx.mark_reverted(self.pause_key(pool.as_deref()));
            self.pauses.pop();
        }
        Ok(())
    }

    /// Takes the changes off the record without reverting them: their objects are gone, or must
    /// never run again.
    pub(super) fn forget(&mut self) {
        for (workload, _) in std::mem::take(&mut self.replicas) {
            self.ctx.mark_reverted(self.replicas_key(&workload));
        }
        for (pool, _) in std::mem::take(&mut self.pauses) {
            self.ctx.mark_reverted(self.pause_key(pool.as_deref()));
        }
    }

    async fn set_pause(&self, pool: Option<String>, until: Option<String>) -> WorkflowResult<()> {
        let set = SetHostedPause {
            cluster: self.cluster.clone(),
            pool,
            until,
        };
        self.ctx.run(set).await.map(drop)
    }

    async fn scale(&self, workload: &PlaneWorkload, replicas: i32) -> WorkflowResult<()> {
        let scale = ScalePlaneWorkload {
            cluster: self.cluster.clone(),
            workload: workload.clone(),
            replicas,
        };
        self.ctx.run(scale).await.map(drop)
    }

    fn pause_key(&self, pool: Option<&str>) -> String {
        match pool {
            Some(pool) => format!("hosted-pause/{}/{pool}", self.cluster),
            None => format!("hosted-pause/{}", self.cluster),
        }
    }

    fn replicas_key(&self, workload: &PlaneWorkload) -> String {
        format!("hosted-replicas/{}/{workload}", self.cluster)
    }

    fn pause_text(&self, pool: Option<&str>, prior: Option<&str>) -> String {
        let name = &self.cluster.name;
        let object = match pool {
            Some(pool) => format!("nodepool/{pool}"),
            None => format!("hostedcluster/{}", name.name),
        };
        let patch = serde_json::json!({"spec": {"pausedUntil": prior}}).to_string();
        format!(
            "{object} is paused{}. To revert that by hand: {} patch {object} --type merge -p {}",
            self.caveat,
            self.cluster.oc_in(&name.namespace),
            windlass_cluster::shell::quote(&patch)
        )
    }
}
