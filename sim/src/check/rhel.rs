//! Invariants of RHEL workers.

use windlass_sim_common::store::resources::{CLUSTERVERSIONS, NODES};
use windlass_sim_common::world::graph::{kubernetes, ordinal, parse};
use windlass_sim_common::world::json::{name, node_ready, text};
use windlass_sim_common::world::nodes::kubelet_minor;
use windlass_sim_common::world::rhel::is_rhel;

use super::Violation;
use crate::sim::Sim;

/// Checks that each RHEL node is ready, with a kubelet of the cluster's minor release.
pub fn rhel_updated(sim: &Sim) -> Vec<Violation> {
    let version = sim.store().get(&CLUSTERVERSIONS, None, "version");
    let version = parse(text(&version.unwrap_or_default(), "/status/desired/version"));
    let wanted = kubernetes(ordinal(&version));
    let nodes = sim.store().list(&NODES);
    nodes
        .iter()
        .filter(|node| is_rhel(node))
        .filter_map(|node| match (node_ready(node), kubelet_minor(node)) {
            (false, _) => Some(format!("{} is not ready", name(node))),
            (true, Some(minor)) if minor == wanted => None,
            (true, _) => Some(format!("{} has no kubelet 1.{wanted}", name(node))),
        })
        .map(Violation)
        .collect()
}
