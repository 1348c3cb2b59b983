//! The routes of the maintenance files.

use std::time::Duration;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use windlass_history::report::format;
use windlass_runner::Failure;

use super::routes::{ApiResult, fields, json, no_route, only};
use crate::call::HttpCall;
use crate::files::{self, FileView, PlanConsent};
use crate::tracker::Tracker;

/// Proxies commonly give up after 30 seconds.
const WAIT: Duration = Duration::from_secs(20);

pub(super) async fn route(tracker: &Tracker, call: &HttpCall, path: &[&str]) -> ApiResult {
    match (call.method == Method::POST, path) {
        // `GET /api/v1/files` lists the maintenance files.
        (false, []) => {
            let files = files::list(tracker).await?;
            json(&files.iter().map(summary).collect::<Vec<_>>())
        }
        // `GET /api/v1/files/FILE` has one file, with its plan.
        (false, [id]) => json(&object(tracker, &files::find(tracker, id).await?)),
        // `POST /api/v1/files/FILE/plan` plans the file, and answers like `GET`.
        // `POST /api/v1/files/FILE/start` acts like `windlass apply --digest`. It takes `digest`,
        // `reason` and `leave_out_blocked`.
        (true, [id, action @ ("plan" | "start")]) => act(tracker, call, id, action).await,
        (true, [] | [_]) => Ok(only("GET")),
        (false, [_, "plan" | "start"]) => Ok(only("POST")),
        _ => Err(no_route(call)),
    }
}

async fn act(tracker: &Tracker, call: &HttpCall, id: &str, action: &str) -> ApiResult {
    let view = files::find(tracker, id).await?;
    let consent = if action == "start" {
        let given = fields(&call.body, &PlanConsent::FIELDS)?;
        Some(PlanConsent::read(&given, &view.file)?)
    } else {
        fields(&call.body, &[])?;
        None
    };
    let Some(outcome) = files::submit(tracker, &view, consent, WAIT).await? else {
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
