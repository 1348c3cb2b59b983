//! OLM's objects in one namespace, which it resolves as a whole, and what they mean.

use semver::Version;
use windlass_cluster::shell::quote;
use windlass_cluster::views::{
    Condition, Conditions as _, InstallPlan, InstalledOperator, OperatorCondition, PackageChannel,
    PackageManifest, Status, Subscription, View,
};
use windlass_cluster::{Cluster, Query};
use windlass_common::condition::{Concern, Reason};
use windlass_common::rbac::{Permission, on};
use windlass_engine::ActivityError;

use super::{LIST_SUBSCRIPTIONS, OLM, in_namespace};
use crate::offer::{Bundle, is_older};
use crate::survey::OlmState;

pub(super) const READ_NAMESPACE: [Permission; 4] = [
    on("list", OLM, "installplans"),
    on("list", OLM, "clusterserviceversions"),
    on("list", OLM, "operatorconditions"),
    LIST_SUBSCRIPTIONS,
];

pub(super) const LIST_PACKAGES: Permission =
    on("list", "packages.operators.coreos.com", "packagemanifests");

#[derive(Clone, Default)]
pub(crate) struct OlmNamespace {
    pub(crate) name: String,
    pub(crate) plans: Vec<InstallPlan>,
    /// Without the copies.
    pub(crate) csvs: Vec<InstalledOperator>,
    pub(crate) subscriptions: Vec<Subscription>,
    pub(crate) conditions: Vec<OperatorCondition>,
}

/// A CSV's name without its version.
pub(super) fn stem(csv: &str) -> &str {
    csv.split('.').next().unwrap_or(csv)
}

/// A plan names its CSVs, but not their versions. By convention the name ends with it.
pub(super) fn version_in(csv: &str) -> Option<Version> {
    Bundle::new(csv, "").map(|bundle| bundle.version)
}

pub(super) fn version_of(csv: &InstalledOperator) -> Option<Version> {
    csv.spec.version.parse().ok()
}

/// A channel's head, if a CSV has yet to get there. If a version can't be read, it may have to.
pub(super) fn head_beyond(channel: &PackageChannel, csv: &InstalledOperator) -> Option<String> {
    let head: Option<Version> = channel.current_csv_desc.version.parse().ok();
    let is_listed = channel.entries.iter().any(|it| it.name == csv.name());
    let versions = version_of(csv).zip(head.as_ref());
    let is_behind = is_listed || versions.is_none_or(|(own, head)| own < *head);
    let head = head.map_or_else(|| channel.current_csv.clone(), |it| it.to_string());
    (is_behind && channel.current_csv != csv.name()).then_some(head)
}

fn is_same_package(a: &InstalledOperator, b: &InstalledOperator) -> bool {
    stem(a.name()) == stem(b.name()) || a.spec.replaces == b.name() || b.spec.replaces == a.name()
}

impl OlmState {
    /// A namespace as the run reads it, but without the operators' own conditions.
    pub(crate) fn namespace(&self, name: &str) -> OlmNamespace {
        OlmNamespace {
            name: name.to_owned(),
            plans: within(&self.plans, name),
            csvs: within(&self.installed, name),
            subscriptions: within(&self.subscriptions, name),
            conditions: Vec::new(),
        }
    }
}

fn within<K: View + Clone>(objects: &[K], namespace: &str) -> Vec<K> {
    let own = objects.iter().filter(|it| it.namespace_name() == namespace);
    own.cloned().collect()
}

impl OlmNamespace {
    /// The plans come first, so that they are compared with what is installed afterwards.
    pub(super) async fn read(cluster: &Cluster, name: &str) -> Result<Self, ActivityError> {
        let all = in_namespace(name);
        let originals = Query { namespace: all.namespace.clone(), ..Query::original_csvs() };
        Ok(Self {
            name: name.to_owned(),
            plans: cluster.list(&all).await?,
            csvs: cluster.list(&originals).await?,
            subscriptions: cluster.list(&all).await?,
            conditions: cluster.list_if_served(&all).await?,
        })
    }

    pub(super) fn subscription(&self, name: &str) -> Option<&Subscription> {
        self.subscriptions.iter().find(|it| it.name() == name)
    }

    pub(super) fn csv(&self, name: &str) -> Option<&InstalledOperator> {
        self.csvs.iter().find(|it| it.name() == name)
    }

    pub(crate) fn installed(&self, subscription: &Subscription) -> Option<&InstalledOperator> {
        self.csv(&subscription.status.installed_csv)
    }

