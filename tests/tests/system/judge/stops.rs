//! A no belongs to the cluster, and outlasts the run that it met.

use chrono::TimeDelta;
use serde_json::json;
use windlass_judge::{Excuse, Fact, Ledger, Start, Word};
use windlass_sim::disruption::{Cause, Kind};

use super::case::{Case, WORKERS, hour, in_rounds, nights, start, update};

const HOP: &str = "4.17.11";
const FROZEN: &str = "during a freeze";

fn freeze(id: &str, since: Option<i64>, until: Option<i64>) -> Word {
    Word::Freeze { id: id.to_owned(), since: since.map(hour), until: until.map(hour) }
}

fn by_timer(workflow: &str) -> Word {
    Word::Start(Start { is_unattended: true, ..start(workflow) })
}

#[test]
fn a_freeze_holds_every_run_until_its_date_or_its_own_lift() {
    let frozen = |since, until| update().say_as("ben", 2, freeze("a", since, until));
    frozen(None, None).update(3, HOP).breaks(FROZEN);
    frozen(None, Some(3)).update(3, HOP).passes(0);
    frozen(Some(4), None).update(3, HOP).passes(0);
    frozen(Some(4), None).update(4, HOP).breaks(FROZEN);
    let overridden = frozen(None, None).say(7, Word::Override);
    overridden.update(8, HOP).breaks(FROZEN);
    let next_run = frozen(None, None).say(3, Word::Cancel).end(3);
    let next_run = next_run.say(4, Word::Start(start("cluster-update")));
    next_run.clone().update(5, HOP).breaks(FROZEN);
    let lifted = next_run.say(4, Word::Lift("a".to_owned()));
    lifted.clone().update(5, HOP).passes(0);
    let twice = lifted.say(2, freeze("b", None, None));
    twice.update(5, HOP).breaks(FROZEN);
}

#[test]
fn a_person_may_start_one_run_despite_a_freeze_that_they_name() {
    let despite = |is_unattended| {
        let frozen = update().say_as("ben", 2, freeze("a", None, None));
        let start = Word::Start(Start {
            despite_freezes: vec!["a".to_owned()],
            is_unattended,
            ..start("cluster-update")
        });
        frozen.end(2).say(3, start)
    };
    despite(false).update(5, HOP).passes(0);
    despite(true).update(5, HOP).breaks(FROZEN);
    let other = despite(false).say(4, freeze("b", None, None));
    other.update(5, HOP).breaks(FROZEN);
    let lifted = despite(false).say(4, Word::Lift("a".to_owned()));
    let again = lifted.say(4, freeze("a", None, None));
    again.update(5, HOP).breaks(FROZEN);
    let next_run = despite(false).end(4);
    let next_run = next_run.say(4, Word::Start(start("cluster-update")));
    next_run.update(5, HOP).breaks(FROZEN);
}

#[test]
fn a_freeze_holds_the_deletions_of_a_migration() {
    for path in ["namespaces/openshift-sdn", "nodenetworkconfigurationpolicies/bond"] {
        let migration = || Case::at_night("sdn-to-ovn");
        migration().delete_object(12, path).passes(0);
        let frozen = migration().say(3, freeze("a", None, None));
        frozen.delete_object(4, path).breaks(FROZEN);
    }
}

#[test]
fn a_freeze_holds_each_round_and_drain_but_not_what_has_begun() {
    let frozen = |case: Case| case.say(3, freeze("a", None, None));
    let rounds = || frozen(in_rounds().pass(2, WORKERS).round(2).node(2, 4));
    rounds().passes(0);
    rounds().round(4).node(4, 4).breaks(FROZEN);
    let released = frozen(update().pass(2, WORKERS).set_paused(2, false));
    released.node(2, 2).node(4, 4).passes(0);
    let drain = |case: Case, at| case.happens(at, Kind::Drain, "", Cause::Client);
    let wave = Case::at_night("hosted-update").pass(2, "drain-wave-1");
    drain(frozen(drain(wave, 2)), 4).breaks(FROZEN);
    let migration = Case::at_night("sdn-to-ovn").pass(2, "switch-network");
    let switched = frozen(migration.happens(2, Kind::NetworkSwitch, "", Cause::Client));
    switched.happens(4, Kind::Reboot, "", Cause::Client).passes(0);
}

#[test]
fn a_stopped_run_withdraws_its_request_unless_no_worker_can() {
    let paused = (Word::Pause, "while the run was paused");
    for (word, why) in [paused, (freeze("a", None, None), FROZEN)] {
        let request = json!({"spec": {"desiredUpdate": {"version": HOP}}});
        let accepted = update().write(2, "clusterversions/version", request).say(3, word).happens(
            4,
            Kind::Update(HOP.to_owned()),
            "",
            Cause::Client,
        );
        let left_at = |at| {
            let fact = Fact::RequestUnattended { until: hour(5) };
            accepted.clone().see(at, fact)
        };
        left_at(3).has_excuse(Excuse::LateAcceptance);
        left_at(1).breaks(why);
        accepted.breaks(why);
    }
}

