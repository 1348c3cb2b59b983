//! What a stop does not reach.

use windlass_activities::card::ClusterActivity;
use windlass_activities::hosted::pools::{AwaitNodePool, NodePoolGoal, PoolAtStop};
use windlass_activities::mirror::AwaitRules;
use windlass_activities::network::live::AwaitLivePhase;
use windlass_activities::network::reboot::AwaitReboots;
use windlass_activities::openshift::pool::AwaitPool;
use windlass_activities::openshift::round::{AwaitRound, OpenRound};
use windlass_cluster::PoolName;
use windlass_cluster::lease::StopKind;
use windlass_engine::{OpenCommand, OpenRun};
use windlass_history::report::aftermath::work_that_goes_on;
use windlass_history::run::model::RunModel;
use windlass_history::run::open_pool::{open_pool_warning, pause_command, pool_in_doubt};
use windlass_workflows::is_guard;

use super::goal::{UPDATE, goal_of};
use crate::steer::reschedule::under_way;

/// What a run and its cluster still do after a stop.
pub struct StopReach {
    /// One line for each thing that goes on.
    pub lines: Vec<String>,
    /// Whether no further disruption will begin. A node or a hop that is under way still finishes.
    pub takes_hold: bool,
}

impl StopReach {
    /// For the run as it was before the stop: a runner leaves its step at once.
    pub fn of(run: &RunModel, stop: StopKind) -> Self {
        let state = &run.view.state;
        let mut lines = unstopped(state, run.is_driven);
        let work = match stop {
            StopKind::Freeze | StopKind::Pause => work_that_goes_on(run, stop == StopKind::Freeze),
            StopKind::Cancel | StopKind::Reject | StopKind::Rollback => None,
        };
        let takes_hold = work.is_none() && !outruns_stop(state, run.is_driven);
        lines.extend(work);
        Self { lines, takes_hold }
    }
}

fn is_open<A: ClusterActivity>(run: &OpenRun) -> bool {
    let mut open = run.open.values();
    open.any(|it| matches!(it, OpenCommand::Activity(step) if step.name == A::NAME.as_str()))
}

