//! Servers of ovn-central that can't join, join again, or found a second cluster.

use windlass_sim::Sim;
use windlass_sim::ovn_central::Database::{self, Northbound};
use windlass_sim::ovn_central::{Health, KubeOvnShape};

use crate::ovn_central::rollouts::{most_missing, set_members, set_role};
use crate::ovn_central::support::{
    NODES, central, exec, id_of, plain, servers, settle, start, status, until,
};

async fn is_joining(sim: &Sim, node: &str) -> bool {
    status(sim, node, Northbound).await.contains("Status: joining cluster")
}

async fn dial(sim: &Sim, node: &str, host: &str) -> i32 {
    let script = r#"exec 3<>"/dev/tcp/$0/$1""#;
    exec(sim, node, &["timeout", "5", "bash", "-c", script, host, "6643"]).await.code
}

async fn of_version(version: &str) -> Sim {
    let sim = start("3+1", KubeOvnShape { version: version.into(), ..KubeOvnShape::default() });
    settle(&sim, 1).await;
    sim
}

fn lose_databases(sim: &Sim, node: &str) {
    central(sim).kill(node);
    let directory = central(sim).directory(node).unwrap();
    for database in Database::BOTH {
        std::fs::remove_file(directory.join(database.file())).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_pod_behind_a_firewall_turns_ready_while_it_is_joining() {
    let sim = start("3+1", KubeOvnShape { closed_raft_ports: true, ..KubeOvnShape::default() });
    let new = "worker-0";
    set_role(&sim, new, true);
    set_members(&sim, "172.18.0.3,172.18.0.4,172.18.0.5,172.18.0.6");
    most_missing(&sim, 3).await;
    let id = id_of(&sim, new, Northbound).await;
    settle(&sim, 600).await;
    assert!(is_joining(&sim, new).await);
    assert_eq!(central(&sim).health(new), Some(Health::Ready));
    assert_eq!(id_of(&sim, new, Northbound).await, id);
    assert_eq!(dial(&sim, new, "172.18.0.3").await, 124);

    central(&sim).close_raft_ports(new, false);
    assert_eq!(dial(&sim, new, "172.18.0.3").await, 0);
    assert_eq!(dial(&sim, new, "172.18.0.99").await, 1);
    settle(&sim, 10).await;
    assert!(!is_joining(&sim, new).await);
}

#[tokio::test(start_paused = true)]
async fn a_stuck_member_stays_listed_and_joining() {
    let sim = plain();
    settle(&sim, 1).await;
    central(&sim).stick_joining(NODES[2]);
    settle(&sim, 300).await;
    central(&sim).kill(NODES[2]);
    settle(&sim, 300).await;
    assert!(is_joining(&sim, NODES[2]).await);
    let id = id_of(&sim, NODES[2], Northbound).await;
    let leader = status(&sim, NODES[0], Northbound).await;
    assert!(servers(&leader).concat().contains(&id[..4]), "{leader}");
}

#[tokio::test(start_paused = true)]
async fn a_server_rejoins_from_its_header_with_its_old_id() {
    for (version, keeps_id) in [("1.14.24", false), ("1.14.25", true)] {
        let sim = of_version(version).await;
        let id = id_of(&sim, NODES[2], Northbound).await;
        lose_databases(&sim, NODES[2]);
        settle(&sim, 120).await;
        assert!(!is_joining(&sim, NODES[2]).await);
        assert_eq!(id_of(&sim, NODES[2], Northbound).await == id, keeps_id);
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_exits_when_it_finds_another_one() {
    let sim = of_version("1.14.21").await;
    let freeze = |frozen| {
        for node in &NODES[1..] {
            central(&sim).suspend(node, frozen);
        }
    };
    freeze(true);
    lose_databases(&sim, NODES[0]);
    until(&sim, 70, "a second cluster", async |sim| {
        central(sim).status(NODES[0], Northbound).await.is_some_and(|it| servers(&it).len() == 1)
    })
    .await;
    freeze(false);
    until(&sim, 60, "an exit", async |sim| {
        let all = NODES.map(|node| central(sim).health(node));
        format!("{all:?}").contains("found another ovn-")
    })
    .await;
}
