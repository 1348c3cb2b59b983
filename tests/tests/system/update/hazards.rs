//! Every simulated hazard must be detected: by a preflight check, or by a wait's message within a
//! minute of becoming visible.

use std::time::Duration;

use chrono::{DateTime, TimeDelta};
use serde_json::{Value, json};
use windlass_activities::card::ClusterActivity;
use windlass_activities::preflight::{CheckVerdict, Preflight};
use windlass_activities::update::path::ResolvePath;
use windlass_engine::control::{Action, Request};
use windlass_engine::journal::MemoryJournal;
use windlass_engine::{
    ActivityError, Event, Json, Record, Registry, RunId, Until, Update, Worker, WorkerHandle,
    WorkerOptions,
};
use windlass_sim::hazards::{self, Hazard};
use windlass_sim::store::ResourceType;
use windlass_sim::store::resources::{
    CLUSTEROPERATORS, CLUSTERVERSIONS, MACHINECONFIGS, MACHINES, NODES, PODS,
};
use windlass_sim::{ClusterShape, Sim};
use windlass_tests::{ConnectedCluster, Fixture, ResolvedInput};

/// How a hazard is detected.
enum Detector {
    /// A preflight check that at least warns: its id and part of its evidence.
    Check(&'static str, &'static str),
    /// No update path is found; part of the reason.
    NoWay(&'static str),
    /// The update path avoids it, through these versions.
    Way(&'static [&'static str]),
    /// One wait's message contains every part, within a minute of the hazard becoming visible.
    Words(&'static [&'static str], fn(&Sim) -> bool),
}

use Detector::{Check, NoWay, Way, Words};

/// The detector for each hazard.
const TABLE: &[(u8, Detector)] = &[
    (
        1,
        Words(&["node worker-0 does not drain", "PDB legacy/till-worker-0"], |sim| {
            drains(sim, "worker-0")
        }),
    ),
    (2, Check("budgets", "image-registry-extra")),
    (3, Check("nodes", "worker-1")),
    (4, Check("cordons", "worker-1")),
    (5, Check("certificates", "kube-apiserver-to-kubelet-signer expires in")),
    (6, Words(&["node master-0", "was rebooted 2 times"], |sim| rebooted(sim, "master-0", 2))),
    (7, Words(&["node worker-0 is not ready"], |sim| is_down(sim, "worker-0"))),
    (8, Check("images", "master-1")),
    (9, Check("signing-requests", "csr-worker-1")),
    (10, Check("nodes", "worker-1")),
    (11, Check("cordons", "worker-0")),
    (12, Check("nodes", "gpu-0 is in several custom pools")),
    (
        13,
        Words(&["pool master has changed its target again", "99-master-added"], |sim| {
            has_config(sim, "99-master-added")
        }),
    ),
    (
        14,
        Words(&["is being deleted (node worker-1)"], |sim| {
            any(sim, &MACHINES, |m| m["metadata"]["deletionTimestamp"].is_string())
        }),
    ),
    (
        15,
        Words(&["node worker-0", "legacy/ledger-worker-0"], |sim| {
            is_overdue(sim, "ledger-worker-0")
        }),
    ),
    (
        18,
        Words(&["node worker-0 was uncordoned during its drain"], |sim| {
            is_uncordoned(sim, "worker-0")
        }),
    ),
    (19, Check("removed-apis", "nightly")),
    (20, Check("upgradeable", "IncompatibleOperatorsInstalled")),
    (21, NoWay("there is no update path")),
    (22, Way(&["4.17.11", "4.18.5"])),
    (
        23,
        Words(&["the update is not accepted yet"], |sim| {
            version_says(sim, "ReleaseAccepted", "False")
        }),
    ),
    (
        25,
        Words(&["waiting on kube-apiserver"], |sim| {
            version_waits(sim, "waiting on kube-apiserver")
        }),
    ),
    (
        26,
        Words(&["operator image-registry is degraded"], |sim| {
            is_degraded_long(sim, "image-registry")
        }),
    ),
    (27, Check("upgradeable", "KubeletMinorVersionUnsupportedNextUpgrade")),
    (28, Check("pools", "pool worker is moving to")),
    (29, Check("upgradeable", "MissingUpgradeableAnnotation")),
    (30, Check("upgradeable", "ClusterVersionOverridesSet")),
    (31, NoWay("there is no update path")),
    (32, Check("etcd", "master-1")),
    (33, Check("backup", "no etcd backup is known")),
    (35, Check("evictable", "virt-launcher-till-database")),
];

fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    object["status"]["conditions"].as_array()?.iter().find(|condition| condition["type"] == kind)
}

fn any(sim: &Sim, resource: &ResourceType, verify: fn(&Value) -> bool) -> bool {
    sim.store().list(resource).iter().any(|object| verify(object))
}

fn drains(sim: &Sim, node: &str) -> bool {
    let Some(node) = sim.store().get(&NODES, None, node) else {
        return false;
    };
    let annotation = |key: &str| {
        node["metadata"]["annotations"][format!("machineconfiguration.openshift.io/{key}")].clone()
    };
    let requested = annotation("desiredDrain");
    requested.as_str().is_some_and(|requested| requested.starts_with("drain-"))
        && requested != annotation("lastAppliedDrain")
}

fn rebooted(sim: &Sim, node: &str, times: usize) -> bool {
    sim.reboot_counts().get(node).is_some_and(|count| *count >= times)
}

fn is_down(sim: &Sim, node: &str) -> bool {
    let node = sim.store().get(&NODES, None, node);
    node.is_some_and(|node| {
        condition(&node, "Ready").is_some_and(|ready| ready["status"] == "Unknown")
    })
}

fn has_config(sim: &Sim, prefix: &str) -> bool {
    let configs = sim.store().list(&MACHINECONFIGS);
    configs.iter().any(|config| {
        config["metadata"]["name"].as_str().is_some_and(|name| name.starts_with(prefix))
    })
}

/// Whether a pod's termination is five minutes overdue, which counts as stuck.
fn is_overdue(sim: &Sim, prefix: &str) -> bool {
    let now = sim.clock().now();
    sim.store().list(&PODS).iter().any(|pod| {
        let end = pod["metadata"]["deletionTimestamp"]
            .as_str()
            .and_then(|end| DateTime::parse_from_rfc3339(end).ok());
        let ours = pod["metadata"]["name"].as_str().is_some_and(|name| name.starts_with(prefix));
        ours && end.is_some_and(|end| now - end.to_utc() > TimeDelta::minutes(5))
    })
}

/// Whether an operator has been degraded for five minutes, which is no longer transient.
fn is_degraded_long(sim: &Sim, operator: &str) -> bool {
    let operator = sim.store().get(&CLUSTEROPERATORS, None, operator);
    let degraded = operator
        .as_ref()
        .and_then(|operator| condition(operator, "Degraded"))
        .filter(|output| output["status"] == "True");
    let since = degraded.and_then(|output| {
        DateTime::parse_from_rfc3339(output["lastTransitionTime"].as_str()?).ok()
    });
    since.is_some_and(|since| sim.clock().now() - since.to_utc() > TimeDelta::minutes(5))
}

/// Whether a partly drained node is schedulable.
fn is_uncordoned(sim: &Sim, node: &str) -> bool {
    let open = sim
        .store()
        .get(&NODES, None, node)
        .is_some_and(|node| node["spec"]["unschedulable"] != true);
    let applications = |pod: &Value| {
        pod["spec"]["nodeName"] == node
            && pod["metadata"]["namespace"].as_str().is_some_and(|ns| ns.starts_with("shop-"))
    };
    // Every node starts with eight.
    open && drains(sim, node)
        && sim.store().list(&PODS).iter().filter(|pod| applications(pod)).count() < 4
}

fn version_says(sim: &Sim, kind: &str, status: &str) -> bool {
    let version = sim.store().get(&CLUSTERVERSIONS, None, "version");
    version.is_some_and(|version| {
        condition(&version, kind).is_some_and(|output| output["status"] == status)
    })
}

