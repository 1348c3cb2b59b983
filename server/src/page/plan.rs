//! The tab "Plan": what was approved when the run started.

use std::time::Duration;

use maud::{Html, html};
use windlass_engine::{Effect, Record};
use windlass_history::report::cause::rough;
use windlass_history::report::forecast::Forecast;
use windlass_history::report::format;
use windlass_history::report::plan::warnings;
use windlass_history::run::model::RunModel;
use windlass_history::run::plan_signal::plan_in;
use windlass_runner::Failure;
use windlass_workflows::{Plan, PlannedStep};

use super::times::{ClusterTime, moment};
use super::{text, widgets};
use crate::params::Params;

const PER_PAGE: usize = 200;

pub(super) fn tab(
    time: &ClusterTime,
    run: &RunModel,
    records: &[Record],
    query: &Params,
) -> Result<Html, Failure> {
    if let Some(fleet) = &run.fleet {
        return Ok(super::fleet::plan(&fleet.progress.input));
    }
    let Some(plan) = records.iter().rev().find_map(|record| plan_in(&record.event)) else {
        return Ok(html! {
            section.card.empty {
                h2 { "This run has no plan" }
                p { "The " a href="timeline" { "timeline" } " shows the steps it has taken." }
            }
        });
    };
    let reached = Forecast::of(run.at(time.now)).reached();
    let is_open = run.view.state.ended.is_none();
    let pages = plan.steps.len().div_ceil(PER_PAGE).max(1);
    let page = widgets::number(query, "page")?.unwrap_or(1).clamp(1, pages);
    let links = [
        ("Earlier", (page > 1).then(|| format!("?page={}", page - 1))),
        ("Later", (page < pages).then(|| format!("?page={}", page + 1))),
    ];
    let steps = (1..).zip(&plan.steps).skip((page - 1) * PER_PAGE);
    Ok(html! {
        div #columns.columns {
            section #primary {
                h2 { "Steps" }
                ol.card.rows {
                    @for (number, planned) in steps.take(PER_PAGE) {
                        (step(number, planned, is_open && number == reached))
                    }
                }
                (widgets::pager(&format::count(plan.steps.len(), "step"), links))
            }
            aside #aside { (notes(&plan, run.consent.digest.as_deref())) }
        }
    })
}

fn step(number: usize, step: &PlannedStep, is_current: bool) -> Html {
    let length = |seconds: u64| rough(Duration::from_secs(seconds));
    html! {
        li.planned.current[is_current] id={ "planned-" (number) } {
            small { (number) }
            div {
                p {
                    span { (text::shown(&step.summary)) }
                    @if is_current { " " span.state.blue { "now" } }
                    @if step.class != Effect::Observe {
                        " " span.tag.red[matches!(step.class, Effect::Once | Effect::Irreversible)] {
                            (format::effect(step.class))
                        }
                    }
                    @if step.gate.is_some() { " " span.tag.amber { "needs approval" } }
                }
                @if !step.requests.is_empty() {
                    details {
                        summary data-nav { (format::count(step.requests.len(), "request")) }
                        pre { (text::shown(&step.requests.join("\n"))) }
                    }
                }
            }
            small {
                @if step.p50_seconds >= 60 {
                    b { (length(step.p50_seconds)) } ", " (step.p90_label()) " "
                    (length(step.p90_seconds))
                    @if let Some(at) = step.expected_at { br; (moment(at)) }
                } @else if step.is_gate() {
                    @if let Some(at) = step.expected_at { (moment(at)) }
                }
            }
        }
    }
}

fn notes(plan: &Plan, approved_digest: Option<&str>) -> Html {
    let windows = plan.calendar.iter();
    let windows: Vec<String> =
        windows.map(|calendar| format!("{} ({})", calendar.summary(), calendar.zone)).collect();
    let pools = plan.nodes.iter();
    let nodes: Vec<String> =
        pools.map(|(pool, nodes)| format!("{pool}: {}", nodes.join(", "))).collect();
    let operators: Vec<String> = plan.operators.iter().map(ToString::to_string).collect();
    let sections = [
        ("Warnings", &warnings(plan)),
        ("Operators", &operators),
        ("Resolved", &plan.facts),
        ("Windows", &windows),
        ("Nodes", &nodes),
        ("Temporary changes", &plan.restores),
        ("On the runner's machine", &plan.local),
        ("Estimates", &plan.reckoned_from),
    ];
    html! {
        section { h2 { "Plan digest" } code { (text::shown(approved_digest.unwrap_or(&plan.digest))) } }
        @for (title, lines) in sections {
            @if !lines.is_empty() {
                section {
                    h2 { (title) }
                    ul.changes { @for line in lines { li { (text::shown(line)) } } }
                }
            }
        }
    }
}
