//! Finds out what brings the operators of a namespace closer to their targets.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{self, Break, Continue};

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::{Conditions as _, InstallPlan, Subscription, View};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, Spread, card};
use windlass_common::condition::{Concern, Reason};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};

use super::edge::PlanRef;
use super::namespace::{LIST_PACKAGES, OlmNamespace, READ_NAMESPACE, stem, version_in, version_of};
use super::wait::{self, Look, done_unless, product_troubles, until};
use crate::{Target, rule_permissions};

/// Waits until the last edge has settled, and there is something to do or nothing left.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindInstallPlan {
    pub namespace: String,
    pub targets: Vec<Target>,
    /// The CSVs that a person has allowed on top.
    pub allowed: Vec<String>,
    /// The CSVs that existed when OLM was last woken.
    pub woken: Vec<String>,
    /// In a plan, the first edge stands for all.
    pub is_first: bool,
    pub edge_time: Spread,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NextStep {
    Approve(PlanRef),
    /// It may be from an earlier channel or catalog. If it comes back, it is not.
    Replace {
        plan: PlanRef,
        /// Its CSVs that no approval covers. Empty if it is outdated, and must never run.
        unexpected: Vec<String>,
    },
    /// OLM may not have seen the last edge.
    Wake,
    Done {
        /// Plans that were never approved, and would now do harm.
        superseded: Vec<String>,
    },
}

impl FindInstallPlan {
    /// Those of the dependents come first: a product is not ready until they have followed it.
    pub fn namespaces(&self) -> Vec<String> {
        let dependents = self.targets.iter().flat_map(|target| &target.dependents);
        let mut others: BTreeSet<&String> = dependents.map(|id| &id.namespace).collect();
        others.remove(&self.namespace);
        others.into_iter().chain([&self.namespace]).cloned().collect()
    }

    async fn look(&self, cluster: &Cluster) -> Look<NextStep> {
        let mut spaces = Vec::new();
        for name in self.namespaces() {
            spaces.push(OlmNamespace::read(cluster, &name).await?);
        }
        let mut unready = Vec::new();
        for (target, space) in self.targets.iter().zip(spaces.last().into_iter().cycle()) {
            let version = installed_version(space, target).unwrap_or(target.from.version.clone());
            let rule = &target.rule;
            unready.extend(product_troubles(cluster, rule.title(), &rule.ready, &version).await?);
        }
        Ok(match self.judge(&spaces, unready)? {
            Break(done @ NextStep::Done { .. }) => {
                done_unless(self.stragglers(cluster, &spaces).await?, done)
            }
            other @ (Continue(_) | Break(_)) => other,
        })
    }

    /// The dependents that have yet to follow. Their product looks ready until they start.
    async fn stragglers(
        &self,
        cluster: &Cluster,
        spaces: &[OlmNamespace],
    ) -> Result<Vec<Reason>, ActivityError> {
        let is_left_behind = |channel: &String| {
            let mut products = self.targets.iter().filter(|it| !it.dependents.is_empty());
            products.any(|it| it.old_channel == *channel && it.channel != *channel)
        };
        let mut reasons = Vec::new();
        for space in spaces {
            for dependent in &space.subscriptions {
                let channel = &dependent.spec.channel;
                let what = if !self.is_managed(&dependent.spec.name) {
                    None
                } else if is_left_behind(channel) {
                    Some(format!("is still in channel {channel}; its product moves it"))
                } else {
                    let update = space.pending_update(cluster, dependent).await?;
                    update.map(|it| format!("has no InstallPlan yet: {it}"))
                };
                reasons.extend(what.map(|it| space.about("subscription", dependent.name(), it)));
            }
        }
        Ok(reasons)
    }

