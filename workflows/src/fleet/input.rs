//! What the plan of a fleet fixes. The terms are those of Open Cluster Management's rollout
//! strategy.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use windlass_activities::fleet::Adoption;
use windlass_activities::hosted::pools::NodePoolSummary;
use windlass_engine::{Json, Timestamp};

use super::names::short_name;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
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
    /// Where the file came from. No digest covers it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<FileCommit>,
    /// Of the fleet's plan, as people were shown it: `apply` has its own, which covers the file too.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub digest: String,
    /// The lines of the clusters' scopes and gates, each once: most clusters have the same.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub covered: Vec<String>,
    /// What the plan said about its waves, and about the clusters that it left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The warnings of the clusters' plans, each once with its clusters, and those about the file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_warnings: Vec<String>,
}

/// What the file said from which a run was started.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct AppliedFile {
    pub name: String,
    /// One for each value, such as `options.to: 4.18`, without comments and layout.
    pub lines: Vec<String>,
}

/// The commit that was checked out in the git repository of a fleet's file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FileCommit {
    pub id: String,
    /// The file's path in the repository.
    pub path: String,
    /// Whether the file that was applied differs from the one in that commit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_modified: bool,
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

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FleetWave {
    pub name: String,
    /// None of its clusters may fail.
    #[serde(default)]
    pub canary: bool,
    #[serde(default, skip_serializing_if = "WaveStrategy::is_empty")]
    pub strategy: WaveStrategy,
    pub clusters: Vec<FleetMember>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub done: Vec<DoneCluster>,
}

/// What a wave sets for itself, in the place of the [`RolloutStrategy`]. A percentage is of the
/// wave's clusters.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WaveStrategy {
    /// From the end of its last run until all its clusters are checked. It takes no place.
    pub soak_seconds: Option<u64>,
    pub max_concurrency: Option<ClusterCount>,
    /// Its failures then count against this limit only, and those of other waves don't.
    pub max_failures: Option<ClusterCount>,
    pub progress_deadline_seconds: Option<u64>,
}

impl WaveStrategy {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl FleetWave {
    fn size(&self) -> usize {
        self.clusters.len() + self.done.len()
    }
}

/// A cluster that the plan found at the target.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DoneCluster {
    pub name: String,
    pub id: String,
    /// `it is at 4.18.5`
    pub why: String,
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
    /// Without it, only a plan with the same digest is approved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approved: Option<ApprovedScope>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forecast: Option<MemberForecast>,
    /// The run that the fleet waits for from its start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adopts: Option<Adoption>,
    /// Why it needs only its soak time and check, however the adopted run has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_target: Option<String>,
    /// The ids of the cluster's stops against this work that its plan has shown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overrules: Vec<String>,
    /// The clusters of a wave that share this number go in the order of their windows. A cluster
    /// without one keeps its place in the list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window_group: Option<usize>,
}

/// A [`PlanScope`](crate::plan::PlanScope) whose lines are positions in [`FleetInput::covered`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ApprovedScope {
    pub(super) lines: Vec<usize>,
    pub(super) nodes: BTreeMap<String, u32>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) node_pools: Vec<NodePoolSummary>,
}

/// What the fleet's plan showed about a cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberForecast {
    pub from: Option<String>,
    pub to: Option<String>,
    pub windows: Option<String>,
    pub turn: Option<Timestamp>,
    /// Unknown if its windows run out.
    pub ends: Option<Timestamp>,
    /// The name that its run gets, if that is not the cluster's name in the fleet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The gates of its run. Release 0.6 and earlier did not record them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gates: Option<Vec<String>>,
    /// Its work, divided by its waits for windows. Empty in a fleet of release 0.6 or earlier.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<WorkPart>,
    /// For each gate, the work before it and the changes that it allows, as positions in
    /// [`FleetInput::covered`]. Older fleets have none.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub ahead: BTreeMap<String, (Vec<WorkPart>, Vec<usize>)>,
}

/// The work of a run from one wait for a window to the next, in seconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct WorkPart {
    /// How much of a window must be left for it to begin. `None` if it needs no window.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub need: Option<u64>,
    /// A pool's rounds, which stop when the window closes. They come first.
    pub in_rounds: u64,
    /// Other work, and soak times.
    pub rest: u64,
}

