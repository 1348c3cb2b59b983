//! Control-plane outages, single-node clusters, and health checks that reboot nodes.

use bytes::Bytes;
use chrono::TimeDelta;
use http::Request;
use http_body_util::Full;
use serde_json::json;
use windlass_sim::check::ClusterBaseline;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::shape::Extra;
use windlass_sim::store::resources::{CLUSTEROPERATORS, MACHINECONFIGPOOLS, PODS};
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    VERSION, advance_minutes, calm, completed, condition, condition_status, get, hop, node, patch,
    pause, pause_health_check, pool, prepare, request_update, rolled_out, set_channel, start,
    until, version,
};

fn one_node() -> ClusterShape {
    ClusterShape::default().with_nodes("1+0").expect("a shape")
}

async fn answers(sim: &Sim) -> bool {
    let request = Request::get("/readyz").body(Full::<Bytes>::default()).expect("a request");
    sim.service().handle(request).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn single_node_reboot_takes_the_api_down() {
    let sim = start(one_node(), vec![]);
    assert!(answers(&sim).await);
    let labels = node(&sim, "master-0")["metadata"]["labels"].clone();
    assert!(
        ["master", "worker", "control-plane"]
            .iter()
            .all(|role| labels[format!("node-role.kubernetes.io/{role}")] == "")
    );
    assert!(node(&sim, "master-0")["spec"]["taints"].is_null());
    set_channel(&sim, "eus-4.18").await;
    advance_minutes(&sim, 1).await;
    request_update(&sim, "4.17.11").await;
    until(&sim, 24 * 60, "the outage", |sim| !sim.ledger().api_outages.is_empty()).await;
    assert!(!answers(&sim).await);
    until(&sim, 24 * 60, "the update", |sim| completed(sim, "4.17.11")).await;
    assert!(answers(&sim).await);
    let [outage] = sim.ledger().api_outages.try_into().expect("one outage");
    let back = outage.to.expect("it is over");
    assert!(back - outage.from > TimeDelta::minutes(1), "{}", back - outage.from);
    assert!(
        sim.reboots()[0].at > outage.from && sim.reboots()[0].at < back,
        "away from before the boot until after it"
    );
    assert_eq!(sim.reboot_counts()["master-0"], 1);
    assert_eq!(
        (rolled_out(&sim, "master"), pool(&sim, "worker")["status"]["machineCount"].as_u64()),
        (true, Some(0))
    );
    let pods = sim.store().list(&PODS);
    assert!(
        pods.iter().all(|p| condition_status(p, "Ready") == "True"),
        "nothing was drained, and all pods are back"
    );
}

#[tokio::test(start_paused = true)]
async fn each_master_reboot_causes_a_brief_api_outage() {
    let sim = start(
        ClusterShape { api_outage_on_master_reboot: true, ..ClusterShape::default() },
        vec![],
    );
    prepare(&sim).await;
    hop(&sim, "4.17.11").await;
    let outages = sim.ledger().api_outages;
    assert_eq!(outages.len(), 3, "{outages:?}");
    for outage in outages {
        let away = outage.to.map(|to| to - outage.from);
        assert!(
            away.is_some_and(
                |away| away <= TimeDelta::seconds(151) && away >= TimeDelta::seconds(60)
            ),
            "{away:?}"
        );
    }
    let sim = calm();
    prepare(&sim).await;
    hop(&sim, "4.17.11").await;
    assert!(sim.ledger().api_outages.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_node_health_check_reboots_a_silent_node_unless_it_is_paused() {
    for paused in [false, true] {
        let silent = WorldFault::NodeSilent {
            when: When::default(),
            node: "worker/1".into(),
            minutes: Some(30.0),
        };
        let shape = ClusterShape {
            node_health_checks: true,
            health_check_minutes: None,
            ..ClusterShape::default()
        };
        let sim = start(shape, vec![silent]);
        let path = "/apis/remediation.medik8s.io/v1alpha1/nodehealthchecks/worker-nodes";
        let requests = if paused { json!(["maintenance"]) } else { json!([]) };
        patch(&sim, path, json!({ "spec": { "pauseRequests": requests } })).await;
        advance_minutes(&sim, 40).await;
        let remediated: Vec<String> =
            sim.ledger().remediations.iter().map(|r| r.node.clone()).collect();
        assert_eq!(remediated.len(), usize::from(!paused), "{remediated:?}");
        assert_eq!(sim.reboot_counts()["worker-1"], usize::from(!paused));
        assert_eq!(condition_status(&node(&sim, "worker-1"), "Ready"), "True");
        let check =
            get(&sim, &windlass_sim::store::resources::NODEHEALTHCHECKS, None, "worker-nodes");
        assert_eq!(check["status"]["phase"], if paused { "Paused" } else { "Enabled" });
        assert_eq!(
            (&check["status"]["observedNodes"], &check["status"]["healthyNodes"]),
            (&json!(6), &json!(6))
        );
    }
}

#[tokio::test(start_paused = true)]
async fn unreverted_client_changes_are_detected() {
    let worker = "/api/v1/nodes/worker-0";
    let check = "/apis/remediation.medik8s.io/v1alpha1/nodehealthchecks/worker-nodes";
    let cordon = |on: bool| json!({ "spec": { "unschedulable": on } });
    let role =
        |value| json!({ "metadata": { "labels": { "node-role.kubernetes.io/canary": value } } });
    let cases = [
        (worker, cordon(true), cordon(false), "worker-0 was left cordoned"),
        (worker, role(json!("")), role(json!(null)), "worker-0 has the roles"),
        (
            check,
            json!({ "spec": { "pauseRequests": ["me"] } }),
            json!({ "spec": { "pauseRequests": [] } }),
            "pause requests are",
        ),
    ];
    let sim = start(ClusterShape { node_health_checks: true, ..ClusterShape::default() }, vec![]);
    let before = ClusterBaseline::of(&sim);
    for (path, write, undo, words) in cases {
        patch(&sim, path, write).await;
        let found: Vec<String> =
            before.check_reverted(&sim).iter().map(ToString::to_string).collect();
        assert!(matches!(found.as_slice(), [one] if one.starts_with(words)), "{words}: {found:?}");
        patch(&sim, path, undo).await;
        assert!(before.check_reverted(&sim).is_empty(), "{words}");
    }
    let pool = json!({
        "metadata": { "name": "canary" },
        "spec": { "machineConfigSelector": {}, "nodeSelector": {} },
    });
    sim.store().create(&MACHINECONFIGPOOLS, pool).expect("a new pool");
    let found: Vec<String> = before.check_reverted(&sim).iter().map(ToString::to_string).collect();
    assert_eq!(found, ["pool canary was created and not removed"]);
}

#[tokio::test(start_paused = true)]
async fn cluster_cordon_is_not_attributed_to_the_client() {
    let foreign =
        WorldFault::NodeCordoned { when: When::default(), node: "worker/0".into(), minutes: None };
    let sim = start(ClusterShape::default(), vec![foreign]);
    let before = ClusterBaseline::of(&sim);
    pause_health_check(&sim, false).await;
    advance_minutes(&sim, 5).await;
    assert_eq!(node(&sim, "worker-0")["spec"]["unschedulable"], true);
    assert!(before.check_reverted(&sim).is_empty());
}

/// upstream: arbiter-required-for-upgrade
#[tokio::test(start_paused = true)]
async fn a_paused_arbiter_holds_the_control_plane() {
    let mut shape = ClusterShape::default()
        .with_version("4.20.21")
        .with_pools("worker=2,arbiter=1")
        .expect("pools");
    shape.installed_operators.clear();
    let image = shape.update_graph().release("4.20.25").expect("a release of the graph").image();
    let sim = start(shape, vec![]);
    pause(&sim, "arbiter", true).await;
    patch(
        &sim,
        VERSION,
        json!({ "spec": { "desiredUpdate": { "version": "4.20.25", "image": image } } }),
    )
    .await;
    let stuck =
        |sim: &Sim| condition(&get(sim, &CLUSTEROPERATORS, None, "machine-config"), "Degraded");
    until(&sim, 24 * 60, "the operator's patience", |sim| stuck(sim).0 == "True").await;
    let (_, reason, message) = stuck(&sim);
    assert_eq!(reason, "RequiredPoolsFailed");
    assert!(
        message.contains("MachineConfigPool arbiter has not progressed to latest configuration"),
        "{message}"
    );
    assert!(rolled_out(&sim, "master") && !completed(&sim, "4.20.25"));
    pause(&sim, "arbiter", false).await;
    until(&sim, 24 * 60, "the update", |sim| completed(sim, "4.20.25")).await;
    assert_eq!(sim.reboot_counts()["arbiter-0"], 1);
}

/// upstream: operators-of-the-payload, payload-architecture
#[tokio::test(start_paused = true)]
async fn an_update_leaves_foreign_operators_alone_and_keeps_the_payloads_architecture() {
    let shape = ClusterShape::default().with(Extra::Aro).with(Extra::MultiArch);
    let image = shape.update_graph().release("4.16.25").expect("a release of the graph").image();
    assert_ne!(
        image,
        ClusterShape::default().update_graph().release("4.16.25").expect("a release").image()
    );
    let sim = start(shape, vec![]);
    let aro = |sim: &Sim| get(sim, &CLUSTEROPERATORS, None, "aro")["status"]["versions"].clone();
    let commit = aro(&sim);
    patch(
        &sim,
        VERSION,
        json!({ "spec": { "desiredUpdate": { "version": "4.16.25", "image": image } } }),
    )
    .await;
    until(&sim, 24 * 60, "the update", |sim| completed(sim, "4.16.25")).await;
    assert_eq!(aro(&sim), commit);
    let version = version(&sim);
    assert!(version["status"]["desired"]["architecture"].is_null(), "4.16 does not tell it");
    assert!(condition(&version, "ReleaseAccepted").2.ends_with("architecture=\"Multi\""));
}
