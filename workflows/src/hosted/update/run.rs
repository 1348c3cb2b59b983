//! The input and the progress of a hosted update.

use serde::{Deserialize, Serialize};
use windlass_activities::card::Spread;
use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::health::AwaitHostedHealthy;
use windlass_activities::hosted::update::{
    HostedPath, HostedPathQuery, PoolChoice, UpdateFindings,
};
use windlass_activities::update::health::{HealthProbes, ProbeHealth};
use windlass_activities::update::release::Release;
use windlass_engine::{WorkflowContext, WorkflowResult};

use crate::hosted::changes::HostedReverts;
use crate::hosted::steps::await_healthy;
use crate::hosted::terms::HostedTerms;
use crate::retry_or_ask::retry_or_ask;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedUpdate {
    pub terms: HostedTerms,
    #[serde(flatten)]
    pub query: HostedPathQuery,
    #[serde(default)]
    pub pools: PoolChoice,
    /// Extra health checks before each disruptive step.
    #[serde(default, skip_serializing_if = "HealthProbes::is_empty")]
    pub probes: HealthProbes,
    /// How long to wait after a pool before the next one is offered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub soak_seconds: Option<u64>,
    /// Whether etcd is saved before each hop.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub snapshot: bool,
    /// The user's estimates, instead of the model's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hop_time: Option<Spread>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_time: Option<Spread>,
}

pub(super) struct HostedUpdateRun<'a> {
    pub(super) ctx: &'a WorkflowContext,
    pub(super) input: &'a HostedUpdate,
    pub(super) cluster: HostedRef,
    pub(super) found: &'a UpdateFindings,
    pub(super) path: &'a HostedPath,
    pub(super) changes: HostedReverts<'a>,
    /// The last release that the control plane completed in this run.
    pub(super) reached: Option<Release>,
    pub(super) pools_done: usize,
    pub(super) evidence: Vec<String>,
}

impl HostedUpdateRun<'_> {
    pub(super) fn health(&self) -> AwaitHostedHealthy {
        AwaitHostedHealthy {
            cluster: self.cluster.clone(),
            with_api: self.found.with_api,
            before_minor: false,
            steady_pool: None,
        }
    }

    /// Waits for health, then runs the user's probes. `step` is the next step's name in gates.
    pub(super) async fn healthy_before(
        &self,
        step: &str,
        wait: AwaitHostedHealthy,
    ) -> WorkflowResult<()> {
        let ctx = self.ctx;
        await_healthy(ctx, &format!("health-before-{step}"), wait).await?;
        if self.input.probes.is_empty() {
            return Ok(());
        }
        let probe = ProbeHealth {
            probes: self.input.probes.clone(),
            label: format!("before {step}"),
        };
        let name = format!("probes-before-{step}");
        retry_or_ask(ctx, &name, |_| ctx.run(probe.clone()))
            .await
            .map(drop)
    }
}
