//! The router of the pages, and the handlers that pass a run's forms on to the worker.

use axum::Router;
use axum::extract::Path;
use axum::response::Response;
use axum::routing::{get, post};
use http::StatusCode;
use windlass_engine::RunId;
use windlass_runner::{Failure, FailureClass};

use super::layout::{PageContent, status_of};
use super::request::{PageRequest, redirect};
use super::run::{self, RunTab};
use super::{answer, changes, clusters, export, files, freezes, runs, tonight};
use crate::params::{FormFields, Params};
use crate::steer::ahead::GateRequest;
use crate::steer::pause::{PauseFate, PauseRequest};
use crate::steer::{self, Steering};
use crate::tracker::Tracker;

pub(crate) fn routes() -> Router {
    Router::new()
        .route("/", get(tonight_page))
        // `GET /clusters` is the page of the clusters.
        .route("/clusters", get(clusters_page))
        // `GET /files` is the page of the maintenance files.
        .route("/files", get(files::list_page))
        .route("/files/{file}", get(files::file_page))
        .route("/files/{file}/plan", post(files::plan_file))
        .route("/files/{file}/start", post(files::start_file))
        // `GET /runs` is the page of the runs. It takes its filters as in
        // `/runs?state=needs-person&since=12h`.
        .route("/runs", get(runs_page))
        // `GET /runs/NAME` is the page of a run.
        .route("/runs/{run}", get(run_page))
        // `GET /runs/RUN/export` is the report, as `windlass export` writes it.
        .route("/runs/{run}/export", get(download_report))
        // `GET /runs/RUN/export.jsonl` is the history as `windlass export` writes it. Each server
        // signs with its own key.
        .route("/runs/{run}/export.jsonl", get(download_history))
        .route("/runs/{run}/freezes", get(freezes_page).post(change_freezes))
        .route("/runs/{run}/{tab_or_action}", get(tab_page).post(act))
        .method_not_allowed_fallback(not_found)
        .fallback(not_found)
}

pub(crate) async fn not_found(page: PageRequest) -> Response {
    page.respond(Err(no_such_page()))
}

async fn tonight_page(page: PageRequest) -> Response {
    show(&page, Ok(tonight::content(&page.tracker)))
}

async fn clusters_page(page: PageRequest) -> Response {
    show(&page, clusters::content(&page.tracker, &page.query))
}

async fn runs_page(page: PageRequest) -> Response {
    show(&page, runs::content(&page.tracker, &page.query))
}

async fn run_page(page: PageRequest, Path(run): Path<String>) -> Response {
    show(&page, run_content(&page, &run, RunTab::Now))
}

async fn tab_page(page: PageRequest, Path((run, tab)): Path<(String, String)>) -> Response {
    let tab = RunTab::named(&tab).ok_or_else(no_such_page);
    show(&page, tab.and_then(|tab| run_content(&page, &run, tab)))
}

async fn download_report(page: PageRequest, Path(run): Path<String>) -> Response {
    page.respond(export::download(&page.tracker, &run))
}

async fn download_history(page: PageRequest, Path(run): Path<String>) -> Response {
    page.respond(export::signed(&page.tracker, &run).await)
}

async fn freezes_page(page: PageRequest, Path(run): Path<String>) -> Response {
    page.respond(freezes::respond(&page, &run, None).await)
}

async fn change_freezes(
    page: PageRequest,
    Path(run): Path<String>,
    FormFields(form): FormFields,
) -> Response {
    page.respond(freezes::respond(&page, &run, Some(form)).await)
}

async fn act(
    page: PageRequest,
    Path((run, action)): Path<(String, String)>,
    FormFields(form): FormFields,
) -> Response {
    page.respond(submit(&page, &run, &action, form).await)
}

fn run_content(page: &PageRequest, run: &str, tab: RunTab) -> Result<PageContent, Failure> {
    let current = page.tracker.run(page.tracker.resolve(run)?)?;
    run::content(&page.tracker, &current, tab, &page.query, None)
}

/// Renders the content, with the confirmation that a form's redirect has put into the query.
fn show(page: &PageRequest, content: Result<PageContent, Failure>) -> Response {
    page.respond(content.map(|mut content| {
        content.notice = answer::toast(&page.query);
        page.render(StatusCode::OK, &content)
    }))
}

async fn submit(
    page: &PageRequest,
    run: &str,
    action: &str,
    mut form: Params,
) -> Result<Response, Failure> {
    let tracker = &page.tracker;
    let run = tracker.resolve(run)?;
    // A line of a list has one value, for both the cluster and what was shown of it.
    let chosen = form.get("chosen").map(str::to_owned);
    if let Some((digest, cluster)) = chosen.as_deref().and_then(|it| it.split_once(' ')) {
        form = form.with("cluster", cluster).with("cluster_digest", digest);
    }
    let sent = send(tracker, run, action, &form).await;
    let current = tracker.run(run)?;
    let (mut failure, status) = match sent {
        Ok(Ok(done)) => {
            let query = answer::query(&current, &done);
            return Ok(redirect(&match form.get("back") {
                Some("tonight") => format!("/?{query}"),
                _ => format!("/runs/{run}?{query}"),
            }));
        }
        Ok(Err(failure)) if failure.kind == FailureClass::Usage => (failure, StatusCode::CONFLICT),
        Ok(Err(failure)) | Err(failure) => {
            let status = status_of(&failure);
            (failure, status)
        }
    };
    failure.next = current.watched.hints.complete(&failure.next);
    let mut content = run::content(tracker, &current, RunTab::Now, &page.query, Some(&form))?;
    content.notice = answer::refusal(&failure, &form, &answer::news(tracker, &current, &form));
    Ok(page.render(status, &content))
}

/// The outer failure is that of an incomplete form, and the inner one is the run's refusal.
async fn send(
    tracker: &Tracker,
    run: RunId,
    action: &str,
    form: &Params,
) -> Result<Result<String, Failure>, Failure> {
    if let Some(request) = GateRequest::from_form(action, form)? {
        return Ok(request.send(tracker, run).await);
    }
    if let Some(request) = PauseRequest::from_form(action, form)? {
        return Ok(pause(tracker, run, &request).await);
    }
    let reason = form.get("reason");
    let steering = Steering::from_form(action, form)?;
    steering.check_reason(reason)?;
    let sent = async {
        tracker.refresh().await;
        let before = tracker.run(run)?;
        changes::require_consent(tracker, &before, action, form)?;
        steer::send(tracker, run, reason, form.get("digest"), steering.clone()).await?;
        let after = tracker.run(run)?;
        Ok(answer::confirmation(tracker, &before, &after, &steering).await)
    };
    Ok(sent.await)
}

/// The run's state never refuses a pause from the page. If it takes none, it gets a note.
async fn pause(
    tracker: &Tracker,
    run: RunId,
    request: &PauseRequest<'_>,
) -> Result<String, Failure> {
    let sent = Box::pin(request.send(tracker, run)).await?;
    if matches!(sent.fate, PauseFate::NotAdded(_)) {
        let text = format!("asked for a pause: {}", request.reason);
        steer::send(tracker, run, None, None, Steering::Note { text }).await?;
    }
    let mut lines = answer::pause(tracker, &sent, &*tracker.run(run)?);
    lines.extend(changes::prolonged(tracker, &sent.before));
    Ok(lines.join("\n"))
}

fn no_such_page() -> Failure {
    Failure::not_found("there is no such page", "check the address")
}
