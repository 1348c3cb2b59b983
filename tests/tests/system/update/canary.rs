//! Canary waves on a simulated cluster: formed and dissolved without a reboot, through crashes,
//! repeats, failures and lost replies.

use serde_json::{Value, json};
use windlass_engine::Event;
use windlass_engine::control::Action;
use windlass_sim::store::resources::{MACHINECONFIGPOOLS, NODES};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{Hooks, Proof, RunOutcome, TestCluster, proofs};

fn proof() -> Proof {
    Proof {
        workflow: "canary-drill",
        input: json!({
            "spec": {
                "pool": "worker",
                "soak_minutes": 5,
                "waves": [{"name": "canary", "select": {"percent": 10}}],
            },
        }),
        approvals: Vec::new(),
        shape: ClusterShape::default(),
        hooks: Hooks::default(),
    }
}

proofs!(waves, proof().quick_on("worker=4"), assert_changes_recorded);
proofs!(failed_wave, failing_proof(), assert_changes_recorded);

/// A failed wave is cordoned and drained, then uncordoned once approved as healthy.
fn failing_proof() -> Proof {
    let waves = json!([{"name": "canary", "select": {"percent": 10}}]);
    let spec = json!({
        "pool": "worker",
        "soak_minutes": 5,
        "probes": failing(),
        "on_failure": "drain",
        "waves": waves,
    });
    Proof { input: json!({"spec": spec}), approvals: vec!["canary-canary".to_owned()], ..proof() }
}

/// Asserts that every unreverted change is recorded in the journal, and nothing reboots.
fn assert_changes_recorded(cluster: &TestCluster, what: &str) {
    let held: Vec<String> =
        cluster.state().map_or_default(|state| state.held.into_keys().collect());
    let pools = cluster.sim.store().list(&MACHINECONFIGPOOLS);
    let waves = pools.iter().map(|pool| name(pool)).filter(|name| name.starts_with("workerpool-"));
    let out: Vec<String> =
        waves.map(|pool| format!("pool/{pool}/wave")).chain(cordons(cluster)).collect();
    // A step that failed before acting stays recorded as pending until a check finds no change.
    assert!(
        out.iter().all(|change| held.contains(change)),
        "{what}: out on the cluster {out:?}, on record {held:?}"
    );
    assert_eq!(cluster.sim.reboots().len(), 0, "{what}");
}

fn cordons(cluster: &TestCluster) -> Vec<String> {
    let nodes = cluster.sim.store().list(&NODES);
    nodes
        .iter()
        .filter(|node| node["spec"]["unschedulable"] == true)
        .map(|node| format!("node/{}/cordon", name(node)))
        .collect()
}

fn name(object: &Value) -> String {
    object["metadata"]["name"].as_str().unwrap_or_default().to_owned()
}

/// Summaries of the writes to pools and nodes.
fn moves(cluster: &TestCluster) -> Vec<String> {
    let records = cluster.sim.audit().records();
    let own = records.iter().filter(|record| {
        record.code < 300 && (record.path.contains("pools") || record.path.contains("nodes"))
    });
    own.map(|record| {
        let label = |value: &Value| {
            value["metadata"]["labels"].as_object().map(|labels| json!(labels).to_string())
        };
        let what = label(&record.body).filter(|_| record.verb == "patch").unwrap_or_default();
        format!(
            "{} {} {what}",
            record.verb,
            record
                .path
                .rsplit('/')
                .next()
                .and_then(|name| name.split('?').next())
                .unwrap_or_default()
        )
        .trim_end()
        .to_owned()
    })
    .collect()
}

async fn driven(spec: Value, shape: ClusterShape) -> TestCluster {
    let cluster = TestCluster::new("canary-drill", shape, Scenario::default());
    cluster.run(&json!({"spec": spec}), &[]).await;
    cluster
}

fn three_waves() -> Value {
    json!({"pool": "worker", "soak_minutes": 30, "waves": [
        {"name": "canary", "select": {"percent": 10}},
        {"name": "second", "select": {"percent": 30}, "max_unavailable": "2"},
    ]})
}

fn shape(workers: usize) -> ClusterShape {
    let mut shape = ClusterShape::default();
    shape
        .pools
        .iter_mut()
        .filter(|pool| pool.name == "worker")
        .for_each(|pool| pool.nodes = workers);
    shape
}

