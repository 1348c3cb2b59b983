//! ovn-central's objects and database backups, one activity at a time, on a simulated cluster.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use windlass_activities::ovn_central::backup::BackUpDatabase;
use windlass_activities::ovn_central::central::{
    AwaitCentralRollout, RemoveCentralPod, SetCentralMembers,
};
use windlass_activities::ovn_central::clients::{
    AwaitClient, ListClients, ListStalePods, OvnClient, RestartOvsPod, SetDatabaseAddresses,
};
use windlass_activities::ovn_central::label::{LabelNode, NodeLabel};
use windlass_activities::ovn_central::{Database, OvnNamespace, RaftMemberState};
use windlass_cluster::NodeName;
use windlass_engine::FailureKind;
use windlass_sim::store::resources::PODS;
use windlass_tests::ovn_harness::OvnHarness;

fn ips(last: &[u8]) -> Vec<IpAddr> {
    last.iter().map(|last| IpAddr::from([172, 18, 0, *last])).collect()
}

fn set_members(node_ips: &[u8], was: &[u8]) -> SetCentralMembers {
    SetCentralMembers {
        node_ips: ips(node_ips),
        was: ips(was),
        namespace: OvnNamespace::default(),
        switch_to: None,
    }
}

fn paths(harness: &OvnHarness) -> Vec<String> {
    harness.writes().into_iter().map(|(request, _)| request).collect()
}

const MEMBERS: [&str; 3] = ["control-plane-0", "control-plane-1", "control-plane-2"];
const DEPLOYMENT: &str = "patch /apis/apps/v1/namespaces/kube-system/deployments/ovn-central";

/// A fourth member is added, whichever reply is lost.
///
/// Catches: a retry patches again.
#[tokio::test(start_paused = true)]
async fn members_are_set_once_whatever_reply_is_lost() -> Result<()> {
    let effects = [
        json!("reset_before"),
        json!("reset_after"),
        json!({"status": {"code": 504, "applied": true}}),
    ];
    for effect in effects {
        let harness = OvnHarness::begin("1.13.2").await?;
        let label =
            LabelNode { node: "worker-0".into(), central: true, label: NodeLabel::default() };
        harness.attempt(1, &label).await?;
        harness.fault(1, &effect);
        let set = set_members(&[3, 4, 5, 6], &[3, 4, 5]);
        let lost = harness.attempt(2, &set).await.unwrap_err();
        assert_eq!(lost.kind, FailureKind::Unknown, "{lost}");
        let again = harness.attempt(2, &set).await?;
        assert_eq!(again.already, effect != json!("reset_before"));
        assert!(harness.attempt(2, &set).await?.already);
        let wait = AwaitCentralRollout {
            node_ips: ips(&[3, 4, 5, 6]),
            namespace: OvnNamespace::default(),
        };
        let done = harness.attempt(3, &wait).await?;
        assert!(done.evidence.contains("on worker-0"), "{}", done.evidence);
        let patches: Vec<Value> = harness
            .writes()
            .into_iter()
            .filter(|(request, _)| request == DEPLOYMENT)
            .map(|(_, body)| body)
            .collect();
        assert_eq!(patches.len(), 1, "{patches:?}");
        assert_eq!(patches[0].as_array().map(Vec::len), Some(5), "{patches:?}");
        let central = harness.look().await?;
        assert_eq!((central.replicas, central.node_ips.len(), central.pods.len()), (4, 4, 4));
    }
    Ok(())
}

