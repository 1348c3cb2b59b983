//! The hosted clusters of a running simulation.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use chrono::TimeDelta;
use parking_lot::Mutex;
use windlass_sim_common::api::ApiService;
use windlass_sim_common::disruption::Disruption;
use windlass_sim_common::faults::Match;
use windlass_sim_common::store::ApiError;
use windlass_sim_common::store::resources::AWSMACHINES;
use windlass_sim_common::world::graph::{Release, UpdateGraph};
use windlass_sim_common::world::shape::ClusterShape;
use windlass_sim_common::world::workloads::POD_AGE;

use crate::backup::HostedBackups;
use crate::driver::{HostedDriver, HostedStage};
use crate::etcd::EtcdClusters;
use crate::guest::Guest;
use crate::ledger::{DestroyedMachine, HostedLedger, NodeRoll};
use crate::state::{ClusterKey, HostedState};
use crate::{guest_objects, objects, roles, storage, warm};

/// The facts about a management cluster's hosted clusters. They are named without their namespace.
#[derive(Clone, Debug)]
pub struct Hosted {
    state: Arc<HostedState>,
    etcd: EtcdClusters,
    backups: HostedBackups,
}

impl Hosted {
    /// Builds the shape's hosted clusters, if it has any, on the first of these management
    /// clusters.
    pub fn install(
        shape: &ClusterShape,
        sites: Vec<ApiService>,
        graph: &Arc<Mutex<UpdateGraph>>,
    ) -> Result<Option<(Self, HostedDriver)>, ApiError> {
        let Some(hosted) = &shape.hosted else {
            return Ok(None);
        };
        let state = Arc::new(HostedState::new(shape, hosted, sites, graph));
        let etcd = EtcdClusters::install(&state)?;
        let backups = HostedBackups::install(&state, &etcd)?;
        let mut driver = HostedDriver::new(&state, &etcd, &backups);
        let clock = state.sites[0].store().clock();
        let age = |age: TimeDelta| clock.jump(age.num_milliseconds());
        age(-POD_AGE);
        let built = build(&state, &mut driver);
        age(POD_AGE);
        built?;
        Ok(Some((Self { state, etcd, backups }, driver)))
    }

    pub fn guests(&self) -> impl Iterator<Item = &ApiService> {
        self.state.guests.values().map(|guest| &guest.api)
    }

    pub fn disruptions(&self) -> impl Iterator<Item = Disruption> {
        self.state.guests.iter().flat_map(|(key, guest)| {
            let all = guest.api.store().disruptions.all().into_iter();
            all.map(|disruption| Disruption { hosted: Some(key.name.clone()), ..disruption })
        })
    }

    /// Replaces each kubeconfig with the one that `kubeconfig` makes for a path prefix.
    pub fn publish(&self, kubeconfig: impl Fn(&str) -> String) {
        for (key, guest) in &self.state.guests {
            let text = kubeconfig(&key.path());
            for site in &self.state.sites {
                objects::rewrite_kubeconfig(site.store(), key, &text);
            }
            guest.lock().kubeconfig = text;
        }
    }

    pub fn etcd(&self) -> &EtcdClusters {
        &self.etcd
    }

    pub fn backups(&self) -> &HostedBackups {
        &self.backups
    }

    /// The hosted clusters of the shape.
    pub fn clusters(&self) -> Vec<ClusterKey> {
        self.state.guests.keys().cloned().collect()
    }

    /// A hosted cluster's API server, with its own store.
    pub fn api(&self, cluster: &str) -> Option<ApiService> {
        self.guest(cluster).map(|guest| guest.api.clone())
    }

    /// Whether a hosted cluster's API answers.
    pub fn is_up(&self, cluster: &str) -> bool {
        self.guest(cluster).is_some_and(Guest::is_up)
    }

    /// The image of a release in the update graph, by digest.
    pub fn image(&self, version: &str) -> Option<String> {
        self.state.release_of(version).map(Release::image)
    }

