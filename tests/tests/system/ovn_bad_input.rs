//! What is asked for and can't be done with ovn-central as it is: each stops before any change, and says what it saw.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_sim::kube_ovn::{KubeOvn, KubeOvnShape, OvnDb};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{DEPLOYMENTS, NODES};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{Ending, Stage, on_paused_time};

/// A cluster as it is, and what is asked of it.
struct Bad {
    what: &'static str,
    workflow: &'static str,
    input: Value,
    shape: fn(&mut KubeOvnShape),
    spoil: fn(&Stage),
}

fn remove(what: &'static str, node: &str, spoil: fn(&Stage)) -> Bad {
    Bad { what, workflow: "ovn-central-remove", input: json!({"node": node}), shape: |_| (), spoil }
}

fn add(what: &'static str, node: &str, spoil: fn(&Stage)) -> Bad {
    Bad { workflow: "ovn-central-add", ..remove(what, node, spoil) }
}

fn replace(what: &'static str, node: &str, with: &str, spoil: fn(&Stage)) -> Bad {
    Bad { workflow: "ovn-central-replace", input: json!({"node": node, "with": with}), ..remove(what, node, spoil) }
}

fn ovn(stage: &Stage) -> &KubeOvn {
    stage.sim.kube_ovn().expect("a Kube-OVN cluster")
}

/// By hand, in one database only.
fn kick_from_one(stage: &Stage) {
    let (ovn, clock) = (ovn(stage).clone(), stage.sim.clock().clone());
    tokio::spawn(async move {
        let status = ovn.status("control-plane-2", OvnDb::Northbound).await.expect("an answer");
        let line = status.lines().find_map(|line| line.strip_prefix("Server ID: ")).expect("an id");
        let id = line.split(['(', ')']).nth(1).expect("a full id").to_owned();
        clock.sleep(Duration::from_secs(1)).await;
        let words = ["ovn-appctl", "-t", OvnDb::Northbound.control(), "cluster/kick", "OVN_Northbound", &id];
        assert_eq!(ovn.exec("control-plane-0", &words).await.expect("an answer").code, 0);
    });
}

fn unlabel(stage: &Stage) {
    let labels = |node: &mut Value| _ = node["metadata"]["labels"].as_object_mut().and_then(|all| all.remove("kube-ovn/role"));
    stage.sim.store().modify(&NODES, None, "control-plane-1", labels).expect("the node is there");
}

/// Sets a variable of a Deployment's only container.
fn tell(stage: &Stage, deployment: &str, variable: &str, value: &str) {
    let set = |object: &mut Value| {
        let env = object["spec"]["template"]["spec"]["containers"][0]["env"].as_array_mut().expect("variables");
        env.iter_mut().find(|known| known["name"] == variable).expect("the variable")["value"] = json!(value);
    };
    stage.sim.store().modify(&DEPLOYMENTS, Some("kube-system"), deployment, set).expect("the deployment is there");
}

fn delete_node(stage: &Stage) {
    stage.sim.store().delete(&NODES, None, "control-plane-2", &Preconditions::default()).expect("the node is there");
}

fn suspend(stage: &Stage, nodes: &[&str]) {
    for node in nodes {
        ovn(stage).suspend(node, true);
    }
}

fn all() -> Vec<Bad> {
    let (out, new) = ("control-plane-2", "worker-0");
    vec![
        remove("a node that is no member", new, |_| ()),
        remove("a node that does not exist", "control-plane-9", |_| ()),
        remove("an address that nobody has", "172.18.0.99", |_| ()),
        remove("a node by its address", "172.18.0.5", |_| ()),
        remove("the only healthy member", out, |stage| suspend(stage, &["control-plane-0", "control-plane-1"])),
        remove("the only member that answers", out, |stage| {
            for node in ["control-plane-0", "control-plane-1"] {
                ovn(stage).hang(node, true);
            }
        }),
        Bad { shape: |shape| shape.members = Some(1), ..remove("the only member", "control-plane-0", |_| ()) },
        remove("an address that is in one database and not in the other", out, kick_from_one),
        replace("a cluster that is short of a member", out, new, |stage| suspend(stage, &["control-plane-1"])),
        add("a cluster that is short of a member, and a new one", new, |stage| suspend(stage, &["control-plane-1"])),
        replace("NODE_IPS with an address more", out, new, |stage| {
            tell(stage, "ovn-central", "NODE_IPS", "172.18.0.3,172.18.0.4,172.18.0.5,172.18.0.99");
        }),
        replace("a member without its label", out, new, unlabel),
        replace("a member whose node is gone, by the node's name", out, new, delete_node),
        Bad { shape: |shape| shape.ghost = true, ..replace("a server of a node that is gone", out, new, |_| ()) },
        replace("a client that is told other addresses", out, new, |stage| {
            tell(stage, "kube-ovn-controller", "OVN_DB_IPS", "172.18.0.3,172.18.0.4");
        }),
        replace("a new node that is a member", out, "control-plane-1", |_| ()),
        Bad { shape: |shape| shape.stale_files = true, ..replace("files of a membership that ended", out, new, |_| ()) },
    ]
}

/// What a plan says against it and what a run that begins all the same says, whole.
async fn said_of(bad: &Bad) -> String {
    let mut kube_ovn = KubeOvnShape::default();
    (bad.shape)(&mut kube_ovn);
    let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..ClusterShape::default() }.with_nodes("3+2").expect("node counts");
    let stage = Stage::new(bad.workflow, shape, Scenario::calm());
    stage.sim.clock().sleep(Duration::from_secs(60)).await;
    (bad.spoil)(&stage);
    // Whatever is restarted by it is back.
    stage.sim.clock().sleep(Duration::from_secs(600)).await;
    let (kicks, changes) = (ovn(&stage).kicks().len(), stage.changes().len());
    let blockers = stage.blockers(&bad.input).await.expect("a plan").join("\n");
    let gate = format!("kick-{}", bad.input["node"].as_str().unwrap_or_default());
    stage.start(&bad.input, &[gate], None, None).await.expect("the stage works");
    assert_eq!(stage.changes()[changes..], Vec::<String>::new(), "{}", bad.what);
    assert_eq!(ovn(&stage).kicks().len(), kicks, "{}", bad.what);
    let ending = stage.ending();
    let Ending::Failed(said) = &ending else { return format!("## {}: {ending:?}\n", bad.what) };
    let held: Vec<String> = stage.state().map(|state| state.held.into_keys().collect()).unwrap_or_default();
    assert_eq!(held, Vec::<String>::new(), "{}", bad.what);
    let plan = if blockers.is_empty() { "the plan shows nothing of it".to_owned() } else { format!("plan:\n{blockers}") };
    let said = said.strip_prefix("ovn-central can't be changed now:\n").unwrap_or(said);
    let run = if said == blockers { "the run says the same".to_owned() } else { format!("run:\n{said}") };
    format!("## {}: {} {}\n{plan}\n{run}\n\n", bad.what, bad.workflow, bad.input)
}

/// Seen to fail with: clients that are told other addresses let pass.
#[test]
fn bad_input_stops_before_any_change_and_says_what_was_seen() {
    let all = all();
    let said: String = all.iter().map(|bad| on_paused_time(said_of(bad))).collect();
    insta::assert_snapshot!(said);
}
