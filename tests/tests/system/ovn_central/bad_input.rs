//! Requests that are invalid for ovn-central's current state. Each stops before any change and
//! reports its findings.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_sim::ovn_central::{Database, KubeOvn, KubeOvnShape};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{DEPLOYMENTS, NODES};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{RunOutcome, TestCluster, on_paused_time};

/// A cluster state and an invalid request.
struct BadInput {
    what: &'static str,
    workflow: &'static str,
    input: Value,
    shape: fn(&mut KubeOvnShape),
    spoil: fn(&TestCluster),
}

fn remove(what: &'static str, node: &str, spoil: fn(&TestCluster)) -> BadInput {
    BadInput {
        what,
        workflow: "ovn-central-remove",
        input: json!({"node": node}),
        shape: |_| (),
        spoil,
    }
}

fn add(what: &'static str, node: &str, spoil: fn(&TestCluster)) -> BadInput {
    BadInput { workflow: "ovn-central-add", ..remove(what, node, spoil) }
}

fn replace(what: &'static str, node: &str, with: &str, spoil: fn(&TestCluster)) -> BadInput {
    BadInput {
        workflow: "ovn-central-replace",
        input: json!({"node": node, "with": with}),
        ..remove(what, node, spoil)
    }
}

fn ovn(cluster: &TestCluster) -> &KubeOvn {
    cluster.sim.kube_ovn().expect("a Kube-OVN cluster")
}

/// By hand, in one database only.
fn kick_from_one(cluster: &TestCluster) {
    let ovn = ovn(cluster).clone();
    let clock = cluster.sim.clock().clone();
    tokio::spawn(async move {
        let status = ovn.status("control-plane-2", Database::Northbound).await.expect("an answer");
        let line = status.lines().find_map(|line| line.strip_prefix("Server ID: ")).expect("an id");
        let id = line.split(['(', ')']).nth(1).expect("a full id").to_owned();
        clock.sleep(Duration::from_secs(1)).await;
        let words = [
            "ovn-appctl",
            "-t",
            Database::Northbound.control(),
            "cluster/kick",
            "OVN_Northbound",
            &id,
        ];
        assert_eq!(ovn.exec("control-plane-0", &words).await.expect("an answer").code, 0);
    });
}

fn unlabel(cluster: &TestCluster) {
    let labels = |node: &mut Value| {
        _ = node["metadata"]["labels"].as_object_mut().and_then(|all| all.remove("kube-ovn/role"));
    };
    cluster.sim.store().modify(&NODES, None, "control-plane-1", labels).expect("the node is there");
}

/// Sets a variable of a Deployment's only container.
fn set_env(cluster: &TestCluster, deployment: &str, variable: &str, value: &str) {
    let set = |object: &mut Value| {
        let env = object["spec"]["template"]["spec"]["containers"][0]["env"]
            .as_array_mut()
            .expect("variables");
        env.iter_mut().find(|known| known["name"] == variable).expect("the variable")["value"] =
            json!(value);
    };
    cluster
        .sim
        .store()
        .modify(&DEPLOYMENTS, Some("kube-system"), deployment, set)
        .expect("the deployment is there");
}

fn delete_node(cluster: &TestCluster) {
    cluster
        .sim
        .store()
        .delete(&NODES, None, "control-plane-2", &Preconditions::default())
        .expect("the node is there");
}

fn suspend(cluster: &TestCluster, nodes: &[&str]) {
    for node in nodes {
        ovn(cluster).suspend(node, true);
    }
}

fn all() -> Vec<BadInput> {
    let out = "control-plane-2";
    let new = "worker-0";
    let mut cases = invalid_removals(out, new);
    cases.extend(invalid_additions_and_replacements(out, new));
    cases
}

