//! Written stories in which a journal lacks the steps that have left something on the cluster.

use super::regressions::{AT_ONCE, served_update, tell, workflow};
use super::setting::{GUARD, Hook, Launch, NO_GUARD, Replica, Setting};
use super::story::{Cue, Deed, Meddling, Mishap, Objection, Terminal, Trouble, Verb};

#[test]
fn the_policy_and_the_health_checks_of_a_restored_run_or_fleet_are_listed() {
    for launch in [Launch::Start, Launch::Fleet(1)] {
        let setting = Setting { options: vec![GUARD], launch, is_served: false, ..served_update() };
        let events = [
            (Cue::OpenPool, Deed::Say(Verb::Resume, 0)),
            (Cue::Later { minutes: 1 }, Deed::Machine(Mishap::Restore)),
            (AT_ONCE, Deed::Machine(Mishap::LostReplica)),
        ];
        if launch == Launch::Start {
            tell(setting.clone(), &events[..2]).assert_says("is completed");
        }
        let telling = tell(setting, &events);
        telling.assert_says("recover --yes");
        assert!(telling.script.iter().all(|it| !it.contains("is completed")));
    }
}

/// Catches: a pause with the run's own mark is taken to be on record.
#[test]
fn an_adopted_run_resumes_or_lists_the_health_check_that_a_lost_step_has_paused() {
    let setting = Setting {
        workflow: workflow("ovn-to-sdn"),
        is_served: false,
        windows: None,
        ..served_update()
    };
    let events =
        [(Cue::Write(1), Deed::Machine(Mishap::Kill)), (AT_ONCE, Deed::Machine(Mishap::Loss))];
    tell(setting.clone(), &events).assert_says("is completed");
    let cancel = (AT_ONCE, Deed::Say(Verb::Cancel, 0));
    tell(setting, &[events[0], events[1], cancel]).assert_says("is cancelled");
}

#[test]
fn what_an_ended_run_has_left_is_named_although_its_journal_is_lost() {
    let events = [
        (Cue::Later { minutes: 70 }, Deed::Say(Verb::Cancel, 0)),
        (Cue::Later { minutes: 60 }, Deed::Machine(Mishap::Loss)),
    ];
    tell(served_update(), &events).assert_says("left by a run that this journal lacks");
}

#[test]
fn a_closed_copy_names_the_policy_that_the_adopter_knew_nothing_of() {
    let setting = Setting { options: vec![GUARD], ..served_update() };
    let events = [
        (Cue::Write(3), Deed::Colleague(Objection::Cancel(Terminal::Bastion), 0)),
        (Cue::OpenPool, Deed::Machine(Mishap::Kill)),
        (Cue::Unattended { seconds: 20 }, Deed::Say(Verb::Adopt, 0)),
        (Cue::OpenPool, Deed::Machine(Mishap::Loss)),
    ];
    let telling = tell(setting, &events);
    telling.assert_says("lacks: admission policy");
}

#[test]
fn a_restored_fleet_that_is_cancelled_lists_what_its_lost_runs_have_left_also_after_a_prune() {
    let setting = Setting {
        options: vec![GUARD],
        launch: Launch::Fleet(2),
        is_served: false,
        ..served_update()
    };
    let events = [
        (Cue::OpenPool, Deed::Machine(Mishap::Restore)),
        (Cue::Unattended { seconds: 1800 }, Deed::Say(Verb::CancelFleet, 1)),
        (Cue::End, Deed::Say(Verb::Prune, 0)),
    ];
    let telling = tell(setting, &events);
    telling.assert_says("windlass cancel");
    telling.assert_says("windlass journal prune");
}

/// The first machine's runner still has its journal open, so that machine can't adopt the run back.
#[test]
fn a_health_check_is_named_that_the_replica_of_an_open_run_lacks() {
    let events = [
        (Cue::Later { minutes: 30 }, Deed::Say(Verb::Adopt, 0)),
        (Cue::OpenPool, Deed::Machine(Mishap::Loss)),
    ];
    let telling = tell(served_update(), &events);
    telling.assert_says("this journal lacks: machine health check");
    telling.assert_says("only if that run is lost");
}

#[test]
fn the_health_check_of_a_lost_run_is_named_after_the_next_run_is_cancelled() {
    let setting = Setting {
        launch: Launch::File,
        is_served: false,
        replica: Replica::InDirectory { is_required: true },
        ..served_update()
    };
    let events = [
        (Cue::OpenPool, Deed::Machine(Mishap::Kill)),
        (AT_ONCE, Deed::Machine(Mishap::LostReplica)),
        (AT_ONCE, Deed::Machine(Mishap::Loss)),
        (AT_ONCE, Deed::Say(Verb::Timer, 0)),
        (Cue::Later { minutes: 3 }, Deed::Say(Verb::Cancel, 0)),
    ];
    tell(setting, &events).assert_says("this journal lacks: machine health check");
}

