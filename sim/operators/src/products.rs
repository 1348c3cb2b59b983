//! The objects through which products report the state of what they run.

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::store::resources::{
    CEPHCLUSTERS, HYPERCONVERGEDS, MACHINECONFIGPOOLS, MULTICLUSTERENGINES, SRIOVNETWORKNODESTATES,
    STORAGECLUSTERS,
};
use windlass_sim_common::store::{ApiError, ResourceType, Store};
use windlass_sim_common::world::json::{ConditionValue, annotate, text};
use windlass_sim_common::world::shape::{ClusterShape, OlmTrouble};

use crate::bundle::{Bundle, VIRTUALIZATION};
use crate::catalog::{ENGINE, Listing, OCS, SRIOV, engine_for};
use crate::extensions::observe;

pub(crate) const STORAGE_CLUSTER: &str = "ocs-storagecluster";
pub(crate) const CEPH_CLUSTER: &str = "ocs-storagecluster-cephcluster";
pub(crate) const ENGINE_OBJECT: &str = "multiclusterengine";
/// The annotation of a pool that says whether SR-IOV has paused it.
pub(crate) const POOL_STATE: &str = "sriovnetwork.openshift.io/state";

/// Creates the objects of a package, if it has any.
pub(crate) fn install(
    store: &Store,
    shape: &ClusterShape,
    listing: Listing,
    bundle: &Bundle,
) -> Result<(), ApiError> {
    let version = bundle.version.to_string();
    let now = store.clock().now();
    let add = |r: &'static ResourceType, name: &str, spec: Value, report: &dyn Fn(&mut Value)| {
        store.serve_also(&[r]);
        let metadata = json!({ "name": name, "namespace": listing.namespace });
        store.create(r, json!({ "metadata": metadata, "spec": spec }))?;
        let ns = r.namespaced.then_some(listing.namespace);
        store.modify(r, ns, name, report).map(drop)
    };
    match listing.package {
        VIRTUALIZATION => {
            let methods = json!({ "workloadUpdateMethods": ["LiveMigrate"] });
            let spec = json!({ "workloadUpdateStrategy": methods });
            add(&HYPERCONVERGEDS, VIRTUALIZATION, spec, &|object| {
                report_virtualization(object, &version, true, now);
            })
        }
        OCS => {
            add(&STORAGECLUSTERS, STORAGE_CLUSTER, json!({}), &|object| {
                report_storage(object, &version, true);
            })?;
            add(&CEPHCLUSTERS, CEPH_CLUSTER, json!({}), &|object| {
                report_ceph(object, true);
            })
        }
        ENGINE => {
            let spec = json!({ "targetNamespace": listing.namespace });
            add(&MULTICLUSTERENGINES, ENGINE_OBJECT, spec, &|object| {
                report_engine(object, &version, true);
            })
        }
        SRIOV => {
            let is_busy = shape.add_ons.olm.suffers(OlmTrouble::SriovPause);
            let pools = shape.nodes_by_pool().into_iter();
            let workers = pools.filter(|(pool, _)| pool == "worker");
            for (index, node) in workers.flat_map(|(_, nodes)| nodes).enumerate() {
                add(&SRIOVNETWORKNODESTATES, &node, json!({}), &|object| {
                    report_drain(object, is_busy && index == 0);
                })?;
            }
            if is_busy {
                store.modify(&MACHINECONFIGPOOLS, None, "worker", |pool| {
                    pause_for_sriov(pool, true);
                })?;
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Writes the status of a HyperConverged during or after the update to a version.
pub(crate) fn report_virtualization(
    object: &mut Value,
    version: &str,
    is_done: bool,
    now: DateTime<Utc>,
) {
    if is_done {
        object["status"]["versions"] = json!([{ "name": "operator", "version": version }]);
    }
    let reason = if is_done { "ReconcileCompleted" } else { "HCOUpgrading" };
    for (kind, holds) in [
        ("Available", true),
        ("Progressing", !is_done),
        ("Degraded", false),
        ("Upgradeable", is_done),
    ] {
        let status = if holds { "True" } else { "False" };
        observe(object, kind, &ConditionValue::new(status, reason, ""), now);
    }
}

pub(crate) fn report_storage(object: &mut Value, version: &str, is_done: bool) {
    object["status"]["phase"] = json!(if is_done { "Ready" } else { "Progressing" });
    if is_done {
        object["status"]["version"] = json!(version);
    }
}

pub(crate) fn report_ceph(object: &mut Value, is_done: bool) {
    object["status"] = if is_done {
        json!({ "phase": "Ready", "ceph": { "health": "HEALTH_OK" } })
    } else {
        json!({ "phase": "Progressing", "ceph": { "health": "HEALTH_WARN" } })
    };
}

pub(crate) fn report_engine(object: &mut Value, version: &str, is_done: bool) {
    object["status"]["phase"] = json!(if is_done { "Available" } else { "Updating" });
    object["status"]["desiredVersion"] = json!(version);
    if is_done {
        object["status"]["currentVersion"] = json!(version);
    }
}

/// The ordinal of the newest release that the multicluster engine can host, if there is an engine.
pub fn engine_release(store: &Store) -> Option<u64> {
    let engine = store.get(&MULTICLUSTERENGINES, None, ENGINE_OBJECT)?;
    let (release, _) = text(&engine, "/status/currentVersion").rsplit_once('.')?;
    (11..40).find(|minor| engine_for(*minor) == release)
}

/// Writes whether SR-IOV is draining a node.
pub(crate) fn report_drain(state: &mut Value, is_draining: bool) {
    let [current, desired, sync] = if is_draining {
        ["Draining", "Drain_Required", "InProgress"]
    } else {
        ["Idle", "Idle", "Succeeded"]
    };
    annotate(state, "sriovnetwork.openshift.io/current-state", current);
    annotate(state, "sriovnetwork.openshift.io/desired-state", desired);
    state["status"]["syncStatus"] = json!(sync);
}

pub(crate) fn asks_for_drain(state: &Value) -> bool {
    state["metadata"]["annotations"]["sriovnetwork.openshift.io/desired-state"] == "Drain_Required"
}

pub(crate) fn pause_for_sriov(pool: &mut Value, is_paused: bool) {
    pool["spec"]["paused"] = json!(is_paused);
    annotate(pool, POOL_STATE, if is_paused { "Paused" } else { "Idle" });
}
