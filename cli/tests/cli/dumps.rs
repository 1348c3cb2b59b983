//! `--from` with a must-gather.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_sim::graph::Release;
use windlass_sim::store::resources::{
    ALL, CLUSTEROPERATORS, CLUSTERVERSIONS, MACHINECONFIGPOOLS, NODES, PDBS,
};
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};

use crate::support::{CliHarness, CommandOutput};

/// Long ago: its certificates have expired by now.
fn cluster() -> Sim {
    cluster_of(ClusterShape::default().with_pools("worker=2").unwrap())
}

fn cluster_of(shape: ClusterShape) -> Sim {
    let clock = SimClock::new("2024-03-04T06:00:00Z".parse().unwrap(), 1.0);
    Sim::start(shape, Scenario::calm(), clock).unwrap()
}

/// Writes a list for each resource and namespace, as `oc adm inspect` does.
fn gather(sim: &Sim) -> CliHarness {
    let cli = CliHarness::new();
    for resource in ALL {
        let mut lists = BTreeMap::<String, Vec<Value>>::new();
        for object in sim.store().list(resource) {
            let place = match object["metadata"]["namespace"].as_str() {
                Some(namespace) => format!("namespaces/{namespace}"),
                None => "cluster-scoped-resources".to_owned(),
            };
            lists.entry(place).or_default().push((*object).clone());
        }
        for (place, items) in lists {
            let kind = format!("{}List", resource.kind);
            let list =
                json!({ "apiVersion": items[0]["apiVersion"], "kind": kind, "items": items });
            let file = format!("{place}/{}/{}.yaml", resource.group, resource.plural);
            add(&cli, &file, &list.to_string());
        }
    }
    cli
}

