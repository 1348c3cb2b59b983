//! The Raft model of a Kube-OVN cluster, tested through commands in its pods.

use windlass_sim::ClusterShape;
use windlass_sim::ovn_central::Database::{Northbound, Southbound};
use windlass_sim::ovn_central::{Database, Health};
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::resources::{NODES as NODE, PODS};

use crate::ovn_central::support::{
    NODES, central, get, id_of, kick, plain, servers, settle, status, until,
};
use crate::support::{condition_status, exec_outcome, start};

#[tokio::test(start_paused = true)]
async fn an_established_cluster_is_healthy() {
    let sim = plain();
    settle(&sim, 1).await;
    for database in Database::BOTH {
        for node in NODES {
            let status = status(&sim, node, database).await;
            assert_eq!(servers(&status).len(), 3, "{status}");
            assert!(status.contains("Status: cluster member\n"), "{status}");
            assert!(status.contains("Entries not yet committed: 0\n"), "{status}");
        }
        assert!(status(&sim, NODES[0], database).await.contains("Role: leader\n"));
    }
    for node in NODES {
        assert_eq!(central(&sim).health(node), Some(Health::Ready));
    }
}

#[tokio::test(start_paused = true)]
async fn a_kicked_follower_is_gone_everywhere_and_stays_out() {
    let sim = plain();
    settle(&sim, 1).await;
    let id = id_of(&sim, NODES[2], Northbound).await;
    assert_eq!(kick(&sim, NODES[0], Northbound, &id).await, Ok("started removal\n".to_owned()));
    let early = status(&sim, NODES[0], Northbound).await;
    assert!(early.contains("Removing server ") && early.contains("(removing)\n"), "{early}");
    settle(&sim, 5).await;
    for node in &NODES[..2] {
        assert_eq!(servers(&status(&sim, node, Northbound).await).len(), 2);
        assert_eq!(servers(&status(&sim, node, Southbound).await).len(), 3);
    }
    assert_eq!(central(&sim).status(NODES[2], Northbound).await, None, "its database is closed");
    assert_eq!(kick(&sim, NODES[0], Northbound, &id).await, Err("unknown server".to_owned()));
    assert!(matches!(central(&sim).health(NODES[2]), Some(Health::Unready(_))));
    assert_eq!(central(&sim).accepted_kicks().len(), 1);
}

/// Catches: followers time out before the leader's heartbeat is processed.
#[tokio::test(start_paused = true)]
async fn raft_is_stable_without_faults() {
    let sim = plain();
    settle(&sim, 1).await;
    let leads = |status: &str| -> Vec<String> {
        status
            .lines()
            .filter(|line| ["Term: ", "Role: ", "Log: "].iter().any(|key| line.starts_with(key)))
            .map(str::to_owned)
            .collect()
    };
    let before = status(&sim, NODES[0], Northbound).await;
    settle(&sim, 6 * 3600).await;
    let after = status(&sim, NODES[0], Northbound).await;
    assert_eq!(leads(&before), leads(&after));
    assert!(after.contains("Role: leader\n"), "{after}");
}

/// Catches: pods that tolerate an unreachable node are evicted from it.
#[tokio::test(start_paused = true)]
async fn a_node_without_power_keeps_its_pod_and_nothing_runs_in_it() {
    let sim = plain();
    settle(&sim, 1).await;
    let pod = central(&sim).pod(NODES[0]).expect("a pod");
    sim.disturb(WorldFault::NodeOff {
        when: When::default(),
        node: NODES[0].to_owned(),
        minutes: Some(30.0),
    });
    settle(&sim, 600).await;
    let reports = |object: &serde_json::Value| {
        let conditions = object["status"]["conditions"].as_array().cloned().unwrap_or_default();
        conditions.iter().find(|one| one["type"] == "Ready").map(|one| one["status"].clone())
    };
    assert_eq!(reports(&get(&sim, &NODE, None, NODES[0])), Some("Unknown".into()));
    let left = get(&sim, &PODS, Some("kube-system"), &pod);
    assert!(
        left["metadata"]["deletionTimestamp"].is_null() && left["status"]["phase"] == "Running",
        "{left}"
    );
    assert_eq!(reports(&left), Some("False".into()));
    assert!(matches!(central(&sim).health(NODES[0]), Some(Health::Ended(_))));
    for database in Database::BOTH {
        assert_eq!(central(&sim).status(NODES[0], database).await, None);
    }
    until(&sim, 1800, "the node has power again", async |sim| {
        central(sim).health(NODES[0]) == Some(Health::Ready)
    })
    .await;
    assert_eq!(central(&sim).pod(NODES[0]), Some(pod));
    assert_eq!(central(&sim).violations().await, Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_kubelet_is_down_keeps_leading_and_takes_no_command() {
    let sim = plain();
    settle(&sim, 1).await;
    let mut leader = None;
    for node in NODES {
        if status(&sim, node, Northbound).await.contains("Role: leader") {
            leader = Some(node);
        }
    }
    let leader = leader.expect("a leader");
    sim.disturb(WorldFault::KubeletDown {
        when: When::default(),
        node: leader.to_owned(),
        minutes: None,
    });
    settle(&sim, 600).await;
    assert_eq!(condition_status(&get(&sim, &NODE, None, leader), "Ready"), "Unknown");
    assert!(status(&sim, leader, Northbound).await.contains("Role: leader"));
    let pod = central(&sim).pod(leader).expect("a pod");
    let outcome = exec_outcome(&sim, "kube-system", &pod, "ls /").await;
    assert!(outcome.ends_with("connection refused"), "{outcome}");
}

/// upstream: raft-status-text
#[tokio::test(start_paused = true)]
async fn from_1_13_a_founder_shows_an_election_that_it_has_won_but_not_started() {
    for (version, shows_start) in [("1.12.30", true), ("1.13.2", false)] {
        let mut shape = ClusterShape::default();
        shape.kube_ovn.get_or_insert_default().version = version.to_owned();
        let sim = start(shape, vec![]);
        settle(&sim, 1).await;
        let text = status(&sim, NODES[0], Northbound).await;
        assert!(text.contains("Last Election won: "), "{text}");
        assert_eq!(text.contains("Last Election started"), shows_start);
    }
}
