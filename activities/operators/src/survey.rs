//! Reads the installed operators, and what their catalogs offer now.

use std::collections::{BTreeMap, BTreeSet};

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::{
    CatalogSource, ClusterCatalog, ClusterExtension, ClusterOperator, Conditions as _, InstallPlan,
    InstalledOperator, PackageManifest, Status, Subscription, View,
};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{Permission, on};
use windlass_common::release::Minor;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};
use windlass_openshift::operator_limit::Limit;

use crate::MULTICLUSTER_ENGINE;
use crate::choose::Tracked;
use crate::ids::{CatalogId, OperatorId};
use crate::offer::{Bundle, PackageOffer};
use crate::rules::{ByRelease, Rules};

/// The label by which an extension selects one catalog.
const CATALOG_NAME: &str = "olm.operatorframework.io/metadata.name";

/// Lists the installed packages, for a plan. None if the login may not read them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListPackages {}

impl ClusterActivity for ListPackages {
    card!("list-packages", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Vec<String>;

    fn summary(&self) -> String {
        "list the installed operators".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        vec![
            on("list", "operators.coreos.com", "subscriptions"),
            on("list", "olm.operatorframework.io", "clusterextensions"),
        ]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<String>, ActivityError> {
        let subscriptions: Vec<Subscription> = if_allowed(cx.world()).await?;
        let extensions: Vec<ClusterExtension> = if_allowed(cx.world()).await?;
        let extensions = extensions.into_iter();
        let packages = subscriptions.into_iter().map(|it| it.spec.name);
        Ok(packages.chain(extensions.map(|it| it.spec.source.catalog.package_name)).collect())
    }
}

async fn if_allowed<K: View>(cluster: &Cluster) -> Result<Vec<K>, ActivityError> {
    match cluster.list_if_served(&Query::default()).await {
        Err(error) if error.is_forbidden() => Ok(Vec::new()),
        outcome => Ok(outcome?),
    }
}

/// OLM's objects, without the copies of CSVs.
#[derive(Default)]
pub(crate) struct OlmState {
    pub(crate) subscriptions: Vec<Subscription>,
    pub(crate) installed: Vec<InstalledOperator>,
    pub(crate) plans: Vec<InstallPlan>,
    pub(crate) sources: Vec<CatalogSource>,
    pub(crate) extensions: Vec<ClusterExtension>,
    pub(crate) cluster_catalogs: Vec<ClusterCatalog>,
    /// By catalog and package; only the installed packages.
    pub(crate) offers: BTreeMap<(CatalogId, String), PackageOffer>,
    /// Why OLM v1 refuses the next minor release. It names the bundles.
    pub(crate) objection: String,
    /// When it was read, by the cluster's clock.
    pub(crate) now: Timestamp,
}

impl OlmState {
    pub(crate) fn permissions() -> Vec<Permission> {
        let v0 = ["subscriptions", "clusterserviceversions", "installplans", "catalogsources"];
        let v1 = ["clusterextensions", "clustercatalogs"];
        let v0 = v0.map(|resource| on("list", "operators.coreos.com", resource));
        let v1 = v1.map(|resource| on("list", "olm.operatorframework.io", resource));
        let others = [
            on("list", "packages.operators.coreos.com", "packagemanifests"),
            on("list", "config.openshift.io", "clusteroperators"),
        ];
        [&v0[..], &v1, &others].concat()
    }

    pub(crate) async fn read(cluster: &Cluster) -> Result<Self, ActivityError> {
        let all = Query::default();
        let originals = Query::original_csvs();
        let mut state = Self {
            subscriptions: cluster.list_if_served(&all).await?,
            installed: cluster.list_if_served(&originals).await?,
            plans: cluster.list_if_served(&all).await?,
            sources: cluster.list_if_served(&all).await?,
            extensions: cluster.list_if_served(&all).await?,
            cluster_catalogs: cluster.list_if_served(&all).await?,
            now: cluster.time(),
            ..Self::default()
        };
        if !state.extensions.is_empty() {
            let operators: Vec<ClusterOperator> = cluster.list(&all).await?;
            let olm = operators.iter().find(|it| it.name() == "olm");
            let verdict = olm.and_then(|it| it.condition("Upgradeable"));
            let objection = verdict.filter(|it| it.status == Status::False);
            state.objection = objection.map_or_default(|it| it.message.clone());
        }
        for catalog in state.catalogs_to_ask() {
            // A request by name would return the package of any catalog.
            let CatalogId { namespace, name } = catalog;
            let query = Query {
                labels: Some(format!("catalog={name},catalog-namespace={namespace}")),
                namespace: Some(namespace),
                fields: None,
            };
            for manifest in cluster.list_if_served(&query).await? {
                state.add(&manifest);
            }
        }
        Ok(state)
    }

    /// Those of the subscriptions. No API shows an extension's catalog, but its twin of OLM v0 has
    /// the same image.
    fn catalogs_to_ask(&self) -> BTreeSet<CatalogId> {
        let used: Vec<CatalogId> = self.subscriptions.iter().map(source_of).collect();
        let has_twin = |source: &CatalogSource| {
            let mut images = self.cluster_catalogs.iter().map(|it| &it.spec.source.image);
            !self.extensions.is_empty() && images.any(|it| it.reference == source.spec.image)
        };
        let sources = self.sources.iter();
        let asked = sources.filter(|it| has_twin(it) || used.contains(&CatalogId::of(*it)));
        asked.map(CatalogId::of).collect()
    }

    pub(crate) fn add(&mut self, manifest: &PackageManifest) {
        let status = &manifest.status;
        let catalog = CatalogId {
            namespace: status.catalog_source_namespace.clone(),
            name: status.catalog_source.clone(),
        };
        let key = (catalog, status.package_name.clone());
        self.offers.insert(key, PackageOffer::of(manifest));
    }

    /// What its catalog offers now, if the package server says.
    pub(crate) fn offer(&self, operator: &Tracked) -> Option<&PackageOffer> {
        let of = |catalog: CatalogId| self.offers.get(&(catalog, operator.id.package.clone()));
        if !operator.id.is_extension() {
            return of(operator.catalog.clone()?);
        }
        let is_selected = |it: &&ClusterCatalog| {
            operator.catalog.as_ref().is_none_or(|catalog| catalog.name == it.name())
        };
        let mut selected = self.cluster_catalogs.iter().filter(is_selected);
        selected.find_map(|catalog| {
            let image = &catalog.spec.source.image.reference;
            let twin = self.sources.iter().find(|it| it.spec.image == *image)?;
            of(CatalogId::of(twin))
        })
    }

    pub(crate) fn csv_of(&self, subscription: &Subscription) -> Option<&InstalledOperator> {
        self.installed.iter().find(|csv| {
            csv.namespace_name() == subscription.namespace_name()
                && csv.name() == subscription.status.installed_csv
        })
    }

    /// The operators that are installed, in a fixed order. The cluster is at `release`.
    pub(crate) fn operators(&self, rules: &Rules, release: Minor) -> Vec<Tracked> {
        let subscribed = self.subscriptions.iter();
        let subscribed = subscribed.filter_map(|it| self.subscribed(it, rules));
        let extensions = self.extensions.iter();
        let extensions = extensions.filter_map(|it| self.extension(it, rules, release));
        let mut all: Vec<Tracked> = subscribed.chain(extensions).collect();
        all.sort_by(|a, b| a.id.cmp(&b.id));
        let products: Vec<_> = all.iter().map(|it| it.rule.clone()).collect();
        for operator in &mut all {
            let mut products = products.iter();
            if let Some(product) = products.find(|it| it.manages.contains(&operator.id.package)) {
                operator.managed_by = Some(product.package.clone());
            }
        }
        assign_to_top_products(&mut all);
        all
    }

    /// The package whose subscription owns this one. No rule can list a product's future parts.
    fn owner_of(&self, subscription: &Subscription) -> Option<String> {
        let mut owners = subscription.metadata.owner_references.iter().flatten();
        let owner =
            owners.find(|it| it.kind == "Subscription" && it.name != subscription.name())?;
        let product = self.subscriptions.iter().find(|it| {
            it.namespace_name() == subscription.namespace_name() && it.name() == owner.name
        })?;
        Some(product.spec.name.clone())
    }

    fn subscribed(&self, subscription: &Subscription, rules: &Rules) -> Option<Tracked> {
        let spec = &subscription.spec;
        let csv = self.csv_of(subscription)?;
        Some(Tracked {
            id: OperatorId {
                namespace: subscription.namespace_name().to_owned(),
                name: subscription.name().to_owned(),
                package: spec.name.clone(),
            },
            catalog: Some(source_of(subscription)),
            bundle: Bundle::new(csv.name(), &csv.spec.version)?,
            limit: Limit::of(csv),
            channel: spec.channel.clone(),
            is_automatic: spec.install_plan_approval != "Manual",
            rule: rules.of(&spec.name),
            managed_by: self.owner_of(subscription),
            is_guess: false,
            is_unresolvable: false,
            approved_channel: None,
        })
    }

    fn extension(&self, extension: &ClusterExtension, rules: &Rules, at: Minor) -> Option<Tracked> {
        let filter = &extension.spec.source.catalog;
        let installed = &extension.status.install.bundle;
        let selector = filter.selector.as_ref();
        let catalog = selector.and_then(|it| it.match_labels.get(CATALOG_NAME));
        let is_automatic = filter.version.parse::<Version>().is_err();
        let mut rule = rules.of(&filter.package_name);
        if is_automatic && !filter.version.is_empty() {
            rule.version.get_or_insert_with(|| ByRelease::Pattern(filter.version.clone()));
        }
        let is_refused = self.objection.contains(&format!("{:?}", installed.name));
        Some(Tracked {
            id: OperatorId {
                namespace: String::new(),
                name: extension.name().to_owned(),
                package: filter.package_name.clone(),
            },
            catalog: catalog.map(|name| CatalogId { namespace: String::new(), name: name.clone() }),
            bundle: Bundle::new(&installed.name, &installed.version)?,
            limit: if is_refused { Limit::UpTo(at) } else { Limit::Unknown },
            channel: filter.channels.join(","),
            is_automatic,
            rule,
            managed_by: None,
            is_guess: false,
            is_unresolvable: false,
            approved_channel: None,
        })
    }
}

/// A dependent may have dependents of its own. All follow the product that the run moves.
fn assign_to_top_products(operators: &mut [Tracked]) {
    let managers: BTreeMap<String, String> = operators
        .iter()
        .filter_map(|it| Some((it.id.package.clone(), it.managed_by.clone()?)))
        .collect();
    for operator in operators {
        let above = std::iter::successors(operator.managed_by.as_ref(), |it| managers.get(*it));
        // The user's rules may form a circle.
        operator.managed_by = above.take(managers.len()).last().cloned();
    }
}

fn source_of(subscription: &Subscription) -> CatalogId {
    CatalogId {
        namespace: subscription.spec.source_namespace.clone(),
        name: subscription.spec.source.clone(),
    }
}

/// The operators that an update concerns.
pub(crate) fn in_scope(mut operators: Vec<Tracked>, hosted: bool) -> Vec<Tracked> {
    operators.retain(|it| !hosted || it.id.package == MULTICLUSTER_ENGINE);
    operators
}
