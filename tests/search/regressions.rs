//! Stories that the search has found, written out so that a change of its draws does not lose them.

use chrono::{DateTime, TimeDelta, Utc};

use super::Telling;
use super::setting::{
    DELETE_PODS, Hook, Launch, NO_GUARD, Replica, SIMPLEST_POOLS, Setting, WORKFLOWS, Windows,
    Workflow, epoch,
};
use super::story::{Cue, Deed, Meddling, Mishap, Story, Trouble, Verb};

pub(super) const AT_ONCE: Cue = Cue::Unattended { seconds: 0 };

/// Tells a story, which must have no finding.
#[track_caller]
pub(super) fn tell(setting: Setting, events: &[(Cue, Deed)]) -> Telling {
    let telling = Telling::of(&Story { seed: 1, setting, events: events.to_vec() });
    if super::setting_of("WINDLASS_SEARCH_LOG").is_some() {
        println!("{}", telling.script.join("\n"));
    }
    assert!(telling.findings.is_empty(), "{:#?}", telling.script);
    telling
}

impl Telling {
    #[track_caller]
    pub(super) fn assert_says(&self, words: &str) {
        let says = self.script.iter().any(|line| line.contains(words));
        assert!(says, "no {words:?} in {:#?}", self.script);
    }

    #[track_caller]
    pub(super) fn assert_notes(&self, words: &str) {
        let notes = self.notes.iter().filter(|note| note.contains(words));
        assert_eq!(notes.count(), 1, "{words:?} in {:#?}", self.script);
    }
}

/// `cluster-update` under `serve`, in windows, with all gates approved.
pub(super) fn served_update() -> Setting {
    Setting {
        workflow: &WORKFLOWS[0].1,
        options: Vec::new(),
        begins_at: epoch(),
        launch: Launch::Start,
        is_served: true,
        approves_all: true,
        windows: Some(Windows { first_hour: 17, every: 6, hours: 3 }),
        hooks: Vec::new(),
        replica: Replica::InCluster,
        pools: SIMPLEST_POOLS,
        has_empty_pool: false,
    }
}

pub(super) fn workflow(name: &str) -> &'static Workflow {
    let mut all = WORKFLOWS.iter().map(|(_, workflow)| workflow);
    all.find(|it| it.name == name).unwrap()
}

/// A worker renews its lease all through a blackout, so a story with one begins nearer to its end.
pub(super) fn hours_later(hours: i64) -> DateTime<Utc> {
    epoch() + TimeDelta::hours(hours)
}

#[test]
fn a_restarted_server_keeps_the_pause_of_a_run_that_was_paused_in_a_round() {
    let telling = tell(
        served_update(),
        &[(Cue::OpenPool, Deed::Say(Verb::Pause, 0)), (AT_ONCE, Deed::Machine(Mishap::Restart))],
    );
    assert!(telling.disruptions > 0);
}

/// The other cluster waits for the end of a blackout, and so keeps the command busy.
#[test]
fn a_fleet_in_the_foreground_closes_the_window_of_a_cluster_that_waits_at_a_gate() {
    let refusal = Meddling::Trouble(Trouble::UpdateRefused, 300);
    let telling = tell(
        Setting {
            begins_at: hours_later(3),
            launch: Launch::Fleet(2),
            is_served: false,
            windows: Some(Windows { first_hour: 20, every: 6, hours: 2 }),
            hooks: vec![Hook::Balancer],
            ..served_update()
        },
        &[
            (Cue::Later { minutes: 59 }, Deed::Neighbour(refusal, 0)),
            (Cue::Later { minutes: 7 }, Deed::Say(Verb::Blackout, 0)),
        ],
    );
    telling.assert_says("retry-hop-1");
}

/// Catches: the second after a restored pause lasts until the clock has caught up.
#[test]
fn a_clock_that_is_set_back_does_not_stop_the_watch_over_a_pool() {
    let unpause = Meddling::Reconcile { every_millis: 180_000, times: 5, everything: false };
    let set_back = Mishap::WrongClock { minutes_ahead: -200 };
    let events = [
        (Cue::Later { minutes: 65 }, Deed::Neighbour(unpause, 0)),
        (Cue::Unattended { seconds: 1 }, Deed::Machine(set_back)),
    ];
    let telling = tell(served_update(), &events);
    let unpauses = telling.script.iter().filter(|it| it.contains("patch mcp"));
    assert_eq!(unpauses.count(), 5);
}

