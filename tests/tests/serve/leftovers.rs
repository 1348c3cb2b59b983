//! `leftovers` looks at the cluster, and every other view follows it.

use serde_json::{Value, json};
use windlass_engine::{CommandId, Event, Json, RunId};
use windlass_sim::store::ResourceType;
use windlass_sim::store::resources::{
    DEPLOYMENTS, MACHINECONFIGPOOLS, MACHINEHEALTHCHECKS, NODES, POLICIES, SUBSCRIPTIONS,
};
use windlass_sim::{ClusterShape, Sim, SimServer};
use windlass_tests::served::{Served, poll, synthetic, try_until};
use windlass_tests::{Fixture, serve};

use crate::metrics::{await_sample, started};

const PAUSE: &str = "pool/worker/paused";
const ADVICE: &str =
    "To continue with the pools that are still paused: windlass start eus-update --to 4.18";

async fn cluster() -> (Served, Sim, SimServer) {
    cluster_of(ClusterShape::default()).await
}

async fn cluster_of(shape: ClusterShape) -> (Served, Sim, SimServer) {
    let mut served = Served::new();
    let shape = shape.with_nodes("3+2").unwrap();
    let sim = Fixture::of(shape).beginning_now().speed(100.0).sim();
    let api = serve(&sim, &served.path("sim")).await;
    served.env("KUBECONFIG", served.path("sim/kubeconfig"));
    (served, sim, api)
}

fn holding(id: &str, keys: &[&str]) -> Vec<Event> {
    let mut events = vec![started(&json!({}))];
    if let Event::RunStarted { cluster, .. } = &mut events[0] {
        *cluster = Some(id.to_owned());
    }
    events.extend((0..).zip(keys).map(|(command, key)| Event::ChangeHeld {
        command: CommandId(command),
        key: (*key).to_owned(),
        text: format!("{key} is changed"),
        prior: Json::null(),
    }));
    events
}

fn failed_with(served: &Served, cluster: &str, keys: &[&str]) -> RunId {
    let mut events = holding(cluster, keys);
    let error = format!("a gate was rejected\n{ADVICE}");
    events.push(Event::RunFailed { error });
    synthetic::write(&served.journal(), [events])[0]
}

/// Whether each listed change is in force, by key. A busy machine may miss the time limit.
fn listed(served: &Served) -> Value {
    let all: Vec<Value> = try_until("the cluster's answer", || {
        let output = served.run(&["leftovers", "-o", "json"]);
        let notices = String::from_utf8(output.stderr).unwrap();
        if notices.contains("no answer within") {
            return Err(notices);
        }
        let is_checked = !notices.contains("can't check");
        assert_eq!(output.status.success(), is_checked, "{notices}");
        Ok(serde_json::from_slice(&output.stdout).unwrap())
    });
    let pairs = all.iter().map(|it| (it["key"].as_str().unwrap(), it["in_force"].clone()));
    pairs.collect()
}

fn edit(
    sim: &Sim,
    kind: &ResourceType,
    ns: Option<&str>,
    name: &str,
    how: impl FnOnce(&mut Value),
) {
    sim.store().modify(kind, ns, name, how).unwrap();
}

