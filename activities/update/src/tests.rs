//! Tests each writing activity with its response lost before and after the effect: no duplicate or
//! silent writes.

use http::Method;
use serde_json::{Value, json};
use windlass_cluster::testing::{FakeApiServer, Fault, POOLS, VERSIONS, attempt, run};
use windlass_cluster::views::{ConfigMap, MachineHealthCheck, NodeHealthCheck};
use windlass_common::card::ClusterActivity;
use windlass_common::testing::release;
use windlass_engine::{FailureKind, OutcomeCheck};
use windlass_openshift::admin_ack::{AcknowledgeGate, AdminGate, GateAcknowledged};
use windlass_openshift::channel::SetChannel;
use windlass_openshift::machine_health::{HealthCheckResumed, PauseHealthCheck, ResumeHealthCheck};
use windlass_openshift::node_health::{
    NodeHealthCheckPaused, PauseNodeHealthCheck, ResumeNodeHealthCheck,
};
use windlass_openshift::pool::{PausePool, ReleasePool};
use windlass_openshift::return_pool::{PoolReturned, ReturnPool};

use crate::control_plane::{RequestUpdate, UpdateState};

const CHECKS: &str =
    "/apis/machine.openshift.io/v1beta1/namespaces/openshift-machine-api/machinehealthchecks";
const ACKS: &str = "/api/v1/namespaces/openshift-config/configmaps";

fn server() -> FakeApiServer {
    let server = FakeApiServer::healthy();
    for name in ["workers", "machine-api-termination-handler"] {
        let check =
            json!({"metadata": {"name": name, "namespace": "openshift-machine-api"}, "spec": {}});
        server.put(&serde_json::from_value::<MachineHealthCheck>(check).unwrap());
    }
    let gates = json!({
        "metadata": {"name": "admin-gates", "namespace": "openshift-config-managed"},
        "data": {"ack-4.16-x": "Check."},
    });
    server.put(&serde_json::from_value::<ConfigMap>(gates).unwrap());
    server
}

fn gate() -> AcknowledgeGate {
    AcknowledgeGate { gate: AdminGate { key: "ack-4.16-x".to_owned(), text: "Check.".to_owned() } }
}

fn request(server: &FakeApiServer) -> RequestUpdate {
    let version = serde_json::from_value(server.read(VERSIONS, "version")).unwrap();
    RequestUpdate {
        release: release("4.17.9"),
        seen: UpdateState::of(&version),
        accepted_risks: Vec::new(),
    }
}

/// Fails an idempotent activity's first write, then retries until it succeeds.
async fn declared<A: ClusterActivity>(
    activity: A,
    server: &FakeApiServer,
    fault: Fault,
) -> A::Output {
    let cluster = server.cluster().await;
    server.fail_next(&Method::PATCH, fault);
    let (cx, _) = attempt(&cluster);
    let error = activity.clone().run(cx.clone()).await.err().unwrap();
    assert_eq!(error.kind, FailureKind::Unknown, "{error}");
    activity.run(cx).await.unwrap()
}

const LOST_RESPONSES: [Fault; 3] = [Fault::ResetBefore, Fault::ResetAfter, Fault::Code(504)];

fn assert_one_write(server: &FakeApiServer, fault: Fault) {
    assert_eq!(server.writes().len(), 1, "{fault:?}: {:?}", server.writes());
}

#[tokio::test(start_paused = true)]
async fn idempotent_write_applies_once_whichever_response_is_lost() {
    for fault in LOST_RESPONSES {
        let pausing = server();
        declared(PausePool { pool: "worker".into(), even_required: false }, &pausing, fault).await;
        assert_eq!(pausing.read(POOLS, "worker")["spec"]["paused"], true);
        assert_one_write(&pausing, fault);

        let channel = server();
        let set = declared(SetChannel { channel: "eus-4.18".into() }, &channel, fault).await;
        assert_eq!(channel.read(VERSIONS, "version")["spec"]["channel"], "eus-4.18");
        assert_eq!(set.channel, "eus-4.18".into());
        assert_one_write(&channel, fault);

        let acks = server();
        let there = json!({
            "metadata": {"name": "admin-acks", "namespace": "openshift-config"},
            "data": {},
        });
        acks.put(&serde_json::from_value::<ConfigMap>(there).unwrap());
        declared(gate(), &acks, fault).await;
        assert_eq!(acks.read(ACKS, "admin-acks")["data"], json!({"ack-4.16-x": "true"}));
        assert_one_write(&acks, fault);
    }
}

