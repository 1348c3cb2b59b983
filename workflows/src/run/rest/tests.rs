//! The health checks work whenever a run waits long or is stopped, unless nodes are under way. They
//! are paused again before its next disruption. `crate::testing` says how to read a row.

use windlass_activities::card::minutes;
use windlass_activities::openshift::machine_health::PauseHealthCheck;
use windlass_activities::openshift::recheck::EndChecks;

use super::*;
use crate::run::Basis;
use crate::steps::health_checks::{
    Reboots, expect_left_health_checks, pause_health_checks, resume_health_checks,
};
use crate::steps::nodes::{cordon, drain};
use crate::testing::Happening::{Cancel, Freeze, NodesAway, Outage, Pause, Takes};
use crate::testing::{Row, await_health, check, evenings};

/// Pauses the health checks for the whole run, as an update without rounds does, and drains a node
/// after the `wait`.
async fn drain_after(
    run: &Run,
    wait: impl Future<Output = WorkflowResult<()>>,
) -> WorkflowResult<()> {
    pause_health_checks(run, Reboots::Rolling).await?;
    wait.await?;
    let windows = evenings();
    let disruption = run.disruption("node-a", "drain node a", &EndChecks {});
    let disruption = disruption.within(Some(&windows), minutes(30));
    let clearance = disruption.ready(Basis::Nothing).await?;
    drain(run, &"a".into(), &clearance).await?;
    resume_health_checks(run).await
}

async fn ask(run: &Run) -> WorkflowResult<()> {
    run.ask("next", "Go on?").await.map(drop)
}

#[rustfmt::skip]
const BETWEEN_DISRUPTIONS: &[Row] = &[
    ("a short wait changes nothing", &[("health", Takes(4))],
     "pause health [20:04] check drain resume done"),
    ("the run rests after five minutes", &[("health", Takes(20))],
     "pause health [20:05] resume [20:20] check pause drain resume done"),
    ("it first waits for the nodes under way", &[("pause", NodesAway(8)), ("health", Takes(20))],
     "pause health [20:10] resume [20:20] check pause drain resume done"),
    ("a pause has it rest at once", &[("health", Pause(30)), ("health", Takes(4))],
     "pause health resume [20:30] check pause drain resume done"),
    ("no pause has it rest while nodes are under way", &[("pause", NodesAway(60)), ("health", Pause(30))],
     "pause health [20:30] check drain resume done"),
    ("a pause has it rest once they are back", &[("pause", NodesAway(10)), ("health", Pause(30)), ("health", Takes(4))],
     "pause health [20:10] resume [20:30] pause check drain resume done"),
    ("also beside a step that goes on", &[("pause", NodesAway(10)), ("health", Pause(30)), ("health", Takes(20))],
     "pause health [20:10] resume [20:30] check pause drain resume done"),
    ("a freeze has it rest", &[("health", Freeze(30))],
     "pause health resume [20:30] pause check drain resume done"),
    ("it rests until the next window", &[("pause", Outage(100))],
     "pause [21:40] pause health resume [Tue 20:00] check pause drain resume done"),
    ("it rests during slow checks", &[("check", Outage(10))],
     "pause health check [20:05] resume [20:10] check pause drain resume done"),
    ("it rests after a pause has ended its drain", &[("drain", Pause(10)), ("drain", Takes(5))],
     "pause health check drain expired resume [20:10] pause check drain resume done"),
    ("a cancel resumes the health checks", &[("health", Cancel)],
     "pause health resume cancelled"),
    ("no cancel does so while nodes are under way", &[("pause", NodesAway(60)), ("health", Cancel)],
     "pause health cancelled"),
];

#[test]
fn a_run_rests_between_two_disruptions() {
    let procedure = |run: Run| async move {
        drain_after(&run, run.resting(Rest::AtAnyStep, await_health(&run))).await
    };
    check(procedure, BETWEEN_DISRUPTIONS);
}

#[rustfmt::skip]
const DISRUPTING: &[Row] = &[
    ("a slow read is no reason to rest", &[("health", Takes(20))],
     "check pause drain health [20:20] resume done"),
];

#[test]
fn a_run_does_not_rest_during_a_disruption() {
    let procedure = |run: Run| async move {
        let disruption = run.disruption("node-a", "drain node a", &EndChecks {});
        let clearance = disruption.ready(Basis::Nothing).await?;
        pause_health_checks(&run, Reboots::Rolling).await?;
        drain(&run, &"a".into(), &clearance).await?;
        run.resting(Rest::AtAnyStep, await_health(&run)).await?;
        resume_health_checks(&run).await
    };
    check(procedure, DISRUPTING);
}

#[rustfmt::skip]
const HARMLESS_WORK: &[Row] = &[
    ("the run rests after five minutes", &[("health", Takes(20))],
     "pause health [20:05] resume [20:20] check pause drain resume done"),
    ("a pause has it rest until the work has ended", &[("health", Pause(30)), ("health", Takes(4))],
     "pause health resume [20:30] pause check drain resume done"),
    ("a pause waits for the nodes under way", &[("pause", NodesAway(10)), ("health", Pause(30)), ("health", Takes(4))],
     "pause health [20:10] resume [20:30] pause check drain resume done"),
];

