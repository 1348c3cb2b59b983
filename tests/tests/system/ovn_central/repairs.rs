//! For each state of a damaged ovn-central, a refusal names a command that is accepted, and
//! following the advice ends healthy. Or it says that there is none.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use chrono::Timelike as _;
use serde_json::{Value, json};
use windlass_activities::card::ClusterActivity as _;
use windlass_activities::meaning::Harm;
use windlass_activities::ovn_central::clients::SetDatabaseAddresses;
use windlass_activities::ovn_central::label::LabelNode;
use windlass_engine::control::Action;
use windlass_engine::{ActivityError, Before};
use windlass_sim::ovn_central::{Database, KubeOvn, KubeOvnShape};
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{DAEMONSETS, DEPLOYMENTS, NODES, PODS};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{TestCluster, failing_with, on_activity, on_paused_time};
use windlass_workflows::{OVN_CENTRAL_ADD, OVN_CENTRAL_REMOVE, OVN_CENTRAL_REPLACE};

use crate::unfinished::{harms, model, remaining, way_out};
use Damage::{Foreign, Frozen, Ghost, Gone, Joining, Kicked, Label, Off, Replicas, Unlabel, Wiped};

#[derive(Clone, Copy, Debug)]
enum Damage {
    /// Only the databases list a member.
    Ghost,
    /// Its machine has no power.
    Off(&'static str),
    /// Its machine has no power, and its Node was deleted.
    Gone(&'static str),
    /// Its servers stand still.
    Frozen(&'static str),
    /// It was removed from these databases, and from nothing else.
    Kicked(&'static str, &'static [Database]),
    /// It has the files of another cluster.
    Foreign(&'static str),
    /// It is listed, but keeps asking to join.
    Joining(&'static str),
    /// It has lost its files, and has joined again under new IDs.
    Wiped(&'static str),
    Unlabel(&'static str),
    Label(&'static str),
    Replicas(u32),
}

const SECOND: &str = "control-plane-1";
const THIRD: &str = "control-plane-2";
const REMOVE: &str = "windlass start ovn-central-remove";
const REJOIN: &str = "windlass start ovn-central-replace --node control-plane-2 --with";
const LABEL: &str = "kube-ovn/role";

/// The members, the damage, and how each suggested command starts.
const REPAIRABLE: &[(usize, &[Damage], &[&str])] = &[
    (3, &[Ghost], &[REMOVE]),
    (3, &[Gone(THIRD)], &[REMOVE]),
    (4, &[Ghost, Gone(THIRD)], &[REMOVE]),
    (5, &[Gone(SECOND), Gone(THIRD)], &[REMOVE]),
    (3, &[Off(THIRD)], &[REMOVE]),
    (4, &[Ghost, Off(THIRD)], &[REMOVE]),
    (5, &[Off(SECOND), Off(THIRD)], &["kubectl delete", REMOVE]),
    (3, &[Frozen(THIRD)], &[REJOIN]),
    (4, &[Ghost, Frozen(THIRD)], &[REJOIN]),
    (3, &[Kicked(THIRD, &[Database::Northbound])], &[REJOIN]),
    (3, &[Kicked(THIRD, &[Database::Southbound])], &[REJOIN]),
    (3, &[Kicked(THIRD, &Database::BOTH)], &[REJOIN]),
    (3, &[Foreign(THIRD)], &[REJOIN]),
    (3, &[Joining(THIRD)], &[REJOIN]),
    (3, &[Wiped(THIRD)], &["kubectl exec", "kubectl exec"]),
    (3, &[Unlabel(THIRD)], &["kubectl label"]),
    (3, &[Label("worker-1")], &["kubectl label"]),
    (3, &[Ghost, Unlabel(THIRD)], &["kubectl label", REMOVE]),
    (3, &[Replicas(2)], &["kubectl patch"]),
];

/// The members, the damage, and what the refusal says instead of a command.
const BEYOND_REPAIR: &[(usize, &[Damage], &str)] = &[
    (3, &[Off(SECOND), Off(THIRD)], "without a leader"),
    (3, &[Ghost, Gone(THIRD)], "without a leader"),
    (5, &[Frozen(SECOND), Frozen(THIRD)], "in this state"),
];

fn ovn(cluster: &TestCluster) -> &KubeOvn {
    cluster.sim.kube_ovn().expect("a Kube-OVN cluster")
}

async fn settle() {
    tokio::time::sleep(Duration::from_secs(120)).await;
}

async fn damaged(members: usize, damage: &[Damage]) -> TestCluster {
    let kube_ovn = KubeOvnShape {
        ghost: damage.iter().any(|it| matches!(it, Ghost)),
        ..KubeOvnShape::default()
    };
    let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..ClusterShape::default() };
    let mut shape = shape.with_nodes("3+2").expect("node counts");
    shape.control_plane = members;
    let cluster = TestCluster::new("ovn-central-add", shape, Scenario::calm());
    settle().await;
    for one in damage {
        apply(&cluster, *one).await;
    }
    settle().await;
    cluster
}

async fn apply(cluster: &TestCluster, damage: Damage) {
    let store = cluster.sim.store();
    let relabel = |node, edit: &dyn Fn(&mut serde_json::Map<String, Value>)| {
        let labels = |it: &mut Value| edit(it["metadata"]["labels"].as_object_mut().unwrap());
        store.modify(&NODES, None, node, labels).unwrap();
    };
    match damage {
        Ghost => {}
        Off(node) | Gone(node) => {
            cluster.sim.disturb(WorldFault::NodeOff {
                when: When::default(),
                node: node.to_owned(),
                minutes: None,
            });
            settle().await;
            if matches!(damage, Gone(_)) {
                delete_node(cluster, node);
            }
        }
        Frozen(node) => ovn(cluster).suspend(node, true),
        Kicked(node, databases) => kick(ovn(cluster), node, databases).await,
        Foreign(node) => {
            let ovn = ovn(cluster);
            ovn.kill(node);
            let files = ovn.directory(node).unwrap();
            let address = "172.18.0.5".parse().unwrap();
            ovn.model().unwrap().leave_files(&files, address);
        }
        Joining(node) => ovn(cluster).stick_joining(node),
        Wiped(node) => {
            ovn(cluster).kill(node);
            std::fs::remove_dir_all(ovn(cluster).directory(node).unwrap()).unwrap();
        }
        Unlabel(node) => relabel(node, &|all| drop(all.remove(LABEL))),
        Label(node) => relabel(node, &|all| drop(all.insert(LABEL.into(), json!("master")))),
        Replicas(count) => {
            let scale = |it: &mut Value| it["spec"]["replicas"] = json!(count);
            let scaled = store.modify(&DEPLOYMENTS, Some("kube-system"), "ovn-central", scale);
            scaled.unwrap();
        }
    }
}

fn delete_node(cluster: &TestCluster, node: &str) {
    let store = cluster.sim.store();
    let deleted = store.delete(&NODES, None, node, &Preconditions::default());
    deleted.expect("the node is there");
}

async fn kick(ovn: &KubeOvn, node: &str, databases: &[Database]) {
    for database in databases {
        let status = ovn.status(node, *database).await.expect("a status");
        let address = status.lines().find_map(|it| it.strip_prefix("Address: "));
        let control = database.control();
        let schema = database.schema();
        let address = address.expect("an address");
        let words = ["ovn-appctl", "-t", control, "cluster/kick", schema, address];
        let answer = ovn.exec("control-plane-0", &words).await;
        assert_eq!(answer.expect("an answer").code, 0);
    }
}

/// The advice in the refusal to add a member; `None` if that is accepted.
async fn advice(cluster: &TestCluster) -> Option<String> {
    let blockers = cluster.blockers(&json!({"node": "worker-0"})).await;
    let blockers = blockers.expect("a plan");
    let advice = blockers.iter().find(|it| it.starts_with("to repair"));
    assert!(advice.is_some() || blockers.is_empty(), "{blockers:#?}");
    advice.cloned()
}

/// Carries out a suggested command.
async fn follow(cluster: TestCluster, command: &str) -> TestCluster {
    let name = |node: &str| {
        let mut known = [SECOND, THIRD, "worker-1"].into_iter();
        known.find(|it| *it == node).expect("a damaged node")
    };
    match command.split(' ').collect::<Vec<_>>()[..] {
        ["windlass", "start", workflow, ref options @ ..] => {
            let known = [OVN_CENTRAL_ADD, OVN_CENTRAL_REMOVE, OVN_CENTRAL_REPLACE];
            let workflow = known.into_iter().find(|it| *it == workflow).unwrap();
            return run(cluster.next_run(workflow), input_of(options)).await;
        }
        ["kubectl", "set", "env", "-n", namespace, workload, "-c", container, variable] => {
            set_variable(&cluster, namespace, workload, container, variable);
        }
        ["kubectl", "delete", "node", node] => delete_node(&cluster, node),
        ["kubectl", "label", "node", node, "kube-ovn/role-", ..] => {
            apply(&cluster, Unlabel(name(node))).await;
        }
        ["kubectl", "label", "node", node, "kube-ovn/role=master", _] => {
            apply(&cluster, Label(name(node))).await;
        }
        ["kubectl", "exec", "-n", namespace, pod, "-c", container, "--", ref words @ ..] => {
            let pod = cluster.sim.store().get(&PODS, Some(namespace), pod).unwrap();
            let words = words.iter().map(ToString::to_string).collect();
            let answer = ovn(&cluster).run(pod, container.to_owned(), words).await;
            assert_eq!(answer.expect("an answer").code, 0);
        }
        ["kubectl", "patch", .., r#"'{"spec":{"replicas":3}}'"#] => {
            apply(&cluster, Replicas(3)).await;
        }
        _ => panic!("an unknown command: {command}"),
    }
    cluster
}

fn input_of(mut options: &[&str]) -> Value {
    let mut input = json!({});
    loop {
        options = match options {
            [] => return input,
            [flag @ ("--node" | "--with"), node, rest @ ..] => {
                input[&flag[2..]] = json!(node);
                rest
            }
            ["--add-first", rest @ ..] => {
                input["add_first"] = json!(true);
                rest
            }
            ["--move-stale", rest @ ..] => {
                input["terms"]["move_stale"] = json!(true);
                rest
            }
            _ => panic!("unknown options: {options:?}"),
        };
    }
}

fn set_variable(cluster: &TestCluster, namespace: &str, workload: &str, container: &str, to: &str) {
    let (resource, name) = match workload.split_once('/').unwrap() {
        ("daemonset", name) => (&DAEMONSETS, name),
        (_, name) => (&DEPLOYMENTS, name),
    };
    let (variable, value) = to.split_once('=').unwrap();
    let edit = |object: &mut Value| {
        let containers = &mut object["spec"]["template"]["spec"]["containers"];
        named(&mut named(containers, container)["env"], variable)["value"] = json!(value);
    };
    let store = cluster.sim.store();
    store.modify(resource, Some(namespace), name, edit).unwrap();
}

fn named<'a>(list: &'a mut Value, name: &str) -> &'a mut Value {
    let mut items = list.as_array_mut().unwrap().iter_mut();
    items.find(|it| it["name"] == name).unwrap()
}

async fn run(cluster: TestCluster, input: Value) -> TestCluster {
    let plan = Box::pin(cluster.plan(&input)).await.expect("a plan");
    assert_eq!(plan.blockers, [""; 0], "the advice is refused");
    cluster.run(&input, &plan.gates()).await;
    cluster.assert_completed();
    cluster.next_run("ovn-central-add")
}

#[test]
fn following_the_advice_repairs_ovn_central() {
    for (members, damage, commands) in REPAIRABLE {
        println!("{members} members, {damage:?}");
        on_paused_time(async {
            let mut cluster = damaged(*members, damage).await;
            for expected in *commands {
                let advice = advice(&cluster).await.expect("a refusal");
                let command = advice.split('`').nth(1).unwrap_or(&advice);
                assert!(command.starts_with(expected), "{advice}");
                cluster = Box::pin(follow(cluster, command)).await;
                settle().await;
            }
            assert_eq!(advice(&cluster).await, None);
            assert_eq!(ovn(&cluster).violations().await, [""; 0]);
        });
    }
}

#[test]
fn a_state_without_a_safe_command_gets_none() {
    for (members, damage, expected) in BEYOND_REPAIR {
        on_paused_time(async {
            let cluster = damaged(*members, damage).await;
            let advice = advice(&cluster).await.expect("a refusal");
            assert!(advice.contains("no command of windlass"), "{advice}");
            assert!(advice.contains(expected), "{advice}");
            let cluster = cluster.next_run("ovn-central-remove");
            for node in [THIRD, "172.18.0.5", "172.18.255.250"] {
                let blockers = cluster.blockers(&json!({"node": node})).await.unwrap();
                assert_ne!(blockers, [""; 0], "{node} with {damage:?}");
            }
        });
    }
}

/// upstream: central-joining-is-ready
#[test]
fn closed_raft_ports_are_found_before_the_first_kick() {
    for with in ["worker-0", THIRD] {
        on_paused_time(async {
            let cluster = damaged(3, &[]).await.next_run("ovn-central-replace");
            ovn(&cluster).close_raft_ports(with, true);
            settle().await;
            let input = json!({"node": THIRD, "with": with});
            let gates = [format!("kick-{THIRD}")];
            cluster.run(&input, &gates).await;
            assert!(ovn(&cluster).kicks().is_empty());
            let retry = format!("retry-look-{with}");
            let question = cluster.gate_text(&retry);
            let ports = "172.18.0.3:6643, 172.18.0.4:6643, 172.18.0.3:6644, 172.18.0.4:6644;";
            assert!(question.contains(ports), "{question}");

            ovn(&cluster).close_raft_ports(with, false);
            settle().await;
            cluster.approve(&retry).await.unwrap();
            cluster.assert_completed();
        });
    }
}

#[test]
fn a_node_that_cannot_join_is_removed_as_its_cancelled_run_advises() {
    on_paused_time(async {
        let cluster = damaged(3, &[]).await.next_run("ovn-central-replace");
        let input = json!({"node": THIRD, "with": "worker-1"});
        cluster.run(&input, &[]).await;
        ovn(&cluster).close_raft_ports("worker-1", true);
        cluster.approve(&format!("kick-{THIRD}")).await.unwrap();
        let question = cluster.gate_text("retry-members-northbound-with-worker-1");
        assert!(question.contains("6643 and 6644") && question.contains(REMOVE), "{question}");

        cluster.send(Action::Cancel).unwrap().unwrap();
        cluster.resume(None).await.unwrap();
        let left = format!("{:?}", cluster.state().unwrap().held);
        assert!(left.contains(REMOVE) && !left.contains("resume"), "{left}");
        assert_eq!(
            way_out(&model(&cluster)),
            "windlass start ovn-central-replace --node worker-1 --with worker-1"
        );

        let cluster = cluster.next_run("ovn-central-add");
        let command = format!("{REMOVE} --node worker-1");
        let refusal = advice(&cluster).await.expect("a refusal");
        assert!(refusal.contains(&command), "{refusal}");
        let cluster = Box::pin(follow(cluster, &command)).await;
        let cluster = Box::pin(run(cluster, json!({"node": "worker-0"}))).await;
        assert_eq!(ovn(&cluster).violations().await, [""; 0]);
    });
}

/// Cancels a replacement of the third member at the gate that the `nth` step of an activity opens.
async fn cancelled_at(options: &str, activity: &'static str, nth: usize) -> TestCluster {
    let cluster = damaged(3, &[]).await.next_run(OVN_CENTRAL_REPLACE);
    let mut input = input_of(&options.split(' ').collect::<Vec<_>>());
    input["node"] = json!(THIRD);
    let attempts = AtomicUsize::new(1);
    let hook = on_activity(activity, move || {
        if attempts.fetch_add(1, Ordering::Relaxed) == nth {
            Before::Fail(ActivityError::permanent("refused", "not now"))
        } else {
            Before::Proceed
        }
    });
    let gates = [format!("kick-{THIRD}")];
    cluster.run_with(&input, &gates, hook).await;
    cluster.send(Action::Cancel).unwrap().unwrap();
    cluster.resume(None).await.unwrap();
    settle().await;
    cluster
}

#[test]
fn a_cancelled_replacement_is_finished_by_the_advised_command() {
    let other = "--with worker-1";
    let first = "--with worker-1 --add-first";
    let itself = "--with control-plane-2";
    let tell = SetDatabaseAddresses::NAME.as_str();
    for (options, activity, nth, start) in [
        (other, "kick-ovn-server", 2, REJOIN),
        (other, tell, 2, "kubectl set env"),
        (other, "set-central-members", 2, "kubectl label"),
        (first, tell, 1, "kubectl set env"),
        (itself, tell, 1, "kubectl set env"),
    ] {
        on_paused_time(async {
            let mut cluster = Box::pin(cancelled_at(options, activity, nth)).await;
            let ended = model(&cluster);
            let line = way_out(&ended);
            assert!(line.starts_with(start), "{line}");
            assert_eq!(remaining(&cluster, &ended).await, [Harm::OvnQuorum]);
            for command in line.split(" && ") {
                cluster = Box::pin(follow(cluster, command)).await;
            }
            settle().await;
            assert_eq!(remaining(&cluster, &ended).await, [], "{line}");
            assert_eq!(ovn(&cluster).central_nodes().len(), 3, "{line}");
            assert_eq!(ovn(&cluster).violations().await, [""; 0], "{line}");
        });
    }
}

#[test]
fn a_change_whose_first_write_was_refused_leaves_nothing_to_finish() {
    on_paused_time(async {
        let cluster = Box::pin(cancelled_at("--with worker-1", "kick-ovn-server", 1)).await;
        assert_eq!(harms(&model(&cluster)), []);
    });
}

#[test]
fn two_healthy_members_of_three_are_not_the_end_of_a_replacement() {
    on_paused_time(async {
        let cluster =
            Box::pin(cancelled_at("--with worker-1", "move-ovn-directory-aside", 1)).await;
        let ended = model(&cluster);
        let add = "windlass start ovn-central-add --node worker-1";
        assert_eq!(way_out(&ended), add);
        assert_eq!(remaining(&cluster, &ended).await, [Harm::OvnQuorum]);
    });
}

#[test]
fn a_delayed_removal_without_a_kick_waits_for_the_next_window() {
    on_paused_time(async {
        let cluster = damaged(3, &[Kicked(THIRD, &Database::BOTH)]).await;
        let cluster = cluster.next_run("ovn-central-remove");
        let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
        let slots = json!([{"days": days, "from": "20:00", "until": "23:00"}]);
        let input = json!({"node": THIRD, "terms": {"windows": {"zone": "UTC", "slots": slots}}});
        let gates = [format!("kick-{THIRD}")];
        let refusal = ActivityError::permanent("refused", "not now");
        let hook = failing_with(LabelNode::NAME.as_str(), refusal);
        cluster.run_with(&input, &gates, hook).await;
        tokio::time::sleep(Duration::from_hours(4)).await;
        let retry = format!("retry-unlabel-{THIRD}");
        cluster.approve(&retry).await.unwrap();
        cluster.assert_completed();
        let mut patches = cluster.sim.audit().records();
        patches.retain(|it| it.verb == "patch");
        assert!(!patches.is_empty());
        assert!(patches.iter().all(|it| it.at.hour() >= 20), "{patches:?}");
    });
}

#[test]
fn a_removal_stops_if_other_members_would_leave_than_were_approved() {
    on_paused_time(async {
        let cluster = damaged(5, &[Off(THIRD)]).await;
        let cluster = cluster.next_run("ovn-central-remove");
        let input = json!({"node": THIRD});
        cluster.run(&input, &[]).await;
        apply(&cluster, Gone(SECOND)).await;
        tokio::time::sleep(Duration::from_mins(20)).await;
        cluster.approve(&format!("kick-{THIRD}")).await.unwrap();
        let ending = format!("{:?}", cluster.ending());
        assert!(ending.contains("the approval was to remove"), "{ending}");
        assert!(ovn(&cluster).kicks().is_empty());
    });
}
