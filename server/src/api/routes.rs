//! The API's router, and the handlers for runs and clusters.

use std::collections::BTreeMap;
use std::str::FromStr;

use axum::body::Bytes;
use axum::extract::{MatchedPath, Path, Query, Request};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{any, get, post};
use axum::{Extension, Router};
use http::header::{ALLOW, CONTENT_TYPE};
use http::{HeaderValue, Method, StatusCode};
use serde::Serialize;
use serde_json::Value;
use windlass_engine::RunId;
use windlass_history::report::consent::PlanConsent;
use windlass_history::report::explain::explain;
use windlass_history::report::history::Flattener;
use windlass_history::report::{fleet_plan, plan};
use windlass_history::run::labels;
use windlass_history::run::plan_signal::plan_in;
use windlass_input::decode;
use windlass_input::limits::REQUEST;
use windlass_runner::{Failure, FailureClass, is_named, no_such_run, replica_status};
use windlass_workflows::fleet::FleetHistory;

use super::error::{HttpError, JSON};
use super::files;
use crate::clusters;
use crate::params::Params;
use crate::steer::ahead::GateRequest;
use crate::steer::pause::PauseRequest;
use crate::steer::{self, CalendarRequest, Steering};
use crate::tracker::Tracker;

pub(super) type ApiResult = Result<Response, HttpError>;

/// The header of a status that carries its [`steer::state_digest`].
const STATE_DIGEST: &str = "windlass-state-digest";

const ACTIONS: [(&str, &[&str]); 12] = [
    // It requires `gate` and `digest`, which is that of the gate's entry under `gates` in the
    // status. With `ahead`, it is `approved_digest` of the run's plan, whose `gate_times` lists the
    // gates, or the digest that started a fleet. A fleet takes `GATE@CLUSTER` for a cluster that
    // waits for its turn. With `ahead` and `wave`, it acts on each cluster of that wave, and an
    // error names those for which it is recorded.
    ("approve", &["gate", "digest", "reason", "ahead", "wave"]),
    // It requires `gate`. `wave` is as for `approve`.
    ("withdraw", &["gate", "reason", "wave"]),
    // It requires `gate` and `digest`, as `approve` does.
    ("reject", &["gate", "digest", "reason"]),
    // It requires `reason`. Here and below, `digest` is the status's header
    // `Windlass-State-Digest`, and a restored journal requires it. `children` changes nothing: a
    // fleet's pause and unpause always reach the runs of its clusters.
    ("pause", &["children", "digest", "reason"]),
    // It requires `digest` to lift a pause that windlass made.
    ("unpause", &["children", "digest", "reason"]),
    ("resume", &["digest", "reason"]),
    ("recheck", &[]),
    // It requires `reason`, and `step` or a fleet's `cluster`.
    ("retry", &["step", "cluster", "digest", "reason"]),
    // It requires `reason`, and a fleet's `cluster`.
    ("skip", &["cluster", "digest", "reason"]),
    ("cancel", &["digest", "reason"]),
    // It requires `text`.
    ("note", &["text"]),
    // It requires `reason`, and `window`, `blackout` or `lift_blackout`, each a text or a list.
    (RESCHEDULE, &["window", "blackout", "lift_blackout", "digest", "reason"]),
];

const RESCHEDULE: &str = "reschedule";

/// The fields that take a text or a list of texts.
const LISTS: [&str; 3] = ["window", "blackout", "lift_blackout"];

const SEE_DOCS: &str = "docs/reference/api.md lists the routes and their fields";

pub(crate) fn routes() -> Router {
    let mut router = Router::new()
        // `GET /api/v1/clusters` lists what the page Clusters shows.
        .route("/api/v1/clusters", get(list_clusters))
        // `GET /api/v1/files` lists the maintenance files.
        .route("/api/v1/files", get(files::list))
        // `GET /api/v1/files/FILE` has one file, with its plan.
        .route("/api/v1/files/{file}", get(files::one))
        // `POST /api/v1/files/FILE/plan` plans the file, and answers like `GET`.
        .route("/api/v1/files/{file}/plan", post(files::plan))
        // `POST /api/v1/files/FILE/start` acts like `windlass apply --digest`. It takes `digest`,
        // `reason` and `leave_out_blocked`.
        .route("/api/v1/files/{file}/start", post(files::start))
        // `GET /api/v1/runs` answers like `windlass list`. It takes `open=true`, and
        // `cluster=NAME`, also for a fleet.
        .route("/api/v1/runs", get(list_runs))
        // `GET /api/v1/runs/RUN` answers like `windlass status`.
        .route("/api/v1/runs/{run}", get(run_status))
        // `GET /api/v1/runs/RUN/history` answers like `windlass history`. With `after=SEQ`, it has
        // only later events.
        .route("/api/v1/runs/{run}/history", get(history))
        // `GET /api/v1/runs/RUN/explain` answers like `windlass explain`.
        .route("/api/v1/runs/{run}/explain", get(explanation))
        // `GET /api/v1/runs/RUN/plan` has the plan as recorded with the run, without `outline`.
        .route("/api/v1/runs/{run}/plan", get(recorded_plan))
        .route("/api", any(no_route))
        .route("/api/{*rest}", any(no_route));
    for (action, known) in ACTIONS {
        let handler = move |tracker, run, body| act(tracker, run, body, action, known);
        router = router.route(&format!("/api/v1/runs/{{run}}/{action}"), post(handler));
    }
    router.method_not_allowed_fallback(wrong_method).layer(from_fn(check_parameters))
}

