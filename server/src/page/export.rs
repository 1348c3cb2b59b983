//! A run as one HTML file, for a change ticket or a post-mortem.

use http::header::CONTENT_DISPOSITION;
use http::{HeaderValue, StatusCode};
use maud::{DOCTYPE, Html, html};
use windlass_engine::view::RunView;
use windlass_engine::{Record, RunId};
use windlass_history::report::fleet_audit::ClusterRun;
use windlass_history::report::list::subject;
use windlass_history::report::requests::{requests_in, table};
use windlass_history::report::{change, format};
use windlass_history::run::labels;
use windlass_history::run::model::RunModel;
use windlass_runner::{Failure, no_such_run};

use super::assets::STYLE;
use super::glance::StateLabel;
use super::layout::HTML;
use super::report::report;
use super::times::ClusterTime;
use super::{changes, logbook, text, timeline};
use crate::call::{HttpReply, reply};
use crate::tracker::Tracker;

const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'";

/// A run's report, timeline and logbook as of its last event, with no script and no links to
/// other files. `None` unless the records begin with the start of a run.
///
/// The records and the name of the cluster are shown as they are, so redact them first.
/// `clusters` are the runs of a fleet's clusters.
pub fn html_export(cluster: &str, records: &[Record], clusters: &[ClusterRun]) -> Option<String> {
    let mut run = RunModel::new(RunView::begin(records.first()?)?);
    for record in records {
        run.apply(record);
    }
    let state = &run.view.state;
    let lasts = clusters.iter().filter_map(|it| it.records.last());
    let time = ClusterTime::at(lasts.map(|last| last.at).fold(state.last_at, Ord::max));
    let name = (state.cluster.as_deref() != Some(cluster)).then(|| format!("{cluster}: "));
    let title = text::shown(&format!(
        "{}{} {:#}",
        name.unwrap_or_default(),
        subject(state),
        state.run
    ));
    let document = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(POLICY);
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · windlass" }
                style { (Html::from_already_escaped_const(STYLE)) }
            }
            body { main.export {
                header.heading { div.title {
                    h1 { (title) }
                    (StateLabel::of_model(&run, time.now))
                } }
                @if !state.held.is_empty() {
                    section {
                        h2 { "Changes in place" }
                        div.card { (changes::groups(&change::groups(&run), &run.hints, usize::MAX)) }
                    }
                }
                (report(cluster, &run.view, records, clusters, time.now))
                section { h2 { "Timeline" } (timeline::whole(&time, &run, records, clusters)) }
                section { h2 { "History" } (logbook::whole(records)) }
                (requests(records))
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

/// The same as a file to save.
pub(super) fn download(tracker: &Tracker, run: RunId) -> Result<HttpReply, Failure> {
    let records = tracker.records(run)?;
    let missing = || no_such_run(&format!("{run:#}"));
    let name = tracker
        .runner()
        .run_label(&labels::begin(&records).ok_or_else(missing)?);
    let mut answer = reply(
        StatusCode::OK,
        HTML,
        html_export(&name, &records, &tracker.fleet_runs(&records)?).ok_or_else(missing)?,
    );
    let name = name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-");
    let header = HeaderValue::try_from(format!("attachment; filename=\"{name}-{run:#}.html\""));
    answer
        .headers_mut()
        .insert(CONTENT_DISPOSITION, header.expect("the name is plain"));
    Ok(answer)
}

fn requests(records: &[Record]) -> Html {
    let requests = requests_in(records);
    html! {
        @if !requests.is_empty() {
            section {
                h2 { "Requests" }
                details.card {
                    summary { (format::count(requests.len(), "request")) ", as sent" }
                    pre { (text::verbatim(&table(&requests))) }
                }
            }
        }
    }
}
