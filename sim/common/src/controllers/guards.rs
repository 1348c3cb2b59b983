//! Recreates static pods' guard pods on schedulable control-plane nodes.

use chrono::{DateTime, Utc};

use super::informer::ChangeSet;
use super::{Controller, ReconcileContext};
use crate::store::resources::{PDBS, PODS};
use crate::world::guards::{budget_name, guard};
use crate::world::workloads::STATIC_PODS;

/// The guard controllers of the control plane's operators.
pub struct Guards;

impl Controller for Guards {
    fn name(&self) -> &'static str {
        "guards"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        !change_set.nodes.is_empty()
            || change_set.pods.iter().any(|(_, pod)| pod.contains("-guard-"))
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        for node in cx
            .informer
            .facts
            .values()
            .filter(|node| (node.is_master || node.is_arbiter) && node.ready && !node.cordoned)
        {
            // An arbiter runs only etcd.
            let runs = |ns: &str| node.is_master || ns == "openshift-etcd";
            let node = &node.name;
            for (ns, operand) in STATIC_PODS.into_iter().filter(|(ns, _)| runs(ns)) {
                let missing =
                    cx.informer.pod(&(ns.to_owned(), format!("{operand}-guard-{node}"))).is_none();
                if missing && cx.store.get(&PDBS, Some(ns), &budget_name(operand)).is_some() {
                    cx.create(&PODS, guard(ns, operand, node));
                }
            }
        }
        None
    }
}
