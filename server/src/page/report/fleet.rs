//! The parts of a report that only a fleet has.

use maud::{Html, html};
use windlass_engine::view::RunView;
use windlass_engine::{OpenRun, Record, RunEnd};
use windlass_history::report::cluster_history::ClusterHistory;
use windlass_history::report::fleet::{FleetRow, FleetRowState, FleetTable};
use windlass_history::report::fleet_audit::{ClusterRun, fleet_history};
use windlass_history::run::labels;
use windlass_workflows::fleet::FleetInput;

use crate::page::fleet::colour;
use crate::page::text;
use crate::page::times::moment;

/// Rows for the report's list of facts.
pub(super) fn facts(input: &FleetInput) -> Html {
    html! {
        dt { "Workflow" } dd { (text::shown(&input.workflow)) }
        @if let Some(commit) = &input.commit {
            dt { "File" }
            dd {
                (text::shown(&commit.path)) " at git commit " code { (text::shown(&commit.id)) }
                @if commit.is_modified { ", with changes that were not committed" }
            }
        }
    }
}

/// A row for each run of each cluster. Empty unless the records are a fleet's.
pub(super) fn clusters(view: &RunView, records: &[Record], runs: &[ClusterRun]) -> Html {
    let Some(history) = fleet_history(records) else {
        return Html::default();
    };
    let table = FleetTable::of(&view.state, &history, |_| None, view.state.last_at);
    html! {
        section {
            h2 { "Clusters" }
            div.card.fleet { table {
                thead { tr {
                    @for name in ["Wave", "Cluster", "Releases", "State", "Began", "Ended", "Run", "Remarks"] {
                        th scope="col" { (name) }
                    }
                } }
                tbody {
                    @for row in &table.clusters {
                        @for id in &row.earlier_runs {
                            (line(row, runs.iter().find(|run| run.run == *id), false))
                        }
                        (line(row, runs.iter().find(|run| Some(run.run) == row.run), true))
                    }
                }
            } }
        }
    }
}

fn line(row: &FleetRow, run: Option<&ClusterRun>, is_latest: bool) -> Html {
    let state = run.and_then(|run| OpenRun::fold(&run.records));
    let end = state.as_ref().and_then(|state| state.ended.as_ref());
    html! {
        tr {
            td { (text::shown(&row.wave)) }
            th scope="row" { (text::shown(&row.label)) }
            td { (text::shown(&releases(row, run.zip(state.as_ref())))) }
            td {
                @if is_latest {
                    span class={ "state " (colour(row.state)) } { (row.state.as_str()) }
                } @else {
                    span.state.grey { "earlier run" }
                }
            }
            td { @if let Some(at) = run.and_then(ClusterRun::began_at) { (moment(at)) } }
            td { @if let Some(at) = run.and_then(ClusterRun::ended_at) { (moment(at)) } }
            td { @if let Some(run) = run { code { (format!("{:#}", run.run)) } } }
            td.reason {
                @if !is_latest {
                    @if let Some(RunEnd::Failed(why) | RunEnd::Cancelled(why)) = end { (text::shown(why)) }
                // What an open run is doing is in its own history.
                } @else if row.state != FleetRowState::Running {
                    (text::shown(&row.reason))
                }
                @if run.is_some() && state.is_none() { " The history of this run is missing." }
            }
        }
    }
}

/// The releases that the run has gone through. Until it has completed, they are only planned.
fn releases(row: &FleetRow, run: Option<(&ClusterRun, &OpenRun)>) -> String {
    let (from, to) = match run {
        Some((_, state)) => (labels::version(state), labels::target(state)),
        None => (row.from.as_deref(), row.to.as_deref()),
    };
    let mut releases = Vec::from_iter(from.map(str::to_owned));
    let completed = run.filter(|(_, state)| matches!(state.ended, Some(RunEnd::Completed(_))));
    if let Some((run, _)) = completed {
        let hops = ClusterHistory::of(&run.records).hops;
        releases.extend(hops.into_iter().map(|hop| hop.version));
    }
    releases.extend(to.map(str::to_owned));
    releases.dedup();
    let is_planned = completed.is_none() && releases.len() > 1;
    releases.join(" → ") + if is_planned { " (planned)" } else { "" }
}
