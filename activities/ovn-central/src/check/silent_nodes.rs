//! What the nodes that are already silent mean for a change.

use windlass_common::silent::SilentNode;
use windlass_common::text::list::and_more;

use super::CentralReport;
use crate::directory::DatabaseDirectory;
use crate::observe::CentralObservation;

/// A whole rack may be off.
const MAX_LISTED: usize = 4;

impl CentralReport {
    /// The node that joins is left out, because it has checks of its own.
    pub(super) fn check_silent_nodes(
        &mut self,
        look: &CentralObservation,
        directory: &DatabaseDirectory,
    ) {
        let mut others = Vec::new();
        for node in &look.nodes {
            let Some(silent) = SilentNode::of(node) else {
                continue;
            };
            let addresses: Vec<_> = node.internal_addresses().collect();
            if self.joining.is_some_and(|it| addresses.contains(&it)) {
                continue;
            }
            if self.all_leaving().any(|it| addresses.contains(&it.address)) {
                self.warnings.push(format!(
                    "{silent}, so its databases will stay in {directory}; move that directory \
                     aside before the node joins again"
                ));
            } else if look.central.node_ips.iter().any(|it| addresses.contains(it)) {
                self.blockers
                    .push(format!("{silent}, so the pod of its member can't be restarted"));
            } else {
                others.push(silent);
            }
        }
        if !others.is_empty() {
            self.warnings.push(format!(
                "{}; the run does not wait for the clients' pods there, which keep the old \
                 database addresses for now",
                and_more(&others, MAX_LISTED)
            ));
        }
    }
}
