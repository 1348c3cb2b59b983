//! Simulated time of a rollout in rounds against a plain one, on 100 nodes of uneven speed:
//! `cargo bench -p windlass-tests --bench rounds`.

use serde_json::json;
use windlass_sim::disruption::Kind;
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{RunOutcome, TestCluster, on_paused_time};

/// From the choice of the first worker to the reboot of the last, in minutes.
async fn rollout(max_unavailable: u32, rounds: bool, seed: u64) -> anyhow::Result<f64> {
    let shape = ClusterShape::default().with_pools("worker=100");
    let mut shape = shape.map_err(anyhow::Error::msg)?;
    shape.seed = seed;
    shape.workloads_per_node = 1;
    shape.timing.uneven_workers = true;
    let days = ["mon", "tue", "wed", "thu", "fri", "sat"];
    let mut input = json!({"wanted": "newest", "pause_days": 14, "terms": {
        "max_unavailable": {"worker": max_unavailable.to_string()},
    }});
    if rounds {
        let slot = json!({"days": days, "from": "00:00", "until": "24:00"});
        input["terms"]["windows"] = json!({"zone": "UTC", "slots": [slot]});
    }
    let cluster = TestCluster::new("cluster-update", shape, Scenario::default());
    let gates = ["release-pool-worker".to_owned()];
    cluster.start(&input, &gates, None, None).await?;
    let failure = cluster.last_failure();
    anyhow::ensure!(cluster.ending() == RunOutcome::Completed, "{failure}");
    let mut all = cluster.sim.disruptions();
    all.retain(|it| it.kind == Kind::Reboot && it.pool == "worker");
    anyhow::ensure!(all.len() == 100, "{} reboots", all.len());
    let first = all.iter().filter_map(|it| it.chosen).min();
    Ok((all[99].at - first.unwrap_or_default()).as_seconds_f64() / 60.0)
}

fn main() -> anyhow::Result<()> {
    println!("maxUnavailable  seed  plain (min)  rounds (min)  ratio");
    for max_unavailable in [1, 3, 10] {
        for seed in 1..=3 {
            let plain = on_paused_time(rollout(max_unavailable, false, seed))?;
            let rounds = on_paused_time(rollout(max_unavailable, true, seed))?;
            let ratio = rounds / plain;
            println!(
                "{max_unavailable:>14}  {seed:>4}  {plain:>11.0}  {rounds:>12.0}  {ratio:>5.2}"
            );
        }
    }
    Ok(())
}
