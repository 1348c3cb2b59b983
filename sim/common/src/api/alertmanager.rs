//! The silences of Alertmanager's API, version 2.

use bytes::Bytes;
use chrono::{DateTime, Utc};
use http::request::Parts;
use http::{HeaderValue, header};
use serde_json::{Value, json};

use super::query::QueryParams;
use super::reply::{self, Reply};
use super::request::header_text;
use crate::monitoring::{Alertmanager, Matcher, Silence, SilenceError};
use crate::store::Store;
use crate::store::resources::CLUSTERVERSIONS;
use crate::world::graph::{ordinal, parse};
use crate::world::json::text;

/// The last minor release whose Alertmanager, 0.25, answers 500 if asked to delete an unknown id.
const FAILS_ON_UNKNOWN_ID_UNTIL: u64 = 14;

const NOT_FOUND: &str = "silence not found";

pub(super) fn answer(
    alertmanager: &mut Alertmanager,
    store: &Store,
    parts: &Parts,
    body: &Bytes,
) -> Reply {
    let now = store.clock().now();
    let path = parts.uri.path();
    let id = path.strip_prefix("/api/v2/silence/");
    match (parts.method.as_str(), path, id) {
        ("GET", "/api/v2/silences", _) => list(alertmanager, parts, now),
        ("POST", "/api/v2/silences", _) => post(alertmanager, parts, body, now),
        (_, _, Some(id)) if uuid::Uuid::parse_str(id).is_err() => {
            invalid(422, &format!("silenceID in path must be of type uuid: {id:?}"))
        }
        ("GET", _, Some(id)) => match alertmanager.find(id, now) {
            Ok(silence) => reply::json(200, &silence.to_value(now)),
            Err(_) => empty(404),
        },
        ("DELETE", _, Some(id)) => match alertmanager.expire(id, now) {
            Ok(()) => empty(200),
            Err(_) if minor(store) <= FAILS_ON_UNKNOWN_ID_UNTIL => reply::json(500, NOT_FOUND),
            Err(_) => empty(404),
        },
        _ => invalid(404, &format!("path {path} was not found")),
    }
}

/// A filter selects the silences that have the same matchers.
fn list(alertmanager: &Alertmanager, parts: &Parts, now: DateTime<Utc>) -> Reply {
    let query = QueryParams::parse(parts.uri.query());
    let filter = query.all("filter").collect::<Vec<_>>().join(",");
    let wanted = match Matcher::parse_all(&filter) {
        Ok(wanted) => wanted,
        Err(why) => return reply::json(400, &format!("bad matcher format: {why}")),
    };
    let known = alertmanager.list(now).into_iter();
    let found: Vec<Value> = known
        .filter(|silence| wanted.iter().all(|one| silence.matchers.contains(one)))
        .map(|silence| silence.to_value(now))
        .collect();
    reply::json(200, &found)
}

fn post(alertmanager: &mut Alertmanager, parts: &Parts, body: &Bytes, now: DateTime<Utc>) -> Reply {
    let media = header_text(&parts.headers, header::CONTENT_TYPE);
    if !media.starts_with("application/json") {
        return invalid(415, &format!("unsupported media type {media:?}"));
    }
    let silence: Silence = match serde_json::from_slice(body) {
        Ok(silence) => silence,
        Err(error) => return invalid(422, &error.to_string()),
    };
    match alertmanager.set(silence, now) {
        Ok(id) => reply::json(200, &json!({ "silenceID": id })),
        Err(SilenceError::NotFound) => reply::json(404, NOT_FOUND),
        Err(SilenceError::Invalid(why)) => reply::json(400, &why),
    }
}

fn minor(store: &Store) -> u64 {
    let version = store.get(&CLUSTERVERSIONS, None, "version");
    version.map_or(0, |v| ordinal(&parse(text(&v, "/status/desired/version"))))
}

fn invalid(code: u16, message: &str) -> Reply {
    reply::json(code, &json!({ "code": code, "message": message }))
}

fn empty(code: u16) -> Reply {
    reply::raw(code, vec![], HeaderValue::from_static("text/plain"))
}