    /// `unready` is what the rules of the products find.
    pub(super) fn judge(
        &self,
        spaces: &[OlmNamespace],
        mut unready: Vec<Reason>,
    ) -> Look<NextStep> {
        if let Some(failure) = spaces.iter().find_map(|space| self.failed_plan(space)) {
            return Err(failure);
        }
        let edges: Vec<Reason> = spaces.iter().flat_map(OlmNamespace::edges).collect();
        if !edges.is_empty() {
            return Ok(Continue(edges));
        }
        for space in spaces {
            let ours = space
                .subscriptions
                .iter()
                .filter(|it| self.is_managed(&it.spec.name) || self.target_of(space, it).is_some());
            unready.extend(ours.filter_map(|it| space.trouble(it)));
        }
        let waiting = spaces.iter().find_map(|it| Some((it, self.wanted_plan(it)?)));
        if let Some((space, plan)) = waiting {
            return Ok(self.judge_plan(space, plan, unready));
        }
        if installed_csvs(spaces) != self.woken {
            return Ok(Break(NextStep::Wake));
        }
        unready.extend(spaces.iter().flat_map(OlmNamespace::failures));
        for space in spaces {
            unready.extend(self.behind(space).map(|target| no_plan(space, target)));
        }
        let superseded = spaces.iter().flat_map(superseded).collect();
        Ok(done_unless(unready, NextStep::Done { superseded }))
    }

    fn judge_plan(
        &self,
        space: &OlmNamespace,
        plan: &InstallPlan,
        mut unready: Vec<Reason>,
    ) -> ControlFlow<NextStep, Vec<Reason>> {
        let csvs = &plan.spec.cluster_service_version_names;
        let replace = |unexpected| NextStep::Replace { plan: PlanRef::of(plan), unexpected };
        let is_outdated = |csv: &String| {
            if self.behind(space).any(|target| target.to.name == *csv) {
                return space.is_outdated(plan, csv, None);
            }
            let version = self.expected(csv).cloned().or_else(|| version_in(csv));
            space.is_outdated(plan, csv, version.as_ref())
        };
        if csvs.iter().any(is_outdated) {
            return Break(replace(Vec::new()));
        }
        let is_dependent =
            |csv: &String| self.is_dependent(space, csv) && version_in(csv).is_some();
        let mut unexpected = csvs.clone();
        unexpected.retain(|csv| {
            self.expected(csv).is_none() && !is_dependent(csv) && !self.allowed.contains(csv)
        });
        if !unexpected.is_empty() {
            unexpected.sort();
            return Break(replace(unexpected));
        }
        if csvs.iter().all(|csv| self.expected(csv).is_none()) {
            unready.clear();
        }
        unready.extend(space.vetoes(csvs));
        done_unless(unready, NextStep::Approve(PlanRef::of(plan)))
    }

    /// A plan for versions beyond the targets is left waiting.
    fn wanted_plan<'a>(&self, space: &'a OlmNamespace) -> Option<&'a InstallPlan> {
        space.waiting_plan().filter(|plan| {
            let mut csvs = plan.spec.cluster_service_version_names.iter();
            self.behind(space).next().is_some() || csvs.any(|csv| self.is_dependent(space, csv))
        })
    }

    /// A CSV can succeed although its plan fails. An old failure that left nothing undone is fine.
    fn failed_plan(&self, space: &OlmNamespace) -> Option<ActivityError> {
        let plan = space.newest_plan().filter(|it| it.status.phase == "Failed")?;
        let mut csvs = plan.spec.cluster_service_version_names.iter();
        (space.unfinished_plan().is_some() || csvs.any(|csv| self.expected(csv).is_some()))
            .then(|| space.plan_failure(plan))
    }

    fn behind<'a>(&'a self, space: &'a OlmNamespace) -> impl Iterator<Item = &'a Target> {
        self.targets.iter().filter(|it| it.id.namespace == space.name && is_behind(space, it))
    }

    fn expected(&self, csv: &str) -> Option<&Version> {
        let mut all = self.targets.iter().flat_map(|target| &target.expected);
        all.find(|it| it.name == csv).map(|it| &it.version)
    }

    fn target_of(&self, space: &OlmNamespace, subscription: &Subscription) -> Option<&Target> {
        let mut all = self.targets.iter();
        all.find(|it| it.id.namespace == space.name && it.id.name == subscription.name())
    }

    /// Whether a product sets this package's channel itself.
    fn is_managed(&self, package: &str) -> bool {
        self.targets.iter().any(|target| {
            target.rule.manages.iter().any(|it| it == package)
                || target.dependents.iter().any(|it| it.package == package)
        })
    }

    fn is_dependent(&self, space: &OlmNamespace, csv: &str) -> bool {
        self.is_managed(space.subscriber(csv).map_or(stem(csv), |it| &it.spec.name))
    }
}

