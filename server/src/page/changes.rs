//! What a run has changed on its cluster: what must be finished, what stays, what is reverted.

use maud::{Html, html};
use windlass_engine::{OpenRun, RunEnd};
use windlass_history::local_time;
use windlass_history::report::aftermath::{Aftermath, Stop, what_goes_on};
use windlass_history::report::change::{self, ChangeGroup};
use windlass_history::report::hints::Hints;
use windlass_history::report::result::end_row;
use windlass_history::report::run_details::RunDetails;
use windlass_runner::{Failure, FailureClass};

use super::form::PostForm;
use super::text;
use crate::params::Params;
use crate::tracker::{TrackedRun, Tracker};

const TEXT_WIDTH: usize = 800;

/// The field of the box that accepts it.
const LEAVE_UNFINISHED: &str = "leave-unfinished";

/// What must be finished, with its command. It comes before anything else about the run.
pub(crate) fn alarms(details: &RunDetails<'_>) -> Html {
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

/// What a run said when it ended early. That tells which of its changes must stay for now, so no
/// page shows their commands without it.
pub(super) fn ending(run: &OpenRun, hints: &Hints) -> Html {
    let is_early = !matches!(run.ended, Some(RunEnd::Completed(_)));
    html! {
        @if let Some((_, said)) = end_row(run).filter(|_| is_early) {
            p.obstacle.ending { (text::shown(&hints.complete(&said))) }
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

/// The part of a form that says what it leaves. If that must be finished, an end has a box to
/// tick. A pause has none: it can be lifted, and nothing may delay it.
pub(super) fn aftermath(
    tracker: &Tracker,
    run: &TrackedRun,
    stop: Stop,
    form: &PostForm<'_>,
) -> Html {
    let Aftermath { warnings, notes } = with_children(tracker, run, stop, None);
    html! {
        @for warning in &warnings { p.obstacle.alarm { (text::shown(warning)) } }
        @if !notes.is_empty() {
            ul.changes { @for note in &notes { li { (text::line(note, TEXT_WIDTH)) } } }
        }
        @if !warnings.is_empty() && stop != Stop::Pause {
            label.check {
                input type="checkbox" name=(LEAVE_UNFINISHED) value="true"
                    checked[form.is_ticked(LEAVE_UNFINISHED)];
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
    let warnings = with_children(tracker, run, stop, form.get("cluster")).warnings;
    if warnings.is_empty() || form.get(LEAVE_UNFINISHED).is_some() {
        return Ok(());
    }
    Err(Failure::new(
        FailureClass::NeedsPerson,
        format!("Nothing was changed. {}", warnings.join(" ")),
        format!("to {action} all the same, tick “Leave it unfinished”"),
    ))
}

/// What must be finished, and waits while the run is paused.
pub(super) fn prolonged(tracker: &Tracker, run: &TrackedRun) -> Vec<String> {
    with_children(tracker, run, Stop::Pause, None).warnings
}

/// For a fleet, it adds what stays of the open runs of its clusters, or of only one.
fn with_children(tracker: &Tracker, run: &TrackedRun, stop: Stop, only: Option<&str>) -> Aftermath {
    let mut all = Aftermath::of(&run.watched, stop);
    for member in run.watched.fleet.iter().flat_map(|it| &it.progress.members) {
        if only.is_none_or(|name| name == member.name)
            && let Some(child) = member.run.and_then(|id| tracker.followed(id))
        {
            let Aftermath { warnings, notes } = Aftermath::of(&child.watched, stop);
            let name = &member.name;
            all.warnings.extend(warnings.iter().map(|it| format!("{name}: {it}")));
            if stop == Stop::End && !notes.is_empty() {
                let goes_on = what_goes_on(&child.watched);
                all.notes
                    .push(format!("{name} would stay half done: {goes_on}; {}", notes.join("; ")));
            }
        }
    }
    all
}
