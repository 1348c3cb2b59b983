//! The condition `HostedClusterRestoredFromBackup`: true once monitoring is back in the cluster.

use chrono::{DateTime, Utc};
use serde_json::Value;

use super::plugin::RESTORED;
use crate::hosted::context::{
    HostedChanges, HostedContext, HostedController, is_paused, unannotate,
};
use crate::hosted::state::ClusterKey;
use crate::store::resources::{HOSTEDCLUSTERS, HOSTEDCONTROLPLANES, NODES};
use crate::world::json::{
    ConditionValue, condition_is, has_annotation, node_ready, set_condition, text,
};

const CONDITION: &str = "HostedClusterRestoredFromBackup";
/// How often the config operator looks at monitoring.
const RETRY_SECONDS: f64 = 120.0;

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
            if has_annotation(&plane, RESTORED) {
                check_monitoring(cx, &key, &plane);
            }
            let is_reconciled = || cx.operator_runs() && !is_paused(&cluster, cx.now);
            if has_annotation(&cluster, RESTORED)
                && condition_is(&plane, CONDITION, "True")
                && is_reconciled()
            {
                cx.edit(&HOSTEDCLUSTERS, &cluster, |one| unannotate(one, RESTORED));
            }
        }
        None
    }
}

/// The config operator's part. Prometheus needs a ready node.
fn check_monitoring(cx: &HostedContext<'_>, key: &ClusterKey, plane: &Value) {
    let runs = cx.runs(&key.control_plane(), "hosted-cluster-config-operator");
    let Some(guest) = cx.state.guest(key) else {
        return;
    };
    if !runs || !guest.is_up_on(cx.site) || is_paused(plane, cx.now) {
        return;
    }
    let nodes = guest.api.store().list(&NODES);
    let has_node = guest.is_up() && nodes.iter().any(|node| node_ready(node));
    let attempt = format!("recovery {}", text(plane, "/metadata/uid"));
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