/// Catches: the guard is skipped; `NODE_IPS` that omits a voter is accepted.
#[tokio::test(start_paused = true)]
async fn nothing_is_done_to_members_that_are_needed() -> Result<()> {
    let harness = OvnHarness::begin("1.13.2").await?;
    let without = set_members(&[3, 4], &[3, 4, 5]);
    let refused = harness.attempt(1, &without).await.unwrap_err();
    assert_eq!((refused.kind, refused.code.as_str()), (FailureKind::Permanent, "members-refused"));
    assert!(
        refused.message.contains("172.18.0.5 is a member of the northbound database"),
        "{refused}"
    );
    let pod = RemoveCentralPod {
        node: "control-plane-2".into(),
        address: ips(&[5])[0],
        namespace: OvnNamespace::default(),
    };
    let refused = harness.attempt(2, &pod).await.unwrap_err();
    assert_eq!((refused.kind, refused.code.as_str()), (FailureKind::Transient, "quorum-guard"));
    assert!(refused.message.contains("is a member: it must be removed first"), "{refused}");

    harness.kube_ovn().suspend("control-plane-1", true);
    tokio::time::sleep(Duration::from_secs(30)).await;
    let more = set_members(&[3, 4, 5, 6], &[3, 4, 5]);
    let refused = harness.attempt(3, &more).await.unwrap_err();
    assert_eq!(refused.code, "quorum-guard", "{refused}");
    assert!(refused.message.contains("restart the members one after the other"), "{refused}");
    assert_eq!(paths(&harness), Vec::<String>::new());
    assert_eq!(
        harness.progress_log().len(),
        8,
        "each refusal is looked at again: {:?}",
        harness.progress_log()
    );

    // An external change must not be overwritten, and is detected before the guard runs.
    harness.kube_ovn().suspend("control-plane-1", false);
    tokio::time::sleep(Duration::from_secs(30)).await;
    let other = set_members(&[3, 4], &[3, 4]);
    let refused = harness.attempt(4, &other).await.unwrap_err();
    assert!(refused.message.contains("someone else changed it"), "{refused}");
    Ok(())
}

/// Catches: the leader's pod is tried first.
#[tokio::test(start_paused = true)]
async fn databases_are_copied_from_a_follower_and_found_again() -> Result<()> {
    let harness = OvnHarness::begin("1.13.2").await?;
    let mut written = false;
    for node in MEMBERS {
        // Only the leader accepts the write.
        written |= harness
            .kube_ovn()
            .exec(node, &["ovn-nbctl", "ls-add", "kept"])
            .await
            .context("a pod")?
            .code
            == 0;
    }
    assert!(written);
    for database in Database::BOTH {
        let back_up = BackUpDatabase {
            database,
            folder: "run-1".to_owned(),
            namespace: OvnNamespace::default(),
        };
        let copy = harness.attempt(1, &back_up).await?;
        let central = harness.look().await?;
        let raft = central.raft(database).context("a raft")?;
        let source = raft.servers.iter().find(|server| {
            server.pod.as_ref().is_some_and(|pod| copy.evidence.contains(pod.as_str()))
        });
        assert_eq!(
            source.map(|server| &server.standing),
            Some(&RaftMemberState::Follower),
            "{}",
            copy.evidence
        );
        let text = std::fs::read_to_string(&copy.path)?;
        assert_eq!(text.len() as u64, copy.bytes);
        assert!(text.contains(database.schema()), "{text}");
        assert_eq!(text.contains("kept"), database == Database::Northbound);
        assert!(
            copy.path.starts_with(&harness.files.path().join("run-1").display().to_string()),
            "{}",
            copy.path
        );
        assert_eq!(harness.attempt(1, &back_up).await?, copy);
    }
    assert_eq!(std::fs::read_dir(harness.files.path().join("run-1"))?.count(), 2);
    assert_eq!(paths(&harness), Vec::<String>::new());

    for node in MEMBERS {
        harness.kube_ovn().suspend(node, true);
    }
    let back_up = BackUpDatabase {
        database: Database::Northbound,
        folder: "run-1".to_owned(),
        namespace: OvnNamespace::default(),
    };
    let failed = harness.attempt(1, &back_up).await.unwrap_err();
    assert_eq!((failed.kind, failed.code.as_str()), (FailureKind::Transient, "not-backed-up"));
    Ok(())
}

async fn set_addresses(
    harness: &OvnHarness,
    client: &OvnClient,
    addresses: &[IpAddr],
) -> Result<String> {
    let set = SetDatabaseAddresses { client: client.clone(), addresses: addresses.to_vec() };
    assert!(!harness.attempt(1, &set).await?.already);
    assert!(harness.attempt(1, &set).await?.already);
    let wait = AwaitClient { client: client.clone(), addresses: addresses.to_vec() };
    Ok(harness.attempt(2, &wait).await?.evidence)
}

