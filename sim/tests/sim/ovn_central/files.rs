//! Node disk access through pods that mount them, including OVN's own tools.

use std::sync::Arc;

use serde_json::json;
use windlass_sim::containers::Output;
use windlass_sim::ovn_central::Database::Northbound;
use windlass_sim::ovn_central::KubeOvnShape;
use windlass_sim::ovn_central::real::{self, RealRaft, RealSettings};
use windlass_sim::store::resources::PODS;
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};

use crate::ovn_central::support::{
    NODES, central, exec, exec_in, id_of, plain, settle, start, until,
};

/// A short-lived pod on a node that mounts one of its directories.
async fn host_pod(sim: &Sim, node: &str, path: &str) -> String {
    let name = format!("host-{node}");
    let container = json!({ "name": "host", "image": "kube-ovn", "command": ["sleep", "600"],
        "volumeMounts": [{ "name": "origin", "mountPath": "/host/origin" }] });
    let pod = json!({
        "metadata": { "name": name, "namespace": "kube-system" },
        "spec": {
            "nodeName": node,
            "containers": [container],
            "volumes": [{ "name": "origin", "hostPath": { "path": path } }],
        },
        "status": { "phase": "Pending" },
    });
    sim.store().create(&PODS, pod).expect("a pod");
    settle(sim, 30).await;
    name
}

fn text(output: &Output) -> (i32, String) {
    let printed = if output.code == 0 { &output.stdout } else { &output.stderr };
    (output.code, String::from_utf8_lossy(printed).into_owned())
}

/// Catches: a mount points to another node's disk.
#[tokio::test(start_paused = true)]
async fn a_host_pod_sees_its_own_node_and_moves_its_directory() {
    let sim = plain();
    let pod = host_pod(&sim, NODES[1], "/etc/origin").await;
    let object = sim.store().get(&PODS, Some("kube-system"), &pod).expect("the pod");
    assert_eq!(object["status"]["hostIP"], "172.18.0.4");
    let run = async |words: &[&str]| text(&exec_in(&sim, "kube-system", &pod, words).await);
    assert_eq!(
        run(&["ls", "-1A", "/host/origin/ovn"]).await,
        (0, "ovnnb_db.db\novnsb_db.db\n".into())
    );
    let file = "/host/origin/ovn/ovnnb_db.db";
    assert_eq!(
        run(&["ovsdb-tool", "db-local-address", file]).await,
        (0, "tcp:[172.18.0.4]:6643\n".into())
    );
    assert_eq!(run(&["ovsdb-tool", "db-name", file]).await, (0, "OVN_Northbound\n".into()));
    let id = id_of(&sim, NODES[1], Northbound).await;
    assert_eq!(run(&["ovsdb-tool", "db-sid", file]).await, (0, format!("{id}\n")));
    let missing = "ls: cannot access '/host/origin/gone': No such file or directory\n";
    assert_eq!(run(&["ls", "-1A", "/host/origin/gone"]).await, (2, missing.into()));

    central(&sim).kill(NODES[1]);
    let directory = "/host/origin/ovn";
    assert_eq!(
        run(&["mv", "-T", "-n", directory, "/host/origin/ovn.aside"]).await,
        (0, String::new())
    );
    assert!(!central(&sim).directory(NODES[1]).expect("a disk").exists());
    let output = "mv: cannot stat '/host/origin/ovn': No such file or directory\n";
    assert_eq!(
        run(&["mv", "-T", "-n", directory, "/host/origin/ovn.other"]).await,
        (1, output.into())
    );
    assert_eq!(run(&["ls", "-1A", "/host/origin"]).await, (0, "ovn.aside\n".into()));
    assert_eq!(run(&["cat", "/etc/passwd"]).await.0, 1, "what is not mounted is not there");
    assert_eq!(run(&["cat", "/host/origin/../../../etc/passwd"]).await.0, 1, "nor by a detour");
}

