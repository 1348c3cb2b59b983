//! Reads the answers of Prometheus and Thanos, for the alert checks and for probes.

use std::collections::BTreeMap;

use chrono::DateTime;
use serde::Deserialize;
use windlass_cluster::http_get::HttpResponse;
use windlass_cluster::views::nullable;
use windlass_engine::Timestamp;

use super::recorded::bracketed;
use super::settings::{AlertSettings, WATCHDOG};
use crate::health::trimmed;

pub const ALERTS_PATH: &str = "/api/v1/alerts";

/// [`PrometheusAlert::is_of_platform`], for Alertmanager.
pub(super) const PLATFORM_NAMESPACES: &str = "openshift|openshift-.*|kube-.*|default|";

/// Alerts caused by paused pools through 4.12, which would block the update indefinitely
/// (openshift/managed-upgrade-operator #112). The underlying certificate deadline is monitored
/// separately.
pub const RAISED_BY_US: [&str; 1] = ["MachineConfigControllerPausedPoolKubeletCA"];

/// Not critical, but they tell that a drain or a reboot may hang.
const SLOW_UPDATES: [&str; 8] = [
    "KubeContainerWaiting",
    "KubeNodeNotReady",
    "KubeNodeReadinessFlapping",
    "KubeNodeUnreachable",
    "KubeletHealthState",
    "PodDisruptionBudgetAtLimit",
    "VMCannotBeEvicted",
    "VirtHandlerDaemonSetRolloutFailing",
];