#[tokio::test(start_paused = true)]
async fn waves_are_formed_and_dissolved_without_a_reboot_and_in_the_safe_order() {
    let cluster = driven(three_waves(), shape(5)).await;
    cluster.assert_completed();
    assert_eq!(cluster.sim.reboots().len(), 0);
    let canary = "node-role.kubernetes.io/workerpool-canary";
    let second = "node-role.kubernetes.io/workerpool-second";
    let set =
        |node: &str, label: &str, value: &Value| format!("patch {node} {}", json!({label: value}));
    let on = json!("");
    let off = Value::Null;
    let expect = [
        "create machineconfigpools".to_owned(),
        "create machineconfigpools".to_owned(),
        set("worker-0", canary, &on),
        set("worker-1", second, &on),
        set("worker-2", second, &on),
        set("worker-0", canary, &off),
        "delete workerpool-canary".to_owned(),
        set("worker-1", second, &off),
        set("worker-2", second, &off),
        "delete workerpool-second".to_owned(),
    ];
    assert_eq!(moves(&cluster), expect);
    assert!(cluster.state().unwrap().held.is_empty());
}

#[tokio::test(start_paused = true)]
async fn pool_that_renders_differently_moves_no_node_and_is_reverted() {
    let cluster = TestCluster::new("canary-drill", shape(5), Scenario::default());
    let config = json!({
        "apiVersion": "machineconfiguration.openshift.io/v1",
        "kind": "MachineConfig",
        "metadata": {
            "name": "99-extra",
            "labels": {"machineconfiguration.openshift.io/role": "extra"},
        },
        "spec": {
            "config": {
                "ignition": {"version": "3.4.0"},
                "storage": {
                    "files": [{
                        "path": "/etc/extra",
                        "mode": 420,
                        "contents": {"source": "data:,"},
                    }],
                },
            },
        },
    });
    cluster.sim.store().create(&windlass_sim::store::resources::MACHINECONFIGS, config).unwrap();
    let widen = |pool: &mut Value| {
        let key = "machineconfiguration.openshift.io/role";
        let roles = json!({"key": key, "operator": "In", "values": ["worker", "extra"]});
        pool["spec"]["machineConfigSelector"] = json!({"matchExpressions": [roles]});
    };
    let store = cluster.sim.store();
    store.modify(&MACHINECONFIGPOOLS, None, "worker", widen).unwrap();
    tokio::time::sleep(std::time::Duration::from_hours(12)).await;
    cluster.run(&json!({"spec": three_waves()}), &[]).await;
    let error = cluster.assert_failed();
    assert!(
        error.contains("the contents differ, so every node that moves would reboot"),
        "{error}"
    );
    assert_eq!(moves(&cluster), ["create machineconfigpools", "delete workerpool-canary"]);
    assert!(cluster.state().unwrap().held.is_empty());
}

#[tokio::test(start_paused = true)]
async fn cancel_during_the_soak_reverts_the_waves() {
    let cluster = TestCluster::new("canary-drill", shape(5), Scenario::default());
    let spec = json!({
        "pool": "worker",
        "soak_minutes": 30,
        "probes": failing(),
        "waves": [{"name": "canary", "select": {"percent": 10}}],
    });
    cluster.run(&json!({"spec": spec}), &[]).await;
    cluster.assert_at_gate("canary-canary");
    cluster.send(Action::Cancel).unwrap().unwrap();
    cluster.resume(None).await.unwrap();
    cluster.assert_failed();
    assert_changes_recorded(&cluster, "cancelled");
    assert!(cluster.state().unwrap().held.is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_begins_to_fire_in_the_soak_stops_there_and_is_shown() {
    let alert = json!({
        "name": "ShopDown",
        "severity": "critical",
        "summary": "checkout is down",
        "from_minutes": 15,
    });
    let shape =
        ClusterShape { alerts: serde_json::from_value(json!([alert])).unwrap(), ..shape(5) };
    let probes = json!({"prometheus": {"url": "http://simulated/prometheus"}});
    let waves = json!([
        {"name": "canary", "select": {"percent": 10}},
        {"name": "second", "select": {"percent": 10}},
    ]);
    let cluster = driven(
        json!({"pool": "worker", "soak_minutes": 30, "probes": probes, "waves": waves}),
        shape,
    )
    .await;
    cluster.assert_at_gate("canary-canary");
    let text_of = |event: Event| {
        if let Event::GateOpened { text, .. } = event { Some(text) } else { None }
    };
    let question = cluster.history().into_iter().find_map(|record| text_of(record.event)).unwrap();
    assert!(
        question.starts_with(
            "Canary wave canary failed: run the health probes for wave canary after its soak: \
             alerts: ShopDown"
        ),
        "{question}"
    );
    assert!(
        question.contains("checkout is down") && question.contains("Approve to continue"),
        "{question}"
    );
}

/// The simulated cluster has no such address.
fn failing() -> Value {
    json!({"http": [{"url": "http://shop.example.com/no-such-path", "expect_status": 200}]})
}

#[tokio::test(start_paused = true)]
async fn failed_wave_is_drained_on_request_and_stays_drained_if_stopped() {
    let check = async |on_failure: &str, approve: bool, expect: &str, owed: &[&str]| {
        let cluster = TestCluster::new("canary-drill", shape(5), Scenario::default());
        let waves = json!([{"name": "canary", "select": {"nodes": ["worker-1"]}}]);
        let spec = json!({
            "pool": "worker",
            "soak_minutes": 5,
            "probes": failing(),
            "on_failure": on_failure,
            "waves": waves,
        });
        cluster.run(&json!({"spec": spec}), &[]).await;
        let gate = "canary-canary".to_owned();
        cluster.assert_at_gate(&gate);
        assert_eq!(
            cordons(&cluster),
            if on_failure == "drain" { vec!["node/worker-1/cordon"] } else { vec![] }
        );
        let what = if approve {
            Action::Approve { gate, in_advance: false, seen: None, plan: None }
        } else {
            Action::Reject { gate }
        };
        cluster.send(what).unwrap().unwrap();
        cluster.resume(None).await.unwrap();
        let ending = match cluster.ending() {
            RunOutcome::Failed(error) => error,
            other @ (RunOutcome::Completed
            | RunOutcome::Parked(_)
            | RunOutcome::AtGates(_)
            | RunOutcome::Held(_)
            | RunOutcome::Stuck(_)) => {
                format!("{other:?}")
            }
        };
        assert!(ending.contains(expect), "{ending}");
        let held: Vec<String> = cluster.state().unwrap().held.into_keys().collect();
        assert_eq!(held, owed, "on record");
        assert_changes_recorded(&cluster, expect);
    };
    check("hold", true, "Completed", &[]).await;
    check("hold", false, "tester stopped the run after canary wave canary failed", &[]).await;
    check("drain", true, "Completed", &[]).await;
    let owed = ["node/worker-1/cordon", "pool/workerpool-canary/wave"];
    check(
        "drain",
        false,
        "Still cordoned: worker-1. Once they are healthy: oc adm uncordon worker-1",
        &owed,
    )
    .await;
}

/// The update itself, with one wave before the other workers.
fn update(probes: &Value) -> Value {
    let waves = json!([{"name": "canary", "select": {"percent": 20}}]);
    let canary = json!({"pool": "worker", "soak_minutes": 30, "probes": probes, "waves": waves});
    json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14, "terms": {"canary": canary}})
}

