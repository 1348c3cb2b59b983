//! Whether pools and nodes have a configuration of the cluster's release.
//!
//! The render controller can skip a pool without setting a condition. That pool goes on reporting
//! itself as updated, and its nodes reboot whenever the cause is removed.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::{
    ClusterVersion, ContainerRuntimeConfig, HistoryState, KubeletConfig, LabelSelector,
    MachineConfigPool, Node, NodeSettingsSpec, NodeSettingsStatus, RenderedConfig, Status,
    View as _,
};
use windlass_cluster::{CallError, Cluster, PoolName, Query};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, slow,
};
use windlass_common::condition::pool_troubles;
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::{LIST_POOLS, MACHINE_CONFIG, Permission, READ_VERSION, on};
use windlass_common::release::{Minor, Release};
use windlass_common::text::list;
use windlass_common::wait::STALL;
use windlass_engine::{ActivityContext, ActivityError};

use crate::registry::{READ_IMAGE_POLICIES, READ_RESTRICTIONS, READ_RULES, RegistrySettings};

/// A controller that does not skip a pool has rendered it within this time.
pub const RENDER_LIMIT: Duration = Duration::from_mins(10);

pub fn target(pool: &MachineConfigPool) -> &str {
    &pool.spec.configuration.name
}

/// The release whose controller has rendered a configuration.
const RELEASE: &str = "machineconfiguration.openshift.io/release-image-version";

/// The first release whose controller waits for [`FailedSettings`].
pub const WAITS_SINCE: Minor = Minor::new(4, 14);

pub const READ_RENDERED: Permission = on("get", MACHINE_CONFIG, "machineconfigs");
pub const LIST_SETTINGS: [Permission; 2] = [
    on("list", MACHINE_CONFIG, "kubeletconfigs"),
    on("list", MACHINE_CONFIG, "containerruntimeconfigs"),
];

const NOT_RENDERED: &str = "not-rendered";
pub const LOG: &str =
    "oc -n openshift-machine-config-operator logs deployment/machine-config-controller";

/// A KubeletConfig or ContainerRuntimeConfig that has failed, or was not processed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FailedSettings {
    pools: LabelSelector,
    description: String,
}

impl FailedSettings {
    pub async fn list(cluster: &Cluster) -> Result<Vec<Self>, CallError> {
        let all = Query::default();
        let mut failed = Vec::new();
        for it in cluster.list_if_served::<KubeletConfig>(&all).await? {
            failed.extend(Self::of("KubeletConfig", &it.metadata, it.spec, &it.status));
        }
        for it in cluster.list_if_served::<ContainerRuntimeConfig>(&all).await? {
            let kind = "ContainerRuntimeConfig";
            failed.extend(Self::of(kind, &it.metadata, it.spec, &it.status));
        }
        Ok(failed)
    }

    /// For the steps of a run. Its preflight has said "not checked" if the login may not list them.
    pub async fn list_if_allowed(cluster: &Cluster) -> Result<Vec<Self>, CallError> {
        match Self::list(cluster).await {
            Err(error) if error.is_forbidden() => Ok(Vec::new()),
            listed => listed,
        }
    }

    fn of(
        kind: &str,
        metadata: &ObjectMeta,
        spec: NodeSettingsSpec,
        status: &NodeSettingsStatus,
    ) -> Option<Self> {
        let is_observed = status.observed_generation == metadata.generation.unwrap_or_default();
        let last = status.conditions.last();
        let has_succeeded = last.is_some_and(|last| {
            last.kind == "Success" || (last.kind == "Accepted" && last.status == Status::True)
        });
        let state = match last {
            Some(last) if !has_succeeded => format!("has failed: {}", last.explanation()),
            Some(_) if is_observed => return None,
            Some(_) | None => "was not processed by its controller".to_owned(),
        };
        let name = metadata.name.as_deref().unwrap_or_default();
        Some(Self {
            pools: spec.machine_config_pool_selector?,
            description: format!("{kind} {name} {state}"),
        })
    }

    /// A selector that the controller can't parse stops every pool.
    fn stops(&self, pool: &MachineConfigPool) -> bool {
        !is_valid(&self.pools) || self.pools.selects(pool.metadata.labels.as_ref())
    }
}

fn is_valid(selector: &LabelSelector) -> bool {
    let mut requirements = selector.match_expressions.iter();
    requirements.all(|it| match it.operator.as_str() {
        "In" | "NotIn" => !it.values.is_empty(),
        "Exists" | "DoesNotExist" => it.values.is_empty(),
        _ => false,
    })
}

/// Why the controller skips this pool, one line for each cause. That is harmless without nodes.
pub fn obstacles(pool: &MachineConfigPool, failed: &[FailedSettings]) -> Vec<String> {
    if pool.status.machine_count == 0 {
        return Vec::new();
    }
    let stopping = failed.iter().filter(|it| it.stops(pool));
    let mut causes: Vec<&str> = stopping.map(|it| it.description.as_str()).collect();
    match &pool.spec.machine_config_selector {
        Some(it) if it.is_empty() => causes.push("its machineConfigSelector is empty"),
        Some(it) if !is_valid(it) => causes.push("its machineConfigSelector is invalid"),
        Some(_) | None => {}
    }
    let name = pool.name();
    let line = |cause| format!("pool {name} gets no new configuration, because {cause}");
    causes.into_iter().map(line).collect()
}

/// `None` if the configuration is gone, does not say, or may not be read.
pub async fn release_of(cluster: &Cluster, config: &str) -> Result<Option<String>, CallError> {
    if config.is_empty() {
        return Ok(None);
    }
    let rendered = match cluster.get_metadata::<RenderedConfig>(None, config).await {
        Err(error) if error.is_forbidden() => None,
        read => read?,
    };
    let release = rendered.as_ref().and_then(|it| it.annotation(RELEASE));
    Ok(release.filter(|it| !it.is_empty()).map(str::to_owned))
}

