//! Operator Lifecycle Manager: catalogs, resolution, InstallPlans, CSVs and extensions, and the
//! products that it installs.

mod catalogs;
mod csvs;
mod extensions;
mod plans;
mod products;
mod queue;
mod resolver;
mod subscriptions;
mod unpack;
mod writes;

use chrono::{DateTime, Utc};
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::controllers::{Controller, ReconcileContext};
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::ResourceType;
use windlass_sim_common::store::resources::{
    CATALOGSOURCES, CLUSTERCATALOGS, CLUSTEREXTENSIONS, CLUSTEROPERATORS, CLUSTERSERVICEVERSIONS,
    DEPLOYMENTS, HYPERCONVERGEDS, INSTALLPLANS, JOBS, MACHINECONFIGPOOLS, OPERATORCONDITIONS,
    SRIOVNETWORKNODESTATES, SUBSCRIPTIONS,
};
use windlass_sim_common::world::shape::OlmOperator;

use catalogs::CatalogRegistries;
use extensions::ExtensionController;
use plans::PlanCauses;
use products::ProductOperators;
use queue::{OlmQueue, OlmTask};
use subscriptions::SubscriptionController;

const WATCHED: [&ResourceType; 13] = [
    &CATALOGSOURCES,
    &CLUSTERCATALOGS,
    &CLUSTEREXTENSIONS,
    &CLUSTEROPERATORS,
    &CLUSTERSERVICEVERSIONS,
    &DEPLOYMENTS,
    &HYPERCONVERGEDS,
    &INSTALLPLANS,
    &JOBS,
    &MACHINECONFIGPOOLS,
    &OPERATORCONDITIONS,
    &SRIOVNETWORKNODESTATES,
    &SUBSCRIPTIONS,
];

pub struct Olm {
    queue: OlmQueue,
    is_started: bool,
    catalogs: CatalogRegistries,
    subscriptions: SubscriptionController,
    causes: PlanCauses,
    extensions: ExtensionController,
    products: ProductOperators,
}

impl Olm {
    pub fn new(rng: Rng) -> Self {
        Self {
            queue: OlmQueue::new(rng),
            is_started: false,
            catalogs: CatalogRegistries::default(),
            subscriptions: SubscriptionController::default(),
            causes: PlanCauses::default(),
            extensions: ExtensionController::default(),
            products: ProductOperators::default(),
        }
    }

    fn start(&mut self, cx: &ReconcileContext<'_>) {
        self.is_started = true;
        self.catalogs.adopt(cx);
        let namespaces = catalogs::subscribers(cx, None).into_iter();
        let tasks = namespaces.flat_map(|ns| [OlmTask::Csvs(ns.clone()), OlmTask::Resolve(ns)]);
        for task in tasks.chain([OlmTask::Extensions, OlmTask::Products]) {
            self.queue.at(task, cx.now);
        }
    }

    /// Queues the tasks that the changes ask for.
    fn notice(&mut self, cx: &ReconcileContext<'_>) {
        let changes = cx.change_set;
        let queue = &mut self.queue;
        for (ns, _) in changes.keys(&SUBSCRIPTIONS).chain(changes.keys(&INSTALLPLANS)) {
            queue.soon(OlmTask::Resolve(ns.clone()));
            queue.soon(OlmTask::Plans(ns.clone()));
            queue.soon(OlmTask::Products);
        }
        // The resolver ignores CSVs and Jobs. That is why a chain stalls after each edge.
        for (ns, _) in changes.keys(&CLUSTERSERVICEVERSIONS) {
            queue.resync(ns);
            queue.soon(OlmTask::Csvs(ns.clone()));
            queue.soon(OlmTask::Products);
        }
        if changes.keys(&JOBS).any(|(ns, _)| self.catalogs.are_in(ns)) {
            catalogs::resync_all(cx, queue);
        }
        for (ns, _) in changes.keys(&DEPLOYMENTS).chain(changes.keys(&OPERATORCONDITIONS)) {
            if !cx.store.list_in(&CLUSTERSERVICEVERSIONS, ns).is_empty() {
                queue.soon(OlmTask::Csvs(ns.clone()));
            }
        }
        let is_ours = |name: &str| [catalogs::RETAGGER, extensions::LEADER].contains(&name);
        let is_hop = changes.keys(&CLUSTEROPERATORS).any(|key| is_ours(&key.1));
        if is_hop || changes.of(&CATALOGSOURCES) || self.catalogs.concern(changes) {
            queue.soon(OlmTask::Catalogs);
        }
        if is_hop || changes.of(&CLUSTEREXTENSIONS) || changes.of(&CLUSTERCATALOGS) {
            queue.soon(OlmTask::Extensions);
        }
        let follows_pools = cx.shared.shape.add_ons.olm.has(OlmOperator::Sriov);
        if is_hop
            || changes.of(&HYPERCONVERGEDS)
            || changes.of(&SRIOVNETWORKNODESTATES)
            || follows_pools && changes.of(&MACHINECONFIGPOOLS)
        {
            queue.soon(OlmTask::Products);
        }
    }
}

impl Controller for Olm {
    fn name(&self) -> &'static str {
        "olm"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        self.is_started
            && (WATCHED.iter().any(|r| change_set.of(r)) || self.catalogs.concern(change_set))
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        if cx.shared.shape.add_ons.olm.is_empty() {
            return None;
        }
        self.queue.now = cx.now;
        if !self.is_started {
            self.start(cx);
        }
        self.notice(cx);
        let queue = &mut self.queue;
        let causes = &mut self.causes;
        for task in queue.take_due() {
            match task {
                OlmTask::Catalogs => self.catalogs.sync(cx, queue, causes),
                OlmTask::Resolve(ns) => {
                    self.subscriptions.sync(cx, queue, &self.catalogs, causes, &ns);
                }
                OlmTask::Plans(ns) => plans::sync(cx, queue, causes, &ns),
                OlmTask::Csvs(ns) => csvs::sync(cx, &ns),
                OlmTask::Extensions => self.extensions.sync(cx, queue),
                OlmTask::Products => self.products.sync(cx, queue, causes),
            }
        }
        queue.next()
    }
}
