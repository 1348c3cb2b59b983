//! No attempt of a disruptive step begins outside its window, under a stop, or on stale checks.
//! `crate::testing` says how to read a row.

use windlass_activities::card::minutes;
use windlass_activities::openshift::cordon::CordonNode;
use windlass_activities::openshift::recheck::EndChecks;

use super::*;
use crate::steps::health_checks::{RANKS, Reboots, pause_health_checks, resume_health_checks};
use crate::steps::nodes::drain;
use crate::testing::Happening::{
    Cancel, ClockBack, Fails, Finding, Freeze, Outage, Pause, Reschedule, Takes, Undo,
};
use crate::testing::{Row, await_health, check, evenings};

/// Drains a node under paused health checks. That needs 30 minutes, and so must begin by 21:30.
async fn drain_a_node(run: Run) -> WorkflowResult<()> {
    let windows = evenings();
    let pause = || pause_health_checks(&run, Reboots::AtOnce);
    let disruption = run
        .disruption("node-a", "drain node a", &EndChecks {})
        .within(Some(&windows), minutes(30))
        .relying_on(&RANKS, pause);
    let clearance = disruption.ready(Basis::Nothing).await?;
    pause().await?;
    drain(&run, &"a".into(), &clearance).await?;
    resume_health_checks(&run).await
}

#[rustfmt::skip]
const CHECKS: &[Row] = &[
    ("the checks come first", &[],
     "check pause drain resume done"),
    ("checks hold for 15 minutes", &[("pause", Outage(14))],
     "check pause [20:14] pause drain resume done"),
    ("older checks are repeated, with the health checks at work", &[("pause", Outage(16))],
     "check pause [20:16] pause resume check pause drain resume done"),
    ("the worker lets another attempt begin on fresh checks", &[("drain", Outage(14))],
     "check pause drain [20:14] drain resume done"),
    ("the worker refuses another attempt on older checks", &[("drain", Outage(16))],
     "check pause drain [20:16] expired resume check pause drain resume done"),
    ("checks from before the clock was set back are of unknown age", &[("check", Outage(30)), ("pause", ClockBack(20))],
     "check [20:30] check pause [20:10] expired resume check pause drain resume done"),
    ("a finding delays the step until it heals", &[("check", Finding(10))],
     "check ask:despite-1 [20:10] check pause drain resume done"),
    ("a change that another actor has undone voids the checks", &[("pause", Undo)],
     "check pause resume check pause drain resume done"),
    ("a person is asked if that happens again", &[("pause", Undo), ("pause 2", Undo)],
     "check pause resume check pause resume ask:undone-1 [21:00] check pause drain resume done"),
];

#[rustfmt::skip]
const WINDOWS: &[Row] = &[
    ("a step that still fits begins", &[("check", Outage(89))],
     "check [21:29] check pause drain resume done"),
    ("a step that no longer fits waits for the next window", &[("check", Outage(91))],
     "check [21:31] check [Tue 20:00] check pause drain resume done"),
    ("the health checks work until that window", &[("check", Outage(85)), ("pause", Outage(10))],
     "check [21:25] check pause [21:35] pause resume [Tue 20:00] check pause drain resume done"),
    ("the worker refuses a late attempt, even on fresh checks", &[("check", Outage(85)), ("drain", Outage(10))],
     "check [21:25] check pause drain [21:35] expired resume [Tue 20:00] check pause drain resume done"),
    ("work that has begun goes on after the close", &[("check", Outage(89)), ("drain", Takes(32))],
     "check [21:29] check pause drain [22:01] resume done"),
    ("a calendar with less time applies at once", &[("pause", Reschedule)],
     "check pause resume [Tue 20:00] check pause drain resume done"),
];

#[rustfmt::skip]
const STOPS: &[Row] = &[
    ("a freeze delays the step, and the checks follow its end", &[("pause", Freeze(10))],
     "check pause resume [20:10] check pause drain resume done"),
    // The second revert follows the end of the write that was in flight.
    ("a pause delays the step, with the health checks at work", &[("pause", Pause(10))],
     "check pause resume resume [20:10] pause drain resume done"),
    ("a freeze ends a drain in flight", &[("drain", Freeze(10)), ("drain", Takes(5))],
     "check pause drain expired resume [20:10] check pause drain resume done"),
    ("a pause ends a drain in flight", &[("drain", Pause(10)), ("drain", Takes(5))],
     "check pause drain expired resume [20:10] check pause drain resume done"),
    ("nothing begins after a cancel", &[("pause", Cancel)],
     "check pause resume cancelled"),
    ("a failure is no reason to try again", &[("drain", Fails("forbidden"))],
     "check pause drain resume failed"),
];

#[rustfmt::skip]
const OWN_CHECKS: &[Row] = &[
    ("the procedure's checks come before the recheck", &[],
     "health check drain done"),
    ("checks that took too long are repeated", &[("health", Takes(16))],
     "health [20:16] check health drain done"),
    ("they are repeated only once", &[("health", Takes(16)), ("health 2", Takes(16))],
     "health [20:16] check health [20:32] drain done"),
];

#[rustfmt::skip]
const DESPITE_PAUSE: &[Row] = &[
    ("without a pause the step begins", &[],
     "check health drain done"),
    ("under a pause the step is not even scheduled", &[("health", Pause(10))],
     "check health [20:10] failed"),
];

#[rustfmt::skip]
const WITHOUT_CLEARANCE: &[Row] = &[
    ("the checks come first", &[],
     "check cordon done"),
    ("they are repeated if the clock was set back", &[("check", Outage(30)), ("cordon", ClockBack(20)), ("cordon", Outage(1))],
     "check [20:30] check cordon [20:11] expired check cordon done"),
];

#[test]
fn a_step_without_a_clearance_begins_only_on_fresh_checks() {
    let at_any_time = |run: Run| async move {
        let step = run.step(CordonNode { node: "a".into() });
        step.after_recheck(&EndChecks {}).await.map(drop)
    };
    check(at_any_time, WITHOUT_CLEARANCE);
    let in_a_window = |run: Run| async move {
        let step = run.step(CordonNode { node: "a".into() });
        step.in_window(&EndChecks {}).await.map(drop)
    };
    check(in_a_window, WITHOUT_CLEARANCE);
}

#[test]
fn slow_checks_are_stale_when_they_end() {
    let procedure = |run: Run| async move {
        let disruption = run.disruption("node-a", "drain node a", &EndChecks {});
        let disruption = disruption.checking(|_| await_health(&run));
        let clearance = disruption.ready(Basis::Nothing).await?;
        drain(&run, &"a".into(), &clearance).await
    };
    check(procedure, OWN_CHECKS);
}

#[test]
fn work_that_goes_on_under_a_pause_loses_its_clearance() {
    let procedure = |run: Run| async move {
        let disruption = run.disruption("node-a", "drain node a", &EndChecks {});
        let clearance = disruption.in_rounds().ready(Basis::Nothing).await?;
        let work = async {
            await_health(&run).await?;
            drain(&run, &"a".into(), &clearance).await
        };
        run.despite_pause(work).await
    };
    check(procedure, DESPITE_PAUSE);
}

#[test]
fn a_step_begins_only_on_fresh_checks() {
    check(drain_a_node, CHECKS);
}

#[test]
fn a_step_begins_only_if_it_fits_its_window() {
    check(drain_a_node, WINDOWS);
}

#[test]
fn no_step_begins_under_a_stop() {
    check(drain_a_node, STOPS);
}