/// Describes a pool with nodes whose target is of another release than the finished control plane.
pub async fn outdated_target(
    cluster: &Cluster,
    version: &ClusterVersion,
    pool: &MachineConfigPool,
) -> Result<Option<String>, CallError> {
    let Some(head) = version.status.history.first() else {
        return Ok(None);
    };
    if head.state != HistoryState::Completed || pool.status.machine_count == 0 {
        return Ok(None);
    }
    let release = release_of(cluster, target(pool)).await?;
    Ok(release.filter(|it| *it != head.version).map(|release| {
        format!(
            "pool {} has no configuration of {}: {} is of {release}",
            pool.name(),
            head.version,
            target(pool)
        )
    }))
}

/// Whether any pool has an [`outdated_target`].
pub async fn is_any_outdated(
    cluster: &Cluster,
    pools: &[MachineConfigPool],
) -> Result<bool, ActivityError> {
    let version: ClusterVersion = cluster.must_get(None, "version").await?;
    for pool in pools {
        if outdated_target(cluster, &version, pool).await?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// For a pool that was to get a new target and has not: fails if its controller skips it.
pub async fn refuse_skipped(
    cluster: &Cluster,
    version: Option<&ClusterVersion>,
    pool: &MachineConfigPool,
) -> Result<(), ActivityError> {
    let release = version.and_then(|it| it.status.desired.version.parse().ok());
    let mut failed = Vec::new();
    if release.is_none_or(|it| Minor::of(&it) >= WAITS_SINCE) {
        failed = FailedSettings::list_if_allowed(cluster).await?;
    }
    let causes = obstacles(pool, &failed);
    if causes.is_empty() {
        return Ok(());
    }
    let message = format!(
        "{}; the pool is not paused, so its nodes update as soon as you correct that. To \
         choose the time, pause it first and end this run",
        causes.join("; ")
    );
    Err(ActivityError::permanent(NOT_RENDERED, message))
}

/// Fails if a node runs a configuration of another release. Returns what could not be checked.
pub async fn verify_nodes(
    cluster: &Cluster,
    nodes: &[&Node],
    wanted: &Release,
) -> Result<Vec<String>, ActivityError> {
    let mut by_config: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for node in nodes.iter().filter(|node| !node.is_windows()) {
        let names = by_config.entry(node.current_config()).or_default();
        names.push(node.name());
    }
    let wanted = wanted.version.to_string();
    let mut behind = Vec::new();
    let mut unchecked = Vec::new();
    for (config, names) in by_config {
        let names = list::and_more(&names, 6);
        match release_of(cluster, config).await? {
            Some(release) if release == wanted => {}
            Some(release) => behind.push(format!("{config} of {release} is still on {names}")),
            None => unchecked.push(format!(
                "not checked: the release of {names}, since that of their configuration can't be read"
            )),
        }
    }
    if behind.is_empty() {
        return Ok(unchecked);
    }
    let message = format!(
        "not every node is at {wanted}: {}; see that a pool selects each of them, and why it is \
         skipped: {LOG}. They reboot as soon as you correct that, unless you pause their pool",
        behind.join("; ")
    );
    Err(ActivityError::permanent(NOT_RENDERED, message))
}

/// Fails if pools would be left out of an update.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FindSkippedPools {
    /// Before a hop: nothing keeps the controller from rendering.
    Ahead,
    /// After the last hop: this pool has a target of the cluster's release.
    Rendered(PoolName),
}

const POLL: Duration = Duration::from_secs(15);

impl FindSkippedPools {
    async fn look(&self, cluster: &Cluster) -> Result<Vec<String>, ActivityError> {
        let version: ClusterVersion = cluster.must_get(None, "version").await?;
        let mut pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        let mut found = Vec::new();
        if let Self::Rendered(name) = self {
            pools.retain(|pool| pool.name() == name.as_str());
            let Some(pool) = pools.first() else {
                return Ok(found);
            };
            let Some(outdated) = outdated_target(cluster, &version, pool).await? else {
                return Ok(found);
            };
            found.push(outdated);
            found.extend(pool_troubles(pool).iter().map(ToString::to_string));
        }
        let failed = FailedSettings::list_if_allowed(cluster).await?;
        found.extend(pools.iter().flat_map(|pool| obstacles(pool, &failed)));
        let registries = RegistrySettings::read_if_allowed(cluster).await?;
        found.extend(registries.rejected(&version, None));
        Ok(found)
    }
}

impl ClusterActivity for FindSkippedPools {
    card!("find-skipped-pools", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        match self {
            Self::Ahead => "find pools that would get no new configuration".to_owned(),
            Self::Rendered(pool) => format!("find the release's configuration for pool {pool}"),
        }
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        [
            &[READ_VERSION, LIST_POOLS, READ_RENDERED][..],
            &LIST_SETTINGS,
            READ_RULES,
            READ_RESTRICTIONS,
            &READ_IMAGE_POLICIES,
        ]
        .concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::ZERO
    }

    fn limits(&self) -> ActivityOptions {
        slow(RENDER_LIMIT * 2)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let limit = RENDER_LIMIT.max(STALL.mul_f64(cx.world().clock_speed()));
        poll::until(&cx, POLL, Limit::After(limit), || async {
            let found = self.look(cx.world()).await?.join("; ");
            if found.is_empty() {
                return Ok(Look::Done(()));
            }
            let message = format!("{found}; correct or delete the cause, which is also in: {LOG}");
            Ok(Look::NotYet {
                why: found,
                at_limit: Err(ActivityError::permanent(NOT_RENDERED, message)),
            })
        })
        .await
    }
}
