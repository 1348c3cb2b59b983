//! Makes OLM resolve a namespace again. It does not after an edge, or while an old plan waits.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{InstallPlan, Subscription, View};
use windlass_cluster::{CallError, Cluster, Patch};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, requests_per_node};
use windlass_common::rbac::{Permission, on};
use windlass_engine::{ActivityContext, ActivityError};

use super::edge::{PATCH_PLANS, PlanRef};
use super::namespace::{OlmNamespace, READ_NAMESPACE};
use super::next::installed_csvs;
use super::{OLM, PATCH_SUBSCRIPTIONS};

const WAKE: &str = "windlass.dev/wake";

/// Names the plan that created the subscription of a dependency.
const GENERATED_BY: &str = "olm.generated-by";

async fn annotate<K: View>(
    cluster: &Cluster,
    object: &K,
    key: &str,
    value: Option<&str>,
) -> Result<(), CallError> {
    if object.annotation(key) == value {
        return Ok(());
    }
    let patch = Patch::Merge(json!({"metadata": {"annotations": {key: value}}}));
    let patched = cluster.patch::<K>(Some(object.namespace_name()), object.name(), &patch);
    unless_gone(patched.await.map(drop))
}

fn unless_gone(outcome: Result<(), CallError>) -> Result<(), CallError> {
    outcome.or_else(|error| if error.is_not_found() { Ok(()) } else { Err(error) })
}

/// Changes an annotation in each namespace. Returns the CSVs that OLM will then have seen.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WakeOlm {
    pub namespaces: Vec<String>,
    /// Counts the wakes of a run.
    pub number: u32,
}

impl ClusterActivity for WakeOlm {
    card!("wake-olm", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Vec<String>;

    fn summary(&self) -> String {
        format!("make OLM resolve {} again", self.namespaces.join(" and "))
    }

    fn requests(&self) -> Vec<String> {
        let line = |name| format!("PATCH the annotation {WAKE} of the last InstallPlan in {name}");
        self.namespaces.iter().map(line).collect()
    }

    fn assumed(&self) -> Option<Vec<String>> {
        Some(Vec::new())
    }

    fn permissions() -> Vec<Permission> {
        [&READ_NAMESPACE[..], &[PATCH_PLANS, PATCH_SUBSCRIPTIONS]].concat()
    }

    fn limits(&self) -> ActivityOptions {
        requests_per_node()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<String>, ActivityError> {
        let cluster = cx.world();
        let value = format!("{}/{}", cx.attempt().run, self.number);
        let mut spaces = Vec::new();
        for name in &self.namespaces {
            let space = OlmNamespace::read(cluster, name).await?;
            // A plan is not in git. It wakes the subscriptions that own it.
            let plans = space.plans.iter().filter(|plan| {
                let mut owners = plan.metadata.owner_references.iter().flatten();
                plan.status.phase == "Complete"
                    && owners.any(|it| space.subscription(&it.name).is_some())
            });
            if let Some(plan) = plans.max_by_key(|plan| plan.spec.generation) {
                annotate(cluster, plan, WAKE, Some(&value)).await?;
            } else if let Some(subscription) = space.subscriptions.first() {
                annotate(cluster, subscription, WAKE, Some(&value)).await?;
            }
            spaces.push(space);
        }
        Ok(installed_csvs(&spaces))
    }
}

/// Deletes a plan that is not approved, so that OLM makes another. Older ones that wait go first,
/// or one of them would be the newest.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeleteInstallPlans(pub PlanRef);

impl DeleteInstallPlans {
    pub(super) fn doomed<'a>(&self, space: &'a OlmNamespace) -> Vec<&'a InstallPlan> {
        let mut plans: Vec<_> = space.plans.iter().filter(|it| !it.spec.approved).collect();
        let stale = plans.iter().find(|plan| plan.uid_text() == self.0.uid);
        let last = stale.map(|plan| plan.spec.generation);
        plans.retain(|plan| Some(plan.spec.generation) <= last);
        plans.sort_by_key(|plan| (plan.uid_text() == self.0.uid, plan.spec.generation));
        plans
    }
}

/// A subscription that loses its plan looks for the one that created it. If that is gone too, OLM
/// stops resolving the namespace, and says nothing.
pub(super) fn would_stop_olm(
    space: &OlmNamespace,
    subscription: &Subscription,
    doomed: &[&InstallPlan],
) -> bool {
    let stays = |name: &str| {
        space.plans.iter().any(|plan| plan.name() == name)
            && doomed.iter().all(|plan| plan.name() != name)
    };
    !doomed.is_empty() && subscription.annotation(GENERATED_BY).is_some_and(|it| !stays(it))
}

impl ClusterActivity for DeleteInstallPlans {
    card!("delete-install-plans", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        let PlanRef { namespace, name, .. } = &self.0;
        format!("delete the stale InstallPlan {namespace}/{name}: {}", self.0.csvs.join(", "))
    }

    fn requests(&self) -> Vec<String> {
        let path = InstallPlan::RESOURCE.path(Some(&self.0.namespace));
        vec![format!("DELETE {path}/{}", self.0.name)]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        let writes = [on("delete", OLM, "installplans"), PATCH_SUBSCRIPTIONS];
        [&READ_NAMESPACE[..], &writes].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let cluster = cx.world();
        let space = OlmNamespace::read(cluster, &self.0.namespace).await?;
        let doomed = self.doomed(&space);
        for subscription in &space.subscriptions {
            if would_stop_olm(&space, subscription, &doomed) {
                annotate(cluster, subscription, GENERATED_BY, None).await?;
            }
        }
        for plan in doomed {
            let deleted =
                cluster.delete::<InstallPlan>(Some(&space.name), plan.name(), plan.uid_text());
            unless_gone(deleted.await)?;
        }
        Ok(())
    }
}
