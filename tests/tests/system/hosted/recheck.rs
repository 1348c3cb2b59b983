//! What arises while a hosted run waits. The two tables recheck every kind of step without a run:
//! one raises each blocking check, and its twin the harmless events.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use windlass_activities::check::FindingKey;
use windlass_activities::hosted::checks::HOSTED_CHECKS;
use windlass_activities::hosted::config::ConfigChanges;
use windlass_activities::hosted::recheck::{
    CheckedStep, FindHostedObstacles, HostedChecks, HostedWork, RolloutChecks, RolloutStep,
};
use windlass_activities::openshift::recheck::Obstacle;
use windlass_activities::preflight::{shared, table};
use windlass_engine::control::Action;
use windlass_history::run::recheck::RecheckLog;
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};
use windlass_sim::hosted::etcd::EtcdRecovery;
use windlass_sim::hosted::shape::{managed, target};
use windlass_sim::hosted::{NodePoolShape, UpgradeType};
use windlass_sim::store::resources::{
    CEPHCLUSTERS, CLUSTEROPERATORS, CLUSTERSERVICEVERSIONS, CONFIGMAPS, NODEHEALTHCHECKS, NODES,
    PDBS, WEBHOOKS,
};
use windlass_sim::{ClusterShape, FaultScript, Scenario};
use windlass_tests::{TestCluster, on_paused_time};

use super::backup::fixture::{add_claim, edit, mark_pool, names, pass_minutes, resource};
use super::config::{CONFIG, GATES, IMAGE, KUBELET, input, shop};
use super::update::support::{
    HostedTrial, accepting, assert_has, hosted, inside, settings, staged,
};
use crate::late_findings::recheck;

const PATCH: &str = "4.16.25";

/// `shop` with a backup and a second management cluster. `shop-a` surges, and `shop-b` reboots.
pub(crate) fn shape() -> ClusterShape {
    let mut shape = shop(UpgradeType::Replace);
    managed(&mut shape).backup.nightly = true;
    managed(&mut shape).second_management = true;
    shape
}

pub(crate) fn stop_operator(cluster: &TestCluster, is_stopped: bool) {
    edit(&cluster.sim, "deployments", "hypershift", "operator", |it| {
        it["spec"]["replicas"] = json!(u8::from(!is_stopped));
    });
}

pub(crate) fn stop_node_agent(cluster: &TestCluster, is_stopped: bool) {
    let (kind, namespace) = ("dataprotectionapplications", "openshift-adp");
    let name = &names(&cluster.sim, kind, namespace)[0];
    edit(&cluster.sim, kind, namespace, name, |it| {
        it["spec"]["configuration"]["nodeAgent"]["enable"] = json!(!is_stopped);
    });
}

fn in_evenings(mut input: Value) -> Value {
    let slot = json!({"days": ["mon", "tue", "wed"], "from": "20:00", "until": "24:00"});
    input["terms"]["windows"] = json!({"zone": "UTC", "slots": [slot]});
    input
}

fn edit_shop(cluster: &TestCluster, change: impl FnOnce(&mut Value)) {
    edit(&cluster.sim, "hostedclusters", "clusters", "shop", change);
}

fn edit_pool(cluster: &TestCluster, pool: &str, change: impl FnOnce(&mut Value)) {
    edit(&cluster.sim, "nodepools", "clusters", pool, change);
}

fn on_target(cluster: &TestCluster, plural: &str, object: Value) {
    let sim = cluster.sim.target().unwrap();
    sim.store().create(resource(sim, plural), object).unwrap();
}

fn support_only(sim: &windlass_sim::Sim, minor: &str) {
    edit(sim, "configmaps", "hypershift", "supported-versions", |it| {
        it["data"]["supported-versions"] = json!(json!({"versions": [minor]}).to_string());
    });
}

fn forbid(cluster: &TestCluster, verb: &str, resource: &str) {
    let fault = ApiFault {
        on: Match {
            verbs: vec![serde_json::from_value(json!(verb)).unwrap()],
            resource: Some(resource.to_owned()),
            ..Match::default()
        },
        when: FaultTrigger::default(),
        effect: FaultEffect::Forbidden,
    };
    cluster.sim.faults().add(FaultScript { api: vec![fault] });
}

