//! Written stories in which a person follows the advice of `status` and `explain`.

use super::Telling;
use super::regressions::{AT_ONCE, served_update, tell, workflow};
use super::setting::{Hook, Launch, Replica, Setting};
use super::story::{
    Cue, Deed, Meddling, Mishap, Objection, Seat, Story, Terminal, Tool, Trouble, Verb, Visit,
};

const KILL: Deed = Deed::Machine(Mishap::Kill);

/// By then, the lease of a killed runner has expired.
const LATER: Cue = Cue::Unattended { seconds: 300 };

const fn follow(seat: Seat) -> Deed {
    let visit = Visit { seat, whim: None, asks_fleet: false };
    Deed::Follow(visit, 0)
}

/// In the foreground, and at once.
fn gated_update() -> Setting {
    Setting { is_served: false, approves_all: false, windows: None, ..served_update() }
}

#[test]
fn the_advice_leads_a_stranger_through_a_takeover_a_pause_and_a_gate() {
    let events = [
        (Cue::Gate(1), Deed::Say(Verb::Pause, 0)),
        (AT_ONCE, KILL),
        (LATER, follow(Seat::OtherLaptop)),
    ];
    let telling = tell(gated_update(), &events);
    for verb in ["adopt", "unpause", "approve", "resume"] {
        telling.assert_says(&format!("laptop-2$ windlass {verb}"));
    }
    telling.assert_says("is completed");
}

/// Catches: `unpause` is offered, records the cancel, and then finds no pause. Or `resume` leaves the
/// run at its gate before it has heard of the cancel.
#[test]
fn one_resume_ends_a_waiting_run_that_is_cancelled_from_elsewhere() {
    let cancel = Deed::Colleague(Objection::Cancel(Terminal::Bastion), 0);
    for first in [Deed::Say(Verb::Pause, 0), KILL] {
        let events = [(Cue::Gate(1), first), (LATER, cancel), (AT_ONCE, follow(Seat::Desk))];
        let telling = tell(gated_update(), &events);
        let lines = telling.script.iter();
        let typed = lines.filter(|it| it.contains("$ windlass resume") || it.contains("unpause"));
        assert_eq!(typed.count(), 1, "{:#?}", telling.script);
        telling.assert_says("is cancelled");
    }
}

/// Catches: `resume` of the fleet is the way on, and finds the paused run again and again.
#[test]
fn a_fleet_leads_to_its_paused_cluster() {
    let setting = Setting { launch: Launch::Fleet(1), is_served: false, ..served_update() };
    let visit = Visit { seat: Seat::Desk, whim: None, asks_fleet: true };
    let events = [
        (Cue::WaitForWindow, Deed::Say(Verb::Pause, 0)),
        (LATER, KILL),
        (LATER, Deed::Follow(visit, 0)),
    ];
    let telling = tell(setting, &events);
    let mut unpauses = telling.script.iter().filter(|it| it.contains("$ windlass unpause"));
    // In her routine, she gives a reason.
    assert!(unpauses.any(|it| !it.contains("--reason")), "{:#?}", telling.script);
}

/// Catches: `status` offers `pause` for a fleet that has ended since the backup. Or `resume` closes
/// the copy, and then fails because the run has ended.
#[test]
fn the_advice_for_a_restored_fleet_knows_its_replica() {
    let mut story = Story::of(83_001_058);
    // The backup races with the start of the cluster's run. If it has that run, she would ask there.
    for (_, deed) in &mut story.events {
        if let Deed::Follow(visit, _) = deed {
            visit.asks_fleet = true;
        }
    }
    // In about one telling of twenty, the restored fleet sends her to its cluster's run instead.
    // That telling must have no finding either, but does not reach `resume`.
    let has_resumed = (0..5).any(|_| {
        let telling = Telling::of(&story);
        assert!(telling.findings.is_empty(), "{:#?}", telling.script);
        telling.assert_says("cp -r backup journal");
        let mut lines = telling.script.iter();
        lines.any(|line| line.contains("$ windlass resume"))
    });
    assert!(has_resumed, "no telling has led her to `resume`");
}

