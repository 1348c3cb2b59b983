//! The catalogs and operators that a cluster has at the start.

use std::collections::BTreeSet;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::store::resources::{
    CATALOGSOURCES, CLUSTEREXTENSIONS, CLUSTERSERVICEVERSIONS, DEPLOYMENTS, INSTALLPLANS,
    NAMESPACES, OPERATORCONDITIONS, PACKAGEMANIFESTS, PODS, REPLICASETS, SUBSCRIPTIONS,
};
use windlass_sim_common::store::{ApiError, Store};
use windlass_sim_common::world::graph::{ordinal, parse};
use windlass_sim_common::world::json::{ConditionValue, annotate, name, set_condition};
use windlass_sim_common::world::shape::{ClusterShape, OlmOperator, OlmTrouble};
use windlass_sim_common::world::workloads::{
    POD_AGE, mark_ready, pod_of, revision_of, role_runs_on, start,
};
use windlass_sim_common::world::{config, create_aged};

use crate::bundle::{Bundle, Channel};
use crate::catalog::{self, DEFAULT, Listing, MARKETPLACE, ODF, SHARED};
use crate::objects::{self, GENERATED_BY, MANAGED_BY, SUCCEEDED};
use crate::{extensions, products};

/// The generation of the plan that installed what runs at the start.
const INSTALLED: i64 = 3;

pub fn install(store: &Store, shape: &ClusterShape) -> Result<(), ApiError> {
    let olm = &shape.add_ons.olm;
    if olm.is_empty() || shape.kube_ovn.is_some() {
        return Ok(());
    }
    let installer = OlmInstaller { store, shape, since: store.clock().now() - POD_AGE };
    for index in catalog::indexes(olm) {
        installer.catalog(index.name, &index.image(&shape.version))?;
    }
    if olm.suffers(OlmTrouble::DeadCatalog) {
        installer.catalog("retired-operators", "registry.example.com/retired/index:v1")?;
    }
    let has_extensions = ordinal(&parse(&shape.version)) >= extensions::SINCE;
    if has_extensions {
        extensions::enable(store, &shape.version)?;
    }
    let (lanterns, subscribed): (Vec<Listing>, Vec<Listing>) =
        catalog::listings(olm).partition(|one| one.operator == OlmOperator::Lantern);
    let namespaces: BTreeSet<&str> = subscribed.iter().map(|one| one.namespace).collect();
    for ns in namespaces {
        let neighbours = subscribed.iter().filter(|one| one.namespace == ns);
        installer.operators(ns, &neighbours.copied().collect::<Vec<_>>())?;
    }
    for listing in lanterns.into_iter().filter(|_| has_extensions) {
        installer.extension(listing)?;
    }
    Ok(())
}

struct OlmInstaller<'a> {
    store: &'a Store,
    shape: &'a ClusterShape,
    /// When everything last changed.
    since: DateTime<Utc>,
}

/// A stored subscription, and the channel whose first entry runs.
struct Subscribed {
    listing: Listing,
    object: Arc<Value>,
    channel: Channel,
}

impl Subscribed {
    fn bundle(&self) -> &Bundle {
        &self.channel.entries[0]
    }
}

