//! A fleet's clusters as one table, and its plan.

use maud::{Html, html};
use windlass_history::report::fleet::{FleetRow, FleetRowState, FleetTable};
use windlass_history::report::fleet_plan::strategy;
use windlass_workflows::fleet::{FleetInput, FleetMember, FleetWave};

use super::text;
use super::times::{moment, weekday_and_time};
use super::widgets::NAME_WIDTH;

/// The page of the cluster's run has the rest.
const REASON_WIDTH: usize = 1000;

pub(super) fn table(fleet: &FleetTable) -> Html {
    html! {
        section #clusters {
            h2 { "Clusters" }
            div.card.fleet.stacked {
                table {
                    thead {
                        tr {
                            @for name in ["Wave", "Cluster", "Release", "State", "Starts", "Ends"] {
                                th scope="col" { (name) }
                            }
                        }
                    }
                    tbody { @for row in &fleet.clusters { (line(row)) } }
                }
            }
        }
    }
}

fn line(row: &FleetRow) -> Html {
    let name = text::line(&row.label, NAME_WIDTH);
    let remark = row.remark();
    html! {
        tr {
            td { (text::line(&row.wave, NAME_WIDTH)) }
            th scope="row" {
                @match row.run {
                    Some(run) => { a href={ "/runs/" (run) } data-nav { (name) } }
                    None => { (name) }
                }
            }
            td { (text::line(&row.release(), NAME_WIDTH)) }
            td { span class={ "state " (colour(row.state)) } { (row.state.as_str()) } }
            td data-label="starts" { @if let Some(at) = row.starts_at { (weekday_and_time(at)) } }
            td data-label="ends" { @if let Some(at) = row.ends_at { (weekday_and_time(at)) } }
        }
        @if !remark.is_empty() || !row.earlier_runs.is_empty() {
            tr.remark {
                td {}
                td.reason colspan="5" {
                    (text::line(&remark, REASON_WIDTH))
                    @for run in &row.earlier_runs {
                        " " a href={ "/runs/" (run) } { (format!("earlier run {run:#}")) }
                    }
                }
            }
        }
    }
}

pub(super) const fn colour(state: FleetRowState) -> &'static str {
    match state {
        FleetRowState::Pending | FleetRowState::Paused | FleetRowState::Skipped => "grey",
        FleetRowState::Starting | FleetRowState::Running => "blue",
        FleetRowState::Waiting | FleetRowState::Unknown => "amber",
        FleetRowState::Blocked | FleetRowState::Parked | FleetRowState::Failed => "red",
        FleetRowState::Soaking => "violet",
        FleetRowState::Done => "green",
    }
}

/// The tab "Plan" of a fleet.
pub(super) fn plan(input: &FleetInput) -> Html {
    let warnings = [input.warnings.as_slice(), &input.other_warnings].concat();
    let sections = [("Warnings", &warnings), ("Strategy", &strategy(input))];
    html! {
        div #columns.columns {
            div #primary { @for one in &input.waves { (wave(input, one)) } }
            aside #aside {
                @if !input.digest.is_empty() {
                    section { h2 { "Plan digest" } code { (text::shown(&input.digest)) } }
                }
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
    }
}

fn wave(input: &FleetInput, wave: &FleetWave) -> Html {
    html! {
        section {
            h2 {
                "Wave " (text::line(&wave.name, NAME_WIDTH))
                @if wave.canary { " " span.tag.amber { "canary" } }
            }
            div.card.fleet.stacked {
                table {
                    thead {
                        tr {
                            @for name in ["Cluster", "Releases", "Ends", "Covers"] {
                                th scope="col" { (name) }
                            }
                        }
                    }
                    tbody {
                        @for done in &wave.done {
                            tr {
                                th scope="row" { (text::line(&done.name, NAME_WIDTH)) }
                                td colspan="2" { span.state.green { "done" } }
                                td.reason { (text::line(&done.why, REASON_WIDTH)) }
                            }
                        }
                        @for member in &wave.clusters { (planned(input, member)) }
                    }
                }
            }
        }
    }
}

fn planned(input: &FleetInput, member: &FleetMember) -> Html {
    let forecast = member.forecast.clone().unwrap_or_default();
    let releases: Vec<String> = forecast.from.into_iter().chain(forecast.to).collect();
    let mut covered = input.scope_of(member).lines;
    covered.extend(member.approvals.iter().map(|gate| format!("gate {gate}, in advance")));
    html! {
        tr {
            th scope="row" { (text::line(member.label(), NAME_WIDTH)) }
            td { (text::line(&releases.join(" → "), NAME_WIDTH)) }
            td data-label="ends" { @if let Some(ends) = forecast.ends { (moment(ends)) } }
            td.reason {
                @if let Some(adoption) = member.adopts {
                    p { a href={ "/runs/" (adoption.run) } { (format!("adopted run {:#}", adoption.run)) } }
                }
                @if let Some(windows) = &forecast.windows { p { (text::line(windows, REASON_WIDTH)) } }
                details {
                    summary { "plan " (text::shown(&member.plan)) }
                    ul { @for line in &covered { li { (text::line(line, REASON_WIDTH)) } } }
                }
            }
        }
    }
}
