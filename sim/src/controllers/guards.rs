//! Makes the guards of static pods again on control-plane nodes that take pods.

use chrono::{DateTime, Utc};

use super::mirror::News;
use super::{Controller, Cx};
use crate::store::resources::{PDBS, PODS};
use crate::world::guards::{budget_name, guard};
use crate::world::workloads::STATIC_PODS;

/// The guard controllers of the control plane's operators.
pub(super) struct Guards;

impl Controller for Guards {
    fn name(&self) -> &'static str {
        "guards"
    }

    fn concerns(&self, news: &News) -> bool {
        !news.nodes.is_empty() || news.pods.iter().any(|(_, pod)| pod.contains("-guard-"))
    }

    fn reconcile(&mut self, cx: &mut Cx<'_>) -> Option<DateTime<Utc>> {
        for node in cx.mirror.facts.values().filter(|node| (node.is_master || node.is_arbiter) && node.ready && !node.cordoned) {
            // An arbiter runs etcd alone.
            let runs = |ns: &str| node.is_master || ns == "openshift-etcd";
            let node = &node.name;
            for (ns, operand) in STATIC_PODS.into_iter().filter(|(ns, _)| runs(ns)) {
                let missing = cx.mirror.pod(&(ns.to_owned(), format!("{operand}-guard-{node}"))).is_none();
                if missing && cx.store.get(&PDBS, Some(ns), &budget_name(operand)).is_some() {
                    cx.create(&PODS, guard(ns, operand, node));
                }
            }
        }
        None
    }
}
