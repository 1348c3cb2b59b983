//! One edge: the approval of an InstallPlan, and the wait until its operators have replaced the old
//! ones.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::{InstallPlan, View as _};
use windlass_cluster::{Cluster, Patch, retry_on_conflict};
use windlass_common::card::{ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::lasting::LastingWrite;
use windlass_common::rbac::{Permission, on};
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};

use super::OLM;
use super::namespace::{OlmNamespace, READ_NAMESPACE, version_in};
use super::wait::{self, Look, done_unless, until};
use crate::offer::is_older;

pub(super) const PATCH_PLANS: Permission = on("patch", OLM, "installplans");

/// An InstallPlan as it was read. In a plan of ours, only the namespace is known.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct PlanRef {
    pub namespace: String,
    pub name: String,
    pub uid: String,
    /// In the server's order.
    pub csvs: Vec<String>,
}

impl PlanRef {
    pub(super) fn of(plan: &InstallPlan) -> Self {
        Self {
            namespace: plan.namespace_name().to_owned(),
            name: plan.name().to_owned(),
            uid: plan.uid_text().to_owned(),
            csvs: plan.spec.cluster_service_version_names.clone(),
        }
    }

    fn find_in<'a>(&self, space: &'a OlmNamespace) -> Option<&'a InstallPlan> {
        space.plans.iter().find(|plan| plan.uid_text() == self.uid)
    }

    /// Plans are pruned, so its CSVs count too.
    fn is_approved(&self, space: &OlmNamespace) -> bool {
        let is_installed =
            || !self.csvs.is_empty() && self.csvs.iter().all(|csv| space.csv(csv).is_some());
        self.find_in(space).map_or_else(is_installed, |plan| plan.spec.approved)
    }
}

/// Approves an InstallPlan. False if that is no longer safe: the namespace has to be judged again.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ApproveInstallPlan(pub PlanRef);

impl ApproveInstallPlan {
    /// The versions were compared before. An operator that has moved since is newer than the plan.
    pub(super) fn is_safe(&self, space: &OlmNamespace) -> bool {
        let csvs = &self.0.csvs;
        space.waiting_plan().is_some_and(|plan| {
            let is_outdated = |csv: &String| space.is_outdated(plan, csv, None);
            PlanRef::of(plan) == self.0 && !csvs.iter().any(is_outdated)
        }) && space.edges().is_empty()
            && space.vetoes(csvs).is_empty()
    }

    fn patch(&self) -> Patch {
        let test = |path: &str, value: Value| json!({"op": "test", "path": path, "value": value});
        Patch::Json(json!([
            test("/metadata/uid", json!(self.0.uid)),
            test("/status/phase", json!("RequiresApproval")),
            test("/spec/clusterServiceVersionNames", json!(self.0.csvs)),
            {"op": "add", "path": "/spec/approved", "value": true},
        ]))
    }
}

impl ClusterActivity for ApproveInstallPlan {
    card!("approve-install-plan", Irreversible);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = bool;

    fn summary(&self) -> String {
        let what = format!("approve the next InstallPlan in {}", self.0.namespace);
        match self.0.csvs.join(", ").as_str() {
            "" => what,
            csvs => format!("{what}: {csvs}"),
        }
    }

    fn requests(&self) -> Vec<String> {
        let PlanRef { namespace, name, .. } = &self.0;
        let name = if name.is_empty() { "NAME" } else { name };
        vec![patch_line::<InstallPlan>(Some(namespace), name, &self.patch())]
    }

    /// An InstallPlan is not in Git.
    fn lasting_writes(&self) -> Vec<LastingWrite> {
        Vec::new()
    }

    fn assumed(&self) -> Option<bool> {
        Some(true)
    }

    fn permissions() -> Vec<Permission> {
        [&READ_NAMESPACE[..], &[PATCH_PLANS]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        let PlanRef { namespace, name, .. } = &self.0;
        let space = OlmNamespace::read(cx.world(), namespace).await?;
        if self.0.is_approved(&space) {
            return Ok(true);
        }
        if !self.is_safe(&space) {
            return Ok(false);
        }
        let patch = self.patch();
        match cx.world().patch::<InstallPlan>(Some(namespace), name, &patch).await {
            Err(error) if error.is_not_found() => Ok(false),
            patched => patched.map(|_| true).map_err(retry_on_conflict),
        }
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<bool>, ActivityError> {
        let PlanRef { namespace, name, .. } = &self.0;
        let space = OlmNamespace::read(cx.world(), namespace).await?;
        Ok(if self.0.is_approved(&space) {
            OutcomeCheck::Happened {
                output: true,
                evidence: format!("InstallPlan {namespace}/{name} is approved"),
            }
        } else {
            OutcomeCheck::DidNotHappen(format!("InstallPlan {namespace}/{name} is not approved"))
        })
    }
}

/// Waits until a plan is complete, and each of its CSVs is the one running CSV of its subscription.
/// The subscription's state and conditions say so too early, or fail on the way.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitEdge {
    pub plan: PlanRef,
    pub edge_time: Spread,
    /// How many edges it stands for in a plan of ours.
    pub edges: u32,
}

impl AwaitEdge {
    pub(super) fn judge(&self, space: &OlmNamespace) -> Look<String> {
        let plan = self.plan.find_in(space);
        if let Some(plan) = plan.filter(|plan| plan.status.phase == "Failed") {
            return Err(space.plan_failure(plan));
        }
        let mut reasons = space.edges();
        // What a deleted plan has left is for the next look at the namespace.
        for csv in self.plan.csvs.iter().filter(|_| plan.is_some()) {
            let subscription = space.subscriber(csv);
            // Another actor may have approved the next edge already.
            let has_arrived = subscription.is_some_and(|it| {
                let installed = &it.status.installed_csv;
                let versions = version_in(installed).zip(version_in(csv));
                installed == csv || versions.is_some_and(|(now, wanted)| is_older(&wanted, &now))
            });
            match subscription.filter(|_| has_arrived) {
                Some(subscription) => reasons.extend(space.trouble(subscription)),
                None => reasons.push(space.about("csv", csv, "is not installed yet")),
            }
        }
        let mut seen = BTreeSet::new();
        reasons.retain(|it| seen.insert(it.subject.clone()));
        Ok(done_unless(reasons, self.plan.csvs.join(", ")))
    }
}

impl ClusterActivity for AwaitEdge {
    card!("await-edge", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        let namespace = &self.plan.namespace;
        format!("wait until the new operators in {namespace} run")
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        READ_NAMESPACE.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        (0..self.edges).map(|_| self.edge_time).sum()
    }

    fn limits(&self) -> ActivityOptions {
        wait::limits(wait::patience(self.edge_time))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let look =
            || async { self.judge(&OlmNamespace::read(cx.world(), &self.plan.namespace).await?) };
        until(&cx, wait::patience(self.edge_time), 1, look).await
    }
}
