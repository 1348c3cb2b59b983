//! Puts a report together.

use maud::{Html, html};
use windlass_engine::view::RunView;
use windlass_engine::{Record, Timestamp};
use windlass_history::report::cluster_history::ClusterHistory;
use windlass_history::report::fleet_audit::ClusterRun;
use windlass_history::report::schedule::RunSchedule;
use windlass_history::report::setbacks::Setback;

use super::sections::Sections;
use super::{fleet, header};
use crate::page::watch;

pub(in crate::page) fn report(
    cluster: &str,
    view: &RunView,
    records: &[Record],
    clusters: &[ClusterRun],
    now: Timestamp,
) -> Html {
    let history = ClusterHistory::of(records);
    let schedule = RunSchedule::of(view);
    let sections = Sections {
        history: &history,
        setbacks: &Setback::all(records, &history),
        calendar: schedule.calendar().filter(|one| !one.has_only_blackouts()),
        now: view.ended_at.unwrap_or(now),
    };
    html! {
        (header::facts(cluster, view, &history, records))
        (fleet::clusters(view, records, clusters))
        (header::decisions(records, clusters))
        (watch::report(&history.watch))
        @if history.is_empty() { (sections.holds()) } @else { (sections.draw()) }
    }
}