fn degrade(cluster: &TestCluster, operator: &str) {
    let set = |it: &mut Value| {
        let conditions = it["status"]["conditions"].as_array_mut().unwrap();
        let condition = conditions.iter_mut().find(|one| one["type"] == "Degraded");
        condition.unwrap()["status"] = json!("True");
    };
    let guest = inside(cluster, "shop");
    guest.modify(&CLUSTEROPERATORS, None, operator, set).unwrap();
}

fn tighten_budget(cluster: &TestCluster) {
    let tighten = |it: &mut Value| it["spec"]["maxUnavailable"] = json!(0);
    let guest = inside(cluster, "shop");
    guest.modify(&PDBS, Some("store"), "checkout", tighten).unwrap();
}

fn webhook(client: &Value, operation: &str, resource: &str) -> Value {
    json!({
        "metadata": {"name": "audit"},
        "webhooks": [{
            "name": "audit.example.com",
            "clientConfig": client,
            "rules": [{"operations": [operation], "apiGroups": [""], "resources": [resource]}],
        }],
    })
}

fn first_node(cluster: &TestCluster) -> String {
    let nodes = inside(cluster, "shop").list(&NODES);
    nodes[0]["metadata"]["name"].as_str().unwrap().to_owned()
}

/// The subject that an update with changes rechecks by day: its hop, its change, and both pools.
async fn subject_of_update(to: &str) -> HostedChecks {
    let cluster = TestCluster::new("hosted-update", shape(), Scenario::default());
    let mut input = in_evenings(input(&[KUBELET, IMAGE]));
    input["to"] = json!(to);
    tokio::select! {
        () = cluster.run(&input, &[]) => panic!("{:?}", cluster.ending()),
        () = pass_minutes(&cluster, 10) => {}
    }
    let mut log = RecheckLog::default();
    for record in cluster.history() {
        log.apply(&record);
    }
    let recheck: FindHostedObstacles = log.report.unwrap().input.to().unwrap();
    recheck.subject
}

/// One step of each kind. In the replacement, `shop-b` stands for the new pool, and in the removal,
/// `shop` for its own copy.
fn subjects() -> Vec<HostedChecks> {
    let update = on_paused_time(Box::pin(subject_of_update(PATCH)));
    let cluster = update.cluster.clone();
    let HostedWork::Rollout(rollout) = &update.work else {
        panic!("{update:?}");
    };
    let RolloutStep::Pool(first) = &rollout.steps[2].kind else {
        panic!("{update:?}");
    };
    let (pool, successor) = ("shop-a".to_owned(), first.approved.clone());
    let alone = |name: &str, kind| {
        let step = CheckedStep { name: name.to_owned(), kind, excused: Vec::new() };
        HostedWork::Rollout(Box::new(RolloutChecks {
            with_api: true,
            changes: ConfigChanges::default(),
            steps: vec![step],
        }))
    };
    let drain = RolloutStep::Drain { pool: pool.clone(), successor: successor.clone() };
    let others = [
        alone("engine", RolloutStep::Engine),
        alone("drain", drain),
        alone("delete-pool", RolloutStep::PoolDeletion { pool, successor }),
        alone("end", RolloutStep::End),
        HostedWork::Backup,
        HostedWork::Restart,
        HostedWork::Move { to_context: "target".to_owned() },
        HostedWork::SourceRemoval { target: cluster.clone() },
        HostedWork::EtcdReplace { member: "etcd-2".to_owned() },
        HostedWork::EtcdRestore { from: None },
        HostedWork::Restore { backup: "nightly".to_owned() },
    ];
    let others = others.map(|work| HostedChecks { cluster: cluster.clone(), work });
    std::iter::once(update).chain(others).collect()
}

