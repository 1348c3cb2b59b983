//! The task that runs the hosted controllers of all management clusters, on virtual time.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{DateTime, TimeDelta, Utc};
use windlass_sim_common::controllers::earlier;
use windlass_sim_common::store::resources::{
    AGENTMACHINES, AGENTS, AWSMACHINES, CAPI_CLUSTERS, CAPI_MACHINEDEPLOYMENTS,
    CAPI_MACHINEHEALTHCHECKS, CAPI_MACHINES, CAPI_MACHINESETS, CLUSTEROPERATORS, CLUSTERVERSIONS,
    CONFIGMAPS, DEPLOYMENTS, HOSTEDCLUSTERS, HOSTEDCONTROLPLANES, KUBEVIRTMACHINES, NAMESPACES,
    NODEPOOLS, NODES, PERSISTENTVOLUMECLAIMS, PODS, SECRETS, SERVICES, STATEFULSETS,
    STORAGECLASSES,
};
use windlass_sim_common::store::{ChangeKind, ResourceType, Store, StoreChange};
use windlass_sim_common::world::json::{name, namespace, text};

use crate::backup::HostedBackups;
use crate::context::{
    AGENT_NAMESPACE, HostedChanges, HostedContext, HostedController, OPERATOR_NAMESPACE,
    has_ready_pod,
};
use crate::etcd::EtcdClusters;
use crate::ledger::RecordedRelease;
use crate::state::{ClusterKey, HostedState};
use crate::{
    addresses, boot_disks, control_plane, events, operator, pools, roles, stateful, storage,
    version,
};

/// After this many passes, controllers pause for a second. Only a bug makes them trigger each other
/// for that long.
const MAX_PASSES: u32 = 1_000;

pub struct HostedDriver {
    state: Arc<HostedState>,
    /// For each management cluster, its controllers.
    sites: Vec<Vec<Slot>>,
    /// The revision seen last of each store, in the order of [`stores`].
    revisions: Vec<u64>,
}

/// A controller, and when it is due.
type Slot = (Box<dyn HostedController>, Option<DateTime<Utc>>);

/// The stage of the simulation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum HostedStage {
    /// Healthy clusters are built.
    Building,
    /// Their initial troubles take effect.
    Staging,
    Running,
}

impl HostedDriver {
    pub(crate) fn new(
        state: &Arc<HostedState>,
        etcd: &EtcdClusters,
        backups: &HostedBackups,
    ) -> Self {
        let of_site = |site| {
            let mut all = control_plane_controllers(etcd);
            all.extend(platform_controllers());
            all.extend(pool_controllers());
            all.extend(etcd.controllers(site));
            all.extend(backups.controllers(site));
            all.into_iter().map(|controller| (controller, None)).collect()
        };
        Self {
            state: Arc::clone(state),
            sites: (0..state.sites.len()).map(of_site).collect(),
            revisions: stores(state).map(Store::revision).collect(),
        }
    }

    /// Lets the initial troubles take effect, and returns the task that runs indefinitely.
    pub fn run(mut self) -> impl Future<Output = ()> {
        self.state.wake();
        self.settle(HostedStage::Staging);
        self.follow()
    }

