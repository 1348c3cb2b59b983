//! A run rolls one pool at a time, or one side pool beside one general pool.

use std::time::Duration;

use chrono::TimeDelta;
use serde_json::{Value, json};
use windlass_judge::{Fact, Ledger, Start, Word, judge, judge_evidence};
use windlass_sim::ledger::{ClientChoice, NodeTarget, PoolClass, PoolView, UnfinishedChoice};
use windlass_sim::store::resources::{MACHINECONFIGPOOLS, NODES};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::TestCluster;
use windlass_tests::migration::pause_by_hand;

use super::case::{Case, hour, start};
use crate::shapes::lean;

const DESIRED: &str = "machineconfiguration.openshift.io/desiredConfig";
const BESIDE: &str = "was under way";
const OUTSIDE: &str = "outside the windows";
const POOLS: [&str; 5] = ["canary", "gpu", "infra", "storage", "worker"];

/// An update whose pools are all approved at hour 2.
fn approved(side_by_side: bool) -> Case {
    let mut case = Case::of(Start { rounds: true, side_by_side, ..start("eus-update") });
    for pool in POOLS {
        case = case.pass(2, &format!("release-pool-{pool}"));
    }
    case
}

impl Case {
    /// The run chooses a node of this pool, while no other node is under way.
    fn takes(mut self, at: i64, pool: &str) -> Self {
        let place = self.evidence.choices.len();
        let target = NodeTarget::default();
        self.evidence.pool_views.push(PoolView {
            at: hour(at - 1),
            pool: pool.to_owned(),
            free_slots: 1,
            target: Some(target.clone()),
            choices: place,
        });
        self.evidence.choices.push(ClientChoice {
            at: hour(at),
            node: format!("node-{place}"),
            pool: pool.to_owned(),
            is_required: false,
            target,
            class: match pool {
                "canary" => PoolClass::Wave,
                "infra" | "storage" => PoolClass::Side,
                _ => PoolClass::General,
            },
            has_two_lanes: true,
            beside: Vec::new(),
        });
        self
    }

    /// At the last choice, the node of this earlier one is under way, and has been down so long.
    fn beside(mut self, choice: usize, minutes_down: i64) -> Self {
        let last = self.evidence.choices.last_mut().unwrap();
        last.beside
            .push(UnfinishedChoice { choice, longest_outage: TimeDelta::minutes(minutes_down) });
        self
    }
}

#[test]
fn only_a_side_pool_and_a_general_one_roll_together_and_only_with_the_switch() {
    for (one, other, is_allowed_with_switch) in [
        ("infra", "worker", true),
        ("storage", "gpu", true),
        ("infra", "storage", false),
        ("gpu", "worker", false),
        ("canary", "worker", false),
        ("canary", "infra", false),
    ] {
        for (first, second) in [(one, other), (other, one)] {
            for switch in [false, true] {
                let in_series = approved(switch).takes(3, first).takes(4, second);
                in_series.clone().passes(0);
                let together = in_series.beside(0, 0);
                let found = judge_evidence(&together.evidence, &together.ledger).violations;
                let named = found.iter().filter(|it| it.contains(BESIDE)).count();
                let expected = usize::from(!(switch && is_allowed_with_switch));
                let row = format!("{first}, {second}, {switch}");
                assert_eq!([named, found.len()], [expected; 2], "{row}");
            }
        }
    }
}

#[test]
fn a_third_pool_never_joins_the_two_lanes() {
    let two = || {
        let in_series = approved(true).takes(3, "infra").takes(3, "worker");
        in_series.beside(0, 0)
    };
    two().takes(4, "storage").beside(1, 0).passes(0);
    for (third, busy) in [("storage", "pool infra was"), ("gpu", "pool worker was")] {
        two().takes(4, third).beside(0, 0).beside(1, 0).breaks(busy);
    }
}

#[test]
fn a_lost_node_holds_no_other_pool() {
    let both = || approved(false).takes(2, "infra").takes(5, "worker");
    both().beside(0, 119).breaks(BESIDE);
    both().beside(0, 120).passes(0);
}

#[test]
fn only_the_runs_own_nodes_hold_another_pool() {
    let path = format!("/metadata/annotations/{}", DESIRED.replace('/', "~1"));
    let body = json!([{"op": "add", "path": path, "value": "new"}]);
    let written_by = |manager: &str| {
        let path = format!("nodes/node-0?fieldManager={manager}");
        let first = approved(false).takes(3, "infra");
        let first = first.write(3, &path, body.clone());
        first.takes(4, "worker").beside(0, 0)
    };
    written_by("windlass").breaks(BESIDE);
    written_by("kubectl-annotate").passes(0);

    let ended = approved(false).takes(2, "infra").end(3);
    let next = ended.say(4, Word::Start(start("eus-update")));
    let next = next.pass(4, "release-pool-worker");
    next.takes(5, "worker").beside(0, 0).passes(0);
}

