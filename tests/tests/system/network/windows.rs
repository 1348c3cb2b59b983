//! The rollouts of a migration start only in a window that fits them. The rule's own table is in
//! `activities/network/src/fit.rs`.

use chrono::{DateTime, TimeZone as _, Utc};
use serde_json::{Value, json};
use windlass_engine::Json;
use windlass_engine::control::Action;
use windlass_runner::PreparedRun;
use windlass_sim::Scenario;
use windlass_sim::store::resources::{HOSTSUBNETS, MACHINECONFIGPOOLS, NETNAMESPACES};
use windlass_tests::migration::{
    assert_revert_pending_if_started, from_kuryr, in_rounds, live, patch_by_hand, to_ovn, to_sdn,
};
use windlass_tests::{Proof, TestCluster, on_paused_time, proofs};
use windlass_workflows::plan::digest_of_options;

const WORKERS: &str = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker";

proofs!(resized, with_sizes(), assert_revert_pending_if_started);

fn with_sizes() -> Proof {
    let mut proof = to_ovn().quick_on("worker=2");
    proof.input["estimates"] = nodes_of(12);
    proof.input["max_unavailable"] = json!({"worker": "2"});
    proof
}

/// As `--expect-node` gives it.
fn nodes_of(minutes: u64) -> Value {
    json!({
        "hop": {"p50_seconds": 0, "p90_seconds": 0},
        "node": {"p50_seconds": minutes * 30, "p90_seconds": minutes * 60},
        "source": [],
    })
}

/// The runs begin on Friday, the 6th, at midnight.
fn march(day: u32, hour: u32, minute: u32) -> DateTime<Utc> {
    let time = Utc.with_ymd_and_hms(2026, 3, day, hour, minute, 0);
    time.single().expect("a time")
}

/// Six workers, with an hour on Friday, and on Saturday from 10:00 `until` then.
fn scene(proof: Proof, until: &str) -> (TestCluster, Value) {
    let Proof { workflow, shape, .. } = proof.quick();
    let shape = shape.with_pools("worker=6").unwrap();
    let cluster = TestCluster::beginning_at(march(6, 0, 0), workflow, shape, Scenario::default());
    (cluster, json!({"windows": windows(until)}))
}

fn windows(until: &str) -> Value {
    json!({"zone": "UTC", "slots": [
        {"days": ["fri"], "from": "10:00", "until": "11:00"},
        {"days": ["sat"], "from": "10:00", "until": until},
    ]})
}

async fn plan(cluster: &TestCluster, input: &Value) -> PreparedRun {
    cluster.prepare(input).await.unwrap()
}

/// Approves the gates of the plan, so any other question stops the run.
async fn run(cluster: &TestCluster, planned: &PreparedRun) {
    assert_eq!(planned.plan.blockers, [""; 0]);
    let input = planned.input.to_value();
    cluster.run(&input, &planned.plan.gates()).await;
    cluster.assert_completed();
}

/// When the first and the last node began to update.
fn rollouts(cluster: &TestCluster) -> (DateTime<Utc>, DateTime<Utc>) {
    let loads = cluster.sim.ledger().pool_loads;
    (loads[0].at, loads[loads.len() - 1].at)
}

fn most_workers_at_once(cluster: &TestCluster) -> Option<usize> {
    let loads = cluster.sim.ledger().pool_loads.into_iter();
    let of_workers = loads.filter(|it| it.pool == "worker");
    of_workers.map(|it| it.updating).max()
}

fn size_of_workers(cluster: &TestCluster) -> Value {
    let pool = cluster.sim.store().get(&MACHINECONFIGPOOLS, None, "worker");
    pool.unwrap()["spec"]["maxUnavailable"].clone()
}

#[test]
fn a_migration_passes_over_a_short_window_and_asks_nothing() {
    for is_live in [false, true] {
        on_paused_time(async {
            let (cluster, mut input) = scene(to_ovn(), "15:00");
            input["live"] = json!(is_live);
            let planned = plan(&cluster, &input).await;
            let outline = &planned.outline;
            assert_eq!((outline.windows, outline.overrun_seconds), (1, 0));
            // An open fleet of 0.7 has approved the input without estimates.
            let given = Json::of(&json!({"windows": planned.input.to_value()["windows"]}));
            let is_same = digest_of_options(&given.unwrap()) == planned.plan.scope.options;
            assert_eq!(is_same, !is_live);

            run(&cluster, &planned).await;
            let (first, last) = rollouts(&cluster);
            assert!(march(7, 10, 0) < first && last < march(7, 15, 0), "{first}, {last}");
        });
    }
}

