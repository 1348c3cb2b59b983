//! What the control plane's operators report while one of its nodes is down. Both reports are late.

use std::collections::BTreeSet;

use chrono::{DateTime, DurationRound as _, TimeDelta, Utc};
use windlass_sim_common::controllers::hosts::Host;
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::controllers::{Controller, ReconcileContext, earlier};
use windlass_sim_common::store::resources::{CLUSTEROPERATORS, ETCDS};
use windlass_sim_common::world::json::{ConditionValue, condition, set_condition, text, time};

/// How often the etcd operator asks the members.
const RESYNC: TimeDelta = TimeDelta::minutes(1);

/// The operators of static pods, and for how many minutes each keeps a node's trouble to itself.
const INERTIA: [(&str, i64); 4] =
    [("etcd", 5), ("kube-apiserver", 2), ("kube-controller-manager", 2), ("kube-scheduler", 2)];
const NODES_NOT_READY: &str = "NodeController_MasterNodesReady";

#[derive(Default)]
pub struct QuorumReports {
    /// The members that were last reported as unhealthy.
    unhealthy: Vec<String>,
    resync: Option<DateTime<Utc>>,
    degraded: BTreeSet<&'static str>,
}

impl QuorumReports {
    fn report_members(&mut self, cx: &ReconcileContext<'_>) {
        let nodes = cx.informer.facts.values();
        let members: Vec<_> = nodes.filter(|it| it.is_master || it.is_arbiter).collect();
        let is_off = |node: &String| matches!(cx.shared.hosts.get(node), Some(Host::Down(it)) if it.is_off());
        let unhealthy: Vec<_> = members.iter().map(|it| it.name.clone()).filter(is_off).collect();
        if unhealthy == self.unhealthy {
            self.resync = None;
            return;
        }
        let next = cx.now.duration_trunc(RESYNC).unwrap_or(cx.now) + RESYNC;
        if cx.now < *self.resync.get_or_insert(next) {
            return;
        }
        let all = members.len();
        let (available, degraded) = if unhealthy.is_empty() {
            let fine = ConditionValue::new("False", "AsExpected", "No unhealthy members found");
            (format!("{all} members are available"), fine)
        } else {
            let healthy = all - unhealthy.len();
            let names = unhealthy.join(" is unhealthy, ");
            let message = format!("{healthy} of {all} members are available, {names} is unhealthy");
            let degraded = ConditionValue::new("True", "UnhealthyMembers", &message);
            (message, degraded)
        };
        // Without quorum the operator can write nothing.
        if unhealthy.len() * 2 < all {
            cx.modify(&ETCDS, None, "cluster", |etcd| {
                let quorate = ConditionValue::new("True", "EtcdQuorate", &available);
                set_condition(etcd, "EtcdMembersAvailable", &quorate, cx.now);
                set_condition(etcd, "EtcdMembersDegraded", &degraded, cx.now);
            });
        }
        self.unhealthy = unhealthy;
        self.resync = None;
    }

    /// Returns when the next operator is due to report.
    fn report_nodes(&mut self, cx: &ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        // The reboots of a pool are left out: other clusters don't report them either.
        let unready = cx.informer.masters.iter().find_map(|node| {
            let facts = cx.informer.facts.get(node)?;
            let ready = condition(cx.informer.nodes.get(node)?, "Ready")?;
            let since = time(ready, "/lastTransitionTime")?;
            (!facts.ready && facts.done).then(|| (node, since, text(ready, "/reason")))
        });
        let mut due = None;
        for (operator, minutes) in INERTIA {
            let value = match unready {
                None if self.degraded.remove(operator) => {
                    let message = "NodeControllerDegraded: All master nodes are ready";
                    ConditionValue::new("False", "AsExpected", message)
                }
                None => continue,
                Some((_, since, _)) if cx.now < since + TimeDelta::minutes(minutes) => {
                    due = earlier(due, Some(since + TimeDelta::minutes(minutes)));
                    continue;
                }
                Some((node, since, reason)) => {
                    self.degraded.insert(operator);
                    let message = format!(
                        "NodeControllerDegraded: The master nodes not ready: node \"{node}\" not \
                         ready since {since} because {reason}"
                    );
                    ConditionValue::new("True", NODES_NOT_READY, &message)
                }
            };
            cx.modify(&CLUSTEROPERATORS, None, operator, |object| {
                set_condition(object, "Degraded", &value, cx.now);
            });
        }
        due
    }
}

impl Controller for QuorumReports {
    /// It follows the same events as the controller of that name.
    fn name(&self) -> &'static str {
        "power"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        !change_set.nodes.is_empty()
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        self.report_members(cx);
        earlier(self.report_nodes(cx), self.resync)
    }
}