fn invalid_removals(out: &str, new: &str) -> Vec<BadInput> {
    vec![
        remove("a node that is no member", new, |_| ()),
        remove("a node that does not exist", "control-plane-9", |_| ()),
        remove("an unused address", "172.18.0.99", |_| ()),
        remove("a node by its address", "172.18.0.5", |_| ()),
        remove("the only healthy member", out, |cluster| {
            suspend(cluster, &["control-plane-0", "control-plane-1"]);
        }),
        remove("the only member that answers", out, |cluster| {
            for node in ["control-plane-0", "control-plane-1"] {
                ovn(cluster).hang(node, true);
            }
        }),
        BadInput {
            shape: |shape| shape.members = Some(1),
            ..remove("the only member", "control-plane-0", |_| ())
        },
        remove(
            "a healthy member while another is in one database only",
            "control-plane-1",
            kick_from_one,
        ),
    ]
}

fn invalid_additions_and_replacements(out: &str, new: &str) -> Vec<BadInput> {
    vec![
        replace("a cluster that is short of a member", out, new, |cluster| {
            suspend(cluster, &["control-plane-1"]);
        }),
        add("a cluster that is short of a member, and a new one", new, |cluster| {
            suspend(cluster, &["control-plane-1"]);
        }),
        replace("NODE_IPS with an address more", out, new, |cluster| {
            set_env(
                cluster,
                "ovn-central",
                "NODE_IPS",
                "172.18.0.3,172.18.0.4,172.18.0.5,172.18.0.99",
            );
        }),
        replace("a member without its label", out, new, unlabel),
        replace("a member whose node is gone, by the node's name", out, new, delete_node),
        BadInput {
            shape: |shape| shape.ghost = true,
            ..replace("a server of a node that is gone", out, new, |_| ())
        },
        replace("a client that is told other addresses", out, new, |cluster| {
            set_env(cluster, "kube-ovn-controller", "OVN_DB_IPS", "172.18.0.3,172.18.0.5");
        }),
        replace("a new node that is a member", out, "control-plane-1", |_| ()),
        BadInput {
            shape: |shape| shape.stale_files = true,
            ..replace("files of a membership that ended", out, new, |_| ())
        },
    ]
}

/// The full output of the plan's blockers and of a run started anyway.
async fn refusals_of(bad: &BadInput) -> String {
    let mut kube_ovn = KubeOvnShape::default();
    (bad.shape)(&mut kube_ovn);
    let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..ClusterShape::default() }
        .with_nodes("3+2")
        .expect("node counts");
    let cluster = TestCluster::new(bad.workflow, shape, Scenario::calm());
    cluster.sim.clock().sleep(Duration::from_secs(60)).await;
    (bad.spoil)(&cluster);
    // Wait for any resulting restarts.
    cluster.sim.clock().sleep(Duration::from_secs(600)).await;
    let kicks = ovn(&cluster).kicks().len();
    let changes = cluster.changes().len();
    let blockers = cluster.blockers(&bad.input).await.expect("a plan").join("\n");
    let gate = format!("kick-{}", bad.input["node"].as_str().unwrap_or_default());
    cluster.run(&bad.input, &[gate]).await;
    assert_eq!(cluster.changes()[changes..], Vec::<String>::new(), "{}", bad.what);
    assert_eq!(ovn(&cluster).kicks().len(), kicks, "{}", bad.what);
    let ending = cluster.ending();
    let RunOutcome::Failed(output) = &ending else {
        return format!("## {}: {ending:?}\n", bad.what);
    };
    let held: Vec<String> =
        cluster.state().map_or_default(|state| state.held.into_keys().collect());
    assert_eq!(held, Vec::<String>::new(), "{}", bad.what);
    let plan = if blockers.is_empty() {
        "the plan shows nothing of it".to_owned()
    } else {
        format!("plan:\n{blockers}")
    };
    let output = output.strip_prefix("ovn-central can't be changed now:\n").unwrap_or(output);
    let run = if output == blockers {
        "the run says the same".to_owned()
    } else {
        format!("run:\n{output}")
    };
    format!("## {}: {} {}\n{plan}\n{run}\n\n", bad.what, bad.workflow, bad.input)
}

/// Catches: clients configured with other addresses are accepted.
#[test]
fn bad_input_stops_before_any_change_and_reports_findings() {
    let all = all();
    let output: String = all.iter().map(|bad| on_paused_time(refusals_of(bad))).collect();
    insta::assert_snapshot!(output);
}
