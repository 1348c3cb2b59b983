use std::time::Duration;

use serde_json::json;
use windlass_cluster::testing::{
    FakeApiServer, Fault, NODES, OPERATORS, POOLS, ProgressLog, attempt,
};
use windlass_cluster::views::{MachineConfigPool, View};
use windlass_engine::FailureKind;

use super::*;
use crate::testing::operators_healthy;

fn worker_paused(snapshot: &Snapshot) -> Verdict {
    if snapshot.pool(&"worker".into()).is_some_and(|pool| pool.spec.paused) {
        let evidence = "pool worker is paused".to_owned();
        Verdict::Met { evidence }
    } else {
        Verdict::not_yet(Reason::waiting("pool worker", "is not paused"))
    }
}

/// Waits for healthy operators while `script` runs against a server whose `dns` is degraded.
async fn check(
    wait: WaitOptions,
    script: impl AsyncFnOnce(&FakeApiServer),
    expect: Result<&str, &str>,
    expect_said: &[&str],
) -> Duration {
    let server = FakeApiServer::healthy();
    degrade(&server, "True");
    let cluster = server.cluster().await;
    let (cx, progress) = attempt(&cluster);
    let began = tokio::time::Instant::now();
    let (outcome, ()) = tokio::join!(wait_for(&cx, wait, operators_healthy), async {
        // The watches are up and the condition was evaluated once.
        tokio::time::sleep(Duration::from_secs(1)).await;
        script(&server).await;
    });
    assert_eq!(
        outcome.map(|seen| seen.evidence).as_deref().map_err(ToString::to_string),
        expect.map_err(str::to_owned)
    );
    assert_eq!(texts(&progress), expect_said);
    began.elapsed()
}

fn texts(progress: &ProgressLog) -> Vec<String> {
    // List timing varies; with a fast server they finish before the first evaluation.
    progress.lock().iter().filter(|text| *text != READING).cloned().collect()
}

fn degrade(server: &FakeApiServer, status: &str) {
    server.edit(OPERATORS, "dns", |dns| {
        dns["status"]["conditions"][2]["status"] = json!(status);
    });
}

fn recover_unseen(server: &FakeApiServer) {
    server.edit_unseen(OPERATORS, "dns", |dns| {
        dns["status"]["conditions"][2]["status"] = json!("False");
    });
}

const DEGRADED: &str = "!! operator dns is degraded: all is well (since 2026-03-01 10:00:00Z)";
const HEALTHY: Result<&str, &str> = Ok("4 operators available, not progressing, not degraded");

