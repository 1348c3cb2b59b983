//! Whether the cluster still wants the plugin that a step works towards.

use windlass_cluster::views::{ClusterNetwork, Node};
use windlass_cluster::{ApiState, Cluster, NodeName};
use windlass_common::card::minutes;
use windlass_common::overtaken::overtaken;
use windlass_engine::{ActivityContext, ActivityError};

use crate::{CLUSTER, NetworkPlugin};

pub(crate) const TAKEN_BACK: &str = "taken-back";

/// The plugin that is both requested and applied.
pub(crate) fn active(network: &ClusterNetwork) -> Option<NetworkPlugin> {
    NetworkPlugin::named(&network.spec.network_type)
        .filter(|plugin| plugin.name() == network.status.network_type)
}

/// The error of a step that expects another plugin than the `active` one.
pub(crate) fn switched_by_others(active: NetworkPlugin) -> ActivityError {
    overtaken(format!(
        "someone else has switched the network to {active}; `windlass adopt-procedure` finds what \
         is left of that migration"
    ))
}

/// Until the operator has followed a change of the request, a person can take that change back.
pub(crate) fn require_requested(
    network: &ClusterNetwork,
    plugin: NetworkPlugin,
) -> Result<(), ActivityError> {
    let requested = &network.spec.network_type;
    if requested == plugin.name() {
        return Ok(());
    }
    if let Some(other) = active(network) {
        return Err(switched_by_others(other));
    }
    let message = format!(
        "someone has set spec.networkType to {requested}, so no node reboots for {plugin}; if that \
         was a mistake, correct it with `oc edit network.config cluster`"
    );
    Err(ActivityError::permanent(TAKEN_BACK, message))
}

/// Reads a node's boot ID before its reboot from `before`, and fails if that reboot is for a
/// `plugin` that is no longer requested. The shared watch answers for the node if it can, so that
/// this usually takes one request.
pub(crate) async fn boot_id_if_requested(
    cx: &ActivityContext<Cluster>,
    plugin: Option<NetworkPlugin>,
    node: &NodeName,
    before: &str,
) -> Result<String, ActivityError> {
    let cluster = cx.world();
    if let Some(plugin) = plugin {
        let snapshots = cluster.snapshots();
        require_requested(&cluster.must_get(None, CLUSTER).await?, plugin)?;
        let snapshot = snapshots.borrow();
        // A watch that has slept with its laptop does not know yet that it is behind.
        let is_fresh = snapshot.api() == ApiState::Reachable
            && snapshot.watches.heard_at().is_some_and(|at| cx.now().since(at) < minutes(2));
        let watched = snapshot.nodes.get(node.as_str());
        if is_fresh && watched.is_some_and(|it| it.status.node_info.boot_id == before) {
            return Ok(before.to_owned());
        }
    }
    let node: Node = cluster.must_get(None, node.as_str()).await?;
    Ok(node.status.node_info.boot_id)
}

#[cfg(test)]
mod tests {
    use windlass_common::overtaken::is_final;

    use super::*;

    #[test]
    fn reboots_need_their_plugin_and_a_retry_needs_a_way_back() {
        let cases = [
            ("OVNKubernetes", "OVNKubernetes", Ok(())),
            // An operator that has stalled never reports the switch.
            ("OVNKubernetes", "OpenShiftSDN", Ok(())),
            ("OpenShiftSDN", "OVNKubernetes", Err(false)),
            ("OpenShiftSDN", "OpenShiftSDN", Err(true)),
        ];
        for (requested, applied, expected) in cases {
            let mut network = ClusterNetwork::default();
            network.spec.network_type = requested.to_owned();
            network.status.network_type = applied.to_owned();
            let found = require_requested(&network, NetworkPlugin::OvnKubernetes);
            assert_eq!(found.map_err(|it| is_final(&it)), expected, "{network:?}");
        }
    }
}