    /// Why a subscription may have an update. A catalog that has just started lists few packages.
    pub(super) async fn pending_update(
        &self,
        cluster: &Cluster,
        subscription: &Subscription,
    ) -> Result<Option<String>, ActivityError> {
        let spec = &subscription.spec;
        let query = Query {
            fields: Some(format!("metadata.name={}", spec.name)),
            labels: Some(format!("catalog={}", spec.source)),
            ..in_namespace(&spec.source_namespace)
        };
        let packages: Vec<PackageManifest> = cluster.list(&query).await?;
        let Some(package) = packages.iter().find(|it| it.name() == spec.name) else {
            return Ok(Some(format!("catalog {} does not list {}", spec.source, spec.name)));
        };
        let name = Some(&spec.channel).filter(|it| !it.is_empty());
        let name = name.unwrap_or(&package.status.default_channel);
        let channel = package.status.channels.iter().find(|it| it.name == *name);
        let both = channel.zip(self.installed(subscription));
        let newer = both.and_then(|(channel, installed)| head_beyond(channel, installed));
        Ok(newer.map(|head| format!("channel {name} of {} has {head}", spec.name)))
    }

    /// The subscription that a plan's CSV is for; `None` for a new dependency.
    pub(super) fn subscriber(&self, csv: &str) -> Option<&Subscription> {
        let all = || self.subscriptions.iter();
        let named = all().find(|it| it.status.current_csv == csv);
        named.or_else(|| all().find(|it| stem(&it.status.installed_csv) == stem(csv)))
    }

    /// The only plan that may be approved. A subscription's own reference may be to an older one.
    pub(super) fn newest_plan(&self) -> Option<&InstallPlan> {
        let plans = self.plans.iter();
        plans.max_by_key(|plan| (plan.spec.generation, plan.spec.approved, plan.name()))
    }

    pub(super) fn waiting_plan(&self) -> Option<&InstallPlan> {
        self.newest_plan()
            .filter(|plan| !plan.spec.approved && plan.status.phase == "RequiresApproval")
    }

    /// Whether a plan's CSV is no newer than the installed one, or was chosen for its predecessor.
    pub(super) fn is_outdated(
        &self,
        plan: &InstallPlan,
        csv: &str,
        version: Option<&Version>,
    ) -> bool {
        let Some(installed) = self.subscriber(csv).and_then(|it| self.installed(it)) else {
            return false;
        };
        let planned_at = plan.metadata.creation_timestamp.as_ref();
        let times = planned_at.zip(installed.metadata.creation_timestamp.as_ref());
        installed.name() == csv
            || times.is_some_and(|(planned, installed)| planned < installed)
            || version.zip(version_of(installed)).is_some_and(|(new, old)| is_older(new, &old))
    }

    /// The edges that are in progress.
    pub(crate) fn edges(&self) -> Vec<Reason> {
        let is_running = |plan: &&InstallPlan| {
            plan.spec.approved && !["Complete", "Failed"].contains(&plan.status.phase.as_str())
        };
        let running = self.plans.iter().filter(is_running);
        let mut reasons: Vec<Reason> = running
            .map(|plan| self.about("installplan", plan.name(), "is being installed"))
            .collect();
        let has_twin = |csv: &&InstalledOperator| {
            self.csvs.iter().any(|other| other.name() != csv.name() && is_same_package(csv, other))
        };
        reasons.extend(self.csvs.iter().filter(has_twin).map(|csv| self.phase(csv)));
        reasons
    }

    /// Why a subscription's operator is not running, if it is not.
    pub(crate) fn trouble(&self, subscription: &Subscription) -> Option<Reason> {
        match self.installed(subscription) {
            Some(csv) => (csv.status.phase != "Succeeded").then(|| self.phase(csv)),
            None => Some(self.about("subscription", subscription.name(), "has no installed CSV")),
        }
    }

    fn phase(&self, csv: &InstalledOperator) -> Reason {
        let status = &csv.status;
        let what = match (status.phase.as_str(), status.message.as_str()) {
            ("", _) => "is new".to_owned(),
            (phase @ "Succeeded", _) | (phase, "") => format!("is {phase}"),
            (phase, message) => format!("is {phase}: {}: {message}", status.reason),
        };
        let reason = self.about("csv", csv.name(), what);
        let is_stuck = ["RequirementsNotMet", "OperatorConditionNotUpgradeable"];
        if status.phase == "Failed" || is_stuck.contains(&status.reason.as_str()) {
            return reason.graded(Concern::Broken);
        }
        reason
    }