#[tokio::test(start_paused = true)]
async fn health_check_is_paused_once_and_resumed_whichever_response_is_lost() {
    for fault in LOST_RESPONSES {
        let health = server();
        let paused =
            declared(PauseHealthCheck { name: "workers".into(), left_by: None }, &health, fault)
                .await;
        assert!(paused.ours);
        assert_one_write(&health, fault);
        let resumed = declared(ResumeHealthCheck { name: "workers".into() }, &health, fault).await;
        assert!(matches!(resumed, HealthCheckResumed::Resumed | HealthCheckResumed::AlreadyActive));
        assert_eq!(health.read(CHECKS, "workers")["metadata"]["annotations"], json!({}));
    }
}

#[tokio::test(start_paused = true)]
async fn a_goal_that_is_reached_already_writes_nothing() {
    let server = server();
    let cluster = server.cluster().await;
    let (cx, _) = attempt(&cluster);
    PausePool { pool: "worker".into(), even_required: false }.run(cx.clone()).await.unwrap();
    let again =
        PausePool { pool: "worker".into(), even_required: false }.run(cx.clone()).await.unwrap();
    assert!(again.already);
    let acknowledged = gate().run(cx.clone()).await.unwrap();
    assert_eq!(acknowledged, GateAcknowledged { key: "ack-4.16-x".to_owned(), already: false });
    assert!(gate().run(cx.clone()).await.unwrap().already);
    let returned = ReturnPool { own: None, is_guarded: false, pool: "worker".into() }
        .run(cx.clone())
        .await
        .unwrap();
    assert_eq!(returned, PoolReturned::Returned);
    assert_eq!(
        ReturnPool { own: None, is_guarded: false, pool: "worker".into() }
            .run(cx.clone())
            .await
            .unwrap(),
        PoolReturned::AlreadyReturned
    );
    let expect = [
        format!("PATCH {POOLS}/worker"),
        format!("PATCH {ACKS}/admin-acks"),
        format!("POST {ACKS}"),
        format!("PATCH {POOLS}/worker"),
    ];
    assert_eq!(server.writes(), expect);
    let error =
        PausePool { pool: "master".into(), even_required: false }.run(cx).await.unwrap_err();
    assert_eq!(error.code, "not-pausable");
}

#[tokio::test(start_paused = true)]
async fn outcome_check_resolves_an_update_in_doubt() {
    let check = async |fault: Option<Fault>, meddle: &dyn Fn(&FakeApiServer), expect: &str| {
        let server = server();
        let cluster = server.cluster().await;
        let request = request(&server);
        if let Some(fault) = fault {
            server.fail_next(&Method::PATCH, fault);
        }
        let (cx, _) = attempt(&cluster);
        let outcome = request.clone().run(cx.clone()).await;
        assert_eq!(outcome.is_err(), fault.is_some());
        meddle(&server);
        let shown = match request.check_outcome(cx).await.unwrap() {
            OutcomeCheck::Happened { evidence, .. } => format!("happened: {evidence}"),
            OutcomeCheck::DidNotHappen(seen) => format!("did not happen: {seen}"),
            OutcomeCheck::CannotTell(seen) => format!("cannot tell: {seen}"),
        };
        assert_eq!(shown, expect);
    };
    let happened = "happened: spec.desiredUpdate names registry.example.com/release@sha256:4.17.9";
    check(None, &|_| {}, happened).await;
    check(Some(Fault::ResetAfter), &|_| {}, happened).await;
    check(
        Some(Fault::ResetBefore),
        &|_| {},
        "did not happen: spec.desiredUpdate names nothing as before",
    )
    .await;
    check(
        Some(Fault::Silence),
        &|_| {},
        "did not happen: spec.desiredUpdate names nothing as before",
    )
    .await;
    let meddle = |server: &FakeApiServer| {
        let other = json!({"version": "4.17.10", "image": "other"});
        server.edit(VERSIONS, "version", |version| {
            version["spec"]["desiredUpdate"] = other;
        });
    };
    check(
        Some(Fault::ResetBefore),
        &meddle,
        "cannot tell: someone else changed the requested update: spec.desiredUpdate was nothing, \
         now it is 4.17.10 other; find out who, then plan again",
    )
    .await;
}

