//! The tab "Now": what `status` and `explain` say, and the open gates.

use std::time::Duration;

use maud::{Markup, html};
use windlass_engine::{Effect, RunEnd};
use windlass_runner::report::backups;
use windlass_runner::report::cause::rough;
use windlass_runner::report::change;
use windlass_runner::report::explain::Explanation;
use windlass_runner::report::forecast::{ExpectedStep, Forecast};
use windlass_runner::report::parked;
use windlass_runner::report::result::{follow_up, result};
use windlass_runner::report::run_details::RunDetails;
use windlass_runner::report::run_option::{OptionPurpose, RunOption};
use windlass_runner::report::schedule::RunSchedule;
use windlass_runner::report::status::decided;

use super::ahead;
use super::changes;
use super::controls::RunForms;
use super::fleet;
use super::glance::StateLabel;
use super::text;
use super::times::{ClusterTime, moment};
use super::watch;
use super::widgets;
use crate::tracker::TrackedRun;

const NEXT_STEPS: usize = 5;

/// How many lines of evidence, changes or decisions are listed.
const LISTED: usize = 100;

pub(super) fn tab(
    forms: &RunForms<'_>,
    details: &RunDetails<'_>,
    explanation: &Explanation,
) -> Markup {
    let RunForms { run, time, .. } = forms;
    let expected = Forecast::of(run.watched.at(time.now)).steps();
    let colour = StateLabel::of(run).colour;
    let has_rule = forms.rights.rule.applies();
    let watching = if run.state().is_suspended() {
        None
    } else {
        details.watch_status()
    };
    let works = |option: &&RunOption| !(has_rule && option.purpose == OptionPurpose::Approve);
    html! {
        div #columns.columns {
            div #primary {
                article #situation class={ "card need " (colour) } {
                    @match &watching {
                        Some(status) => (watch::situation(status)),
                        None => (situation(forms, details, explanation)),
                    }
                }
                @if let Some(status) = &watching { (watch::progress(status)) }
                @if let Some(clusters) = &details.fleet { (fleet::table(clusters)) }
                @if !expected.is_empty() { (next_steps(run, &expected)) }
                (ahead::section(forms, &expected))
                section #options {
                    h2 { "In a terminal" }
                    div.card { (forms.commands(explanation.options.iter().filter(works))) }
                }
            }
            aside #aside { (side_notes(run, time)) (facts(run, time, details)) }
        }
    }
}

fn situation(forms: &RunForms<'_>, details: &RunDetails<'_>, explanation: &Explanation) -> Markup {
    let RunForms { run, time, .. } = forms;
    html! {
        p.headline { (text::shown(&explanation.why)) }
        @for line in details.interference_lines().iter().take(LISTED) {
            p.obstacle { (text::shown(line)) }
        }
        @for line in details.stop_lines() {
            p.obstacle { (text::shown(&line)) }
        }
        @if run.state().ended.is_none() {
            (evidence(run, details, explanation))
            @if !run.state().is_overtaken() {
                @for gate in details.run.view.open_gates() { (forms.gate(gate)) }
            }
            (widgets::next_needed(run))
            @for line in backups::lines(&run.watched.view) { p.muted { (text::shown(&line)) } }
            (widgets::outlook(run, time))
        } @else {
            (outcome(run))
        }
    }
}

fn evidence(run: &TrackedRun, details: &RunDetails<'_>, explanation: &Explanation) -> Markup {
    // The evidence of `explain` would repeat gates, decisions and interference.
    let lines =
        if run.state().awaits_recovery() || run.state().is_suspended() && details.fleet.is_none() {
            parked::explain(run.state(), &details.run.hints)
        } else {
            let cause = details.situation().whole_cause(None);
            cause
                .into_iter()
                .chain(details.evidence(usize::MAX))
                .collect()
        };
    let obstacle = run.obstacle();
    let obstacle = obstacle.filter(|obstacle| !explanation.headline.contains(*obstacle));
    let lines: Vec<String> = lines
        .iter()
        .take(LISTED)
        .map(|line| text::shown(line))
        .collect();
    html! {
        @if let Some(cancel) = &details.run.view.cancel {
            p {
                "Being cancelled by " (text::shown(&cancel.by))
                @if let Some(reason) = &cancel.reason { ": " (text::shown(reason)) }
            }
        }
        @if let Some(obstacle) = obstacle { p.obstacle { (text::shown(obstacle)) } }
        @if !lines.is_empty() { pre.evidence { (lines.join("\n")) } }
    }
}

