//! Pieces that several pages share.

use std::time::Duration;

use maud::{Html, html};
use windlass_engine::view::{GateView, StepKind, StepView};
use windlass_engine::{OpenRun, Timestamp};
use windlass_history::local_time;
use windlass_history::report::cause::{is_background_timer, rough};
use windlass_history::report::explain::{Explanation, explain};
use windlass_history::report::forecast::{Forecast, TimeRemaining, WindowOutlook};
use windlass_history::report::gate_facts::GateFact;
use windlass_history::report::progress::{self, ClusterProgress};
use windlass_history::report::run_option::RunOption;
use windlass_history::report::unfinished::Alarm;
use windlass_history::report::{format, rollout};
use windlass_history::run::labels;
use windlass_history::run::recorded::is_about_findings;
use windlass_runner::Failure;

use super::glance::StateLabel;
use super::text;
use super::times::{ClusterTime, moment};
use crate::params::Params;
use crate::tracker::{TrackedRun, Tracker};

/// Long enough for a cluster's id and for the context names that `oc login` makes.
pub(super) const NAME_WIDTH: usize = 80;

/// What fits on one line of a wide screen.
const LINE_WIDTH: usize = 140;

/// Enough for a ticket's number and title.
const REASON_WIDTH: usize = 40;

/// A shorter countdown is highlighted.
const NEAR: Duration = Duration::from_mins(30);

/// The run's cluster as a link to the run, then its short id, workflow and releases.
pub(super) fn identity(cluster: &str, state: &OpenRun) -> Html {
    html! {
        div.who {
            a href={ "/runs/" (state.run) } data-nav { (text::line(cluster, NAME_WIDTH)) }
            small { (format!("{:#}", state.run)) " · " (text::line(&progress::purpose_of(state), NAME_WIDTH)) }
        }
    }
}

/// The step that best says what the run is doing: a gate, else work, else a wait.
pub(super) fn main_step(run: &TrackedRun) -> Option<&StepView> {
    let rank = |step: &&StepView| match step.kind {
        StepKind::Gate { .. } => 0,
        StepKind::Activity { .. } => 1,
        StepKind::Timer { .. } | StepKind::Signal { .. } => 2,
    };
    let steps = run.watched.at(run.now()).steps().into_iter();
    steps.filter(|step| !is_background_timer(step)).min_by_key(rank)
}

/// An open run on one line.
pub(super) fn open_line(tracker: &Tracker, run: &TrackedRun) -> Html {
    let time = ClusterTime::of(run);
    let details = tracker.details(run);
    let Explanation { headline, why, .. } = explain(&details, None);
    // What comes before the colon repeats the state beside it.
    let why = match why.split_once(": ") {
        Some((_, cause)) if headline == why => cause,
        Some(_) | None => &headline,
    };
    let (done, all) = Forecast::of(run.watched.at(time.now)).work();
    html! {
        li.line id={ "run-" (run.state().run) } {
            (identity(&run.cluster, run.state()))
            (StateLabel::of_details(&details))
            (start_time(run.state()))
            p { (text::line(why, LINE_WIDTH)) }
            @if all > 0 { progress value=(done) max=(all) aria-label="Progress" {} }
        }
    }
}

/// Only the list of runs has room to show it.
fn start_time(state: &OpenRun) -> Html {
    html! { small.started { (moment(state.started_at)) } }
}

/// An ended run on one line.
pub(super) fn ended_line(tracker: &Tracker, state: &OpenRun) -> Html {
    let cluster = tracker.runner().run_label(state);
    let followed = tracker.followed(state.run);
    let alarms = followed.map_or_default(|run| Alarm::of(&run.watched, run.now()));
    html! {
        li.line id={ "run-" (state.run) } {
            (identity(&cluster, state))
            (StateLabel::of_any(tracker, state))
            (start_time(state))
            p {
                @for alarm in &alarms { b { (text::line(&alarm.text, LINE_WIDTH)) } " " }
                @if let Some(reason) = labels::reason(state) { (text::line(reason, REASON_WIDTH)) " · " }
                (moment(state.last_at)) ", after " (rough(state.last_at.since(state.started_at)))
                @if !state.held.is_empty() {
                    "; " (format::count(state.held.len(), "change")) " not reverted"
                }
            }
        }
    }
}

/// Progress against the plan, and the window; nothing for a run with neither.
pub(super) fn outlook(run: &TrackedRun, time: &ClusterTime) -> Html {
    let forecast = Forecast::of(run.watched.at(time.now));
    html! {
        div.outlook {
            (work_left(run, &forecast))
            @if let Some(window) = forecast.window() { (countdowns(time, &window)) }
        }
    }
}

fn work_left(run: &TrackedRun, forecast: &Forecast<'_>) -> Html {
    let (done, all) = forecast.work();
    let mut facts = Vec::from_iter(ClusterProgress::of(&run.watched, run.now()).brief());
    if let TimeRemaining::Ends(_) = run.watched.at(run.now()).time_remaining() {
        let left = rough(Duration::from_secs(all - done));
        facts.push(format!("about {left} of work left"));
    }
    html! {
        @if all > 0 {
            div.progress {
                progress value=(done) max=(all) aria-label="Progress" {}
                small { (text::shown(&facts.join(" · "))) }
            }
        }
    }
}

