//! The tab "Now": what `status` and `explain` say, and the open gates.

use maud::{Html, html};
use windlass_engine::RunEnd;
use windlass_engine::view::{StepKind, StepView};
use windlass_history::report::cause::rough;
use windlass_history::report::explain::Explanation;
use windlass_history::report::forecast::Forecast;
use windlass_history::report::progress::ClusterProgress;
use windlass_history::report::result::{follow_up, result};
use windlass_history::report::run_details::RunDetails;
use windlass_history::report::run_option::{OptionPurpose, RunOption};
use windlass_history::report::schedule::RunSchedule;
use windlass_history::report::status::decided;
use windlass_history::report::worse;
use windlass_history::report::{backups, change, parked, recheck, stop};
use windlass_history::run::state::RunState;
use windlass_runner::is_file_missing;

use super::controls::RunForms;
use super::glance::StateLabel;
use super::times::{ClusterTime, moment};
use super::{ahead, changes, fleet, next, progress, text, watch, widgets};
use crate::tracker::TrackedRun;

/// How many lines of evidence, changes or decisions are listed.
const LISTED: usize = 100;

pub(super) fn tab(
    forms: &RunForms<'_>,
    details: &RunDetails<'_>,
    explanation: &Explanation,
) -> Html {
    let RunForms { run, time, .. } = forms;
    let expected = Forecast::of(run.watched.at(time.now)).steps();
    let cluster = details.progress();
    let colour = StateLabel::of_details(details).colour;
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
                (progress::section(&cluster, time))
                article #situation class={ "card need " (colour) } {
                    @match &watching {
                        Some(status) => (watch::situation(status)),
                        None => (situation(forms, details, explanation, &cluster)),
                    }
                    @if let Some(note) = &run.watched.note {
                        p #note.note { b { "Note: " } (text::shown(&note.to_string())) }
                    }
                }
                @if let Some(status) = &watching { (watch::progress(status)) }
                @if let Some(clusters) = &details.fleet { (fleet::table(clusters)) }
                (next::section(run, &cluster))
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

fn situation(
    forms: &RunForms<'_>,
    details: &RunDetails<'_>,
    explanation: &Explanation,
    cluster: &ClusterProgress,
) -> Html {
    let RunForms { run, time, .. } = forms;
    let state = details.state();
    let window = Forecast::of(details.situation()).window();
    // The countdowns have the rest.
    let headline = if state == RunState::WaitingForWindow
        && window.is_some()
        && run.watched.blockers().is_empty()
    {
        "Waiting for a maintenance window."
    } else {
        &explanation.why
    };
    let in_headline = details
        .situation()
        .freeze()
        .filter(|_| state == RunState::Frozen);
    let other_stops = (run.watched.stops_at(time.now)).filter(|stop| Some(*stop) != in_headline);
    html! {
        p.headline { (text::shown(headline)) }
        @for line in details.interference_lines().iter().take(LISTED) {
            p.obstacle { (text::shown(line)) }
        }
        @for line in worse::labelled_lines(&run.watched.worse.now).iter().take(LISTED) {
            p.obstacle { (text::shown(line)) }
        }
        @for stop in other_stops {
            p.obstacle { (text::shown(&stop::describe(stop))) }
        }
        @if run.state().ended.is_none() {
            @let is_blocked = recheck::only_asks_about_findings(&run.watched);
            @if !is_blocked { (evidence(run, details, explanation, cluster)) }
            (widgets::last_recheck(run, LISTED))
            (forms.check_again())
            @if !run.state().is_overtaken() {
                @for gate in details.run.view.open_gates() { (forms.gate(gate)) }
            }
            @if is_blocked { (evidence(run, details, explanation, cluster)) }
            (widgets::needs(run))
            @if details.fleet.is_none() {
                (widgets::next_needed(run))
            } @else if let Some(when) = details.next_needed().filter(|_| details.need().is_none() && !run.state().is_suspended()) {
                p.muted { "Needs a person " (text::shown(&when)) "." }
            }
            @for line in backups::lines(&run.watched.view, is_file_missing) { p.muted { (text::shown(&line)) } }
            @if let Some(window) = &window { div.outlook { (widgets::countdowns(time, window)) } }
        } @else {
            (outcome(run))
        }
    }
}

fn evidence(
    run: &TrackedRun,
    details: &RunDetails<'_>,
    explanation: &Explanation,
    cluster: &ClusterProgress,
) -> Html {
    let is_wait_told = matches!(
        details.state(),
        RunState::Frozen | RunState::WaitingForWindow
    );
    let is_news = |step: &StepView| match step.kind {
        StepKind::Timer { .. } => !is_wait_told,
        StepKind::Activity { .. } | StepKind::Signal { .. } | StepKind::Gate { .. } => {
            step.error.is_some()
                || step.timeout.is_some()
                || !explanation.why.contains(&step.summary)
        }
    };
    // The evidence of `explain` would repeat gates, decisions and interference.
    let lines = if run.state().awaits_recovery()
        || run.state().is_suspended() && details.fleet.is_none()
    {
        parked::explain(run.state(), &details.run.hints)
    } else {
        let cause = details.situation().whole_cause(None);
        let work = details.with_work(details.situation().others(), cluster, usize::MAX, is_news);
        cause.into_iter().chain(work).collect()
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

fn outcome(run: &TrackedRun) -> Html {
    let state = run.state();
    let result = match &state.ended {
        Some(RunEnd::Completed(output)) => result(output),
        Some(RunEnd::Failed(_) | RunEnd::Cancelled(_)) | None => None,
    };
    html! {
        p.muted {
            @if let Some(result) = result { (text::shown(&result)) " · " }
            @if run.watched.watch.stage.is_some() { "watched for " } @else { "after " }
            (rough(state.last_at.since(state.started_at)))
        }
        @for line in [follow_up(state), backups::lines(&run.watched.view, is_file_missing)].concat() {
            p { (text::shown(&run.watched.hints.complete(&line))) }
        }
    }
}

fn side_notes(run: &TrackedRun, time: &ClusterTime) -> Html {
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

fn facts(run: &TrackedRun, time: &ClusterTime, details: &RunDetails<'_>) -> Html {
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
