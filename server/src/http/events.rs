//! `/events`: server-sent events that name the runs that have changed.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use futures::stream::{StreamExt as _, iter, unfold};
use http::StatusCode;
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

/// How long a client waits before it reconnects.
const RETRY: Duration = Duration::from_secs(1);

pub(super) async fn stream(
    State(site): State<Arc<Site>>,
    Extension(tracker): Extension<Tracker>,
) -> Response {
    let Ok(permit) = site.streams.clone().try_acquire_owned() else {
        let message = format!("{MOST_STREAMS} event streams are open already");
        let next = "close some, then retry";
        return HttpError::new(StatusCode::SERVICE_UNAVAILABLE, &message, next).text();
    };
    let state = (tracker.subscribe(), tracker, permit);
    let changes = unfold(state, |(mut changes, tracker, permit)| async {
        let events = next_events(&mut changes, &tracker).await;
        Some((iter(events), (changes, tracker, permit)))
    });
    let events = iter([reload()])
        .chain(changes.flatten())
        .take_until(site.stopping())
        .take_until(site.reloaded())
        .map(Ok::<_, Infallible>);
    let keep_alive = KeepAlive::new().interval(KEEP_ALIVE).text("keep-alive");
    // Without this header, nginx buffers the events.
    ([("x-accel-buffering", "no")], Sse::new(events).keep_alive(keep_alive)).into_response()
}

/// Tells the client to read everything again.
fn reload() -> Event {
    Event::default().event("reload").data("{}").retry(RETRY)
}

async fn next_events(changes: &mut Receiver<RunChange>, tracker: &Tracker) -> Vec<Event> {
    let first = loop {
        match changes.recv().await {
            Ok(change) if !tracker.shows_run(change.run) => {}
            received => break received.ok(),
        }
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
        return vec![reload()];
    }
    latest.retain(|run, _| tracker.shows_run(*run));
    let events = latest.into_iter().map(|(run, seq)| {
        let data = json!({"run": run.to_string(), "seq": seq});
        Event::default().event("change").id(format!("{run}/{seq}")).data(data.to_string())
    });
    events.collect()
}