#[derive(Deserialize)]
struct PrometheusReply {
    #[serde(default)]
    status: String,
    #[serde(default)]
    error: String,
    #[serde(default)]
    data: ReplyData,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ReplyData {
    #[serde(deserialize_with = "nullable")]
    alerts: Vec<PrometheusAlert>,
    /// The series of a query.
    #[serde(deserialize_with = "nullable")]
    result: Vec<PrometheusAlert>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PrometheusAlert {
    #[serde(alias = "metric", deserialize_with = "nullable")]
    labels: BTreeMap<String, String>,
    #[serde(deserialize_with = "nullable")]
    annotations: BTreeMap<String, String>,
    state: String,
    active_at: String,
}

/// The pending and firing alerts, sorted. A Prometheus that has just started, or has no rules, also
/// lists none, so only an answer with `Watchdog` counts.
pub fn active(answer: &HttpResponse) -> Result<Vec<PrometheusAlert>, String> {
    trusted(data(answer)?.alerts)
}

pub(super) fn trusted(mut alerts: Vec<PrometheusAlert>) -> Result<Vec<PrometheusAlert>, String> {
    if !alerts.iter().any(|alert| alert.name() == WATCHDOG && alert.is_firing()) {
        return Err(format!("the alert {WATCHDOG} is not firing, so others may be missing too"));
    }
    alerts.sort();
    Ok(alerts)
}

/// Asks for the alerts that have fired in the last `seconds`, also if they have resolved.
pub(super) fn fired_path(seconds: u64) -> String {
    format!(
        "/api/v1/query?query=max_over_time(ALERTS%7Balertstate%3D%22firing%22%7D%5B{seconds}s%5D)"
    )
}

pub(super) fn fired(answer: &HttpResponse) -> Result<Vec<PrometheusAlert>, String> {
    Ok(data(answer)?.result)
}

fn data(answer: &HttpResponse) -> Result<ReplyData, String> {
    let reply: Result<PrometheusReply, _> = serde_json::from_slice(&answer.body);
    match (answer.status.as_u16(), reply) {
        (200, Ok(reply)) if reply.status == "success" => Ok(reply.data),
        (200, Ok(reply)) => {
            Err(format!("it answered {:?}: {}", reply.status, trimmed(&reply.error)))
        }
        (200, Err(error)) => Err(format!("it did not answer with alerts: {error}")),
        _ => Err(refusal(answer)),
    }
}

/// A router answers with a whole page, which says nothing.
pub(super) fn refusal(answer: &HttpResponse) -> String {
    let code = answer.status.as_u16();
    match trimmed(&String::from_utf8_lossy(&answer.body)) {
        said if said.is_empty() || said.starts_with('<') => format!("it answered {code}"),
        said => format!("it answered {code}: {said}"),
    }
}

impl PrometheusAlert {
    fn label(&self, key: &str) -> &str {
        self.labels.get(key).map_or_default(String::as_str)
    }

    pub fn name(&self) -> &str {
        self.label("alertname")
    }

    pub fn is_firing(&self) -> bool {
        self.state == "firing"
    }

    pub fn is_critical(&self) -> bool {
        self.label("severity") == "critical"
    }

    pub(super) fn is_warning(&self) -> bool {
        self.label("severity") == "warning"
    }

    /// The rules of tenants always set a namespace.
    fn is_of_platform(&self) -> bool {
        let namespace = self.label("namespace");
        matches!(namespace, "" | "default" | "openshift")
            || namespace.starts_with("openshift-")
            || namespace.starts_with("kube-")
    }

    fn is_named(&self, names: &[impl AsRef<str>]) -> bool {
        names.iter().any(|name| name.as_ref() == self.name())
    }

    /// Whether it stops a run under `--alerts block`, once it fires.
    pub(super) fn counts(&self, settings: &AlertSettings) -> bool {
        let is_grave = self.is_critical() && self.is_of_platform() && !self.is_named(&RAISED_BY_US);
        (is_grave || self.is_named(&settings.block)) && !self.is_named(&settings.accept)
    }

    pub(super) fn slows_updates(&self, settings: &AlertSettings) -> bool {
        (self.is_named(&SLOW_UPDATES) || self.label("openShiftUpdatePrecheck") == "true")
            && !self.is_named(&settings.accept)
    }

    /// `Watchdog` and its like only steer Alertmanager.
    pub(super) fn is_news(&self) -> bool {
        self.label("severity") != "none" && self.name() != WATCHDOG
    }

    pub(super) fn active_since(&self) -> Option<Timestamp> {
        let at = DateTime::parse_from_rfc3339(&self.active_at).ok()?;
        Some(at.to_utc().into())
    }

    /// `KubeNodeNotReady (warning, node worker-0)`. It identifies the alert across a drain, so it
    /// has no pod. Runs compare it with recorded subjects, so its form must not change.
    pub(super) fn subject(&self) -> String {
        let severity = self.labels.get("severity").cloned();
        let whose = self.whose(&["namespace", "name", "node", "poddisruptionbudget"]);
        let details: Vec<String> = severity.into_iter().chain(whose).collect();
        trimmed(&format!("{}{}", self.name(), bracketed(&details)))
    }

    pub fn describe(&self) -> String {
        let keys = ["namespace", "name", "node", "poddisruptionbudget", "pod", "job"];
        let whose = bracketed(&self.whose(&keys));
        let name = self.name();
        let since = &self.active_at;
        trimmed(&format!("{name} has been firing since {since}{whose}")) + &self.summary()
    }

    /// With a leading colon, or empty.
    pub(super) fn summary(&self) -> String {
        ["summary", "message", "description"]
            .into_iter()
            .find_map(|key| self.annotations.get(key))
            .map_or_default(|text| format!(": {}", trimmed(text)))
    }

    fn whose(&self, keys: &[&str]) -> Vec<String> {
        let pair = |key: &&str| Some(format!("{key} {}", self.labels.get(*key)?));
        keys.iter().filter_map(pair).collect()
    }
}

#[cfg(test)]
mod tests {
    use http::StatusCode;
    use serde_json::json;

    use super::*;

    /// upstream: watchdog-fires
    #[test]
    fn an_invalid_or_blind_answer_is_not_treated_as_no_alerts() {
        let check = |code: u16, body: &str, expect: &str| {
            let answer = HttpResponse {
                status: StatusCode::from_u16(code).unwrap(),
                body: body.as_bytes().to_vec(),
            };
            let error = active(&answer).unwrap_err();
            assert!(error.contains(expect), "{error}");
        };
        check(302, "<a>", "it answered 302");
        check(200, "<html>", "did not answer with alerts");
        let failed = r#"{"status": "error", "error": "query timed out"}"#;
        check(200, failed, "query timed out");
        check(200, "{}", "it answered \"\"");
        check(503, "starting\nup", "it answered 503: starting up");
        let pending = json!([{"labels": {"alertname": WATCHDOG}, "state": "pending"}]);
        for alerts in [json!(null), json!([]), pending] {
            let blind = json!({"status": "success", "data": {"alerts": alerts}});
            check(200, &blind.to_string(), "Watchdog is not firing");
        }
    }

    #[test]
    fn critical_alerts_of_the_platform_count_and_names_override_that() {
        let settings = AlertSettings {
            accept: vec!["Old".to_owned()],
            block: vec!["CheckoutSlow".to_owned()],
            ..AlertSettings::default()
        };
        let check = |name: &str, severity: &str, namespace: &str, expect: bool| {
            let labels = json!({"alertname": name, "severity": severity, "namespace": namespace});
            let alert: PrometheusAlert = serde_json::from_value(json!({"labels": labels})).unwrap();
            assert_eq!(alert.counts(&settings), expect, "{labels}");
        };
        check("etcdMembersDown", "critical", "openshift-etcd", true);
        check("KubeAPIDown", "critical", "", true);
        check("TargetDown", "warning", "kube-system", false);
        check("CheckoutDown", "critical", "openshiftshop", false);
        check("CheckoutSlow", "warning", "shop", true);
        check("Old", "critical", "default", false);
        check(RAISED_BY_US[0], "critical", "", false);
    }
}