    async fn follow(mut self) {
        let state = Arc::clone(&self.state);
        let clock = state.sites[0].store().clock().clone();
        let mut feeds: Vec<_> = stores(&state).map(Store::changes).collect();
        loop {
            for feed in &mut feeds {
                feed.borrow_and_update();
            }
            let due = self.settle(HostedStage::Running);
            let timer = async {
                match due {
                    Some(at) => clock.sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            let changed = feeds.iter_mut().map(|feed| Box::pin(feed.changed()));
            tokio::select! {
                () = timer => {}
                () = state.woken.notified() => {}
                _ = futures::future::select_all(changed) => {}
            }
        }
    }

    /// Runs controllers until all are idle; returns when the next one is due.
    pub(crate) fn settle(&mut self, stage: HostedStage) -> Option<DateTime<Utc>> {
        let clock = self.state.sites[0].store().clock().clone();
        for _ in 0..MAX_PASSES {
            let now = clock.now();
            let changes = self.catch_up(stage);
            let next = self.sites.iter().flatten().fold(None, |next, (_, due)| earlier(next, *due));
            if changes.iter().all(HostedChanges::is_empty) && next.is_none_or(|at| at > now) {
                return next;
            }
            for (site, (slots, changes)) in self.sites.iter_mut().zip(&changes).enumerate() {
                let waits = Cell::new(None);
                let cx = HostedContext {
                    store: self.state.sites[site].store(),
                    site,
                    state: &self.state,
                    changes,
                    now,
                    warm: stage == HostedStage::Building,
                    prompt: stage != HostedStage::Running,
                    due: &waits,
                };
                for (controller, due) in slots {
                    if changes.all
                        || due.is_some_and(|at| at <= now)
                        || controller.concerns(changes)
                    {
                        *due = earlier(controller.reconcile(&cx), waits.take());
                    }
                }
            }
        }
        tracing::error!("hosted controllers keep triggering each other");
        Some(clock.now() + TimeDelta::seconds(1))
    }

    /// The changes that each management cluster's controllers have not seen yet.
    fn catch_up(&mut self, stage: HostedStage) -> Vec<HostedChanges> {
        let mut all = self.state.take_wake();
        self.state.follow_engine();
        let mut lists = vec![];
        for (store, revision) in stores(&self.state).zip(&mut self.revisions) {
            let list = store.changes_since(*revision, usize::MAX).unwrap_or_else(|_| {
                all = true;
                *revision = store.revision();
                vec![]
            });
            *revision = list.last().map_or(*revision, |last| last.revision);
            lists.push(list);
        }
        let inside = self.state.guests.keys().zip(lists.split_off(self.sites.len()));
        let inside: Vec<_> = inside
            .filter(|(_, list)| !list.is_empty())
            .map(|(key, list)| (key.clone(), list))
            .collect();
        if stage == HostedStage::Running {
            for change in lists.iter().flatten() {
                note_request(&self.state, change);
            }
        }
        let of_site = |here: Vec<Arc<StoreChange>>| HostedChanges {
            all: all || here.iter().any(|change| restarts_controller(change)),
            here,
            inside: inside.clone(),
        };
        lists.into_iter().map(of_site).collect()
    }
}

fn stores(state: &HostedState) -> impl Iterator<Item = &Store> {
    let guests = state.guests.values().map(|guest| &guest.api);
    state.sites.iter().chain(guests).map(windlass_sim_common::api::ApiService::store)
}

/// Whether a Deployment got its first ready pod or lost its last, or the operator's changed.
/// Controllers run in such pods.
fn restarts_controller(change: &StoreChange) -> bool {
    change.resource == DEPLOYMENTS
        && (change.kind == ChangeKind::Deleted
            || namespace(&change.object) == OPERATOR_NAMESPACE
            || change.previous.as_deref().is_some_and(has_ready_pod)
                != has_ready_pod(&change.object))
}

fn note_request(state: &HostedState, change: &StoreChange) {
    let is_pool = change.resource == NODEPOOLS;
    let object = &change.object;
    let Some(previous) =
        change.previous.as_ref().filter(|_| is_pool || change.resource == HOSTEDCLUSTERS)
    else {
        return;
    };
    let image = text(object, "/spec/release/image");
    if image == text(previous, "/spec/release/image") {
        return;
    }
    let cluster = if is_pool { text(object, "/spec/clusterName") } else { name(object) };
    state.ledger().requests.push(RecordedRelease {
        cluster: cluster.to_owned(),
        pool: is_pool.then(|| name(object).to_owned()),
        version: state.release(image).map_or(image, |release| &release.version).to_owned(),
        at: state.sites[0].store().clock().now(),
    });
}

type ReconcileCluster = dyn Fn(&HostedContext<'_>, &ClusterKey) + Send;

/// Reconciles each hosted cluster whose objects changed.
struct PerCluster {
    /// Resources of the management cluster.
    here: &'static [&'static ResourceType],
    /// Resources of the hosted cluster.
    inside: &'static [&'static ResourceType],
    reconcile: Box<ReconcileCluster>,
    due: BTreeMap<ClusterKey, DateTime<Utc>>,
}

fn per_cluster(
    here: &'static [&'static ResourceType],
    inside: &'static [&'static ResourceType],
    reconcile: impl Fn(&HostedContext<'_>, &ClusterKey) + Send + 'static,
) -> Box<dyn HostedController> {
    Box::new(PerCluster { here, inside, reconcile: Box::new(reconcile), due: BTreeMap::new() })
}

impl PerCluster {
    fn is_touched(&self, changes: &HostedChanges, key: &ClusterKey) -> bool {
        let control_plane = key.control_plane();
        let fits = |change: &Arc<StoreChange>| {
            self.here.contains(&&change.resource)
                && [&*key.namespace, &*control_plane, AGENT_NAMESPACE, ""]
                    .contains(&namespace(&change.object))
        };
        changes.all
            || changes.here.iter().any(fits)
            || self.inside.iter().any(|r| changes.in_guest(key, r))
    }
}