/// Catches: the lease of the killed runner looks held, so the journal does not catch up, and its
/// replica refuses it.
#[test]
fn a_journal_that_is_restored_right_after_a_kill_catches_up_from_its_directory() {
    for is_required in [false, true] {
        let setting = Setting {
            replica: Replica::InDirectory { is_required },
            approves_all: true,
            ..gated_update()
        };
        let events =
            [(Cue::OpenPool, Deed::Machine(Mishap::Restore)), (AT_ONCE, follow(Seat::Desk))];
        let telling = tell(setting, &events);
        telling.assert_says("cp -r backup journal");
        let lines = telling.script.iter();
        let mut after = lines.skip_while(|it| !it.contains("cp -r backup journal"));
        let is_detour = |it: &String| {
            ["error:", "windlass adopt", "windlass recover"].iter().any(|word| it.contains(word))
        };
        assert!(!after.any(is_detour), "{:#?}", telling.script);
        telling.assert_says("$ windlass resume");
        telling.assert_says("is completed");
    }
}

/// `recover` ends the run, and an adoption brings it back without its pause of the health check.
#[test]
fn a_revived_run_that_is_cancelled_lists_what_its_lost_steps_have_left() {
    let telling = Telling::of(&Story::of(83_003_134));
    assert!(telling.findings.is_empty(), "{:#?}", telling.script);
    telling.assert_says("$ windlass recover");
    telling.assert_says("laptop-2$ windlass cancel");
}

/// No runner is active between the approval, the pause and the cancel, and the next one is killed.
#[test]
fn a_run_that_is_approved_paused_and_cancelled_replays() {
    let telling = Telling::of(&Story::of(97_000_033));
    assert!(telling.findings.is_empty(), "{:#?}", telling.script);
    telling.assert_says("kill -9");
    telling.assert_says("is cancelled");
}

#[test]
fn a_lost_run_goes_into_an_empty_journal_if_the_other_copy_differs() {
    let telling = Telling::of(&Story::of(97_000_373));
    assert!(telling.findings.is_empty(), "{:#?}", telling.script);
    telling.assert_says("adopt into an empty one");
    telling.assert_says("is completed");
}

/// At its gate it has nothing to guard, so a server that starts while it is paused takes no lease.
fn served_restore() -> Setting {
    Setting { workflow: workflow("hosted-restore"), is_served: true, ..gated_update() }
}

/// Catches: a server holds no lease for the paused run, but `status` beside it trusts its copy.
#[test]
fn the_advice_beside_a_server_knows_that_its_paused_run_was_adopted() {
    let events = [
        (Cue::Gate(1), Deed::Say(Verb::Pause, 0)),
        (AT_ONCE, Deed::Machine(Mishap::Interrupt)),
        (AT_ONCE, Deed::Machine(Mishap::Restart)),
        (LATER, follow(Seat::OtherLaptop)),
        (AT_ONCE, follow(Seat::OtherLaptop)),
    ];
    let telling = tell(served_restore(), &events);
    telling.assert_says("laptop-2$ windlass adopt");
    telling.assert_says("laptop-1$ windlass status");
    telling.assert_says("is completed");
}

/// Catches: `unpause` is offered, and finds that the run has ended. Or nothing is offered.
#[test]
fn one_resume_beside_a_server_ends_a_paused_run_that_is_cancelled_from_elsewhere() {
    let cancel = Deed::Colleague(Objection::Cancel(Terminal::Bastion), 0);
    let events = [
        (Cue::Gate(1), Deed::Say(Verb::Pause, 0)),
        (AT_ONCE, Deed::Machine(Mishap::Interrupt)),
        (AT_ONCE, Deed::Machine(Mishap::Restart)),
        (LATER, cancel),
        (LATER, follow(Seat::Desk)),
    ];
    let telling = tell(served_restore(), &events);
    telling.assert_says("laptop-1$ windlass resume");
    telling.assert_says("is cancelled");
    let has_error = telling.script.iter().any(|it| it.contains("error:"));
    assert!(!has_error, "{:#?}", telling.script);
}

