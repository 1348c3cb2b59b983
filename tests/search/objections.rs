//! Written stories in which the second person says no.

use windlass_tests::sample_of_cases;

use super::Telling;
use super::finding::FindingKind;
use super::regressions::{AT_ONCE, served_update, tell, workflow};
use super::setting::{Hook, Launch, Replica, Setting, Windows};
use super::story::{Cue, Deed, Mishap, Objection, Story, Terminal, Tool, Verb, older_run};

const RESTART: Deed = Deed::Machine(Mishap::Restart);
const CANCEL: Deed = Deed::Colleague(Objection::Cancel(Terminal::Bastion), 0);

const fn minutes(minutes: u32) -> Cue {
    Cue::Unattended { seconds: minutes * 60 }
}

const fn freeze(tool: Tool) -> Deed {
    let minutes = None;
    Deed::Colleague(Objection::Freeze { tool, minutes }, 0)
}

/// The second runner is real, but every stop is taken out of the answers that it gets.
#[test]
fn the_judge_catches_a_runner_that_opens_a_round_just_after_a_restart_despite_a_cancel() {
    let between_rounds = [
        (Cue::OpenPool, Deed::Say(Verb::Resume, 0)),
        (minutes(1), Deed::Machine(Mishap::Kill)),
        (minutes(10), CANCEL),
    ];
    let restart = (AT_ONCE, RESTART);
    let sound = tell(served_update(), &[&between_rounds[..], &[restart]].concat());
    sound.assert_says("is cancelled");

    let breaks = (AT_ONCE, Deed::Machine(Mishap::BlindToStops));
    let stops = (minutes(1), Deed::Machine(Mishap::Kill));
    let cancels = (AT_ONCE, Deed::Say(Verb::Cancel, 0));
    let broken = Telling::of(&Story {
        seed: 1,
        setting: served_update(),
        events: [&between_rounds[..], &[breaks, restart, stops, cancels]].concat(),
    });
    let kinds: Vec<_> = broken.findings.iter().map(|it| &it.kind).collect();
    let is_caught = matches!(kinds[..], [FindingKind::Rule(reason)]
        if reason.ends_with("after the run was cancelled"));
    assert!(is_caught, "{:#?}", broken.script);
    assert!(broken.disruptions > sound.disruptions);
}

#[test]
fn a_freeze_between_two_rounds_outlasts_a_kill_an_adoption_and_a_new_start() {
    for tool in [Tool::Oc, Tool::Command] {
        let events = [
            (Cue::OpenPool, Deed::Say(Verb::Resume, 0)),
            (minutes(1), freeze(tool)),
            (minutes(20), Deed::Machine(Mishap::Loss)),
            (Cue::Later { minutes: 130 }, Deed::Say(Verb::Cancel, 0)),
            (Cue::End, Deed::Say(Verb::StartAgain, 0)),
        ];
        tell(served_update(), &events).assert_says("is completed");
    }
}

#[test]
fn a_timer_does_not_overrule_a_cancel_from_another_machine() {
    let setting = Setting { launch: Launch::File, ..served_update() };
    let events = [(Cue::WaitForWindow, CANCEL), (Cue::End, Deed::Say(Verb::Timer, 0))];
    assert_eq!(tell(setting, &events).disruptions, 0);
}

#[test]
fn a_clusters_name_stops_the_open_run_from_a_laptop_with_an_older_one() {
    let cancel = Deed::Colleague(Objection::Cancel(Terminal::OtherLaptopByName), 0);
    for is_handed_over in [false, true] {
        let mut events = older_run(is_handed_over);
        events.push((Cue::WaitForWindow, cancel));
        let telling = tell(served_update(), &events);
        let ends = telling.script.iter().filter(|it| it.ends_with("is cancelled"));
        assert_eq!((ends.count(), telling.disruptions), (2, 0), "{:#?}", telling.script);
    }
}

#[test]
fn a_pool_that_is_paused_by_hand_before_the_first_window_needs_an_answer() {
    let pause = Deed::Colleague(Objection::PausePool, 0);
    let telling = tell(served_update(), &[(Cue::WaitForWindow, pause)]);
    telling.assert_says("despite-1 --reason");
}

#[test]
fn a_freeze_holds_the_deletions_in_the_cloud() {
    let setting = Setting {
        workflow: workflow("kuryr-to-ovn"),
        approves_all: false,
        windows: None,
        ..served_update()
    };
    let telling = tell(setting, &[(Cue::Gate(4), freeze(Tool::Oc))]);
    telling.assert_says("is completed");
}