impl FleetMember {
    /// The name for screens. Commands take it too.
    pub fn label(&self) -> &str {
        let recorded = self.forecast.as_ref().and_then(|it| it.label.as_deref());
        recorded.unwrap_or_else(|| short_name(&self.name))
    }
}

impl FleetInput {
    /// The clusters that were done before the start.
    pub fn done(&self) -> impl Iterator<Item = &DoneCluster> {
        self.waves.iter().flat_map(|wave| &wave.done)
    }

    /// With those that are done, so that a percentage means the same each time it is planned.
    pub fn size(&self) -> usize {
        self.members().count() + self.done().count()
    }

    /// The clusters with work, in the order of the rollout, each with its wave.
    pub fn members(&self) -> impl Iterator<Item = (&FleetWave, &FleetMember)> {
        let waves = self.waves.iter();
        waves.flat_map(|wave| wave.clusters.iter().map(move |member| (wave, member)))
    }

    /// The cluster with this name or label.
    pub fn member_named(&self, name: &str) -> Option<&FleetMember> {
        let members = || self.members().map(|(_, member)| member);
        let by_name = members().find(|one| one.name == name);
        by_name.or_else(|| members().find(|one| one.label() == name))
    }

    /// The waves that a gate precedes.
    pub fn gated_waves(&self) -> impl Iterator<Item = &FleetWave> {
        let later = self.waves.iter().skip(1);
        later.filter(|wave| self.strategy.approve_waves && !wave.clusters.is_empty())
    }

    /// The `maxConcurrency` of a wave, or else of the fleet, as a number; at least 1.
    pub fn max_concurrency(&self, wave: Option<&FleetWave>) -> usize {
        let own = wave.and_then(|it| Some((it.strategy.max_concurrency?, it.size())));
        let whole = self.strategy.max_concurrency.unwrap_or(ClusterCount::Percent(100));
        let limit = match own.unwrap_or_else(|| (whole, self.size())) {
            (ClusterCount::Number(number), _) => number as usize,
            (ClusterCount::Percent(percent), all) => (all * percent as usize).div_ceil(100),
        };
        limit.max(1)
    }

    /// The `maxFailures` of a wave, or else of the fleet, as a number.
    pub fn max_failures(&self, wave: Option<&FleetWave>) -> usize {
        let own = wave.and_then(|it| Some((it.strategy.max_failures?, it.size())));
        match own.unwrap_or_else(|| (self.strategy.max_failures, self.size())) {
            (ClusterCount::Number(number), _) => number as usize,
            (ClusterCount::Percent(percent), all) => all * percent as usize / 100,
        }
    }

    /// The `progressDeadline` of a wave, or else of the fleet, in seconds.
    pub fn progress_deadline(&self, wave: &FleetWave) -> Option<u64> {
        let own = wave.strategy.progress_deadline_seconds;
        own.or(self.strategy.progress_deadline_seconds)
    }

    /// Whether the file asks for a check of a wave's clusters after their runs.
    pub fn soaks(&self, wave: &FleetWave) -> bool {
        self.strategy.min_success_seconds > 0 || wave.strategy.soak_seconds.is_some()
    }

    /// How many clusters of a wave may be under way while `failures` count against its limit.
    pub fn at_once(&self, wave: &FleetWave, failures: usize) -> usize {
        let most = self.max_concurrency(Some(wave));
        let limit = self.max_failures(Some(wave));
        match (if wave.canary { 0 } else { limit }).checked_sub(failures) {
            None => 0,
            Some(_) if self.strategy.soft_failure_limit => most,
            Some(left) => most.min(left + 1),
        }
    }
}

impl Default for ClusterCount {
    fn default() -> Self {
        Self::Number(0)
    }
}

impl Default for FleetMember {
    fn default() -> Self {
        Self {
            name: String::new(),
            id: String::new(),
            login: String::new(),
            input: Json::null(),
            plan: String::new(),
            expected_seconds: 0,
            approvals: Vec::new(),
            approved: None,
            forecast: None,
            adopts: None,
            at_target: None,
            overrules: Vec::new(),
            window_group: None,
        }
    }
}
