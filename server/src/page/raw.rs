//! The tab "JSON": the run and its events as `status -o json` and `history -o json` print them.

use maud::{Html, html};
use serde_json::{Value, json};
use windlass_engine::view::RunView;
use windlass_engine::{Event, Record};
use windlass_history::report::history::Flattener;
use windlass_history::report::run_details::RunDetails;
use windlass_runner::Failure;

use super::{text, widgets};
use crate::params::Params;

const PER_PAGE: usize = 25;

/// An event may have 4 MiB; the command line and the API give all of it.
const LONGEST_OBJECT: usize = 40_000;

pub(super) fn tab(
    details: &RunDetails<'_>,
    records: &[Record],
    query: &Params,
) -> Result<Html, Failure> {
    let from = widgets::number(query, "from")?.unwrap_or(1);
    let first = from.min(records.len()).saturating_sub(1);
    let end = records.len().min(first + PER_PAGE);
    let link = |index: usize| format!("?from={}#events", index + 1);
    let links = [
        ("Earlier", (first > 0).then(|| link(first.saturating_sub(PER_PAGE)))),
        ("Later", (end < records.len()).then(|| link(end))),
    ];
    let summary = format!("events {} to {end} of {}", first + 1, records.len());
    let objects = objects(&details.run.view, &records[..first], &records[first..end]);
    Ok(html! {
        section #status {
            h2 { "Status" }
            pre.card.json { (indented(&json!(details.object()))) }
        }
        section #events {
            h2 { "Events" }
            div.card { @for object in objects { pre.json { (indented(&object)) } } }
            (widgets::pager(&summary, links))
        }
    })
}

fn indented(value: &Value) -> String {
    text::verbatim(&text::shorten(&format!("{value:#}"), LONGEST_OBJECT))
}

fn objects(view: &RunView, earlier: &[Record], shown: &[Record]) -> Vec<Value> {
    let begins = shown.first().map(|record| record.at);
    let mut flattener = Flattener::default();
    // It takes an attempt's activity from the event that scheduled it.
    for record in earlier {
        if let Event::ActivityScheduled { command, .. } = record.event {
            let ended_at = view.step(command).and_then(|step| step.ended_at);
            if ended_at.is_none() || ended_at >= begins {
                flattener.object(record);
            }
        }
    }
    shown.iter().map(|record| flattener.object(record)).collect()
}
