//! An admission policy that keeps other clients from unpausing the pools that a run holds. Only runs
//! and plans of earlier releases use it; new ones have the [guard](crate::guard).

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::{AdmissionPolicy, AdmissionPolicyBinding, MachineConfigPool, View};
use windlass_cluster::{Cluster, Patch, PoolName, Query};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{LIST_POOLS, MACHINE_CONFIG, PATCH_POOL, Permission, READ_POOL, on};
use windlass_common::release::Minor;
use windlass_common::text::requests::patch_line;
use windlass_engine::{ActivityContext, ActivityError};

use crate::machine_health::owner_of;

/// The first release that serves admission policies.
pub const POLICIES_SINCE: Minor = Minor::new(4, 17);

/// The name of the policy and of its binding.
pub const POLICY: &str = "windlass-enforce-pause";

/// The annotation of a pool that can't be unpaused. Its value names the run.
pub const HELD_BY: &str = "windlass.dev/held-by";

pub const GROUP: &str = "admissionregistration.k8s.io";
pub const POLICIES: &str = AdmissionPolicy::RESOURCE.plural;
pub const BINDINGS: &str = AdmissionPolicyBinding::RESOURCE.plural;

/// The annotation is tested on the stored pool, or one write could drop it along with the pause.
/// An expression that fails allows the write, so each field is tested before it is read.
fn policy() -> Value {
    let is_held = format!(
        "has(oldObject.metadata.annotations) && '{HELD_BY}' in oldObject.metadata.annotations && \
         has(oldObject.spec.paused) && oldObject.spec.paused"
    );
    let message = format!(
        "'pool ' + oldObject.metadata.name + ' is held paused by ' + \
         oldObject.metadata.annotations['{HELD_BY}'] + ', because unpausing it reboots its nodes. \
         To override, stop that run with `windlass cancel`, or run `oc annotate mcp/' + \
         oldObject.metadata.name + ' {HELD_BY}-`'"
    );
    json!({
        "apiVersion": AdmissionPolicy::RESOURCE.api_version,
        "kind": "ValidatingAdmissionPolicy",
        "metadata": {"name": POLICY},
        "spec": {
            "failurePolicy": "Ignore",
            "matchConstraints": {"resourceRules": [{
                "apiGroups": [MACHINE_CONFIG],
                "apiVersions": ["v1"],
                "operations": ["UPDATE"],
                "resources": ["machineconfigpools"],
            }]},
            "matchConditions": [{"name": "held", "expression": is_held}],
            "validations": [{
                "expression": "has(object.spec) && has(object.spec.paused) && object.spec.paused",
                "reason": "Forbidden",
                "messageExpression": message,
            }],
        },
    })
}

fn binding() -> Value {
    json!({
        "apiVersion": AdmissionPolicyBinding::RESOURCE.api_version,
        "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": {"name": POLICY},
        "spec": {"policyName": POLICY, "validationActions": ["Deny"]},
    })
}

fn held_by(owner: Option<&str>) -> Patch {
    Patch::Merge(json!({"metadata": {"annotations": {HELD_BY: owner}}}))
}

fn held_by_line(pool: &PoolName, owner: Option<&str>) -> String {
    patch_line::<MachineConfigPool>(None, pool.as_str(), &held_by(owner))
}

/// A pool that was deleted needs no annotation.
async fn annotate(cluster: &Cluster, pool: &str, owner: Option<&str>) -> Result<(), ActivityError> {
    match cluster.patch::<MachineConfigPool>(None, pool, &held_by(owner)).await {
        Err(error) if !error.is_not_found() => Err(error.into()),
        Ok(_) | Err(_) => Ok(()),
    }
}

pub async fn create_named<K: View>(
    cluster: &Cluster,
    name: &str,
    object: Value,
) -> Result<(), ActivityError> {
    if cluster.get::<K>(None, name).await?.is_none() {
        cluster.create::<K>(None, &object).await?;
    }
    Ok(())
}