fn version_waits(sim: &Sim, part: &str) -> bool {
    let version = sim.store().get(&CLUSTERVERSIONS, None, "version");
    let output = version.as_ref().and_then(|version| condition(version, "Progressing"));
    output
        .and_then(|output| output["message"].as_str())
        .is_some_and(|message| message.contains(part))
}

/// The age of pre-existing faults when the preflight runs.
const SETTLING: Duration = Duration::from_secs(300);
/// Poll interval for a hazard becoming visible.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The deadline for the message after that.
const SOON: Duration = Duration::from_secs(60);
/// Every hazard appears within this time.
const LONG_ENOUGH: Duration = Duration::from_hours(16);

/// A settled cluster with one hazard.
async fn cluster_with(hazard: &Hazard) -> ConnectedCluster {
    let mut shape = ClusterShape::default();
    (hazard.apply)(&mut shape);
    let scenario = (hazard.scenario)().resolved(&shape).expect("names of this cluster");
    let epoch = DateTime::from_timestamp(1_762_156_800, 0).unwrap_or_default();
    let connected = Fixture::of(shape).scenario(scenario).beginning_at(epoch).connected().await;
    connected.sim.clock().sleep(SETTLING).await;
    connected
}

async fn look<A: ClusterActivity>(
    connected: &ConnectedCluster,
    input: Value,
) -> Result<A::Output, ActivityError> {
    let activity: A = serde_json::from_value(input).expect("an input");
    connected.run(activity).await
}

async fn update_input(connected: &ConnectedCluster) -> Json {
    let given = json!({ "channel": "eus-4.18", "target": "4.18", "pause_days": 14 });
    let cluster = connected.cluster.clone();
    let resolved = ResolvedInput::of_update(cluster, connected.clock.clone(), "eus-update", &given);
    resolved.await.expect("an input").json
}

async fn start_update(
    connected: &ConnectedCluster,
    handle: &WorkerHandle,
    revision: u32,
    input: Json,
) {
    let approvals = ["ack-hop-1", "ack-hop-2", "release-pool-infra", "release-pool-worker"]
        .map(str::to_owned)
        .to_vec();
    let what = Action::Start {
        workflow: "eus-update".to_owned(),
        revision,
        build: "test".to_owned(),
        input,
        cluster: None,
        approvals,
        plan: None,
    };
    let run = RunId::new(connected.clock.now(), [7; 10]);
    let sent = handle.send(Request { run, by: "tester".to_owned(), reason: None, what }).await;
    sent.expect("a worker").expect("a run");
}

/// Drives an update until the message appears. Returns its delay after the hazard became
/// visible, or else the actual messages.
async fn time_to_report(
    connected: &ConnectedCluster,
    parts: &[&str],
    visible: fn(&Sim) -> bool,
) -> Result<Duration, String> {
    let registry = windlass_workflows::register(Registry::new(), &connected.cluster);
    let options = WorkerOptions { until: Until::Ended, ..WorkerOptions::default() };
    let revision = registry.revision("eus-update").expect("the workflow is registered");
    let worker =
        Worker::new(Box::new(MemoryJournal::new()), registry, connected.clock.clone(), options);
    let handle = worker.handle();
    let mut updates = handle.watch();
    let input = update_input(connected).await;
    let working = tokio::spawn(worker.run());
    start_update(connected, &handle, revision, input).await;
    let glances = async {
        while !visible(&connected.sim) {
            connected.clock.sleep_until(connected.clock.now().plus(POLL_INTERVAL)).await;
        }
        connected.clock.now()
    };
    tokio::pin!(glances);
    let deadline = connected.clock.now().plus(LONG_ENOUGH);
    let mut output = String::new();
    let mut shown = None;
    loop {
        let stands = parts.iter().all(|part| output.contains(part));
        if let (Some(shown), true) = (shown, stands) {
            working.abort();
            return Ok(connected.clock.now().since(shown));
        }
        tokio::select! {
            biased;
            at = &mut glances, if shown.is_none() => shown = Some(at),
            update = updates.recv() => match update {
                Ok(Update::Progress(progress)) => output = progress.text,
                Ok(Update::Recorded(record)) if !record.event.ends_run() => {
                    accept_news(&handle, &record).await;
                }
                Ok(Update::Status { .. }) => {}
                Ok(Update::Recorded(_)) | Err(_) => break,
            },
            () = connected.clock.sleep_until(deadline) => break,
        }
    }
    working.abort();
    Err(format!(
        "{}; at the end it says: {output}",
        if shown.is_some() { "not said" } else { "there was nothing to see" }
    ))
}

