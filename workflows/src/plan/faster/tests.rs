use serde_json::{from_value, json};
use windlass_engine::Timestamp;

use super::*;
use crate::plan::timeline::TimelinePart;
use crate::update::settings::UpdateSettings;

/// Nights of four hours, and nodes of 18 minutes, with a P90 of 27. A pool is its name, its nodes and
/// its headroom; `infra` is a side pool, and `tight` has no room beside that. The slowest PDB of each takes `budget_minutes`.
fn propose(pools: &[(&str, u32, u32)], budget_minutes: u64) -> String {
    propose_after_hop(0, pools, budget_minutes)
}

fn propose_after_hop(hop_minutes: u64, pools: &[(&str, u32, u32)], budget_minutes: u64) -> String {
    let slot = json!({"days": ["thu"], "from": "00:00", "until": "04:00"});
    let settings = json!({"windows": {"zone": "UTC", "slots": [slot]}});
    let settings: UpdateSettings = from_value(settings).unwrap();
    let state = |&(name, nodes, _): &(&str, u32, u32)| PoolState {
        nodes,
        max_unavailable: "1".to_owned(),
        ..PoolState::unseen(&name.into(), true)
    };
    let states: Vec<PoolState> = pools.iter().map(state).collect();
    let work = |pool: &PoolState| PoolWork::of(&settings, pool.clone(), false);
    let mut parts = vec![TimelinePart::Work(Duration::from_mins(hop_minutes))];
    parts.extend(states.iter().map(work).map(TimelinePart::Rounds));
    let timeline =
        RunTimeline { settings: &settings, begins: Timestamp::from_micros(0), parts, lanes: None };
    let room = |&(name, _, most): &(&str, u32, u32)| {
        let headroom = Headroom {
            nodes: most,
            nodes_beside: most.saturating_sub(1),
            has_room_beside: name != "tight",
            budget_seconds: budget_minutes * 60,
            ..Headroom::default()
        };
        (name.to_owned(), headroom)
    };
    let headroom = pools.iter().map(room).collect();
    let lanes = Lanes::of(&states, &["infra".into()], &[]);
    let proposal = Proposal::best(&timeline, &headroom, lanes.as_ref());
    proposal.map_or_else(String::new, |it| it.lines().remove(0).1)
}

#[rustfmt::skip]
#[test]
fn the_plan_proposes_the_lowest_values_that_reach_the_fewest_windows() {
    for (rule, pools, budget_minutes, expected) in [
        ("a run that has slack needs nothing", &[("worker", 6, 3)][..], 0, ""),
        ("two would do at the median, but not at the P90", &[("worker", 20, 10)], 0,
         "--max-unavailable worker=3 takes 1 window, not 2; up to 3 nodes"),
        ("without that slack, the most there is", &[("worker", 20, 2)], 0,
         "--max-unavailable worker=2 takes 1 window, not 2"),
        ("only slow nodes would lose a window", &[("worker", 11, 5)], 0,
         "--max-unavailable worker=2 protects a window"),
        ("a pool without headroom is never raised", &[("worker", 20, 0)], 0, ""),
        ("a PDB's pace takes the gain away", &[("worker", 20, 10)], 400, ""),
        ("all pools share one limit", &[("a", 12, 12), ("b", 12, 12)], 0,
         "--max-unavailable a=3,b=3 takes 1 window, not 2; up to 3 nodes"),
        ("the switch is left out if the sizes suffice", &[("infra", 3, 0), ("worker", 12, 6)], 0,
         "--max-unavailable worker=2 takes 1 window, not 2; up to 2 nodes"),
        ("the switch comes if fewer nodes are down with it", &[("infra", 9, 0), ("worker", 16, 8)], 0,
         "--max-unavailable worker=2 --side-by-side takes 1 window, not 2; up to 3 nodes"),
        ("the switch may suffice alone", &[("infra", 8, 0), ("worker", 8, 0)], 0,
         "--side-by-side takes 1 window, not 2; up to 2 nodes"),
        ("the switch needs room", &[("infra", 8, 0), ("tight", 8, 0)], 0, ""),
        ("both lanes count", &[("infra", 11, 0), ("worker", 20, 4)], 0,
         "--max-unavailable worker=3 --side-by-side takes 1 window, not 3; up to 4 nodes"),
    ] {
        let line = propose(pools, budget_minutes);
        assert!(line.starts_with(expected) && line.is_empty() == expected.is_empty(), "{rule}: {line}");
    }
}

#[test]
fn a_window_that_a_quick_hop_would_save_anyway_is_not_promised() {
    for (nodes, expected) in
        [(7, "protects a window against slow hops"), (10, "takes 1 window, not 2")]
    {
        let line = propose_after_hop(120, &[("worker", nodes, 5)], 0);
        assert!(line.contains(expected), "{nodes}: {line}");
    }
}
