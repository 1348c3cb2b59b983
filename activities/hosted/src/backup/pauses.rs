//! The pauses that a backup leaves behind and a restore brings back.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::View as _;
use windlass_cluster::{Cluster, Patch, UntypedObject};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, requests_per_node};
use windlass_common::meaning::{Harm, Meaning, WorkMark};
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use super::kept::{FOUND_PAUSED, persons_pause};
use super::kinds::{
    self, AGENT_CLUSTERS, AGENT_MACHINES, BY_FIELD, CAPI_CLUSTERS, CAPI_PAUSED, NODE_POOLS,
    ObjectKind, grants,
};
use super::tool::{running_backups, velero};
use crate::pools::observation::{PAUSED_AT, PLUGIN_PAUSED_BY, held_in_namespace, is_held};
use crate::rbac::{CONTROL_PLANE, HOSTED};
use crate::target::HostedRef;

pub(crate) const PLUGIN_PAUSED_AT: &str = "oadp.openshift.io/paused-at";

/// No operator removes the annotation from these.
const BY_ANNOTATION: [ObjectKind; 3] = [AGENT_MACHINES, AGENT_CLUSTERS, CAPI_CLUSTERS];

/// The HostedCluster comes last.
async fn paused(
    management: &Cluster,
    cluster: &HostedRef,
) -> Result<Vec<(ObjectKind, UntypedObject)>, ActivityError> {
    let mut found = Vec::new();
    for kind in BY_ANNOTATION.into_iter().chain(BY_FIELD) {
        let objects = kinds::owned(management, cluster, kind).await?.into_iter();
        let is_paused = |object: &UntypedObject| {
            if BY_FIELD.contains(&kind) {
                kinds::is_paused(object)
            } else {
                object.annotation(CAPI_PAUSED).is_some()
            }
        };
        found.extend(objects.filter(is_paused).map(|object| (kind, object)));
    }
    Ok(found)
}