fn outcome(run: &TrackedRun) -> Markup {
    let state = run.state();
    let result = match &state.ended {
        Some(RunEnd::Completed(output)) => result(output),
        Some(RunEnd::Failed(_) | RunEnd::Cancelled(_)) | None => None,
    };
    html! {
        p.muted {
            @if let Some(result) = result { (text::shown(&result)) " · " }
            @match run.watched.at(state.last_at).place_in_plan() {
                Some(place) => { (place) " steps in " }
                None if run.watched.watch.stage.is_some() => { "watched for " }
                None => { (run.watched.view.steps_done()) " steps in " }
            }
            (rough(state.last_at.since(state.started_at)))
        }
        @for line in [follow_up(state), backups::lines(&run.watched.view)].concat() {
            p { (text::shown(&run.watched.hints.complete(&line))) }
        }
    }
}

fn next_steps(run: &TrackedRun, expected: &[ExpectedStep<'_>]) -> Markup {
    let is_long = |step: &ExpectedStep<'_>| step.takes > Duration::from_secs(60);
    let matters = |step: &&ExpectedStep<'_>| {
        let gate = step.planned.gate.as_ref();
        let will_ask = gate.is_some_and(|gate| !run.state().approved.contains(gate));
        is_long(step) || will_ask || step.planned.class != Effect::Observe
    };
    html! {
        section #next {
            h2 { "Next" }
            ol.card.rows {
                @for step in expected.iter().filter(matters).take(NEXT_STEPS) {
                    li.next {
                        small { (moment(step.at)) }
                        span { (text::shown(&step.planned.summary)) }
                        @if is_long(step) { small { "about " (rough(step.takes)) } }
                    }
                }
            }
            @if let Some(ends) = Forecast::of(run.watched.at(run.now())).ends() {
                p.more {
                    @if run.watched.at(run.now()).trouble().is_some() {
                        "These times hold only if the run gets going now. "
                    } @else {
                        "If it goes on as planned from now, the run ends at "
                        (moment(ends)) ". "
                    }
                    a href={ "/runs/" (run.state().run) "/timeline" } { "Show all steps" }
                }
            }
        }
    }
}

fn side_notes(run: &TrackedRun, time: &ClusterTime) -> Markup {
    let view = &run.watched.view;
    let schedule = RunSchedule::of(view);
    let deadlines = schedule.known_deadlines();
    let gates = view.gates.iter().rev();
    let decisions: Vec<String> = gates
        .filter_map(|gate| Some(decided(gate, gate.decision.as_ref()?)))
        .take(LISTED)
        .collect();
    html! {
        @if !view.state.held.is_empty() {
            section #reverts {
                h2 { "Changes in place" }
                (changes::groups(&change::groups(&run.watched), &run.watched.hints, LISTED))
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
                ul.changes { @for line in decisions { li { (text::shown(&line)) } } }
            }
        }
    }
}

fn facts(run: &TrackedRun, time: &ClusterTime, details: &RunDetails<'_>) -> Markup {
    let state = run.state();
    let worker = details.worker.filter(|_| state.ended.is_none());
    html! {
        section #facts {
            h2 { "Details" }
            dl.facts {
                dt { "Run" } dd { code { (state.run) } }
                @if let Some(cluster) = &state.cluster {
                    dt { "Cluster id" } dd { code { (text::shown(cluster)) } }
                }
                dt { "Workflow" }
                dd { "revision " (state.revision) ", windlass " (text::shown(&details.run.view.build)) }
                @if let Some(worker) = worker {
                    dt { "Open for" } dd { (time.age(state.started_at)) }
                    dt { "Runner" } dd { "pid " (worker.pid) " on " (text::shown(&worker.host)) }
                }
            }
        }
    }
}
