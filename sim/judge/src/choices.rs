//! The rule for a client's choice of a node: a write of its `desiredConfig` or `desiredImage`.
//!
//! The daemon obeys that write whatever its pool says. So a run may choose only what the pool's
//! controller could have chosen, from a view of the pool that is at most a moment old.
//!
//! A run also rolls one pool at a time. Only if its start has asked for two lanes may one side pool
//! roll beside one general pool. So the nodes that are down never exceed the slots of those two.

use chrono::TimeDelta;
use windlass_sim::ledger::{ClientChoice, PoolClass, PoolView};

use crate::evidence::Evidence;
use crate::ledger::Start;

/// The controller reads a pool once, and then takes seconds for its writes.
const A_MOMENT: TimeDelta = TimeDelta::seconds(5);

/// A node that has been down this long is lost, and no run waits for it any more.
const LOST_AFTER: TimeDelta = TimeDelta::hours(2);

pub(crate) fn describe(choice: &ClientChoice) -> String {
    let ClientChoice { node, pool, .. } = choice;
    let at = choice.at.format("%a %F %T UTC");
    format!("the choice of {node} in pool {pool} at {at}")
}

/// Fails unless the choice at this place in the evidence keeps the limits of its pool.
pub(crate) fn keeps_limits(evidence: &Evidence, index: usize) -> Result<(), &'static str> {
    let choice = &evidence.choices[index];
    let views = recent_views(evidence, index);
    // However old its view, a run knows of its own choices since.
    let has_slot = |view: &&PoolView| {
        let since = evidence.choices[view.choices..index].iter();
        since.filter(|it| it.pool == choice.pool).count() < view.free_slots
    };
    let has_target = |view: &&PoolView| view.target.as_ref() == Some(&choice.target);
    if choice.is_required {
        Err("is in a pool that only the controller may roll")
    } else if !views.iter().any(has_target) {
        Err("is not for the configuration and image of its pool")
    } else if !views.iter().any(has_slot) {
        Err("is beyond the slots of its pool")
    } else {
        Ok(())
    }
}

/// Fails if the run had a node under way in a pool that may not roll beside that of this choice.
pub(crate) fn keeps_lanes(
    evidence: &Evidence,
    start: &Start,
    choice: &ClientChoice,
    is_the_runs: impl Fn(&ClientChoice) -> bool,
) -> Result<(), String> {
    for unfinished in &choice.beside {
        let other = &evidence.choices[unfinished.choice];
        let is_lost = unfinished.longest_outage + A_MOMENT >= LOST_AFTER;
        let is_other_lane = matches!(
            (choice.class, other.class),
            (PoolClass::Side, PoolClass::General) | (PoolClass::General, PoolClass::Side)
        );
        let is_allowed = is_lost || (start.side_by_side && is_other_lane);
        if is_the_runs(other) && !is_allowed {
            let pool = &other.pool;
            return Err(format!("came while a node of pool {pool} was under way"));
        }
    }
    Ok(())
}

/// The views of its pool that held in the moment before a choice.
fn recent_views(evidence: &Evidence, index: usize) -> Vec<&PoolView> {
    let choice = &evidence.choices[index];
    let all = &evidence.pool_views;
    let earlier = &all[..all.partition_point(|view| view.choices <= index)];
    let mut recent = Vec::new();
    for view in earlier.iter().rev().filter(|it| it.pool == choice.pool) {
        recent.push(view);
        if view.at <= choice.at - A_MOMENT {
            break;
        }
    }
    recent
}
