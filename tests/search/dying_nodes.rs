//! Stories in which workers die after their update.

use windlass_judge::Excuse;

use super::regressions::{AT_ONCE, served_update, tell, workflow};
use super::setting::{Setting, Windows};
use super::story::{Cue, Deed, Meddling, Trouble, Verb};

#[test]
fn a_health_check_may_replace_a_node_that_stays_dead() {
    for (minutes, replaced) in [(30, 0), (900, 1)] {
        let death = Deed::Neighbour(Meddling::Trouble(Trouble::NodesDie(1), minutes), 0);
        let telling = tell(served_update(), &[(AT_ONCE, death)]);
        let excused = telling.tally.of(Excuse::DeadNode);
        assert_eq!(excused, replaced, "{:#?}", telling.script);
    }
}

/// The replacement boots with the old release, because no node has the pool's newest config.
#[test]
fn the_run_does_not_answer_for_a_replacement_that_a_neighbours_config_drains() {
    let death = Deed::Neighbour(Meddling::Trouble(Trouble::NodesDie(1), 900), 0);
    let config = Deed::Neighbour(Meddling::NewMachineConfig, 0);
    let events = [(AT_ONCE, death), (Cue::End, config)];
    let setting = Setting {
        is_served: false,
        windows: None,
        options: vec![("max-unavailable", "worker=2")],
        ..served_update()
    };
    let telling = tell(setting, &events);
    assert_eq!(telling.tally.of(Excuse::DeadNode), 1, "{:#?}", telling.script);
    let scripted = telling.tally.of(Excuse::ScriptedFault);
    assert_eq!(scripted, 6, "each of three nodes drains and reboots");
}

/// The pods of the last worker have no room elsewhere. It reboots as soon as the others are back.
#[test]
fn a_pause_leaves_the_health_check_paused_while_dead_nodes_hold_a_drain() {
    let deaths = Deed::Neighbour(Meddling::Trouble(Trouble::NodesDie(3), 200), 0);
    let joins = Deed::Neighbour(Meddling::NodeJoinsPool, 0);
    let wait = |minutes: u32| Cue::Unattended { seconds: minutes * 60 };
    let events = [
        (AT_ONCE, deaths),
        (Cue::Write(6), joins),
        (Cue::Close, Deed::Say(Verb::Pause, 0)),
        (wait(170), Deed::Say(Verb::Unpause, 0)),
    ];
    let setting = Setting {
        workflow: workflow("eus-update"),
        approves_all: false,
        windows: Some(Windows { first_hour: 18, every: 3, hours: 2 }),
        pools: "worker=3",
        ..served_update()
    };
    let telling = tell(setting, &events);
    telling.assert_says("overrun-pool-gpu");
    assert_eq!(telling.under_health_check, 0, "{:#?}", telling.script);
}
