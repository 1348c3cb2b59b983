//! Stories in which workers die after their update.

use windlass_judge::Excuse;

use super::regressions::{AT_ONCE, served_update, tell};
use super::setting::Setting;
use super::story::{Cue, Deed, Meddling, Trouble};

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
    assert_eq!(
        telling.tally.of(Excuse::DeadNode),
        1,
        "{:#?}",
        telling.script
    );
    let scripted = telling.tally.of(Excuse::ScriptedFault);
    assert_eq!(scripted, 6, "each of three nodes drains and reboots");
}