/// A version on the way may have a higher number than the target.
fn is_behind(space: &OlmNamespace, target: &Target) -> bool {
    let Some(version) = installed_version(space, target) else {
        return true;
    };
    let mut on_the_way = target.expected.iter().chain([&target.from]);
    let installed = space.subscription(&target.id.name).map(|it| &it.status.installed_csv);
    installed != Some(&target.to.name)
        && (version < target.to.version || on_the_way.any(|it| Some(&it.name) == installed))
}

fn installed_version(space: &OlmNamespace, target: &Target) -> Option<Version> {
    version_of(space.installed(space.subscription(&target.id.name)?)?)
}

pub(super) fn installed_csvs(spaces: &[OlmNamespace]) -> Vec<String> {
    let csvs = spaces.iter().flat_map(|space| &space.csvs);
    let names: BTreeSet<&str> = csvs.map(View::name).collect();
    names.into_iter().map(str::to_owned).collect()
}

fn superseded(space: &OlmNamespace) -> impl Iterator<Item = String> {
    let newest = space.newest_plan().map(|plan| plan.spec.generation);
    let plans = space.plans.iter();
    plans
        .filter(move |plan| !plan.spec.approved && Some(plan.spec.generation) < newest)
        .map(|plan| format!("{}/{}", space.name, plan.name()))
}

/// OLM says nothing if a channel has no edge from the installed version.
fn no_plan(space: &OlmNamespace, target: &Target) -> Reason {
    let about = |what: String| space.about("subscription", &target.id.name, what);
    let Target { channel, to, .. } = target;
    let Some(subscription) = space.subscription(&target.id.name) else {
        return about("no longer exists".to_owned()).graded(Concern::Broken);
    };
    let now = &subscription.spec.channel;
    if now != channel && !now.is_empty() {
        let reason = about(format!("was set back from channel {channel} to {now}"));
        let remedy = "change the channel in git too, or stop what manages the subscription";
        return reason.graded(Concern::Broken).remedy(remedy);
    }
    // The condition may be left over from the last edge.
    let unpacking = subscription.holds("BundleUnpacking").map(|_| "; a bundle is being unpacked");
    let unpacking = unpacking.unwrap_or_default();
    let installed = &subscription.status.installed_csv;
    about(format!(
        "has no InstallPlan from {installed} towards {} yet{unpacking}",
        to.name
    ))
    .remedy(format!(
        "if none comes, channel {channel} has no update from this version: go through another one"
    ))
}

impl ClusterActivity for FindInstallPlan {
    card!("find-install-plan", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = NextStep;

    fn summary(&self) -> String {
        format!("wait until {} has settled, or has a plan", self.namespace)
    }

    fn assumed(&self) -> Option<NextStep> {
        Some(if self.is_first {
            NextStep::Approve(PlanRef { namespace: self.namespace.clone(), ..PlanRef::default() })
        } else {
            NextStep::Done { superseded: Vec::new() }
        })
    }

    fn permissions() -> Vec<Permission> {
        [&READ_NAMESPACE[..], &[LIST_PACKAGES], &rule_permissions()].concat()
    }

    fn limits(&self) -> ActivityOptions {
        wait::limits(wait::patience(self.edge_time))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<NextStep, ActivityError> {
        let patience = wait::patience(self.edge_time);
        // A new operator takes some seconds to report that it has work to do.
        let has_rules = self.targets.iter().any(|it| !it.rule.ready.is_empty());
        until(&cx, patience, 1 + u32::from(has_rules), || self.look(cx.world())).await
    }
}
