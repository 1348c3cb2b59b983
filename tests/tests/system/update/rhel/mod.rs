//! Updates of clusters with RHEL workers.

mod real;

use std::time::Duration;

use serde_json::{Value, json};
use windlass_engine::control::Action;
use windlass_sim::check::rhel_updated;
use windlass_sim::disruption::Cause;
use windlass_sim::rhel::{PLAYBOOK, PlaybookFault};
use windlass_sim::store::resources::{MACHINEHEALTHCHECKS, NODES};
use windlass_sim::{ClusterShape, Scenario, Sim};
use windlass_tests::{Hooks, Proof, TestCluster, assert_rule, proofs};

const GATES: [&str; 5] = [
    "ack-hop-1",
    "ack-hop-2",
    "release-pool-worker",
    "release-pool-workerpool-first",
    "rhel-pool-worker",
];

/// `worker-0` and `worker-2` run RHEL.
fn shape(workers: usize, stalls: bool) -> ClusterShape {
    let shape = ClusterShape::default().with_pools(&format!("worker={workers}"));
    let mut shape = shape.expect("a shape").with_rhel();
    shape.add_ons.rhel.stalls = stalls;
    shape.workloads_per_node = 2;
    shape
}

fn eus(mut settings: Value) -> Value {
    if settings["rhel"].is_null() {
        settings["rhel"] = json!({"inventory": "/hosts"});
    }
    json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 60, "terms": settings})
}

fn gates() -> Vec<String> {
    GATES.map(str::to_owned).to_vec()
}

fn cluster(workers: usize, stalls: bool) -> TestCluster {
    TestCluster::new("eus-update", shape(workers, stalls), Scenario::calm())
}

async fn start(cluster: &TestCluster, input: &Value) {
    let approvals = gates();
    cluster.run(input, &approvals).await;
}

/// Returns the text of the gate at which the run waits.
#[track_caller]
fn at_gate(cluster: &TestCluster, gate: &str) -> String {
    cluster.assert_at_gate(gate);
    cluster.gate_text(gate)
}

/// Returns the run's error.
async fn reject(cluster: &TestCluster, gate: &str) -> String {
    at_gate(cluster, gate);
    let gate = gate.to_owned();
    let sent = cluster.send(Action::Reject { gate });
    sent.expect("the journal works").expect("the gate is open");
    cluster.resume(None).await.expect("the worker runs");
    format!("{:?}", cluster.ending())
}

fn playbooks(sim: &Sim) -> Vec<String> {
    sim.rhel().runs().into_iter().map(|run| run.node).collect()
}

fn assert_updated(sim: &Sim) {
    assert_eq!(rhel_updated(sim), []);
    for node in sim.store().list(&NODES) {
        let annotations = node["metadata"]["annotations"].to_string();
        assert!(!annotations.contains("\"windlass.dev/"), "{annotations}");
        assert_ne!(node["spec"]["unschedulable"], true);
    }
}

async fn assert_finished(cluster: &TestCluster, expect: &[&str]) {
    cluster.assert_completed();
    assert_eq!(playbooks(&cluster.sim), expect);
    assert_updated(&cluster.sim);
    assert!(cluster.state().is_some_and(|run| run.held.is_empty()));
    assert_rule(cluster, "RHEL").await;
}

/// Panics as soon as more workers are out of service than the pool's one.
async fn watch_workers(sim: &Sim) {
    let is_out = |node: &Value| {
        let mut conditions = node["status"]["conditions"].as_array().into_iter().flatten();
        node["spec"]["unschedulable"] == true
            || conditions.any(|it| it["type"] == "Ready" && it["status"] != "True")
    };
    let mut changes = sim.store().changes();
    loop {
        changes.changed().await.expect("the store is alive");
        let nodes = sim.store().list(&NODES);
        let out = nodes.iter().filter(|node| is_out(node));
        let out = out.filter_map(|node| node["metadata"]["name"].as_str());
        let out: Vec<&str> = out.filter(|name| name.starts_with("worker")).collect();
        assert!(out.len() <= 1, "{out:?} are out of service at once");
    }
}

fn node(sim: &Sim, name: &str) -> Value {
    let node = sim.store().get(&NODES, None, name);
    Value::clone(&node.expect("the node exists"))
}

