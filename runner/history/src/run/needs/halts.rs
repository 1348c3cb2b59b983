//! The needs of a run that stands still: it has ended, or is damaged, held, paused or parked.

use super::event::NotifyEvent;
use super::kind::Need;
use super::need::{NeedManner, RunNeed};
use super::timing::NeedTiming;
use crate::report::adviser::Adviser;
use crate::report::cause::lasted;
use crate::report::suggestion::Suggestion;
use crate::report::unfinished::Alarm;
use crate::report::{logbook, overtaken};
use crate::run::model::RunModel;
use crate::run::recorded::{PauseCause, START_HOLD, is_journal_line, split_advice};
use crate::run::state::RunState;

/// What the run has left half done. An open run calls under the need that has stopped it.
pub(super) fn unfinished(timing: &NeedTiming<'_>) -> Option<RunNeed> {
    let NeedTiming { run, now, state, .. } = *timing;
    if !state.stands_still() || run.is_old_copy() {
        return None;
    }
    let alarm = Alarm::of(run, now).into_iter().next()?;
    // A paused run may be at work on it.
    alarm.next.as_ref()?;
    let key = format!("unfinished/{}", alarm.what);
    let is_open = run.view.state.ended.is_none();
    let text = if is_open { alarm.line() } else { alarm.text };
    Some(RunNeed {
        kind: Some(Need::Unfinished),
        is_silent: is_open,
        next: alarm.next.unwrap_or_default(),
        ..RunNeed::new(key, NotifyEvent::Ended, text, run.view.state.last_at)
    })
}

/// A run that could otherwise go on calls under its runner's obstacle.
pub(super) fn damage(timing: &NeedTiming<'_>) -> Option<RunNeed> {
    let obstacle = timing.run.obstacle.as_ref();
    let obstacle = obstacle.filter(|_| timing.state == RunState::Damaged)?;
    let text = obstacle.text.clone();
    Some(RunNeed {
        kind: Some(Need::Damage),
        headline: Some(format!("Damaged: {}", split_advice(&text).0)),
        is_silent: true,
        ..RunNeed::new("damage".to_owned(), NotifyEvent::Blocked, text, obstacle.since)
    })
}

/// For a run that is not held yet.
pub(super) fn overtaken(run: &RunModel) -> Option<RunNeed> {
    let text = format!("overtaken: {}", run.found_overtaking.as_ref()?);
    let since = run.view.state.last_at;
    Some(RunNeed {
        kind: Some(Need::Overtaken),
        headline: overtaken::headline(run),
        ..RunNeed::new("overtaken".to_owned(), NotifyEvent::Parked, text, since)
    })
}

/// A person's own pause calls no one, unless the run is overtaken or has unfinished work.
pub(super) fn pause(timing: &NeedTiming<'_>) -> Option<RunNeed> {
    let run = timing.run;
    let (RunState::Paused(cause), Some(pause)) = (timing.state, &run.view.state.paused) else {
        return None;
    };
    let lasted = lasted(Some(pause.since), timing.now);
    let key = format!("paused/{}", pause.since.as_micros());
    let text = format!("paused by {}: {}", pause.by, pause.reason);
    let mut need = RunNeed {
        headline: Some(format!("Paused{lasted}")),
        manner: NeedManner::Interrupting,
        ..RunNeed::new(key, NotifyEvent::Parked, text, pause.since)
    };
    match cause {
        PauseCause::Restored { .. } => {
            // The line about the journal would push the lease's out of a short message.
            let mut lines: Vec<&str> = pause.reason.lines().take(4).collect();
            lines.sort_by_key(|line| is_journal_line(line));
            need.kind = Some(Need::Recovery);
            need.occurrence = format!("held/{}", pause.since.as_micros());
            need.text = format!("held: {}", lines.join("; "));
            need.headline = Some(format!("Held{lasted}"));
            need.next = Adviser::of(run).next(Suggestion::Recover);
        }
        PauseCause::PlanUnapproved => {
            need.kind = Some(Need::PlanApproval);
            "gate/start".clone_into(&mut need.occurrence);
            need.event = NotifyEvent::Gate;
            START_HOLD.clone_into(&mut need.text);
            need.headline = Some(format!("Waiting for approval{lasted}: its plan"));
            need.deadline = timing.next_window();
        }
        PauseCause::HistoryInDoubt => need.kind = Some(Need::HistoryCheck),
        PauseCause::Overtaken => need.kind = Some(Need::Overtaken),
        PauseCause::Person => need.kind = unfinished(timing).and_then(|it| it.kind),
    }
    if let Some(headline) = overtaken::headline(run) {
        need.kind = Some(Need::Overtaken);
        need.headline = Some(headline);
    }
    // An old copy of a run calls only about a restore or a plan.
    let is_question = matches!(cause, PauseCause::Restored { .. } | PauseCause::PlanUnapproved);
    need.is_silent = need.kind.is_none() || run.is_old_copy() && !is_question;
    Some(need)
}

pub(super) fn parked(timing: &NeedTiming<'_>) -> Option<RunNeed> {
    let run = timing.run;
    let why = logbook::park_reason(run.view.state.parked.as_ref()?);
    let first_line = run.hints.complete(why.lines().next().unwrap_or_default());
    // A person has unparked a run that parks again, and believes that it goes on.
    let at = run.view.parked_at.unwrap_or_default();
    let key = format!("parked/{}", at.as_micros());
    Some(RunNeed {
        kind: Some(Need::Parked),
        headline: Some(format!("Parked{}: {first_line}", lasted(run.view.parked_at, timing.now))),
        manner: NeedManner::Interrupting,
        ..RunNeed::new(key, NotifyEvent::Parked, format!("parked: {why}"), at)
    })
}