/// Catches: `resume` fails because the runner that has left the run at its gate has not exited yet.
#[test]
fn resume_waits_for_a_runner_that_is_about_to_exit() {
    let setting = Setting {
        workflow: workflow("ovn-central-remove"),
        launch: Launch::Fleet(1),
        ..gated_update()
    };
    let events = [(Cue::Gate(1), Deed::Say(Verb::Approve, 0)), (AT_ONCE, follow(Seat::Desk))];
    let telling = tell(setting, &events);
    telling.assert_says("$ windlass status");
    telling.assert_says("is completed");
}

/// Catches: the command that lifts the freeze lacks its context, and so goes to the first cluster.
#[test]
fn she_can_lift_the_freeze_of_a_move_on_another_cluster_than_the_current_one() {
    let setting =
        Setting { workflow: workflow("hosted-move"), launch: Launch::Fleet(2), ..gated_update() };
    let freeze = Objection::Freeze { tool: Tool::Oc, minutes: None };
    let events = [
        (Cue::Approval(2), Deed::Colleague(freeze, 1)),
        // The move of the first cluster ends with its third gate.
        (Cue::Approval(2), Deed::Say(Verb::Resume, 0)),
        (LATER, follow(Seat::Desk)),
    ];
    let script = tell(setting, &events).script;
    let lifts = |line: &String| line.contains("laptop-1$") && line.contains("freeze --lift");
    assert!(script.iter().any(lifts), "{script:#?}");
}

/// Catches: the backup has not saved that its replica is in the cluster, so nothing looks there. Or
/// `resume` is offered all the while that the server waits for the lease.
#[test]
fn a_backup_from_before_the_first_claim_catches_up() {
    let setting = Setting {
        workflow: workflow("hosted-etcd-restore"),
        launch: Launch::File,
        is_served: true,
        hooks: vec![Hook::Ticket],
        ..gated_update()
    };
    let events = [
        (Cue::Gate(1), Deed::Machine(Mishap::Restore)),
        (Cue::Unattended { seconds: 60 }, Deed::Machine(Mishap::Restart)),
        (AT_ONCE, follow(Seat::Desk)),
    ];
    let telling = tell(setting, &events);
    telling.assert_says("is completed");
    let is_needless = |it: &&String| it.contains("recover") || it.contains("windlass resume");
    assert_eq!(telling.script.iter().find(is_needless), None);
}

#[test]
fn a_freeze_that_a_colleague_has_just_lifted_is_soon_offered_no_more() {
    let freeze = Objection::Freeze { tool: Tool::Command, minutes: None };
    let events = [
        (Cue::OpenPool, Deed::Colleague(freeze, 0)),
        (Cue::Unattended { seconds: 20 }, Deed::Colleague(Objection::Lift, 0)),
        (AT_ONCE, follow(Seat::Desk)),
    ];
    tell(served_update(), &events).assert_says("there is no freeze");
}

/// The cancel warns that it must be repeated after a takeover.
#[test]
fn a_cancel_that_never_reached_the_cluster_is_repeated_after_an_adoption() {
    let setting =
        Setting { workflow: workflow("vsphere-hardware"), is_served: true, ..gated_update() };
    let away = Deed::Neighbour(Meddling::Trouble(Trouble::ApiAway, 30), 0);
    let events = [
        (Cue::Gate(1), away),
        (AT_ONCE, Deed::Say(Verb::Cancel, 0)),
        (LATER, Deed::Machine(Mishap::Restore)),
        (Cue::Unattended { seconds: 1800 }, follow(Seat::OtherLaptop)),
    ];
    let telling = tell(setting, &events);
    telling.assert_says("laptop-2$ windlass cancel");
    assert_eq!(telling.disruptions, 0);
}