#[test]
fn an_overrun_blocks_until_it_is_accepted_and_then_takes_the_longest_window() {
    on_paused_time(async {
        let (cluster, mut input) = scene(live(to_ovn()), "12:00");
        (input["live"], input["estimates"]) = (json!(true), nodes_of(30));
        let blocked = plan(&cluster, &input).await;
        let [line] = &blocked.plan.blockers[..] else {
            panic!("{:?}", blocked.plan.blockers);
        };
        assert!(line.contains("up to 6 h after the close"), "{line}");
        cluster.run(&blocked.input.to_value(), &blocked.plan.gates()).await;
        assert!(cluster.assert_failed().contains("--accept-check window"));
        assert_eq!(cluster.sim.reboots().len(), 0);

        let cluster = cluster.next_run("sdn-to-ovn");
        input["accepted_checks"] = json!([{"check": "window", "reason": "CHG-1", "by": "ana"}]);
        let accepted = plan(&cluster, &input).await;
        // Twice six workers of 15 minutes, beside the control plane, and ten minutes for the plugins.
        assert_eq!(accepted.outline.overrun_seconds / 600, 7);
        run(&cluster, &accepted).await;
        let (first, _) = rollouts(&cluster);
        assert!(march(7, 10, 0) < first && first < march(7, 10, 30), "{first}");
        let question = cluster.gate_text("start-live-migration");
        assert!(question.contains("up to 6 h after"), "{question}");
    });
}

/// upstream: egress-ips-moved-early
#[test]
fn only_egress_ips_demand_one_window_for_all_nodes_and_the_switch() {
    for (proof, keeps_ips, blocks) in
        [(to_ovn(), true, true), (to_ovn(), false, false), (in_rounds(), true, false)]
    {
        on_paused_time(async {
            let (cluster, mut input) = scene(proof, "12:00");
            input["features"] = json!({"egress_ip": keeps_ips});
            let blockers = plan(&cluster, &input).await.plan.blockers.concat();
            assert_eq!(blockers.is_empty(), !blocks, "{blockers}");
            assert_eq!(blockers.contains("egress IPs stay down"), blocks);
        });
    }
}

#[test]
fn egress_ips_that_appear_after_the_approval_ask_again_and_end_the_rounds() {
    on_paused_time(async {
        let (cluster, input) = scene(in_rounds(), "15:00");
        let gates = to_ovn().approvals;
        tokio::join!(cluster.run(&input, &gates), async {
            let hour = std::time::Duration::from_secs(3600);
            cluster.sim.clock().sleep(hour).await;
            let (api, ips) = ("network.openshift.io/v1", ["10.0.200.1"]);
            let namespace = json!({"apiVersion": api, "kind": "NetNamespace",
                "metadata": {"name": "default"}, "netname": "default", "egressIPs": ips});
            let host = json!({"apiVersion": api, "kind": "HostSubnet", "metadata": {"name": "worker-0"},
                "host": "worker-0", "egressCIDRs": ["10.0.0.0/16"], "egressIPs": ips});
            let store = cluster.sim.store();
            store.create(&NETNAMESPACES, namespace).unwrap();
            store.create(&HOSTSUBNETS, host).unwrap();
        });
        cluster.assert_at_gate("prepare-nodes");
        cluster.approve("prepare-nodes").await.unwrap();
        cluster.assert_completed();
        assert!(rollouts(&cluster).0 > march(7, 10, 0));
        assert_eq!(cluster.sim.ledger().client_choices.len(), 0);
    });
}

#[test]
fn a_migration_from_kuryr_is_blocked_too() {
    on_paused_time(async {
        let mut proof = from_kuryr();
        proof.input["migration"] = json!({"windows": windows("12:00"), "estimates": nodes_of(60)});
        let blockers = plan(&proof.cluster(), &proof.input).await.plan.blockers;
        assert!(blockers[0].starts_with("window: the preparation"), "{blockers:?}");
    });
}

