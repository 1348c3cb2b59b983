//! The tab "Now": what `status` and `explain` say, and the open gates.

use maud::{Html, html};
use windlass_engine::view::{StepKind, StepView};
use windlass_history::report::cause::is_background_timer;
use windlass_history::report::explain::Explanation;
use windlass_history::report::forecast::Forecast;
use windlass_history::report::progress::ClusterProgress;
use windlass_history::report::run_details::RunDetails;
use windlass_history::report::run_option::{OptionPurpose, RunOption};
use windlass_history::report::schedule::RunSchedule;
use windlass_history::report::status::decided;
use windlass_history::report::{change, overtaken, parked, result};
use windlass_history::run::recorded::split_continuation;

use super::controls::RunForms;
use super::form::{FormKind, PostForm};
use super::glance::StateLabel;
use super::status_rows::{self, WHOLE};
use super::times::{ClusterTime, moment};
use super::{ahead, changes, fleet, next, progress, text, watch, widgets};
use crate::tracker::TrackedRun;

/// How many lines of evidence, changes or decisions are listed.
const LISTED: usize = 100;

/// The parts of the tab that depend on what its reader may do.
#[derive(Default)]
pub(crate) struct NowForms {
    questions: Html,
    ahead: Html,
    commands: Html,
}

pub(super) fn tab(
    forms: &RunForms<'_>,
    details: &RunDetails<'_>,
    explanation: &Explanation,
) -> Html {
    let RunForms { run, time, .. } = forms;
    let expected = Forecast::of(run.watched.at(time.now)).steps();
    let has_rule = forms.rights.rule.applies();
    let works = |option: &&RunOption| !(has_rule && option.purpose == OptionPurpose::Approve);
    // The row about the run's end has a command to continue.
    let end = result::end_row(run.state());
    let has_command = end.is_some_and(|(_, said)| split_continuation(&said).1.is_some());
    let is_new = |option: &&RunOption| !(has_command && option.purpose == OptionPurpose::StartRest);
    let parts = NowForms {
        questions: html! {
            @if run.state().ended.is_none() {
                (forms.check_again())
                @if !run.state().is_overtaken() {
                    @for gate in details.run.view.open_gates() { (forms.gate(gate)) }
                }
            }
        },
        ahead: ahead::section(forms, &expected),
        commands: forms.commands(explanation.options.iter().filter(works).filter(is_new)),
    };
    arranged(run, details, explanation, &parts)
}

pub(crate) fn arranged(
    run: &TrackedRun,
    details: &RunDetails<'_>,
    explanation: &Explanation,
    forms: &NowForms,
) -> Html {
    let time = &ClusterTime::of(run);
    let cluster = details.progress();
    let colour = StateLabel::of_details(details).colour;
    let is_open = run.state().ended.is_none();
    let watching = details.watch_status();
    let watching = watching.filter(|_| !run.state().is_suspended());
    let window = Forecast::of(details.situation()).window();
    let headline = explanation.why.as_str();
    html! {
        div #columns.columns {
            div #primary {
                (progress::section(&cluster, time))
                article #situation class={ "card need " (colour) } {
                    @match &watching {
                        Some(status) => (watch::situation(status)),
                        None => p.headline { (text::shown(headline)) },
                    }
                    (status_rows::list(details.rows(&cluster), headline, WHOLE))
                    (forms.questions)
                    @if is_open && watching.is_none() {
                        (evidence(run, details, explanation, &cluster))
                        @if let Some(window) = &window { div.outlook { (widgets::countdowns(time, window)) } }
                    }
                }
                @if let Some(status) = &watching { (watch::progress(status)) }
                @if let Some(clusters) = &details.fleet { (fleet::table(clusters)) }
                (next::section(run, &cluster))
                (forms.ahead)
                section #options {
                    h2 { "In a terminal" }
                    div.card { (forms.commands) }
                }
            }
            aside #aside {
                (side_notes(run, time, details))
                section #facts {
                    h2 { "Details" }
                    (status_rows::list(details.origin_rows(), "", WHOLE))
                }
            }
        }
    }
}

fn evidence(
    run: &TrackedRun,
    details: &RunDetails<'_>,
    explanation: &Explanation,
    cluster: &ClusterProgress,
) -> Html {
    let is_wait_told = details.has_awaited_window_row(cluster);
    let is_news = |step: &StepView| match step.kind {
        StepKind::Timer { .. } => !is_wait_told && !is_background_timer(step),
        StepKind::Activity { .. } | StepKind::Signal { .. } | StepKind::Gate { .. } => {
            step.error.is_some()
                || step.timeout.is_some()
                || !explanation.why.contains(&step.summary)
        }
    };
    // The evidence of `explain` would repeat gates, decisions and interference.
    let mut lines = Vec::from_iter(overtaken::what_is_left(&run.watched));
    if run.state().awaits_recovery() || run.state().is_suspended() && details.fleet.is_none() {
        lines.extend(parked::explain(run.state(), &details.run.hints));
    }
    // A pause, a gate or a missing runner takes the headline from a step that is stuck.
    let situation = details.situation();
    let cause = situation.headline(None);
    lines.extend(cause.filter(|cause| !explanation.why.contains(cause)));
    lines.extend(situation.whole_cause(None));
    lines.extend(details.with_work(situation.others(), cluster, usize::MAX, is_news));
    let lines: Vec<String> = lines.iter().take(LISTED).map(|line| text::shown(line)).collect();
    html! { @if !lines.is_empty() { pre.evidence { (lines.join("\n")) } } }
}

fn side_notes(run: &TrackedRun, time: &ClusterTime, details: &RunDetails<'_>) -> Html {
    let view = &run.watched.view;
    let schedule = RunSchedule::of(view);
    let deadlines = schedule.known_deadlines();
    let gates = view.gates.iter().rev();
    // The script shows a decision in the form that it has overtaken.
    let action = format!("/runs/{}/approve", view.state.run);
    let decisions: Vec<(String, String)> = gates
        .filter_map(|gate| {
            let line = decided(&run.watched, gate, gate.decision.as_ref()?);
            Some((PostForm::new(FormKind::Gate, &action, &gate.name).id, line))
        })
        .take(LISTED)
        .collect();
    html! {
        @if !view.state.held.is_empty() {
            section #reverts {
                h2 { "Changes in place" }
                (changes::groups(&change::groups(&run.watched), &run.watched.hints, LISTED))
                @if let Some(age) = details.age_of_pauses() {
                    p.more { (text::shown(&run.watched.hints.complete(&age))) }
                }
            }
        }
        (watch::latest_gaps(&run.watched.watch))
        @if !deadlines.is_empty() {
            section #deadlines {
                h2 { "Deadlines" }
                @for deadline in deadlines.iter().take(LISTED) {
                    details.deadline.near[deadline.warn_at() <= time.now] {
                        summary {
                            b { "in " (time.countdown(deadline.at)) }
                            " " (text::shown(&deadline.what))
                        }
                        p.muted { (moment(deadline.at)) ": " (text::shown(&deadline.consequence)) }
                    }
                }
            }
        }
        @if !decisions.is_empty() {
            section #decisions {
                h2 { "Decisions" }
                ul.changes {
                    @for (form, line) in &decisions { li data-answers=(form) { (text::shown(line)) } }
                }
            }
        }
    }
}
