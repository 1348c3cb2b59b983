//! What a run has changed on its cluster: what must be finished, what stays, what is reverted.

use maud::{Markup, html};
use windlass_runner::local_time;
use windlass_runner::report::aftermath::{Aftermath, Stop};
use windlass_runner::report::change::{self, ChangeGroup};
use windlass_runner::report::hints::Hints;
use windlass_runner::report::unfinished::Alarm;
use windlass_runner::{Failure, FailureClass};

use super::text;
use crate::call::Params;
use crate::tracker::TrackedRun;

const TEXT_WIDTH: usize = 800;

/// The field of the box that accepts it.
const LEAVE_UNFINISHED: &str = "leave-unfinished";

/// What must be finished, with its command. It comes before anything else about the run.
pub(super) fn alarms(run: &TrackedRun) -> Markup {
    html! {
        @for alarm in Alarm::of(&run.watched, run.now()) {
            div.obstacle.alarm role="alert" {
                p { b { (text::shown(&alarm.text)) } }
                @if let Some(next) = &alarm.next {
                    p { "To finish it:" }
                    code.command { (text::verbatim(next)) }
                }
            }
        }
    }
}

/// Up to `limit` changes of each group.
pub(super) fn groups(groups: &[ChangeGroup<'_>], hints: &Hints, limit: usize) -> Markup {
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
            }
        }
    }
}

/// The part of a form that says what it leaves. If that must be finished, it has a box to tick.
pub(super) fn aftermath(run: &TrackedRun, stop: Stop) -> Markup {
    let Aftermath { warnings, notes } = Aftermath::of(&run.watched, stop);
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
        "cancel" | "reject" => Some(Stop::End),
        "pause" => Some(Stop::Pause),
        _ => None,
    }
}

/// Refuses a form whose box is not ticked. The outage may have begun after the form was shown.
pub(super) fn require_consent(
    run: &TrackedRun,
    action: &str,
    form: &Params,
) -> Result<(), Failure> {
    let Some(stop) = stop_of(action) else {
        return Ok(());
    };
    let warnings = Aftermath::of(&run.watched, stop).warnings;
    if warnings.is_empty() || form.get(LEAVE_UNFINISHED).is_some() {
        return Ok(());
    }
    Err(Failure::new(
        FailureClass::NeedsPerson,
        format!("Nothing was changed. {}", warnings.join(" ")),
        format!("to {action} all the same, tick “Leave it unfinished”"),
    ))
}
