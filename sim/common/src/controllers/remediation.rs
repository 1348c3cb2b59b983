//! NodeHealthChecks: reboot nodes that stay unhealthy, unless a pause is requested.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::informer::ChangeSet;
use super::ledger::Remediation as Remediated;
use super::machines::duration;
use super::systems::system_of;
use super::{Controller, ReconcileContext, earlier};
use crate::clock::rfc3339;
use crate::disruption::{Cause, Kind};
use crate::rng::Rng;
use crate::store::resources::{
    CLUSTERSERVICEVERSIONS, CLUSTERVERSIONS, MACHINECONFIGS, MACHINEHEALTHCHECKS, NODEHEALTHCHECKS,
};
use crate::world::json::{
    ConditionValue, annotation, condition, condition_is, name, node_ready, selects, set_condition,
    text, time,
};
use crate::world::pools::mco;

/// The controller behind NodeHealthChecks.
pub struct RemediationController {
    rng: Rng,
    /// Nodes that are being remediated, and since when.
    in_flight: BTreeMap<String, DateTime<Utc>>,
}

impl RemediationController {
    pub fn new(rng: Rng) -> Self {
        Self { rng, in_flight: BTreeMap::new() }
    }
}

/// The checks that an operator version makes before remediating.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RemediationPolicy {
    /// Nothing: before 0.2.
    None,
    /// Whether the control plane is being updated, and whether MachineHealthChecks watch the same
    /// nodes.
    ControlPlane,
    /// Since 0.10: also whether an unhealthy node is switching configs.
    Nodes,
}

impl RemediationPolicy {
    /// The installed operator's checks; assumes pre-0.10 if unknown.
    fn installed(cx: &ReconcileContext<'_>) -> Self {
        let operators = cx.store.list(&CLUSTERSERVICEVERSIONS);
        let version =
            operators.iter().find_map(|csv| name(csv).strip_prefix("node-healthcheck-operator.v"));
        let minor = version
            .and_then(|version| semver::Version::parse(version).ok())
            .map(|version| (version.major, version.minor));
        match minor {
            Some((0, ..2)) => Self::None,
            None | Some((0, 2..10)) => Self::ControlPlane,
            Some(_) => Self::Nodes,
        }
    }

    /// Whether an ongoing update postpones the remediation of these nodes.
    fn postpones(self, cx: &ReconcileContext<'_>, unhealthy: &[&Value]) -> bool {
        let moves = |node: &&&Value| {
            annotation(node, &mco("currentConfig")) != annotation(node, &mco("desiredConfig"))
        };
        let version = cx.store.get(&CLUSTERVERSIONS, None, "version");
        let updating = version.is_some_and(|version| condition_is(&version, "Progressing", "True"));
        (self != Self::None && updating)
            || (self == Self::Nodes && unhealthy.iter().any(|node| moves(&node)))
    }

    /// Whether a MachineHealthCheck disables the operator. All do, except the one for machines the
    /// cloud reclaims.
    fn yields(self, cx: &ReconcileContext<'_>) -> bool {
        let checks = cx.store.list(&MACHINEHEALTHCHECKS);
        let of_cloud = |check: &Value| {
            let conditions = check["spec"]["unhealthyConditions"].as_array();
            conditions
                .is_some_and(|all| matches!(all.as_slice(), [one] if one["type"] == "Terminating"))
        };
        self != Self::None && (checks.len() > 1 || checks.iter().any(|check| !of_cloud(check)))
    }
}

/// How long a remediation is postponed because of an update.
const POSTPONED_SECONDS: u64 = 60;

impl Controller for RemediationController {
    fn name(&self) -> &'static str {
        "remediation"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        !change_set.nodes.is_empty()
            || change_set.of(&NODEHEALTHCHECKS)
            || change_set.of(&MACHINEHEALTHCHECKS)
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        self.in_flight
            .retain(|node, _| cx.informer.nodes.get(node).is_some_and(|n| !node_ready(n)));
        let checks = cx.store.list(&NODEHEALTHCHECKS);
        let mut due = None;
        for check in &checks {
            due = earlier(due, self.follow(cx, check));
        }
        due
    }
}