#[test]
fn a_clock_that_jumps_ahead_deletes_no_blocking_pod_early() {
    let setting = Setting { options: vec![DELETE_PODS], windows: None, ..served_update() };
    let pdb = Meddling::Trouble(Trouble::NewPdb, 600);
    let jump = Mishap::WrongClock { minutes_ahead: 200 };
    let events = [(Cue::Write(1), Deed::Neighbour(pdb, 0)), (Cue::Drain, Deed::Machine(jump))];
    tell(setting, &events).assert_says("200 minutes ahead");
}

/// Catches: at a gate, the hooks stay until the close of the old calendar's window.
#[test]
fn a_blackout_ends_the_window_of_a_run_that_waits_at_a_gate() {
    let setting = Setting {
        begins_at: hours_later(6),
        launch: Launch::File,
        approves_all: false,
        hooks: vec![Hook::Balancer, Hook::Announce],
        ..served_update()
    };
    let broken_hooks = Deed::Neighbour(Meddling::Trouble(Trouble::HooksFail, 90), 0);
    let blackout = (Cue::Gate(1), Deed::Say(Verb::Blackout, 0));
    for events in [&[blackout][..], &[(Cue::WaitForWindow, broken_hooks), blackout]] {
        let telling = tell(setting.clone(), events);
        let moves = &telling.balancer_moves;
        let blackout = telling.script.iter().find(|it| it.contains("--digest")).unwrap();
        assert!(
            blackout.starts_with(&moves[1].format("%a %R").to_string()),
            "{moves:?}, {blackout}"
        );
        assert_eq!(moves.len(), 4, "{moves:?}");
    }
}

/// The fourth write pauses the health checks, after the window's hook. It has no latest start, and
/// its second attempt waits for the replica. Returns when that hook was undone.
fn undo_beside_a_lost_required_replica(then: Verb) -> DateTime<Utc> {
    let setting = Setting {
        launch: Launch::File,
        hooks: vec![Hook::Balancer],
        replica: Replica::InDirectory { is_required: true },
        ..served_update()
    };
    let events = [
        (Cue::Write(4), Deed::Machine(Mishap::LostReplica)),
        (AT_ONCE, Deed::Machine(Mishap::Restart)),
        (Cue::Later { minutes: 5 }, Deed::Say(then, 0)),
        (Cue::Later { minutes: 300 }, Deed::Say(Verb::Cancel, 0)),
    ];
    let telling = tell(setting, &events);
    assert_eq!(telling.disruptions, 0);
    telling.balancer_moves[1]
}

#[test]
fn a_lost_required_replica_does_not_hold_back_the_close_of_a_window() {
    let undone = undo_beside_a_lost_required_replica(Verb::Timer);
    assert_eq!(undone.format("%a %R").to_string(), "Mon 20:00");
}

#[test]
fn a_lost_required_replica_does_not_hold_back_a_blackout() {
    let undone = undo_beside_a_lost_required_replica(Verb::Blackout);
    assert_eq!(undone.format("%a %R").to_string(), "Mon 17:07");
}

/// Catches: the worker records the undo step, but not that the change is gone.
#[test]
fn a_hook_whose_undo_step_ends_during_an_interrupt_is_off_the_record() {
    let setting = Setting {
        is_served: false,
        approves_all: false,
        hooks: vec![Hook::Balancer],
        ..served_update()
    };
    let events = [
        (Cue::Gate(1), Deed::Machine(Mishap::Backup)),
        (Cue::Write(1), Deed::Machine(Mishap::Interrupt)),
    ];
    tell(setting, &events).assert_says("kill -INT");
}

#[test]
fn a_gate_that_is_approved_ahead_does_not_ask() {
    let setting = Setting { approves_all: false, ..served_update() };
    let telling = tell(setting, &[(Cue::WaitForWindow, Deed::Say(Verb::Approve, 0))]);
    telling.assert_says("release-pool-worker --ahead");
    telling.assert_says("is completed");
    let approvals = telling.script.iter().filter(|it| it.contains("$ windlass approve"));
    assert_eq!(approvals.count(), 1);
}

