//! Failure handling when reading the facts from a server.

use std::time::Duration;

use http::Method;
use windlass_cluster::testing::{FakeApiServer, Fault, attempt};
use windlass_engine::FailureKind;

use super::*;

async fn run(server: &FakeApiServer) -> Result<PreflightReport, windlass_engine::ActivityError> {
    let cluster = server.cluster().await;
    let (cx, _) = attempt(&cluster);
    Preflight::new("4.18".parse().unwrap(), 14).run(cx).await
}

#[tokio::test(start_paused = true)]
async fn healthy_cluster_is_read_without_writes_within_request_budget() {
    let server = FakeApiServer::healthy();
    let report = run(&server).await.unwrap();
    let blocked: Vec<&str> = report.blockers().map(|check| check.id.as_str()).collect();
    // The server has no rendered configurations.
    assert_eq!(blocked, ["rendered-configs"], "{:?}", report.checks);
    let writes = server.writes();
    assert!(writes.iter().all(|request| request.contains("/selfsubject")), "{writes:?}");
    assert!((40..200).contains(&server.requests().len()), "{}", server.requests().len());
    assert!(
        !server.requests().iter().any(|request| request.ends_with("/machineconfigs")),
        "rendered ones are never listed"
    );
}

#[tokio::test(start_paused = true)]
async fn transient_read_failure_is_retried_individually() {
    let server = FakeApiServer::healthy();
    let cluster = server.cluster().await;
    let begun = server.requests().len();
    let (cx, _) = attempt(&cluster);
    for fault in [Fault::Busy(2), Fault::ResetBefore, Fault::Code(504)] {
        server.fail_next(&Method::GET, fault);
    }
    server.fail_next(&Method::POST, Fault::ResetAfter);
    let start = tokio::time::Instant::now();
    Preflight::new("4.18".parse().unwrap(), 14).run(cx.clone()).await.unwrap();
    assert!(start.elapsed() >= Duration::from_secs(4), "the server's wish counts");
    let troubled = server.requests().len() - begun;
    Preflight::new("4.18".parse().unwrap(), 14).run(cx).await.unwrap();
    let calm = server.requests().len() - begun - troubled;
    assert!(troubled <= calm + 4, "{troubled} requests for {calm}");
}

#[tokio::test(start_paused = true)]
async fn each_kind_is_listed_once_and_a_recheck_skips_what_it_cannot_block_on() {
    let plan = Preflight::new(Minor::new(4, 18), 14);
    let activities = RunActivities { required: Vec::new(), known: Vec::new() };
    for (plural, in_recheck) in [
        ("/cephclusters", 1),
        ("/networks/cluster", 1),
        ("/nodehealthchecks", 1),
        ("/persistentvolumes", 1),
        ("/apirequestcounts", 0),
        ("/baremetalhosts", 0),
        ("/certificatesigningrequests", 0),
        ("/hostedclusters", 0),
        ("/services", 0),
        ("/virtualmachineinstances", 0),
    ] {
        for (is_recheck, expect) in [(false, 1), (true, in_recheck)] {
            let server = FakeApiServer::healthy();
            let (cx, _) = attempt(&server.cluster().await);
            plan.read(&cx, &activities, is_recheck).await.unwrap();
            let requests = server.requests();
            let lists = requests.iter().filter(|it| it.contains(plural));
            assert_eq!(lists.count(), expect, "{plural} {is_recheck}");
        }
    }
}

#[test]
fn no_check_passes_without_a_fact_that_its_row_names() {
    let id = "hosted-clusters";
    let mut facts = facts();
    facts.set::<HostedCluster>(json!([{"metadata": {"name": "shop"}}]));
    facts.unread.insert(Fact::Pods, "denied".to_owned());
    let report = judge(&facts, &Preflight::new("4.18".parse().unwrap(), 14));
    let check = report.checks.iter().find(|check| check.id == id).unwrap();
    assert_ne!(check.verdict, CheckVerdict::Pass);
    assert_eq!(check.evidence.last().unwrap(), "could not be read: denied");
}