    /// The provider ids of a cluster's living machines.
    pub fn instances(&self, cluster: &str) -> Vec<String> {
        self.guest(cluster).map_or_default(Guest::instances)
    }

    /// The provider ids of a cluster's AWS instances that run without an AWSMachine.
    pub fn stray_instances(&self, cluster: &str) -> Vec<String> {
        let mut all = self.instances(cluster);
        all.retain(|id| id.starts_with("aws://"));
        for site in &self.state.sites {
            for machine in site.store().list(&AWSMACHINES) {
                all.retain(|id| machine["spec"]["providerID"] != *id);
            }
        }
        all
    }

    /// The claims in the control plane's namespace whose data is on no management cluster any more.
    /// Those of etcd and of boot disks do not count.
    pub fn lost_claims(&self, cluster: &str) -> Vec<String> {
        let lost = |key| storage::lost_claims(&self.state, key);
        self.key(cluster).map_or_default(lost)
    }

    /// Leaves clients these rights only by a Role in the control plane's namespace: not across
    /// namespaces, not where that namespace is missing, and never again once it is deleted.
    pub fn grant_in_namespace(&self, cluster: &str, rights: impl IntoIterator<Item = Match>) {
        if let Some(key) = self.key(cluster) {
            roles::grant(&self.state, key, &Vec::from_iter(rights));
        }
    }

    /// The hosted nodes that are off, or have been silenced.
    pub fn silent_nodes(&self, cluster: &str) -> Vec<String> {
        let silent = self.guest(cluster).map(|guest| guest.lock().silent.clone());
        silent.into_iter().flatten().collect()
    }

    /// Stops a hosted node's kubelet from reporting, or lets it report again.
    pub fn silence(&self, cluster: &str, node: &str, silent: bool) {
        if let Some(guest) = self.guest(cluster) {
            guest.lock().silent.retain(|other| other != node);
            guest.lock().silent.extend(silent.then(|| node.to_owned()));
            self.state.wake();
        }
    }

    /// Gives a stale registry every release.
    pub fn fill_mirror(&self) {
        self.state.is_mirror_stale.store(false, Ordering::Release);
        self.state.wake();
    }

    pub fn ledger(&self) -> HostedLedger {
        self.state.ledger().clone()
    }

    /// The releases that a cluster's control plane, or one of its pools, was asked for, in order.
    pub fn releases_requested(&self, cluster: &str, pool: Option<&str>) -> Vec<String> {
        let all = self.ledger().requests.into_iter();
        all.filter(|request| request.cluster == cluster && request.pool.as_deref() == pool)
            .map(|request| request.version)
            .collect()
    }

    pub fn rolls(&self, cluster: &str) -> Vec<NodeRoll> {
        let all = self.ledger().rolls.into_iter();
        all.filter(|roll| roll.cluster == cluster).collect()
    }

    /// The machines that went although no pool's spec asked for it.
    pub fn lost_machines(&self) -> Vec<DestroyedMachine> {
        let all = self.ledger().destroyed.into_iter();
        all.filter(|machine| machine.cause.is_loss()).collect()
    }

    fn key(&self, cluster: &str) -> Option<&ClusterKey> {
        self.state.guests.keys().find(|key| key.name == cluster)
    }

    fn guest(&self, cluster: &str) -> Option<&Guest> {
        self.key(cluster).map(|key| &*self.state.guests[key])
    }
}

/// Lets the controllers build healthy clusters from their specs, with pods that start at once.
fn build(state: &HostedState, driver: &mut HostedDriver) -> Result<(), ApiError> {
    objects::install(state)?;
    for cluster in &state.shape.clusters {
        guest_objects::install(state, cluster)?;
    }
    state.wake();
    while warm::start_management_pods(state)? {
        driver.settle(HostedStage::Building);
    }
    state.guests.values().try_for_each(|guest| guest_objects::start_workloads(guest.api.store()))
}