#[tokio::test(start_paused = true)]
async fn a_change_wakes_the_wait_at_once() {
    let took = check(
        WaitOptions::default(),
        async |server| degrade(server, "False"),
        HEALTHY,
        &[DEGRADED],
    )
    .await;
    assert!(took < Duration::from_millis(1050), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn several_samples_must_be_good_in_a_row() {
    let wait =
        WaitOptions { samples: 3, spacing: Duration::from_secs(30), ..WaitOptions::default() };
    let script = async |server: &FakeApiServer| {
        degrade(server, "False");
        tokio::time::sleep(Duration::from_secs(40)).await;
        degrade(server, "True");
        tokio::time::sleep(Duration::from_secs(10)).await;
        degrade(server, "False");
    };
    let good = |sample: u32| {
        format!("4 operators available, not progressing, not degraded; sample {sample} of 3")
    };
    let progress = [DEGRADED, &good(1), &good(2), DEGRADED, &good(1), &good(2)];
    let took = check(wait, script, HEALTHY, &progress).await;
    assert!((Duration::from_secs(111)..Duration::from_secs(112)).contains(&took), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn outage_is_reported_and_ends_with_a_fresh_snapshot() {
    let script = async |server: &FakeApiServer| {
        server.fail_all(Some(Fault::ResetBefore));
        tokio::time::sleep(Duration::from_mins(10)).await;
        recover_unseen(server);
        server.fail_all(None);
    };
    let away = "the API server does not answer, waiting up to 30 min for it: connection reset by \
         peer (since 2026-03-01 12:00:01Z)";
    let took = check(WaitOptions::default(), script, HEALTHY, &[DEGRADED, away]).await;
    assert!(took < Duration::from_secs(10 * 60 + 20), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn outage_beyond_its_budget_is_a_retryable_failure() {
    let wait = WaitOptions { outage_budget: Duration::from_secs(120), ..WaitOptions::default() };
    let script = async |server: &FakeApiServer| server.fail_all(Some(Fault::ResetBefore));
    let away = "the API server does not answer, waiting up to 2 min for it: connection reset by \
         peer (since 2026-03-01 12:00:01Z)";
    let lost = "the API server has not answered for more than 2 min: connection reset by peer";
    check(wait, script, Err(lost), &[DEGRADED, away]).await;
}

#[tokio::test(start_paused = true)]
async fn expired_login_is_reported_and_waited_for() {
    let script = async |server: &FakeApiServer| {
        server.fail_all(Some(Fault::Code(401)));
        tokio::time::sleep(Duration::from_hours(26)).await;
        recover_unseen(server);
        server.fail_all(None);
    };
    let ended = "!! the login has ended; run `oc login` for this cluster, the kubeconfig is read \
         again (since 2026-03-01 12:00:01Z)";
    let evidence = format!(
        "{}\nheld up for 26 h: the login has ended; run `oc login` for this cluster, the \
         kubeconfig is read again",
        HEALTHY.unwrap_or_default()
    );
    let took = check(WaitOptions::default(), script, Ok(&evidence), &[DEGRADED, ended]).await;
    assert!(took < Duration::from_secs(26 * 60 * 60 + 20), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_missing_permission_ends_the_wait_and_is_named() {
    let script = async |server: &FakeApiServer| server.fail_all(Some(Fault::Code(403)));
    let missing = "permission missing: list clusteroperators.config.openshift.io and watch \
         clusteroperators.config.openshift.io; ask for it, then retry";
    let server = FakeApiServer::healthy();
    let cluster = server.cluster().await;
    let (cx, _) = attempt(&cluster);
    script(&server).await;
    let error = wait_for(&cx, WaitOptions::default(), operators_healthy).await.unwrap_err();
    assert_eq!(
        (error.code.as_str(), error.kind),
        ("forbidden", windlass_engine::FailureKind::Permanent)
    );
    // Any of the four watches may be denied first.
    assert!(
        error.message.starts_with("permission missing: list ")
            && error.message.len() > missing.len() / 2,
        "{}",
        error.message
    );
}

#[tokio::test(start_paused = true)]
async fn safety_check_restarts_a_silent_watch() {
    let script = async |server: &FakeApiServer| {
        recover_unseen(server);
        // Another unwatched change, to the object that the safety check reads.
        server.edit_unseen(windlass_cluster::testing::VERSIONS, "version", |version| {
            version["metadata"]["labels"] = json!({"a": "b"});
        });
    };
    let took = check(WaitOptions::default(), script, HEALTHY, &[DEGRADED]).await;
    assert!(took < Duration::from_secs(70), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn waits_share_four_watches() {
    let server = FakeApiServer::healthy();
    let cluster = server.cluster().await;
    let first = attempt(&cluster).0;
    let second = attempt(&cluster).0;
    let (one, two) = tokio::join!(
        wait_for(&first, WaitOptions::default(), operators_healthy),
        wait_for(&second, WaitOptions::default(), operators_healthy)
    );
    assert!(one.is_ok() && two.is_ok());
    // Each kind is listed once and watched at most once, beside the read of the cluster's id.
    let requests = server.requests();
    assert!(
        requests.iter().filter(|request| request.as_str() == format!("GET {OPERATORS}")).count()
            <= 2,
        "{requests:?}"
    );
    assert!(requests.len() <= 9, "{requests:?}");
}

/// Catches: the watches stay on, or the next wait is judged by what they saw last.
#[tokio::test(start_paused = true)]
async fn unused_watches_stop_and_the_next_wait_reads_afresh() {
    let server = FakeApiServer::healthy();
    let cluster = server.cluster().await;
    let (cx, _) = attempt(&cluster);
    let wait = || wait_for(&cx, WaitOptions::default(), operators_healthy);
    let hour = Duration::from_secs(3600);
    wait().await.unwrap();
    tokio::time::sleep(hour).await;
    let before = server.requests();
    // Running watches would reconnect.
    server.fail_all(Some(Fault::Code(503)));
    tokio::time::sleep(hour).await;
    assert_eq!(server.requests(), before);
    server.fail_all(None);
    degrade(&server, "True");
    assert!(tokio::time::timeout(hour, wait()).await.is_err());
    degrade(&server, "False");
    wait().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn snapshot_from_before_our_write_is_not_evaluated() {
    let server = FakeApiServer::healthy();
    let cluster = server.cluster().await;
    let (cx, _) = attempt(&cluster);
    // The watches have the old pool; only the safety check will reveal the next change.
    wait_for(&cx, WaitOptions::default(), operators_healthy).await.unwrap();
    server.stall_watches();
    let pause = windlass_cluster::Patch::Merge(json!({"spec": {"paused": true}}));
    let _: windlass_cluster::views::MachineConfigPool =
        cluster.patch(None, "worker", &pause).await.unwrap();
    server.edit(windlass_cluster::testing::VERSIONS, "version", |version| {
        version["metadata"]["labels"] = json!({"a": "b"});
    });
    let paused = wait_for(&cx, WaitOptions::default(), |snapshot| {
        let verdict = worker_paused(snapshot);
        assert!(verdict.is_met(), "judged the picture before the write");
        verdict
    });
    assert_eq!(paused.await.unwrap().evidence, "pool worker is paused");
}

#[tokio::test(start_paused = true)]
async fn drain_blocker_is_reported_within_a_minute_with_few_requests() {
    let server = FakeApiServer::healthy();
    let pod = json!({
        "metadata": {"name": "cart-1", "namespace": "shop", "labels": {"app": "cart"}},
        "spec": {"nodeName": "worker-0"},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    });
    let mut pod: windlass_cluster::views::Pod = serde_json::from_value(pod).unwrap();
    let budget = json!({
        "metadata": {"name": "cart", "namespace": "shop"},
        "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": "cart"}}},
        "status": {
            "disruptionsAllowed": 0,
            "currentHealthy": 1,
            "desiredHealthy": 1,
            "expectedPods": 1,
        },
    });
    server.put(&serde_json::from_value::<windlass_cluster::views::Budget>(budget).unwrap());
    // The test server keeps all pods under one path, like a cluster-wide list.
    pod.metadata.namespace = None;
    server.put(&pod);
    server.edit("/api/v1/pods", "cart-1", |pod| {
        pod["metadata"]["namespace"] = json!("shop");
    });
    let annotations = [
        ("state", "Working"),
        ("desiredDrain", "drain-r1"),
        ("desiredConfig", "rendered-worker-r1"),
    ];
    server.edit(NODES, "worker-0", |node| {
        node["spec"]["unschedulable"] = json!(true);
        for (key, value) in annotations {
            node["metadata"]["annotations"][format!("machineconfiguration.openshift.io/{key}")] =
                json!(value);
        }
    });
    let cluster = server.cluster().await;
    let (cx, progress) = attempt(&cluster);
    let wait = wait_for(&cx, WaitOptions::default(), |snapshot| {
        crate::condition::pool_rolled_out(snapshot, &"worker".into(), None)
    });
    let script = async {
        tokio::time::sleep(Duration::from_secs(20)).await;
        assert_eq!(texts(&progress).pop().unwrap(), "node worker-0 is being drained");
        tokio::time::sleep(Duration::from_secs(40)).await;
        let expect = "!! node worker-0 does not drain: PDB shop/cart allows no eviction of pod \
             shop/cart-1 (1 healthy, 1 required) (since 2026-03-01 12:00:00Z)";
        assert_eq!(texts(&progress).pop().unwrap(), expect);
        tokio::time::sleep(Duration::from_hours(1)).await;
    };
    tokio::select! {
        _ = wait => panic!("the node is not rolled out"),
        () = script => {}
    }
    let looks = server.requests().iter().filter(|request| *request == "GET /api/v1/pods").count();
    assert!((10..=18).contains(&looks), "{looks} looks in an hour");
}

/// Catches: a wait, step or starting command mistakes 403s after an outage for missing permissions.
///
/// upstream: api-server-starting-403
#[tokio::test(start_paused = true)]
async fn waits_out_403s_from_a_starting_server() {
    let server = FakeApiServer::healthy();
    let cluster = server.cluster().await;
    let (cx, _) = attempt(&cluster);
    let seconds = |count| tokio::time::sleep(Duration::from_secs(count));
    let wait = wait_for(&cx, WaitOptions::default(), worker_paused);
    let command = async {
        seconds(12).await;
        server.cluster().await
    };
    let restart = async {
        seconds(5).await;
        server.fail_all(Some(Fault::ResetBefore));
        seconds(5).await;
        server.fail_all(Some(Fault::Code(403)));
        seconds(1).await;
        let step: ActivityError =
            cluster.get::<MachineConfigPool>(None, "worker").await.unwrap_err().into();
        assert_eq!(
            (step.kind, step.retry_after_seconds),
            (FailureKind::Transient, Some(2)),
            "{step}"
        );
        seconds(5).await;
        server.fail_all(None);
        server.edit(POOLS, "worker", |pool| pool["spec"]["paused"] = true.into());
    };
    let (met, command, ()) = tokio::join!(wait, command, restart);
    assert_eq!(met.unwrap().evidence, "pool worker is paused");
    assert_eq!(command.id(), cluster.id());
}

/// The watches outlast a wait. Their connections die in silence while the machine sleeps.
#[tokio::test(start_paused = true)]
async fn a_view_that_nothing_has_confirmed_for_minutes_is_read_again() {
    let server = FakeApiServer::healthy();
    degrade(&server, "True");
    let cluster = server.cluster().await;
    let _watching = cluster.snapshots();
    tokio::time::sleep(Duration::from_secs(1)).await;
    recover_unseen(&server);
    tokio::time::sleep(Duration::from_hours(1)).await;
    let (cx, progress) = attempt(&cluster);
    let waiting = wait_for(&cx, WaitOptions::default(), operators_healthy);
    let seen = tokio::time::timeout(Duration::from_secs(10), waiting).await;
    assert_eq!(Ok(seen.unwrap().unwrap().evidence.as_str()), HEALTHY);
    assert_eq!(texts(&progress), [""; 0]);
}

/// Waits look only at these nodes, so one that is missing would pass for healthy.
#[tokio::test(start_paused = true)]
async fn the_watch_keeps_the_nodes_that_are_not_at_rest() {
    let server = FakeApiServer::healthy();
    let cluster = server.cluster().await;
    let snapshots = cluster.snapshots();
    for (node, is_cordoned, expected) in [
        ("worker-1", true, &["worker-1"][..]),
        ("master-0", true, &["master-0", "worker-1"]),
        ("worker-1", false, &["master-0"]),
        ("master-0", false, &[]),
    ] {
        server.edit(NODES, node, |node| {
            node["spec"]["unschedulable"] = json!(is_cordoned);
        });
        tokio::time::sleep(Duration::from_secs(1)).await;
        let snapshot = snapshots.borrow().clone();
        assert!(snapshot.index.is_some());
        let restless: Vec<&str> = snapshot.restless_nodes().map(View::name).collect();
        assert_eq!(restless, expected);
    }
}