impl RemediationController {
    /// Remediates nodes that have been unhealthy long enough; returns the next reconcile time.
    fn follow(&mut self, cx: &mut ReconcileContext<'_>, check: &Value) -> Option<DateTime<Utc>> {
        let watched: Vec<(String, Arc<Value>)> = cx
            .informer
            .nodes
            .iter()
            .filter(|(_, n)| selects(&check["spec"]["selector"], &n["metadata"]["labels"]))
            .map(|(name, n)| (name.clone(), n.clone()))
            .collect();
        let healthy = watched.iter().filter(|(_, n)| node_ready(n)).count();
        let restraint = RemediationPolicy::installed(cx);
        if restraint.yields(cx) {
            disable(cx, check);
            return None;
        }
        let paused =
            check["spec"]["pauseRequests"].as_array().is_some_and(|requests| !requests.is_empty());
        let mut due = None;
        let unhealthy: Vec<&Value> = watched
            .iter()
            .filter(|(_, node)| unhealthy_from(check, node).is_some_and(|at| at <= cx.now))
            .map(|(_, node)| &**node)
            .collect();
        if !unhealthy.is_empty() && restraint.postpones(cx, &unhealthy) {
            due = Some(cx.in_seconds(POSTPONED_SECONDS));
        } else if !paused && healthy >= min_healthy(check, watched.len()) {
            for (node, object) in &watched {
                match unhealthy_from(check, object).filter(|_| !self.in_flight.contains_key(node)) {
                    Some(at) if at <= cx.now => self.remediate(cx, name(check), node, object),
                    later => due = earlier(due, later),
                }
            }
        }
        self.report(cx, check, paused, &watched, healthy);
        due
    }

    fn remediate(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        check: &str,
        node: &str,
        object: &Value,
    ) {
        let config = annotation(object, &mco("desiredConfig"));
        let Some(rendered) = cx.store.get(&MACHINECONFIGS, None, config) else {
            return;
        };
        let release = system_of(cx, &rendered);
        self.in_flight.insert(node.to_owned(), cx.now);
        cx.shared.ledger().remediations.push(Remediated {
            check: check.to_owned(),
            node: node.to_owned(),
            at: cx.now,
        });
        cx.store.note_disruption(Kind::Reboot, node, "", Cause::HealthCheck);
        cx.shared.reboot(node, release, cx.now, &mut self.rng);
    }

    fn report(
        &self,
        cx: &ReconcileContext<'_>,
        check: &Value,
        paused: bool,
        watched: &[(String, Arc<Value>)],
        healthy: usize,
    ) {
        let in_flight: BTreeMap<&String, String> = watched
            .iter()
            .filter_map(|(node, _)| self.in_flight.get_key_value(node))
            .map(|(node, since)| (node, rfc3339(*since)))
            .collect();
        let phase = match (paused, in_flight.is_empty()) {
            (true, _) => "Paused",
            (false, true) => "Enabled",
            (false, false) => "Remediating",
        };
        cx.modify(&NODEHEALTHCHECKS, None, name(check), |c| {
            c["status"]["observedNodes"] = json!(watched.len());
            c["status"]["healthyNodes"] = json!(healthy);
            c["status"]["inFlightRemediations"] = json!(in_flight);
            c["status"]["phase"] = json!(phase);
        });
    }
}

/// Reports that MachineHealthChecks watch the nodes instead.
fn disable(cx: &ReconcileContext<'_>, check: &Value) {
    let message =
        "Custom MachineHealthCheck(s) detected, disabling NodeHealthCheck to avoid conflicts";
    cx.modify(&NODEHEALTHCHECKS, None, name(check), |c| {
        c["status"]["phase"] = json!("Disabled");
        (c["status"]["observedNodes"], c["status"]["healthyNodes"]) = (json!(0), json!(0));
        set_condition(
            c,
            "Disabled",
            &ConditionValue::new("True", "ConflictingMachineHealthCheckDetected", message),
            cx.now,
        );
    });
}

/// When a node counts as unhealthy; `None` while no condition matches.
fn unhealthy_from(check: &Value, node: &Value) -> Option<DateTime<Utc>> {
    let rules = check["spec"]["unhealthyConditions"].as_array()?;
    let matching = rules.iter().filter_map(|rule| {
        let seen =
            condition(node, text(rule, "/type")).filter(|c| c["status"] == rule["status"])?;
        Some(time(seen, "/lastTransitionTime")? + duration(text(rule, "/duration")))
    });
    matching.min()
}

/// The nodes that must be healthy for anything to be remediated: `spec.minHealthy`, a count or a
/// percentage.
fn min_healthy(check: &Value, nodes: usize) -> usize {
    match &check["spec"]["minHealthy"] {
        Value::Number(n) => n.as_u64().and_then(|n| usize::try_from(n).ok()).unwrap_or(0),
        Value::String(s) => {
            s.trim_end_matches('%').parse::<usize>().map_or(0, |p| (nodes * p).div_ceil(100))
        }
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_number_of_healthy_nodes_is_rounded_up() {
        for (least, nodes, expected) in
            [(json!("51%"), 4, 3), (json!("100%"), 4, 4), (json!(2), 4, 2), (Value::Null, 4, 0)]
        {
            assert_eq!(
                min_healthy(&json!({ "spec": { "minHealthy": least } }), nodes),
                expected,
                "{least}"
            );
        }
    }
}
