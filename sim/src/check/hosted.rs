//! Invariants of hosted clusters.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use windlass_sim_common::store::resources::{
    AGENTCLUSTERS, AGENTMACHINES, CAPI_CLUSTERS, CAPI_MACHINEDEPLOYMENTS, CAPI_MACHINEHEALTHCHECKS,
    CAPI_MACHINES, CAPI_MACHINESETS, DEPLOYMENTS, HOSTEDCLUSTERS, HOSTEDCONTROLPLANES, NODEPOOLS,
    NODES, PERSISTENTVOLUMECLAIMS, STATEFULSETS,
};
use windlass_sim_common::store::{ResourceType, Store};
use windlass_sim_common::world::json::{has_annotation, name, text};
use windlass_sim_common::world::nodes::HEALTH_CHECK_PAUSED;
use windlass_sim_hosted::{ClusterKey, Hosted};

use super::{Violation, cordoned_nodes, pause_requests};
use crate::sim::Sim;

/// The resources in a control plane's namespace that a maintenance may change.
const WATCHED: [&ResourceType; 11] = [
    &HOSTEDCONTROLPLANES,
    &CAPI_CLUSTERS,
    &CAPI_MACHINEDEPLOYMENTS,
    &CAPI_MACHINESETS,
    &CAPI_MACHINES,
    &CAPI_MACHINEHEALTHCHECKS,
    &AGENTCLUSTERS,
    &AGENTMACHINES,
    &DEPLOYMENTS,
    &STATEFULSETS,
    &PERSISTENTVOLUMECLAIMS,
];

/// The hosted clusters of one management cluster before a maintenance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostedBaseline {
    clusters: BTreeMap<String, HostedFootprint>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct HostedFootprint {
    /// Each object with its uid and generation.
    objects: BTreeSet<String>,
    /// Pauses and cordons, in words.
    holds: BTreeSet<String>,
}

impl HostedBaseline {
    pub fn of(sim: &Sim) -> Self {
        let clusters = sim.hosted().into_iter().flat_map(|hosted| {
            let all = hosted.clusters().into_iter();
            all.map(|key| (key.name.clone(), HostedFootprint::of(sim.store(), hosted, &key)))
        });
        Self { clusters: clusters.collect() }
    }

    /// Checks all invariants of an update of one cluster's control plane through these releases,
    /// and of these pools to the last of them.
    pub fn check_update(
        &self,
        sim: &Sim,
        cluster: &str,
        hops: &[&str],
        pools: &[&str],
    ) -> Vec<Violation> {
        let Some(hosted) = sim.hosted() else {
            return vec![Violation("this is not a management cluster".to_owned())];
        };
        let mut found = self.check_maintenance(sim, cluster);
        let asked = hosted.releases_requested(cluster, None);
        if asked != hops {
            found.push(Violation(format!("{cluster} was asked for {asked:?}, expected {hops:?}")));
        }
        if let Some(api) = hosted.api(cluster) {
            found.extend(super::hops_completed(api.store(), hops));
        }
        for pool in sim
            .store()
            .list(&NODEPOOLS)
            .iter()
            .filter(|pool| pool["spec"]["clusterName"] == cluster)
        {
            let expected =
                Vec::from_iter(hops.last().copied().filter(|_| pools.contains(&name(pool))));
            let asked = hosted.releases_requested(cluster, Some(name(pool)));
            let reached = text(pool, "/status/version");
            if asked != expected || expected.iter().any(|version| *version != reached) {
                found.push(Violation(format!(
                    "pool {} is at {reached} and was asked for {asked:?}, expected {expected:?}",
                    name(pool)
                )));
            }
        }
        found
    }

