//! Inspecting and moving aside database files on node disks through short-lived pods, on a
//! simulated cluster.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use windlass_activities::ovn_central::OvnNamespace;
use windlass_activities::ovn_central::central::RemoveCentralPod;
use windlass_activities::ovn_central::directory::{
    LookAtDirectory, MoveDirectoryAside, SweepHostPods,
};
use windlass_cluster::NodeName;
use windlass_cluster::hosts::HostAccess;
use windlass_engine::FailureKind;
use windlass_sim::Scenario;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::resources::PODS;
use windlass_tests::ovn_harness::OvnHarness;

const MARKER: &str = "run-1";
const ASIDE: &str = "/etc/origin/ovn.windlass-run-1";

fn access() -> HostAccess {
    HostAccess::Pod { image: "docker.io/kubeovn/kube-ovn:v1.13.2".to_owned() }
}

fn address(last: u8) -> IpAddr {
    IpAddr::from([172, 18, 0, last])
}

fn look(node: &str, last: u8) -> LookAtDirectory {
    LookAtDirectory {
        peers: Vec::new(),
        node: node.into(),
        address: address(last),
        access: access(),
        namespace: OvnNamespace::default(),
        directory: None,
    }
}

fn aside(node: &str, last: u8) -> MoveDirectoryAside {
    MoveDirectoryAside {
        node: node.into(),
        address: address(last),
        access: access(),
        marker: MARKER.to_owned(),
        namespace: OvnNamespace::default(),
        directory: None,
    }
}

/// Our existing pods, by name.
fn host_pods(harness: &OvnHarness) -> Vec<Value> {
    let ours =
        |pod: &Value| pod["metadata"]["labels"]["app.kubernetes.io/managed-by"] == "windlass";
    harness
        .sim
        .store()
        .list(&PODS)
        .into_iter()
        .map(|pod| pod.as_ref().clone())
        .filter(ours)
        .collect()
}

/// Our requests so far: `create`, `exec`, `delete`.
fn ours(harness: &OvnHarness) -> Vec<String> {
    let of_host = |(request, body): &(String, Value)| {
        request.contains("windlass-host-")
            || body["metadata"]["labels"]["app.kubernetes.io/managed-by"] == "windlass"
    };
    let word = |(request, _): (String, Value)| {
        let part = request.rsplit('/').next().unwrap_or_default();
        if part == "exec" {
            "exec".to_owned()
        } else {
            request.split(' ').next().unwrap_or_default().to_owned()
        }
    };
    harness.writes().into_iter().filter(of_host).map(word).collect()
}

fn files(harness: &OvnHarness, node: &str) -> Result<(PathBuf, PathBuf)> {
    let here = harness.kube_ovn().directory(node).context("a disk")?;
    let there = here.with_file_name("ovn.windlass-run-1");
    Ok((here, there))
}

/// control-plane-2 is no longer a member, and its pod is gone.
async fn after_a_removal() -> Result<OvnHarness> {
    let harness = OvnHarness::begin("1.13.2").await?;
    let node = NodeName::new("control-plane-2");
    harness.remove_member(&node).await?;
    harness
        .attempt(
            5,
            &RemoveCentralPod { node, address: address(5), namespace: OvnNamespace::default() },
        )
        .await?;
    tokio::time::sleep(Duration::from_secs(120)).await;
    Ok(harness)
}

/// Catches: non-database files are reported as stale; the pod is left behind.
#[tokio::test(start_paused = true)]
async fn disk_inspection_leaves_nothing_behind() -> Result<()> {
    let harness = OvnHarness::begin("1.13.2").await?;
    let (found, _) = harness.retry(1, &look("worker-0", 6)).await?;
    assert_eq!((found.stale.len(), found.belongs_to.len()), (0, 0));
    let (member, _) = files(&harness, "control-plane-1")?;
    let (worker, _) = files(&harness, "worker-0")?;
    std::fs::create_dir_all(&worker)?;
    std::fs::copy(member.join("ovnnb_db.db"), worker.join("ovnnb_db.db"))?;
    for name in ["ovnsb_db.hdr", "ovnsb_db.db.bak", "notes", ".ovnnb_db.db.~lock~"] {
        std::fs::write(worker.join(name), "")?;
    }
    let (found, _) = harness.retry(2, &look("worker-0", 6)).await?;
    assert_eq!(found.stale, ["ovnnb_db.db", "ovnsb_db.db.bak", "ovnsb_db.hdr"]);
    assert_eq!(found.belongs_to, ["tcp:[172.18.0.4]:6643"]);
    assert_eq!(host_pods(&harness), Vec::<Value>::new());
    assert_eq!(ours(&harness), ["create", "delete", "create", "delete"]);

    // Another host's files are not moved, whichever node they are on.
    let wrong = harness.attempt(3, &aside("worker-0", 6)).await.unwrap_err();
    assert_eq!((wrong.kind, wrong.code.as_str()), (FailureKind::Permanent, "wrong-host"));
    assert!(wrong.message.contains("there belong to tcp:[172.18.0.4]:6643"), "{wrong}");
    assert!(worker.join("ovnnb_db.db").exists());
    assert_eq!(host_pods(&harness), Vec::<Value>::new());
    Ok(())
}

