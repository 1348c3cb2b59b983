//! Stories in which a journal is lost, copied or restored, and what a person has decided must hold.

use super::regressions::{AT_ONCE, hours_later, served_update, tell, workflow};
use super::setting::{Hook, Launch, Replica, Setting, WORKFLOWS};
use super::story::{Cue, Deed, Meddling, Mishap, Trouble, Verb};

/// Catches: `cancel` does not say that the cluster lacks it, and a timer starts the work again.
#[test]
fn a_cancel_that_does_not_reach_the_cluster_is_repeated_after_a_restore() {
    let outage = Meddling::Trouble(Trouble::ApiAway, 3);
    let telling = tell(
        Setting { launch: Launch::File, ..served_update() },
        &[
            (Cue::WaitForWindow, Deed::Machine(Mishap::Kill)),
            (AT_ONCE, Deed::Neighbour(outage, 0)),
            (Cue::Unattended { seconds: 1 }, Deed::Say(Verb::Cancel, 0)),
            (AT_ONCE, Deed::Machine(Mishap::Restore)),
            (Cue::Later { minutes: 30 }, Deed::Say(Verb::Timer, 0)),
        ],
    );
    assert_eq!(telling.disruptions, 0);
}

/// Catches: the same silence, for a cluster that no worker has taken yet.
#[test]
fn a_cancel_that_finds_no_lease_is_repeated_after_a_restore() {
    let telling = tell(
        Setting { launch: Launch::File, ..served_update() },
        &[
            (AT_ONCE, Deed::Machine(Mishap::Kill)),
            (AT_ONCE, Deed::Say(Verb::Cancel, 0)),
            (AT_ONCE, Deed::Machine(Mishap::Restore)),
        ],
    );
    assert_eq!(telling.disruptions, 0);
}

/// Catches: `adopt` says nothing of a lost decision if the run is paused already.
#[test]
fn a_blackout_that_the_replica_lacks_is_named_when_a_paused_run_is_adopted() {
    let telling = tell(
        Setting { begins_at: hours_later(6), launch: Launch::File, ..served_update() },
        &[
            (Cue::WaitForWindow, Deed::Machine(Mishap::Kill)),
            (AT_ONCE, Deed::Machine(Mishap::StuckReplica)),
            (AT_ONCE, Deed::Say(Verb::Pause, 0)),
            (AT_ONCE, Deed::Say(Verb::Blackout, 0)),
            (AT_ONCE, Deed::Machine(Mishap::Loss)),
        ],
    );
    telling.assert_says("reschedule");
    assert!(telling.disruptions > 0);
}

/// Catches: only a replica in the cluster is asked for the runs of other machines.
#[test]
fn a_second_machine_with_the_same_replica_directory_starts_no_second_run() {
    let telling = tell(
        Setting {
            launch: Launch::File,
            replica: Replica::InDirectory { is_required: false },
            ..served_update()
        },
        &[
            (Cue::WaitForWindow, Deed::Machine(Mishap::Interrupt)),
            (Cue::Unattended { seconds: 1 }, Deed::Say(Verb::TimerElsewhere, 0)),
        ],
    );
    let refuses = |line: &String| {
        line.contains("of another journal is open") && line.contains("adopt --from share")
    };
    assert!(telling.script.iter().any(refuses), "{:#?}", telling.script);
}

#[test]
fn a_copy_of_a_journal_does_not_catch_up_while_the_runner_of_the_original_lives() {
    let setting =
        Setting { replica: Replica::InDirectory { is_required: true }, ..served_update() };
    let telling = tell(setting, &[(Cue::OpenPool, Deed::Machine(Mishap::RestoreElsewhere))]);
    telling.assert_says("is driven by");
    let has_caught_up = telling.script.iter().any(|it| it.contains("has caught up"));
    assert!(!has_caught_up, "{:#?}", telling.script);
    telling.assert_says("is completed");
}

/// Catches: only a single run looks for those of other machines.
#[test]
fn a_second_machine_starts_no_fleet_beside_the_run_of_the_first() {
    let setting = Setting { launch: Launch::Fleet(1), ..served_update() };
    let events = [
        (Cue::WaitForWindow, Deed::Machine(Mishap::Interrupt)),
        (AT_ONCE, Deed::Say(Verb::TimerElsewhere, 0)),
    ];
    let telling = tell(setting, &events);
    telling.assert_says("laptop-2$ windlass apply");
    telling.assert_says("error: ");
    telling.assert_says("laptop-1$ windlass leftovers");
}

/// Catches: the command returns while the worker, which was just leaving, still has the old lease.
#[test]
fn a_rejection_is_on_the_lease_when_its_command_returns() {
    let setting = Setting {
        workflow: &WORKFLOWS[2].1,
        is_served: false,
        approves_all: false,
        windows: None,
        ..served_update()
    };
    let events = [
        (Cue::Gate(1), Deed::Say(Verb::Reject, 0)),
        (AT_ONCE, Deed::Machine(Mishap::Restore)),
        (AT_ONCE, Deed::Machine(Mishap::LostReplica)),
    ];
    let telling = tell(setting, &events);
    telling.assert_says("was rejected at event");
    assert_eq!(telling.disruptions, 0);
}

