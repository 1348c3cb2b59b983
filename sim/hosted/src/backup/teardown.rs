//! The deletion of a hosted cluster: the part of each operator, and the garbage collector's.
//!
//! A finalizer is removed only while its controller runs, so a deletion hangs if that is scaled to
//! zero.

use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::api::empty_namespace;
use windlass_sim_common::store::resources::{
    AGENTCLUSTERS, AGENTMACHINES, AWSCLUSTERS, AWSMACHINES, CAPI_CLUSTERS, CAPI_MACHINEDEPLOYMENTS,
    CAPI_MACHINEHEALTHCHECKS, CAPI_MACHINES, CAPI_MACHINESETS, CONTROLPLANECOMPONENTS, DEPLOYMENTS,
    HOSTEDCLUSTERS, HOSTEDCONTROLPLANES, KUBEVIRTCLUSTERS, KUBEVIRTMACHINES, NAMESPACES, NODEPOOLS,
    PDBS, PODS, REPLICASETS, ROUTES, SECRETS, SERVICES, STATEFULSETS,
};
use windlass_sim_common::store::{ChangeKind, Removal, ResourceType, StoreChange};
use windlass_sim_common::world::json::{annotation, has_annotation, name, namespace, text};

use super::finalizers::{delete_where, has_finalizer, hold, is_owned_by, release};
use super::identity::{OIDC_FINALIZER, lacks_identity};
use super::records::RecoveryRecords;
use crate::context::{
    CAPI_PAUSED, FINALIZER, HostedChanges, HostedContext, HostedController, is_deleting,
};
use crate::state::ClusterKey;

const COMPONENT_FINALIZER: &str = "hypershift.openshift.io/component-finalizer";
const CLUSTER_FINALIZER: &str = "cluster.cluster.x-k8s.io";
const KEEP_NAMESPACE: &str = "hypershift.openshift.io/skip-delete-hosted-controlplane-namespace";
/// The first release of the operator that ends a pause in order to delete.
const UNPAUSES_SINCE: u64 = 22;
const CAPI_DEPLOYMENTS: [&str; 2] = ["cluster-api", "capi-provider"];
const MACHINERY: [&ResourceType; 3] = [&CAPI_MACHINEDEPLOYMENTS, &CAPI_MACHINESETS, &CAPI_MACHINES];
const PLATFORM_CLUSTERS: [(&ResourceType, &str); 3] = [
    (&AWSCLUSTERS, "awscluster.infrastructure.cluster.x-k8s.io"),
    (&KUBEVIRTCLUSTERS, "kubevirtcluster.infrastructure.cluster.x-k8s.io"),
    (&AGENTCLUSTERS, "agentclustercapi-provider.agent-install.openshift.io/deprovision"),
];
/// The kinds whose dependents are collected here.
const OWNERS: [&ResourceType; 4] =
    [&HOSTEDCLUSTERS, &HOSTEDCONTROLPLANES, &CAPI_CLUSTERS, &AGENTCLUSTERS];

pub(super) struct ClusterTeardown {
    records: RecoveryRecords,
    /// The owners that existed at the last pass.
    owners: Vec<(&'static ResourceType, Arc<Value>)>,
}

impl ClusterTeardown {
    pub(super) fn new(records: RecoveryRecords) -> Self {
        Self { records, owners: vec![] }
    }

