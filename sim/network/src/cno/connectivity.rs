//! Cluster operators that fail while nodes run a plugin that is no longer deployed.

use chrono::{DateTime, Utc};
use serde_json::Value;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::resources::CLUSTEROPERATORS;
use windlass_sim_common::world::json::{ConditionValue, set_condition, text};
use windlass_sim_common::world::operators::PayloadOperator;

/// Seconds that operators take to recover once all pods are connected again.
const RECOVERS_IN: std::ops::Range<u64> = 120..360;
/// Operators whose pods on several nodes have to reach one another.
const AFFECTED: [&str; 6] =
    ["authentication", "console", "image-registry", "ingress", "monitoring", "openshift-apiserver"];

/// Pod connectivity between nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Connectivity {
    Full,
    Split,
    /// The split is over; operators are healthy again at this time.
    Recovering(DateTime<Utc>),
}

impl Connectivity {
    /// Fails and recovers operators; returns when a pending recovery is due.
    pub(super) fn follow(
        &mut self,
        cx: &ReconcileContext<'_>,
        rng: &mut Rng,
    ) -> Option<DateTime<Utc>> {
        let running = cx.deployed_plugin();
        let split =
            !cx.shared.both_plugins
                && cx.shared.plugins.iter().any(|(node, plugin)| {
                    *plugin != running && cx.informer.nodes.contains_key(node)
                });
        let next = match *self {
            Self::Full | Self::Recovering(_) if split => Self::Split,
            Self::Split if !split => Self::Recovering(cx.in_seconds(rng.range(RECOVERS_IN))),
            Self::Recovering(at) if at <= cx.now => Self::Full,
            Self::Full | Self::Split | Self::Recovering(_) => *self,
        };
        if let (Self::Full, Self::Split) | (Self::Recovering(_), Self::Full) = (*self, next) {
            for operator in AFFECTED {
                set_health(cx, operator, next == Self::Full);
            }
        }
        *self = next;
        if let Self::Recovering(at) = next { Some(at) } else { None }
    }
}

fn set_health(cx: &ReconcileContext<'_>, name: &str, well: bool) {
    if cx.shared.faults.degraded(name) {
        return;
    }
    let Some(operator) = PayloadOperator::named(name) else {
        return;
    };
    cx.modify(&CLUSTEROPERATORS, None, name, |object: &mut Value| {
        let version = object["status"]["versions"]
            .as_array()
            .into_iter()
            .flatten()
            .find(|v| v["name"] == "operator");
        let [available, _, _] = operator.healthy(version.map_or("", |v| text(v, "/version")), 0, 0);
        let (available, degraded) = if well {
            (ConditionValue::new("True", "AsExpected", available), ConditionValue::no())
        } else {
            let why = "pods on other nodes can't be reached";
            (
                ConditionValue::new("False", "Unreachable", why),
                ConditionValue::new("True", "Unreachable", why),
            )
        };
        set_condition(object, "Available", &available, cx.now);
        set_condition(object, "Degraded", &degraded, cx.now);
    });
}