/// Approves a gate that an approval in advance did not cover, so that the hazard takes its course.
async fn accept_news(worker: &WorkerHandle, record: &Record) {
    if let Event::GateOpened { gate, text, .. } = &record.event
        && text.contains("approval in advance")
    {
        let request = Request {
            run: record.run,
            by: "tester".to_owned(),
            reason: None,
            what: Action::Approve { gate: gate.clone(), in_advance: false, seen: None, plan: None },
        };
        let answer = worker.send(request).await;
        answer.expect("a worker").expect("the gate is open");
    }
}

/// Why a hazard was missed; `None` if it was detected.
async fn detection_failure(hazard: &Hazard, sight: &Detector) -> Option<String> {
    let connected = cluster_with(hazard).await;
    let preflight = json!({ "target": "4.18", "pause_days": 14 });
    let way = json!({ "channel": "eus-4.18", "target": "4.18" });
    match sight {
        Check(id, part) => {
            let report = look::<Preflight>(&connected, preflight).await.expect("a preflight");
            let Some(check) = report.checks.iter().find(|check| check.id == *id) else {
                return Some(format!("no check {id}"));
            };
            let evidence = check.evidence.join("; ");
            let seen = check.verdict >= CheckVerdict::Warn && evidence.contains(part);
            (!seen).then(|| format!("{id} says {}: {evidence}", check.verdict))
        }
        NoWay(part) => match look::<ResolvePath>(&connected, way).await {
            Ok(path) => Some(format!("there is a way: {path:?}")),
            Err(error) => (!error.message.contains(part)).then_some(error.message),
        },
        Way(versions) => {
            let path = look::<ResolvePath>(&connected, way).await.expect("a way");
            let taken: Vec<String> = path
                .hops
                .iter()
                .filter_map(|hop| hop.release.as_ref())
                .map(|release| release.version.to_string())
                .collect();
            (taken != *versions).then(|| taken.join(", "))
        }
        Words(parts, visible) => match time_to_report(&connected, parts, *visible).await {
            Ok(after) => (after > SOON).then(|| format!("said only {} s later", after.as_secs())),
            Err(instead) => Some(instead),
        },
    }
}

fn on_paused_time(future: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build()
        .expect("a runtime");
    runtime.block_on(future);
}

#[test]
fn every_hazard_is_detected() {
    let mut missed = Vec::new();
    for (number, sight) in TABLE {
        let hazard = hazards::numbered(*number).expect("a hazard of that number");
        on_paused_time(async {
            if let Some(why) = detection_failure(hazard, sight).await {
                missed.push(format!("F{number} ({}): {why}", hazard.title));
            }
        });
    }
    assert!(missed.is_empty(), "not seen:\n{}", missed.join("\n"));
}

#[test]
fn no_hazard_is_detected_on_a_healthy_cluster() {
    let calm =
        Hazard { number: 0, title: "none", apply: |_| {}, scenario: windlass_sim::Scenario::calm };
    // Clusters don't record their backups (F33), so that warning always appears.
    for (number, sight) in TABLE
        .iter()
        .filter(|(number, sight)| *number != 33 && matches!(sight, Check(..) | NoWay(_)))
    {
        on_paused_time(async {
            assert!(
                detection_failure(&calm, sight).await.is_some(),
                "what sees F{number} sees it on a sound cluster, too"
            );
        });
    }
}

#[test]
fn the_table_has_every_hazard() {
    let listed: Vec<u8> = TABLE.iter().map(|(number, _)| *number).collect();
    let shown: Vec<u8> = hazards::all().map(|hazard| hazard.number).collect();
    assert_eq!(listed, shown);
}
