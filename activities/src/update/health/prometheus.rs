use std::collections::BTreeMap;

use serde::Deserialize;
use windlass_cluster::Cluster;
use windlass_cluster::http_get::HttpResponse;

use super::finding::ProbeFinding;
use super::request::{ProbeCredentials, ask, trimmed};
use super::spec::PrometheusProbe;
use crate::text::list;

/// Alerts caused by paused pools through 4.12, which would block the update indefinitely
/// (openshift/managed-upgrade-operator #112). The underlying certificate deadline is monitored
/// separately.
const RAISED_BY_US: [&str; 1] = ["MachineConfigControllerPausedPoolKubeletCA"];

/// Maximum alerts listed per line.
const MAX_LISTED: usize = 10;

#[derive(Deserialize)]
struct AlertsResponse {
    #[serde(default)]
    status: String,
    #[serde(default)]
    error: String,
    #[serde(default)]
    data: Alerts,
}

#[derive(Default, Deserialize)]
struct Alerts {
    #[serde(default, deserialize_with = "windlass_cluster::views::nullable")]
    alerts: Vec<PrometheusAlert>,
}

/// An alert as returned by Prometheus.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct PrometheusAlert {
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    state: String,
    active_at: String,
}

/// Queries the firing critical alerts.
pub(super) async fn look(cluster: &Cluster, probe: &PrometheusProbe) -> ProbeFinding {
    let url = format!("{}/api/v1/alerts", probe.url.trim_end_matches('/'));
    let access = ProbeCredentials {
        token_file: probe.token_file.as_deref(),
        ca_file: probe.ca_file.as_deref(),
    };
    let alerts = ask(cluster, &url, access)
        .await
        .and_then(|answer| read(&answer));
    match alerts {
        Ok(alerts) => judge(alerts, &probe.allow),
        Err(cause) => ProbeFinding::unknown(
            "alerts",
            format!("can't be read from {}: {cause}", probe.url),
        ),
    }
}

fn read(answer: &HttpResponse) -> Result<Vec<PrometheusAlert>, String> {
    let reply: Result<AlertsResponse, _> = serde_json::from_slice(&answer.body);
    match (answer.status.as_u16(), reply) {
        (401 | 403, _) => Err(format!(
            "it answered {}; name a token_file that may read alerts",
            answer.status.as_u16()
        )),
        (200, Ok(reply)) if reply.status == "success" => Ok(reply.data.alerts),
        (200, Ok(reply)) => Err(format!(
            "it answered {:?}: {}",
            reply.status,
            trimmed(&reply.error)
        )),
        (200, Err(error)) => Err(format!("it did not answer with alerts: {error}")),
        (code, _) => Err(format!(
            "it answered {code}: {}",
            trimmed(&String::from_utf8_lossy(&answer.body))
        )),
    }
}

fn judge(mut alerts: Vec<PrometheusAlert>, allow: &[String]) -> ProbeFinding {
    alerts.retain(|alert| alert.state == "firing" && alert.label("severity") == "critical");
    alerts.sort();
    let is_known = |alert: &PrometheusAlert| {
        RAISED_BY_US.contains(&alert.name()) || allow.iter().any(|name| name == alert.name())
    };
    let (known, grave): (Vec<PrometheusAlert>, Vec<PrometheusAlert>) =
        alerts.into_iter().partition(is_known);
    if !grave.is_empty() {
        let lines: Vec<String> = grave.iter().map(PrometheusAlert::describe).collect();
        return ProbeFinding::unhealthy("alerts", list::entries(&lines, MAX_LISTED).join("; "));
    }
    let mut text = "no critical alert is firing".to_owned();
    if !known.is_empty() {
        let names: Vec<&str> = known.iter().map(PrometheusAlert::name).collect();
        text = format!("{text} except those allowed: {}", names.join(", "));
    }
    ProbeFinding::healthy("alerts", text)
}

impl PrometheusAlert {
    fn label(&self, key: &str) -> &str {
        self.labels.get(key).map(String::as_str).unwrap_or_default()
    }

    fn name(&self) -> &str {
        self.label("alertname")
    }

    fn describe(&self) -> String {
        let whose: Vec<String> = ["namespace", "name", "node", "pod", "job"]
            .into_iter()
            .filter_map(|key| self.labels.get(key).map(|value| format!("{key} {value}")))
            .collect();
        let whose = if whose.is_empty() {
            String::new()
        } else {
            format!(" ({})", whose.join(", "))
        };
        let told = ["summary", "message", "description"]
            .into_iter()
            .find_map(|key| self.annotations.get(key));
        let told = told
            .map(|text| format!(": {}", trimmed(text)))
            .unwrap_or_default();
        format!(
            "{} has been firing since {}{whose}{told}",
            self.name(),
            self.active_at
        )
    }
}

#[cfg(test)]
mod tests {
    use http::StatusCode;
    use serde_json::json;

    use super::*;

    fn alert(name: &str, severity: &str, state: &str) -> serde_json::Value {
        json!({
            "labels": {"alertname": name, "severity": severity, "namespace": "shop"},
            "state": state,
            "annotations": {"summary": "all is\n lost"},
            "activeAt": "2026-03-01T12:00:00Z",
            "value": "1e+00",
        })
    }

    /// upstream: paused-pool-alert
    #[test]
    fn critical_alerts_block_and_allowed_ones_are_listed() {
        let check = |alerts: &[serde_json::Value], expect: &str| {
            let body = json!({"status": "success", "data": {"alerts": alerts}})
                .to_string()
                .into_bytes();
            let alerts = read(&HttpResponse {
                status: StatusCode::OK,
                body,
            })
            .unwrap();
            assert_eq!(
                judge(alerts, &["TargetDown".to_owned()]).to_string(),
                expect
            );
        };
        check(&[], "alerts: no critical alert is firing");
        check(
            &[
                alert("Watchdog", "none", "firing"),
                alert("ShopDown", "warning", "firing"),
                alert("ShopDown", "critical", "pending"),
            ],
            "alerts: no critical alert is firing",
        );
        check(
            &[
                alert("ShopDown", "critical", "firing"),
                alert("TargetDown", "critical", "firing"),
            ],
            "alerts: ShopDown has been firing since 2026-03-01T12:00:00Z (namespace shop): all is \
             lost",
        );
        check(
            &[
                alert("TargetDown", "critical", "firing"),
                alert(RAISED_BY_US[0], "critical", "firing"),
            ],
            "alerts: no critical alert is firing except those allowed: \
             MachineConfigControllerPausedPoolKubeletCA, TargetDown",
        );
        check(
            &vec![alert("A", "critical", "firing"); 12],
            &format!(
                "alerts: {}and 2 more",
                "A has been firing since 2026-03-01T12:00:00Z (namespace shop): all is lost; "
                    .repeat(10)
            ),
        );
    }

    #[test]
    fn invalid_response_is_not_treated_as_no_alerts() {
        let check = |code: u16, body: &str, expect: &str| {
            let answer = HttpResponse {
                status: StatusCode::from_u16(code).unwrap(),
                body: body.as_bytes().to_vec(),
            };
            let error = read(&answer).unwrap_err();
            assert!(error.contains(expect), "{error}");
        };
        check(401, "Unauthorized", "name a token_file");
        check(302, "<a>", "it answered 302");
        check(200, "<html>", "did not answer with alerts");
        check(
            200,
            r#"{"status": "error", "error": "query timed out"}"#,
            "query timed out",
        );
        check(200, "{}", "it answered \"\"");
        check(503, "starting\nup", "it answered 503: starting up");
    }
}
