//! Real Prometheus and Alertmanager on loopback, behind the routes of a simulated cluster.

use std::io::ErrorKind;
use std::path::Path;
use std::process::Stdio;

use http::Method;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};
use windlass_activities::alerts::{Baseline, FindNewAlerts, SilenceAlerts, SilenceGoal};
use windlass_cluster::Cluster;
use windlass_cluster::http_get::HttpGet;
use windlass_tests::TIMEOUT;

use super::access::{connect, reroute, run, served_cluster};
use super::*;

/// If set, a missing server fails a test instead of skipping it.
const MUST: &str = "WINDLASS_REAL_MONITORING";

const SILENCES: &str = "/api/v2/silences";

/// Killed when it is dropped.
struct MonitoringServer {
    child: Child,
    host: String,
}

async fn launch(program: &str, args: &[&str], folder: &Path) -> Option<MonitoringServer> {
    let mut command = Command::new(program);
    command.args(args).arg("--web.listen-address=127.0.0.1:0");
    command.current_dir(folder).stderr(Stdio::piped());
    let mut child = match command.kill_on_drop(true).spawn() {
        Err(error) if error.kind() == ErrorKind::NotFound && std::env::var(MUST).is_err() => {
            eprintln!("skipped: {program} is not installed");
            return None;
        }
        spawned => spawned.expect("it is installed"),
    };
    let mut log = BufReader::new(child.stderr.take().expect("it is piped")).lines();
    let host = loop {
        let line = log.next_line().await.expect("it is text");
        let line = line.expect("it runs until it listens");
        if let Some((_, host)) = line.split_once(r#""Listening on" address="#) {
            break host.trim().to_owned();
        }
    };
    tokio::spawn(
        async move { tokio::io::copy(&mut log.into_inner(), &mut tokio::io::sink()).await },
    );
    Some(MonitoringServer { child, host })
}

async fn alertmanager(folder: &Path) -> Option<MonitoringServer> {
    let config = "route: {receiver: none}\nreceivers: [{name: none}]\n";
    std::fs::write(folder.join("config.yml"), config).expect("it can be written");
    let args = ["--config.file=config.yml", "--storage.path=data", "--cluster.listen-address="];
    launch("prometheus-alertmanager", &args, folder).await
}

async fn send(cluster: &Cluster, host: &str, line: &str, body: &Value) -> (u16, Value) {
    let (method, path) = line.split_once(' ').expect("it is a request");
    let token = cluster.login_token().await.expect("the login has one");
    let body = (!body.is_null()).then(|| body.to_string());
    let request = HttpGet {
        server: format!("http://{host}").parse().expect("it is an address"),
        method: method.parse::<Method>().expect("it is a method"),
        path,
        accept: "application/json",
        headers: &[("content-type", "application/json")],
        body: body.as_ref().map(String::as_bytes),
        limit: TIMEOUT,
        token: token.as_ref(),
        ..HttpGet::default()
    };
    let answer = cluster.http_get(&request).await.expect("it answers");
    let json = serde_json::from_slice(&answer.body).unwrap_or_default();
    (answer.status.as_u16(), json)
}

async fn unexpired(cluster: &Cluster, host: &str) -> Vec<Value> {
    let (_, all) = send(cluster, host, &format!("GET {SILENCES}"), &Value::Null).await;
    let all = all.as_array().expect("it is a list").iter();
    let unexpired = all.filter(|it| it["status"]["state"] != "expired");
    unexpired.cloned().collect()
}