/// One line for each thing that goes on in spite of a stop. Only a runner closes a pool, and one that
/// is active may have lost its login, so each open pool comes with the command that pauses it.
pub fn unstopped(run: &OpenRun, is_driven: bool) -> Vec<String> {
    let whole = open_step::<AwaitPool>(run).filter(|_| is_update(run));
    let round = open_step::<AwaitRound>(run);
    let hosted = open_step::<AwaitNodePool>(run)
        .and_then(|(wait, summary)| Some((of_node_pool(&wait, is_driven)?, summary)));
    let own_lines = [
        whole.as_ref().map(|it| it.1),
        round.as_ref().map(|it| it.1),
        hosted.as_ref().map(|it| it.1),
    ];
    let mut begun = under_way(run);
    begun.retain(|work| !own_lines.contains(&Some(work.as_str())));
    let begun = begun.iter().map(|work| format!("can't be stopped: {work}"));
    let mut lines: Vec<String> = begun.chain(hosted.map(|it| it.0)).collect();
    let awaited = round.iter().flat_map(|(it, _)| {
        let both = std::iter::once(&it.seen).chain(it.beside.as_deref());
        both.filter(|it| !it.under_way.is_empty())
    });
    let starting = open_step::<OpenRound>(run).filter(|(it, _)| it.keeps_paused);
    for seen in awaited.chain(starting.as_ref().map(|(it, _)| &it.seen)) {
        let pool = &seen.pool;
        lines.push(format!("nodes of pool {pool} that have started will finish"));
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
    lines.extend(pools_with_mirror_rules(run).iter().map(|pool| {
        let pause = pause_command(pool);
        format!("pool {pool} goes on draining its nodes for the mirror rules; to stop it: {pause}")
    }));
    lines
}

/// The pools whose nodes drain for new mirror rules.
fn pools_with_mirror_rules(run: &OpenRun) -> Vec<PoolName> {
    let wait = open_step::<AwaitRules>(run).filter(|(wait, _)| wait.drains);
    wait.map_or_default(|(wait, _)| wait.was.into_keys().collect())
}

/// Whether the cluster goes on to further nodes by itself.
pub fn outruns_stop(run: &OpenRun, is_driven: bool) -> bool {
    let is_left_open = pool_in_doubt(run).is_some() && !run.held.keys().any(|key| is_guard(key));
    is_open::<AwaitPool>(run) && !(is_driven && is_update(run))
        || is_left_open && !is_driven
        || is_open::<AwaitLivePhase>(run)
        || is_open::<AwaitReboots>(run)
        || !pools_with_mirror_rules(run).is_empty()
        || node_pool_goes_on(run, is_driven)
}

fn node_pool_goes_on(run: &OpenRun, is_driven: bool) -> bool {
    open_step::<AwaitNodePool>(run).is_some_and(|(wait, _)| match wait.at_stop {
        Some(PoolAtStop::Halts(_)) => !is_driven,
        Some(PoolAtStop::GoesOnInPlace) => true,
        None => matches!(wait.goal, NodePoolGoal::Repaired(_)),
    })
}

fn of_node_pool(wait: &AwaitNodePool, is_driven: bool) -> Option<String> {
    let AwaitNodePool { cluster, pool, .. } = wait;
    match &wait.at_stop {
        Some(PoolAtStop::Halts(hold)) if is_driven => Some(format!(
            "node pool {pool} finishes the machines that it has begun to replace, and its runner \
             pauses it if others are left. If the runner has lost its login or connection: {}",
            hold.pause_command(cluster)
        )),
        Some(PoolAtStop::Halts(hold)) => Some(format!(
            "no runner is active, so node pool {pool} goes on replacing its machines; to stop it: {}",
            hold.pause_command(cluster)
        )),
        Some(PoolAtStop::GoesOnInPlace) => Some(format!(
            "can't be stopped: node pool {pool} updates in place, which goes on even if the pool \
             is paused"
        )),
        None => matches!(wait.goal, NodePoolGoal::Repaired(_)).then(|| {
            format!(
                "node pool {pool} goes on, since it replaces machines that are down, and a pause \
                 would prolong their outage; a run that is still open after that pauses the pool"
            )
        }),
    }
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
    use windlass_engine::view::RunView;
    use windlass_engine::{Record, RunId, Timestamp};

    use super::*;

    /// A run of this workflow that waits in this step.
    fn waiting(workflow: &str, step: &str, is_driven: bool) -> RunModel {
        let input = if step == AwaitRules::NAME.as_str() {
            json!({"was": {"worker": "rendered-worker-1"}, "turns": 3, "drains": true})
        } else {
            json!({"pool": "worker"})
        };
        let events = [
            json!({"RunStarted": {
                "workflow": workflow, "revision": 1, "build": "1", "input": null, "by": "ana",
            }}),
            json!({"ActivityScheduled": {
                "command": 1, "activity": step, "class": "observe",
                "input": input, "summary": "wait for worker", "site": "",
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
        let mut model = RunModel::new(RunView::fold(&history).unwrap());
        model.is_driven = is_driven;
        model
    }

    #[test]
    fn a_pool_that_rolls_as_a_whole_comes_with_the_command_that_pauses_it() {
        let lines = |workflow: &str, is_driven| {
            let run = waiting(workflow, AwaitPool::NAME.as_str(), is_driven);
            StopReach::of(&run, StopKind::Pause).lines.join("\n")
        };
        let driven = lines("eus-update", true);
        assert!(driven.contains("lost its login") && driven.contains("oc patch mcp/worker"));
        assert!(lines("eus-update", false).contains("oc patch mcp/worker"));
        assert_eq!(lines("sdn-to-ovn", true), "can't be stopped: wait for worker");
    }

    #[test]
    fn an_outage_is_ended_under_a_freeze_and_under_a_pause_that_finds_a_runner() {
        for (stop, is_driven, goes_on) in [
            (StopKind::Pause, true, true),
            (StopKind::Pause, false, false),
            (StopKind::Freeze, false, true),
            (StopKind::Cancel, true, false),
        ] {
            let run = waiting("sdn-to-ovn", "switch-network-plugin", is_driven);
            let reach = StopReach::of(&run, stop);
            let is_said = reach.lines.iter().any(|it| it.contains("first finishes"));
            assert_eq!((is_said, reach.takes_hold), (goes_on, !goes_on), "{stop:?}");
        }
    }

    #[test]
    fn a_stop_takes_hold_unless_further_nodes_will_go() {
        for (workflow, step, is_driven, takes_hold) in [
            ("eus-update", "await-pool", true, true),
            ("eus-update", "await-pool", false, false),
            ("eus-update", "await-playbook", false, true),
            ("sdn-to-ovn", "await-pool", true, false),
            ("sdn-to-ovn", "await-live-phase", true, false),
            ("sdn-to-ovn", "await-reboots", false, false),
            ("release-mirror", "await-mirror-rules", true, false),
            ("hosted-restart", "await-hosted-restart", true, true),
        ] {
            for stop in [StopKind::Pause, StopKind::Cancel, StopKind::Freeze] {
                let reach = StopReach::of(&waiting(workflow, step, is_driven), stop);
                assert_eq!(reach.takes_hold, takes_hold, "{workflow} {step} {stop:?}");
                assert!(!reach.lines.is_empty(), "{workflow} {step}");
            }
        }
    }
}