/// What stands against all those steps, so many minutes after the cause.
fn obstacles_after(subjects: &[HostedChecks], minutes: u64, cause: Cause) -> Vec<Obstacle> {
    on_paused_time(Box::pin(async {
        let mut shape = shape();
        target(&mut shape, "shop").node_health_check = true;
        let cluster = TestCluster::new("hosted-update", shape, Scenario::default());
        pass_minutes(&cluster, 1).await;
        cause(&cluster);
        pass_minutes(&cluster, minutes).await;
        let mut found = Vec::new();
        for subject in subjects {
            found.extend(recheck(&cluster, subject).await);
        }
        found
    }))
}

/// The steps that these obstacles stop. One that no person can let through has a `!`.
fn stopped<'a>(obstacles: impl Iterator<Item = &'a Obstacle>) -> String {
    let mut steps: Vec<String> = Vec::new();
    for it in obstacles {
        if !steps.iter().any(|step| step.trim_end_matches('!') == it.step) {
            steps.push(format!("{}{}", it.step, if it.is_firm { "!" } else { "" }));
        }
    }
    steps.join(" ")
}

type Cause = fn(&TestCluster);

/// The check, the steps that it stops, the minutes that the cause needs to show, and the cause.
const LATE: &[(&str, &str, u64, Cause)] = &[
    ("hosted-supported", "hop-1!", 0, |it| {
        support_only(&it.sim, "4.15");
    }),
    (
        "hosted-access",
        "hop-1! config! pool-shop-b! pool-shop-a! engine! drain! delete-pool! end",
        0,
        |it| forbid(it, "get", "secrets"),
    ),
    ("hosted-path", "hop-1!", 5, |it| {
        edit_shop(it, |shop| shop["spec"]["channel"] = json!("none-4.16"));
    }),
    ("hosted-skew", "hop-1", 0, |it| {
        edit_pool(it, "shop-a", |pool| pool["spec"]["arch"] = json!("arm64"));
        edit_shop(it, |shop| shop["status"]["payloadArch"] = json!("AMD64"));
    }),
    (
        "hosted-health",
        "hop-1 config pool-shop-b pool-shop-a engine drain delete-pool end",
        1,
        |it| degrade(it, "console"),
    ),
    (
        "hosted-health",
        "hop-1 config pool-shop-b pool-shop-a engine drain end forget-source",
        2,
        |it| hosted(it).silence("shop", &first_node(it), true),
    ),
    (
        "hosted-leftovers",
        "hop-1! config! pool-shop-b! pool-shop-a! engine! drain! delete-pool! restart move",
        1,
        |it| {
            edit_shop(it, |shop| shop["spec"]["pausedUntil"] = json!("true"));
        },
    ),
    ("hosted-leftovers", "pool-shop-b! drain! move", 1, |it| {
        edit_pool(it, "shop-b", |pool| {
            pool["spec"]["pausedUntil"] = json!("true");
        });
    }),
    (
        "hosted-etcd",
        "hop-1! engine! backup! restart! move! forget-source! etcd-replace!",
        1,
        |it| {
            let etcd = hosted(it).etcd().cluster("shop");
            etcd.set_recovery(EtcdRecovery::Disabled);
            etcd.corrupt("etcd-0").unwrap();
        },
    ),
    ("pools-steady", "hop-1 config pool-shop-b pool-shop-a engine drain move", 1, |it| {
        edit_pool(it, "shop-a", |pool| {
            pool["spec"]["config"] = json!([{"name": "missing"}]);
        });
    }),
    ("pools-steady", "drain delete-pool", 5, |it| {
        edit_pool(it, "shop-b", |pool| pool["spec"]["replicas"] = json!(0));
    }),
    ("hosted-drains", "pool-shop-a drain", 1, tighten_budget),
    (
        "hosted-remediation",
        "hop-1 config pool-shop-b pool-shop-a engine drain delete-pool",
        0,
        |it| {
            let check = json!({
                "apiVersion": "remediation.medik8s.io/v1alpha1", "kind": "NodeHealthCheck",
                "metadata": {"name": "late"}, "status": {"phase": "Remediating"},
            });
            inside(it, "shop").create(&NODEHEALTHCHECKS, check).unwrap();
        },
    ),
    ("spare-machines", "pool-shop-a", 0, |it| {
        edit_pool(it, "shop-a", |pool| {
            let selector = json!({"matchLabels": {"rack": "none"}});
            pool["spec"]["platform"]["agent"]["agentLabelSelector"] = selector;
        });
    }),
    (
        "operator",
        "hop-1 config pool-shop-b pool-shop-a engine drain delete-pool restart move forget-source etcd-replace etcd-restore \
         restore",
        1,
        |it| stop_operator(it, true),
    ),
    ("hosted-images", "hop-1 config pool-shop-b pool-shop-a restart", 2, |it| {
        edit_shop(it, |shop| {
            shop["spec"]["release"]["image"] = json!("quay.io/none:1");
        });
    }),
    ("backup-tool", "backup move restore", 0, |it| {
        stop_node_agent(it, true);
    }),
    ("backup-content", "move!", 1, |it| {
        let excluded = json!({"velero.io/exclude-from-backup": "true"});
        add_claim(it, "shop", "orders", &excluded);
        super::backup::fixture::delete(&it.sim, "backups", "openshift-adp", "nightly");
    }),
    ("fixed-names", "move!", 0, |it| {
        edit_shop(it, |shop| shop["spec"]["services"] = json!([]));
    }),
    ("target-cluster", "move", 0, |it| {
        support_only(it.sim.target().unwrap(), "4.15");
    }),
    ("agents-separate", "move!", 0, |it| {
        let sim = &it.sim;
        for agent in sim.store().list(resource(sim, "agents")) {
            let [namespace, name] =
                ["namespace", "name"].map(|key| agent["metadata"][key].as_str().unwrap());
            edit(sim, "agents", namespace, name, |one| {
                one["metadata"]["labels"]
                    .as_object_mut()
                    .unwrap()
                    .remove("infraenvs.agent-install.openshift.io");
            });
        }
    }),
    ("namespace-shared", "move!", 0, |it| {
        on_target(it, "namespaces", json!({"metadata": {"name": "clusters-shop"}}));
    }),
    ("hosted-proxy", "backup move", 0, |it| {
        mark_pool(it, "shop-b", true);
    }),
    ("hosted-changes", "config pool-shop-b pool-shop-a", 0, |it| {
        let mut changes = ConfigChanges::default();
        changes.read(KUBELET).unwrap();
        let metadata = json!({"namespace": "clusters", "name": changes.maps[0].stored_name()});
        let taken = json!({"metadata": metadata, "data": {"config": "other"}});
        it.sim.store().create(&CONFIGMAPS, taken).unwrap();
    }),
    ("hosted-outage", "move etcd-restore restore", 0, |it| {
        let client = json!({"url": "https://audit.apps.shop.example.com/exec"});
        let hook = webhook(&client, "CONNECT", "pods/exec");
        it.sim.store().create(&WEBHOOKS, hook).unwrap();
    }),
    ("webhooks", "hop-1 config engine restart move etcd-replace etcd-restore restore", 0, |it| {
        let client = json!({"service": {"namespace": "default", "name": "gone"}});
        let hook = webhook(&client, "CREATE", "pods");
        it.sim.store().create(&WEBHOOKS, hook).unwrap();
    }),
    ("webhooks", "pool-shop-b pool-shop-a drain", 0, |it| {
        let client = json!({"service": {"namespace": "default", "name": "gone"}});
        let hook = webhook(&client, "CREATE", "pods");
        inside(it, "shop").create(&WEBHOOKS, hook).unwrap();
    }),
    ("storage", "pool-shop-b! pool-shop-a! drain! delete-pool!", 0, |it| {
        let ceph = json!({
            "metadata": {"namespace": "default", "name": "ceph"},
            "status": {"ceph": {"health": "HEALTH_ERR"}},
        });
        inside(it, "shop").create(&CEPHCLUSTERS, ceph).unwrap();
    }),
    ("reconcilers", "hop-1 move forget-source restore", 0, |it| {
        let fields = json!({"f:spec": {"f:release": {}}});
        let owner =
            json!({"manager": "argocd-controller", "operation": "Update", "fieldsV1": fields});
        edit_shop(it, |shop| {
            shop["metadata"]["managedFields"] = json!([owner]);
        });
    }),
    ("access", "pool-shop-b! pool-shop-a! move! etcd-replace! etcd-restore!", 0, |it| {
        forbid(it, "patch", "nodepools.hypershift.openshift.io");
    }),
    ("pool-size", "pool-shop-a", 0, |it| {
        edit_pool(it, "shop-a", |pool| {
            pool["spec"]["management"]["replace"]["rollingUpdate"]["maxUnavailable"] = json!(1);
        });
    }),
    ("pool-size", "pool-shop-b", 0, |it| {
        edit_pool(it, "shop-b", |pool| pool["spec"]["replicas"] = json!(7));
    }),
];

