use windlass_cluster::Cluster;
use windlass_cluster::http_get::HttpResponse;
use windlass_common::text::list;

use super::finding::ProbeFinding;
use super::request::{ProbeCredentials, ask};
use super::spec::PrometheusProbe;
use crate::alerts::reading::{ALERTS_PATH, PrometheusAlert, RAISED_BY_US, active};

/// Maximum alerts listed per line.
const MAX_LISTED: usize = 10;

/// Queries the firing critical alerts.
pub(super) async fn look(cluster: &Cluster, probe: &PrometheusProbe) -> ProbeFinding {
    let url = format!("{}{ALERTS_PATH}", probe.url.trim_end_matches('/'));
    let access = ProbeCredentials {
        token_file: probe.token_file.as_deref(),
        ca_file: probe.ca_file.as_deref(),
    };
    let alerts = ask(cluster, &url, access).await.and_then(|answer| read(&answer));
    match alerts {
        Ok(alerts) => judge(alerts, &probe.allow),
        Err(cause) => {
            ProbeFinding::unknown("alerts", format!("can't be read from {}: {cause}", probe.url))
        }
    }
}

fn read(answer: &HttpResponse) -> Result<Vec<PrometheusAlert>, String> {
    match answer.status.as_u16() {
        code @ (401 | 403) => {
            Err(format!("it answered {code}; name a token_file that may read alerts"))
        }
        _ => active(answer),
    }
}

fn judge(mut alerts: Vec<PrometheusAlert>, allow: &[String]) -> ProbeFinding {
    alerts.retain(|alert| alert.is_firing() && alert.is_critical());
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
            let alerts = [alerts, &[alert("Watchdog", "none", "firing")]].concat();
            let body =
                json!({"status": "success", "data": {"alerts": alerts}}).to_string().into_bytes();
            let alerts = read(&HttpResponse { status: StatusCode::OK, body }).unwrap();
            assert_eq!(judge(alerts, &["TargetDown".to_owned()]).to_string(), expect);
        };
        check(&[], "alerts: no critical alert is firing");
        check(
            &[alert("ShopDown", "warning", "firing"), alert("ShopDown", "critical", "pending")],
            "alerts: no critical alert is firing",
        );
        check(
            &[alert("ShopDown", "critical", "firing"), alert("TargetDown", "critical", "firing")],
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
}
