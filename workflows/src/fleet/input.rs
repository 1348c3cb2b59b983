//! What the plan of a fleet fixes. The terms are those of Open Cluster Management's rollout
//! strategy.

use serde::{Deserialize, Serialize};
use windlass_engine::Json;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FleetInput {
    pub name: String,
    /// The registered name of the workflow that runs on each cluster.
    pub workflow: String,
    pub strategy: RolloutStrategy,
    /// In order; canary waves come first.
    pub waves: Vec<FleetWave>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<AppliedFile>,
}

/// What the file said from which a run was started.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct AppliedFile {
    pub name: String,
    /// One for each value, such as `options.to: 4.18`, without comments and layout.
    pub lines: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RolloutStrategy {
    /// A percentage is of all clusters, rounded up. A whole wave if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_concurrency: Option<ClusterCount>,
    /// How many may fail before the fleet stops. A percentage is of all clusters, rounded down.
    pub max_failures: ClusterCount,
    /// The soak time, after which a cluster is checked again. Zero skips both.
    pub min_success_seconds: u64,
    /// The time for each cluster's run, from its start. Unlimited if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress_deadline_seconds: Option<u64>,
    /// Allows more clusters at once than the failures that are still allowed, plus one.
    pub soft_failure_limit: bool,
    /// Opens a gate before each wave but the first.
    pub approve_waves: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClusterCount {
    Number(u32),
    Percent(u32),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FleetWave {
    pub name: String,
    /// None of its clusters may fail.
    #[serde(default)]
    pub canary: bool,
    pub clusters: Vec<FleetMember>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FleetMember {
    pub name: String,
    pub id: String,
    /// Where its login comes from, for people. It holds no secret.
    pub login: String,
    /// The pinned input of its run.
    pub input: Json,
    /// The digest of the approved plan.
    pub plan: String,
    pub expected_seconds: u64,
    /// The gates of its run that are approved in advance.
    #[serde(default)]
    pub approvals: Vec<String>,
}

impl FleetInput {
    /// All clusters in the order of the rollout, each with its wave.
    pub fn members(&self) -> impl Iterator<Item = (&FleetWave, &FleetMember)> {
        let waves = self.waves.iter();
        waves.flat_map(|wave| wave.clusters.iter().map(move |member| (wave, member)))
    }

    /// `maxConcurrency` as a number; at least 1.
    pub fn max_concurrency(&self) -> usize {
        let all = self.members().count();
        let limit = match self.strategy.max_concurrency {
            None => all,
            Some(ClusterCount::Number(number)) => number as usize,
            Some(ClusterCount::Percent(percent)) => (all * percent as usize).div_ceil(100),
        };
        limit.max(1)
    }

    /// `maxFailures` as a number.
    pub fn max_failures(&self) -> usize {
        match self.strategy.max_failures {
            ClusterCount::Number(number) => number as usize,
            ClusterCount::Percent(percent) => self.members().count() * percent as usize / 100,
        }
    }

    /// How many clusters of a wave may be under way while `failures` count against the limit.
    pub fn at_once(&self, wave: &FleetWave, failures: usize) -> usize {
        let allowed = if wave.canary { 0 } else { self.max_failures() };
        match allowed.checked_sub(failures) {
            None => 0,
            Some(_) if self.strategy.soft_failure_limit => self.max_concurrency(),
            Some(left) => self.max_concurrency().min(left + 1),
        }
    }
}

impl Default for ClusterCount {
    fn default() -> Self {
        Self::Number(0)
    }
}