    /// The HyperShift operator's clean-up. Each step waits until the one before has left nothing.
    fn delete_cluster(&self, cx: &HostedContext<'_>, key: &ClusterKey, cluster: &Value) {
        let ns = key.control_plane();
        let infra_id = text(cluster, "/spec/infraID");
        let capi = cx.get(&CAPI_CLUSTERS, &ns, infra_id);
        let unpauses = cx.state.operator_release(cx.site) >= UNPAUSES_SINCE;
        if unpauses && capi.is_some_and(|capi| capi["spec"]["paused"] == true) {
            cx.modify(&CAPI_CLUSTERS, &ns, infra_id, |capi| {
                capi["spec"]["paused"] = json!(false);
            });
        }
        delete_pools(cx, cluster);
        if lacks_identity(cluster) {
            abandon_instances(cx, &ns);
        }
        if delete_where(cx, &CAPI_CLUSTERS, &ns, |capi| name(capi) == infra_id) {
            return;
        }
        for deployment in capi_deployments(cx, &ns) {
            release(cx, &DEPLOYMENTS, &deployment, COMPONENT_FINALIZER);
        }
        if delete_where(cx, &HOSTEDCONTROLPLANES, &ns, |_| true) {
            return;
        }
        if has_finalizer(cluster, OIDC_FINALIZER) {
            self.records.facts().oidc_documents.remove(infra_id);
            release(cx, &HOSTEDCLUSTERS, cluster, OIDC_FINALIZER);
            // The other management cluster may depend on the documents.
            cx.state.wake();
        }
        if annotation(cluster, KEEP_NAMESPACE) == "true" || !delete_namespace(cx, &ns) {
            release(cx, &HOSTEDCLUSTERS, cluster, FINALIZER);
        }
    }

    fn collect_garbage(&mut self, cx: &HostedContext<'_>) {
        let listed = |r: &'static ResourceType| cx.store.list(r).into_iter().map(move |o| (r, o));
        let present: Vec<_> = OWNERS.into_iter().flat_map(listed).collect();
        for (r, owner) in std::mem::replace(&mut self.owners, present) {
            let uid = &owner["metadata"]["uid"];
            let mut owners = self.owners.iter();
            if !owners.any(|(_, other)| other["metadata"]["uid"] == *uid) {
                delete_dependents(cx, r, &owner);
            }
        }
    }
}

impl HostedController for ClusterTeardown {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        let platforms = PLATFORM_CLUSTERS.iter().map(|(r, _)| *r);
        let mut watched = OWNERS.into_iter().chain(MACHINERY).chain(platforms).chain([
            &AWSMACHINES,
            &DEPLOYMENTS,
            &NAMESPACES,
        ]);
        let is_relevant = |change: &Arc<StoreChange>| {
            change.kind == ChangeKind::Deleted && change.resource == STATEFULSETS
        };
        watched.any(|r| changes.of(r)) || changes.here.iter().any(is_relevant)
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        self.collect_garbage(cx);
        for cluster in &cx.state.shape.clusters {
            delete_orphans(cx, &ClusterKey::from(cluster).control_plane());
        }
        for (key, cluster) in cx.clusters().iter().filter(|_| cx.operator_runs()) {
            if is_deleting(cluster) {
                self.delete_cluster(cx, key, cluster);
                continue;
            }
            // The operator restores these finalizers before it looks at the pause.
            hold(cx, &HOSTEDCLUSTERS, cluster, FINALIZER);
            for deployment in capi_deployments(cx, &key.control_plane()) {
                hold(cx, &DEPLOYMENTS, &deployment, COMPONENT_FINALIZER);
            }
        }
        for capi in cx.store.list(&CAPI_CLUSTERS) {
            if cx.runs(namespace(&capi), "cluster-api") {
                hold(cx, &CAPI_CLUSTERS, &capi, CLUSTER_FINALIZER);
                finalize_capi_cluster(cx, &capi);
            }
        }
        finalize(cx, &HOSTEDCONTROLPLANES, FINALIZER, "control-plane-operator");
        for (r, finalizer) in PLATFORM_CLUSTERS {
            finalize(cx, r, finalizer, "capi-provider");
        }
        None
    }
}

fn capi_deployments(cx: &HostedContext<'_>, ns: &str) -> Vec<Arc<Value>> {
    let found = CAPI_DEPLOYMENTS.map(|name| cx.get(&DEPLOYMENTS, ns, name));
    found.into_iter().flatten().collect()
}

fn delete_pools(cx: &HostedContext<'_>, cluster: &Value) {
    delete_where(cx, &NODEPOOLS, namespace(cluster), |pool| {
        text(pool, "/spec/clusterName") == name(cluster)
    });
}