#[test]
fn a_request_that_no_worker_withdraws_is_on_record() {
    let refusal = Deed::Neighbour(Meddling::Trouble(Trouble::UpdateRefused, 300), 0);
    let events = [
        (Cue::WaitForWindow, refusal),
        (Cue::Later { minutes: 65 }, Deed::Machine(Mishap::Kill)),
        (Cue::Unattended { seconds: 5 * 3600 }, Deed::Machine(Mishap::Restart)),
    ];
    assert!(tell(served_update(), &events).unasked > 0);
    assert_eq!(tell(served_update(), &events[..1]).unasked, 0);
}

/// Catches: in the next window, the pools are listed before its hooks run.
#[test]
fn a_pool_that_is_created_while_hooks_run_again_is_paused_before_the_hop() {
    let setting = Setting {
        windows: Some(Windows { first_hour: 17, every: 4, hours: 2 }),
        hooks: vec![Hook::Ticket, Hook::Balancer, Hook::Announce],
        ..served_update()
    };
    let failure = Deed::Neighbour(Meddling::Trouble(Trouble::HooksFail, 300), 0);
    let events = [
        (Cue::WaitForWindow, failure),
        (Cue::Write(9), Deed::Neighbour(Meddling::NodeJoinsPool, 0)),
    ];
    let telling = tell(setting, &events);
    telling.assert_says("release-pool-gpu");
    assert_eq!(telling.unasked, 0);
}

const fn unpause(cluster: usize) -> Deed {
    let once = Meddling::Reconcile { every_millis: 20_000, times: 1, everything: false };
    Deed::Neighbour(once, cluster)
}

#[test]
fn a_restarted_server_guards_the_pool_of_a_paused_run() {
    let setting = Setting { approves_all: false, ..served_update() };
    let events = [
        (Cue::Gate(1), Deed::Say(Verb::Pause, 0)),
        (AT_ONCE, Deed::Machine(Mishap::Restart)),
        (Cue::Unattended { seconds: 300 }, unpause(0)),
        (Cue::Unattended { seconds: 1800 }, Deed::Say(Verb::Unpause, 0)),
    ];
    let telling = tell(setting, &events);
    telling.assert_says("patch mcp worker");
    assert_eq!(telling.unasked, 0);
}

#[test]
fn a_fleet_in_the_foreground_guards_a_cluster_that_waits_at_a_gate() {
    let setting = Setting {
        launch: Launch::Fleet(2),
        is_served: false,
        approves_all: false,
        ..served_update()
    };
    let delay = Deed::Neighbour(Meddling::Trouble(Trouble::OperatorDegraded, 300), 1);
    let events = [
        (Cue::Later { minutes: 10 }, delay),
        (Cue::Unattended { seconds: 7200 }, unpause(0)),
        (Cue::Unattended { seconds: 1800 }, Deed::Say(Verb::Approve, 0)),
    ];
    let telling = tell(setting, &events);
    telling.assert_says("patch mcp worker");
    assert_eq!(telling.unasked, 0);
}

/// A command takes the lease in its session, and a server in its supervisor.
#[test]
fn a_node_that_rebooted_unseen_and_was_deleted_is_in_the_result() {
    let setting = Setting {
        options: vec![NO_GUARD],
        is_served: false,
        approves_all: false,
        ..served_update()
    };
    let deletion = Deed::Neighbour(Meddling::MachineDeleted, 0);
    let events = [
        (Cue::Gate(1), Deed::Machine(Mishap::Kill)),
        (Cue::Unattended { seconds: 60 }, unpause(0)),
        (Cue::Unattended { seconds: 1800 }, deletion),
    ];
    assert!(tell(setting, &events).unasked > 0);
}

/// Catches: without an admission policy, the pool rolls on while no runner lives.
#[test]
fn a_cancel_after_a_kill_in_a_round_holds_without_a_runner() {
    let setting = Setting { options: vec![NO_GUARD], pools: "worker=6", ..served_update() };
    let events = [
        (Cue::OpenPool, Deed::Machine(Mishap::Kill)),
        (AT_ONCE, Deed::Say(Verb::Cancel, 0)),
        (Cue::Unattended { seconds: 900 }, Deed::Machine(Mishap::Restart)),
    ];
    let telling = tell(setting, &events);
    telling.assert_says("windlass cancel");
    assert_eq!(telling.unasked, 0, "{:#?}", telling.script);
}
