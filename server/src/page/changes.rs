//! What a run has changed on its cluster: what must be finished, what stays, what is reverted.

use maud::{Html, html};
use windlass_history::local_time;
use windlass_history::report::aftermath::{Aftermath, Stop};
use windlass_history::report::change::{self, ChangeGroup};
use windlass_history::report::hints::Hints;
use windlass_history::report::run_details::RunDetails;
use windlass_runner::{Failure, FailureClass};

use super::text;
use crate::call::Params;
use crate::tracker::{TrackedRun, Tracker};

const TEXT_WIDTH: usize = 800;

/// The field of the box that accepts it.
const LEAVE_UNFINISHED: &str = "leave-unfinished";

/// What must be finished, with its command. It comes before anything else about the run.
pub(super) fn alarms(details: &RunDetails<'_>) -> Html {
    html! {
        @for alarm in details.alarms() {
            div.obstacle.alarm role="alert" {
                p { b { (text::shown(&alarm.text)) } }
                @if let Some(next) = &alarm.next {
                    p { (alarm.lead()) }
                    code.command { (text::verbatim(next)) }
                }
            }
        }
    }
}

/// Up to `limit` changes of each group.
pub(super) fn groups(groups: &[ChangeGroup<'_>], hints: &Hints, limit: usize) -> Html {
    html! {
        @for group in groups {
            p.fate { small { (group.title) } }
            ul.changes {
                @for held in group.changes.iter().take(limit) {
                    li {
                        span title={ "since " (local_time::moment(held.since)) } {
                            (text::line(&hints.complete(&change::describe(held)), TEXT_WIDTH))
                        }
                        @if group.is_for_hands {
                            @if let [_, how, typed] = change::with_revert_command(held).as_slice() {
                                small { (text::shown(how.trim())) }
                                code.command { (text::verbatim(&hints.complete(typed.trim()))) }
                            }
                        }
                    }
                }
                @if group.changes.len() > limit {
                    li.muted { "and " (group.changes.len() - limit) " more" }
                }
                @if let Some(caveat) = group.caveat { li.muted { (caveat) } }
            }
        }
    }
}

/// The part of a form that says what it leaves. If that must be finished, it has a box to tick.
pub(super) fn aftermath(tracker: &Tracker, run: &TrackedRun, stop: Stop) -> Html {
    let Aftermath {
        mut warnings,
        notes,
    } = Aftermath::of(&run.watched, stop);
    warnings.extend(warnings_of_children(tracker, run, stop, None));
    html! {
        @for warning in &warnings { p.obstacle.alarm { (text::shown(warning)) } }
        @if !notes.is_empty() {
            ul.changes { @for note in &notes { li { (text::line(note, TEXT_WIDTH)) } } }
        }
        @if !warnings.is_empty() {
            label.check {
                input type="checkbox" name=(LEAVE_UNFINISHED) value="true";
                span { "Leave it unfinished" }
            }
        }
    }
}

/// The stop that a form's action asks for.
pub(super) fn stop_of(action: &str) -> Option<Stop> {
    match action {
        "cancel" | "reject" | "skip" => Some(Stop::End),
        "pause" => Some(Stop::Pause),
        _ => None,
    }
}

/// Refuses a form whose box is not ticked. The outage may have begun after the form was shown.
pub(super) fn require_consent(
    tracker: &Tracker,
    run: &TrackedRun,
    action: &str,
    form: &Params,
) -> Result<(), Failure> {
    let Some(stop) = stop_of(action) else {
        return Ok(());
    };
    let mut warnings = Aftermath::of(&run.watched, stop).warnings;
    warnings.extend(warnings_of_children(
        tracker,
        run,
        stop,
        form.get("cluster"),
    ));
    if warnings.is_empty() || form.get(LEAVE_UNFINISHED).is_some() {
        return Ok(());
    }
    Err(Failure::new(
        FailureClass::NeedsPerson,
        format!("Nothing was changed. {}", warnings.join(" ")),
        format!("to {action} all the same, tick “Leave it unfinished”"),
    ))
}

/// For the open runs of a fleet, or that of one of its clusters.
fn warnings_of_children(
    tracker: &Tracker,
    run: &TrackedRun,
    stop: Stop,
    only: Option<&str>,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for member in run.watched.fleet.iter().flat_map(|it| &it.progress.members) {
        if only.is_none_or(|name| name == member.name)
            && let Some(child) = member.run.and_then(|id| tracker.followed(id))
        {
            for warning in Aftermath::of(&child.watched, stop).warnings {
                warnings.push(format!("{}: {warning}", member.name));
            }
        }
    }
    warnings
}
