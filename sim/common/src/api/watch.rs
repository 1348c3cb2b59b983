//! Watches.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use chrono::{DateTime, TimeDelta, Utc};
use futures::stream::{self, Stream};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::Instant;

use super::accept::{Accept, RowObject};
use super::read;
use super::request::ApiRequest;
use super::selector::Selector;
use super::table::{render_one, table};
use super::uptime::ClientConnection;
use crate::audit::WatchGuard;
use crate::store::{ApiError, ChangeKind, ResourceType, StatusCause, Store, StoreChange};

/// The default watch timeout; the real server picks 30 to 60 minutes at random.
const DEFAULT_TIMEOUT: Duration = Duration::from_mins(45);
/// Virtual time between two bookmarks.
const BOOKMARK_EVERY: TimeDelta = TimeDelta::minutes(1);
/// Changes read at once, so that a slow watcher never copies the whole log.
const BATCH: usize = 512;

pub(super) struct WatchStream {
    store: Store,
    resource: &'static ResourceType,
    namespace: Option<String>,
    selector: Selector,
    accept: Accept,
    /// Everything up to this resourceVersion was processed.
    cursor: u64,
    /// The newest resourceVersion that the client knows.
    sent_revision: u64,
    revisions: watch::Receiver<u64>,
    queue: VecDeque<Bytes>,
    state: WatchPhase,
    bookmark_at: Option<DateTime<Utc>>,
    deadline: Instant,
    limits: WatchLimits,
    headed: bool,
    _open: WatchGuard,
}

/// Conditions that end a watch early.
pub(super) struct WatchLimits {
    /// Events after which the connection breaks.
    pub(super) drop_after: Option<u64>,
    /// A scripted outage that breaks every connection.
    pub(super) outage_at: Option<DateTime<Utc>>,
    pub(super) connection: ClientConnection,
    /// Whether to report at once that the client's resourceVersion is too old.
    pub(super) expired: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum WatchPhase {
    Open,
    Closing,
    Broken,
}

impl WatchStream {
    pub(super) fn open(
        store: &Store,
        request: &ApiRequest,
        limits: WatchLimits,
        open: WatchGuard,
    ) -> Result<Self, ApiError> {
        let query = &request.query;
        let initial = query.get("sendInitialEvents").map(|v| v == "true");
        if initial.is_some() && query.get("resourceVersionMatch") != Some("NotOlderThan") {
            let message = "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan";
            let cause = StatusCause::new(
                "FieldValueForbidden",
                "resourceVersionMatch",
                format!("Forbidden: {message}"),
            );
            return Err(ApiError::new(
                422,
                "Invalid",
                format!("ListOptions.meta.k8s.io \"\" is invalid: {message}"),
            )
            .because(&[cause]));
        }
        let timeout = query
            .number("timeoutSeconds")?
            .filter(|s| *s > 0)
            .map_or(DEFAULT_TIMEOUT, Duration::from_secs);
        let bookmarks = query.is_true("allowWatchBookmarks");
        let revision = read::revision(request)?;
        let mut watch = Self {
            store: store.clone(),
            resource: request.target.resource,
            namespace: request.target.namespace.clone(),
            selector: read::selector(request)?,
            accept: request.accept,
            cursor: revision.unwrap_or_default(),
            sent_revision: revision.unwrap_or_default(),
            revisions: store.changes(),
            queue: VecDeque::new(),
            state: WatchPhase::Open,
            bookmark_at: bookmarks.then(|| store.clock().now() + BOOKMARK_EVERY),
            deadline: Instant::now() + timeout,
            limits,
            headed: false,
            _open: open,
        };
        if watch.limits.expired {
            let asked = watch.cursor;
            watch.fail(&ApiError::expired(format!(
                "too old resource version: {asked} ({})",
                store.revision()
            )));
        } else if initial.unwrap_or(revision.is_none()) {
            watch.start_with_everything(bookmarks && initial == Some(true))?;
        } else if revision.is_none() {
            watch.cursor = store.revision();
            watch.sent_revision = watch.cursor;
        }
        Ok(watch)
    }

    pub(super) fn into_stream(self) -> impl Stream<Item = io::Result<Bytes>> + Send {
        stream::unfold(self, Self::next)
    }

    async fn next(mut self) -> Option<(io::Result<Bytes>, Self)> {
        loop {
            if let Some(event) = self.queue.pop_front() {
                match &mut self.limits.drop_after {
                    Some(0) => self.state = WatchPhase::Broken,
                    Some(left) => {
                        *left -= 1;
                        return Some((Ok(event), self));
                    }
                    None => return Some((Ok(event), self)),
                }
            }
            match self.state {
                WatchPhase::Broken => {
                    self.queue.clear();
                    self.limits.drop_after = None;
                    self.state = WatchPhase::Closing;
                    return Some((
                        Err(io::Error::new(
                            io::ErrorKind::ConnectionReset,
                            "the watch was cut off",
                        )),
                        self,
                    ));
                }
                WatchPhase::Closing => return None,
                WatchPhase::Open => {}
            }
            self.revisions.borrow_and_update();
            if !self.read_on() {
                self.rest().await;
            }
        }
    }