#[test]
fn a_blackout_is_given_again_after_its_run_has_completed() {
    let setting = Setting { workflow: workflow("hosted-restart"), ..served_update() };
    let events = [
        (Cue::WaitForWindow, Deed::Say(Verb::Reschedule, 0)),
        (AT_ONCE, Deed::Say(Verb::Now, 0)),
        (Cue::End, Deed::Say(Verb::StartAgain, 0)),
    ];
    let telling = tell(setting, &events);
    let mentions = telling.script.iter().filter(|it| it.contains("--blackout"));
    assert_eq!(mentions.count(), 2, "{:#?}", telling.script);
}

#[test]
fn a_blackout_outlasts_a_cancel_and_a_new_start() {
    let events = [
        (Cue::WaitForWindow, Deed::Say(Verb::Reschedule, 0)),
        (AT_ONCE, Deed::Say(Verb::Cancel, 0)),
        (Cue::End, Deed::Say(Verb::StartAgain, 0)),
    ];
    let telling = tell(served_update(), &events);
    let mentions = telling.script.iter().filter(|it| it.contains("--blackout"));
    assert_eq!(mentions.count(), 1);
    telling.assert_says("is completed");
}

/// Catches: the new run does not inherit the blackout, because the laptop's date is the next day.
#[test]
fn a_blackout_is_not_over_before_the_cluster_says_so() {
    let ahead = Mishap::WrongClock { minutes_ahead: 500 };
    // The first run leaves nothing to continue, and the second leaves its paused pool.
    for cue in [AT_ONCE, Cue::OpenPool] {
        let events = [
            (cue, Deed::Say(Verb::Reschedule, 0)),
            (AT_ONCE, Deed::Say(Verb::Cancel, 0)),
            (Cue::End, Deed::Machine(ahead)),
            (Cue::Unattended { seconds: 1800 }, Deed::Say(Verb::StartAgain, 0)),
        ];
        let setting = Setting { is_served: false, ..served_update() };
        tell(setting, &events).assert_says("is completed");
    }
}

#[test]
fn a_pause_at_a_gate_between_two_hops_resumes_the_health_checks() {
    let setting = Setting {
        workflow: workflow("eus-update"),
        approves_all: false,
        windows: None,
        ..served_update()
    };
    let pause = Deed::Colleague(Objection::Pause(Terminal::Bastion), 0);
    tell(setting, &[(minutes(40), pause)]).assert_says("ack-hop-2");
}

/// The restart shifts the renewals, so that none falls between the cancel and the second hook.
#[test]
fn a_cancel_from_another_machine_holds_a_hook_before_the_next_renewal() {
    let setting =
        Setting { windows: None, hooks: vec![Hook::Ticket, Hook::Balancer], ..served_update() };
    let events =
        [(Cue::Unattended { seconds: 13 }, RESTART), (Cue::Unattended { seconds: 16 }, CANCEL)];
    assert!(tell(setting, &events).balancer_moves.is_empty());
}

#[test]
fn a_pause_during_the_checks_before_a_hop_resumes_the_health_checks() {
    let setting = Setting { windows: None, ..served_update() };
    let pause = Deed::Colleague(Objection::Pause(Terminal::Bastion), 0);
    let events = [(Cue::Unattended { seconds: 20 }, pause)];
    tell(setting, &events).assert_says("is completed");
}

/// Catches: the outcome of the unpause is not checked under a pause, so the pool stays open.
#[test]
fn a_run_that_was_killed_in_the_unpause_of_a_pool_comes_to_rest() {
    let setting = Setting { windows: None, ..served_update() };
    let events = [
        (Cue::OpenPool, Deed::Machine(Mishap::Kill)),
        (Cue::Unattended { seconds: 20 }, Deed::Say(Verb::Pause, 0)),
        (Cue::Later { minutes: 180 }, Deed::Say(Verb::Unpause, 0)),
    ];
    tell(setting, &events).assert_says("is completed");
}

/// Catches: a pause holds a plain step, such as the policy's deletion, with the health checks paused.
#[test]
fn a_run_that_was_killed_at_any_write_comes_to_rest() {
    for write in sample_of_cases(1..=20) {
        let setting = Setting { windows: None, ..served_update() };
        let events = [
            (Cue::Write(write), Deed::Machine(Mishap::Kill)),
            (Cue::Unattended { seconds: 20 }, Deed::Say(Verb::Pause, 0)),
            (Cue::Later { minutes: 180 }, Deed::Say(Verb::Unpause, 0)),
        ];
        let telling = tell(setting, &events);
        telling.assert_says("is completed");
        assert_eq!(telling.under_health_check, 0, "{:#?}", telling.script);
    }
}

