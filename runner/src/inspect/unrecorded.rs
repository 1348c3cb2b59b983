//! The temporary changes that can be found without a journal, because the cluster shows that
//! windlass has made them.

use windlass_activities::openshift::machine_health::{NAMESPACE, PAUSED, health_checks, is_ours};
use windlass_cluster::views::{NodeHealthCheck, View as _};
use windlass_cluster::{CallError, Cluster, Query};

/// With the key and the form of text that a workflow gives it.
pub(crate) struct MarkedChange {
    pub(crate) key: String,
    pub(crate) text: String,
}

pub(crate) async fn marked_changes(cluster: &Cluster) -> Result<Vec<MarkedChange>, CallError> {
    let mut found = Vec::new();
    for check in if_allowed(health_checks(cluster).await)? {
        if check.annotation(PAUSED).is_some_and(is_ours) {
            let name = check.name();
            found.push(MarkedChange {
                key: format!("machine-health-check/{name}/paused"),
                text: format!(
                    "machine health check {name} is paused. To resume it by hand: oc -n \
                     {NAMESPACE} annotate mhc/{name} {PAUSED}-"
                ),
            });
        }
    }
    let all = Query::default();
    for check in if_allowed(cluster.list_if_served::<NodeHealthCheck>(&all).await)? {
        if check.spec.pause_requests.iter().any(|by| is_ours(by)) {
            let name = check.name();
            found.push(MarkedChange {
                key: format!("node-health-check/{name}/paused"),
                text: format!(
                    "node health check {name} is paused. To resume it by hand: oc edit \
                     nodehealthcheck {name}, and remove windlass/… from pauseRequests"
                ),
            });
        }
    }
    Ok(found)
}

/// A role that may not list a kind belongs to a workflow that does not change it.
fn if_allowed<T>(listed: Result<Vec<T>, CallError>) -> Result<Vec<T>, CallError> {
    match listed {
        Err(error) if error.is_forbidden() => Ok(Vec::new()),
        listed => listed,
    }
}
