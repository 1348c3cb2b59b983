//! If nodes take their median time, a run takes the nights of its plan.

use std::collections::BTreeSet;

use windlass_activities::openshift::round::PoolProgress;
use windlass_engine::Event;
use windlass_sim::shape::Timing;
use windlass_tests::on_paused_time;

use super::rounds::disturb;
use super::*;

const POOLS: [(&str, u32); 2] = [("infra", 3), ("worker", 14)];

/// Each node outside the control plane takes ten minutes to boot, and hardly any time for the rest.
fn cluster() -> TestCluster {
    let timing = Timing {
        operators_minutes: 10.0,
        sigma: 0.0,
        write_minutes: 0.05,
        reboot_minutes: 0.05,
        ..Timing::default()
    };
    let pools = POOLS.map(|(pool, nodes)| format!("{pool}={nodes}"));
    let shape = ClusterShape { timing, ..lean() }.with_pools(&pools.join(","));
    let cluster =
        TestCluster::new("cluster-update", shape.expect("such pools can be"), Scenario::calm());
    for (pool, nodes) in POOLS {
        for node in (0..nodes).map(|number| format!("{pool}-{number}")) {
            disturb(&cluster.sim, json!({"kind": "node-stuck", "node": node, "minutes": 10}));
        }
    }
    cluster
}

/// The median times of the run's nodes, as it has recorded them, and the time of its hop.
fn medians(cluster: &TestCluster) -> (u64, u64) {
    let (mut nodes, mut hop, mut hop_began) = (Vec::new(), 0, None);
    for record in cluster.history() {
        if let Event::ActivityScheduled { activity, command, .. } = &record.event
            && activity.as_str() == "await-control-plane"
        {
            hop_began = Some((*command, record.at));
        } else if let Event::ActivityCompleted { command, output, .. } = &record.event {
            let rolled = output.to::<PoolProgress>().ok();
            nodes.extend(rolled.into_iter().flat_map(|it| it.took_seconds));
            if let Some((_, began)) = hop_began.filter(|(own, _)| own == command) {
                hop = record.at.since(began).as_secs();
            }
        }
    }
    nodes.sort_unstable();
    (nodes[nodes.len() / 2], hop)
}

#[test]
fn the_plan_has_the_nights_of_a_run_whose_nodes_take_their_median_time() {
    for (until, slots, side_by_side) in
        [("01:10", "1", false), ("01:30", "2", false), ("01:05", "1", true), ("01:15", "1", true)]
    {
        on_paused_time(async {
            let mut input = super::rounds::input(20);
            input["terms"]["windows"]["slots"][0]["until"] = json!(until);
            input["terms"]["max_unavailable"] = json!({"worker": slots});
            input["terms"]["side_by_side"] = json!(side_by_side);
            let ran = cluster();
            let gates = POOLS.map(|(pool, _)| format!("release-pool-{pool}"));
            ran.run(&input, &gates).await;
            ran.assert_completed();
            let disruptions = ran.sim.disruptions().into_iter();
            let nights: BTreeSet<_> = disruptions.map(|it| it.at.date_naive()).collect();

            let (node, hop) = medians(&ran);
            input["terms"]["estimates"]["node"]["p50_seconds"] = json!(node);
            input["terms"]["estimates"]["hop"]["p50_seconds"] = json!(hop);
            let unchanged = cluster();
            let plan = Box::pin(unchanged.plan(&input)).await.unwrap();
            let begins = plan.placements.iter().map(|it| it.placement.begin_at);
            let planned: BTreeSet<_> = begins.map(|it| it.to_datetime().date_naive()).collect();
            assert!(nights.len() > 1);
            let choices = ran.sim.ledger().client_choices;
            let began: Vec<_> = choices.iter().map(|it| (it.at, &it.node)).collect();
            assert_eq!(planned, nights, "{node} s: {:?}, {began:?}", plan.placements);
        });
    }
}