async fn eventually(what: &str, is_met: impl AsyncFn() -> bool) {
    let waiting = async {
        while !is_met().await {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    let waited = tokio::time::timeout(TIMEOUT, waiting).await;
    assert!(waited.is_ok(), "{what}");
}

/// upstream: alerts-series
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn prometheus_is_blind_without_rules_and_remembers_what_has_resolved() {
    let folder = tempfile::tempdir().unwrap();
    let write =
        |name: &str, json: Value| std::fs::write(folder.path().join(name), json.to_string());
    let config = json!({"global": {"evaluation_interval": "200ms"}, "rule_files": ["rule*.yml"]});
    write("config.yml", config).unwrap();
    let args = ["--config.file=config.yml", "--storage.tsdb.path=data", "--web.enable-lifecycle"];
    let Some(server) = launch("prometheus", &args, folder.path()).await else {
        return;
    };
    let fixture = served_cluster().await;
    reroute(&fixture, "thanos-querier", Some(&server.host));
    let cluster = connect(&fixture, &["127.0.0.1"]).await;
    let since = Some(Baseline {
        stage: "hop-1".to_owned(),
        at: Utc::now().into(),
        firing: Some(vec!["Old (critical)".to_owned()]),
    });
    let await_note = async |expect: &str| {
        let is_noted = async || {
            let since = since.clone();
            run(&cluster, FindNewAlerts { since }).await.notes == [expect]
        };
        eventually(expect, is_noted).await;
    };
    await_note(
        "not checked: route thanos-querier: the alert Watchdog is not firing, so others may be \
         missing too",
    )
    .await;
    let load = async |name: &str| {
        let rule = |name: &str, wait: &str| json!({"alert": name, "expr": "vector(1)", "for": wait, "labels": {"severity": "critical"}});
        let rules = ["Watchdog", "Old", name].map(|name| rule(name, "0s"));
        let rules = [&rules[..], &[rule("Pending", "1h")]].concat();
        write("rules.yml", json!({"groups": [{"name": "all", "rules": rules}]})).unwrap();
        let reloaded = send(&cluster, &server.host, "POST /-/reload", &Value::Null).await;
        assert_eq!(reloaded.0, 200);
    };
    load("Brief").await;
    await_note("new during hop-1: Brief (critical), firing at its end").await;
    load("Down").await;
    await_note("new during hop-1: Down (critical), firing at its end; Brief (critical), resolved")
        .await;
}

/// upstream: silence-updates
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_keeps_its_id_drops_duplicates_and_survives_a_killed_alertmanager() {
    let folder = tempfile::tempdir().unwrap();
    let Some(mut server) = alertmanager(folder.path()).await else {
        return;
    };
    let fixture = served_cluster().await;
    let cluster = connect(&fixture, &["127.0.0.1"]).await;
    let set = async |host: &str, goal: SilenceGoal| {
        reroute(&fixture, "alertmanager-main", Some(host));
        let names = Vec::new();
        assert_eq!(run(&cluster, SilenceAlerts { names, goal }).await, None);
        unexpired(&cluster, host).await
    };
    let lease = || SilenceGoal::Lease { stage: "hop-1".to_owned(), close: None };
    let minutes_left = |silence: &Value| {
        let end = DateTime::parse_from_rfc3339(silence["endsAt"].as_str().unwrap());
        (end.unwrap().to_utc() - Utc::now()).num_minutes()
    };
    let host = server.host.clone();
    let first = set(&host, lease()).await.remove(0);
    for (goal, expect) in [(SilenceGoal::Tail, 5..=10), (lease(), 25..=30)] {
        let found = set(&host, goal).await;
        assert_eq!((found.len(), &found[0]["id"]), (1, &first["id"]));
        assert!(expect.contains(&minutes_left(&found[0])), "{found:?}");
    }

    let alert = |name: &str, severity: &str, namespace: &str| json!({"labels": {"alertname": name, "severity": severity, "namespace": namespace}});
    let alerts = json!([
        alert("TargetDown", "warning", "openshift-dns"),
        {"labels": {"alertname": "KubeNodeNotReady", "severity": "warning"}},
        alert("etcdNoLeader", "critical", "openshift-etcd"),
        alert("CheckoutSlow", "warning", "shop"),
        alert("Watchdog", "info", "openshift-monitoring"),
    ]);
    send(&cluster, &host, "POST /api/v2/alerts", &alerts).await;
    let paging = "GET /api/v2/alerts?silenced=false";
    let (_, paging) = send(&cluster, &host, paging, &Value::Null).await;
    let names = paging.as_array().unwrap().iter();
    let mut names: Vec<_> = names.filter_map(|it| it["labels"]["alertname"].as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, ["CheckoutSlow", "Watchdog", "etcdNoLeader"]);

    let post = format!("POST {SILENCES}");
    let mut copy = first.clone();
    copy.as_object_mut().unwrap().remove("id");
    assert_eq!(send(&cluster, &host, &post, &copy).await.0, 200);
    assert_eq!(set(&host, lease()).await.len(), 1);

    server.child.kill().await.unwrap();
    let names = Vec::new();
    let failed = run(&cluster, SilenceAlerts { names, goal: lease() }).await;
    assert_has(&failed.unwrap(), "not silenced: route alertmanager-main");
    let server = alertmanager(folder.path()).await.unwrap();
    assert!(unexpired(&cluster, &server.host).await.is_empty());
    assert_eq!(set(&server.host, lease()).await.len(), 1);

    copy["createdBy"] = json!("ana");
    send(&cluster, &server.host, &post, &copy).await;
    let left = set(&server.host, SilenceGoal::End).await;
    assert_eq!((left.len(), &left[0]["createdBy"]), (1, &json!("ana")));
}

/// What a server answers to the requests whose outcome the lease depends on.
async fn transcript(cluster: &Cluster, host: &str) -> Vec<String> {
    let at = |minutes| (Utc::now() + chrono::TimeDelta::minutes(minutes)).to_rfc3339();
    let matchers =
        json!([{"name": "severity", "value": "info", "isRegex": false, "isEqual": true}]);
    let fresh = json!({"matchers": matchers, "startsAt": at(-10), "endsAt": at(30),
        "createdBy": "ana", "comment": "a test"});
    let post = format!("POST {SILENCES}");
    let (_, created) = send(cluster, host, &post, &fresh).await;
    let stored = unexpired(cluster, host).await.remove(0);
    let id = &created["silenceID"];
    let with = |base: &Value, field: &str, value: Value| {
        let mut body = base.clone();
        body[field] = value;
        body
    };
    let delete = format!("DELETE /api/v2/silence/{}", id.as_str().unwrap_or_default());
    let unknown = json!("7d1f2c3a-0000-4000-8000-000000000001");
    let mut lines = Vec::new();
    for (what, line, body) in [
        ("renewed", &post, with(&stored, "endsAt", json!(at(40)))),
        ("shortened", &post, with(&stored, "endsAt", json!(at(5)))),
        ("ended before", &post, with(&fresh, "endsAt", json!(at(-5)))),
        ("repeated", &post, fresh.clone()),
        ("unknown", &post, with(&fresh, "id", unknown)),
        ("another start", &post, with(&fresh, "id", id.clone())),
        ("expired already", &delete, Value::Null),
        ("renewed too late", &post, stored.clone()),
    ] {
        let (code, answer) = send(cluster, host, line, &body).await;
        let is_same = answer["silenceID"] == *id;
        let count = unexpired(cluster, host).await.len();
        lines.push(format!("{what}: {code}, same id {is_same}, {count} left"));
    }
    let fields = stored.as_object().into_iter().flat_map(|it| it.keys().cloned());
    let mut fields: Vec<String> = fields.collect();
    fields.sort();
    [lines, fields].concat()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_simulated_alertmanager_answers_as_the_real_one() {
    let folder = tempfile::tempdir().unwrap();
    let Some(real) = alertmanager(folder.path()).await else {
        return;
    };
    let fixture = served_cluster().await;
    let simulated = reroute(&fixture, "alertmanager-main", None);
    let cluster = connect(&fixture, &["127.0.0.1"]).await;
    let expected = transcript(&cluster, &real.host).await;
    assert_eq!(expected[0], "renewed: 200, same id true, 1 left");
    assert_eq!(transcript(&cluster, &simulated).await, expected);
}
