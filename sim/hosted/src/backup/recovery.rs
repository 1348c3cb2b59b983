//! The condition `HostedClusterRestoredFromBackup`: true once monitoring is back in the cluster.
//! Monitoring loses its volumes on the way.

use chrono::{DateTime, Utc};
use serde_json::Value;
use windlass_sim_common::store::resources::{
    HOSTEDCLUSTERS, HOSTEDCONTROLPLANES, NODES, PERSISTENTVOLUMECLAIMS,
};
use windlass_sim_common::world::json::{
    ConditionValue, condition, has_annotation, name, node_ready, set_condition, text,
};

use super::plugin::RESTORED;
use crate::components::{CONFIG_OPERATOR, image_of};
use crate::context::{
    HostedChanges, HostedContext, HostedController, content, is_paused, stamp, unannotate,
};
use crate::state::ClusterKey;

const CONDITION: &str = "HostedClusterRestoredFromBackup";
/// How often the config operator looks at monitoring.
const RETRY_SECONDS: f64 = 120.0;
/// The first minor release whose operators know the annotation.
const RECOVERS_SINCE: u64 = 20;
const MONITORING: &str = "openshift-monitoring";

pub(super) struct RestoredClusters;

impl HostedController for RestoredClusters {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        changes.of(&HOSTEDCLUSTERS)
            || changes.of(&HOSTEDCONTROLPLANES)
            || !changes.inside.is_empty()
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        for (key, cluster) in cx.clusters() {
            let Some(plane) = cx.living(&HOSTEDCONTROLPLANES, &key.control_plane(), &key.name)
            else {
                continue;
            };
            let release = cx.state.release(image_of(&plane));
            let recovers = release.is_some_and(|release| release.ordinal() >= RECOVERS_SINCE);
            if recovers && has_annotation(&plane, RESTORED) {
                check_monitoring(cx, &key, &plane);
            }
            if has_annotation(&cluster, RESTORED)
                && cx.state.operator_release(cx.site) >= RECOVERS_SINCE
                && cx.operator_runs()
                && !is_paused(&cluster, cx.now)
            {
                copy_condition(cx, &cluster, &plane);
            }
        }
        None
    }
}

/// The hypershift operator's part. It removes the annotation once the condition is true.
fn copy_condition(cx: &HostedContext<'_>, cluster: &Value, plane: &Value) {
    let unknown = || ConditionValue::new("Unknown", "RecoveryFinished", "");
    let value = condition(plane, CONDITION).map_or_else(unknown, content);
    cx.edit(&HOSTEDCLUSTERS, cluster, |cluster| {
        stamp(cluster, CONDITION, &value, cx.now);
        if value.status == "True" {
            unannotate(cluster, RESTORED);
        }
    });
}

/// The config operator's part. Prometheus needs a ready node, and is never back at the first look.
fn check_monitoring(cx: &HostedContext<'_>, key: &ClusterKey, plane: &Value) {
    let runs = cx.runs(&key.control_plane(), CONFIG_OPERATOR);
    let Some(guest) = cx.state.guest(key) else {
        return;
    };
    if !runs || !guest.is_up_on(cx.site) || is_paused(plane, cx.now) {
        return;
    }
    let nodes = guest.api.store().list(&NODES);
    let has_node = guest.is_up() && nodes.iter().any(|node| node_ready(node));
    let attempt = format!("recovery {}", text(plane, "/metadata/uid"));
    if cx.once(format!("{attempt} began")) {
        let inside = cx.inside(&guest);
        for claim in inside.store.list_in(&PERSISTENTVOLUMECLAIMS, MONITORING) {
            inside.delete(&PERSISTENTVOLUMECLAIMS, MONITORING, name(&claim));
        }
    }
    let (status, message) = if has_node && cx.elapsed(attempt, RETRY_SECONDS) {
        ("True", "Hosted cluster recovery finished")
    } else {
        ("False", "Hosted cluster recovery not finished yet")
    };
    // The reason is the same for both.
    let value = ConditionValue::new(status, "RecoveryFinished", message);
    cx.edit(&HOSTEDCONTROLPLANES, plane, |plane| {
        set_condition(plane, CONDITION, &value, cx.now);
    });
}