impl HostedController for PerCluster {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        self.here.iter().any(|r| changes.of(r))
            || !(self.inside.is_empty() || changes.inside.is_empty())
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        for key in cx.state.guests.keys() {
            if self.due.get(key).is_some_and(|at| *at <= cx.now) || self.is_touched(cx.changes, key)
            {
                (self.reconcile)(cx, key);
                match cx.due.take() {
                    Some(at) => self.due.insert(key.clone(), at),
                    None => self.due.remove(key),
                };
            }
        }
        self.due.values().min().copied()
    }
}

fn control_plane_controllers(etcd: &EtcdClusters) -> Vec<Box<dyn HostedController>> {
    let etcd = etcd.clone();
    let follow_api =
        move |cx: &HostedContext<'_>, key: &ClusterKey| control_plane::follow_api(cx, key, &etcd);
    vec![
        per_cluster(&[&HOSTEDCLUSTERS, &NODEPOOLS], &[], events::reconcile),
        per_cluster(
            &[
                &HOSTEDCLUSTERS,
                &HOSTEDCONTROLPLANES,
                &SECRETS,
                &CONFIGMAPS,
                &NODEPOOLS,
                &CAPI_CLUSTERS,
            ],
            &[],
            operator::reconcile,
        ),
        per_cluster(&[&HOSTEDCLUSTERS, &DEPLOYMENTS], &[], operator::reconcile_components),
        per_cluster(
            &[&HOSTEDCONTROLPLANES, &DEPLOYMENTS, &STATEFULSETS, &SERVICES, &SECRETS],
            &[],
            control_plane::reconcile,
        ),
        per_cluster(&[&STATEFULSETS, &PODS, &PERSISTENTVOLUMECLAIMS], &[], stateful::reconcile),
        per_cluster(&[&DEPLOYMENTS, &STATEFULSETS, &PODS], &[], follow_api),
        per_cluster(&[&DEPLOYMENTS], &[], version::take_release),
        per_cluster(
            &[],
            &[&CLUSTERVERSIONS, &CLUSTEROPERATORS, &CONFIGMAPS, &NODES],
            version::reconcile,
        ),
        per_cluster(&[&HOSTEDCONTROLPLANES], &[&CLUSTERVERSIONS], version::relay),
    ]
}

/// What the management cluster itself does in a control plane's namespace.
fn platform_controllers() -> Vec<Box<dyn HostedController>> {
    vec![
        per_cluster(&[&KUBEVIRTMACHINES, &PODS], &[], boot_disks::reconcile),
        per_cluster(&[&PERSISTENTVOLUMECLAIMS, &PODS, &STORAGECLASSES], &[], storage::reconcile),
        per_cluster(&[&SERVICES], &[], addresses::assign),
        per_cluster(&[&NAMESPACES], &[], |cx, key| {
            roles::expire(cx.state, cx.site, key);
        }),
    ]
}

fn pool_controllers() -> Vec<Box<dyn HostedController>> {
    const MACHINES: &[&ResourceType] =
        &[&CAPI_CLUSTERS, &CAPI_MACHINES, &AGENTMACHINES, &AWSMACHINES, &KUBEVIRTMACHINES, &AGENTS];
    vec![
        per_cluster(
            &[
                &NODEPOOLS,
                &HOSTEDCLUSTERS,
                &SECRETS,
                &CONFIGMAPS,
                &CAPI_MACHINEDEPLOYMENTS,
                &CAPI_MACHINESETS,
                &CAPI_MACHINES,
                &CAPI_MACHINEHEALTHCHECKS,
            ],
            &[],
            pools::node_pool::reconcile,
        ),
        per_cluster(
            &[&CAPI_CLUSTERS, &CAPI_MACHINEDEPLOYMENTS, &CAPI_MACHINESETS, &CAPI_MACHINES],
            &[],
            pools::sets::reconcile,
        ),
        per_cluster(MACHINES, &[], pools::providers::reconcile),
        per_cluster(MACHINES, &[&NODES], pools::kubelets::reconcile),
        per_cluster(MACHINES, &[&NODES], pools::machines::reconcile),
        per_cluster(
            &[&CAPI_CLUSTERS, &CAPI_MACHINES, &CAPI_MACHINEHEALTHCHECKS],
            &[&NODES],
            pools::health::reconcile,
        ),
        per_cluster(&[&CAPI_MACHINESETS, &CAPI_MACHINES], &[&NODES], pools::in_place::reconcile),
    ]
}
