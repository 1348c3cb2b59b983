//! The administrator of one of the two management clusters.

use std::sync::Arc;

use http::Method;
use serde_json::{Value, json};
use windlass_sim::hosted::backup::{BackupFault, HostedBackups};
use windlass_sim::hosted::{HostedShape, TARGET_PATH};
use windlass_sim::store::ResourceType;
use windlass_sim::store::resources::{
    AGENTCLUSTERS, AGENTMACHINES, DEPLOYMENTS, HOSTEDCLUSTERS, NODEPOOLS, NODES, VELERO_BACKUPS,
    VELERO_RESTORES,
};
use windlass_sim::{Sim, Store};

use crate::hosted::support::{condition, hosted, inside, managing, pass, until};
use crate::support::{patch, send};

pub const OADP: &str = "openshift-adp";
pub const SHOP: &str = "clusters-shop";
pub const LAB: &str = "clusters-lab";
pub const WEB: &str = "clusters-web";
pub const KEEP_NAMESPACE: &str =
    "hypershift.openshift.io/skip-delete-hosted-controlplane-namespace";

/// One hosted cluster with the Backup `nightly`.
pub fn backed_up(cluster: &str, faults: &[BackupFault]) -> Sim {
    let mut shape = HostedShape::only(cluster);
    shape.backup.nightly = true;
    shape.backup.faults = faults.to_vec();
    managing(shape)
}

/// The spec of a Restore after which the pools make new machines.
pub fn without_machines(backup: &str) -> Value {
    let machines = ["machines.cluster.x-k8s.io", "awsmachines"];
    json!({ "backupName": backup, "excludedResources": machines })
}

pub fn backups(sim: &Sim) -> &HostedBackups {
    hosted(sim).backups()
}

/// The status of each hosted node's `Ready` condition.
pub fn readiness(sim: &Sim, cluster: &str) -> Vec<Value> {
    let nodes = inside(sim, cluster).list(&NODES);
    let ready = |node: &Arc<Value>| condition(node, "Ready")["status"].clone();
    nodes.iter().map(ready).collect()
}

pub struct SiteAdmin<'a> {
    pub sim: &'a Sim,
    store: Store,
    prefix: &'static str,
}

impl<'a> SiteAdmin<'a> {
    pub fn source(sim: &'a Sim) -> Self {
        let store = sim.store().clone();
        let prefix = "";
        Self { sim, store, prefix }
    }

    pub fn target(sim: &'a Sim) -> Self {
        let store = sim.target().expect("a second management cluster").store().clone();
        let prefix = TARGET_PATH;
        Self { sim, store, prefix }
    }

    pub fn get(&self, r: &ResourceType, ns: &str, name: &str) -> Option<Arc<Value>> {
        self.store.get(r, Some(ns), name)
    }

    pub fn list(&self, r: &ResourceType, ns: &str) -> Vec<Arc<Value>> {
        self.store.list_in(r, ns)
    }

    pub fn cluster(&self, name: &str) -> Arc<Value> {
        let found = self.get(&HOSTEDCLUSTERS, "clusters", name);
        found.expect("a HostedCluster")
    }

    fn path(&self, r: &ResourceType, ns: &str) -> String {
        let root = if r.group.is_empty() { "api" } else { "apis" };
        let version = r.api_version();
        format!("{}/{root}/{version}/namespaces/{ns}/{}", self.prefix, r.plural)
    }

    pub async fn create(&self, r: &ResourceType, name: &str, mut object: Value) {
        object["apiVersion"] = json!(r.api_version());
        object["kind"] = json!(r.kind);
        object["metadata"] = json!({ "name": name });
        send(self.sim, Method::POST, &self.path(r, OADP), Some(object)).await;
    }

    pub async fn patch(&self, r: &ResourceType, ns: &str, name: &str, body: Value) {
        patch(self.sim, &format!("{}/{name}", self.path(r, ns)), body).await;
    }

    pub async fn patch_all(&self, r: &ResourceType, ns: &str, body: Value) {
        for object in self.list(r, ns) {
            let name = object["metadata"]["name"].as_str().expect("a name");
            self.patch(r, ns, name, body.clone()).await;
        }
    }

    pub async fn delete_all(&self, r: &ResourceType, ns: &str) {
        send(self.sim, Method::DELETE, &self.path(r, ns), None).await;
    }

    pub async fn until_gone(&self, r: &ResourceType, ns: &str) {
        let what = format!("no {} is left in {ns}", r.kind);
        until(self.sim, &what, || self.list(r, ns).is_empty()).await;
    }

    pub async fn delete_cluster(&self) {
        self.delete_all(&HOSTEDCLUSTERS, "clusters").await;
        self.until_gone(&HOSTEDCLUSTERS, "clusters").await;
    }

    /// Waits for a Backup or Restore to end; returns it and the phases that it showed.
    pub async fn ended(&self, r: &ResourceType, name: &str) -> (Arc<Value>, Vec<String>) {
        let mut phases: Vec<String> = vec![];
        let current = || self.get(r, OADP, name).unwrap_or_default();
        until(self.sim, &format!("{name} ends"), || {
            let object = current();
            let phase = object["status"]["phase"].as_str();
            phases.extend(phase.map(str::to_owned));
            let ends = ["Completed", "PartiallyFailed", "Failed", "FailedValidation"];
            phase.is_some_and(|phase| ends.contains(&phase))
        })
        .await;
        phases.dedup();
        (current(), phases)
    }

    /// Backs up a hosted cluster as the vendor's command does.
    pub async fn back_up(&self, name: &str, cluster: &str) -> Arc<Value> {
        backups(self.sim).back_up(name, cluster).expect("a Backup");
        self.ended(&VELERO_BACKUPS, name).await.0
    }

    /// Runs a Restore and returns its status.
    pub async fn restore(&self, name: &str, spec: Value) -> Value {
        self.create(&VELERO_RESTORES, name, json!({ "spec": spec })).await;
        self.ended(&VELERO_RESTORES, name).await.0["status"].clone()
    }

    /// Pauses or un-pauses the HostedCluster, its pools and its Agent objects.
    pub async fn pause(&self, paused: bool) {
        let value = json!(paused.then_some("true"));
        for r in [&HOSTEDCLUSTERS, &NODEPOOLS] {
            let body = json!({ "spec": { "pausedUntil": value } });
            self.patch_all(r, "clusters", body).await;
        }
        self.pause_agents(&value).await;
    }

    pub async fn pause_agents(&self, value: &Value) {
        for r in [&AGENTCLUSTERS, &AGENTMACHINES] {
            let annotations = json!({ "cluster.x-k8s.io/paused": value });
            let body = json!({ "metadata": { "annotations": annotations } });
            self.patch_all(r, SHOP, body).await;
        }
        pass(self.sim, 1).await;
    }

    /// Pauses the cluster and scales all Deployments of its control plane to zero.
    pub async fn fence(&self, ns: &str) {
        self.pause(true).await;
        let zero = json!({ "spec": { "replicas": 0 } });
        self.patch_all(&DEPLOYMENTS, ns, zero).await;
        pass(self.sim, 1).await;
    }

    pub async fn until_available(&self, cluster: &str) {
        until(self.sim, "the cluster answers", || {
            condition(&self.cluster(cluster), "Available")["status"] == "True"
                && hosted(self.sim).is_up(cluster)
        })
        .await;
    }
}
