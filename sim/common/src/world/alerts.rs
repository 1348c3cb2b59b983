//! The cluster's alerts, from the platform rules that matter during an update.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::json::{annotation, condition, name, namespace, text, time};
use super::pools::mco;
use super::routes::MONITORING;
use super::shape::AlertShape;
use crate::clock::{minutes, rfc3339};
use crate::disruption::Kind;
use crate::scenario::{FaultSpan, WorldFault};
use crate::store::resources::{CLUSTEROPERATORS, CLUSTERVERSIONS, NODES, PDBS};
use crate::store::{ResourceType, Store};

/// An alert whose condition holds, or once held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Alert {
    name: String,
    severity: String,
    /// When its condition became true.
    since: DateTime<Utc>,
    /// When it stops being true, if that is known.
    pub(crate) until: Option<DateTime<Utc>>,
    /// How long the condition has to hold until it fires.
    hold: TimeDelta,
    labels: Vec<(&'static str, String)>,
    summary: String,
}

/// The alerts on one object.
type AlertRule = fn(&Value) -> Vec<Alert>;

pub(crate) const RULES: [(&ResourceType, AlertRule); 4] = [
    (&CLUSTEROPERATORS, of_operator),
    (&NODES, of_node),
    (&PDBS, |budget| of_budget(budget).into_iter().collect()),
    (&CLUSTERVERSIONS, |version| not_upgradeable(version).into_iter().collect()),
];

/// How long both warnings of an ordinary update are pending.
const LOAD_HOLD: TimeDelta = TimeDelta::minutes(10);
/// How long the control plane stays busy after its update.
const LOAD_AFTER_UPDATE: TimeDelta = TimeDelta::minutes(5);
/// How long capacity is short from the start of a drain.
const SHORTAGE: TimeDelta = TimeDelta::minutes(15);

/// The current alerts on objects, and all others that are known, past and future.
pub(crate) fn all(store: &Store, scripted: &[AlertShape], faults: &[FaultSpan]) -> Vec<Alert> {
    let epoch = store.clock().epoch();
    let summary = "An alert that should always be firing to certify that Alertmanager is working \
         properly.";
    let mut all = vec![Alert::new(["Watchdog", "none", MONITORING, summary], epoch)];
    for (resource, rule) in RULES {
        all.extend(store.list(resource).iter().flat_map(|object| rule(object)));
    }
    all.extend(of_updates(store));
    all.extend(of_drains(store));
    all.extend(scripted.iter().map(|alert| of_shape(alert, epoch)));
    all.extend(faults.iter().filter_map(of_fault));
    all
}

impl Alert {
    /// One that fires at once and does not end.
    fn new([name, severity, namespace, summary]: [&str; 4], since: DateTime<Utc>) -> Self {
        let namespace = (!namespace.is_empty()).then(|| ("namespace", namespace.to_owned()));
        Self {
            name: name.into(),
            severity: severity.into(),
            since,
            until: None,
            hold: TimeDelta::zero(),
            labels: namespace.into_iter().collect(),
            summary: summary.into(),
        }
    }

    /// Whether it is pending or firing.
    pub(crate) fn is_active(&self, now: DateTime<Utc>) -> bool {
        self.since <= now && self.until.is_none_or(|until| now < until)
    }

    pub(crate) fn fired_between(&self, from: DateTime<Utc>, to: DateTime<Utc>) -> bool {
        let fires = self.since + self.hold;
        fires <= to && self.until.is_none_or(|until| fires.max(from) < until)
    }

    pub(crate) fn labels(&self) -> Value {
        let mut labels = json!({ "alertname": self.name, "severity": self.severity });
        for (key, value) in &self.labels {
            labels[*key] = json!(value);
        }
        labels
    }

    /// As a Prometheus lists it that has run since `started`.
    pub(crate) fn to_value(&self, started: Option<DateTime<Utc>>, now: DateTime<Utc>) -> Value {
        let since = started.map_or(self.since, |started| started.max(self.since));
        let state = if now - since >= self.hold { "firing" } else { "pending" };
        json!({
            "labels": self.labels(),
            "annotations": { "summary": self.summary },
            "state": state,
            "activeAt": rfc3339(since),
            "value": "1e+00",
        })
    }
}

/// The control plane is busy in each update.
fn of_updates(store: &Store) -> Vec<Alert> {
    let texts = [
        "HighOverallControlPlaneCPU",
        "warning",
        "openshift-kube-apiserver",
        "The control plane's CPU use is too high to survive the loss of a node.",
    ];
    let version = store.get(&CLUSTERVERSIONS, None, "version");
    let history = version.iter().filter_map(|v| v["status"]["history"].as_array());
    let alert = |update: &Value| {
        let since = time(update, "/startedTime")?;
        Some(Alert {
            until: time(update, "/completionTime").map(|at| at + LOAD_AFTER_UPDATE),
            hold: LOAD_HOLD,
            ..Alert::new(texts, since)
        })
    };
    history.flatten().filter_map(alert).collect()
}

/// Capacity is short while workers are drained. Drains in close succession make one alert.
fn of_drains(store: &Store) -> Vec<Alert> {
    let texts = [
        "KubeCPUOvercommit",
        "warning",
        "kube-system",
        "Cluster has overcommitted CPU resource requests.",
    ];
    let mut all: Vec<Alert> = vec![];
    let disruptions = store.disruptions.all().into_iter();
    for drain in disruptions.filter(|one| one.kind == Kind::Drain && one.pool != "master") {
        let until = Some(drain.at + SHORTAGE);
        match all.last_mut().filter(|last| last.is_active(drain.at)) {
            Some(last) => last.until = until,
            None => all.push(Alert { until, hold: LOAD_HOLD, ..Alert::new(texts, drain.at) }),
        }
    }
    all
}

