//! Which cluster, which versions, why, and who decided what.

use maud::{Html, html};
use windlass_engine::view::RunView;
use windlass_engine::{Event, Record};
use windlass_history::report::cluster_history::ClusterHistory;
use windlass_history::report::fleet_audit::{ClusterDecision, ClusterRun, cluster_decisions};
use windlass_history::report::identity::Identities;
use windlass_history::report::logbook::{LogFilter, bound_to};
use windlass_history::report::result::{alerts, end_row, follow_up, interference, left_out_by};
use windlass_history::report::{backups, format};
use windlass_history::run::fleet_input::fleet_input;
use windlass_history::run::labels;
use windlass_history::run::plan_signal::start_reason;
use windlass_history::run::recorded::author;
use windlass_history::run::recorded::fleet_of;
use windlass_history::run::worse::WorseLog;
use windlass_runner::is_file_missing;

use super::fleet;
use crate::page::times::moment;
use crate::page::{logbook, text};

pub(super) fn facts(
    cluster: &str,
    view: &RunView,
    history: &ClusterHistory,
    records: &[Record],
) -> Html {
    let state = &view.state;
    let from = history.hops.first().and_then(|hop| hop.from.as_deref());
    let reached = history.hops.iter().map(|hop| hop.version.as_str());
    let from = from.or_else(|| labels::version(state));
    let versions: Vec<&str> = from.into_iter().chain(reached).collect();
    // A label may be shortened, but only it has the reason of a fleet.
    let own = records.iter().find_map(|record| start_reason(&record.event));
    let labelled = labels::reason(state).filter(|_| own.is_none() || fleet_of(&view.by).is_some());
    let reason = labelled.map(str::to_owned).or(own);
    html! {
        section { dl.card.facts {
            @if let Some(id) = &state.cluster {
                dt { "Cluster" }
                dd { @if cluster != id { (text::shown(cluster)) " " } code { (text::shown(id)) } }
            }
            @if let Some(input) = fleet_input(state) {
                dt { "Fleet" } dd { (text::shown(cluster)) }
                (fleet::facts(&input))
            }
            @if !versions.is_empty() {
                dt { "Versions" } dd { (text::shown(&versions.join(" → "))) }
            }
            @if let Some(reason) = reason { dt { "Reason" } dd { (text::shown(&reason)) } }
            @if history.watch.stage.is_some() {
                dt { "Changes" } dd { "none by this run: it only watched" }
            }
            dt { "Started" } dd { (moment(state.started_at)) " by " (text::shown(&view.by)) }
            dt { @if state.ended.is_some() { "Ended" } @else { "Last event" } }
            dd {
                (moment(state.last_at))
                ", after " (format::duration(state.last_at.since(state.started_at)))
            }
            @if let Some((name, text)) = end_row(state) {
                dt { (name[..1].to_uppercase() + &name[1..]) } dd { (text::shown(&text)) }
            }
            @for line in left_out_by(view) { dt { "Left out" } dd { (text::shown(&line)) } }
            @for line in WorseLog::of(records).now.lines() { dt { "Worse than before" } dd { (text::shown(&line)) } }
            @for line in [interference(state), alerts(state)].concat() { dt { "Warning" } dd { (text::shown(&line)) } }
            @for line in follow_up(state) { dt { "Follow-up" } dd { (text::shown(&line)) } }
            @for line in backups::lines(view, is_file_missing) { dt { "Backup" } dd { (text::shown(&line)) } }
            dt { "Run" } dd { code { (state.run) } }
        } }
    }
}

/// What people decided, in the order of time: answers, stops, takeovers and overrides. For a fleet,
/// that includes the runs of its `clusters`.
pub(super) fn decisions(records: &[Record], clusters: &[ClusterRun]) -> Html {
    let identities = Identities::of(records);
    let mut own = logbook::describe(records);
    own.retain(|line| LogFilter::People.keeps(line));
    let own = own.into_iter().map(|line| ClusterDecision {
        label: "fleet",
        record: line.record,
        text: line.text,
        identity: identities.describe(line.record.seq),
    });
    let mut lines: Vec<ClusterDecision<'_>> = own.chain(cluster_decisions(clusters)).collect();
    lines.retain(|line| !matches!(line.record.event, Event::NoteAdded { .. }));
    if !clusters.is_empty() {
        lines.sort_by_key(|line| line.record.at);
    }
    html! {
        @if !lines.is_empty() {
            section {
                h2 { "Who decided what" }
                div.card.decisions { table { tbody {
                    @for line in &lines {
                        tr {
                            td { (moment(line.record.at)) }
                            @if !clusters.is_empty() { td { (text::shown(line.label)) } }
                            td.who-did { (decision(line)) }
                        }
                    }
                } } }
            }
        }
    }
}

fn decision(line: &ClusterDecision<'_>) -> Html {
    let event = &line.record.event;
    let by = author(event).filter(|by| line.text.starts_with(by));
    let (by, what) = line.text.split_at(by.map_or(0, str::len));
    html! {
        b { (text::shown(by)) } (text::shown(what))
        @if let Some(identity) = &line.identity { " " small { (text::shown(identity)) } }
        @if let Event::GateApproved { seen, plan, .. } = event {
            small { (text::shown(&bound_to(seen.as_deref(), plan.as_deref()))) }
        }
    }
}
