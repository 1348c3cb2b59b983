//! Finds the page for an address, and passes forms on to the worker.

use http::header::LOCATION;
use http::{HeaderValue, Method, StatusCode};
use windlass_engine::RunId;
use windlass_runner::{Failure, FailureClass};

use super::layout::{self, status_of};
use super::run::{self, RunTab};
use super::{answer, assets, changes, clusters, export, runs, tonight};
use crate::call::{HttpCall, HttpReply, Params, reply};
use crate::steer::ahead::GateRequest;
use crate::steer::pause::{PauseFate, PauseRequest};
use crate::steer::{self, Steering};
use crate::tracker::Tracker;

pub(crate) async fn respond(tracker: &Tracker, call: &HttpCall) -> HttpReply {
    let answer = match (call.method == Method::POST, call.segments().as_slice()) {
        (false, ["assets", name]) => Ok(assets::asset(name)),
        // `GET /files` is the page of the maintenance files.
        (_, ["files", rest @ ..]) => super::files::respond(tracker, call, rest).await,
        (_, ["runs", run, "freezes"]) => super::freezes::respond(tracker, call, run).await,
        // `GET /runs/RUN/export.jsonl` is the history as `windlass export` writes it. Each server
        // signs with its own key.
        (false, ["runs", run, "export.jsonl"]) => export::signed(tracker, run).await,
        (false, _) => show(tracker, call),
        (true, ["runs", run, action]) => submit(tracker, call, run, action).await,
        (true, _) => Err(no_such_page()),
    };
    answer.unwrap_or_else(|failure| {
        let content = layout::failure(&failure);
        layout::page(tracker, call, status_of(&failure), &content)
    })
}

fn show(tracker: &Tracker, call: &HttpCall) -> Result<HttpReply, Failure> {
    let of_run = |run: &str, tab: RunTab| {
        let current = tracker.run(tracker.resolve(run)?)?;
        run::content(tracker, &current, tab, call, None)
    };
    let mut content = match call.segments().as_slice() {
        [] => tonight::content(tracker),
        // `GET /clusters` is the page of the clusters.
        ["clusters"] => clusters::content(tracker, &call.query)?,
        // `GET /runs` is the page of the runs. It takes its filters as in
        // `/runs?state=needs-person&since=12h`.
        ["runs"] => runs::content(tracker, &call.query)?,
        // `GET /runs/NAME` is the page of a run.
        ["runs", run] => of_run(run, RunTab::Now)?,
        // `GET /runs/RUN/export` is the report, as `windlass export` writes it.
        ["runs", run, "export"] => return export::download(tracker, tracker.resolve(run)?),
        ["runs", run, tab] => of_run(run, RunTab::named(tab).ok_or_else(no_such_page)?)?,
        _ => return Err(no_such_page()),
    };
    content.notice = answer::toast(&call.query);
    Ok(layout::page(tracker, call, StatusCode::OK, &content))
}

async fn submit(
    tracker: &Tracker,
    call: &HttpCall,
    run: &str,
    action: &str,
) -> Result<HttpReply, Failure> {
    let run = tracker.resolve(run)?;
    let mut form = Params::parse(&call.body);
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
            return redirect(&match form.get("back") {
                Some("tonight") => format!("/?{query}"),
                _ => format!("/runs/{run}?{query}"),
            });
        }
        Ok(Err(failure)) if failure.kind == FailureClass::Usage => (failure, StatusCode::CONFLICT),
        Ok(Err(failure)) | Err(failure) => {
            let status = status_of(&failure);
            (failure, status)
        }
    };
    failure.next = current.watched.hints.complete(&failure.next);
    let mut content = run::content(tracker, &current, RunTab::Now, call, Some(&form))?;
    content.notice = answer::refusal(&failure, &form, &answer::news(tracker, &current, &form));
    Ok(layout::page(tracker, call, status, &content))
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

pub(super) fn redirect(to: &str) -> Result<HttpReply, Failure> {
    let location = HeaderValue::from_str(to).map_err(|_| no_such_page())?;
    let mut answer = reply(StatusCode::SEE_OTHER, "text/plain; charset=utf-8", "");
    answer.headers_mut().insert(LOCATION, location);
    Ok(answer)
}

pub(super) fn no_such_page() -> Failure {
    Failure::not_found("there is no such page", "check the address")
}
