//! One attempt to drain a hosted node.

use serde_json::{Value, json};
use windlass_sim_common::api::evict_pod;
use windlass_sim_common::store::resources::{NODES, PODS};
use windlass_sim_common::store::{IndexFilter, Removal};
use windlass_sim_common::world::json::{name, namespace, node_ready, text};

use crate::context::{HostedContext, is_deleting};

/// The time between attempts.
const RETRY_SECONDS: f64 = 20.0;

/// Cordons a node and evicts its pods within their budgets. Returns a line for each pod that is
/// left; then the controller runs again later.
pub(super) fn attempt(inside: &HostedContext<'_>, node: &Value) -> Vec<String> {
    if node["spec"]["unschedulable"] != true {
        inside.edit(&NODES, node, |node| {
            node["spec"]["unschedulable"] = json!(true);
        });
    }
    let (_, pods) = inside.store.among(&PODS, IndexFilter::OnNode(None, name(node)));
    let mut left = vec![];
    for pod in pods {
        // A silent kubelet never confirms that a pod has ended.
        if text(&pod, "/metadata/ownerReferences/0/kind") == "DaemonSet"
            || (is_deleting(&pod) && !node_ready(node))
        {
            continue;
        }
        let evicted = if is_deleting(&pod) {
            Ok(())
        } else {
            evict_pod(inside.store, &pod, &Removal::default())
        };
        let why = match evicted {
            Ok(()) => "deletionTimestamp set, but still not removed from the Node".to_owned(),
            Err(refusal) => {
                let status = refusal.to_status();
                format!(
                    "{} {}",
                    refusal.message.replace("Cannot", "cannot"),
                    text(&status, "/details/causes/0/message")
                )
            }
        };
        left.push(format!("* Pod {}/{}: {why}", namespace(&pod), name(&pod)));
    }
    if !left.is_empty() {
        inside.reached(inside.after(RETRY_SECONDS));
    }
    left
}