    /// The operators that a plan would update, and that object to it. OLM would stop half-way.
    pub(super) fn vetoes(&self, csvs: &[String]) -> Vec<Reason> {
        let veto = |csv: &String| {
            let installed = &self.subscriber(csv)?.status.installed_csv;
            let object = self.conditions.iter().find(|it| it.name() == installed)?;
            let stated = object.spec.overrides.iter();
            let mut stated = stated.chain(&object.spec.conditions).chain(&object.status.conditions);
            let condition = stated.find(|it| it.kind == "Upgradeable")?;
            (condition.status == Status::False).then(|| {
                let what = format!("refuses the update: {}", condition.explanation());
                self.about("operatorcondition", installed, what)
                    .since(condition.since())
                    .graded(Concern::Broken)
            })
        };
        csvs.iter().filter_map(veto).collect()
    }

    /// What OLM says against a resolution. It means something only after a wake.
    pub(super) fn failures(&self) -> Vec<Reason> {
        let resolution = self.resolution_failure().map(|it| it.reason);
        let all = self.unpack_failure().into_iter().chain(resolution);
        all.collect()
    }

    /// OLM makes a plan only of unpacked bundles, and its condition lingers beside that plan.
    pub(crate) fn unpack_failure(&self) -> Option<Reason> {
        let is_planned = self.newest_plan().is_some_and(|plan| {
            let mut csvs = plan.spec.cluster_service_version_names.iter();
            ["RequiresApproval", "Installing"].contains(&plan.status.phase.as_str())
                && csvs.any(|csv| self.subscriptions.iter().any(|it| it.status.current_csv == *csv))
        });
        let (_, reason) = self.reported("BundleUnpackFailed").filter(|_| !is_planned)?;
        Some(reason.remedy(
            "if the bundle's image is missing, mirror it; then delete the failed Job and its \
             ConfigMap in the catalog's namespace",
        ))
    }

    /// A failure that OLM reports on every subscription of the namespace.
    pub(super) fn reported(&self, kind: &str) -> Option<(&Condition, Reason)> {
        let mut all = self.subscriptions.iter();
        let (subscription, condition) = all.find_map(|it| Some((it, it.holds(kind)?)))?;
        let what = format!("reports {kind}: {}", condition.explanation());
        let reason = self.about("subscription", subscription.name(), what);
        let reason = reason.since(condition.since()).graded(Concern::Broken);
        Some((condition, reason))
    }

    /// The newest plan, if it has failed before it made all its CSVs. OLM does not try it again.
    pub(crate) fn unfinished_plan(&self) -> Option<&InstallPlan> {
        self.newest_plan().filter(|plan| {
            let mut csvs = plan.spec.cluster_service_version_names.iter();
            plan.status.phase == "Failed" && csvs.any(|csv| self.csv(csv).is_none())
        })
    }

    pub(crate) fn plan_failure(&self, plan: &InstallPlan) -> ActivityError {
        let mut conditions = plan.status.conditions.iter();
        let cause = conditions.find(|it| it.status == Status::False);
        let cause = cause.map_or(plan.status.message.as_str(), |it| it.explanation());
        let namespace = quote(&self.name);
        let csvs = plan.spec.cluster_service_version_names.iter();
        let mut made = csvs.filter_map(|csv| self.csv(csv));
        let remedy = match made.find(|csv| csv.status.phase != "Succeeded") {
            Some(csv) => format!(
                "make {} succeed, since OLM does not plan it again. If it can't, reinstall the \
                 operator: delete its subscription and CSVs, and create the subscription again. Then",
                csv.name()
            ),
            None => "then".to_owned(),
        };
        let message = format!(
            "InstallPlan {}/{} has failed: {cause}. Fix the cause, and {remedy} delete the plan: oc \
             -n {namespace} delete installplan {}",
            self.name,
            plan.name(),
            quote(plan.name())
        );
        ActivityError::permanent("install-plan-failed", message)
    }

    /// `kind` is as `oc` knows it.
    pub(super) fn about(&self, kind: &str, name: &str, what: impl Into<String>) -> Reason {
        let resource = match kind {
            "subscription" => "subscriptions.operators.coreos.com",
            other => other,
        };
        let look = format!("oc -n {} describe {resource} {}", quote(&self.name), quote(name));
        Reason::waiting(format!("{kind} {}/{name}", self.name), what).look(look)
    }
}