/// What only an update to a new minor release has, or has as a firm finding.
const BEFORE_MINOR: &[(&str, &str, u64, Cause)] = &[
    ("installed-operators", "hop-1", 0, |it| {
        let properties = json!([{"type": "olm.maxOpenShiftVersion", "value": "4.16"}]);
        let annotations = json!({"olm.properties": properties.to_string()});
        let metadata =
            json!({"namespace": "default", "name": "old.v1", "annotations": annotations});
        let operator = json!({"metadata": metadata});
        inside(it, "shop").create(&CLUSTERSERVICEVERSIONS, operator).unwrap();
    }),
    ("hosted-health", "hop-1! config pool-shop-b pool-shop-a", 1, |it| degrade(it, "console")),
];

/// The checks that have no row, and why.
const NOT_LATE: [(&str, &str); 7] = [
    ("hosted-replicas", "it only warns"),
    ("management-room", "it only warns"),
    ("hosted-silent-nodes", "it only warns"),
    ("source-fenced", "its own steps repeat it during the outage"),
    ("hosted-copy", "the simulator can't change the origin of a snapshot"),
    ("hosted-certificates", "no simulated certificate ends within a day"),
    ("hosted-deletable", "it needs AWS, and `restore` calls its start's activity whole"),
];

#[test]
fn each_late_finding_stops_the_steps_that_it_can_harm() {
    let minor = on_paused_time(Box::pin(subject_of_update("4.17.11")));
    let mut wrong = Vec::new();
    for (rows, subjects) in [(LATE, subjects()), (BEFORE_MINOR, vec![minor])] {
        for (check, expected, minutes, cause) in rows {
            let found = obstacles_after(&subjects, *minutes, *cause);
            let steps = stopped(found.iter().filter(|it| it.key.check == *check));
            if steps != *expected {
                wrong.push(format!("{check}: {steps:?}, not {expected:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn each_blocking_check_has_a_late_finding() {
    let raised = LATE.iter().chain(BEFORE_MINOR).map(|(check, ..)| *check);
    let known: BTreeSet<&str> = raised.chain(NOT_LATE.map(|(check, _)| check)).collect();
    let shared = table::blocking(shared::IN_HOSTED_CLUSTER);
    for row in HOSTED_CHECKS.iter().chain(shared) {
        assert!(known.contains(row.id), "{} needs a row", row.id);
    }
}

/// The event, the steps that wait for it without asking anyone, the minutes, and the cause.
const HARMLESS: &[(&str, &str, u64, Cause)] = &[
    ("nothing", "", 0, |_| ()),
    ("a pool grows by one node", "move! forget-source", 1, |it| {
        edit_pool(it, "shop-a", |pool| pool["spec"]["replicas"] = json!(3));
    }),
    ("a pool has grown by one node", "", 30, |it| {
        edit_pool(it, "shop-a", |pool| pool["spec"]["replicas"] = json!(3));
    }),
    ("a pool has shrunk by one node", "", 30, |it| {
        edit_pool(it, "shop-a", |pool| pool["spec"]["replicas"] = json!(1));
    }),
    ("a node is cordoned", "", 1, |it| {
        let cordon = |node: &mut Value| node["spec"]["unschedulable"] = json!(true);
        inside(it, "shop").modify(&NODES, None, &first_node(it), cordon).unwrap();
    }),
    ("a PDB is relaxed", "", 1, |it| {
        let relax = |budget: &mut Value| budget["spec"]["maxUnavailable"] = json!(2);
        inside(it, "shop").modify(&PDBS, Some("store"), "checkout", relax).unwrap();
    }),
    ("the control plane has restarted", "", 30, |it| {
        edit_shop(it, |shop| {
            shop["metadata"]["annotations"]["hypershift.openshift.io/restart-date"] = json!("now");
        });
    }),
    ("a backup was taken", "", 15, |it| {
        hosted(it).backups().back_up("manual", "shop").unwrap();
    }),
];

#[test]
fn harmless_events_ask_no_one() {
    let subjects = subjects();
    let mut wrong = Vec::new();
    for (event, expected, minutes, cause) in HARMLESS {
        let found = obstacles_after(&subjects, *minutes, *cause);
        if stopped(found.iter()) != *expected {
            let texts: Vec<_> = found.iter().map(|it| (&it.step, it.is_firm, &it.text)).collect();
            wrong.push(format!("{event}: {texts:#?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Catches: whoever accepts a dead node's missing pod has accepted a crash of the network too.
#[tokio::test(start_paused = true)]
async fn a_dead_nodes_echo_in_an_operator_is_a_finding_of_its_own() {
    let subject = Box::pin(subject_of_update(PATCH)).await;
    let cluster = TestCluster::new("hosted-update", shape(), Scenario::default());
    pass_minutes(&cluster, 1).await;
    hosted(&cluster).silence("shop", &first_node(&cluster), true);
    pass_minutes(&cluster, 2).await;
    for (message, symptom) in [
        ("rollout is not making progress", "misses-a-node"),
        ("pod ovnkube-node-1 is in CrashLoopBackOff", "degraded"),
    ] {
        let hung = |it: &mut Value| {
            it["status"]["conditions"] = json!([{
                "type": "Degraded", "status": "True", "reason": "RolloutHung", "message": message,
            }]);
        };
        let guest = inside(&cluster, "shop");
        guest.modify(&CLUSTEROPERATORS, None, "network", hung).unwrap();
        let found = recheck(&cluster, &subject).await;
        let key = FindingKey::new("hosted-health", "hosted operator network", symptom);
        assert!(found.iter().any(|it| it.key == key), "{found:#?}");
    }
}

/// Returns the question once it is open. The worker stays beside that gate.
pub(super) async fn despite(cluster: &TestCluster, gate: &str) -> String {
    for _ in 0..24 * 12 {
        let state = cluster.state();
        if state.is_some_and(|state| state.open_gates().any(|it| it == gate)) {
            return cluster.gate_text(gate);
        }
        pass_minutes(cluster, 5).await;
    }
    panic!("{gate} did not open: {}", cluster.last_failure());
}

pub(super) async fn answer(cluster: &TestCluster, action: Action) {
    let sent = cluster.send_with_reason(action, "a test").await;
    sent.unwrap().unwrap();
}

fn approval(gate: &str) -> Action {
    Action::Approve { gate: gate.to_owned(), in_advance: false, seen: None, plan: None }
}

/// Catches: the flag passes the plan, and the run parks for the same finding, or excuses any other.
#[tokio::test(start_paused = true)]
async fn an_accepted_check_passes_the_findings_of_the_start_and_no_later_one() {
    let trial = HostedTrial::new(CONFIG, staged(108)).await;
    let cluster = &trial.cluster;
    let input = accepting(input(&[KUBELET]), "hosted-health");
    trial.start(&input, &GATES[1..]).await;
    trial.at_gate(GATES[0]);
    degrade(cluster, "ingress");
    let person = async {
        let question = despite(cluster, "despite-1").await;
        assert!(question.contains("ingress") && !question.contains("console"), "{question}");
        answer(cluster, approval("despite-1")).await;
    };
    tokio::join!(cluster.approve(GATES[0]), person).0.unwrap();
    assert_has(&trial.completed(), &["not healthy", "hosted operator console"]);
}

fn one_pool() -> ClusterShape {
    let mut shape = shop(UpgradeType::InPlace);
    managed(&mut shape).spare_agents = 6;
    target(&mut shape, "shop").pools = vec![NodePoolShape::new("shop-a", 2, UpgradeType::InPlace)];
    shape
}

/// Catches: the pool's gate, or an approval in advance, keeps the size of the run's start.
#[tokio::test(start_paused = true)]
async fn a_pace_that_was_raised_before_the_gate_needs_a_person() {
    let trial = HostedTrial::new(CONFIG, shop(UpgradeType::InPlace)).await;
    trial.start(&input(&[KUBELET]), &GATES[..1]).await;
    trial.at_gate(GATES[1]);
    edit_pool(&trial.cluster, "shop-a", |pool| {
        pool["spec"]["management"]["inPlace"] = json!({"maxUnavailable": 2});
    });
    trial.cluster.approve(GATES[1]).await.unwrap();
    let words = ["It has 2 nodes", "rolls 2 at a time, but was approved for 1"];
    assert_has(&trial.at_gate(GATES[0]), &words);
    trial.cluster.approve(GATES[0]).await.unwrap();
    trial.completed();
}

/// Catches: the window is chosen for the size that the pool had at its gate.
#[tokio::test(start_paused = true)]
async fn a_pool_that_has_grown_waits_for_a_window_that_fits_it() {
    let trial = HostedTrial::new(CONFIG, one_pool()).await;
    let mut input = input(&[KUBELET]);
    input["node_time"] = json!({"p50_seconds": 1500, "p90_seconds": 1500});
    input["terms"]["windows"] = json!({"zone": "UTC", "slots": [
        {"days": ["mon"], "from": "20:00", "until": "21:00"},
        {"days": ["tue"], "from": "01:00", "until": "05:00"},
    ]});
    let grow = async {
        pass_minutes(&trial.cluster, 60).await;
        edit_pool(&trial.cluster, "shop-a", |pool| {
            pool["spec"]["replicas"] = json!(4);
        });
    };
    tokio::join!(trial.start(&input, &GATES[..1]), grow);
    trial.completed();
    let records = trial.cluster.sim.audit().records();
    let request = records.iter().rfind(|it| it.path.contains("/nodepools/shop-a"));
    assert_eq!(request.unwrap().at.format("%a").to_string(), "Tue");
}

fn move_input() -> Value {
    json!({"terms": settings("shop"), "to_context": "target"})
}

#[tokio::test(start_paused = true)]
async fn a_move_waits_for_a_pool_that_grows_and_asks_no_one() {
    let trial = HostedTrial::new("hosted-move", shape()).await;
    trial.start(&move_input(), &[]).await;
    edit_pool(&trial.cluster, "shop-a", |pool| {
        pool["spec"]["replicas"] = json!(3);
    });
    pass_minutes(&trial.cluster, 1).await;
    trial.cluster.approve("outage").await.unwrap();
    trial.at_gate("switch-names");
    assert_has(&trial.said(), &["shop-a has 2 of 3 nodes"]);
    assert_eq!(trial.cluster.gate_text("despite-1"), "");
}

/// Catches: the source is deleted on the word of a wait that ended days ago.
#[tokio::test(start_paused = true)]
async fn the_source_of_a_move_stays_while_its_target_does_not_serve() {
    let trial = HostedTrial::new("hosted-move", shape()).await;
    let cluster = &trial.cluster;
    trial.start(&move_input(), &["outage", "switch-names"]).await;
    trial.at_gate("forget-source");
    let target = cluster.sim.target().unwrap();
    let pause = |until: Value| {
        edit(target, "hostedclusters", "clusters", "shop", |it| {
            it["spec"]["pausedUntil"] = until;
        });
    };
    pause(json!("true"));
    pass_minutes(cluster, 2).await;
    edit(target, "deployments", "clusters-shop", "kube-apiserver", |it| {
        it["spec"]["replicas"] = json!(0);
    });
    pass_minutes(cluster, 2).await;
    let repair = async {
        pass_minutes(cluster, 60).await;
        assert_eq!(names(&cluster.sim, "hostedclusters", "clusters"), ["shop"]);
        assert_has(&trial.said(), &["on the target, deployment kube-apiserver"]);
        pause(Value::Null);
    };
    tokio::join!(cluster.approve("forget-source"), repair).0.unwrap();
    trial.completed();
    assert_eq!(names(&cluster.sim, "hostedclusters", "clusters"), [""; 0]);
}
