//! Puts a report together.

use maud::{Html, html};
use windlass_engine::view::RunView;
use windlass_engine::{Record, Timestamp};
use windlass_history::report::fleet_audit::ClusterRun;
use windlass_history::report::schedule::RunSchedule;
use windlass_history::report::setbacks::Setback;
use windlass_history::report::step::traced_history;

use super::sections::Sections;
use super::{fleet, header, nodes};
use crate::page::watch;

/// Where a report is read. A file has no links.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::page) enum ReportPlace {
    Page,
    File,
}

pub(in crate::page) fn report(
    cluster: &str,
    view: &RunView,
    records: &[Record],
    clusters: &[ClusterRun],
    now: Timestamp,
    place: ReportPlace,
) -> Html {
    let is_linked = place == ReportPlace::Page;
    let history = traced_history(records);
    let schedule = RunSchedule::of(view);
    let sections = Sections {
        history: &history,
        setbacks: &Setback::all(records, &history),
        calendar: schedule.calendar().filter(|one| !one.has_only_blackouts()),
        now: view.ended_at.unwrap_or(now),
    };
    html! {
        (header::facts(cluster, view, &history, records))
        (fleet::clusters(view, records, clusters, is_linked))
        (header::decisions(records, clusters))
        (watch::report(&history.watch))
        @if history.is_empty() { (sections.holds()) } @else { (sections.draw()) }
        (nodes::table(&history.nodes, is_linked))
    }
}
