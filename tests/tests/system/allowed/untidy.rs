//! A rollout that something holds up comes to rest, waits without parking, and goes on by itself.

use windlass_sim::check::{paused_checks, paused_pools};
use windlass_tests::{assert_rule, on_paused_time};

use super::*;

#[test]
fn a_held_rollout_rests_with_working_health_checks_until_the_cluster_heals() {
    let cordon = json!({"kind": "node-cordoned", "node": "worker-2", "minutes": 480});
    let operator = json!({"kind": "operator-degraded", "operator": "dns", "minutes": 480,
        "reason": "NoPods", "message": "no pods"});
    for (rounds, fault, cause) in [
        (true, &cordon, "node worker-2 is cordoned"),
        (false, &cordon, "node worker-2 is cordoned"),
        (true, &operator, "operator dns is degraded"),
    ] {
        on_paused_time(async {
            let shape = lean().with_pools("worker=3").unwrap();
            let cluster = TestCluster::new("cluster-update", shape, Scenario::default());
            let sim = &cluster.sim;
            let mut input = json!({"wanted": "newest", "pause_days": 14});
            if rounds {
                let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
                let slot = json!({"days": days, "from": "00:00", "until": "23:00"});
                input["terms"]["windows"] = json!({"zone": "UTC", "slots": [slot]});
            }
            let gates = ["release-pool-worker".to_owned()];
            tokio::join!(cluster.run(&input, &gates), async {
                until(sim, || sim.disruptions().iter().any(|it| it.pool == "worker")).await;
                sim.disturb(serde_json::from_value(fault.clone()).unwrap());
                sim.clock().sleep(40 * MINUTE).await;
                assert!(paused_pools(sim.store())["worker"], "{cause}");
                assert!(paused_checks(sim.store()).is_empty(), "{cause}");
                let events = cluster.history().len();
                sim.clock().sleep(400 * MINUTE).await;
                assert_eq!(rebooted_workers(sim).len(), 1, "{cause}");
                assert!(cluster.history().len() < events + 30, "the run spins");
                assert!(cluster.progress_log().iter().any(|it| it.contains(cause)));
                until(sim, || rebooted_workers(sim).len() > 1).await;
                assert!(!paused_checks(sim.store()).is_empty(), "{cause}");
            });
            cluster.assert_completed();
            assert_rule(&cluster, cause).await;
        });
    }
}
