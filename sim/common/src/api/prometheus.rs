//! The monitoring API: `alerts`, and instant queries of the few simulated series.

use bytes::Bytes;
use chrono::{DateTime, TimeDelta, Utc};
use http::request::Parts;
use http::{Method, header};
use serde_json::{Value, json};

use super::reply::{self, Reply};
use super::request::header_text;
use crate::monitoring::{Matcher, Monitoring};
use crate::store::ApiError;

/// The path prefix of a Prometheus API for health probes, which needs no Route.
pub const PROMETHEUS_PATH: &str = "/prometheus";

/// Serves a request under [`PROMETHEUS_PATH`].
pub(super) fn answer_probe(
    monitoring: &Monitoring,
    parts: &Parts,
    body: &Bytes,
    now: DateTime<Utc>,
) -> Result<Reply, ApiError> {
    let given = header_text(&parts.headers, header::AUTHORIZATION);
    let required = monitoring.state().probe_token.clone();
    if required.is_some_and(|token| given != format!("Bearer {token}")) {
        return Err(ApiError::new(401, "Unauthorized", "Unauthorized"));
    }
    let path = parts.uri.path().trim_start_matches(PROMETHEUS_PATH);
    answer(monitoring, path.trim_end_matches('/'), parts, body, now)
}

pub(super) fn answer(
    monitoring: &Monitoring,
    path: &str,
    parts: &Parts,
    body: &Bytes,
    now: DateTime<Utc>,
) -> Result<Reply, ApiError> {
    match path {
        "/-/healthy" | "/-/ready" => Ok(reply::text("ok")),
        "/api/v1/alerts" => Ok(success(&json!({ "alerts": monitoring.active() }))),
        "/api/v1/query" => Ok(query(monitoring, parts, body, now)),
        _ => Err(ApiError::no_such_path()),
    }
}

fn query(monitoring: &Monitoring, parts: &Parts, body: &Bytes, now: DateTime<Utc>) -> Reply {
    let form = if parts.method == Method::POST {
        body.as_ref()
    } else {
        parts.uri.query().unwrap_or_default().as_bytes()
    };
    let query = form_urlencoded::parse(form)
        .find(|(key, _)| key == "query")
        .map(|(_, value)| value.into_owned());
    let Some(query) = query.filter(|q| !q.trim().is_empty()) else {
        return failure(
            "invalid parameter \"query\": unknown position: parse error: no expression found in \
             input",
        );
    };
    match MetricSelector::parse(&query) {
        Ok(selector) => {
            let series = select(monitoring, &selector, now);
            success(&json!({ "resultType": "vector", "result": series }))
        }
        Err(error) => failure(&format!("invalid parameter \"query\": 1:1: parse error: {error}")),
    }
}

fn select(monitoring: &Monitoring, selector: &MetricSelector, now: DateTime<Utc>) -> Vec<Value> {
    let sample =
        |labels: Value, value: &str| json!({ "metric": labels, "value": [now.timestamp(), value] });
    let series: Vec<Value> = match (selector.metric.as_str(), selector.range) {
        ("ALERTS", None) => {
            let labelled = |alert: Value| {
                let mut labels = alert["labels"].clone();
                labels["__name__"] = json!("ALERTS");
                labels["alertstate"] = alert["state"].clone();
                labels
            };
            monitoring.active().into_iter().map(labelled).collect()
        }
        // Only firing alerts are remembered.
        ("ALERTS", Some(range)) => {
            let mut fired = monitoring.fired_since(now - range);
            for labels in &mut fired {
                labels["alertstate"] = json!("firing");
            }
            fired
        }
        // An unknown risk has no series, which leaves its verdict open.
        ("windlass_sim_risk", _) => {
            let named = selector.matchers.iter().find(|m| m.name == "name");
            let applies = named.and_then(|named| monitoring.risk(&named.value));
            let value = applies.map(|applies| sample(json!({}), if applies { "1" } else { "0" }));
            return value.into_iter().collect();
        }
        _ => vec![],
    };
    let selected = series.into_iter().filter(|labels| selector.selects(labels));
    selected.map(|labels| sample(labels, "1")).collect()
}

fn success(data: &Value) -> Reply {
    reply::json(200, &json!({ "status": "success", "data": data }))
}

fn failure(error: &str) -> Reply {
    reply::json(400, &json!({ "status": "error", "errorType": "bad_data", "error": error }))
}

/// The only supported query: a metric with label matchers. It stands alone, inside `group(…)`, or
/// inside `max_over_time(…[Ns])`.
#[derive(Debug, PartialEq, Eq)]
struct MetricSelector {
    metric: String,
    matchers: Vec<Matcher>,
    range: Option<TimeDelta>,
}

impl MetricSelector {
    fn parse(query: &str) -> Result<Self, String> {
        let query = query.trim();
        let inside = |function: &str| query.strip_prefix(function)?.strip_suffix(')');
        let ranged = inside("max_over_time(").and_then(|inner| {
            let (selector, seconds) = inner.strip_suffix("s]")?.rsplit_once('[')?;
            let seconds: u32 = seconds.parse().ok()?;
            Some((selector, Some(TimeDelta::seconds(seconds.into()))))
        });
        let (inner, range) = ranged.unwrap_or((inside("group(").unwrap_or(query), None));
        let inner = inner.trim();
        let (metric, matchers) = match inner.split_once('{') {
            None => (inner, ""),
            Some((metric, rest)) => {
                (metric.trim(), rest.strip_suffix('}').ok_or("unclosed left brace")?)
            }
        };
        let named = metric.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | ':'));
        if metric.is_empty() || !named {
            return Err(format!(
                "the simulated Prometheus does not support the expression {query:?}"
            ));
        }
        Ok(Self { metric: metric.to_owned(), matchers: Matcher::parse_all(matchers)?, range })
    }

    fn selects(&self, labels: &Value) -> bool {
        self.matchers.iter().all(|matcher| matcher.matches(labels))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(query: &str, labels: &Value, expected: Result<bool, &str>) {
        let seen = MetricSelector::parse(query).map(|s| s.selects(labels));
        match (seen, expected) {
            (Ok(seen), Ok(expected)) => assert_eq!(seen, expected, "{query}"),
            (Err(seen), Err(expected)) => assert!(seen.contains(expected), "{query}: {seen}"),
            (seen, expected) => assert_eq!(seen.map_err(|_| "another error"), expected, "{query}"),
        }
    }

    #[test]
    fn label_matchers_select() {
        let labels =
            json!({ "alertname": "KubeNodeNotReady", "severity": "warning", "node": "worker-0" });
        check("ALERTS", &labels, Ok(true));
        check("ALERTS{severity=\"warning\"}", &labels, Ok(true));
        check("ALERTS{ severity = \"critical\" }", &labels, Ok(false));
        check("ALERTS{severity!=\"critical\", node=~\"worker-.*\"}", &labels, Ok(true));
        check("ALERTS{severity=~\"critical|warning\"}", &labels, Ok(true));
        check("ALERTS{alertname!~\"Watchdog|KubeNode.+\"}", &labels, Ok(false));
        check("group(ALERTS{namespace=\"\"})", &labels, Ok(true));
        check("ALERTS{severity=\"warning\"", &labels, Err("unclosed"));
        check("ALERTS{severity=warning}", &labels, Err("quotes"));
        check("sum(rate(up[5m]))", &labels, Err("does not support the expression"));
    }
}
