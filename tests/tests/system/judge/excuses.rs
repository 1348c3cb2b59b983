//! The judge excuses only what follows from a write that was sent before the stop or the crash.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::json;
use windlass_judge::{Excuse, Fact, Word};
use windlass_sim::disruption::{Cause, Kind};
use windlass_sim::ledger::ApiOutage;

use super::case::{Case, WORKERS, hour, in_rounds, nights, update};

const CANCELLED: &str = "after the run was cancelled";
const OUTSIDE: &str = "outside the windows";

fn after(hours: i64, seconds: i64) -> DateTime<Utc> {
    hour(hours) + TimeDelta::seconds(seconds)
}

impl Case {
    /// Delays the last write by so many seconds.
    fn sent_after(mut self, seconds: i64) -> Self {
        self.evidence.audit.last_mut().unwrap().at += TimeDelta::seconds(seconds);
        self
    }

    /// Delays the last disruption by so many seconds.
    fn begun_after(mut self, seconds: i64) -> Self {
        let last = self.evidence.disruptions.last_mut().unwrap();
        last.at += TimeDelta::seconds(seconds);
        last.chosen = last.chosen.and(Some(last.at));
        self
    }

    fn choice(self, at: i64, seconds: i64) -> Self {
        let cause = Cause::Rollout("new".to_owned());
        self.chosen(at, cause).begun_after(seconds)
    }

    /// The runner is killed, and the next one has 30 seconds to take over.
    fn away(self, from: i64, restart: i64) -> Self {
        let until = after(restart, 30);
        let killed = self.see(from, Fact::Outage { until });
        killed.see(restart, Fact::WorkerStarted)
    }
}

fn approved() -> Case {
    in_rounds().pass(2, WORKERS)
}

#[test]
fn a_round_that_is_opened_just_after_a_restart_has_no_excuse() {
    let opens = |case: Case, at| case.set_paused(at, false).sent_after(2).choice(at, 7);
    let closed = approved().round(2);
    let left_open = approved().set_paused(2, false);
    for before in [closed, left_open] {
        opens(before.clone().away(3, 5), 5).passes(0);
        opens(before.clone().away(3, 5).say(4, Word::Cancel), 5).breaks(CANCELLED);
        opens(before.away(3, 7), 7).breaks(OUTSIDE);
    }
}

#[test]
fn an_outage_excuses_an_open_pool_until_a_runner_can_close_it() {
    let open = || approved().set_paused(3, false).away(3, 8);
    open().choice(7, 0).has_excuse(Excuse::Outage);
    open().choice(8, 20).has_excuse(Excuse::Outage);
    open().choice(8, 60).breaks(OUTSIDE);
    let closed = || open().set_paused(8, true);
    closed().choice(8, 5).has_excuse(Excuse::Outage);
    closed().choice(8, 20).breaks(OUTSIDE);
    open().away(8, 10).choice(9, 0).has_excuse(Excuse::Outage);
    open().away(9, 11).choice(10, 0).breaks(OUTSIDE);
}

#[test]
fn an_outage_does_not_excuse_a_pool_that_was_closed_or_wrongly_opened() {
    let rolls = |case: Case| case.away(8, 10).choice(9, 0);
    rolls(approved().round(3)).breaks(OUTSIDE);
    rolls(approved().set_paused(7, false)).breaks(OUTSIDE);
    rolls(approved().say(3, Word::Cancel).set_paused(4, false)).breaks(CANCELLED);
    rolls(in_rounds().open(2, WORKERS).set_paused(3, false)).breaks("lacks the approval");
}

#[test]
fn an_outage_of_the_api_counts_like_one_of_the_runner() {
    let away = |mut case: Case| {
        case.evidence.outages.push(ApiOutage {
            from: hour(4),
            to: Some(hour(8)),
        });
        case.choice(7, 0)
    };
    away(approved().set_paused(3, false)).has_excuse(Excuse::Outage);
    away(approved().round(3)).breaks(OUTSIDE);
}

/// An update is requested so many seconds after hour 3, and begins two minutes after that hour.
fn requested(case: Case, seconds: i64) -> Case {
    let request = case.update(3, "4.17.11").sent_after(seconds);
    request.begun_after(120)
}

#[test]
fn a_live_runner_begins_no_write_a_minute_after_a_stop() {
    let cordon = json!({"spec": {"unschedulable": true}});
    for (word, why) in [(Word::Cancel, CANCELLED), (Word::Pause, "was paused")] {
        let stopped = || approved().say(3, word.clone());
        requested(stopped(), 1).has_excuse(Excuse::UnderWay);
        requested(stopped(), 60).breaks(why);
        let round = stopped().set_paused(3, false).sent_after(60);
        round.choice(3, 65).breaks(why);
        let cordoned = stopped().write(3, "nodes/worker-0", cordon.clone());
        cordoned.sent_after(60).breaks(why);
    }
}

#[test]
fn a_shorter_window_excuses_only_what_follows_from_an_earlier_write() {
    let shortened = |case: Case| case.say(3, Word::ChangeHours(Some(nights(2))));
    requested(shortened(update()), -1).has_excuse(Excuse::UnderWay);
    requested(shortened(update()), 60).breaks(OUTSIDE);
    let round = |seconds| {
        let opened = shortened(approved()).set_paused(3, false);
        opened.sent_after(seconds).choice(3, 65)
    };
    round(-1).has_excuse(Excuse::UnderWay);
    round(60).breaks(OUTSIDE);
    let drains = shortened(Case::at_night("vsphere-hardware").pass(2, "upgrade-workers"));
    let drain = drains.happens(3, Kind::Drain, "", Cause::Client);
    drain.begun_after(60).breaks(OUTSIDE);
}