#[test]
fn a_run_rests_beside_work_that_reboots_no_node() {
    let procedure = |run: Run| async move {
        drain_after(&run, run.work_at_rest(Box::pin(await_health(&run)))).await
    };
    check(procedure, HARMLESS_WORK);
}

#[rustfmt::skip]
const GATE: &[Row] = &[
    ("the run rests before it asks", &[],
     "pause resume ask:next [21:00] check pause drain resume done"),
    ("it does not while nodes are under way", &[("pause", NodesAway(30))],
     "pause ask:next [21:00] check drain resume done"),
    ("a later pause has it rest until the answer", &[("pause", NodesAway(10)), ("ask", Takes(20)), ("ask", Pause(30))],
     "pause ask:next [20:20] resume [21:20] pause check drain resume done"),
    ("a pause waits for the nodes under way", &[("pause", NodesAway(10)), ("ask", Pause(30))],
     "pause ask:next [20:10] resume [21:00] pause check drain resume done"),
    ("so does a second pause", &[("pause", NodesAway(30)), ("ask", Pause(5)), ("ask", Takes(10)), ("ask", Pause(40))],
     "pause ask:next [20:30] resume [21:10] pause check drain resume done"),
    ("and a pause after a freeze", &[("pause", NodesAway(30)), ("ask", Freeze(5)), ("ask", Takes(10)), ("ask", Pause(40))],
     "pause ask:next [20:30] resume [21:10] pause check drain resume done"),
    ("the unpause ends that wait", &[("pause", NodesAway(40)), ("ask", Pause(30))],
     "pause ask:next [21:00] check drain resume done"),
];

#[test]
fn a_run_rests_at_a_gate() {
    check(|run| async move { drain_after(&run, ask(&run)).await }, GATE);
}

// The first `pause` stands for the earlier run's.
#[rustfmt::skip]
const LEFT: &[Row] = &[
    ("without a pause the run leaves them to its procedure", &[],
     "pause health health ask:next [21:00] done"),
    ("a pause at any step has it take them over and resume them", &[("health", Pause(30)), ("health", Takes(4))],
     "pause health pause resume [20:30] health ask:next [21:30] done"),
    ("it first waits for the nodes under way", &[("pause", NodesAway(10)), ("health", Pause(30)), ("health", Takes(4))],
     "pause health pause [20:10] resume [20:30] health ask:next [21:30] done"),
    ("so does a pause at a gate", &[("pause", NodesAway(10)), ("ask", Pause(30))],
     "pause health health ask:next pause [20:10] resume [21:00] done"),
    ("if they are still away at the unpause, it resumes them later", &[("pause", NodesAway(40)), ("health", Pause(30)), ("health", Takes(4))],
     "pause health pause [20:30] health ask:next [21:30] resume done"),
    ("a second pause waits for those nodes again", &[("pause", NodesAway(40)), ("health", Pause(10)), ("health", Takes(4)), ("health 2", Pause(60)), ("health 2", Takes(4))],
     "pause health pause [20:10] health [20:40] resume [21:10] ask:next [22:10] done"),
    ("a cancel under the pause leaves them paused for those nodes", &[("pause", NodesAway(40)), ("health", Pause(30)), ("health", Takes(4)), ("health", Cancel)],
     "pause health pause [20:04] cancelled"),
];

#[test]
fn a_paused_run_resumes_the_health_checks_that_an_earlier_run_has_left() {
    let procedure = |run: Run| async move {
        let (name, left_by) = ("workers".into(), None);
        run.step(PauseHealthCheck { name, left_by }).await?;
        expect_left_health_checks(&run);
        await_health(&run).await?;
        await_health(&run).await?;
        ask(&run).await
    };
    check(procedure, LEFT);
}

#[rustfmt::skip]
const CORDONED: &[Row] = &[
    ("the run does not rest at a gate", &[],
     "pause cordon ask:next [21:00] uncordon check drain resume done"),
];

#[rustfmt::skip]
const REBOOTING: &[Row] = &[
    ("the run does not rest in a long wait", &[("health", Takes(20))],
     "pause health [20:20] check drain resume done"),
    ("nor under a pause", &[("health", Pause(30)), ("health", Takes(40))],
     "pause health [20:40] check drain resume done"),
    ("it does once that node is back", &[("health", Pause(30)), ("health", Takes(4))],
     "pause health [20:04] resume [20:30] pause check drain resume done"),
];

#[test]
fn a_run_does_not_rest_while_only_it_knows_that_a_node_may_be_down() {
    let cordoned = |run: Run| async move {
        let wait = async {
            cordon(&run, &"b".into()).await?;
            ask(&run).await?;
            run.revert(Rank::Cordon).await
        };
        drain_after(&run, wait).await
    };
    check(cordoned, CORDONED);
    let rebooting = |run: Run| async move {
        let wait = async {
            let _rebooting = run.block_rest();
            run.resting(Rest::AtAnyStep, await_health(&run)).await
        };
        drain_after(&run, wait).await
    };
    check(rebooting, REBOOTING);
}
