//! The monitoring Routes: tokens, alerts over time, and silences.

use chrono::TimeDelta;
use http::Method;
use serde_json::{Value, json};
use windlass_sim::scenario::{MonitoringFailure, When, WorldFault};
use windlass_sim::store::resources::SERVICEACCOUNTS;
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    advance_minutes, call, condition_status, pause, pool, prepare, request_update, small, start,
    until, with_hazard,
};

const ALERTS: &str = "/api/v1/alerts";
const SILENCES: &str = "/api/v2/silences";
const TOKEN: &str = "/api/v1/namespaces/default/serviceaccounts/reader/token";

async fn token(sim: &Sim, path: &str, seconds: u32) -> (u16, String) {
    let account = json!({ "metadata": { "name": "reader", "namespace": "default" } });
    sim.store().restore(&SERVICEACCOUNTS, account);
    let body = json!({ "spec": { "expirationSeconds": seconds } });
    let (code, reply) = call(sim, Method::POST, path, "", &body).await.expect("a reply");
    let token = reply["status"]["token"].as_str().unwrap_or_default();
    (code, token.to_owned())
}

/// Sends a request with a new token.
async fn send(sim: &Sim, method: Method, path: &str, body: &Value) -> Option<(u16, Value)> {
    call(sim, method, path, &token(sim, TOKEN, 600).await.1, body).await
}

async fn get(sim: &Sim, path: &str) -> (u16, Value) {
    send(sim, Method::GET, path, &Value::Null).await.expect("a reply")
}

/// The state of the alert of this name; empty if there is none.
async fn state(sim: &Sim, name: &str) -> String {
    let (code, reply) = get(sim, ALERTS).await;
    assert_eq!(code, 200, "{reply}");
    let mut all = reply["data"]["alerts"].as_array().expect("a list").iter();
    let found = all.find(|alert| alert["labels"]["alertname"] == name);
    found.and_then(|a| a["state"].as_str()).unwrap_or_default().to_owned()
}

/// The names of the alerts that fired in the last minutes.
async fn fired(sim: &Sim, minutes: u32) -> Vec<String> {
    let query = format!("max_over_time(ALERTS{{alertstate=\"firing\"}}[{}s])", minutes * 60);
    let query: String = form_urlencoded::byte_serialize(query.as_bytes()).collect();
    let (_, reply) = get(sim, &format!("/api/v1/query?query={query}")).await;
    let all = reply["data"]["result"].as_array().expect("a vector").iter();
    all.filter_map(|series| Some(series["metric"]["alertname"].as_str()?.to_owned())).collect()
}

/// A silence that began a minute ago and lasts this long.
fn silence(sim: &Sim, minutes: i64) -> Value {
    let now = sim.clock().now();
    json!({
        "matchers": [
            { "name": "severity", "value": "warning|info", "isRegex": true },
            { "name": "alertname", "value": "Watchdog", "isRegex": false, "isEqual": false },
        ],
        "startsAt": now - TimeDelta::minutes(1),
        "endsAt": now + TimeDelta::minutes(minutes),
        "createdBy": "test",
        "comment": "maintenance",
    })
}

async fn post(sim: &Sim, silence: &Value) -> (u16, String) {
    let (code, reply) = send(sim, Method::POST, SILENCES, silence).await.expect("a reply");
    (code, reply["silenceID"].as_str().unwrap_or_default().to_owned())
}

async fn delete(sim: &Sim, id: &str) -> u16 {
    let path = format!("/api/v2/silence/{id}");
    send(sim, Method::DELETE, &path, &Value::Null).await.expect("a reply").0
}

fn failing(how: MonitoringFailure, after_minutes: f64, minutes: f64) -> WorldFault {
    let when = When { after_minutes, ..When::default() };
    let minutes = Some(minutes);
    WorldFault::MonitoringFails { when, how, minutes }
}