/// When a condition entered this status.
fn holds(object: &Value, kind: &str, status: &str) -> Option<DateTime<Utc>> {
    condition(object, kind)
        .filter(|c| c["status"] == status)
        .and_then(|c| time(c, "/lastTransitionTime"))
}

fn of_operator(operator: &Value) -> Vec<Alert> {
    let of = |kind: &str,
              status: &str,
              alert: (&'static str, &'static str),
              minutes: i64,
              what: &str| {
        let since = holds(operator, kind, status)?;
        let reason = condition(operator, kind).map_or("", |c| text(c, "/reason"));
        Some(Alert {
            name: alert.0.into(),
            severity: alert.1.into(),
            until: None,
            since,
            hold: TimeDelta::minutes(minutes),
            labels: vec![
                ("namespace", "openshift-cluster-version".into()),
                ("name", name(operator).into()),
                ("reason", reason.into()),
            ],
            summary: format!(
                "Cluster operator {} has been {what} for {minutes} minutes.",
                name(operator)
            ),
        })
    };
    let down = of("Available", "False", ("ClusterOperatorDown", "critical"), 10, "unavailable");
    let degraded = of("Degraded", "True", ("ClusterOperatorDegraded", "warning"), 30, "degraded");
    down.into_iter().chain(degraded).collect()
}

fn of_node(node: &Value) -> Vec<Alert> {
    let mut all = vec![];
    let silent = holds(node, "Ready", "Unknown").or_else(|| holds(node, "Ready", "False"));
    all.extend(silent.map(|since| Alert {
        name: "KubeNodeNotReady".into(),
        severity: "warning".into(),
        until: None,
        since,
        hold: TimeDelta::minutes(15),
        labels: vec![("namespace", MONITORING.into()), ("node", name(node).into())],
        summary: "Node is not ready.".into(),
    }));
    let reason = annotation(node, &mco("reason"));
    if annotation(node, &mco("state")) == "Degraded" && reason.starts_with("failed to drain") {
        all.push(Alert {
            name: "MCCDrainError".into(),
            severity: "warning".into(),
            until: None,
            since: cordoned_at(node).unwrap_or(DateTime::UNIX_EPOCH) + TimeDelta::hours(1),
            hold: TimeDelta::zero(),
            labels: vec![
                ("namespace", "openshift-machine-config-operator".into()),
                ("exported_node", name(node).into()),
            ],
            summary: "Drain failed on a node, updates may be blocked. For more details check \
                 MachineConfigController pod logs."
                .into(),
        });
    }
    all
}

/// When a node was cordoned for its drain.
fn cordoned_at(node: &Value) -> Option<DateTime<Utc>> {
    let taints = node["spec"]["taints"].as_array()?;
    taints
        .iter()
        .find(|t| t["key"] == "node.kubernetes.io/unschedulable")
        .and_then(|t| time(t, "/timeAdded"))
}

fn of_budget(budget: &Value) -> Option<Alert> {
    let count = |key: &str| budget["status"][key].as_u64().unwrap_or(0);
    let expected = count("expectedPods");
    let healthy = count("currentHealthy");
    let desired = count("desiredHealthy");
    let since = holds(budget, "DisruptionAllowed", "False").filter(|_| expected > 0)?;
    let (alert, severity, minutes, what) = if healthy < desired {
        (
            "PodDisruptionBudgetLimit",
            "critical",
            15,
            "below the minimum that its disruption budget allows",
        )
    } else {
        (
            "PodDisruptionBudgetAtLimit",
            "warning",
            60,
            "at the minimum that its disruption budget allows",
        )
    };
    Some(Alert {
        name: alert.into(),
        severity: severity.into(),
        until: None,
        since,
        hold: TimeDelta::minutes(minutes),
        labels: vec![
            ("namespace", namespace(budget).into()),
            ("poddisruptionbudget", name(budget).into()),
        ],
        summary: format!("The number of healthy pods is {what}."),
    })
}

fn not_upgradeable(version: &Value) -> Option<Alert> {
    let since = holds(version, "Upgradeable", "False")?;
    Some(Alert {
        name: "ClusterNotUpgradeable".into(),
        severity: "info".into(),
        until: None,
        since,
        hold: TimeDelta::minutes(60),
        labels: vec![("namespace", "openshift-cluster-version".into()), ("name", "version".into())],
        summary:
            "One or more cluster operators have been blocking minor version cluster upgrades for \
             at least an hour."
                .into(),
    })
}

fn of_shape(alert: &AlertShape, epoch: DateTime<Utc>) -> Alert {
    let since = epoch + minutes(alert.from_minutes);
    let texts = [&alert.name, &alert.severity, &alert.namespace, &alert.summary];
    Alert {
        until: alert.minutes.map(|lasts| since + minutes(lasts)),
        ..Alert::new(texts.map(String::as_str), since)
    }
}

fn of_fault(span: &FaultSpan) -> Option<Alert> {
    let WorldFault::AlertFires { name, severity, namespace, pending_minutes, .. } = &span.fault
    else {
        return None;
    };
    let texts = [name.as_str(), severity, namespace, "The scenario raised it."];
    Some(Alert { until: span.to, hold: minutes(*pending_minutes), ..Alert::new(texts, span.from) })
}
