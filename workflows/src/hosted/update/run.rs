//! The input of a hosted update, and what its steps share.

use serde::{Deserialize, Serialize};
use windlass_activities::card::Spread;
use windlass_activities::hosted::health::AwaitHostedHealthy;
use windlass_activities::hosted::update::{
    HostedPath, HostedPathQuery, PoolChoice, UpdateFindings,
};
use windlass_activities::operators::{Forecast, ForecastOperators, OperatorTerms};
use windlass_activities::update::health::{HealthProbes, ProbeHealth};
use windlass_activities::update::release::Minor;
use windlass_engine::{WorkflowError, WorkflowResult};

use crate::hosted::steps::HostedRun;
use crate::hosted::terms::HostedTerms;
use crate::run::{Rank, Reverted};
use crate::steps::forecast::forecast;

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
    /// What to do about the management cluster's multicluster engine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operators: Option<OperatorTerms>,
}

pub(super) struct Update<'a> {
    pub(super) run: &'a HostedRun,
    pub(super) input: &'a HostedUpdate,
    pub(super) found: &'a UpdateFindings,
    pub(super) path: &'a HostedPath,
}

impl<'a> Update<'a> {
    pub(super) fn new(
        run: &'a HostedRun,
        input: &'a HostedUpdate,
        found: &'a UpdateFindings,
    ) -> WorkflowResult<Self> {
        let Some(path) = &found.path else {
            return Err(WorkflowError::Failed("there is no update path".to_owned()));
        };
        let update = Self {
            run,
            input,
            found,
            path,
        };
        update.advise(path.from.version == path.target().version, 0, false);
        Ok(update)
    }

    /// The multicluster engine must support each release before its hop.
    pub(super) async fn forecast(&self) -> WorkflowResult<Forecast> {
        let hops = self.path.hops.iter().map(|hop| Minor::of(&hop.version));
        let read = self.input.operators.clone().map(|terms| ForecastOperators {
            terms,
            from: Minor::of(&self.path.from.version),
            hops: hops.collect(),
            hosted: true,
        });
        let terms = &self.input.terms;
        forecast(self.run, read, &terms.accepted_checks, &terms.planned).await
    }

    pub(super) fn health(&self) -> AwaitHostedHealthy {
        AwaitHostedHealthy {
            cluster: self.run.target(),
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
        let run = self.run;
        let gate = format!("health-before-{step}");
        run.step(wait).or_ask(gate).await?;
        if !self.input.probes.is_empty() {
            let probe = ProbeHealth {
                probes: self.input.probes.clone(),
                label: format!("before {step}"),
            };
            let gate = format!("probes-before-{step}");
            run.step(probe).or_ask(gate).await?;
        }
        Ok(())
    }

    /// Sets how to continue if the run ends early. It is only said once something has changed.
    pub(super) fn advise(&self, is_plane_done: bool, pools_done: usize, has_changed: bool) {
        let pools = self.found.pools.iter().skip(pools_done);
        let pools: Vec<&str> = pools.map(|pool| pool.name.as_str()).collect();
        let target = &self.path.target().version;
        let left = match (is_plane_done, pools.is_empty()) {
            (true, true) => return self.run.settle("advice"),
            (true, false) => format!("Node pools not at {target} yet: {}", pools.join(", ")),
            (false, _) => format!("The control plane is not at {target} yet"),
        };
        let command = self.start_command(&pools);
        let run = self.run;
        run.on_end("advice", Rank::Advice, move |run| async move {
            if has_changed || run.has_left(Rank::Reboots) {
                run.note(format!(
                    "{left}. To continue, with the same accepted risks: {command}"
                ));
            }
            Ok(Reverted::Done)
        });
    }

    pub(super) fn left_behind(&self) -> Option<String> {
        let pools: Vec<&str> = self.found.left_behind.iter().map(String::as_str).collect();
        (!pools.is_empty()).then(|| {
            format!(
                "node pools left behind {}: {}; to update them: {}",
                self.path.target().version,
                pools.join(", "),
                self.start_command(&pools)
            )
        })
    }

    /// The command that updates these pools, after the control plane if need be.
    pub(super) fn start_command(&self, pools: &[&str]) -> String {
        let pools = if pools.is_empty() {
            "none".to_owned()
        } else {
            pools.join(",")
        };
        format!(
            "windlass start hosted-update --cluster {} --to {} --pools {pools}",
            self.input.terms.cluster,
            self.path.target().version
        )
    }
}