#[test]
fn an_override_of_the_lanes_covers_all_their_pools_and_no_wave() {
    let by_word = |switch| approved(switch).say(7, Word::Override);
    let by_gate = |switch| approved(switch).pass(7, "window-pool-worker");
    for overridden in [by_word(true), by_gate(true)] {
        let all = overridden.takes(7, "infra").takes(7, "worker");
        let all = all.takes(8, "storage").takes(9, "gpu");
        all.clone().passes(0);
        all.clone().takes(14, "worker").breaks(OUTSIDE);
        all.takes(10, "canary").breaks(OUTSIDE);
    }
    for overridden in [by_word(false), by_gate(false)] {
        let workers = overridden.takes(7, "worker");
        workers.takes(8, "infra").breaks(OUTSIDE);
    }
    let wave = by_word(true).takes(7, "canary");
    wave.takes(8, "worker").breaks(OUTSIDE);
    let wave = approved(true).takes(3, "canary");
    let unused = wave.pass(7, "window-pool-canary");
    unused.takes(8, "worker").breaks(OUTSIDE);

    let mut one_lane = by_word(true).takes(7, "gpu").takes(8, "worker");
    for choice in &mut one_lane.evidence.choices {
        choice.has_two_lanes = false;
    }
    one_lane.breaks(OUTSIDE);
}

/// Each pool has one node, is paused, and has a new target. A run has created `canary`.
async fn waiting_pools() -> TestCluster {
    let shape = ClusterShape { health_check_minutes: Some(600), ..lean() };
    let shape = shape.with_pools(&POOLS.map(|it| format!("{it}=1")).join(","));
    let cluster = TestCluster::new("cluster-update", shape.unwrap(), Scenario::calm());
    let (sim, store) = (&cluster.sim, cluster.sim.store());
    let label = |node: &mut Value| {
        node["metadata"]["labels"]["cluster.ocs.openshift.io/openshift-storage"] = json!("");
    };
    store.modify(&NODES, None, "storage-0", label).unwrap();
    let own = |pool: &mut Value| pool["metadata"]["annotations"]["windlass.dev/owner"] = json!("a");
    let owned = store.modify(&MACHINECONFIGPOOLS, None, "canary", own);
    owned.unwrap();
    for pool in POOLS {
        pause_by_hand(&cluster, pool, true).await;
    }
    let added = json!({"kind": "machine-config-added", "pool": "worker"});
    sim.disturb(serde_json::from_value(added).unwrap());
    sim.clock().sleep(Duration::from_secs(300)).await;
    cluster
}

/// Catches: the simulator's records of pools and of nodes under way do not fit the judge's rule.
#[tokio::test(start_paused = true)]
async fn the_judge_reads_the_lanes_of_a_simulated_cluster() {
    // A row has the first pool, the fault of its node, the minutes until the second, and that pool.
    for (first, fault, minutes, second, is_allowed) in [
        ("infra", None, 1, "worker", true),
        ("gpu", None, 1, "storage", true),
        ("infra", None, 1, "storage", false),
        ("canary", None, 1, "infra", false),
        ("gpu", None, 1, "worker", false),
        ("gpu", None, 40, "worker", true),
        ("gpu", Some("node-stuck"), 110, "worker", false),
        ("gpu", Some("node-stuck"), 150, "worker", true),
        ("gpu", Some("machine-deleted"), 40, "worker", true),
    ] {
        let cluster = waiting_pools().await;
        let sim = &cluster.sim;
        let mut ledger = Ledger::default();
        let start = Start { side_by_side: true, ..Start::of("cluster-update") };
        ledger.say(sim, "ana", Word::Start(start));
        for (pool, fault, minutes) in [(first, fault, minutes), (second, None, 1)] {
            let (gate, text) = (format!("release-pool-{pool}"), String::new());
            ledger.say(sim, "ana", Word::Approve(gate.clone()));
            ledger.see(sim, Fact::Asked { gate, text });
            let node = format!("{pool}-0");
            let pool = sim.store().get(&MACHINECONFIGPOOLS, None, pool).unwrap();
            let config = &pool["spec"]["configuration"]["name"];
            let choose = |it: &mut Value| it["metadata"]["annotations"][DESIRED] = config.clone();
            sim.store().modify(&NODES, None, &node, choose).unwrap();
            if let Some(kind) = fault {
                let fault = json!({"kind": kind, "node": node});
                sim.disturb(serde_json::from_value(fault).unwrap());
            }
            sim.clock().sleep(Duration::from_secs(minutes * 60)).await;
        }
        assert_eq!(sim.ledger().client_choices.len(), 2);
        let found = judge(sim, &ledger).violations;
        let named = found.iter().filter(|it| it.contains(BESIDE)).count();
        let row = format!("{first}, {fault:?}, {minutes}, {second}: {found:?}");
        assert_eq!([named, found.len()], [usize::from(!is_allowed); 2], "{row}");
    }
}