fn approvals() -> Vec<String> {
    let pools = ["workerpool-canary", "infra", "worker"].map(|pool| format!("release-pool-{pool}"));
    ["ack-hop-1", "ack-hop-2"].map(str::to_owned).into_iter().chain(pools).collect()
}

#[tokio::test(start_paused = true)]
async fn an_update_with_a_wave_reboots_each_worker_once_and_the_wave_first() {
    let cluster = TestCluster::new("eus-update", shape(5), Scenario::default());
    cluster.run(&update(&json!({})), &approvals()).await;
    cluster.assert_completed();
    let workers: Vec<String> = cluster
        .sim
        .reboots()
        .into_iter()
        .map(|reboot| reboot.node)
        .filter(|node| node.starts_with("worker"))
        .collect();
    assert_eq!((workers.len(), workers[0].as_str()), (5, "worker-0"), "{workers:?}");
    assert!(
        cluster
            .sim
            .reboot_counts()
            .iter()
            .all(|(node, count)| !node.starts_with("worker") || *count == 1)
    );
    let pools: Vec<String> =
        cluster.sim.store().list(&MACHINECONFIGPOOLS).iter().map(|pool| name(pool)).collect();
    assert_eq!(pools, ["infra", "master", "worker"]);
    assert!(cluster.state().unwrap().held.is_empty());
}

#[tokio::test(start_paused = true)]
async fn update_stopped_at_wave_spares_workers_and_lists_pending_reverts() {
    let cluster = TestCluster::new("eus-update", shape(5), Scenario::default());
    cluster.run(&update(&failing()), &approvals()).await;
    let gate = "canary-canary".to_owned();
    cluster.assert_at_gate(&gate);
    cluster.send(Action::Reject { gate }).unwrap().unwrap();
    cluster.resume(None).await.unwrap();
    let error = cluster.assert_failed();
    for text_of in [
        "stopped the run after canary wave canary failed",
        "windlass start eus-update --to 4.18",
        "oc delete mcp workerpool-canary",
    ] {
        assert!(error.contains(text_of), "{text_of}: {error}");
    }
    let rebooted: Vec<String> = cluster
        .sim
        .reboots()
        .into_iter()
        .map(|reboot| reboot.node)
        .filter(|node| !node.starts_with("master"))
        .collect();
    assert_eq!(rebooted, ["worker-0"]);
    let held: Vec<String> = cluster.state().unwrap().held.into_keys().collect();
    assert_eq!(held, ["pool/infra/paused", "pool/worker/paused", "pool/workerpool-canary/wave"]);
}