impl OlmInstaller<'_> {
    fn suffers(&self, trouble: OlmTrouble) -> bool {
        self.shape.add_ons.olm.suffers(trouble)
    }

    fn namespace(&self, ns: &str) -> Result<(), ApiError> {
        if self.store.get(&NAMESPACES, None, ns).is_none() {
            create_aged(self.store, &NAMESPACES, config::namespace(ns).object)?;
        }
        Ok(())
    }

    /// Marks a pod as running on one of the nodes with this role.
    fn place(&self, pod: &mut Value, role: &str) {
        let is_compact = self.shape.workers() == 0;
        let pools = self.shape.nodes_by_pool().into_iter();
        let fitting = pools.filter(|(pool, _)| role_runs_on(role, pool, is_compact));
        let nodes: Vec<String> = fitting.flat_map(|(_, nodes)| nodes).collect();
        let turn = self.store.list(&DEPLOYMENTS).len();
        if let Some(node) = nodes.get(turn % nodes.len().max(1)) {
            start(pod, node, &rfc3339(self.since));
        }
    }

    fn catalog(&self, name: &str, image: &str) -> Result<(), ApiError> {
        let packages = catalog::packages(self.shape, image);
        let mut source = json!({
            "metadata": { "name": name, "namespace": MARKETPLACE },
            "spec": { "sourceType": "grpc", "image": image, "displayName": name },
        });
        let mut role = "worker";
        if name == DEFAULT.name {
            role = "master";
            annotate(&mut source, MANAGED_BY, "marketplace-operator");
            source["spec"]["updateStrategy"] = json!({ "registryPoll": { "interval": "240m" } });
            source["spec"]["grpcPodConfig"] = json!({
                "nodeSelector": { "node-role.kubernetes.io/master": "" },
                "tolerations": [{ "key": "node-role.kubernetes.io/master", "operator": "Exists" }],
            });
        }
        let state = packages.as_ref().map_or("TRANSIENT_FAILURE", |_| "READY");
        source["status"]["connectionState"] = objects::connection(&source, state, self.since);
        let source = create_aged(self.store, &CATALOGSOURCES, source)?;
        let mut pod = objects::catalog_pod(&source, packages.is_some());
        self.place(&mut pod, role);
        mark_ready(&mut pod, packages.is_some(), self.since);
        create_aged(self.store, &PODS, pod)?;
        for package in packages.iter().flatten() {
            let manifest = objects::package_manifest(&source, package);
            create_aged(self.store, &PACKAGEMANIFESTS, manifest)?;
        }
        Ok(())
    }

    /// Creates an operator's Deployment, with its replica set and running pod.
    fn run(&self, ns: &str, bundle: &Bundle) -> Result<(), ApiError> {
        let controlled_by = |object: &Value| {
            let mut owner = objects::owner(object);
            owner["controller"] = json!(true);
            json!([owner])
        };
        let spec = objects::deployment_spec(bundle);
        let mut deployment = objects::deployment(ns, bundle.package, &bundle.name, &spec);
        let status = json!({
            "replicas": 1,
            "readyReplicas": 1,
            "availableReplicas": 1,
            "observedGeneration": 1,
        });
        let mut set = revision_of(&deployment, &status, 1);
        deployment["status"] = status;
        deployment["status"]["updatedReplicas"] = json!(1);
        let deployment = create_aged(self.store, &DEPLOYMENTS, deployment)?;
        set["metadata"]["ownerReferences"] = controlled_by(&deployment);
        let set = create_aged(self.store, &REPLICASETS, set)?;
        let pod_name = format!("{}-x7k2p", name(&set));
        let mut pod = pod_of(&set["spec"]["template"], ns, &pod_name);
        pod["metadata"]["ownerReferences"] = controlled_by(&set);
        self.place(&mut pod, "worker");
        create_aged(self.store, &PODS, pod).map(drop)
    }

    fn extension(&self, listing: Listing) -> Result<(), ApiError> {
        let package = listing.offered(self.shape, 0);
        let bundle = &package.channels[0].entries[0];
        self.namespace(listing.namespace)?;
        self.run(listing.namespace, bundle)?;
        let extension = extensions::extension(listing);
        create_aged(self.store, &CLUSTEREXTENSIONS, extension)?;
        let installed = |one: &mut Value| extensions::mark_installed(one, bundle, self.since);
        self.store.modify(&CLUSTEREXTENSIONS, None, listing.package, installed).map(drop)
    }

    /// Installs the operators of one namespace.
    fn operators(&self, ns: &str, listings: &[Listing]) -> Result<(), ApiError> {
        self.namespace(ns)?;
        let all = listings.iter().map(|listing| self.subscribe(*listing));
        let all = all.collect::<Result<Vec<_>, _>>()?;
        let installed: Vec<_> = all.iter().map(|one| (one, one.bundle().clone())).collect();
        let plan = self.plan(&all, INSTALLED, &installed)?;
        for one in &all {
            self.install_csv(one)?;
            products::install(self.store, self.shape, one.listing, one.bundle())?;
            self.change(one, |subscription| {
                objects::await_plan(subscription, &plan, &one.bundle().name);
                subscription["status"]["state"] = json!("AtLatestKnown");
                subscription["status"]["installedCSV"] = json!(one.bundle().name);
                if one.listing.operator == OlmOperator::Odf && one.listing.package != ODF {
                    let is_gone = self.suffers(OlmTrouble::GeneratedBy);
                    let creator = if is_gone { "install-9zq4d" } else { name(&plan) };
                    annotate(subscription, GENERATED_BY, creator);
                }
            })?;
        }
        if ns == SHARED && self.suffers(OlmTrouble::SupersededPlan) {
            return self.supersede(&all);
        }
        let pending = all.iter().filter_map(|one| Some((one, self.pending(one)?)));
        let pending: Vec<_> = pending.collect();
        if pending.is_empty() {
            return Ok(());
        }
        let plan = self.plan(&all, INSTALLED + 1, &pending)?;
        pending.iter().try_for_each(|(one, bundle)| {
            self.change(one, |object| {
                objects::await_plan(object, &plan, &bundle.name);
            })
        })
    }

    fn subscribe(&self, listing: Listing) -> Result<Subscribed, ApiError> {
        let mut channel = listing.offered(self.shape, 0).channels.remove(0);
        if listing.operator == OlmOperator::Cargo {
            channel.entries[0].replaces = Some(old_cargo(listing).name);
        }
        let is_manual = matches!(listing.operator, OlmOperator::Anchor | OlmOperator::Dredger)
            || listing.operator == OlmOperator::Crane && self.suffers(OlmTrouble::SupersededPlan)
            || listing.package == ODF && self.suffers(OlmTrouble::GeneratedBy);
        let mut subscription = json!({
            "metadata": { "name": listing.package, "namespace": listing.namespace },
            "spec": {
                "name": listing.package,
                "channel": channel.name,
                "source": listing.index().name,
                "sourceNamespace": MARKETPLACE,
                "installPlanApproval": if is_manual { "Manual" } else { "Automatic" },
                "startingCSV": channel.entries[0].name,
            },
            "status": { "lastUpdated": rfc3339(self.since) },
        });
        let message = "all available catalogsources are healthy";
        let healthy = ConditionValue::new("False", "AllCatalogSourcesHealthy", message);
        let kind = "CatalogSourcesUnhealthy";
        set_condition(&mut subscription, kind, &healthy, self.since);
        Ok(Subscribed {
            listing,
            object: create_aged(self.store, &SUBSCRIPTIONS, subscription)?,
            channel,
        })
    }

    fn change(&self, one: &Subscribed, change: impl FnOnce(&mut Value)) -> Result<(), ApiError> {
        let Listing { namespace, package, .. } = one.listing;
        let changed = self.store.modify(&SUBSCRIPTIONS, Some(namespace), package, change);
        changed.map(drop)
    }

    fn install_csv(&self, one: &Subscribed) -> Result<(), ApiError> {
        let ns = one.listing.namespace;
        let mut csv = objects::csv(one.bundle(), ns, one.bundle().replaces.as_deref());
        csv["status"] = objects::csv_status(SUCCEEDED, self.since);
        let csv = create_aged(self.store, &CLUSTERSERVICEVERSIONS, csv)?;
        if ns == SHARED {
            create_aged(self.store, &CLUSTERSERVICEVERSIONS, objects::csv_copy(&csv))?;
        }
        let mut condition = objects::operator_condition(&csv);
        if one.listing.operator == OlmOperator::Anchor && self.suffers(OlmTrouble::Veto) {
            let veto = Some("a data migration is running");
            objects::declare_upgradeable(&mut condition, veto, self.since);
        }
        create_aged(self.store, &OPERATORCONDITIONS, condition)?;
        self.run(ns, one.bundle())
    }

    /// The update that waits for approval at the start.
    fn pending(&self, one: &Subscribed) -> Option<Bundle> {
        let installed = one.bundle();
        if one.listing.operator == OlmOperator::Anchor && self.suffers(OlmTrouble::StalePlan) {
            return Some(Bundle {
                replaces: Some(installed.name.clone()),
                ..Bundle::new(installed.package, "1.0.1")
            });
        }
        let next = one.channel.successor(&installed.name, &installed.version);
        next.cloned()
    }

    /// Leaves an older plan behind, which has an older Cargo. Crane's target was the same in both,
    /// so it still points there.
    fn supersede(&self, all: &[Subscribed]) -> Result<(), ApiError> {
        let [cargo, crane] = all else { return Ok(()) };
        let older = [(crane, crane.bundle().clone()), (cargo, old_cargo(cargo.listing))];
        let plan = self.plan(all, INSTALLED - 1, &older)?;
        self.change(crane, |subscription| {
            objects::await_plan(subscription, &plan, &crane.bundle().name);
            subscription["status"]["state"] = json!("AtLatestKnown");
        })
    }

    /// Stores a plan. Only the one of the generation `INSTALLED` has run.
    fn plan(
        &self,
        all: &[Subscribed],
        generation: i64,
        updates: &[(&Subscribed, Bundle)],
    ) -> Result<Arc<Value>, ApiError> {
        let steps = updates.iter().flat_map(|(one, bundle)| {
            objects::plan_steps(bundle, &one.object, bundle.replaces.as_deref())
        });
        let owners: Vec<&Value> = all.iter().map(|one| &*one.object).collect();
        let mut plan = objects::plan(&owners, generation, &steps.collect::<Vec<_>>());
        if generation == INSTALLED {
            plan["spec"]["approved"] = json!(true);
            plan["status"]["phase"] = json!("Complete");
            set_condition(&mut plan, "Installed", &ConditionValue::yes(), self.since);
            for step in plan["status"]["plan"].as_array_mut().into_iter().flatten() {
                step["status"] = json!("Created");
            }
        }
        create_aged(self.store, &INSTALLPLANS, plan)
    }
}

/// The version that the installed Cargo replaced.
fn old_cargo(listing: Listing) -> Bundle {
    Bundle::new(listing.package, "2.9.0")
}
