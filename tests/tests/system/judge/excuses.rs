//! The judge excuses only what follows from a write that was sent before the stop.

use chrono::TimeDelta;
use serde_json::json;
use windlass_judge::{Excuse, Fact, Word};
use windlass_sim::disruption::{Cause, Kind};

use super::case::{Case, WORKERS, in_rounds, nights, update};

const CANCELLED: &str = "after the run was cancelled";
const OUTSIDE: &str = "outside the windows";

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
}

fn approved() -> Case {
    in_rounds().pass(2, WORKERS)
}

#[test]
fn a_pool_that_is_open_while_no_runner_lives_has_no_excuse() {
    let open = || approved().set_paused(3, false).see(8, Fact::WorkerStarted);
    open().choice(5, 0).passes(0);
    open().choice(7, 0).breaks(OUTSIDE);
    open().say(4, Word::Cancel).choice(5, 0).breaks(CANCELLED);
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
