//! Invariants after a network migration.

use serde_json::Value;
use windlass_sim_common::store::resources::{
    DAEMONSETS, NAMESPACES, NETWORKS_CONFIG, NETWORKS_OPERATOR, NODES,
};
use windlass_sim_common::world::json::{condition_is, has_annotation, name, node_ready, text};
use windlass_sim_common::world::network::{CLUSTER, IN_PROGRESS, LIVE_ANNOTATION};
use windlass_sim_common::world::shape::NetworkPlugin;

use super::{ClusterBaseline, Violation, no_machine_deleted, no_node_remediated, rebooted};
use crate::sim::Sim;

/// Offline: one rollout, and one reboot into the new plugin. Live: two rollouts.
const REBOOTS: usize = 2;

impl ClusterBaseline {
    /// Checks all invariants of a migration to this plugin.
    pub fn check_migration(&self, sim: &Sim, to: NetworkPlugin) -> Vec<Violation> {
        let store = sim.store();
        let ledger = sim.ledger();
        let mut found = vec![];
        let config = store
            .get(&NETWORKS_CONFIG, None, CLUSTER)
            .map_or(Value::Null, |config| (*config).clone());
        for at in ["/spec/networkType", "/status/networkType"] {
            if text(&config, at) != to.name() {
                found.push(Violation(format!("{at} of the network is {:?}", text(&config, at))));
            }
        }
        let operator = store
            .get(&NETWORKS_OPERATOR, None, CLUSTER)
            .map_or(Value::Null, |operator| (*operator).clone());
        if !operator["spec"]["migration"].is_null() || !config["status"]["migration"].is_null() {
            found.push(Violation("the migration is still requested".to_owned()));
        }
        if condition_is(&config, IN_PROGRESS, "True") {
            found.push(Violation("the live migration is still in progress".to_owned()));
        }
        if has_annotation(&config, LIVE_ANNOTATION) {
            found
                .push(Violation(format!("the network still has the annotation {LIVE_ANNOTATION}")));
        }
        for node in &ledger.boots_without_bridge {
            found.push(Violation(format!(
                "node {node} booted without br-ex under OVN-Kubernetes and had no pod network"
            )));
        }
        for plugin in NetworkPlugin::ALL.into_iter().filter(|plugin| *plugin != to) {
            let (namespace, set) = plugin.daemon_set();
            if store.get(&DAEMONSETS, Some(namespace), set).is_some()
                || store.get(&NAMESPACES, None, namespace).is_some()
            {
                found.push(Violation(format!("{} is still there", plugin.name())));
            }
        }
        let silent = store.list(&NODES).into_iter().filter(|node| !node_ready(node));
        found.extend(silent.map(|node| Violation(format!("node {} is not ready", name(&node)))));
        let nodes = self.control_plane.iter().chain(&self.workers).collect();
        found.extend(rebooted(&ledger.reboots, &nodes, REBOOTS..=REBOOTS));
        found.extend(self.check_reverted(sim));
        found.extend(no_machine_deleted(&ledger));
        found.extend(no_node_remediated(&ledger));
        found
    }
}
