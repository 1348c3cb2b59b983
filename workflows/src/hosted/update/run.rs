//! The input of a hosted update, and what its steps share.

use std::ops::Deref;

use serde::{Deserialize, Serialize};
use windlass_activities::card::Spread;
use windlass_activities::hosted::config::ConfigChanges;
use windlass_activities::hosted::update::{
    HostedPath, HostedPathQuery, PoolChoice, UpdateFindings,
};
use windlass_activities::openshift::health::HealthProbes;
use windlass_activities::operators::{Forecast, ForecastOperators, OperatorSettings};
use windlass_activities::release::Minor;
use windlass_engine::{WorkflowError, WorkflowResult};

use crate::hosted::rollout::{Pace, PoolRollout};
use crate::hosted::settings::HostedSettings;
use crate::hosted::steps::HostedRun;
use crate::operators::forecast;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedUpdate {
    #[serde(rename = "terms")]
    pub settings: HostedSettings,
    #[serde(flatten)]
    pub query: HostedPathQuery,
    #[serde(default)]
    pub pools: PoolChoice,
    /// What the nodes get along with the release.
    #[serde(default, skip_serializing_if = "ConfigChanges::is_empty")]
    pub changes: ConfigChanges,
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
    pub operators: Option<OperatorSettings>,
}

pub(super) struct Update<'a> {
    rollout: PoolRollout<'a>,
    pub(super) input: &'a HostedUpdate,
    pub(super) found: &'a UpdateFindings,
    pub(super) path: &'a HostedPath,
}

impl<'a> Deref for Update<'a> {
    type Target = PoolRollout<'a>;

    fn deref(&self) -> &PoolRollout<'a> {
        &self.rollout
    }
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
        let rollout = PoolRollout {
            run,
            pace: Pace {
                probes: &input.probes,
                soak_seconds: input.soak_seconds,
                node_time: input.node_time,
            },
            findings: &found.findings,
            with_api: found.with_api,
            pools: &found.pools,
            held: &found.held,
            down: &found.down,
            release: Some(path.target()),
            config: found.config.as_ref(),
            changes: &input.changes,
            mirror: found.mirror.as_ref().map(|it| (it, &input.query.registry)),
        };
        let update = Self { rollout, input, found, path };
        update.advise(path.from.version == path.target().version, 0, false);
        Ok(update)
    }

    /// The multicluster engine must support each release before its hop.
    pub(super) async fn forecast(&self) -> WorkflowResult<Forecast> {
        let hops = self.path.hops.iter().map(|hop| Minor::of(&hop.version));
        let read = self.input.operators.clone().map(|settings| ForecastOperators {
            settings,
            from: Minor::of(&self.path.from.version),
            hops: hops.collect(),
            hosted: true,
        });
        let settings = &self.input.settings;
        forecast(self.run, read, &settings.accepted_checks, &settings.planned).await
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
}