/// Catches: the runner's two writes to the lease conflict, and the command gives up waiting.
#[test]
fn the_pause_of_a_working_run_reaches_the_lease_at_once() {
    let pause = (minutes(5), Deed::Say(Verb::Pause, 0));
    let telling = tell(served_update(), &[(Cue::OpenPool, Deed::Say(Verb::Resume, 0)), pause]);
    assert!(!telling.has_unwitnessed_word);
}

/// The freeze arrives while the step protects the machines.
#[test]
fn a_freeze_just_after_its_gate_holds_the_deletion_of_a_moved_cluster() {
    let setting = Setting {
        workflow: workflow("hosted-move"),
        approves_all: false,
        windows: None,
        ..served_update()
    };
    tell(setting, &[(Cue::Approval(3), freeze(Tool::Oc))]).assert_says("is completed");
}

#[test]
fn one_lift_ends_a_freeze_that_was_typed_twice() {
    let typed = (minutes(1), freeze(Tool::Command));
    tell(served_update(), &[typed, typed]).assert_says("is completed");
}

/// The cancel arrives while the step logs in to the vCenter.
#[test]
fn a_cancel_just_after_its_gate_holds_the_upgrade_of_a_template() {
    let setting = Setting {
        workflow: workflow("vsphere-hardware"),
        approves_all: false,
        windows: None,
        replica: Replica::InDirectory { is_required: true },
        ..served_update()
    };
    let telling = tell(setting, &[(Cue::Approval(3), Deed::Say(Verb::Cancel, 0))]);
    telling.assert_says("upgrade-templates --reason");
    telling.assert_says("is cancelled");
}

#[test]
fn a_blackout_just_after_its_gate_holds_the_upgrade_of_a_template() {
    let setting = Setting {
        workflow: workflow("vsphere-hardware"),
        approves_all: false,
        launch: Launch::File,
        windows: Some(Windows { first_hour: 17, every: 8, hours: 6 }),
        replica: Replica::InDirectory { is_required: true },
        ..served_update()
    };
    let telling = tell(setting, &[(Cue::Approval(3), Deed::Say(Verb::Blackout, 0))]);
    telling.assert_says("upgrade-templates --reason");
    telling.assert_says("is completed");
}

#[test]
fn a_blackout_just_after_its_gate_holds_the_deletion_of_a_moved_cluster() {
    let setting = Setting {
        workflow: workflow("hosted-move"),
        approves_all: false,
        launch: Launch::File,
        windows: Some(Windows { first_hour: 17, every: 8, hours: 6 }),
        ..served_update()
    };
    let telling = tell(setting, &[(Cue::Approval(3), Deed::Say(Verb::Blackout, 0))]);
    telling.assert_says("forget-source --reason");
    telling.assert_says("is completed");
}

/// The ninth write is the first of the step that protects the machines and then deletes.
#[test]
fn a_stop_while_a_restore_protects_the_machines_holds_the_deletion() {
    let stops = [
        (freeze(Tool::Command), "is completed"),
        (Deed::Say(Verb::Pause, 0), "is completed"),
        (Deed::Say(Verb::Cancel, 0), "is cancelled"),
    ];
    for (stop, end) in stops {
        let setting = Setting {
            workflow: workflow("hosted-restore"),
            windows: None,
            replica: Replica::InDirectory { is_required: true },
            ..served_update()
        };
        tell(setting, &[(Cue::Write(9), stop)]).assert_says(end);
    }
}

/// Catches: the health check that the cancelled run has left stays paused as long as the next run.
#[test]
fn a_run_that_inherits_a_pause_resumes_the_health_checks_of_the_run_before_it() {
    let pause = Deed::Colleague(Objection::Pause(Terminal::OtherLaptop), 0);
    let events = [
        (Cue::OpenPool, pause),
        (minutes(5), Deed::Say(Verb::Cancel, 0)),
        (Cue::End, Deed::Say(Verb::StartAgain, 0)),
        (minutes(120), Deed::Say(Verb::Resume, 0)),
    ];
    for hooks in [Vec::new(), vec![Hook::Ticket]] {
        let setting = Setting { launch: Launch::Fleet(1), hooks, ..served_update() };
        tell(setting, &events).assert_says("is completed");
    }
}