    /// Checks what must hold after any maintenance of one cluster that keeps its machines: nothing
    /// left paused, no node rolled twice, no machine lost, etcd sound, the others untouched.
    pub fn check_maintenance(&self, sim: &Sim, cluster: &str) -> Vec<Violation> {
        let mut found = self.check_reverted(sim);
        found.extend(self.check_others_untouched(sim, cluster));
        let Some(hosted) = sim.hosted() else {
            return found;
        };
        let twice = hosted.ledger().rolls.into_iter().filter(|roll| roll.again);
        found.extend(twice.map(|roll| {
            Violation(format!(
                "node {} of pool {} was rolled a second time at {}",
                roll.node, roll.pool, roll.at
            ))
        }));
        found.extend(hosted.lost_machines().into_iter().map(|lost| {
            Violation(format!(
                "machine {} of {} was lost at {}: {:?}",
                lost.machine, lost.cluster, lost.at, lost.cause
            ))
        }));
        found.extend(
            hosted
                .etcd()
                .violations()
                .into_iter()
                .chain(hosted.backups().violations())
                .map(Violation),
        );
        found
    }

    /// Checks that pauses and cordons are as they were. Must also hold after a cancel or failure,
    /// once the operators have settled.
    pub fn check_reverted(&self, sim: &Sim) -> Vec<Violation> {
        let mut found = vec![];
        for (cluster, now) in &Self::of(sim).clusters {
            let Some(then) = self.clusters.get(cluster) else {
                continue;
            };
            found.extend(
                now.holds
                    .difference(&then.holds)
                    .map(|hold| Violation(format!("{cluster} is left with {hold}"))),
            );
            found.extend(
                then.holds
                    .difference(&now.holds)
                    .map(|hold| Violation(format!("{cluster} no longer has {hold}"))),
            );
        }
        found
    }

    /// Checks that no client wrote to another hosted cluster, and that no spec of one changed.
    pub fn check_others_untouched(&self, sim: &Sim, cluster: &str) -> Vec<Violation> {
        let now = Self::of(sim);
        let records = sim.audit().records();
        let mut found = vec![];
        for key in sim.hosted().map_or_default(Hosted::clusters) {
            let both = self.clusters.get(&key.name).zip(now.clusters.get(&key.name));
            let Some((then, now)) = both.filter(|_| key.name != cluster) else {
                continue;
            };
            let changed = then.objects.symmetric_difference(&now.objects);
            found.extend(changed.map(|object| Violation(format!("{key} was changed: {object}"))));
            let places = [
                key.path(),
                format!("/namespaces/{}", key.control_plane()),
                format!("/hostedclusters/{}", key.name),
            ];
            for record in &records {
                let path = format!("{}/", record.path.split('?').next().unwrap_or_default());
                if places.iter().any(|place| path.contains(&format!("{place}/"))) {
                    found.push(Violation(format!(
                        "{key} was touched: {} {}",
                        record.verb, record.path
                    )));
                }
            }
        }
        found
    }
}

impl HostedFootprint {
    fn of(store: &Store, hosted: &Hosted, key: &ClusterKey) -> Self {
        let mut all: Vec<_> =
            WATCHED.iter().flat_map(|r| store.list_in(r, &key.control_plane())).collect();
        all.extend(store.get(&HOSTEDCLUSTERS, Some(&key.namespace), &key.name));
        let pools = store.list_in(&NODEPOOLS, &key.namespace).into_iter();
        all.extend(pools.filter(|pool| pool["spec"]["clusterName"] == key.name));
        let mut footprint = Self::default();
        for object in &all {
            let what = format!("{} {}", text(object, "/kind"), name(object));
            let metadata = &object["metadata"];
            footprint.objects.insert(format!(
                "{what}, uid {}, generation {}",
                metadata["uid"], metadata["generation"]
            ));
            footprint.holds.extend(pause_of(object).map(|pause| format!("{pause} on {what}")));
        }
        if let Some(api) = hosted.api(&key.name) {
            let cordoned = cordoned_nodes(&api.store().list(&NODES));
            footprint.holds.extend(cordoned.iter().map(|node| format!("a cordon on {node}")));
            for (check, requests) in pause_requests(api.store()) {
                footprint.holds.extend(
                    requests
                        .iter()
                        .map(|request| format!("the pause request {request} on {check}")),
                );
            }
        }
        footprint
    }
}

fn pause_of(object: &Value) -> Option<String> {
    let spec = &object["spec"];
    let is_marked = spec["paused"] == true || has_annotation(object, HEALTH_CHECK_PAUSED);
    let until = spec["pausedUntil"].as_str().map(|until| format!("pausedUntil {until}"));
    until.or_else(|| is_marked.then(|| "a pause".to_owned()))
}