#[tokio::test(start_paused = true)]
async fn both_routes_require_a_token_that_has_not_expired() {
    let sim = start(small(), vec![]);
    let missing = "/api/v1/namespaces/default/serviceaccounts/missing/token";
    assert_eq!(token(&sim, missing, 600).await.0, 404);
    assert_eq!(token(&sim, TOKEN, 599).await.0, 422);
    let (_, issued) = token(&sim, TOKEN, 600).await;
    let issued = issued.as_str();
    for (minutes, token, expected) in
        [(0, "", 401), (0, "other", 401), (9, issued, 200), (1, issued, 401)]
    {
        advance_minutes(&sim, minutes).await;
        for path in [ALERTS, SILENCES] {
            let reply = call(&sim, Method::GET, path, token, &Value::Null).await;
            assert_eq!(reply.expect("a reply").0, expected, "{path} with {token:?}");
        }
    }
    assert!(sim.audit().records().is_empty(), "a token is not a change");
}

#[tokio::test(start_paused = true)]
async fn an_update_raises_warnings_and_its_rollout_the_scripted_alert() {
    let sim = with_hazard(small(), 65);
    prepare(&sim).await;
    request_update(&sim, "4.17.11").await;
    for (minutes, expected) in [(5, "pending"), (10, "firing"), (600, "")] {
        advance_minutes(&sim, minutes).await;
        assert_eq!(state(&sim, "HighOverallControlPlaneCPU").await, expected);
        assert_eq!(state(&sim, "etcdMembersDown").await, "");
    }
    pause(&sim, "worker", false).await;
    advance_minutes(&sim, 12).await;
    for alert in ["KubeCPUOvercommit", "etcdMembersDown", "Watchdog"] {
        assert_eq!(state(&sim, alert).await, "firing", "{alert}");
    }
    let is_done = |sim: &Sim| condition_status(&pool(sim, "worker"), "Updated") == "True";
    until(&sim, 120, "the rollout", is_done).await;
    advance_minutes(&sim, 120).await;
    for alert in ["KubeCPUOvercommit", "etcdMembersDown"] {
        assert_eq!(state(&sim, alert).await, "", "{alert}");
        assert!(fired(&sim, 240).await.contains(&alert.to_owned()), "{alert}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_range_query_finds_what_fired_and_not_what_was_only_pending() {
    let degraded = |operator: &str, minutes| WorldFault::OperatorDegraded {
        when: When::default(),
        operator: operator.into(),
        reason: "Broken".into(),
        message: "it is broken".into(),
        minutes: Some(minutes),
    };
    let sim = start(small(), vec![degraded("dns", 40.0), degraded("console", 20.0)]);
    advance_minutes(&sim, 60).await;
    assert_eq!(fired(&sim, 60).await, ["Watchdog", "ClusterOperatorDegraded"]);
    assert_eq!(fired(&sim, 15).await, ["Watchdog"]);
}

#[tokio::test(start_paused = true)]
async fn a_restarted_prometheus_has_no_alerts_and_then_pending_ones() {
    let alert = WorldFault::AlertFires {
        when: When::default(),
        name: "Slow".into(),
        severity: "critical".into(),
        namespace: "openshift-etcd".into(),
        pending_minutes: 10.0,
        minutes: None,
    };
    let restart = failing(MonitoringFailure::NoAlerts, 20.0, 5.0);
    let sim = start(small(), vec![alert, restart]);
    for (minutes, expected) in [
        (15, ["firing", "firing"]),
        (7, ["", ""]),
        (5, ["firing", "pending"]),
        (10, ["firing", "firing"]),
    ] {
        advance_minutes(&sim, minutes).await;
        let seen = [state(&sim, "Watchdog").await, state(&sim, "Slow").await];
        assert_eq!(seen, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn routes_fail_as_scripted_and_recover() {
    for (how, expected) in [
        (MonitoringFailure::Unreachable, [503, 503]),
        (MonitoringFailure::Forbidden, [403, 403]),
        (MonitoringFailure::AlertmanagerDown, [200, 503]),
    ] {
        let sim = start(small(), vec![failing(how, 0.0, 5.0)]);
        for expected in [expected, [200, 200]] {
            advance_minutes(&sim, 3).await;
            let seen = [get(&sim, ALERTS).await.0, get(&sim, SILENCES).await.0];
            assert_eq!(seen, expected, "{how:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_silence_keeps_its_id_only_with_its_stored_start() {
    let sim = start(small(), vec![]);
    let began = sim.clock().now();
    let (_, first) = post(&sim, &silence(&sim, 30)).await;
    sim.monitoring().lose_replies(1);
    assert_eq!(send(&sim, Method::POST, SILENCES, &silence(&sim, 5)).await, None);
    assert_eq!(sim.monitoring().silences_at(began).len(), 2, "a duplicate");
    advance_minutes(&sim, 10).await;
    let (_, mut stored) = get(&sim, &format!("/api/v2/silence/{first}")).await;
    stored["endsAt"] = silence(&sim, 30)["endsAt"].clone();
    assert_eq!(post(&sim, &stored).await, (200, first.clone()));
    stored["startsAt"] = json!(began - TimeDelta::minutes(1));
    let (code, second) = post(&sim, &stored).await;
    assert!(code == 200 && second != first);
    let (_, listed) = get(&sim, SILENCES).await;
    let states = [0, 1, 2].map(|at| listed[at]["status"]["state"].clone());
    assert_eq!(states, ["active", "expired", "expired"]);
    advance_minutes(&sim, 10).await;
    assert_eq!([delete(&sim, &second).await, delete(&sim, &second).await], [200, 200]);
    let active = |minutes| sim.monitoring().silences_at(began + TimeDelta::minutes(minutes));
    let ids = |minutes| active(minutes).into_iter().map(|s| s.id).collect::<Vec<_>>();
    assert_eq!([ids(7), ids(15), ids(25)], [vec![first], vec![second], vec![]]);
    let covers = |severity: &str| active(7)[0].matches(&json!({ "severity": severity }));
    assert!(covers("info") && !covers("critical") && !covers("informal"));
}

#[tokio::test(start_paused = true)]
async fn invalid_silences_are_refused() {
    let sim = start(small(), vec![]);
    let regex = |value: &str| json!([{ "name": "a", "value": value, "isRegex": true }]);
    for (field, value, expected) in [
        ("endsAt", json!(sim.clock().now() - TimeDelta::seconds(1)), 400),
        ("matchers", regex("("), 400),
        ("matchers", regex(".*"), 400),
        ("comment", Value::Null, 422),
    ] {
        let mut body = silence(&sim, 30);
        body[field] = value;
        assert_eq!(post(&sim, &body).await.0, expected, "{body}");
    }
    assert_eq!(sim.monitoring().silences(), []);
}

#[tokio::test(start_paused = true)]
async fn a_restart_loses_silences_and_their_ids() {
    for (version, deletion) in [("4.14.30", 500), ("4.16.21", 404)] {
        let restart = failing(MonitoringFailure::AlertmanagerRestarts, 5.0, 0.0);
        let shape = ClusterShape::with_version(small(), version);
        let sim = start(shape, vec![restart]);
        let began = sim.clock().now();
        let mut body = silence(&sim, 30);
        let (_, id) = post(&sim, &body).await;
        advance_minutes(&sim, 10).await;
        assert_eq!(get(&sim, SILENCES).await, (200, json!([])));
        body["id"] = json!(id);
        assert_eq!([post(&sim, &body).await.0, delete(&sim, &id).await], [404, deletion]);
        post(&sim, &silence(&sim, 30)).await;
        let all = sim.monitoring().silences();
        assert!(all[0].is_lost && !all[1].is_lost);
        assert_eq!((all[0].ends_at - began).num_minutes(), 5);
    }
}