#[test]
fn what_a_restored_run_has_left_is_not_named_again_after_the_next_run_is_cancelled() {
    let setting = Setting { is_served: false, ..served_update() };
    let events = [
        (Cue::OpenPool, Deed::Say(Verb::Resume, 0)),
        (Cue::Later { minutes: 1 }, Deed::Machine(Mishap::Restore)),
        (AT_ONCE, Deed::Machine(Mishap::LostReplica)),
        (Cue::End, Deed::Say(Verb::StartAgain, 0)),
        (AT_ONCE, Deed::Say(Verb::Cancel, 0)),
    ];
    let script = tell(setting, &events).script;
    let count = |words| script.iter().filter(|it| it.contains(words)).count();
    assert_eq!(count("is cancelled"), 2, "{script:#?}");
    assert_eq!(count("this journal lacks"), 0, "{script:#?}");
}

/// Catches: the request forks the history, and `resume` and `adopt` then send her to each other.
#[test]
fn a_run_that_has_only_read_since_its_backup_catches_up_before_a_request() {
    let directory = Replica::InDirectory { is_required: false };
    let cancelled = &["is cancelled"][..];
    // She approves the last gate ahead. The lost steps of an etcd repair have opened that one.
    let refused = &["it has opened since", "is completed"][..];
    for (name, replica, verb, words) in [
        ("sdn-to-ovn", directory, Verb::Cancel, cancelled),
        ("sdn-to-ovn", Replica::InCluster, Verb::Cancel, cancelled),
        ("sdn-to-ovn", directory, Verb::Approve, &["is completed"]),
        ("hosted-etcd-replace", directory, Verb::Approve, refused),
        ("hosted-etcd-replace", Replica::InCluster, Verb::Approve, refused),
    ] {
        let setting = Setting {
            workflow: workflow(name),
            is_served: false,
            approves_all: false,
            windows: None,
            replica,
            ..served_update()
        };
        let events = [
            (Cue::Later { minutes: 2 }, Deed::Machine(Mishap::Restore)),
            (AT_ONCE, Deed::Say(verb, 0)),
        ];
        let telling = tell(setting, &events);
        telling.assert_says("cp -r backup journal");
        for words in words {
            telling.assert_says(words);
        }
        let gives_up = |line: &String| line.contains("--replica none");
        assert!(!telling.script.iter().any(gives_up), "{:#?}", telling.script);
    }
}

/// Catches: the same fork, because the catch-up began with a look at the lease.
#[test]
fn a_restored_run_catches_up_from_its_directory_while_the_api_server_is_away() {
    for (verb, words) in [
        (Verb::Cancel, "is cancelled"),
        (Verb::Pause, "is completed"),
        (Verb::Approve, "is completed"),
    ] {
        let setting = Setting {
            workflow: workflow("sdn-to-ovn"),
            is_served: false,
            approves_all: false,
            windows: None,
            replica: Replica::InDirectory { is_required: false },
            ..served_update()
        };
        let events = [
            (Cue::Later { minutes: 2 }, Deed::Machine(Mishap::Restore)),
            (AT_ONCE, Deed::Neighbour(Meddling::Trouble(Trouble::ApiAway, 20), 0)),
            (Cue::Unattended { seconds: 20 }, Deed::Say(verb, 0)),
        ];
        let telling = tell(setting, &events);
        telling.assert_says(words);
        let gives_up = |line: &&String| line.contains("--replica none");
        assert_eq!(telling.script.iter().find(gives_up), None);
    }
}

/// Catches: the approval counts again, and the member is removed against her word.
#[test]
fn an_approval_stays_withdrawn_although_the_journal_that_has_the_withdrawal_is_lost() {
    let setting = Setting {
        workflow: workflow("ovn-central-remove"),
        is_served: false,
        approves_all: false,
        windows: None,
        hooks: vec![Hook::Ticket],
        ..served_update()
    };
    let approve = (Cue::Unattended { seconds: 1 }, Deed::Say(Verb::Approve, 0));
    let withdraw = (Cue::Write(1), Deed::Say(Verb::Withdraw, 0));
    let at_once = |mishap| (AT_ONCE, Deed::Machine(mishap));
    let lost = [approve, withdraw, at_once(Mishap::Loss)];
    let telling = tell(setting.clone(), &lost);
    telling.assert_says("kick-control-plane-2 --reason");
    telling.assert_says("is completed");
    let restored = [
        approve,
        at_once(Mishap::Backup),
        withdraw,
        at_once(Mishap::Restore),
        at_once(Mishap::LostReplica),
    ];
    tell(setting, &restored).assert_says("is cancelled");
}

/// Catches: that pause is taken for a person's, so the pool stays paused and the last check fails.
#[test]
fn an_adopted_update_unpauses_an_empty_pool_that_a_lost_step_has_paused() {
    let setting = Setting {
        options: vec![NO_GUARD],
        launch: Launch::File,
        is_served: false,
        has_empty_pool: true,
        ..served_update()
    };
    let events = [
        (Cue::Write(4), Deed::Machine(Mishap::Kill)),
        (Cue::Unattended { seconds: 20 }, Deed::Say(Verb::Adopt, 0)),
    ];
    let telling = tell(setting, &events);
    telling.assert_says("is completed");
    let is_failure = |line: &&String| line.contains("retry-") || line.contains("patch mcp");
    assert_eq!(telling.script.iter().find(is_failure), None);
}