/// Refuses every query parameter that is not listed here for the route.
async fn check_parameters(
    route: Option<MatchedPath>,
    Query(query): Query<Params>,
    request: Request,
    next: Next,
) -> ApiResult {
    query.allow_only(match route.as_ref().map(MatchedPath::as_str) {
        Some("/api/v1/runs") => &["open", "cluster"],
        Some("/api/v1/runs/{run}/history") => &["after"],
        _ => &[],
    })?;
    Ok(next.run(request).await)
}

async fn list_clusters(Extension(tracker): Extension<Tracker>) -> ApiResult {
    json(&clusters::objects(&tracker))
}

async fn list_runs(
    Extension(tracker): Extension<Tracker>,
    Query(query): Query<Params>,
) -> ApiResult {
    let only_open = parameter(&query, "open", "true or false")?.unwrap_or(false);
    let open = tracker.open();
    let mut ended = if only_open {
        Vec::new()
    } else if tracker.knows_ended() {
        tracker.ended()
    } else {
        let message = "the ended runs can't be read from etcd now";
        let next = "try again, or ask for the open runs with ?open=true";
        return Err(Failure::new(FailureClass::Unavailable, message, next).into());
    };
    tracker.runner().add_names(&mut ended);
    let mut runs: Vec<_> = open.iter().map(|run| run.state()).chain(&ended).collect();
    runs.retain(|run| query.get("cluster").is_none_or(|name| is_named(run, name)));
    runs.sort_by_key(|run| (run.started_at, run.run));
    let damaged: BTreeMap<RunId, String> = tracker.damaged().into_iter().collect();
    let items = runs.iter().map(|run| tracker.item(run, damaged.get(&run.run).map(String::as_str)));
    json(&items.collect::<Vec<_>>())
}

async fn run_status(Extension(tracker): Extension<Tracker>, Path(run): Path<String>) -> ApiResult {
    status(&tracker, tracker.resolve(&run)?)
}

fn status(tracker: &Tracker, run: RunId) -> ApiResult {
    let run = tracker.run(run)?;
    let replica = replica_status(&tracker.runner().view()?, run.state().cluster.as_deref())?;
    let mut details = tracker.details(&run);
    details.replica = replica.as_ref();
    let mut reply = json(&details.object())?;
    let digest = HeaderValue::try_from(steer::state_digest(&run)).expect("a digest is hex");
    reply.headers_mut().insert(STATE_DIGEST, digest);
    Ok(reply)
}

async fn explanation(Extension(tracker): Extension<Tracker>, Path(run): Path<String>) -> ApiResult {
    let run = tracker.run(tracker.resolve(&run)?)?;
    let replica = replica_status(&tracker.runner().view()?, run.state().cluster.as_deref())?;
    let mut details = tracker.details(&run);
    details.replica = replica.as_ref();
    json(&explain(&details, None).object(run.state()))
}

async fn history(
    Extension(tracker): Extension<Tracker>,
    Path(run): Path<String>,
    Query(query): Query<Params>,
) -> ApiResult {
    let run = tracker.resolve(&run)?;
    let after: u64 = parameter(&query, "after", "the `seq` of an event")?.unwrap_or(0);
    let records = tracker.records(run)?;
    if records.is_empty() {
        return Err(no_such_run(&format!("{run:#}")).into());
    }
    let mut first = labels::begin(&records);
    tracker.runner().add_names(&mut first);
    let cluster = first.as_ref().and_then(labels::cluster);
    let mut flattener = Flattener::on_cluster(cluster.map(str::to_owned));
    let mut lines = String::new();
    for record in &records {
        // Skipped records are still needed to label later ones.
        let object = flattener.object(record);
        if record.seq > after {
            lines.extend([&object.to_string(), "\n"]);
        }
    }
    Ok(([(CONTENT_TYPE, "application/x-ndjson")], lines).into_response())
}

async fn recorded_plan(
    Extension(tracker): Extension<Tracker>,
    Path(run): Path<String>,
) -> ApiResult {
    let run = tracker.resolve(&run)?;
    let records = tracker.records(run)?;
    if let Some(fleet) = records.first().and_then(FleetHistory::begin) {
        return json(&fleet_plan::object(&fleet.progress.input));
    }
    match records.iter().rev().find_map(|record| plan_in(&record.event)) {
        Some(found) => {
            let mut object = plan::object(&found).map_err(|error| unwritable(&error))?;
            object["approved_digest"] = PlanConsent::of(&records).digest.into();
            json(&object)
        }
        None if records.is_empty() => Err(no_such_run(&format!("{run:#}")).into()),
        None => Err(Failure::not_found(
            format!("run {run:#} has no recorded plan"),
            "its history shows what it did",
        )
        .into()),
    }
}

