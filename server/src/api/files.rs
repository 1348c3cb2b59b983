//! The handlers for the maintenance files.

use std::time::Duration;

use axum::Extension;
use axum::body::Bytes;
use axum::extract::Path;
use http::StatusCode;
use serde_json::{Value, json};
use windlass_history::report::format;
use windlass_runner::Failure;

use super::routes::{ApiResult, fields, json};
use crate::files::{self, FileView, PlanConsent};
use crate::tracker::Tracker;

/// Proxies commonly give up after 30 seconds.
const WAIT: Duration = Duration::from_secs(20);

pub(super) async fn list(Extension(tracker): Extension<Tracker>) -> ApiResult {
    let files = files::list(&tracker).await?;
    json(&files.iter().map(summary).collect::<Vec<_>>())
}

pub(super) async fn one(
    Extension(tracker): Extension<Tracker>,
    Path(id): Path<String>,
) -> ApiResult {
    json(&object(&tracker, &files::find(&tracker, &id).await?))
}

pub(super) async fn plan(
    Extension(tracker): Extension<Tracker>,
    Path(id): Path<String>,
    body: Bytes,
) -> ApiResult {
    let view = files::find(&tracker, &id).await?;
    fields(&body, &[])?;
    submit(&tracker, &id, &view, None).await
}

pub(super) async fn start(
    Extension(tracker): Extension<Tracker>,
    Path(id): Path<String>,
    body: Bytes,
) -> ApiResult {
    let view = files::find(&tracker, &id).await?;
    let consent = PlanConsent::read(&fields(&body, &PlanConsent::FIELDS)?, &view.file)?;
    submit(&tracker, &id, &view, Some(consent)).await
}

async fn submit(
    tracker: &Tracker,
    id: &str,
    view: &FileView,
    consent: Option<PlanConsent>,
) -> ApiResult {
    let Some(outcome) = files::submit(tracker, view, consent, WAIT).await? else {
        let mut reply = json(&object(tracker, &files::find(tracker, id).await?))?;
        // Status 202 means that a file's `POST` takes over 20 seconds. Poll the file's `state`, and
        // then check its `error`.
        *reply.status_mut() = StatusCode::ACCEPTED;
        return Ok(reply);
    };
    if let Some(failure) = &outcome.failure {
        return Err(failure.clone().into());
    }
    let mut answer = object(tracker, &files::find(tracker, id).await?);
    if let Some(run) = outcome.started {
        answer["run"] = json!(run);
    }
    json(&answer)
}

fn summary(view: &FileView) -> Value {
    let read = view.file.summary.as_ref().ok();
    let error = |failure: &Failure| json!({"message": failure.message, "next": failure.next});
    let obstacle = || view.plan()?.obstacle.as_ref();
    json!({
        "file": view.file.id,
        "name": read.map(|read| &read.name),
        "workflow": read.map(|read| &read.workflow),
        "state": view.stage(),
        // Its latest run.
        "run": view.run.as_ref().map(|run| run.run),
        "error": view.failure().or_else(obstacle).map(error),
    })
}

fn object(tracker: &Tracker, view: &FileView) -> Value {
    let mut object = summary(view);
    let planned = view.last.as_ref().zip(view.plan());
    object["planned_at"] = json!(planned.map(|(last, _)| format::rfc3339(last.at)));
    // What `windlass plan -f FILE -o json` prints. A restart of the server forgets it.
    object["plan"] = json!(view.plan().map(|plan| &plan.json));
    let counts = view.plan().map(|plan| plan.void_approvals(tracker.caller()));
    // `true` if the file's `approve` would take effect when you start it.
    object["approvals_count"] = json!(counts.map(|why| why.is_none()));
    object
}