/// The addresses that the pods of ovs-ovn were started with.
fn started_with(harness: &OvnHarness) -> BTreeSet<String> {
    let pods = harness
        .sim
        .store()
        .list(&PODS)
        .into_iter()
        .filter(|pod| pod["metadata"]["labels"]["app"] == "ovs");
    let env = pods.flat_map(|pod| {
        pod["spec"]["containers"][0]["env"].as_array().cloned().unwrap_or_default()
    });
    env.filter(|one| one["name"] == "OVN_DB_IPS").map(|one| one["value"].to_string()).collect()
}

/// Catches: an `OnDelete` DaemonSet is awaited as if it replaced its own pods.
#[tokio::test(start_paused = true)]
async fn clients_get_the_addresses_with_either_update_strategy() -> Result<()> {
    for (version, on_delete) in [("1.13.2", false), ("1.11.0", true)] {
        let harness = OvnHarness::begin(version).await?;
        let clients =
            harness.attempt(0, &ListClients { namespace: OvnNamespace::default() }).await?;
        let names: Vec<&str> = clients.iter().map(|client| client.name.as_str()).collect();
        assert_eq!(names, ["ovs-ovn", "kube-ovn-controller"]);
        let requested = ips(&[3, 4]);
        for client in &clients {
            assert_eq!(client.on_delete, on_delete && client.name == "ovs-ovn");
            let evidence = set_addresses(&harness, client, &requested).await?;
            assert!(evidence.starts_with(&client.name), "{evidence}");
        }
        let list = ListStalePods { client: clients[0].clone(), addresses: requested.clone() };
        let stale = harness.attempt(3, &list).await?;
        assert_eq!(stale.len(), if on_delete { 5 } else { 0 });
        for pod in stale {
            let restart = RestartOvsPod { client: clients[0].clone(), pod };
            assert!(!harness.attempt(4, &restart).await?.already);
            assert!(harness.attempt(4, &restart).await?.already);
        }
        assert_eq!(
            started_with(&harness),
            BTreeSet::from([json!("172.18.0.3,172.18.0.4").to_string()])
        );
        let deleted =
            paths(&harness).iter().filter(|request| request.starts_with("delete ")).count();
        assert_eq!(deleted, if on_delete { 5 } else { 0 });
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_pod_of_a_former_member_is_deleted_once() -> Result<()> {
    let harness = OvnHarness::begin("1.13.2").await?;
    let node = NodeName::new("control-plane-2");
    harness.remove_member(&node).await?;
    let remove =
        RemoveCentralPod { node, address: ips(&[5])[0], namespace: OvnNamespace::default() };
    let before = paths(&harness).len();
    harness.fault(1, &json!("reset_after"));
    let lost = harness.attempt(5, &remove).await.unwrap_err();
    assert_eq!(lost.kind, FailureKind::Unknown, "{lost}");
    assert!(harness.attempt(5, &remove).await?.already);
    assert_eq!(paths(&harness).len(), before + 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn no_client_restarts_while_the_databases_have_no_leader() -> Result<()> {
    let harness = OvnHarness::begin("1.11.0").await?;
    let namespace = OvnNamespace::default();
    let clients = harness.attempt(0, &ListClients { namespace }).await?;
    let addresses = ips(&[3, 4]);
    set_addresses(&harness, &clients[0], &addresses).await?;
    let list = ListStalePods { client: clients[0].clone(), addresses: addresses.clone() };
    let pod = harness.attempt(3, &list).await?.remove(0);
    let restart = RestartOvsPod { client: clients[0].clone(), pod };
    let set = SetDatabaseAddresses { client: clients[1].clone(), addresses };
    for node in MEMBERS {
        harness.kube_ovn().cut(node, true);
    }
    harness.sim.clock().sleep(std::time::Duration::from_secs(30)).await;
    let before = paths(&harness);
    for refusal in [
        harness.attempt(4, &set).await.unwrap_err(),
        harness.attempt(5, &restart).await.unwrap_err(),
    ] {
        assert!(refusal.message.contains("database has no leader"), "{refusal}");
    }
    assert_eq!(paths(&harness), before);
    Ok(())
}