#[test]
fn more_nodes_at_a_time_fit_and_the_pool_gets_its_own_value_back() {
    on_paused_time(async {
        let (cluster, mut input) = scene(to_ovn(), "14:00");
        patch_by_hand(&cluster, WORKERS, json!({"spec": {"maxUnavailable": "20%"}})).await;
        input["estimates"] = nodes_of(30);
        let blockers = plan(&cluster, &input).await.plan.blockers;
        assert!(blockers[0].contains("--max-unavailable worker=2"), "{blockers:?}");

        input["max_unavailable"] = json!({"master": "2", "wroker": "2"});
        let blockers = plan(&cluster, &input).await.plan.blockers.concat();
        for part in ["pool master, which updates", "pool wroker, which does not"] {
            assert!(blockers.contains(part), "{blockers}");
        }

        input["max_unavailable"] = json!({"worker": "2"});
        let planned = plan(&cluster, &input).await;
        assert_eq!(planned.runbook.unprinted(), [0_usize; 0]);
        assert!(planned.runbook.markdown().contains("max_unavailable() {"));
        run(&cluster, &planned).await;
        assert_eq!(most_workers_at_once(&cluster), Some(2));
        assert_eq!(size_of_workers(&cluster), "20%");
    });
}

#[test]
fn a_pool_that_has_become_slower_since_the_plan_waits_for_a_longer_window() {
    on_paused_time(async {
        let (cluster, mut input) = scene(to_ovn(), "15:00");
        input["windows"]["slots"][0]["until"] = json!("12:30");
        patch_by_hand(&cluster, WORKERS, json!({"spec": {"maxUnavailable": 3}})).await;
        let planned = plan(&cluster, &input).await;
        let opens = planned.plan.placements[0].placement.begin_at;
        assert_eq!(opens.to_datetime(), march(6, 10, 0));
        tokio::join!(run(&cluster, &planned), async {
            let hour = std::time::Duration::from_secs(3600);
            cluster.sim.clock().sleep(hour).await;
            patch_by_hand(&cluster, WORKERS, json!({"spec": {"maxUnavailable": 1}})).await;
        });
        assert!(rollouts(&cluster).0 > march(7, 10, 0));
    });
}

#[test]
fn a_cancel_keeps_the_value_that_a_person_has_set_since() {
    on_paused_time(async {
        let (cluster, _) = scene(to_ovn(), "15:00");
        let planned = plan(&cluster, &json!({"max_unavailable": {"worker": "3"}})).await;
        let (input, gates) = (planned.input.to_value(), planned.plan.gates());
        tokio::join!(cluster.run(&input, &gates), async {
            while cluster.sim.ledger().pool_loads.is_empty() {
                let pause = std::time::Duration::from_secs(10);
                cluster.sim.clock().sleep(pause).await;
            }
            assert_eq!(size_of_workers(&cluster), 3);
            patch_by_hand(&cluster, WORKERS, json!({"spec": {"maxUnavailable": 2}})).await;
            let answer = cluster.send_with_reason(Action::Cancel, "INC-1").await;
            answer.unwrap().unwrap();
        });
        assert_eq!(size_of_workers(&cluster), 2);
        let held = cluster.state().unwrap().held;
        assert!(!held.contains_key("pool/worker/max-unavailable"));
    });
}

#[test]
fn a_rollback_states_its_overrun_and_waits_for_no_longer_window() {
    for is_live in [false, true] {
        on_paused_time(async {
            let (cluster, mut input) = scene(to_sdn(), "23:00");
            input["windows"]["slots"][0]["until"] = json!("12:00");
            (input["live"], input["estimates"]) = (json!(is_live), nodes_of(60));
            input["max_unavailable"] = json!({"worker": "2"});
            let planned = plan(&cluster, &input).await;
            let hours = if is_live { 5 } else { 2 };
            let warning = format!("up to {hours} h after the window closes on Fri");
            let warnings = planned.plan.warnings.concat();
            assert!(warnings.contains(&warning), "{warnings}");
            let own = size_of_workers(&cluster);

            run(&cluster, &planned).await;
            assert!(rollouts(&cluster).0 < march(6, 12, 0));
            assert_eq!(most_workers_at_once(&cluster), Some(2));
            assert_eq!(size_of_workers(&cluster), own);
        });
    }
}

#[test]
fn an_input_without_estimates_starts_in_any_window_as_it_was_approved() {
    on_paused_time(async {
        let (cluster, input) = scene(in_rounds(), "15:00");
        let cluster = cluster.without_defaults();
        cluster.run(&input, &to_ovn().approvals).await;
        cluster.assert_completed();
        assert_eq!(cluster.sim.ledger().client_choices.len(), 0);
        assert!(rollouts(&cluster).0 < march(6, 11, 0));
    });
}
