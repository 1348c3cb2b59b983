//! What a stop does not reach.

use windlass_activities::card::ClusterActivity;
use windlass_activities::openshift::pool::AwaitPool;
use windlass_activities::openshift::round::{AwaitRound, OpenRound};
use windlass_cluster::PoolName;
use windlass_engine::{OpenCommand, OpenRun};
use windlass_history::run::open_pool::{open_pool_warning, pause_command, pool_in_doubt};

use super::goal::{UPDATE, goal_of};
use crate::steer::reschedule::under_way;

/// One line for each thing that goes on in spite of a stop. Only a runner closes a pool, and one that
/// is active may have lost its login, so each open pool comes with the command that pauses it.
pub fn unstopped(run: &OpenRun, is_driven: bool) -> Vec<String> {
    let whole = open_step::<AwaitPool>(run).filter(|_| is_update(run));
    let round = open_step::<AwaitRound>(run);
    let own_lines = [whole.as_ref().map(|it| it.1), round.as_ref().map(|it| it.1)];
    let mut begun = under_way(run);
    begun.retain(|work| !own_lines.contains(&Some(work.as_str())));
    let begun = begun.iter().map(|work| format!("can't be stopped: {work}"));
    let mut lines: Vec<String> = begun.collect();
    let awaited = round.iter().flat_map(|(it, _)| {
        let both = std::iter::once(&it.seen).chain(it.beside.as_deref());
        both.filter(|it| !it.under_way.is_empty())
    });
    let starting = open_step::<OpenRound>(run).filter(|(it, _)| it.keeps_paused);
    for seen in awaited.chain(starting.as_ref().map(|(it, _)| &it.seen)) {
        let pool = &seen.pool;
        lines.push(format!(
            "nodes of pool {pool} that have started will finish"
        ));
    }
    if is_driven {
        lines.extend(pool_in_doubt(run).map(|pool| {
            format!(
                "a round of pool {pool} has opened, and the nodes that it chooses will finish; {}",
                unless_closed(&pool)
            )
        }));
    } else {
        lines.extend(open_pool_warning(run));
    }
    lines.extend(whole.map(|(AwaitPool { pool, .. }, _)| {
        if is_driven {
            format!("pool {pool} is rolling; {}", unless_closed(&pool))
        } else {
            let pause = pause_command(&pool);
            format!("no runner is active, so pool {pool} goes on rolling; to stop it: {pause}")
        }
    }));
    lines
}

fn unless_closed(pool: &PoolName) -> String {
    format!(
        "its runner pauses it, unless that has lost its login or connection. If the pool is not \
         paused in a minute: {}",
        pause_command(pool)
    )
}

/// Other workflows let a rollout finish.
fn is_update(run: &OpenRun) -> bool {
    goal_of(&run.workflow, &run.input) == UPDATE
}

/// With its summary.
fn open_step<A: ClusterActivity>(run: &OpenRun) -> Option<(A, &str)> {
    run.open.values().find_map(|open| {
        let OpenCommand::Activity(step) = open else {
            return None;
        };
        let input = (step.name == A::NAME.as_str()).then(|| step.input.to().ok())??;
        Some((input, step.summary.as_str()))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_engine::{Record, RunId, Timestamp};

    use super::*;

    #[test]
    fn a_pool_that_rolls_as_a_whole_comes_with_the_command_that_pauses_it() {
        let lines = |workflow: &str, is_driven| {
            let events = [
                json!({"RunStarted": {
                    "workflow": workflow, "revision": 1, "build": "1", "input": null, "by": "ana",
                }}),
                json!({"ActivityScheduled": {
                    "command": 1, "activity": AwaitPool::NAME.as_str(), "class": "observe",
                    "input": {"pool": "worker"}, "summary": "wait for worker", "site": "",
                }}),
            ];
            let record = |(seq, event): (u64, serde_json::Value)| Record {
                global: seq,
                run: RunId::of_key("test", "run"),
                seq,
                at: Timestamp::default(),
                event: serde_json::from_str(&event.to_string()).unwrap(),
            };
            let history: Vec<Record> = (1..).zip(events).map(record).collect();
            unstopped(&OpenRun::fold(&history).unwrap(), is_driven).join("\n")
        };
        let driven = lines("eus-update", true);
        assert!(driven.contains("lost its login") && driven.contains("oc patch mcp/worker"));
        assert!(lines("eus-update", false).contains("oc patch mcp/worker"));
        assert_eq!(
            lines("sdn-to-ovn", true),
            "can't be stopped: wait for worker"
        );
    }
}