#[test]
fn no_check_passes_without_a_kind_that_its_row_lists() {
    for row in CHECKS {
        for listing in row.lists.iter().flatten() {
            let mut facts = facts();
            let job = json!({"apiVersion": "batch/v1", "kind": "Job", "name": "a", "uid": "u"});
            let of_job = catalogue::of(json!({
                "metadata": {"name": "a-1", "namespace": "shop", "ownerReferences": [job]},
                "spec": {"nodeName": "worker-0"},
                "status": {"phase": "Running"},
            }));
            facts.pods = vec![tenants::member(0, "worker-0"), of_job];
            let denied = OptionalRead::Unreadable("denied".to_owned());
            facts.lists.insert((listing.view)(), denied);
            if let Some(check) = row.run(&facts, &Preflight::new(Minor::new(4, 18), 14)) {
                assert_ne!(check.verdict, CheckVerdict::Pass, "{}", row.id);
                assert_eq!(check.evidence.last().unwrap(), "could not be read: denied");
            }
        }
    }
}

#[test]
#[cfg(debug_assertions)]
#[should_panic(expected = "CephCluster was not read")]
fn a_check_fails_its_tests_if_it_uses_a_kind_that_its_row_does_not_list() {
    let forgetful = CheckRow::new("P30", "storage", "").calls(quorum::storage);
    run_alone(&forgetful, &facts(), &Preflight::new(Minor::new(4, 18), 14));
}

#[test]
fn forbidden_reads_are_reported_by_the_affected_checks() {
    let mut facts = facts();
    facts
        .unread
        .insert(Fact::Budgets, "permission missing: list poddisruptionbudgets.policy".to_owned());
    let report = judge(&facts, &Preflight::new("4.18".parse().unwrap(), 14));
    let unread = report.warnings().find(|check| check.id == "budgets").map(ToString::to_string);
    assert_eq!(
        unread.as_deref(),
        Some(
            "budgets: not checked: could not be read: permission missing: list \
             poddisruptionbudgets.policy; if a permission is missing, ask an administrator to \
             run the preflight, or for the roles of `windlass rbac WORKFLOW` (see its --with)"
        )
    );
    facts.budgets = vec![budget("cart", 0, 1, 1, 1)];
    let report = judge(&facts, &Preflight::new("4.18".parse().unwrap(), 14));
    assert!(
        report.blockers().any(|check| check.id == "budgets" && check.evidence.len() == 2),
        "a block stays one"
    );
}

#[tokio::test(start_paused = true)]
async fn forbidden_core_read_is_fatal_and_an_outage_is_retried() {
    let server = FakeApiServer::healthy();
    let cluster = server.cluster().await;
    let (cx, _) = attempt(&cluster);
    server.fail_all(Some(Fault::Code(403)));
    let soon = Preflight::new("4.18".parse().unwrap(), 14).run(cx.clone()).await.unwrap_err();
    assert_eq!(
        soon.kind,
        FailureKind::Transient,
        "it was allowed a moment ago, and is asked for again"
    );
    tokio::time::sleep(Duration::from_secs(45)).await;
    let refused = Preflight::new("4.18".parse().unwrap(), 14).run(cx.clone()).await.unwrap_err();
    assert_eq!((refused.kind, refused.code.as_str()), (FailureKind::Permanent, "forbidden"));
    server.fail_all(Some(Fault::ResetBefore));
    let away = Preflight::new("4.18".parse().unwrap(), 14).run(cx).await.unwrap_err();
    assert_eq!(away.kind, FailureKind::Transient);
}

/// upstream: outdated-generated-config
#[tokio::test(start_paused = true)]
async fn a_copy_of_a_generated_config_is_named() {
    let server = FakeApiServer::healthy();
    let names = ["00-worker", "98-edge-generated-kubelet", "99-edge-generated-registries"];
    for name in names {
        let mark = "machineconfiguration.openshift.io/generated-by-controller-version";
        let config = json!({"metadata": {"name": name, "annotations": {mark: "1a2b"}}});
        server.put(&super::catalogue::of::<windlass_cluster::views::RenderedConfig>(config));
    }
    server.edit(windlass_cluster::testing::POOLS, "worker", |pool| {
        pool["spec"]["configuration"]["source"] =
            names.iter().map(|name| json!({"name": name})).collect();
    });
    let report = run(&server).await.unwrap();
    let text = report.refuse_blocked().unwrap_err().message;
    let reported = names.map(|name| text.contains(&format!("{name} is probably a copy")));
    assert_eq!(reported, [false, false, true], "{text}");
}