fn set_pause(sim: &Sim, paused: bool) {
    edit(sim, &MACHINECONFIGPOOLS, None, "worker", |it| {
        it["spec"]["paused"] = json!(paused);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_deleted_policy_is_not_said_to_hold_the_nodes() {
    let (served, sim, _server) = cluster_of(ClusterShape::default().with_version("4.18.4")).await;
    let rest = windlass_activities::openshift::guard::policy::version_policy();
    sim.store().create(&POLICIES, rest).unwrap();
    failed_with(&served, sim.cluster_id(), &["admission-policy/windlass-tickets"]);
    try_until("the correction", || {
        let text = String::from_utf8(served.run(&["leftovers"]).stdout).unwrap();
        if text.contains("windlass-tickets was lifted") { Ok(()) } else { Err(text) }
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_pool_that_was_unpaused_by_hand_is_dropped_everywhere() {
    let (mut served, sim, _server) = cluster().await;
    set_pause(&sim, true);
    let taken_over = failed_with(&served, sim.cluster_id(), &[PAUSE]).to_string();
    let run = failed_with(&served, sim.cluster_id(), &[PAUSE]).to_string();
    served.serve(&[]);
    let views = |run: &str| {
        let api = served.get(&format!("/api/v1/runs/{run}"));
        [served.succeed(&["status", run]), served.succeed(&["explain", run]), api.body]
    };
    assert_eq!(listed(&served), json!({PAUSE: true}));
    await_sample(&served, "windlass_held_changes{");
    for text in views(&run) {
        assert!(text.contains(PAUSE) && text.contains("still paused"), "{text}");
    }
    assert!(served.get("/").body.contains(&format!("held-{run}")));

    set_pause(&sim, false);
    assert_eq!(listed(&served), json!({}));
    // A new pause is not the run's.
    set_pause(&sim, true);
    assert_eq!(listed(&served), json!({}));
    poll("the gauge to go", || {
        (!served.get("/metrics").body.contains("windlass_held_changes{")).then_some(())
    });
    for text in [views(&run), views(&taken_over)].concat() {
        assert!(!text.contains(PAUSE) && !text.contains("still paused"), "{text}");
    }
    assert!(!served.get("/").body.contains(&format!("held-{run}")));
    assert_eq!(sim.audit().records(), []);

    served.terminate();
    poll("both runs to be old enough", || {
        let plan =
            served.succeed(&["journal", "prune", "--older-than", "1s", "--export-to", "old"]);
        assert!(!plan.contains("temporary changes"), "{plan}");
        served.runs().is_empty().then_some(())
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn each_kind_of_change_is_listed_until_its_value_is_back() {
    let (served, sim, _server) = cluster().await;
    let node = sim.store().list(&NODES).pop().unwrap();
    let node = node["metadata"]["name"].as_str().unwrap();
    for (kind, namespace) in [(&SUBSCRIPTIONS, "default"), (&DEPLOYMENTS, "clusters-shop")] {
        let metadata = json!({"namespace": namespace, "name": "till"});
        sim.store().restore(kind, json!({"metadata": metadata, "spec": {}}));
    }
    let set = |is_changed: bool| {
        edit(&sim, &NODES, None, node, |it| {
            it["spec"]["unschedulable"] = json!(is_changed);
        });
        edit(&sim, &MACHINEHEALTHCHECKS, Some("openshift-machine-api"), "worker-health", |it| {
            let pause = json!({"cluster.x-k8s.io/paused": ""});
            it["metadata"]["annotations"] = if is_changed { pause } else { json!({}) };
        });
        edit(&sim, &MACHINECONFIGPOOLS, None, "worker", |it| {
            it["metadata"]["annotations"]["windlass.dev/max-unavailable"] =
                json!(r#"{"from":1,"to":2}"#);
            it["spec"]["maxUnavailable"] = json!(if is_changed { 2 } else { 1 });
        });
        edit(&sim, &SUBSCRIPTIONS, Some("default"), "till", |it| {
            it["metadata"]["annotations"]["windlass.dev/held"] =
                json!(r#"{"from":"Automatic","to":"Manual"}"#);
            it["spec"]["installPlanApproval"] =
                json!(if is_changed { "Manual" } else { "Automatic" });
        });
        edit(&sim, &DEPLOYMENTS, Some("clusters-shop"), "till", |it| {
            it["spec"]["replicas"] = json!(if is_changed { 0 } else { 2 });
        });
    };
    let cordon = format!("node/{node}/cordon");
    let keys = [
        cordon.as_str(),
        "machine-health-check/worker-health/paused",
        "pool/worker/max-unavailable",
        "subscription/default/till/held",
        "hosted-replicas/clusters/shop/deployment/till",
    ];
    failed_with(&served, sim.cluster_id(), &keys);
    set(true);
    assert_eq!(listed(&served), Value::from_iter(keys.map(|key| (key, true))));
    set(false);
    assert_eq!(listed(&served), json!({}));
}

/// Catches: the current context answers for another cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn what_was_not_seen_or_belongs_to_an_open_run_stays() {
    let (served, sim, _server) = cluster().await;
    let vm = "vsphere-vm/worker-0/off";
    let on_peer = "hosted-pause/clusters/shop on west";
    let far = "pool/infra/paused";
    failed_with(&served, sim.cluster_id(), &[vm, on_peer]);
    failed_with(&served, "far-away", &[far]);
    synthetic::write(&served.journal(), [holding(sim.cluster_id(), &[PAUSE])]);
    assert_eq!(listed(&served), json!({vm: true, on_peer: null, far: null, PAUSE: false}));
    let notices = String::from_utf8(served.run(&["leftovers"]).stderr).unwrap();
    assert!(notices.contains("can't check cluster far-away"), "{notices}");
    assert!(!served.journal().join("reverted.json").exists());
}

#[test]
fn leftovers_call_no_one_and_their_run_takes_a_note() {
    let mut served = Served::new();
    let run = failed_with(&served, "east", &[PAUSE]);
    served.serve(&[]);
    assert!(served.get("/").body.contains("Nothing needs a person"));
    assert!(!served.get("/clusters").body.contains("1 needs a person"));

    let before = served.records(run).len();
    let answer = served.post(&format!("/api/v1/runs/{run}/note"), &json!({"text": "see INC-4"}));
    assert_eq!(answer.status, 200, "{}", answer.body);
    assert_eq!(served.records(run).len(), before);
    for view in ["", "/logbook", "/report", "/export"] {
        let page = served.get(&format!("/runs/{run}{view}")).body;
        assert!(page.contains("Notes after the end") && page.contains("see INC-4"), "{view}");
    }
    let page = served.get(&format!("/runs/{run}")).body;
    assert!(page.contains("Add note") && !page.contains("--rest-of"), "{page}");
}