fn add(cli: &CliHarness, file: &str, text: &str) {
    let path = cli.path("dump").join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

/// There is no kubeconfig.
fn run(cli: &CliHarness, line: &str) -> CommandOutput {
    let dump = cli.path("dump").display().to_string();
    let mut words: Vec<&str> = line.split(' ').collect();
    words.splice(1..1, ["--from", &dump]);
    cli.windlass(&words)
}

fn report(cli: &CliHarness, line: &str) -> Value {
    let output = run(cli, &format!("{line} -o json"));
    assert!(output.out.starts_with('{'), "{}", output.transcript());
    serde_json::from_str(&output.out).unwrap()
}

fn expect_verdicts(cli: &CliHarness, expect: &[(&str, &str)]) {
    let report = report(cli, "preflight eus-update --to 4.18");
    let checks = report["checks"].as_array().unwrap();
    for (id, verdict) in expect {
        let check = checks.iter().find(|check| check["id"] == *id).unwrap();
        assert_eq!(check["verdict"], *verdict, "{check}");
    }
    for check in checks.iter().filter(|check| check["verdict"] == "block") {
        assert!(expect.iter().any(|(id, _)| check["id"] == *id), "{check}");
    }
}

const WEBHOOK: &str = "\
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: injector}
webhooks:
- name: injector.example.com
  failurePolicy: Fail
  clientConfig: {service: {namespace: mesh, name: injector}}
  rules: [{apiGroups: [''], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
";

#[tokio::test(start_paused = true)]
async fn what_a_dump_lacks_neither_passes_nor_blocks() {
    let cli = gather(&cluster());
    let scoped = cli.path("dump/cluster-scoped-resources");
    fs::remove_file(scoped.join("machineconfiguration.openshift.io/machineconfigs.yaml")).unwrap();
    add(&cli, "webhook.yaml", WEBHOOK);
    let rule =
        "apiVersion: config.openshift.io/v1\nkind: ImageDigestMirrorSet\nmetadata: {name: a}";
    add(&cli, "mirror.yaml", rule);
    let lacking =
        ["mirror", "access", "budgets", "clock", "path", "rendered-configs", "risks", "webhooks"];
    let mut expect = lacking.map(|id| (id, "not_checked")).to_vec();
    expect.extend(["certificates", "nodes", "operators"].map(|id| (id, "pass")));
    expect_verdicts(&cli, &expect);

    for kind in ["Pod", "Service"] {
        let empty = format!("apiVersion: v1\nkind: {kind}List\nitems: []\n");
        add(&cli, &format!("namespaces/mesh/core/{kind}.yaml"), &empty);
    }
    expect_verdicts(&cli, &[("webhooks", "block")]);

    fs::remove_file(cli.path("dump/webhook.yaml")).unwrap();
    fs::remove_file(scoped.join("nodes.yaml")).unwrap();
    expect_verdicts(
        &cli,
        &[("nodes", "not_checked"), ("plan", "not_checked"), ("version", "pass")],
    );
}

#[tokio::test(start_paused = true)]
async fn a_plan_from_a_dump_is_only_for_reading() {
    let cli = gather(&cluster());
    let out = format!("plan eus-update --to 4.18 --out {}", cli.path("plan").display());
    for (line, code, expect) in [
        ("plan eus-update --to 4.18", 0, "this plan can't be started"),
        ("plan eus-update --to 4.18", 0, "not checked: access, "),
        (out.as_str(), 2, "it has no plan file"),
        ("plan -f fleet.yaml", 2, "names its own clusters"),
        ("plan hosted-restore --cluster a/b", 2, "running systems"),
    ] {
        let output = run(&cli, line);
        let said = output.transcript();
        assert!(output.code == code && said.contains(expect), "{said}");
    }
    assert!(!cli.journal().exists() && !cli.path("plan").exists());
}

#[tokio::test(start_paused = true)]
async fn a_failed_kubelet_config_stops_the_rehearsal() {
    let cli = gather(&cluster());
    let failed = "apiVersion: machineconfiguration.openshift.io/v1\nkind: KubeletConfig\nmetadata: \
         {name: dense}\nspec: {machineConfigPoolSelector: {}}\nstatus: {conditions: [{type: \
         Failure, status: 'False', message: too many pods}]}\n";
    add(&cli, "kubelet.yaml", failed);
    let said = run(&cli, "rehearse eus-update").transcript();
    assert!(said.contains("too many pods"), "{said}");
}

#[tokio::test(start_paused = true)]
async fn a_dump_from_the_middle_of_an_update_rehearses_the_rest() {
    let sim = cluster();
    let release: Release = windlass_sim::mirror::newest_patch(&ClusterShape::default()).unwrap();
    let request = |version: &mut Value| {
        version["spec"]["desiredUpdate"] = json!({ "image": release.image() });
    };
    sim.store().modify(&CLUSTERVERSIONS, None, "version", request).unwrap();
    sim.clock().sleep(Duration::from_secs(600)).await;
    let early = gather(&sim);
    for _ in 0..1000 {
        let pool = sim.store().get(&MACHINECONFIGPOOLS, None, "worker").unwrap();
        if pool["status"]["updatedMachineCount"] == 1 {
            break;
        }
        sim.clock().sleep(Duration::from_secs(30)).await;
    }
    let said = run(&gather(&sim), "rehearse cluster-update").transcript();
    assert!(said.contains("updates requested: none"), "{said}");
    for (cli, left) in [(early, 2), (gather(&sim), 1)] {
        let report = report(&cli, "rehearse cluster-update");
        let reboots = report["reboots"].as_object().unwrap().values();
        assert_eq!(report["state"], "completed");
        assert_eq!(reboots.filter_map(Value::as_u64).sum::<u64>(), left, "{report}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_never_came_back_stays_down_in_the_rehearsal() {
    let sim = cluster();
    let lose = |node: &mut Value| {
        node["metadata"]["annotations"]["machineconfiguration.openshift.io/desiredConfig"] =
            json!("rendered-worker-next");
        node["status"]["conditions"] = json!([
            {"type": "Ready", "status": "Unknown", "lastTransitionTime": "2023-03-04T04:00:00Z"}
        ]);
    };
    sim.store().modify(&NODES, None, "worker-0", lose).unwrap();
    let said = run(&gather(&sim), "rehearse cluster-update").transcript();
    assert!(said.contains("stay not ready") && !said.contains("Verified"), "{said}");
}

#[tokio::test(start_paused = true)]
async fn a_rehearsal_without_pdbs_does_not_vouch_for_them() {
    let cli = gather(&cluster());
    for namespace in fs::read_dir(cli.path("dump/namespaces")).unwrap() {
        let budgets = namespace.unwrap().path().join(PDBS.group);
        if budgets.exists() {
            fs::remove_dir_all(budgets).unwrap();
        }
    }
    let said = run(&cli, "rehearse cluster-update").out;
    assert!(said.contains("Not verified: drains"), "{said}");
}

/// upstream: must-gather-alerts
#[tokio::test(start_paused = true)]
async fn saved_alerts_are_judged_like_live_ones() {
    let sim = cluster();
    let anonymize = |version: &mut Value| version["spec"]["clusterID"] = json!("");
    sim.store().modify(&CLUSTERVERSIONS, None, "version", anonymize).unwrap();
    let cli = gather(&sim);
    for (watchdog, other, verdict) in [
        ("firing", "firing", "warn"),
        ("firing", "pending", "pass"),
        ("pending", "pending", "not_checked"),
    ] {
        let alerts = json!([
            { "labels": { "alertname": "Watchdog" }, "state": watchdog },
            { "labels": { "alertname": "DiskFull", "severity": "critical" }, "state": other },
        ]);
        let groups = json!([{ "rules": [{ "alerts": alerts }] }]);
        let rules = json!({ "status": "success", "data": { "groups": groups } });
        add(&cli, "monitoring/prometheus/rules.json", &rules.to_string());
        expect_verdicts(&cli, &[("alerts", verdict)]);
    }
}

fn trouble_dns(sim: &Sim, kind: &str, minutes: i64) {
    let since = sim.clock().now() - chrono::TimeDelta::minutes(minutes);
    let trouble = |operator: &mut Value| {
        let conditions = operator["status"]["conditions"].as_array_mut().unwrap();
        let found = conditions.iter_mut().find(|it| it["type"] == kind).unwrap();
        found["status"] = json!("True");
        found["lastTransitionTime"] = json!(since);
    };
    sim.store().modify(&CLUSTEROPERATORS, None, "dns", trouble).unwrap();
}

/// An update to the installed release, in a channel of the cluster's own.
fn mark_updating(sim: &Sim, previous: &str) {
    let update = |version: &mut Value| {
        version["spec"]["channel"] = json!("nightly");
        let history = &mut version["status"]["history"];
        let mut before = history[0].clone();
        before["version"] = json!(previous);
        before["image"] = json!(format!("example.com/release@sha256:{}", "7e".repeat(32)));
        history[0]["state"] = json!("Partial");
        *history = json!([history[0], before]);
    };
    sim.store().modify(&CLUSTERVERSIONS, None, "version", update).unwrap();
}

fn expect_rehearsal(cli: &CliHarness, completes: bool, expect: &str) {
    add(cli, "timestamp", "2024-03-04 06:00:00.0 +0000 UTC");
    let output = run(cli, "rehearse cluster-update");
    let said = output.transcript();
    let words = said.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!((output.code == 0) == completes && words.contains(expect), "{said}");
}

#[tokio::test(start_paused = true)]
async fn a_busy_operator_and_missing_replica_sets_stop_no_rehearsal() {
    let sim = cluster();
    trouble_dns(&sim, "Progressing", 2);
    let cli = gather(&sim);
    for namespace in fs::read_dir(cli.path("dump/namespaces")).unwrap() {
        let owners = namespace.unwrap().path().join("apps");
        if owners.exists() {
            fs::remove_dir_all(owners).unwrap();
        }
    }
    expect_rehearsal(&cli, true, "operators settle: dns (Progressing=True");
}

#[tokio::test(start_paused = true)]
async fn an_update_of_only_the_control_plane_is_repeated_unless_it_is_stuck() {
    let sim = cluster_of(ClusterShape::default().with_nodes("3+0").unwrap());
    mark_updating(&sim, "4.16.1");
    trouble_dns(&sim, "Degraded", 2);
    expect_rehearsal(&gather(&sim), true, "repeats that update from 4.16.1");
    trouble_dns(&sim, "Degraded", 60);
    expect_rehearsal(&gather(&sim), false, "rehearsed: | ClusterOperator dns (Degraded=True");
}

#[tokio::test(start_paused = true)]
async fn a_change_of_architecture_is_rehearsed_from_trimmed_nodes() {
    let sim = cluster();
    mark_updating(&sim, &ClusterShape::default().version);
    let render = |pool: &mut Value| pool["spec"]["configuration"]["name"] = json!("rendered-next");
    sim.store().modify(&MACHINECONFIGPOOLS, None, "worker", render).unwrap();
    for name in ["worker-0", "worker-1"] {
        let trim = |node: &mut Value| node["status"]["nodeInfo"] = json!({});
        sim.store().modify(&NODES, None, name, trim).unwrap();
    }
    let report = report(&gather(&sim), "rehearse cluster-update");
    let mut reboots = report["reboots"].as_object().unwrap().clone();
    reboots.retain(|_, times| *times != 0);
    assert_eq!(json!(reboots), json!({ "worker-0": 1, "worker-1": 1 }));
}

#[tokio::test(start_paused = true)]
async fn a_rollout_that_the_dump_caught_finishes_before_the_rehearsal() {
    let cli = gather(&cluster());
    let labels = json!({ "app": "oven" });
    let apart = json!([{ "labelSelector": { "matchLabels": labels }, "topologyKey": "kubernetes.io/hostname" }]);
    let pod = |name: &str, set: &str, node: Option<&str>| {
        json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": name, "namespace": "bakery", "labels": labels,
                "ownerReferences": [{ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": set }],
            },
            "spec": {
                "nodeName": node,
                "containers": [{ "name": "main" }],
                "affinity": { "podAntiAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": apart } },
            },
            "status": { "conditions": [{ "type": "Ready", "status": "True" }] },
        })
    };
    let mut old = pod("a", "old", Some("worker-0"));
    old["metadata"]["deletionTimestamp"] = json!("2024-03-04T06:01:00Z");
    let budget = json!({
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": { "name": "oven", "namespace": "bakery" },
        "spec": { "minAvailable": 1, "selector": { "matchLabels": labels } },
    });
    let all = json!([old, pod("b", "new", Some("worker-1")), pod("c", "new", None), budget]);
    add(&cli, "bakery.json", &all.to_string());
    expect_rehearsal(&cli, true, "Not verified: what the dump lacks of pods");
}