/// Catches: a retry finds only the new name and reports that nothing was there.
#[tokio::test(start_paused = true)]
async fn a_directory_is_moved_once_whatever_reply_is_lost() -> Result<()> {
    let effects = [
        json!("reset_before"),
        json!("reset_after"),
        json!({"status": {"code": 504, "applied": true}}),
    ];
    for (nth, effect) in (1..=3).flat_map(|nth| effects.iter().map(move |effect| (nth, effect))) {
        let harness = after_a_removal().await?;
        let (here, there) = files(&harness, "control-plane-2")?;
        assert!(here.join("ovnnb_db.db").exists());
        harness.fault(nth, effect);
        let (moved, attempts) = harness.retry(6, &aside("control-plane-2", 5)).await?;
        assert_eq!(moved.to.as_deref(), Some(ASIDE), "write {nth} meets {effect}");
        // A deletion is retried immediately; everything else on the next attempt.
        assert_eq!(attempts, if nth == 3 { 1 } else { 2 }, "write {nth} meets {effect}");
        assert!(there.join("ovnnb_db.db").exists() && !here.exists());
        assert_eq!(host_pods(&harness), Vec::<Value>::new(), "write {nth} meets {effect}");
        let done = ours(&harness);
        let count = |word: &str| done.iter().filter(|request| *request == word).count();
        assert!(
            count("create") == count("delete") && count("exec") == 1,
            "write {nth} meets {effect}: {done:?}"
        );
        let (again, _) = harness.retry(6, &aside("control-plane-2", 5)).await?;
        assert_eq!((again.to.as_deref(), again.already), (Some(ASIDE), true));
    }
    Ok(())
}

/// Catches: the guard is skipped; the node is not checked for an ovn-central pod; finding both
/// directories counts as moved.
#[tokio::test(start_paused = true)]
async fn a_directory_that_is_or_may_be_in_use_stays() -> Result<()> {
    let harness = OvnHarness::begin("1.13.2").await?;
    let member = harness.attempt(1, &aside("control-plane-2", 5)).await.unwrap_err();
    assert_eq!((member.kind, member.code.as_str()), (FailureKind::Transient, "quorum-guard"));
    let node = NodeName::new("control-plane-2");
    harness.remove_member(&node).await?;
    let used = harness.attempt(2, &aside("control-plane-2", 5)).await.unwrap_err();
    assert_eq!(used.code, "central-pod-there", "{used}");
    let other = harness.attempt(3, &aside("worker-0", 7)).await.unwrap_err();
    assert_eq!((other.kind, other.code.as_str()), (FailureKind::Permanent, "wrong-host"));
    assert_eq!(ours(&harness), Vec::<String>::new());

    let harness = after_a_removal().await?;
    harness.retry(6, &aside("control-plane-2", 5)).await?;
    let (here, there) = files(&harness, "control-plane-2")?;
    std::fs::create_dir_all(&here)?;
    let both = harness.attempt(6, &aside("control-plane-2", 5)).await.unwrap_err();
    assert_eq!((both.kind, both.code.as_str()), (FailureKind::Permanent, "both-there"));
    assert!(here.exists() && there.join("ovnnb_db.db").exists());
    assert_eq!(host_pods(&harness), Vec::<Value>::new());
    Ok(())
}