fn annotate(sim: &Sim, name: &str, key: &str, value: &str) {
    let set = |node: &mut Value| node["metadata"]["annotations"][key] = json!(value);
    sim.store().modify(&NODES, None, name, set).expect("the node exists");
}

/// What a person does at the gate.
async fn run_by_hand(sim: &Sim, node: &str) {
    let runs = sim.rhel().runs().len();
    annotate(sim, node, PLAYBOOK, "run");
    while sim.rhel().runs().get(runs).is_none_or(|run| run.exit.is_none()) {
        sim.clock().sleep(Duration::from_secs(30)).await;
    }
}

fn proof(stalls: bool) -> Proof {
    Proof {
        workflow: "eus-update",
        input: eus(json!({})),
        approvals: gates(),
        shape: shape(2, stalls),
        hooks: Hooks {
            since: Some("find-rhel-host"),
            // The mark has the number of its step, and PDBs decide the order of evictions.
            effect: |effect| {
                let start = effect.split("windlass.dev/playbook").next()?;
                (!effect.contains("/eviction")).then(|| start.to_owned())
            },
            after: |cluster| {
                Box::pin(async {
                    assert_eq!(playbooks(&cluster.sim), ["worker-0"]);
                    assert_updated(&cluster.sim);
                })
            },
            ..Hooks::default()
        },
    }
}

proofs!(returning, proof(false).quick(), |cluster, what| {
    assert!(playbooks(&cluster.sim).len() <= 1, "{what}");
});

proofs!(stalling, proof(true).quick(), [crash_at_every_append]);

/// Catches: a playbook beside one of the daemon's reboots, outside a window, or after the soak.
#[tokio::test(start_paused = true)]
async fn waves_and_rounds_keep_to_the_pools_limit_over_several_nights() {
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    let input = eus(json!({
        "windows": {"zone": "UTC", "slots": [{"days": days, "from": "01:00", "until": "02:00"}]},
        "estimates": {
            "hop": {"p50_seconds": 1800, "p90_seconds": 2400},
            "node": {"p50_seconds": 360, "p90_seconds": 720},
            "source": [],
        },
        "canary": {"waves": [{"name": "first", "select": {"nodes": ["worker-2"]}}], "soak_minutes": 10},
    }));
    for stalls in [false, true] {
        let cluster = cluster(5, stalls);
        tokio::select! {
            () = start(&cluster, &input) => {}
            () = watch_workers(&cluster.sim) => {}
        }
        assert_finished(&cluster, &["worker-2", "worker-0"]).await;
        let runs = cluster.sim.rhel().runs();
        let hours: Vec<_> = runs.iter().map(|it| it.began.format("%H").to_string()).collect();
        assert_eq!(hours, ["01", "01"]);
        assert_ne!(runs[0].began.date_naive(), runs[1].began.date_naive());
    }
}

/// Catches: a node that is down gets the playbook by day, or stays down without a word.
#[tokio::test(start_paused = true)]
async fn a_node_that_is_down_at_the_close_calls_a_person_and_waits_for_the_next_window() {
    let slots = json!([{"days": ["mon", "wed"], "from": "00:00", "until": "24:00"}]);
    let input = eus(json!({"windows": {"zone": "UTC", "slots": slots}}));
    let cluster = cluster(2, true);
    let sim = &cluster.sim;
    let crash = async {
        while sim.disruptions().iter().all(|it| it.node != "worker-0") {
            sim.clock().sleep(Duration::from_secs(30)).await;
        }
        cluster.journal.fail_after(0);
    };
    tokio::join!(start(&cluster, &input), crash);
    sim.clock().sleep(Duration::from_hours(24)).await;
    cluster.resume(None).await.unwrap();
    assert!(at_gate(&cluster, "overrun-pool-worker").contains("worker-0"));
    cluster.approve("overrun-pool-worker").await.unwrap();
    assert_finished(&cluster, &["worker-0"]).await;
    let began = sim.rhel().runs()[0].began;
    assert_eq!(began.format("%a %H").to_string(), "Wed 00");
}