    /// Queues new changes; `false` if there are none.
    fn read_on(&mut self) -> bool {
        let changes = match self.store.changes_since(self.cursor, BATCH) {
            Ok(changes) => changes,
            Err(error) => {
                self.fail(&error);
                return true;
            }
        };
        for change in &changes {
            if change.resource == *self.resource {
                self.pass_on(change);
            }
            self.cursor = change.revision;
        }
        !changes.is_empty()
    }

    fn pass_on(&mut self, change: &StoreChange) {
        let here =
            self.namespace.as_deref().is_none_or(|ns| change.object["metadata"]["namespace"] == ns);
        if !here {
            return;
        }
        let was = change.previous.as_ref().is_some_and(|o| self.selector.matches(o));
        let is = change.kind != ChangeKind::Deleted && self.selector.matches(&change.object);
        match (was, is) {
            (false, true) => self.send("ADDED", &change.object),
            (true, true) => self.send("MODIFIED", &change.object),
            (true, false) if change.kind == ChangeKind::Deleted => {
                self.send("DELETED", &change.object);
            }
            (true, false) => {
                // The object still exists but no longer matches, so the watcher sees its last known
                // state deleted.
                let mut known = change.previous.as_deref().cloned().unwrap_or_default();
                known["metadata"]["resourceVersion"] = json!(change.revision.to_string());
                self.send("DELETED", &Arc::new(known));
            }
            (false, false) => return,
        }
        self.sent_revision = change.revision;
    }

    /// Waits for a write, the next bookmark or an end.
    async fn rest(&mut self) {
        let clock = self.store.clock().clone();
        let until = |at: Option<DateTime<Utc>>| {
            let clock = clock.clone();
            async move {
                match at {
                    Some(at) => clock.sleep_until(at).await,
                    None => std::future::pending().await,
                }
            }
        };
        // A redundant bookmark would only keep virtual time busy.
        let bookmark_at = self.bookmark_at.filter(|_| self.cursor > self.sent_revision);
        let state = tokio::select! {
            alive = self.revisions.changed() => if alive.is_err() { WatchPhase::Closing } else { WatchPhase::Open },
            () = until(bookmark_at) => WatchPhase::Open,
            () = tokio::time::sleep_until(self.deadline) => WatchPhase::Closing,
            () = until(self.limits.outage_at) => WatchPhase::Broken,
            () = self.limits.connection.broken() => WatchPhase::Broken,
        };
        self.state = state;
        if state == WatchPhase::Open && bookmark_at.is_some_and(|at| clock.now() >= at) {
            self.bookmark(false);
        }
    }

    fn start_with_everything(&mut self, announce_end: bool) -> Result<(), ApiError> {
        let (revision, objects) =
            self.store.snapshot(self.resource, self.namespace.as_deref(), None)?;
        self.cursor = revision;
        self.sent_revision = revision;
        for object in
            objects.iter().filter(|o| self.selector.matches(o)).cloned().collect::<Vec<_>>()
        {
            self.send("ADDED", &object);
        }
        if announce_end {
            self.bookmark(true);
        }
        Ok(())
    }

    fn bookmark(&mut self, initial_events_end: bool) {
        let mut meta =
            json!({ "resourceVersion": self.cursor.to_string(), "creationTimestamp": null });
        if initial_events_end {
            meta["annotations"] = json!({ "k8s.io/initial-events-end": "true" });
        }
        let object = json!({
            "kind": self.resource.kind,
            "apiVersion": self.resource.api_version(),
            "metadata": meta,
        });
        self.send("BOOKMARK", &Arc::new(object));
        self.sent_revision = self.cursor;
        self.bookmark_at = Some(self.store.clock().now() + BOOKMARK_EVERY);
    }

    fn fail(&mut self, error: &ApiError) {
        let event = json!({ "type": "ERROR", "object": error.to_status() });
        self.queue.push_back(line(&event));
        self.state = WatchPhase::Closing;
    }

    fn send(&mut self, kind: &str, object: &Arc<Value>) {
        let now = self.store.clock().now();
        let rendered = match self.accept {
            Accept::Table(rows) => {
                let mut rendered = self.row(rows, object, now);
                // Columns are sent once; clients keep them.
                if std::mem::replace(&mut self.headed, true) {
                    rendered.as_object_mut().map(|t| t.remove("columnDefinitions"));
                }
                Arc::new(rendered)
            }
            Accept::Object | Accept::Metadata => {
                render_one(self.resource, self.accept, object, now)
            }
        };
        self.queue.push_back(line(&WatchLine { kind, object: &rendered }));
    }

    fn row(&self, rows: RowObject, object: &Arc<Value>, now: DateTime<Utc>) -> Value {
        let meta = json!({ "resourceVersion": object["metadata"]["resourceVersion"] });
        table(self.resource, rows, std::slice::from_ref(object), &meta, now)
    }
}

#[derive(serde::Serialize)]
struct WatchLine<'a> {
    #[serde(rename = "type")]
    kind: &'a str,
    object: &'a Value,
}

fn line<T: serde::Serialize>(event: &T) -> Bytes {
    let mut bytes = serde_json::to_vec(event).unwrap_or_default();
    bytes.push(b'\n');
    bytes.into()
}
