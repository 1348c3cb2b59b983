//! `/events`: server-sent events that name the runs that have changed.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, LocalBoxStream, StreamExt as _};
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderValue, Response, StatusCode};
use http_body_util::StreamBody;
use hyper::body::Frame;
use serde_json::json;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::TryRecvError;

use super::site::{MOST_STREAMS, Site};
use crate::api::HttpError;
use crate::tracker::{RunChange, Tracker};

/// A step writes several events at once; one message covers them.
const COALESCE: Duration = Duration::from_millis(25);

/// Proxies close a silent stream, and only a write reveals a client that has gone.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// The client must read everything again. It reconnects after `retry` milliseconds.
const RELOAD: &str = "event: reload\ndata: {}\nretry: 1000\n\n";

pub(super) type EventBody = StreamBody<LocalBoxStream<'static, Result<Frame<Bytes>, Infallible>>>;

pub(super) fn respond(site: &Site, tracker: Tracker) -> Result<Response<EventBody>, HttpError> {
    let permit = site.streams.clone().try_acquire_owned().map_err(|_| {
        let message = format!("{MOST_STREAMS} event streams are open already");
        HttpError::new(StatusCode::SERVICE_UNAVAILABLE, &message, "close some, then retry")
    })?;
    let state = (tracker.subscribe(), tracker, permit);
    let changes = stream::unfold(state, |(mut changes, tracker, permit)| async {
        let message = next_message(&mut changes, &tracker).await;
        Some((message, (changes, tracker, permit)))
    });
    let frames = stream::iter([RELOAD.to_owned()])
        .chain(changes)
        .take_until(site.stopping())
        .take_until(site.reloaded())
        .map(|text| Ok(Frame::data(Bytes::from(text))));
    let mut response = Response::new(StreamBody::new(frames.boxed_local()));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    // Otherwise nginx holds the events back.
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    Ok(response)
}

async fn next_message(changes: &mut Receiver<RunChange>, tracker: &Tracker) -> String {
    let next_shown = async {
        loop {
            let change = changes.recv().await.ok()?;
            if tracker.shows_run(change.run) {
                return Some(change);
            }
        }
    };
    let Ok(first) = tokio::time::timeout(KEEP_ALIVE, next_shown).await else {
        return ": keep-alive\n\n".to_owned();
    };
    tokio::time::sleep(COALESCE).await;
    let mut has_lagged = first.is_none();
    let mut latest: BTreeMap<_, _> = first.iter().map(|change| (change.run, change.seq)).collect();
    loop {
        match changes.try_recv() {
            Ok(change) => latest.extend([(change.run, change.seq)]),
            Err(TryRecvError::Lagged(_)) => has_lagged = true,
            Err(TryRecvError::Empty | TryRecvError::Closed) => break,
        }
    }
    if has_lagged {
        return RELOAD.to_owned();
    }
    latest.retain(|run, _| tracker.shows_run(*run));
    let events = latest.into_iter().map(|(run, seq)| {
        let data = json!({"run": run.to_string(), "seq": seq});
        format!("event: change\nid: {run}/{seq}\ndata: {data}\n\n")
    });
    events.collect::<Vec<_>>().concat()
}
