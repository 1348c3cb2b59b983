//! A run's downloads: one HTML file for a change ticket or a post-mortem, and its signed history.

use axum::response::{IntoResponse as _, Response};
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use maud::{DOCTYPE, Html, html};
use windlass_engine::archive::Redactor;
use windlass_engine::view::RunView;
use windlass_engine::{Record, RunId};
use windlass_history::report::fleet_audit::ClusterRun;
use windlass_history::report::list::subject;
use windlass_history::report::requests::{requests_in, table};
use windlass_history::report::{change, format};
use windlass_history::run::labels;
use windlass_history::run::model::RunModel;
use windlass_runner::export::{ExportSource, SigningKey, refused};
use windlass_runner::{Failure, no_such_run, unblocked};

use super::assets::STYLE;
use super::glance::StateLabel;
use super::report::{ReportPlace, report};
use super::times::ClusterTime;
use super::{changes, logbook, text, timeline};
use crate::tracker::Tracker;

const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'";

/// A run's report, timeline and logbook as of its last event, with no script and no links to
/// other files. `None` unless the records begin with the start of a run.
///
/// The records and the name of the cluster are shown as they are, so redact them first.
/// `clusters` are the runs of a fleet's clusters.
pub fn html_export(cluster: &str, records: &[Record], clusters: &[ClusterRun]) -> Option<String> {
    html_with_notes(cluster, records, clusters, &Html::default())
}

fn html_with_notes(
    cluster: &str,
    records: &[Record],
    clusters: &[ClusterRun],
    notes: &Html,
) -> Option<String> {
    let mut run = RunModel::new(RunView::begin(records.first()?)?);
    for record in records {
        run.apply(record);
    }
    let state = &run.view.state;
    let lasts = clusters.iter().filter_map(|it| it.records.last());
    let time = ClusterTime::at(lasts.map(|last| last.at).fold(state.last_at, Ord::max));
    let name = (state.cluster.as_deref() != Some(cluster)).then(|| format!("{cluster}: "));
    let title =
        text::shown(&format!("{}{} {:#}", name.unwrap_or_default(), subject(state), state.run));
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
                        div.card {
                            (changes::ending(state, &run.hints))
                            (changes::groups(&change::groups(&run), &run.hints, usize::MAX))
                        }
                    }
                }
                (report(cluster, &run.view, records, clusters, time.now, ReportPlace::File))
                section { h2 { "Timeline" } (timeline::whole(&time, &run, records, clusters)) }
                section { h2 { "History" } (logbook::whole(records)) }
                (notes)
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

/// The page of [`html_export`] as a file to save, with the notes after the run's end.
pub(super) fn download(tracker: &Tracker, run: &str) -> Result<Response, Failure> {
    let run = tracker.resolve(run)?;
    let records = tracker.records(run)?;
    let missing = || no_such_run(&format!("{run:#}"));
    let name = tracker.runner().run_label(&labels::begin(&records).ok_or_else(missing)?);
    let clusters = tracker.fleet_runs(&records)?;
    let notes = logbook::notes_after_end(tracker, run);
    let page = html_with_notes(&name, &records, &clusters, &notes).ok_or_else(missing)?;
    Ok(attachment("text/html; charset=utf-8", page.into(), &format!("{name}-{run:#}.html")))
}

/// What `windlass export` writes. The tracker shows a fleet only to those who may view all its
/// clusters.
pub(super) async fn signed(tracker: &Tracker, run: &str) -> Result<Response, Failure> {
    let run = tracker.resolve(run)?;
    let name = tracker.run(run)?.cluster.clone();
    tracker.drivers.refuse_if_away()?;
    let runner = tracker.runner().clone();
    let text = unblocked(move || {
        let key = SigningKey::of(runner.journal_dir()?)?;
        let warn = |line: &str| tracing::warn!("{line}");
        let source = ExportSource::new(&runner, &runner.view()?, run, &key, &warn)?;
        let redactor = Redactor::new(&[]).map_err(|error| refused(error, None))?;
        let mut text = Vec::new();
        match source.write(Some(redactor), &mut text, None)?.damage {
            Some(damage) => Err(Failure::from(damage)),
            None => Ok(text),
        }
    });
    let name = format!("{name}-{run:#}.jsonl");
    Ok(attachment("application/x-ndjson", text.await?, &name))
}

fn attachment(media: &'static str, body: Vec<u8>, name: &str) -> Response {
    let name = name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-");
    let disposition = format!("attachment; filename=\"{name}\"");
    ([(CONTENT_TYPE, media), (CONTENT_DISPOSITION, &disposition)], body).into_response()
}

/// The links to both files, and the key that verifies the signed one.
pub(super) fn offer(tracker: &Tracker, run: RunId) -> Html {
    let key = tracker.runner().journal_dir().and_then(SigningKey::of);
    html! {
        section #downloads.card {
            div.controls {
                a.button href={ "/runs/" (run) "/export" } download { "Download the report" }
                a.button href={ "/runs/" (run) "/export.jsonl" } download { "Download the signed history" }
            }
            @match key {
                Ok(key) => {
                    p.muted {
                        "Only the history is signed. Pass the signer's key on separately from the "
                        "file. With it, anyone can check the file:"
                    }
                    code.command { "windlass verify FILE --signer " (key.public()) }
                }
                Err(failure) => p.obstacle { (text::shown(&failure.with_next())) },
            }
        }
    }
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
