//! Steps for a node that no longer exists, as docs/dev/architecture.md lists them.

use std::path::Path;

use serde_json::{Value, json};
use windlass_activities::backup::{
    AwaitEtcdBackup, BACKUP_FAILED, RemoveBackupScratch, StartEtcdBackup,
};
use windlass_activities::card::{ClusterActivity, OnCluster};
use windlass_activities::network::reboot::{ArmReboot, AwaitReboots, ReadServers, RebootServer};
use windlass_activities::openshift::wave::fixtures::wave;
use windlass_activities::ovn_central::directory::{LookAtDirectory, MoveDirectoryAside};
use windlass_activities::update::canary::{CordonNode, DrainNode, LabelWave, UncordonNode};
use windlass_activities::update::rhel::{ReturnRhelNode, RunPlaybook};
use windlass_activities::vsphere::{AwaitNodeBack, UpgradeVm};
use windlass_cluster::testing::{FakeApiServer, attempt};
use windlass_engine::{Activity, OutcomeCheck};

const GONE: &str = "node worker-9 no longer exists";

fn step<A: ClusterActivity>(input: &Value) -> OnCluster<A> {
    OnCluster(serde_json::from_value(input.clone()).unwrap())
}

/// The step writes nothing, and its result has these words, or its error this code.
async fn check<A: ClusterActivity>(input: &Value, expect: Result<&str, &str>) {
    let server = FakeApiServer::healthy();
    let cx = attempt(&server.cluster().await).0;
    let outcome = step::<A>(input).run(cx).await.map(|it| json!(it).to_string());
    let is_right = match (&outcome, expect) {
        (Ok(result), Ok(words)) => result.contains(words),
        (Err(error), Err(code)) => error.code == code,
        _ => false,
    };
    assert!(is_right, "{}: {outcome:?}", A::NAME.as_str());
    assert_eq!(server.writes(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_step_for_a_node_that_is_gone_has_nothing_to_do() {
    let boot = json!({"node": "worker-9", "boot_id": "b0"});
    let node = json!({"node": "worker-9", "limit_minutes": 1});
    check::<CordonNode>(&node, Ok(r#""is_gone":true"#)).await;
    check::<DrainNode>(&node, Ok(GONE)).await;
    check::<UncordonNode>(&node, Ok("gone")).await;
    check::<ReturnRhelNode>(&node, Ok("true")).await;

    let at = windlass_cluster::testing::fixtures::at(0);
    check::<ArmReboot>(&json!({"boot": boot, "at": at, "unit": "u"}), Ok("gone")).await;
    let servers = json!({"cloud": "none", "boots": {"control_plane": [], "workers": [boot]}});
    check::<ReadServers>(&servers, Ok(r#""workers":[]"#)).await;
    let host = json!({"node": "worker-9", "boot_id": "b0", "id": "s", "reboots": []});
    check::<RebootServer>(&json!({"cloud": "none", "host": host}), Ok(GONE)).await;
    check::<AwaitReboots>(&json!({"boots": [boot], "outage_minutes": 1}), Ok(GONE)).await;

    let vm = json!({"vcenter": "vcenter.invalid", "id": "vm-1", "uuid": "u"});
    let upgrade = json!({"node": {"boot": boot, "vm": vm}, "version": 19, "stop": "guest"});
    check::<UpgradeVm>(&upgrade, Ok("no_node")).await;
    check::<AwaitNodeBack>(&boot, Ok("has left")).await;

    let mut wave = wave();
    wave.nodes[0].name = "worker-9".into();
    check::<LabelWave>(&json!({"wave": wave}), Ok(r#""labelled":[]"#)).await;

    let access = json!({"pod": {"image": "ovn"}});
    let disk = json!({"node": "worker-9", "address": "192.0.2.9", "access": access, "marker": "m"});
    check::<MoveDirectoryAside>(&disk, Ok(r#""is_gone":true"#)).await;
    check::<LookAtDirectory>(&disk, Err("not-found")).await;

    let host = json!({"boot": boot, "access": "daemon"});
    let dir = tempfile::tempdir().unwrap();
    let backup =
        json!({"host": host, "occasion": "", "attempt": "1", "terms": {"dir": dir.path()}});
    check::<StartEtcdBackup>(&backup, Err(BACKUP_FAILED)).await;
    check::<AwaitEtcdBackup>(&backup, Err(BACKUP_FAILED)).await;
    check::<RemoveBackupScratch>(&backup, Ok("null")).await;
}

#[tokio::test(start_paused = true)]
async fn a_failure_or_a_doubt_ends_only_with_its_node() {
    let node = json!({"node": "worker-0", "limit_minutes": 1});
    check::<DrainNode>(&node, Err("not-cordoned")).await;
    let server = FakeApiServer::healthy();
    let cluster = server.cluster().await;
    for (node, is_over) in [("worker-0", false), ("worker-9", true)] {
        let playbook = step::<RunPlaybook>(&json!({"node": node, "host": node, "terms": {}}));
        let found = playbook.check_outcome(attempt(&cluster).0).await.unwrap();
        assert_eq!(matches!(found, OutcomeCheck::Happened { .. }), is_over);
    }
}

/// The activities whose input has one of the types that stand for a node.
fn steps_with_nodes(path: &Path) -> Vec<String> {
    const TYPES: &str = "BackupHost BlockingPod Boot Boots HostServer NetworkPod NodeName NodeVm \
                         OvsPod PoolMachine PoolProgress RhelNode Wave";
    if path.is_dir() {
        let entries = std::fs::read_dir(path).unwrap();
        return entries.flat_map(|it| steps_with_nodes(&it.unwrap().path())).collect();
    }
    if path.extension().is_none_or(|it| it != "rs") {
        return Vec::new();
    }
    let source = std::fs::read_to_string(path).unwrap();
    let mut steps = Vec::new();
    for item in source.split("\npub struct ").skip(1) {
        let definition = item.split("\n\n").next().unwrap();
        let mut words = definition.split(|it: char| !it.is_alphanumeric());
        let name = words.next().unwrap();
        if source.contains(&format!("impl ClusterActivity for {name} "))
            && words.any(|word| TYPES.split(' ').any(|it| it == word))
        {
            steps.push(name.to_owned());
        }
    }
    steps
}

#[test]
fn every_step_that_names_a_node_is_in_the_table() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let page = std::fs::read_to_string(root.join("docs/dev/architecture.md")).unwrap();
    let (_, section) = page.split_once("### Nodes that are gone").unwrap();
    let (table, _) = section.split_once("\n#").unwrap();
    let mut steps = steps_with_nodes(&root.join("activities"));
    assert!(steps.len() > 30, "{steps:?}");
    steps.retain(|step| !table.contains(&format!("`{step}`")));
    assert_eq!(steps, [""; 0]);
}