/// Lets the AWSMachines go that the provider can't finalize. Their instances keep running.
fn abandon_instances(cx: &HostedContext<'_>, ns: &str) {
    for machine in cx.store.list_in(&AWSMACHINES, ns) {
        if is_deleting(&machine) {
            cx.edit(&AWSMACHINES, &machine, |machine| {
                machine["metadata"]["finalizers"] = json!([]);
            });
        }
    }
}

/// Keeps a finalizer on each object and removes it on deletion, while its controller runs.
fn finalize(cx: &HostedContext<'_>, r: &ResourceType, finalizer: &str, controller: &str) {
    for object in cx.store.list(r) {
        let is_due = is_deleting(&object) == has_finalizer(&object, finalizer);
        if is_due && cx.runs(namespace(&object), controller) {
            if is_deleting(&object) {
                release(cx, r, &object, finalizer);
            } else {
                hold(cx, r, &object, finalizer);
            }
        }
    }
}

/// Cluster API deletes the machines, then the control plane, then the platform's cluster.
fn finalize_capi_cluster(cx: &HostedContext<'_>, capi: &Value) {
    if !is_deleting(capi) || capi["spec"]["paused"] == true || has_annotation(capi, CAPI_PAUSED) {
        return;
    }
    let ns = namespace(capi);
    let delete = |r: &ResourceType| delete_where(cx, r, ns, |_| true);
    let is_waiting = MACHINERY.map(delete).contains(&true)
        || delete(&HOSTEDCONTROLPLANES)
        || PLATFORM_CLUSTERS.iter().any(|(r, _)| delete(r));
    if !is_waiting {
        release(cx, &CAPI_CLUSTERS, capi, CLUSTER_FINALIZER);
    }
}

/// Deletes a namespace with its contents, and returns whether it existed.
fn delete_namespace(cx: &HostedContext<'_>, ns: &str) -> bool {
    let Some(found) = cx.get(&NAMESPACES, "", ns) else {
        return false;
    };
    if !is_deleting(&found) && empty_namespace(cx.store, ns, &Removal::default()).is_ok() {
        cx.delete(&NAMESPACES, "", ns);
    }
    true
}

/// Deletes what an object owned. The claims of etcd have no owner, so they stay.
fn delete_dependents(cx: &HostedContext<'_>, r: &ResourceType, owner: &Value) {
    let ns = namespace(owner);
    for r in cx.store.resources().filter(|r| r.namespaced) {
        delete_where(cx, r, ns, |object| is_owned_by(object, owner));
    }
    let mut whole_kinds: Vec<&ResourceType> = vec![];
    if *r == HOSTEDCLUSTERS {
        delete_pools(cx, owner);
        cx.delete(&SECRETS, ns, &format!("{}-admin-kubeconfig", name(owner)));
    } else if *r == HOSTEDCONTROLPLANES {
        whole_kinds.extend([&DEPLOYMENTS, &STATEFULSETS, &CONTROLPLANECOMPONENTS]);
        whole_kinds.extend([&PDBS, &SERVICES, &ROUTES]);
    } else if *r == CAPI_CLUSTERS {
        whole_kinds.extend(MACHINERY);
        whole_kinds.extend([&AWSMACHINES, &KUBEVIRTMACHINES, &AGENTMACHINES]);
        whole_kinds.extend([&CAPI_MACHINEHEALTHCHECKS, &HOSTEDCONTROLPLANES]);
        whole_kinds.extend(PLATFORM_CLUSTERS.map(|(r, _)| r));
    }
    for r in whole_kinds {
        delete_where(cx, r, ns, |_| true);
    }
}

/// Deletes the replica sets and pods whose workload is gone.
fn delete_orphans(cx: &HostedContext<'_>, ns: &str) {
    let is_orphan = |object: &Value| {
        let owner = &object["metadata"]["ownerReferences"][0];
        let mut workloads = [&DEPLOYMENTS, &REPLICASETS, &STATEFULSETS].into_iter();
        workloads.any(|r| owner["kind"] == r.kind && cx.get(r, ns, text(owner, "/name")).is_none())
    };
    delete_where(cx, &REPLICASETS, ns, is_orphan);
    delete_where(cx, &PODS, ns, is_orphan);
}
