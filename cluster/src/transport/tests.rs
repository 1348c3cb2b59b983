use http::Method;
use serde_json::json;
use windlass_engine::ActivityError;
use windlass_engine::FailureKind::{self, Permanent, Transient, Unknown};

use super::*;
use crate::api::{Patch, Query};
use crate::connect::error::sending_failed;
use crate::testing::{FakeApiServer, Fault, POOLS};
use crate::views::{MachineConfigPool, Node};
use crate::wire::CALL_LIMIT;

#[tokio::test(start_paused = true)]
async fn rejected_and_lost_writes_are_classified_differently() {
    let check = async |fault: Fault,
                       kind: FailureKind,
                       retry_after: Option<u64>,
                       took_effect: bool| {
        let server = FakeApiServer::healthy();
        let cluster = server.cluster().await;
        server.fail_next(&Method::PATCH, fault);
        let patch = Patch::Merge(json!({"spec": {"paused": true}}));
        let error: ActivityError =
            cluster.patch::<MachineConfigPool>(None, "worker", &patch).await.unwrap_err().into();
        assert_eq!(
            (error.kind, error.retry_after_seconds),
            (kind, retry_after),
            "{fault:?}: {error}"
        );
        assert_eq!(server.read(POOLS, "worker")["spec"]["paused"] == json!(true), took_effect);
    };
    check(Fault::ResetBefore, Unknown, None, false).await;
    check(Fault::ResetAfter, Unknown, None, true).await;
    check(Fault::Silence, Unknown, None, false).await;
    check(Fault::Code(504), Unknown, None, false).await;
    check(Fault::Busy(7), Transient, Some(7), false).await;
    check(Fault::Code(409), Transient, None, false).await;
    check(Fault::Code(401), Transient, None, false).await;
    check(Fault::Code(403), Permanent, None, false).await;
}

#[tokio::test(start_paused = true)]
async fn unresponsive_server_times_out() {
    let server = FakeApiServer::healthy();
    let cluster = server.cluster().await;
    server.fail_next(&Method::GET, Fault::Silence);
    let began = tokio::time::Instant::now();
    let error = cluster.get::<MachineConfigPool>(None, "worker").await.unwrap_err();
    assert_eq!(began.elapsed(), CALL_LIMIT);
    assert_eq!(error.to_string(), "get machineconfigpools/worker: no answer within 30 s");
}

#[tokio::test(start_paused = true)]
async fn calls_are_not_retried_implicitly() {
    let server = FakeApiServer::healthy();
    let cluster = server.cluster().await;
    let before = server.requests().len();
    server.fail_next(&Method::GET, Fault::Busy(1));
    assert!(cluster.get::<MachineConfigPool>(None, "worker").await.is_err());
    assert_eq!(server.requests().len(), before);
    server.fail_next(&Method::GET, Fault::Code(404));
    assert!(cluster.get::<MachineConfigPool>(None, "worker").await.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn only_a_commands_read_is_repeated_when_its_connection_is_lost() {
    for (method, fault, is_command, is_repeated) in [
        (Method::GET, Fault::ResetBefore, true, true),
        (Method::GET, Fault::ResetBefore, false, false),
        (Method::GET, Fault::Code(500), true, false),
        (Method::PATCH, Fault::ResetBefore, true, false),
    ] {
        let server = FakeApiServer::healthy();
        let cluster = server.cluster().await;
        server.fail_next(&method, fault);
        let call = async {
            if method == Method::GET {
                return cluster.get::<MachineConfigPool>(None, "worker").await.is_ok();
            }
            let patch = Patch::Merge(json!({"spec": {"paused": true}}));
            let write = cluster.patch::<MachineConfigPool>(None, "worker", &patch);
            write.await.is_ok()
        };
        let is_answered =
            if is_command { crate::repeating_lost_reads(|_| {}, call).await } else { call.await };
        assert_eq!(is_answered, is_repeated, "{method} {fault:?} {is_command}");
    }
}

#[tokio::test(start_paused = true)]
async fn lists_come_in_pages() {
    let server = FakeApiServer::healthy();
    server.page(2);
    let cluster = server.cluster().await;
    let nodes: Vec<Node> = cluster.list(&Query::default()).await.unwrap();
    assert_eq!(nodes.len(), 5);
    assert_eq!(server.requests().iter().filter(|request| request.ends_with("/nodes")).count(), 3);
}

#[tokio::test(start_paused = true)]
async fn the_clusters_id_binds_a_run() {
    let cluster = FakeApiServer::healthy().cluster().await;
    assert!(cluster.check_identity("5a2c0f6e-0000-4000-8000-000000000001").is_ok());
    assert_eq!(
        cluster.check_identity("another").unwrap_err().to_string(),
        "this run belongs to cluster another, but the kubeconfig leads to cluster \
         5a2c0f6e-0000-4000-8000-000000000001; choose the run's cluster with --context"
    );
}

#[test]
fn a_refused_connection_has_sent_nothing() {
    let refused = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
    assert!(matches!(
        sending_failed(&kube::Error::Service(refused.into())),
        CallFailure::NotSent(_)
    ));
    let reset = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
    assert!(matches!(sending_failed(&kube::Error::Service(reset.into())), CallFailure::Lost(_)));
}

/// upstream: api-server-list-expires
#[tokio::test(start_paused = true)]
async fn a_list_goes_on_after_its_token_has_expired() {
    let list = async |fresh: &'static str| {
        let cluster = FakeApiServer::healthy().cluster().await;
        let service = tower::service_fn(move |request: Request<kube::client::Body>| async move {
            let page = |name, next| json!({"metadata": {"continue": next}, "items": [{"metadata": {"name": name}}]});
            let token = request.uri().query().unwrap().split_once("continue=");
            let (code, body) = match token.map(|(_, token)| token) {
                None => (200, page("a", "old")),
                Some("new") => (200, page("b", "")),
                Some(_) => (410, json!({"metadata": {"continue": fresh}})),
            };
            let body = kube::client::Body::from(body.to_string().into_bytes());
            http::Response::builder().status(code).body(body)
        });
        let client = Client::new(service, "default");
        cluster.transport.replace_client(Some(client.into()));
        let nodes = cluster.list::<Node>(&Query::default()).await.ok()?;
        Some(nodes.iter().map(View::name).collect::<String>())
    };
    assert_eq!(list("new").await.as_deref(), Some("ab"));
    assert_eq!(list("").await, None);
    assert_eq!(list("old").await, None);
}