pub async fn delete_named<K: View>(cluster: &Cluster, name: &str) -> Result<(), ActivityError> {
    if let Some(object) = cluster.get::<K>(None, name).await? {
        cluster.delete::<K>(None, name, object.uid_text()).await?;
    }
    Ok(())
}

pub async fn delete_pause_policy(cluster: &Cluster) -> Result<(), ActivityError> {
    // A deleted policy stays in effect for a moment; a removed annotation does not.
    let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
    for pool in pools {
        if pool.annotation(HELD_BY).is_some() {
            annotate(cluster, pool.name(), None).await?;
        }
    }
    delete_named::<AdmissionPolicyBinding>(cluster, POLICY).await?;
    delete_named::<AdmissionPolicy>(cluster, POLICY).await
}

/// Creates the policy, and puts these pools under it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EnforcePause {
    pub pools: Vec<PoolName>,
}

impl ClusterActivity for EnforcePause {
    card!("enforce-pause", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("create admission policy {POLICY}, so that others can't unpause the pools")
    }

    fn requests(&self) -> Vec<String> {
        let created = [
            format!("POST {} {}", AdmissionPolicy::RESOURCE.path(None), policy()),
            format!("POST {} {}", AdmissionPolicyBinding::RESOURCE.path(None), binding()),
        ];
        let annotated = self.pools.iter().map(|pool| held_by_line(pool, Some("windlass/RUN")));
        created.into_iter().chain(annotated).collect()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        vec![
            on("get", GROUP, POLICIES).named(POLICY),
            on("get", GROUP, BINDINGS).named(POLICY),
            on("create", GROUP, POLICIES),
            on("create", GROUP, BINDINGS),
            LIST_POOLS,
            PATCH_POOL,
        ]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let cluster = cx.world();
        create_named::<AdmissionPolicy>(cluster, POLICY, policy()).await?;
        create_named::<AdmissionPolicyBinding>(cluster, POLICY, binding()).await?;
        let owner = owner_of(cx.attempt().run);
        let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        for pool in pools {
            let is_named = self.pools.iter().any(|name| name.as_str() == pool.name());
            if is_named && pool.annotation(HELD_BY) != Some(&owner) {
                annotate(cluster, pool.name(), Some(&owner)).await?;
            }
        }
        Ok(())
    }
}

/// Takes one pool out from under the policy. The pool stays paused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AllowUnpause {
    pub pool: PoolName,
}

impl ClusterActivity for AllowUnpause {
    card!("allow-unpause", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("allow pool {} to be unpaused", self.pool)
    }

    fn requests(&self) -> Vec<String> {
        vec![held_by_line(&self.pool, None)]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_POOL, PATCH_POOL]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let name = self.pool.as_str();
        let pool: Option<MachineConfigPool> = cx.world().get(None, name).await?;
        if pool.is_some_and(|pool| pool.annotation(HELD_BY).is_some()) {
            annotate(cx.world(), name, None).await?;
        }
        Ok(())
    }
}

/// Removes the annotation from all pools, and deletes the policy. No pool is unpaused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeletePausePolicy {}

impl ClusterActivity for DeletePausePolicy {
    card!("delete-pause-policy", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("delete admission policy {POLICY}")
    }

    fn requests(&self) -> Vec<String> {
        [AdmissionPolicyBinding::RESOURCE, AdmissionPolicy::RESOURCE]
            .map(|resource| format!("DELETE {}/{POLICY}", resource.path(None)))
            .into()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        vec![
            on("get", GROUP, POLICIES).named(POLICY),
            on("get", GROUP, BINDINGS).named(POLICY),
            on("delete", GROUP, POLICIES).named(POLICY),
            on("delete", GROUP, BINDINGS).named(POLICY),
            // The preflight tests with it whether the cluster serves policies.
            on("list", GROUP, POLICIES),
            LIST_POOLS,
            PATCH_POOL,
        ]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        delete_pause_policy(cx.world()).await
    }
}
