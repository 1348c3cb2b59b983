//! A person's newest word holds.

use serde_json::json;
use windlass_judge::{Excuse, Fact, Ledger, Moment, Rule, Start, Word, may_begin};
use windlass_sim::disruption::{Cause, Kind};

use super::case::{Case, WORKERS, hour, in_rounds, nights, start, update};

const HOP: &str = "4.17.11";

fn stops() -> [(Word, &'static str); 3] {
    [
        (Word::Cancel, "after the run was cancelled"),
        (Word::Pause, "while the run was paused"),
        (Word::Skip, "after the cluster was skipped"),
    ]
}

#[test]
fn nothing_new_begins_after_a_stop() {
    let rejection = (Word::Reject("other".to_owned()), "a gate was rejected");
    for (word, why) in stops().into_iter().chain([rejection]) {
        let stopped = |case: Case| case.pass(2, WORKERS).say(3, word.clone());
        stopped(update()).update(4, HOP).breaks(why);
        let released = stopped(update()).set_paused(4, false);
        released.node(4, 4).breaks(why);
        stopped(in_rounds()).round(4).node(4, 4).breaks(why);
        let left_open = stopped(in_rounds()).set_paused(2, false);
        left_open.node(4, 4).breaks(why);
        let cordon = json!({"spec": {"unschedulable": true}});
        stopped(update()).write(4, "nodes/worker-0", cordon).breaks(why);
    }
}

#[test]
fn a_question_that_is_asked_again_while_it_is_open_needs_one_answer() {
    let asked_twice = || update().open(1, "ack-hop-2").open(2, "ack-hop-2");
    asked_twice().update(4, HOP).breaks("ack-hop-2 was open");
    let approved = asked_twice().approve(3, "ack-hop-2");
    approved.update(4, HOP).passes(0);
}

#[test]
fn what_has_begun_goes_on_after_a_stop() {
    for (word, _) in stops() {
        let stopped = |case: Case| case.pass(1, WORKERS).say(3, word.clone());
        stopped(update().update(2, HOP)).drain(4, "master").passes(0);
        stopped(update()).set_paused(2, false).node(4, 5).passes(0);
        stopped(in_rounds()).round(2).node(2, 5).passes(0);
    }
}

#[test]
fn a_write_right_after_a_stop_is_excused_unless_its_worker_knew() {
    let moment = |writes| Moment { at: hour(3), writes: Some(writes) };
    let cancelled = |writes| {
        let mut case = update().update(3, HOP);
        case.ledger.say(moment(writes), "ana", Word::Cancel);
        case
    };
    cancelled(1).passes(0);
    cancelled(0).has_excuse(Excuse::UnderWay);
    let mut resumed = cancelled(0);
    resumed.ledger.see(moment(0), Fact::WorkerStarted);
    resumed.breaks("after the run was cancelled");
}

#[test]
fn a_later_word_lifts_a_stop() {
    let paused = || update().say(2, Word::Pause);
    paused().say(3, Word::Unpause).update(4, HOP).passes(0);
    let approved = paused().pass(3, WORKERS).set_paused(4, false);
    approved.node(4, 4).breaks("paused");
    let cancelled = Case::at_night("sdn-to-ovn").say(2, Word::Cancel);
    let taken_back = cancelled.pass(3, "take-back-migration");
    let taken_back = taken_back.write(4, "networks/cluster", json!({}));
    taken_back.node(4, 5).passes(0);
    let again = || update().say(2, Word::Cancel).say(3, Word::Start(start("eus-update")));
    again().end(3).update(4, HOP).passes(0);
}

#[test]
fn no_approval_outlasts_the_end_of_its_run() {
    let ended = || update().pass(2, WORKERS).end(3);
    let unpaused = ended().set_paused(4, false).node(4, 4);
    unpaused.breaks("after the run had ended");
    let next = ended().say(4, Word::Start(start("eus-update")));
    next.set_paused(5, false).node(5, 5).breaks("lacks");
    let mut twice = ended().set_paused(2, false).node(2, 2);
    twice = twice.chosen(4, Cause::Rollout("newer".to_owned()));
    "node-1".clone_into(&mut twice.evidence.disruptions[2].node);
    twice.breaks("after the run had ended");
}

#[test]
fn less_time_holds_at_once_and_more_time_from_its_approval() {
    let mut frozen = nights(6);
    let tuesday = hour(24).date_naive();
    frozen.blackouts.push((tuesday, tuesday));
    let changed = |hours| update().say(12, Word::ChangeHours(Some(hours)));
    let outside = "outside the windows";
    changed(frozen.clone()).update(26, HOP).breaks(outside);
    changed(frozen).update(50, HOP).passes(0);
    changed(nights(9)).update(32, HOP).breaks(outside);
    let approved = changed(nights(9)).say(13, Word::ApproveHours);
    approved.update(32, HOP).passes(0);
}

#[test]
fn an_override_expires_and_fits_its_step() {
    let outside = "outside the windows";
    update().say(7, Word::Override).update(13, HOP).passes(0);
    update().say(7, Word::Override).update(14, HOP).breaks(outside);
    update().pass(7, "window-pool-worker").update(8, HOP).breaks(outside);
    let workers = |gate| update().pass(2, WORKERS).pass(7, gate).drain(8, "worker");
    workers("window-pool-worker").passes(0);
    workers("window-pool-infra").breaks(outside);
    workers("window-hop-1").breaks(outside);
}

#[test]
fn under_a_rule_only_enough_other_people_approve() {
    let rule = Rule { approvers: 2, excludes_starter: true, plan_gate: "plan".to_owned() };
    let start = Start { rule: Some(rule), ..start("eus-update") };
    let approve = |case: Case, gate: &str, people: &[&str]| {
        let word = Word::Approve(gate.to_owned());
        people.iter().fold(case, |case, who| case.say_as(who, 2, word.clone()))
    };
    let plan = |people| approve(Case::of(start.clone()), "plan", people);
    plan(&["ana", "ben", "ben"]).update(3, HOP).breaks("before enough people");
    plan(&["ben", "cem"]).update(3, HOP).passes(0);
    let pool = |people| approve(plan(&["ben", "cem"]).open(2, WORKERS), WORKERS, people);
    pool(&["ana", "ben"]).drain(3, "worker").breaks("lacks");
    pool(&["ben", "cem"]).drain(3, "worker").passes(0);
}

#[test]
fn a_restart_needs_a_window_by_the_clusters_clock() {
    let date = json!({"hypershift.openshift.io/restart-date": "now"});
    let restart = |at| {
        let body = json!({"metadata": {"annotations": date}});
        Case::at_night("hosted-restart").write(at, "hostedclusters/shop", body)
    };
    restart(5).passes(0);
    restart(6).breaks("outside the windows");
}

#[test]
fn without_a_run_nothing_is_allowed() {
    let mut case = update().happens(3, Kind::Reboot, "", Cause::Client);
    case.ledger = Ledger::default();
    case.breaks("no one had started a run");
}

#[test]
fn a_hook_needs_a_run_that_is_started_and_not_stopped() {
    let ledger = update().say(3, Word::Cancel).ledger;
    let refusal = |at| may_begin(&ledger, hour(at)).unwrap_err();
    assert_eq!(may_begin(&ledger, hour(2)), Ok(()));
    assert!(refusal(0).contains("no one had started"));
    assert!(refusal(4).contains("cancelled"));
}
