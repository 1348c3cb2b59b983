//! What a stop does not reach.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::openshift::pool::AwaitPool;
use windlass_cluster::PoolName;
use windlass_engine::{OpenCommand, OpenRun};

use super::goal::{UPDATE, goal_of};
use crate::drive::open_pool::open_pool_warning;
use crate::steer::reschedule::under_way;

/// One line for each thing that goes on in spite of a stop. Only a runner closes a pool.
pub fn unstopped(run: &OpenRun, is_driven: bool) -> Vec<String> {
    let whole = rolling_pool(run);
    let mut begun = under_way(run);
    begun.retain(|work| whole.as_ref().is_none_or(|(_, summary)| summary != work));
    let begun = begun.iter().map(|work| format!("can't be stopped: {work}"));
    let mut lines: Vec<String> = begun.collect();
    if !is_driven {
        lines.extend(open_pool_warning(run));
        lines.extend(whole.map(|(pool, _)| {
            format!(
                "no runner is active, so pool {pool} goes on rolling; to stop it: oc patch \
                 mcp/{pool} --type merge -p '{{\"spec\":{{\"paused\":true}}}}'"
            )
        }));
    }
    lines
}

/// The pool that an update lets roll as a whole, and the step that waits for it.
fn rolling_pool(run: &OpenRun) -> Option<(PoolName, &str)> {
    let is_update = goal_of(&run.workflow, &run.input) == UPDATE;
    run.open.values().find_map(|open| {
        let OpenCommand::Activity(step) = open else {
            return None;
        };
        let waits = is_update && step.name == AwaitPool::NAME.as_str();
        let AwaitPool { pool, .. } = waits.then(|| step.input.to().ok())??;
        Some((pool, step.summary.as_str()))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_engine::{Record, RunId, Timestamp};

    use super::*;

    #[test]
    fn a_pool_that_rolls_as_a_whole_is_stopped_only_by_a_runner() {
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
        assert_eq!(lines("eus-update", true), "");
        assert!(lines("eus-update", false).contains("oc patch mcp/worker"));
        assert_eq!(
            lines("sdn-to-ovn", true),
            "can't be stopped: wait for worker"
        );
    }
}
