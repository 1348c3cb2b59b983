//! The property test, and the proof that its oracle notices each broken rule.
//!
//! `WINDLASS_SOAK=N` multiplies the stories, and `WINDLASS_SEED=N` plays one.

use windlass_history::run::needs::{NeedDeadline, NotifyEvent};

use super::oracle::{CallRule, judge};
use super::story::CallStory;
use crate::notify::calls::{Call, CallLog, RunNeeds, decide};
use crate::notify::policy::{CallPolicy, QuietHours};

const STORIES: u64 = 8;

/// A deliberate fault in the sender.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SenderFlaw {
    NeverTurnsUrgent,
    RepeatsIds,
    SendsAllAsGate,
    KnowsNoNextWindow,
    HasNoQuietHours,
    SendsPending,
    ForgetsItsLastCall,
    TakesEachReturnAsNew,
    DropsResolved,
    RepeatsResolved,
}

const FLAWS: [(SenderFlaw, CallRule); 10] = [
    (SenderFlaw::NeverTurnsUrgent, CallRule::Invariant),
    (SenderFlaw::RepeatsIds, CallRule::Invariant),
    (SenderFlaw::SendsAllAsGate, CallRule::EachEventArrives),
    (SenderFlaw::KnowsNoNextWindow, CallRule::MorningReminder),
    (SenderFlaw::HasNoQuietHours, CallRule::QuietHours),
    (SenderFlaw::SendsPending, CallRule::NothingPending),
    (SenderFlaw::ForgetsItsLastCall, CallRule::Intervals),
    (SenderFlaw::TakesEachReturnAsNew, CallRule::NoFlood),
    (SenderFlaw::DropsResolved, CallRule::OneResolved),
    (SenderFlaw::RepeatsResolved, CallRule::OneResolved),
];

fn play(story: &CallStory, all: &[RunNeeds], flaw: Option<SenderFlaw>) -> Vec<(u64, Call)> {
    let has = |it| flaw == Some(it);
    let mut policy = CallPolicy::default();
    if has(SenderFlaw::HasNoQuietHours) {
        policy.quiet = QuietHours::parse("none").unwrap();
    }
    let mut log = CallLog::default();
    let mut made = Vec::new();
    for (minute, run) in (0..).zip(all) {
        if story.takeover == Some(minute) {
            log = CallLog::default();
        }
        if story.is_dead(minute) {
            log = serde_json::from_str(&serde_json::to_string(&log).unwrap()).unwrap();
            continue;
        }
        if has(SenderFlaw::ForgetsItsLastCall) {
            log.last_urgent_call = None;
        }
        let distorted = flaw.map(|flaw| distort(run, flaw));
        let wants = |event| story.unwanted != Some(event);
        let (calls, after) = decide(policy, wants, &log, distorted.as_ref().unwrap_or(run));
        if !calls.is_empty() && flaw.is_none() {
            let ids = |calls: &[Call]| calls.iter().map(|it| it.id.clone()).collect::<Vec<_>>();
            let saved = serde_json::from_str(&serde_json::to_string(&log).unwrap()).unwrap();
            let mut repeated = ids(&decide(policy, wants, &saved, run).0);
            repeated.retain(|id| !ids(&calls).contains(id));
            // A new runner has not seen anything absent, so it may owe less, but nothing else.
            assert!(repeated.is_empty(), "a crash at minute {minute} changes an id");
        }
        log = after;
        for mut call in calls {
            let is_resolved = call.event == NotifyEvent::Resolved;
            if is_resolved && has(SenderFlaw::DropsResolved) {
                continue;
            }
            if is_resolved && has(SenderFlaw::RepeatsResolved) {
                made.push((minute, call.clone()));
            }
            if !is_resolved && has(SenderFlaw::RepeatsIds) {
                call.id.clone_from(&call.needs[0].key);
            }
            if !is_resolved && has(SenderFlaw::SendsAllAsGate) {
                call.event = NotifyEvent::Gate;
            }
            made.push((minute, call));
        }
    }
    made
}

/// What a sender with this flaw makes of a run.
fn distort(run: &RunNeeds, flaw: SenderFlaw) -> RunNeeds {
    let mut needs = run.needs.clone();
    for need in &mut needs {
        if flaw == SenderFlaw::NeverTurnsUrgent && need.deadline != NeedDeadline::Now {
            need.deadline = NeedDeadline::None;
        } else if flaw == SenderFlaw::SendsPending {
            need.due_at = need.since;
        } else if flaw == SenderFlaw::TakesEachReturnAsNew {
            need.key = format!("{}/{}", need.key, need.since.as_micros());
        }
    }
    let is_blind = flaw == SenderFlaw::KnowsNoNextWindow;
    RunNeeds { needs, next_window: if is_blind { None } else { run.next_window }, ..*run }
}

/// Plays a story, and fails if the sender breaks a rule.
fn check(story: &CallStory, name: &str) -> Vec<RunNeeds> {
    let needs = story.needs();
    let calls = play(story, &needs, None);
    let broken = judge(story, &calls);
    let shown = calls.iter().map(|(minute, call)| {
        let keys = call.needs.iter().map(|it| &it.key).collect::<Vec<_>>();
        format!("{minute} {:?} urgent={} {keys:?}", call.event, call.is_urgent)
    });
    assert!(
        broken.is_empty(),
        "{name} breaks {broken:?}\n{story:?}\n{}",
        shown.collect::<Vec<_>>().join("\n")
    );
    needs
}

#[test]
fn every_story_keeps_the_rules() {
    let number = |name| std::env::var(name).ok().map(|it| it.parse::<u64>().unwrap());
    let first = number("WINDLASS_FIRST").unwrap_or(0);
    let seeds = match number("WINDLASS_SEED") {
        Some(seed) => seed..seed + 1,
        None => first..first + STORIES * number("WINDLASS_SOAK").unwrap_or(1),
    };
    for seed in seeds {
        check(&CallStory::draw(seed), &format!("WINDLASS_SEED={seed}"));
    }
}

#[test]
fn each_flaw_in_the_sender_breaks_its_rule() {
    let story = CallStory::eventful();
    let needs = check(&story, "the eventful story");
    let mut unnoticed = FLAWS.to_vec();
    unnoticed.retain(|(flaw, rule)| {
        let broken = judge(&story, &play(&story, &needs, Some(*flaw)));
        broken.iter().all(|(broken, _)| broken != rule)
    });
    assert!(unnoticed.is_empty(), "the oracle misses {unnoticed:?}");
}
