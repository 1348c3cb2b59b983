//! A run as one HTML file, for a change ticket or a post-mortem.

use maud::{DOCTYPE, Markup, PreEscaped, html};
use windlass_engine::view::RunView;
use windlass_engine::{Record, RunEnd};
use windlass_runner::report::format;
use windlass_runner::report::list::subject;
use windlass_runner::report::result::{follow_up, interference, result};
use windlass_runner::report::status::decided;
use windlass_runner::report::watched::WatchedRun;

use super::assets::STYLE;
use super::glance::StateLabel;
use super::text;
use super::times::{ClusterTime, moment};
use super::{logbook, timeline, widgets};

const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'";

/// A run's whole timeline and logbook as of its last event, with no script and no links to other
/// files. `None` unless the records begin with the start of a run.
///
/// The records are shown as they are, so redact them first.
pub fn html_export(records: &[Record]) -> Option<String> {
    let mut run = WatchedRun::new(RunView::begin(records.first()?)?);
    for record in records {
        run.apply(record);
    }
    let state = &run.view.state;
    let time = ClusterTime::at(state.last_at);
    let title = text::shown(&format!("{} {:#}", subject(state), state.run));
    let document = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(POLICY);
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · windlass" }
                style { (PreEscaped(STYLE)) }
            }
            body { main.export {
                header.heading { div.title {
                    h1 { (title) }
                    (StateLabel::in_situation(&run.at(time.now), false))
                } }
                (summary(&run.view, records.len()))
                @if !state.held.is_empty() {
                    section {
                        h2 { "Not reverted" }
                        div.card { (widgets::temporary_changes(state, &run.hints, usize::MAX)) }
                    }
                }
                section { h2 { "Timeline" } (timeline::whole(&time, &run, records)) }
                section { h2 { "Logbook" } (logbook::whole(records)) }
                p.more {
                    "Written by windlass " (env!("CARGO_PKG_VERSION")) ". This file is not signed; "
                    code { "windlass export " (format!("{:#}", state.run)) " FILE" }
                    " writes one that is."
                }
            } }
        }
    };
    Some(document.into_string())
}

fn summary(view: &RunView, events: usize) -> Markup {
    let state = &view.state;
    let outcome = state.ended.as_ref().and_then(|end| match end {
        RunEnd::Completed(output) => result(output).map(|text| ("Result", text)),
        RunEnd::Failed(error) | RunEnd::Cancelled(error) => Some(("Error", error.clone())),
    });
    html! {
        dl.card.facts {
            dt { "Run" } dd { code { (state.run) } }
            @if let Some(cluster) = &state.cluster {
                dt { "Cluster" } dd { code { (text::shown(cluster)) } }
            }
            dt { "Started" } dd { (moment(state.started_at)) " by " (text::shown(&view.by)) }
            dt { @if state.ended.is_some() { "Ended" } @else { "Last event" } }
            dd {
                (moment(state.last_at))
                ", after " (format::duration(state.last_at.since(state.started_at)))
                " and " (format::count(events, "event"))
            }
            @if let Some((name, text)) = outcome { dt { (name) } dd { (text::shown(&text)) } }
            @for line in interference(state) { dt { "Warning" } dd { (text::shown(&line)) } }
            @for line in follow_up(state) { dt { "Follow-up" } dd { (text::shown(&line)) } }
            @for gate in &view.gates {
                @if let Some(decision) = &gate.decision {
                    dt { "Gate" } dd { (text::shown(&decided(gate, decision))) }
                }
            }
        }
    }
}