/// A crashed attempt leaves its pod, and the next one deletes it. A foreign pod is left alone.
///
/// Catches: the existing pod is treated as new; annotations are not compared.
#[tokio::test(start_paused = true)]
async fn pod_left_by_a_crash_is_deleted() -> Result<()> {
    let harness = OvnHarness::begin("1.13.2").await?;
    let crashed =
        tokio::time::timeout(Duration::from_secs(3), harness.attempt(1, &look("worker-0", 6)))
            .await;
    assert!(crashed.is_err());
    let left = host_pods(&harness);
    assert_eq!(left.len(), 1);
    let uid = left[0]["metadata"]["uid"].clone();
    let name = left[0]["metadata"]["name"].as_str().context("a name")?.to_owned();
    harness.attempt(1, &look("worker-0", 6)).await?;
    assert_eq!(ours(&harness), ["create", "delete", "create", "delete"]);
    assert_eq!(host_pods(&harness), Vec::<Value>::new());
    assert!(
        harness.progress_log().iter().any(|output| output.contains("of an earlier attempt")),
        "{:?} {uid}",
        harness.progress_log()
    );

    let mut foreign = left[0].clone();
    foreign["metadata"] =
        json!({"name": name, "namespace": "kube-system", "labels": foreign["metadata"]["labels"]});
    harness.sim.store().create(&PODS, foreign)?;
    let refused = harness.attempt(1, &look("worker-0", 6)).await.unwrap_err();
    assert_eq!((refused.kind, refused.code.as_str()), (FailureKind::Permanent, "foreign-pod"));
    assert_eq!(host_pods(&harness).len(), 1);
    // Another step's pod has another name.
    harness.attempt(2, &look("worker-0", 6)).await?;
    Ok(())
}

/// Catches: a pod that never starts is left behind.
#[tokio::test(start_paused = true)]
async fn pod_on_a_silent_node_is_given_up() -> Result<()> {
    let silent = WorldFault::NodeSilent {
        when: When::default(),
        node: "worker-0".to_owned(),
        minutes: None,
    };
    let harness =
        OvnHarness::begin_with("1.13.2", Scenario { world: vec![silent], ..Scenario::default() })
            .await?;
    let started = tokio::time::Instant::now();
    let failed = harness.attempt(1, &look("worker-0", 6)).await.unwrap_err();
    assert_eq!((failed.kind, failed.code.as_str()), (FailureKind::Permanent, "node-silent"));
    assert!(
        started.elapsed() < Duration::from_mins(9),
        "the attempts of the workflows have ten minutes"
    );
    assert_eq!(host_pods(&harness), Vec::<Value>::new());
    Ok(())
}

/// Catches: a pod times out after a minute.
#[tokio::test(start_paused = true)]
async fn an_image_may_take_minutes_to_be_pulled() -> Result<()> {
    let slow = WorldFault::NodeSilent {
        when: When::default(),
        node: "worker-0".to_owned(),
        minutes: Some(3.0),
    };
    let harness =
        OvnHarness::begin_with("1.13.2", Scenario { world: vec![slow], ..Scenario::default() })
            .await?;
    assert_eq!(harness.attempt(1, &look("worker-0", 6)).await?.stale, Vec::<String>::new());
    assert_eq!(host_pods(&harness), Vec::<Value>::new());
    Ok(())
}

/// An aborted attempt's pod is deleted at the end of its run; other runs' pods are untouched.
///
/// Catches: the run name is not compared.
#[tokio::test(start_paused = true)]
async fn pod_left_by_a_cancelled_step_is_swept() -> Result<()> {
    let harness = OvnHarness::begin("1.13.2").await?;
    let broken_off =
        tokio::time::timeout(Duration::from_secs(3), harness.attempt(1, &look("worker-0", 6)))
            .await;
    assert!(broken_off.is_err());
    let left = host_pods(&harness);
    assert_eq!(left.len(), 1);
    let mut other = left[0].clone();
    other["metadata"]["name"] = json!("windlass-host-other");
    other["metadata"]["annotations"]["windlass.dev/run"] = json!("another run");
    for field in ["uid", "resourceVersion", "creationTimestamp"] {
        other["metadata"].as_object_mut().context("an object")?.remove(field);
    }
    harness.sim.store().create(&PODS, other)?;
    let swept = harness.attempt(9, &SweepHostPods { namespace: OvnNamespace::default() }).await?;
    assert_eq!(swept.deleted, [left[0]["metadata"]["name"].as_str().context("a name")?]);
    let rest: Vec<Value> =
        host_pods(&harness).iter().map(|pod| pod["metadata"]["name"].clone()).collect();
    assert_eq!(rest, ["windlass-host-other"]);
    assert_eq!(
        harness.attempt(9, &SweepHostPods { namespace: OvnNamespace::default() }).await?.deleted,
        Vec::<String>::new()
    );
    Ok(())
}