#[tokio::test(start_paused = true)]
async fn a_patch_update_runs_the_playbook_too_and_its_plan_says_so() {
    let cluster = TestCluster::new("cluster-update", shape(3, false), Scenario::calm());
    let settings = json!({"rhel": {"inventory": "/hosts"}});
    let input = json!({"wanted": "newest", "pause_days": 14, "terms": settings});
    let plan = cluster.plan(&input).await.unwrap();
    let steps = plan.steps.iter();
    let steps: Vec<_> = steps.filter(|it| it.summary.contains("reboots again")).collect();
    assert_eq!(steps.len(), 2);
    assert!(steps[0].p50_seconds > 10 * 60);
    assert!(plan.warnings.iter().any(|it| it.contains("RPM signatures")));
    tokio::select! {
        () = start(&cluster, &input) => {}
        () = watch_workers(&cluster.sim) => {}
    }
    assert_finished(&cluster, &["worker-0", "worker-2"]).await;
}

/// Catches: a mark that an earlier update has left starts the playbook under the daemon, or stands
/// for it.
#[tokio::test(start_paused = true)]
async fn an_old_mark_counts_for_nothing_in_the_next_update() {
    let cluster = TestCluster::new("cluster-update", shape(2, false), Scenario::calm());
    let sim = &cluster.sim;
    let annotations = &node(sim, "worker-0")["metadata"]["annotations"];
    let config = annotations["machineconfiguration.openshift.io/desiredConfig"].as_str();
    let mark = format!("step boot {}", config.unwrap());
    annotate(sim, "worker-0", "windlass.dev/playbook", &mark);
    let settings = json!({"rhel": {"inventory": "/hosts"}});
    let input = json!({"wanted": "newest", "pause_days": 14, "terms": settings});
    start(&cluster, &input).await;
    assert_finished(&cluster, &["worker-0"]).await;
    let all = sim.disruptions();
    let last = all.iter().rfind(|it| matches!(it.cause, Cause::Rollout(_)));
    assert!(last.unwrap().at < sim.rhel().runs()[0].began);
}

/// Catches: the daemon uncordons the node, and the playbook reboots it with pods on it.
#[tokio::test(start_paused = true)]
async fn a_node_whose_kubelet_starts_early_is_cordoned_again_before_its_reboot() {
    let cluster = cluster(2, true);
    let sim = &cluster.sim;
    sim.rhel().fail_next("worker-0", PlaybookFault::EarlyKubelet);
    let input = eus(json!({}));
    let at_reboot = async {
        while sim.disruptions().iter().all(|it| it.cause != Cause::Playbook) {
            sim.clock().sleep(Duration::from_secs(20)).await;
        }
        node(sim, "worker-0")
    };
    let ((), worker) = tokio::join!(start(&cluster, &input), at_reboot);
    let state = &worker["metadata"]["annotations"]["machineconfiguration.openshift.io/state"];
    assert_eq!(state, "Done");
    assert_eq!(worker["spec"]["unschedulable"], true);
    assert_finished(&cluster, &["worker-0"]).await;
}

/// Catches: the daemon's reboot, reported late, is taken for the playbook's; the retry starts just
/// before the close.
#[tokio::test(start_paused = true)]
async fn a_stalled_node_that_returns_without_a_reboot_is_not_updated() {
    let slots = json!([{"days": ["mon", "wed"], "from": "00:00", "until": "23:00"}]);
    let cluster = cluster(2, true);
    let sim = &cluster.sim;
    sim.rhel().fail_next("worker-0", PlaybookFault::Pull);
    let input = eus(json!({"windows": {"zone": "UTC", "slots": slots}}));
    start(&cluster, &input).await;
    let gate = "retry-playbook-worker-0";
    let text = at_gate(&cluster, gate);
    assert!(text.contains("reports no reboot"), "{text}");
    let now = sim.clock().now();
    let late = now.date_naive().and_hms_opt(22, 55, 0).unwrap().and_utc();
    sim.clock().sleep((late - now).to_std().unwrap()).await;
    cluster.approve(gate).await.unwrap();
    assert_finished(&cluster, &["worker-0", "worker-0"]).await;
    assert!(sim.rhel().runs()[1].began.date_naive() > now.date_naive());
}