async fn act(
    Extension(tracker): Extension<Tracker>,
    Path(run): Path<String>,
    body: Bytes,
    action: &str,
    known: &[&str],
) -> ApiResult {
    let tracker = &tracker;
    let run = tracker.resolve(&run)?;
    let fields = fields(&body, known)?;
    let reason = fields.get("reason");
    let seen = fields.get("digest");
    let sent = if action == RESCHEDULE {
        let change = CalendarRequest::from_form(&fields)?;
        change.send(tracker, run, seen).await
    } else if let Some(request) = GateRequest::from_form(action, &fields)? {
        request.send(tracker, run).await.map(drop)
    } else if let Some(request) = PauseRequest::from_form(action, &fields)? {
        let sent = Box::pin(request.send(tracker, run)).await;
        sent.and_then(|answer| answer.for_program(&tracker.caller().name))
    } else {
        let steering = Steering::from_form(action, &fields)?;
        steering.check_reason(reason)?;
        steer::send(tracker, run, reason, seen, steering).await
    };
    match sent {
        Ok(()) => status(tracker, run),
        // The request is well-formed, so the run's state is what refuses it.
        Err(failure) if failure.kind == FailureClass::Usage => {
            Err(HttpError::new(StatusCode::CONFLICT, &failure.message, &failure.next))
        }
        Err(failure) => Err(failure.into()),
    }
}

/// Refuses unknown fields: a misspelt `digest` must not pass as none.
pub(super) fn fields(body: &[u8], known: &[&str]) -> Result<Params, Failure> {
    let next = match known {
        [] => "send an empty JSON object".to_owned(),
        _ => format!("send a JSON object with the fields {}", known.join(", ")),
    };
    let body = if body.is_empty() { b"{}" } else { body };
    let object: BTreeMap<String, Value> =
        decode(body.to_vec()).and_then(|text| REQUEST.json(&text)).map_err(|error| {
            Failure::usage(format!("the body is not a JSON object: {error}"), &next)
        })?;
    let field = |(name, value): (String, Value)| match value {
        _ if !known.contains(&name.as_str()) => {
            Err(Failure::usage(format!("there is no field {name}"), &next))
        }
        Value::Number(number) if name == "step" => Ok((name, number.to_string())),
        Value::Bool(flag)
            if ["ahead", "children", "leave_out_blocked"].contains(&name.as_str()) =>
        {
            Ok((name, flag.to_string()))
        }
        Value::Array(items)
            if LISTS.contains(&name.as_str()) && items.iter().all(Value::is_string) =>
        {
            let lines: Vec<&str> = items.iter().filter_map(Value::as_str).collect();
            Ok((name, lines.join("\n")))
        }
        // An unset shell variable must neither switch the comparison off, nor pass as no wave.
        Value::String(text)
            if ["digest", "wave"].contains(&name.as_str()) && text.trim().is_empty() =>
        {
            Err(Failure::usage(format!("the field {name} is empty"), &next))
        }
        Value::String(text) => Ok((name, text)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
            Err(Failure::usage(format!("the field {name} is not a string"), &next))
        }
    };
    object.into_iter().map(field).collect()
}

fn parameter<T: FromStr>(query: &Params, name: &str, form: &str) -> Result<Option<T>, Failure> {
    let parse = |text: &str| {
        let invalid =
            |_| Failure::usage(format!("{name} can't be {text:?}"), format!("give {form}"));
        text.parse().map_err(invalid)
    };
    query.get(name).map(parse).transpose()
}

pub(super) fn json(value: &impl Serialize) -> ApiResult {
    let text = serde_json::to_string(value).map_err(|error| unwritable(&error))?;
    Ok(([(CONTENT_TYPE, JSON)], text + "\n").into_response())
}

fn unwritable(error: &serde_json::Error) -> Failure {
    let message = format!("the answer can't be written as JSON: {error}");
    Failure::new(FailureClass::Failed, message, "this is a bug in windlass, please report it")
}

/// Each route of the API takes either `GET` or `POST`.
async fn wrong_method(sent: Method) -> Response {
    let allowed = if sent == Method::POST { "GET" } else { "POST" };
    let message = format!("this route takes only {allowed}");
    // Status 405 means that the route takes another method.
    let error = HttpError::new(StatusCode::METHOD_NOT_ALLOWED, &message, SEE_DOCS);
    ([(ALLOW, allowed)], error).into_response()
}

async fn no_route(rest: Option<Path<String>>) -> HttpError {
    let rest = rest.map_or_default(|Path(rest)| format!("/{rest}"));
    Failure::not_found(format!("there is no route /api{rest}"), SEE_DOCS).into()
}
