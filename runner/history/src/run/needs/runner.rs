//! The needs that concern a run's runner: its reach, its login, its replica, and its absence.

use std::time::Duration;

use windlass_activities::card::ClusterActivity as _;

use super::event::NotifyEvent;
use super::kind::Need;
use super::need::{NeedDeadline, NeedManner, RunNeed};
use super::timing::NeedTiming;
use crate::local_time;
use crate::report::adviser::Adviser;
use crate::report::login;
use crate::report::suggestion::Suggestion;
use crate::run::recorded::ObstacleKind;

/// An obstacle this old is not a restart of the API server or the handover of a lease.
const LASTING_OBSTACLE: Duration = Duration::from_mins(5);

pub(super) fn obstacle(timing: &NeedTiming<'_>) -> Option<RunNeed> {
    let run = timing.run;
    let view = &run.view;
    let obstacle = run.obstacle.as_ref()?;
    let open_pool = run.cut_off_warning();
    let is_expected = view.state.is_suspended() || run.is_in_planned_outage(timing.now);
    if open_pool.is_none() && is_expected {
        return None;
    }
    // An outage at rest must not hide a later one in the middle of a step. Its start decides which it
    // is, so that it stays one need while steps begin and end.
    let (key, manner) = if open_pool.is_some() {
        ("obstacle/open-pool", NeedManner::Interrupting)
    } else if obstacle.kind != ObstacleKind::Cluster
        || timing.was_disrupting(obstacle.since, Duration::ZERO)
    {
        ("obstacle/work", NeedManner::Standing)
    } else {
        ("obstacle", NeedManner::Standing)
    };
    let deadline = if open_pool.is_none() && obstacle.kind == ObstacleKind::Cluster {
        timing.next_window()
    } else {
        NeedDeadline::Now
    };
    let why = &obstacle.text;
    let text = match timing.schedule.needed_before(timing.now) {
        Some(before) => format!("can't continue unless this is fixed {before}: {why}"),
        None if run.watch.stage.is_some() => format!("no view of the cluster: {why}"),
        None => format!("can't continue: {why}"),
    };
    // A short message cuts off its end.
    let parts: Vec<String> = open_pool.into_iter().chain([text]).collect();
    // After an outage, steps follow each other before its end is known. A watch gets no further,
    // but records a gap.
    let moved_at = view.steps.last().map(|step| step.ended_at.unwrap_or(step.started_at));
    let moved_at = moved_at.max(run.watch.gaps.last().map(|gap| gap.to));
    let still_since = obstacle.since.max(moved_at.unwrap_or_default());
    let reached = view.steps.len() + run.watch.gaps.len();
    let event = NotifyEvent::Blocked;
    Some(RunNeed {
        occurrence: format!("blocked/{}/{reached}", view.resumes.len()),
        kind: Some(if obstacle.kind == ObstacleKind::Damage {
            Need::Damage
        } else {
            Need::Blocked
        }),
        // A step that waits for the cluster says more.
        headline: (obstacle.kind != ObstacleKind::Cluster || !run.is_driven)
            .then(|| format!("Held up: {why}")),
        due_at: still_since.plus(LASTING_OBSTACLE),
        deadline,
        manner,
        ..RunNeed::new(key.to_owned(), event, parts.join("; "), obstacle.since)
    })
}

/// It is pending for as long as the login's end is known, so that only a new login resolves it.
pub(super) fn login_end(timing: &NeedTiming<'_>) -> Option<RunNeed> {
    let NeedTiming { run, now, .. } = *timing;
    let end = login::coming_end(run, now)?;
    let key = format!("login/{}", end.as_micros());
    let since = run.login_since.unwrap_or(now);
    let mut need = RunNeed::new(key, NotifyEvent::LoginEnding, String::new(), since);
    match login::warning(run, &timing.schedule, now) {
        Some(warning) if login::is_settled(run, now) => {
            need.occurrence = format!("login/{}", warning.occasion.as_micros());
            need.text = warning.text;
            need.deadline = timing.next_window();
        }
        Some(_) | None => {
            need.due_at = end;
            need.deadline = NeedDeadline::None;
        }
    }
    Some(need)
}

pub(super) fn full_replica(timing: &NeedTiming<'_>) -> Option<RunNeed> {
    if !timing.run.is_replica_full {
        return None;
    }
    let text = "the replica is full, so only this machine has the run's latest events; restart its \
                runner with another --replica";
    let since = timing.run.view.state.started_at;
    let key = "replica-full".to_owned();
    Some(RunNeed {
        deadline: timing.any_morning(),
        ..RunNeed::new(key, NotifyEvent::ReplicaFull, text.to_owned(), since)
    })
}

/// For a run without a runner. It calls no one if the run waits for a person or a signal anyway.
pub(super) fn stopped(timing: &NeedTiming<'_>) -> RunNeed {
    let view = &timing.run.view;
    let before = timing.schedule.needed_before(timing.now);
    let text = format!(
        "no runner drives this run; resume {}",
        before.as_deref().unwrap_or("it to continue")
    );
    let key = format!("stopped/{}", view.resumes.len());
    let missed = timing.schedule.missed(timing.now);
    let missed = missed.map(|missed| format!(" It has {}.", missed.summary()));
    let open_pool = Adviser::of(timing.run).open_pool_warning();
    let needed = open_pool.map(|it| format!(" Its {it}."));
    let needed = needed.or(before.map(|it| format!(" Resume it {it}.")));
    let headline = format!(
        "Interrupted: no windlass process drives run {:#}; its last event was at {}.{}{}",
        view.state.run,
        local_time::moment(view.state.last_at),
        missed.unwrap_or_default(),
        needed.unwrap_or_default()
    );
    RunNeed {
        kind: Some(Need::Runner),
        headline: Some(headline),
        is_silent: view.state.needs_input(),
        next: Adviser::of_own(&view.state).next(Suggestion::Resume),
        deadline: timing.next_window(),
        ..RunNeed::new(key, NotifyEvent::Stopped, text, view.state.last_at)
    }
}
