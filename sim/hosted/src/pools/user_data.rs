//! The janitor of the Secrets that machines boot from. It deletes those that don't fit a pool's
//! spec, also while the pool is paused and still makes machines from them.

use serde_json::Value;
use windlass_sim_common::clock::minutes;
use windlass_sim_common::store::resources::PODS;
use windlass_sim_common::world::graph::{ordinal, parse};
use windlass_sim_common::world::json::{text, time};

use crate::context::{HostedContext, OPERATOR_NAMESPACE};
use crate::guest::Guest;

/// The first release of the operator that has a janitor.
const JANITOR_SINCE: u64 = 17;
/// The first release of a cluster on AWS whose old user data is deleted.
const SWEEPS_AWS_SINCE: u64 = 16;
/// The first release of the operator that keeps old user data on KubeVirt.
const SPARES_KUBEVIRT_SINCE: u64 = 23;

/// Notes whether the user data of a paused MachineDeployment or MachineSet is the wanted one.
pub(super) fn hold(cx: &HostedContext<'_>, guest: &Guest, group: &Value, wanted: &str) {
    let in_use = text(group, "/spec/template/spec/bootstrap/dataSecretName");
    if in_use != wanted {
        guest.lock().outdated.entry(in_use.to_owned()).or_insert(cx.now);
    } else if !is_lost(cx, guest, in_use) {
        guest.lock().outdated.remove(in_use);
    }
}

/// Writes the wanted user data, as the operator does for a pool that is not paused.
pub(super) fn write(cx: &HostedContext<'_>, guest: &Guest, wanted: &str) {
    if guest.lock().outdated.remove(wanted).is_some() {
        cx.state.wake();
    }
}

/// Whether the janitor has woken since this user data became outdated.
pub(super) fn is_lost(cx: &HostedContext<'_>, guest: &Guest, user_data: &str) -> bool {
    let Some(since) = guest.lock().outdated.get(user_data).copied() else {
        return false;
    };
    let operators = cx.store.list_in(&PODS, OPERATOR_NAMESPACE);
    let starts = operators.iter().filter_map(|pod| time(pod, "/metadata/creationTimestamp"));
    let has_restarted = starts.min().is_some_and(|oldest| oldest > since);
    has_restarted || cx.now >= since + minutes(cx.state.shape.user_data_minutes)
}

/// Whether the janitor deletes this cluster's user data at all.
pub(super) fn is_swept(cx: &HostedContext<'_>, cluster: &Value) -> bool {
    let operator = cx.state.operator_release(cx.site);
    let version = text(cluster, "/status/version/history/0/version");
    let is_spared = match text(cluster, "/spec/platform/type") {
        "AWS" => ordinal(&parse(version)) < SWEEPS_AWS_SINCE,
        "KubeVirt" => operator >= SPARES_KUBEVIRT_SINCE,
        _ => false,
    };
    operator >= JANITOR_SINCE && !is_spared
}