#[tokio::test(start_paused = true)]
async fn update_request_does_not_overwrite_an_external_change() {
    let server = server();
    let cluster = server.cluster().await;
    let request = request(&server);
    let (cx, _) = attempt(&cluster);
    // The change lands between our read and write; the patch's `test` detects it.
    server.edit(VERSIONS, "version", |version| {
        version["metadata"]["generation"] = json!(4);
    });
    let stale: Value = json!([{"op": "test", "path": "/metadata/generation", "value": 3}]);
    let error = cluster
        .patch::<windlass_cluster::views::ClusterVersion>(
            None,
            "version",
            &windlass_cluster::Patch::Json(stale),
        )
        .await;
    assert!(error.unwrap_err().is_precondition());
    // The next attempt rereads and finds no conflicting request.
    request.clone().run(cx.clone()).await.unwrap();
    assert_eq!(server.read(VERSIONS, "version")["spec"]["desiredUpdate"]["version"], "4.17.9");
    // A repeat only reads.
    let writes = server.writes().len();
    request.run(cx).await.unwrap();
    assert_eq!(server.writes().len(), writes);
}

#[tokio::test(start_paused = true)]
async fn outcome_check_resolves_a_release_in_doubt() {
    let check = async |fault: Fault, expect: Option<bool>| {
        let server = server();
        server.edit(POOLS, "worker", |pool| pool["spec"]["paused"] = json!(true));
        let cluster = server.cluster().await;
        let (cx, _) = attempt(&cluster);
        server.fail_next(&Method::PATCH, fault);
        let release = ReleasePool {
            max_unavailable: None,
            is_guarded: false,
            pool: "worker".into(),
            was: "rendered-worker-r0".into(),
        };
        assert!(release.clone().run(cx.clone()).await.is_err());
        let found = match release.check_outcome(cx).await.unwrap() {
            OutcomeCheck::Happened { .. } => Some(true),
            OutcomeCheck::DidNotHappen(_) => Some(false),
            OutcomeCheck::CannotTell(_) => None,
        };
        assert_eq!(found, expect);
    };
    check(Fault::ResetBefore, Some(false)).await;
    check(Fault::ResetAfter, Some(true)).await;
}

#[tokio::test(start_paused = true)]
async fn external_pause_is_neither_claimed_nor_reverted() {
    let server = server();
    server.edit(CHECKS, "workers", |check| {
        check["metadata"]["annotations"] = json!({"cluster.x-k8s.io/paused": ""});
    });
    let cluster = server.cluster().await;
    let (cx, _) = attempt(&cluster);
    assert!(
        !PauseHealthCheck { name: "workers".into(), left_by: None }
            .run(cx.clone())
            .await
            .unwrap()
            .ours
    );
    let left = ResumeHealthCheck { name: "workers".into() }.run(cx).await.unwrap();
    assert_eq!(left, HealthCheckResumed::PausedByOther { paused_by: String::new() });
    assert!(server.writes().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_pause_names_the_run() {
    let server = server();
    let cluster = server.cluster().await;
    let (cx, _) = attempt(&cluster);
    let paused = PauseHealthCheck { name: "workers".into(), left_by: None }.run(cx).await.unwrap();
    assert_eq!(paused.paused_by, format!("windlass/{}", run()));
}

/// upstream: node-health-check-pause
#[tokio::test(start_paused = true)]
async fn only_the_runs_own_pause_request_is_removed() {
    const NODE_CHECKS: &str = "/apis/remediation.medik8s.io/v1alpha1/nodehealthchecks";
    let check = async |before: Value, expect: HealthCheckResumed, after: Value| {
        let server = server();
        let object = json!({"metadata": {"name": "workers"}, "spec": {"pauseRequests": before}});
        server.put(&serde_json::from_value::<NodeHealthCheck>(object).unwrap());
        let pause = PauseNodeHealthCheck { name: "workers".into() };
        let resume = ResumeNodeHealthCheck { name: "workers".into() };
        let paused: NodeHealthCheckPaused = declared(pause, &server, Fault::ResetAfter).await;
        assert_eq!(paused.pause_requests.last(), Some(&format!("windlass/{}", run())));
        let resumed = declared(resume, &server, Fault::ResetBefore).await;
        assert_eq!(
            (resumed, &server.read(NODE_CHECKS, "workers")["spec"]["pauseRequests"]),
            (expect, &after)
        );
        assert_eq!(server.writes().len(), 2);
    };
    check(json!([]), HealthCheckResumed::Resumed, json!(null)).await;
    check(
        json!(["move"]),
        HealthCheckResumed::PausedByOther { paused_by: "move".to_owned() },
        json!(["move"]),
    )
    .await;
    check(json!(["windlass/ended"]), HealthCheckResumed::Resumed, json!(null)).await;
}

#[tokio::test(start_paused = true)]
async fn an_acknowledgement_that_is_no_longer_asked_for_does_not_end_the_run() {
    let server = FakeApiServer::healthy();
    let given = gate().run(attempt(&server.cluster().await).0).await;
    assert!(given.unwrap().already && server.writes().is_empty());
}