/// Catches: no warning if a worker has the run.
#[test]
fn a_cancel_that_its_worker_can_not_put_on_the_lease_is_repeated_after_a_restore() {
    let outage = Meddling::Trouble(Trouble::ApiAway, 3);
    let events = [
        (Cue::WaitForWindow, Deed::Neighbour(outage, 0)),
        (Cue::Unattended { seconds: 1 }, Deed::Say(Verb::Cancel, 0)),
        (AT_ONCE, Deed::Machine(Mishap::Restore)),
    ];
    assert_eq!(tell(served_update(), &events).disruptions, 0);
}

/// Catches: the snapshot is restored beside data that is swapped already. Neither the swap nor its
/// revert accepts that volume, and the hosted API stays down.
#[test]
fn an_etcd_restore_can_be_reverted_although_its_replica_lacks_its_swap() {
    let setting = Setting {
        workflow: workflow("hosted-etcd-restore"),
        is_served: false,
        approves_all: false,
        windows: None,
        hooks: vec![Hook::Announce],
        ..served_update()
    };
    let events = [
        (Cue::Approval(1), Deed::Machine(Mishap::Interrupt)),
        (Cue::Write(9), Deed::Machine(Mishap::Kill)),
        (Cue::Write(3), Deed::Machine(Mishap::Loss)),
    ];
    let telling = tell(setting, &events);
    // Its second copy of the database is of the restored data, which the verification notices.
    telling.assert_says("retry-etcd-whole");
    telling.assert_says("is failed");
    let is_stuck = telling.script.iter().any(|it| it.contains("retry-revert-"));
    assert!(!is_stuck, "{:#?}", telling.script);
}

#[test]
fn a_vm_is_started_although_its_run_is_restored_adopted_or_paused() {
    let workflow = workflow("vsphere-hardware");
    for mishap in [Mishap::Restore, Mishap::Loss] {
        let mut events = vec![
            (Cue::VmStops, Deed::Machine(Mishap::Kill)),
            (Cue::Unattended { seconds: 600 }, Deed::Machine(mishap)),
            (Cue::Later { minutes: 30 }, Deed::Say(Verb::Cancel, 0)),
        ];
        if mishap == Mishap::Restore {
            // With its replica, the run would catch up and start the VM as its next step.
            events.insert(2, (AT_ONCE, Deed::Machine(Mishap::LostReplica)));
        }
        let setting = Setting { workflow, ..served_update() };
        tell(setting, &events).assert_says("was off, and is started");
    }
    let events = [
        (Cue::VmStops, Deed::Machine(Mishap::Kill)),
        (Cue::Unattended { seconds: 600 }, Deed::Say(Verb::Pause, 0)),
        (AT_ONCE, Deed::Machine(Mishap::Restart)),
        (AT_ONCE, Deed::Say(Verb::Cancel, 0)),
    ];
    let telling = tell(Setting { workflow, is_served: false, ..served_update() }, &events);
    telling.assert_says("The VM of node master-0 may be off");
    telling.assert_says("was off, and is started");
    telling.assert_notes("started the VM of node master-0");
}

/// The person heeds the warning, and starts nothing from the other machine.
#[test]
fn a_pause_in_a_journal_that_is_behind_warns_that_the_lease_lacks_it() {
    let setting =
        Setting { workflow: workflow("hosted-restart"), launch: Launch::File, ..served_update() };
    let events = [
        (Cue::End, Deed::Machine(Mishap::Restore)),
        (AT_ONCE, Deed::Machine(Mishap::LostReplica)),
        (AT_ONCE, Deed::Say(Verb::Pause, 0)),
        (Cue::End, Deed::Say(Verb::TimerElsewhere, 0)),
    ];
    let telling = tell(setting, &events);
    telling.assert_says("windlass pause");
    assert!(telling.script.iter().all(|it| !it.contains("laptop-2$")));
}

/// Catches: the skip of a pruned fleet looks like an open run of another machine, and hides leftovers.
#[test]
fn a_pruned_fleet_hides_no_leftovers() {
    let setting = Setting {
        workflow: workflow("sdn-to-ovn"),
        launch: Launch::Fleet(2),
        is_served: false,
        windows: None,
        ..served_update()
    };
    let events = [
        (Cue::Later { minutes: 8 }, Deed::Say(Verb::Cancel, 0)),
        (Cue::Unattended { seconds: 60 }, Deed::Say(Verb::SkipCluster, 1)),
        (Cue::End, Deed::Say(Verb::Prune, 0)),
    ];
    let telling = tell(setting, &events);
    telling.assert_says("windlass skip");
    telling.assert_says("windlass journal prune");
}