/// Catches: a backup has no rows.
#[tokio::test(start_paused = true)]
async fn data_outlives_its_leader_and_is_in_a_backup() {
    let sim = plain();
    settle(&sim, 1).await;
    let add = async |node: &str, words: &[&str]| text(&exec(&sim, node, words).await);
    assert_eq!(add(NODES[0], &["ovn-nbctl", "ls-add", "blue"]).await, (0, String::new()));
    assert_eq!(
        add(NODES[1], &["ovn-nbctl", "--no-leader-only", "ls-add", "green"]).await,
        (0, String::new())
    );
    let (code, output) = add(NODES[1], &["ovn-nbctl", "ls-add", "red"]).await;
    assert_eq!(
        (code, output.as_str()),
        (1, "ovn-nbctl: unix:/var/run/ovn/ovnnb_db.sock: database connection failed ()\n")
    );
    central(&sim).crash(NODES[0], Northbound);
    settle(&sim, 60).await;
    for node in NODES {
        let (code, rows) = add(node, &["ovn-nbctl", "--no-leader-only", "ls-list"]).await;
        let names: Vec<&str> =
            rows.lines().filter_map(|line| line.split(['(', ')']).nth(1)).collect();
        assert_eq!((code, names), (0, vec!["blue", "green"]), "{node}");
    }
    let backup = ["ovsdb-client", "backup", "unix:/var/run/ovn/ovnnb_db.sock", "OVN_Northbound"];
    let (code, whole) = add(NODES[2], &backup).await;
    assert_eq!(code, 0);
    assert!(
        whole.starts_with("OVSDB JSON ") && whole.contains("blue") && whole.contains("green"),
        "{whole}"
    );
}

/// Catches: writes commit before a majority has them.
#[tokio::test(start_paused = true)]
async fn a_write_without_a_majority_does_not_commit() {
    let sim = plain();
    settle(&sim, 1).await;
    for node in &NODES[1..] {
        central(&sim).cut(node, true);
    }
    let alone = exec(&sim, NODES[0], &["ovn-nbctl", "--timeout=3", "ls-add", "lost"]).await;
    assert_ne!(alone.code, 0);
    let asked = exec(&sim, NODES[0], &["ovn-nbctl", "--no-leader-only", "ls-list"]).await;
    assert_eq!(text(&asked), (0, String::new()));
}

#[tokio::test(start_paused = true)]
async fn talos_has_the_databases_elsewhere_and_mounts_nothing_below_etc() {
    let sim = start("3+1", KubeOvnShape::talos());
    let pod = host_pod(&sim, NODES[0], "/var/lib").await;
    let listed = exec_in(&sim, "kube-system", &pod, &["ls", "-1A", "/host/origin/ovn"]).await;
    assert_eq!(text(&listed), (0, "ovnnb_db.db\novnsb_db.db\n".into()));
    let pod = host_pod(&sim, NODES[1], "/etc/origin").await;
    let pod = sim.store().get(&PODS, Some("kube-system"), &pod).expect("the pod");
    assert_eq!(pod["status"]["phase"], "Pending");
    assert_eq!(
        pod["status"]["containerStatuses"][0]["state"]["waiting"]["reason"],
        "ContainerCreating"
    );
}

#[tokio::test]
async fn real_servers_follow_the_namespace_and_the_directory() {
    if let Some(missing) = real::missing() {
        eprintln!("skipped: {missing}");
        return;
    }
    let raft = RealRaft::new(RealSettings::default()).expect("real servers");
    let kube_ovn = KubeOvnShape {
        address_base: raft.address(1),
        namespace: "kube-ovn".into(),
        ..KubeOvnShape::talos()
    };
    let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..ClusterShape::default() }
        .with_nodes("1+1")
        .expect("node counts");
    let clock = SimClock::new("2026-03-02T06:00:00Z".parse().expect("a time"), 5.0);
    let sim = Sim::start_with(shape, Scenario::calm(), clock, Arc::new(raft)).expect("a cluster");
    until(&sim, 600, "the databases are up", async |sim| {
        central(sim).violations().await.is_empty()
    })
    .await;
    let directory = central(&sim).directory(NODES[0]).expect("a disk");
    assert!(directory.ends_with("var/lib/ovn") && directory.join("ovnnb_db.db").exists());
}