fn access(verbs: &[&'static str]) -> Vec<Permission> {
    [grants(CONTROL_PLANE, verbs, &BY_ANNOTATION), grants(HOSTED, verbs, &BY_FIELD)].concat()
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListPausedObjects {
    pub cluster: HostedRef,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PausedObjects {
    /// Without the pools that an update holds.
    pub objects: Vec<PausedObject>,
    /// The pools in the namespace that an update holds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<String>,
    /// The other hosted clusters in the namespace that the plugin has paused.
    pub neighbours: Vec<String>,
    pub running_backups: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PausedObject {
    /// For example `nodepool/shop-a`.
    pub name: String,
    pub by_plugin: bool,
}

impl ClusterActivity for ListPausedObjects {
    card!("list-paused-objects", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = PausedObjects;

    fn summary(&self) -> String {
        format!("list what is paused of {}", self.cluster)
    }

    fn permissions() -> Vec<Permission> {
        [access(&["list"]), vec![velero("list", "backups")]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PausedObjects, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let by_plugin = |object: &UntypedObject| object.annotation(PLUGIN_PAUSED_BY).is_some();
        let described = |(kind, object): (ObjectKind, UntypedObject)| PausedObject {
            name: kinds::named(kind, &object),
            by_plugin: by_plugin(&object),
        };
        let held = held_in_namespace(&management, &self.cluster).await?;
        let held: Vec<String> = held.iter().map(|pool| pool.name().to_owned()).collect();
        let mut objects = paused(&management, &self.cluster).await?;
        objects.retain(|(kind, one)| *kind != NODE_POOLS || held.iter().all(|it| it != one.name()));
        let mut others = kinds::neighbours(&management, &self.cluster).await?;
        others.retain(|other| kinds::is_paused(other) && by_plugin(other));
        Ok(PausedObjects {
            objects: objects.into_iter().map(described).collect(),
            held,
            neighbours: others.iter().map(|one| one.name().to_owned()).collect(),
            running_backups: running_backups(&management, &self.cluster).await?,
        })
    }
}

/// Removes pauses, with the plugin's marks.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UnpauseObjects {
    pub cluster: HostedRef,
    pub scope: UnpauseScope,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UnpauseScope {
    /// Except for pools that an update holds or a person has paused, and that still have their nodes.
    All,
    ExceptPools,
    /// The names of [`PausedObject`]s.
    Only(Vec<String>),
}

/// The pools that an update holds or a person has paused, if their nodes have outlived the restore.
/// Unpausing would roll them. Any other pool must first make its nodes.
async fn held_pools(
    management: &Cluster,
    cluster: &HostedRef,
) -> Result<Vec<String>, ActivityError> {
    let hosted = kinds::require_hosted(management, cluster).await?;
    if kinds::platform(&hosted) != "Agent" && cluster.on.is_none() {
        return Ok(Vec::new());
    }
    let pools = cluster.pools(management).await?;
    let held = pools.iter().filter(|pool| is_held(pool));
    let mut names: Vec<String> = held.map(|pool| pool.name().to_owned()).collect();
    for pool in kinds::owned(management, cluster, NODE_POOLS).await? {
        let is_marked = pool.annotation(FOUND_PAUSED).is_some();
        if is_marked && persons_pause(&pool, management.time()).is_some() {
            names.push(pool.name().to_owned());
        }
    }
    Ok(names)
}

impl ClusterActivity for UnpauseObjects {
    card!("unpause-hosted-objects", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.marks(&[WorkMark::Mends(Harm::HostedRestore)]).marks_by(|step, _| {
            if step.scope != UnpauseScope::All {
                return Vec::new();
            }
            [Harm::HostedRestore, Harm::HostedMove].map(WorkMark::Ends).to_vec()
        });
    type Output = String;

    fn summary(&self) -> String {
        match &self.scope {
            UnpauseScope::All => format!("unpause {} and its pools", self.cluster),
            UnpauseScope::ExceptPools => format!("unpause the machines of {}", self.cluster),
            UnpauseScope::Only(only) => format!("unpause {}", only.join(", ")),
        }
    }

    fn requests(&self) -> Vec<String> {
        let machines = format!("PATCH each paused machine object: remove {CAPI_PAUSED}");
        let pools = "PATCH each paused NodePool and HostedCluster: remove spec.pausedUntil";
        let pools = (self.scope != UnpauseScope::ExceptPools).then(|| pools.to_owned());
        std::iter::once(machines).chain(pools).collect()
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        access(&["list", "patch"])
    }

    fn limits(&self) -> ActivityOptions {
        requests_per_node()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let held = held_pools(&management, &self.cluster).await?;
        for (kind, object) in paused(&management, &self.cluster).await? {
            let is_meant = match &self.scope {
                UnpauseScope::All => {
                    kind != NODE_POOLS || held.iter().all(|one| one != object.name())
                }
                UnpauseScope::ExceptPools => kind != NODE_POOLS,
                UnpauseScope::Only(only) => only.contains(&kinds::named(kind, &object)),
            };
            if !is_meant {
                continue;
            }
            let marks = json!({PLUGIN_PAUSED_BY: null, PLUGIN_PAUSED_AT: null});
            let mut patch = json!({"metadata": {"annotations": marks}});
            if object.annotation(PAUSED_AT).is_some() {
                patch["metadata"]["annotations"][PAUSED_AT] = json!(null);
            }
            // A pause that is set again later keeps its mark until then.
            if object.annotation(FOUND_PAUSED).is_some()
                && persons_pause(&object, cx.now()).is_none()
            {
                patch["metadata"]["annotations"][FOUND_PAUSED] = json!(null);
            }
            if BY_FIELD.contains(&kind) {
                patch["spec"] = json!({"pausedUntil": null});
            } else {
                patch["metadata"]["annotations"][CAPI_PAUSED] = json!(null);
            }
            management.patch_untyped(kind, &object, &Patch::Merge(patch)).await?;
        }
        Ok("the pauses are removed".to_owned())
    }
}