/// Catches: with no new kubelet to look for, the node is forgotten, or passes untouched.
#[tokio::test(start_paused = true)]
async fn a_patch_update_that_was_stopped_still_asks_for_the_playbook_and_checks_it() {
    let cluster = TestCluster::new("cluster-update", shape(2, false), Scenario::calm());
    let input = json!({"wanted": "newest", "pause_days": 14, "terms": {"rhel": {}}});
    cluster.run(&input, &[]).await;
    // As if the release had kept the kubelet.
    let master = node(&cluster.sim, "master-0");
    let kubelet = master["status"]["nodeInfo"]["kubeletVersion"].as_str();
    let kubelet = kubelet.unwrap()[1..].split('+').next().unwrap();
    annotate(&cluster.sim, "worker-0", "windlass.dev/playbook-lacked", kubelet);
    let error = reject(&cluster, "release-pool-worker").await;
    assert!(error.contains("need the playbook: worker-0"), "{error}");

    let cluster = cluster.next_run("cluster-update");
    start(&cluster, &input).await;
    let gate = "playbook-pool-worker";
    at_gate(&cluster, gate);
    cluster.approve(gate).await.unwrap();
    assert!(at_gate(&cluster, gate).contains("worker-0 reports no reboot"));
    let error = reject(&cluster, gate).await;
    assert!(error.contains("Run it yourself"), "{error}");
}

/// Catches: the exit code decides.
#[tokio::test(start_paused = true)]
async fn the_node_decides_whether_the_playbook_has_worked() {
    let cluster = cluster(3, false);
    let hosts = cluster.sim.rhel();
    hosts.withhold_packages("worker-2");
    hosts.fail_next("worker-0", PlaybookFault::SkipsWork);
    hosts.fail_next("worker-0", PlaybookFault::Ready);
    hosts.fail_next("worker-2", PlaybookFault::PostHook);
    start(&cluster, &eus(json!({}))).await;
    let text = at_gate(&cluster, "release-pool-worker");
    assert!(text.contains("worker-2.harbour.example.com lack OpenShift 4.18"), "{text}");
    cluster.approve("release-pool-worker").await.unwrap();
    for said in ["exit code 0, and node worker-0 reports no reboot", "is not ready"] {
        let text = at_gate(&cluster, "retry-playbook-worker-0");
        assert!(text.contains(said), "{text}");
        cluster.approve("retry-playbook-worker-0").await.unwrap();
    }
    assert!(at_gate(&cluster, "retry-playbook-worker-2").contains("lack OpenShift 4.18"));
    let worker = cluster.sim.store().get(&NODES, None, "worker-2").unwrap();
    assert_ne!(worker["spec"]["unschedulable"], true);
    hosts.offer_packages("worker-2");
    cluster.approve("retry-playbook-worker-2").await.unwrap();
    let ended = format!("{:?}", cluster.state().unwrap().ended);
    assert!(ended.contains("Node worker-2 is updated, although"), "{ended}");
    assert_finished(&cluster, &["worker-0", "worker-0", "worker-0", "worker-2"]).await;
}

#[tokio::test(start_paused = true)]
async fn without_an_inventory_a_gate_shows_the_command_and_the_next_run_finishes() {
    let cluster = cluster(3, false);
    start(&cluster, &eus(json!({"rhel": {}}))).await;
    let gate = "playbook-pool-worker";
    let command = "ansible-playbook -i INVENTORY --limit worker-0,worker-2 playbooks/upgrade.yml";
    assert!(at_gate(&cluster, gate).contains(command));
    run_by_hand(&cluster.sim, "worker-0").await;
    cluster.approve(gate).await.unwrap();
    assert!(at_gate(&cluster, gate).contains("node worker-2 runs kubelet v1.29"));
    let error = reject(&cluster, gate).await;
    assert!(error.contains("need the playbook: worker-2 (kubelet v1.29"), "{error}");

    let cluster = cluster.next_run("eus-update");
    start(&cluster, &eus(json!({}))).await;
    assert_finished(&cluster, &["worker-0", "worker-2"]).await;
}