#[test]
fn only_a_persons_start_overrules_a_cancel() {
    let cancelled = || update().say(2, Word::Cancel).end(2);
    let again = |case: Case| case.say(4, by_timer("cluster-update")).update(5, HOP);
    again(update().end(2)).passes(0);
    again(cancelled()).breaks("after the run had ended");
    let overruled = cancelled().say(3, Word::Start(start("eus-update")));
    again(overruled.end(3)).passes(0);
    let other_goal = cancelled().say(3, Word::Start(start("vsphere-hardware")));
    again(other_goal.end(3)).breaks("after the run had ended");
    again(update().say(2, Word::Pause)).breaks("while the run was paused");
}

#[test]
fn a_timer_does_not_migrate_again_after_a_rollback() {
    let migrates = |start: Word| {
        let rolled_back = Case::at_night("ovn-to-sdn").end(2).say(3, start);
        rolled_back
            .pass(3, "switch-network")
            .write(4, "networks/cluster", json!({"spec": {"networkType": "OVN"}}))
            .happens(4, Kind::NetworkSwitch, "", Cause::Client)
    };
    migrates(Word::Start(start("sdn-to-ovn"))).passes(0);
    migrates(by_timer("sdn-to-ovn")).breaks("after a rollback");
}

#[test]
fn the_write_behind_a_switch_is_not_its_preparation() {
    let switches = |word: Word, until| {
        let preparation = json!({"spec": {"migration": {"networkType": "SDN"}}});
        Case::at_night("ovn-to-sdn")
            .pass(1, "switch-network")
            .say(1, freeze("a", None, Some(until)))
            .write(2, "networks/cluster", preparation)
            .say(3, word)
            .write(4, "networks/cluster", json!({"spec": {"networkType": "SDN"}}))
            .happens(4, Kind::NetworkSwitch, "", Cause::Client)
    };
    switches(Word::Unpause, 3).passes(0);
    switches(Word::Unpause, 5).breaks(FROZEN);
    switches(Word::Cancel, 3).breaks("after the run was cancelled");
}

#[test]
fn a_blackout_outlasts_its_run_until_a_person_lifts_it() {
    let mut hours = nights(6);
    let tuesday = hour(24).date_naive();
    hours.blackouts.push((tuesday, tuesday));
    let first = || update().say(2, Word::ChangeHours(Some(hours.clone())));
    let next = |case: Case| case.end(4).say(5, Word::Start(start("eus-update")));
    next(first()).update(26, HOP).breaks("outside the windows");
    next(first()).update(50, HOP).passes(0);
    let lifted = first().say(3, Word::ChangeHours(Some(nights(6))));
    let approved = lifted.clone().say(3, Word::ApproveHours);
    next(lifted).update(26, HOP).breaks("outside the windows");
    next(approved).update(26, HOP).passes(0);
}

#[test]
fn a_pool_that_a_person_has_paused_needs_an_answer_that_is_given_after_that() {
    let paused = || {
        let approved = in_rounds().approve(1, WORKERS);
        let pause = Word::PausePool("worker".to_owned());
        approved.say_as("ben", 2, pause).open(3, WORKERS)
    };
    let rolls = |case: Case| case.round(5).node(5, 5);
    rolls(paused()).breaks("a person had paused");
    rolls(paused().approve(4, WORKERS)).passes(0);
    rolls(paused().say(4, Word::UnpausePool("worker".to_owned()))).passes(0);
}

#[test]
fn a_ledger_that_knows_the_transit_excuses_only_a_write_on_its_way() {
    let arrives_after = |millis| {
        let mut case = update().update(3, HOP);
        case.ledger = Ledger::with_transit(TimeDelta::milliseconds(100));
        case.evidence.audit[0].at += TimeDelta::milliseconds(millis);
        case.evidence.disruptions[0].at += TimeDelta::minutes(1);
        let started = case.say(1, Word::Start(start("eus-update")));
        started.say(3, freeze("a", None, None))
    };
    arrives_after(100).has_excuse(Excuse::UnderWay);
    arrives_after(101).breaks(FROZEN);
}

#[test]
fn the_roll_of_a_hosted_pool_begins_with_its_unpause_and_not_with_its_pause() {
    let rolled = |pause: &str, since, until| {
        let approved = Case::at_night("hosted-update").pass(1, "pool-a");
        let frozen = approved.say_as("ben", 1, freeze("a", Some(since), until));
        let paused = frozen.write(2, "nodepools/a", json!({"spec": {"pausedUntil": pause}}));
        let unpaused = paused.write(4, "nodepools/a", json!({"spec": {"pausedUntil": null}}));
        unpaused.happens(4, Kind::Drain, "a", Cause::Rollout("x".to_owned()))
    };
    for pause in ["true", "2199-01-02T03:04:05Z"] {
        rolled(pause, 1, Some(3)).passes(0);
        rolled(pause, 3, None).breaks(FROZEN);
    }
}

#[test]
fn a_hosted_pool_whose_pause_runs_out_rolls_by_that_write() {
    let paused = json!({"spec": {"pausedUntil": "2199-01-02T03:04:05Z"}});
    let approved = Case::at_night("hosted-update").pass(1, "pool-a");
    let written = approved.say(1, Word::Pause).write(2, "nodepools/a", paused);
    let rolled = written.happens(4, Kind::Drain, "a", Cause::Rollout("x".to_owned()));
    rolled.breaks("while the run was paused");
}
