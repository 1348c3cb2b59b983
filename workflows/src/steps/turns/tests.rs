//! Between two turns the node is in service and the health checks work. `crate::testing` says how to
//! read a row.

use windlass_activities::card::minutes;
use windlass_activities::openshift::recheck::EndChecks;
use windlass_cluster::NodeName;

use super::*;
use crate::steps::health_checks::{Reboots, pause_health_checks};
use crate::steps::nodes::{cordon, drain};
use crate::testing::Happening::{Cancel, Fails, Freeze, Outage, Pause, Takes};
use crate::testing::{Row, check, evenings};

struct Drain<'a> {
    run: &'a Run,
    node: NodeName,
}

impl Turns for Drain<'_> {
    async fn take_turn(&mut self, clearance: &Clearance<'_>) -> WorkflowResult<Turn> {
        let work = async {
            clearance.enter().await?;
            pause_health_checks(self.run, Reboots::AtOnce).await?;
            cordon(self.run, &self.node).await?;
            drain(self.run, &self.node, clearance).await
        };
        Turn::of(work.await)
    }
}

/// The drain needs 30 minutes, and so must begin by 21:30.
async fn drain_a_node(run: Run) -> WorkflowResult<()> {
    let (run, node, windows) = (&run, "a".into(), evenings());
    let disruption = run
        .disruption("node-a", "drain node a", &EndChecks {})
        .within(Some(&windows), minutes(30))
        .in_rounds();
    let clearance = disruption.ready(Basis::Nothing).await?;
    in_turns(run, "node-a", &clearance, Drain { run, node }).await?;
    run.finish_disruption().await
}

#[rustfmt::skip]
const TURNS: &[Row] = &[
    ("one turn is enough", &[],
     "check pause cordon drain uncordon resume done"),
    ("old checks end the turn, and ask nobody", &[("cordon", Outage(16))],
     "check pause cordon [20:16] cordon uncordon resume check pause cordon drain uncordon resume done"),
    ("the node is in service until the next window", &[("drain", Outage(91))],
     "check pause cordon drain [21:31] expired uncordon resume [Tue 20:00] check pause cordon drain uncordon resume done"),
    ("the node is in service under a pause", &[("drain", Pause(10)), ("drain", Takes(5))],
     "check pause cordon drain expired uncordon resume [20:10] check pause cordon drain uncordon resume done"),
    ("the node is in service under a freeze", &[("drain", Freeze(10)), ("drain", Takes(5))],
     "check pause cordon drain expired uncordon resume [20:10] check pause cordon drain uncordon resume done"),
    ("the node is in service while a person is asked", &[("drain", Fails("forbidden"))],
     "check pause cordon drain uncordon resume ask:retry-node-a [21:00] check pause cordon drain uncordon resume done"),
    ("no turn follows a cancel", &[("cordon", Cancel)],
     "check pause cordon uncordon resume cancelled"),
];

#[test]
fn a_run_rests_between_two_turns() {
    check(drain_a_node, TURNS);
}