/// Catches: the next run is blocked by the node that it is to repair.
#[tokio::test(start_paused = true)]
async fn the_next_run_brings_back_a_node_that_was_left_down() {
    let slots = json!([{"days": ["mon", "tue", "wed"], "from": "00:00", "until": "24:00"}]);
    let in_rounds = json!({"windows": {"zone": "UTC", "slots": slots}});
    for settings in [json!({}), in_rounds] {
        let input = eus(settings);
        let cluster = cluster(3, true);
        cluster.sim.rhel().fail_next("worker-0", PlaybookFault::Packages);
        start(&cluster, &input).await;
        let error = reject(&cluster, "retry-playbook-worker-0").await;
        assert!(error.contains(", down)"), "{error}");
        let checks = cluster.sim.store().list(&MACHINEHEALTHCHECKS);
        assert!(checks.iter().any(|it| it.to_string().contains("windlass/")));
        // The ending has closed the pool, and its controller takes a moment to see that.
        cluster.sim.clock().sleep(Duration::from_secs(60)).await;

        let cluster = cluster.next_run("eus-update");
        assert_eq!(cluster.blockers(&input).await.unwrap(), [""; 0]);
        start(&cluster, &input).await;
        assert!(at_gate(&cluster, "rhel-pool-worker").contains("make sure that it has ended"));
        cluster.approve("rhel-pool-worker").await.unwrap();
        let mut runs = playbooks(&cluster.sim);
        runs.sort();
        assert_eq!(runs, ["worker-0", "worker-0", "worker-2"]);
        cluster.assert_completed();
        assert_updated(&cluster.sim);
    }
}

/// Catches: a playbook in doubt is started again.
#[tokio::test(start_paused = true)]
async fn a_playbook_that_fails_unseen_parks_the_run() {
    let cluster = cluster(2, false);
    let sim = &cluster.sim;
    sim.rhel().fail_next("worker-0", PlaybookFault::Packages);
    let input = eus(json!({}));
    let crash = async {
        while playbooks(sim).is_empty() {
            sim.clock().sleep(Duration::from_secs(30)).await;
        }
        cluster.journal.fail_after(0);
    };
    tokio::join!(start(&cluster, &input), crash);
    cluster.resume(None).await.unwrap();
    let ending = format!("{:?}", cluster.ending());
    assert!(ending.starts_with("Parked"), "{ending}");
    assert!(ending.contains("node worker-0 reports no reboot"), "{ending}");
    assert_eq!(playbooks(sim), ["worker-0"]);
}

/// upstream: rhel-playbook-delegates
#[tokio::test(start_paused = true)]
async fn an_inventory_that_needs_sudo_on_this_machine_blocks_the_plan() {
    let cluster = cluster(2, false);
    let input = eus(json!({}));
    cluster.sim.rhel().refuse_local_become(true);
    let blockers = cluster.blockers(&input).await.unwrap().concat();
    assert!(blockers.contains("move it to [workers:vars]"), "{blockers}");
    cluster.sim.rhel().refuse_local_become(false);
    assert_eq!(cluster.blockers(&input).await.unwrap(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_pause_after_the_last_playbook_resumes_the_health_checks() {
    let cluster = cluster(2, false);
    let input = eus(json!({}));
    crate::allowed::pause_at(&cluster, &input, &gates(), "lift-guard").await;
    assert_eq!(playbooks(&cluster.sim), ["worker-0"]);
}

/// Catches: a playbook waits only for health, and no one is asked or told why.
#[tokio::test(start_paused = true)]
async fn a_finding_between_two_playbooks_holds_the_second() {
    let cluster = cluster(3, false);
    let input = eus(json!({}));
    let sim = &cluster.sim;
    let finding = async {
        crate::allowed::until(sim, || !playbooks(sim).is_empty()).await;
        crate::late_findings::degrade(&cluster, "insights", 120);
        sim.clock().sleep(Duration::from_mins(100)).await;
        let found = crate::late_findings::named(&cluster);
        let wanted = ("playbook-worker-2".to_owned(), "operators".to_owned());
        assert!(found.contains(&wanted), "{found:?}");
        assert_eq!(playbooks(sim), ["worker-0"]);
    };
    tokio::join!(start(&cluster, &input), finding);
    assert_finished(&cluster, &["worker-0", "worker-2"]).await;
}
