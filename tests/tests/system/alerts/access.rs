//! Routes, certificates and tokens, over real connections.

use std::sync::Arc;

use windlass_activities::alerts::{AlertsSeen, FindNewAlerts};
use windlass_activities::card::ClusterActivity;
use windlass_cluster::{Cluster, PlainHttp};
use windlass_engine::SystemClock;
use windlass_sim::monitoring::TOKEN_MARK;
use windlass_sim::store::resources::{CONFIGMAPS, ROUTES};
use windlass_tests::command::{output_of, printed};
use windlass_tests::{Fixture, ServedCluster, attempt};

use super::*;

/// A cluster on loopback, in real time.
pub(super) async fn served_cluster() -> ServedCluster {
    Fixture::default().beginning_now().listening().await
}

pub(super) async fn connect(served: &ServedCluster, plain_http: &[&str]) -> Arc<Cluster> {
    let cluster = Cluster::connect(&served.connection()).await.expect("it is there");
    let hosts = plain_http.iter().map(ToString::to_string).collect();
    Arc::new(cluster.allowing(PlainHttp(hosts)))
}

/// Makes a route plain HTTP, and moves it if there is a `host`. Returns its host.
pub(super) fn reroute(served: &ServedCluster, name: &str, host: Option<&str>) -> String {
    let mut found = String::new();
    let change = |route: &mut Value| {
        route["spec"]["tls"] = Value::Null;
        let stored = &mut route["status"]["ingress"][0]["host"];
        found = host.or(stored.as_str()).unwrap_or_default().to_owned();
        *stored = json!(found);
    };
    let store = served.sim.store();
    let changed = store.modify(&ROUTES, Some("openshift-monitoring"), name, change);
    changed.expect("the route exists");
    found
}

pub(super) async fn run<A: ClusterActivity>(cluster: &Arc<Cluster>, step: A) -> A::Output {
    attempt(cluster, SystemClock, step).await.expect("these steps never fail")
}

async fn why_unread(cluster: &Arc<Cluster>) -> String {
    let AlertsSeen { firing, notes } = run(cluster, FindNewAlerts { since: None }).await;
    assert_eq!(firing.is_some(), notes.is_empty());
    notes.join("\n")
}

/// upstream: monitoring-routes
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_logins_token_goes_only_to_its_own_cluster_and_a_verified_route() {
    let served = served_cluster().await;
    let cluster = connect(&served, &[]).await;
    let other = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    for name in ["trusted-ca-bundle", "default-ingress-cert"] {
        assert_eq!(why_unread(&cluster).await, "");
        let replace = |map: &mut Value| map["data"]["ca-bundle.crt"] = json!(other.cert.pem());
        let namespace = Some("openshift-config-managed");
        let store = served.sim.store();
        store.modify(&CONFIGMAPS, namespace, name, replace).unwrap();
    }
    assert_has(&why_unread(&cluster).await, "certificate");

    reroute(&served, "thanos-querier", None);
    assert_has(&why_unread(&cluster).await, "unencrypted");
    let cluster = connect(&served, &["127.0.0.1"]).await;
    assert_eq!(why_unread(&cluster).await, "");

    let another = served_cluster().await;
    std::fs::copy(another.server.kubeconfig(), served.server.kubeconfig()).unwrap();
    assert_has(&why_unread(&cluster).await, "leads to another server");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_command_warns_by_default_and_refuses_contradictions() {
    let served = served_cluster().await;
    let fault = json!({"kind": "alert-fires", "name": "etcdNoLeader", "severity": "critical"});
    served.sim.disturb(serde_json::from_value(fault).unwrap());
    let cluster = connect(&served, &[]).await;
    let firing = async || run(&cluster, FindNewAlerts { since: None }).await.firing;
    while firing().await.expect("they are read").is_empty() {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let preflight = async |options: &str| {
        let mut command = served.command(&served.path("journal"));
        command.args(format!("preflight eus-update --to 4.18 {options}").split_whitespace());
        printed(&output_of(&mut command).await)
    };
    assert_has(&preflight("").await, "etcdNoLeader has been firing");
    for (options, expect) in [
        ("--silence-alert A,Watchdog", "Watchdog always fires"),
        ("--alerts warn --block-alert A", "needs --alerts block"),
        ("--block-alert A --accept-alert A", "contradicts"),
    ] {
        assert_has(&preflight(options).await, expect);
    }
}

/// Released roles have no route, and a new read that lacks its right must not fail a run.
#[test]
fn a_login_that_may_not_read_the_route_is_told_the_role_and_the_run_goes_on() {
    on_paused_time(async {
        let forbidden = json!([{"on": {"resource": "routes*"}, "effect": "forbidden"}]);
        let scenario =
            Scenario { api: serde_json::from_value(forbidden).unwrap(), ..Scenario::default() };
        let cluster = TestCluster::new("cluster-update", three_workers(), scenario);
        start(&cluster, &input(&json!({}))).await;
        assert_has(&result(&cluster), "windlass rbac WORKFLOW --with alerts");
        assert_eq!(cluster.retries(), 0);
    });
}

#[test]
fn the_tokens_of_our_service_accounts_stay_out_of_the_history() {
    on_paused_time(async {
        let mut objects = crate::rbac::roles("cluster-update --with alerts,silence");
        let bound = objects.iter().filter_map(|it| it["roleRef"]["name"].as_str());
        let stock = ["cluster-monitoring-view", "monitoring-alertmanager-edit"];
        assert_eq!(bound.collect::<Vec<_>>(), stock);
        objects.retain(|it| it["kind"] == "Namespace" || it["kind"] == "ServiceAccount");
        let shape = ClusterShape { objects, ..three_workers() };
        let cluster = TestCluster::new("cluster-update", shape, Scenario::default());
        start(&cluster, &input(&json!({"silence": []}))).await;
        assert!(!result(&cluster).contains("not "), "{}", result(&cluster));
        let used = cluster.sim.audit().accesses();
        let tokens = used.iter().filter(|it| it.resource.ends_with("/token"));
        assert_eq!(tokens.count(), 2);
        crate::rbac::assert_granted("cluster-update --with alerts,silence,secrets", &used);
        assert!(!format!("{:?}", cluster.history()).contains(TOKEN_MARK));
    });
}