/// Countdowns to the window's start, the latest safe start and the window's end.
pub(super) fn countdowns(time: &ClusterTime, outlook: &WindowOutlook) -> Html {
    let WindowOutlook { window, latest_start } = outlook;
    let countdown = |name: &str, at: Timestamp, purpose: &str| {
        let left = at.since(time.now);
        let when = progress::when(at, time.now);
        html! {
            div.near[left < NEAR] {
                dt { (name) }
                dd {
                    b { "in " (time.countdown(at)) }
                    small { (when) (text::line(purpose, LINE_WIDTH)) }
                }
            }
        }
    };
    html! {
        dl.countdowns {
            @if window.begins > time.now { (countdown("Window opens", window.begins, "")) }
            @if !window.is_endless(time.now) { (countdown("Window ends", window.ends, "")) }
            @if let Some((step, at)) = latest_start {
                (countdown("Latest safe start", *at, &format!(", to {step}")))
            }
        }
    }
}

/// An open gate's text, and what its decision needs.
pub(crate) fn gate_question(run: &TrackedRun, gate: &GateView) -> Html {
    let time = ClusterTime::of(run);
    let facts = GateFact::all(&run.watched, gate, time.now);
    let question = run.watched.hints.complete(&gate.text);
    html! {
        p.muted {
            @if is_about_findings(&gate.name) { "The run's question" }
            @else { "Gate " b { (text::shown(&gate.name)) } }
            @if let Some(at) = gate.opened_at { ", open for " (time.age(at)) }
        }
        blockquote { (text::with_links(&local_time::local_times(&question))) }
        dl.gate-facts {
            @for group in facts.chunk_by(|one, next| one.topic == next.topic) {
                dt { (group[0].topic) }
                @for fact in group {
                    dd.grave[fact.is_warning] {
                        (text::shown(&fact.text))
                        @if let Some(at) = fact.as_of { small { " as of " (time.age(at)) " ago" } }
                    }
                }
            }
        }
    }
}

/// How far the cluster is with the current step: its rollouts, or else what it reports.
pub(super) fn observations(run: &TrackedRun, limit: usize) -> Html {
    if run.watched.watch_status(run.now()).is_some_and(|watch| !watch.sees_cluster()) {
        return Html::default();
    }
    let situation = run.watched.at(run.now());
    let mut rollouts = situation.rollouts();
    // The outlook counts those.
    let cluster = ClusterProgress::of(&run.watched, situation.now);
    rollouts.retain(|it| cluster.pool(&it.pool).is_none());
    let titles = rollouts
        .iter()
        .flat_map(|pool| rollout::table(pool, situation.now, None, 0).into_iter().take(1));
    let lines: Vec<String> = titles.chain(situation.others()).take(limit).collect();
    html! { ul.evidence { @for line in lines { li { (text::line(&line, 2 * LINE_WIDTH)) } } } }
}

/// The options of `explain`: commands to type with their effects, and advice.
pub(super) fn commands<'a>(options: impl Iterator<Item = &'a RunOption>) -> Html {
    html! {
        ul.commands {
            @for option in options {
                li {
                    @if let Some(effect) = &option.effect {
                        code.command { (text::verbatim(&option.text)) }
                        small { (text::shown(effect)) }
                    } @else if option.runs_windlass() {
                        code.command { (text::verbatim(&option.text)) }
                    } @else {
                        p { (text::shown(&option.text)) }
                    }
                }
            }
        }
    }
}

/// A whole number in the address.
pub(super) fn number(query: &Params, name: &str) -> Result<Option<usize>, Failure> {
    let wrong = |text: &str| {
        let message = format!("{name}={text} in the address is not a whole number");
        Failure::usage(message, "correct it, or leave it out")
    };
    let parse = |text: &str| text.parse().map_err(|_| wrong(text));
    query.get(name).map(parse).transpose()
}

/// The value of a filter in the address, which must be one of its choices.
pub(super) fn choice<'a>(
    query: &'a Params,
    name: &str,
    choices: &[(&str, &str)],
) -> Result<Option<&'a str>, Failure> {
    match query.get(name) {
        Some(value) if !choices.iter().any(|(known, _)| *known == value) => {
            let known: Vec<&str> = choices.iter().map(|(known, _)| *known).collect();
            Err(Failure::usage(
                format!("{name}={value} in the address is not a known filter"),
                format!("use one of: {}", known.join(", ")),
            ))
        }
        value => Ok(value),
    }
}

/// A list to choose a filter from. `choices` are values and their labels.
pub(super) fn select(label: &str, name: &str, query: &Params, choices: &[(&str, &str)]) -> Html {
    select_with("all", label, name, query, choices)
}

/// `default` names what is shown without a choice.
pub(super) fn select_with(
    default: &str,
    label: &str,
    name: &str,
    query: &Params,
    choices: &[(&str, &str)],
) -> Html {
    html! {
        label {
            span { (label) }
            select name=(name) {
                option value="" { (default) }
                @for (value, label) in choices {
                    option value=(value) selected[query.get(name) == Some(value)] { (label) }
                }
            }
        }
    }
}

pub(super) fn search_field(query: &Params) -> Html {
    html! {
        label.grow {
            span { "Search" }
            input #search type="search" name="q" value=[query.get("q")];
        }
    }
}

/// A relative address that keeps the filters named in `kept`, and sets `name`.
pub(super) fn address_with(query: &Params, kept: &[&str], name: &str, value: usize) -> String {
    let kept = kept.iter().filter_map(|key| Some((key, query.get(key)?)));
    let mut address = form_urlencoded::Serializer::new(String::new());
    address.extend_pairs(kept);
    format!("?{}", address.append_pair(name, &value.to_string()).finish())
}

/// Links to the neighbouring pages of a list.
pub(super) fn pager(summary: &str, links: [(&str, Option<String>); 2]) -> Html {
    html! {
        nav.pager aria-label="More" {
            span { (summary) }
            @for (label, address) in links {
                @if let Some(address) = address { a.button href=(address) { (label) } }
            }
        }
    }
}
