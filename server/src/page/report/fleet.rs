//! The parts of a report that only a fleet has.

use maud::{Html, html};
use windlass_engine::view::RunView;
use windlass_engine::{Event, OpenRun, Record, RunEnd};
use windlass_history::report::cluster_history::ClusterHistory;
use windlass_history::report::fleet::{FleetRow, FleetRowState, FleetTable};
use windlass_history::report::fleet_audit::{ClusterRun, fleet_history};
use windlass_history::report::progress::{ClusterProgress, PartProgress};
use windlass_history::run::labels;
use windlass_history::run::model::RunModel;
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
pub(super) fn clusters(
    view: &RunView,
    records: &[Record],
    runs: &[ClusterRun],
    is_linked: bool,
) -> Html {
    let Some(history) = fleet_history(records) else {
        return Html::default();
    };
    let state_of = |id| OpenRun::fold(&runs.iter().find(|run| run.run == id)?.records);
    let open = |id| state_of(id).filter(|state| state.ended.is_none());
    let table = FleetTable::of(&view.state, &history, open, view.state.last_at);
    let table = table.with_leftovers(state_of);
    html! {
        section {
            h2 { "Clusters" }
            div.card.fleet.stacked { table {
                thead { tr {
                    @for name in ["Wave", "Cluster", "Releases", "State", "Began", "Ended", "Run", "Remarks"] {
                        th scope="col" { (name) }
                    }
                } }
                tbody {
                    @for row in &table.clusters {
                        @for id in &row.earlier_runs {
                            (line(row, runs.iter().find(|run| run.run == *id), false, is_linked))
                        }
                        (line(row, runs.iter().find(|run| Some(run.run) == row.run), true, is_linked))
                    }
                }
            } }
        }
    }
}

fn line(row: &FleetRow, run: Option<&ClusterRun>, is_latest: bool, is_linked: bool) -> Html {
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
            td data-label="began" { @if let Some(at) = run.and_then(ClusterRun::began_at) { (moment(at)) } }
            td data-label="ended" { @if let Some(at) = run.and_then(ClusterRun::ended_at) { (moment(at)) } }
            td data-label="run" {
                @if let Some(run) = run {
                    @let id = html! { code { (format!("{:#}", run.run)) } };
                    @if is_linked { a href={ "/runs/" (run.run) "/report" } { (id) } } @else { (id) }
                }
            }
            td.reason {
                @if !is_latest {
                    @if let Some(RunEnd::Failed(why) | RunEnd::Cancelled(why)) = end { (text::shown(why)) }
                // What an open run is doing is in its own history.
                } @else if row.state != FleetRowState::Running {
                    (text::shown(&row.remark()))
                }
                @if let Some(reached) = run.and_then(half_way) { p { (text::shown(&reached)) } }
                @if run.is_some() && state.is_none() { " The history of this run is missing." }
            }
        }
    }
}

/// How far a run has got that has changed its cluster, and has ended before its goal.
fn half_way(run: &ClusterRun) -> Option<String> {
    let ended = run.began_at().and(run.ended_at())?;
    if matches!(run.records.last()?.event, Event::RunCompleted { .. }) {
        return None;
    }
    let mut model = RunModel::new(RunView::begin(run.records.first()?)?);
    for record in &run.records {
        model.apply(record);
    }
    let parts = ClusterProgress::of(&model, ended).parts;
    let parts: Vec<String> = parts.iter().map(PartProgress::brief).collect();
    (!parts.is_empty()).then(|| format!("At its end: {}.", parts.join("; ")))
}

/// The releases that the run has gone through. Until it has begun, they are only planned.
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
    let note = match run.and_then(|(run, _)| run.began_at()) {
        _ if completed.is_some() || releases.len() < 2 => "",
        Some(_) => " (not finished)",
        None => " (planned)",
    };
    releases.join(" → ") + note
}
