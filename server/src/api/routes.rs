//! One function for each route.

use std::collections::BTreeMap;
use std::str::FromStr;

use http::header::ALLOW;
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

use super::error::HttpError;
use crate::call::{HttpCall, HttpReply, JSON, Params, reply};
use crate::clusters;
use crate::steer::ahead::GateRequest;
use crate::steer::pause::PauseRequest;
use crate::steer::{self, CalendarRequest, Steering};
use crate::tracker::Tracker;

pub(super) type ApiResult = Result<HttpReply, HttpError>;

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

pub(crate) async fn respond(tracker: &Tracker, call: &HttpCall) -> HttpReply {
    let answer = route(tracker, call).await;
    answer.unwrap_or_else(|error| error.json())
}

async fn route(tracker: &Tracker, call: &HttpCall) -> ApiResult {
    let segments = call.segments();
    match segments.as_slice() {
        ["api", "v1", "runs"] => call.query.allow_only(&["open", "cluster"])?,
        ["api", "v1", "runs", _, "history"] => call.query.allow_only(&["after"])?,
        _ => call.query.allow_only(&[])?,
    }
    if segments == ["api", "v1", "clusters"] {
        return match call.method {
            // `GET /api/v1/clusters` lists what the page Clusters shows.
            Method::GET => json(&clusters::objects(tracker)),
            _ => Ok(only("GET")),
        };
    }
    if let ["api", "v1", "files", rest @ ..] = segments.as_slice() {
        return super::files::route(tracker, call, rest).await;
    }
    let ["api", "v1", "runs", rest @ ..] = segments.as_slice() else {
        return Err(no_route(call));
    };
    let resolve = |run: &str| tracker.resolve(run);
    if let [run, action] = rest
        && let Some((_, fields)) = ACTIONS.iter().find(|(name, _)| name == action)
    {
        if call.method != Method::POST {
            return Ok(only("POST"));
        }
        return act(tracker, call, resolve(run)?, action, fields).await;
    }
    match rest {
        [] | [_] | [_, "history" | "explain" | "plan"] if call.method != Method::GET => {
            Ok(only("GET"))
        }
        // `GET /api/v1/runs` answers like `windlass list`. It takes `open=true`, and
        // `cluster=NAME`, also for a fleet.
        [] => list(tracker, &call.query),
        // `GET /api/v1/runs/RUN` answers like `windlass status`.
        [run] => status(tracker, resolve(run)?),
        // `GET /api/v1/runs/RUN/history` answers like `windlass history`. With `after=SEQ`, it has
        // only later events.
        [run, "history"] => history(tracker, resolve(run)?, &call.query),
        // `GET /api/v1/runs/RUN/explain` answers like `windlass explain`.
        [run, "explain"] => explanation(tracker, resolve(run)?),
        // `GET /api/v1/runs/RUN/plan` has the plan as recorded with the run, without `outline`.
        [run, "plan"] => recorded_plan(tracker, resolve(run)?),
        _ => Err(no_route(call)),
    }
}

fn list(tracker: &Tracker, query: &Params) -> ApiResult {
    let only_open = parameter(query, "open", "true or false")?.unwrap_or(false);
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

fn explanation(tracker: &Tracker, run: RunId) -> ApiResult {
    let run = tracker.run(run)?;
    let replica = replica_status(&tracker.runner().view()?, run.state().cluster.as_deref())?;
    let mut details = tracker.details(&run);
    details.replica = replica.as_ref();
    json(&explain(&details, None).object(run.state()))
}

fn history(tracker: &Tracker, run: RunId, query: &Params) -> ApiResult {
    let after: u64 = parameter(query, "after", "the `seq` of an event")?.unwrap_or(0);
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
    Ok(reply(StatusCode::OK, "application/x-ndjson", lines))
}

fn recorded_plan(tracker: &Tracker, run: RunId) -> ApiResult {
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
    tracker: &Tracker,
    call: &HttpCall,
    run: RunId,
    action: &str,
    known: &[&str],
) -> ApiResult {
    let fields = fields(&call.body, known)?;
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
    Ok(reply(StatusCode::OK, JSON, text + "\n"))
}

fn unwritable(error: &serde_json::Error) -> Failure {
    let message = format!("the answer can't be written as JSON: {error}");
    Failure::new(FailureClass::Failed, message, "this is a bug in windlass, please report it")
}

pub(super) fn only(method: &'static str) -> HttpReply {
    let message = format!("this route takes only {method}");
    // Status 405 means that the route takes another method.
    let mut reply = HttpError::new(StatusCode::METHOD_NOT_ALLOWED, &message, SEE_DOCS).json();
    reply.headers_mut().insert(ALLOW, HeaderValue::from_static(method));
    reply
}

pub(super) fn no_route(call: &HttpCall) -> HttpError {
    let message = format!("there is no route /{}", call.path.join("/"));
    Failure::not_found(message, SEE_DOCS).into()
}
