//! Get and list.

use std::sync::Arc;

use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::accept::Accept;
use super::reply::{self, Reply};
use super::request::ApiRequest;
use super::scale;
use super::selector::Selector;
use super::table::{PartialObject, render_one, table};
use crate::store::{ApiError, Store};

pub(super) fn get(store: &Store, request: &ApiRequest) -> Result<Reply, ApiError> {
    let target = &request.target;
    let r = request.target.resource;
    let name = target.name()?;
    let object = store.get(r, target.ns(), name).ok_or_else(|| ApiError::not_found(r, name))?;
    match target.subresource.as_deref() {
        None if matches!(request.accept, Accept::Object) => {
            Ok(reply::json(200, &store.texts.of(&object)))
        }
        None | Some("status" | "approval") => {
            Ok(reply::json(200, &*render_one(r, request.accept, &object, store.clock().now())))
        }
        Some("scale") => Ok(reply::json(200, &scale::of(r, &object))),
        Some(other) => Err(not_simulated(other)),
    }
}

/// 501 for the parts of a pod that need a real container.
pub(super) fn not_simulated(subresource: &str) -> ApiError {
    ApiError::new(
        501,
        "NotImplemented",
        format!(
            "the simulated cluster does not serve pods/{subresource}: its containers do not run"
        ),
    )
}

pub(super) fn list(store: &Store, request: &ApiRequest) -> Result<Reply, ApiError> {
    let target = &request.target;
    let r = request.target.resource;
    let page = PageCursor::parse(request)?;
    let selector = selector(request)?;
    refuse_the_future(store, page.at_least)?;
    // One more than the limit shows whether there is another page.
    let wanted = page.limit.map_or(usize::MAX, |limit| limit.saturating_add(1));
    let is_whole = selector.is_empty() && target.ns().is_none();
    let next = is_whole.then(|| store.page(r, page.at, page.after.as_ref(), wanted));
    let (revision, objects, total) = if let Some(next) = next.flatten() {
        next
    } else {
        let (revision, objects) = match (page.at, selector.narrows(r, target.ns())) {
            (None, Some(which)) => store.among(r, which),
            (at, _) => store.snapshot(r, target.ns(), at)?,
        };
        let total = objects.len();
        (revision, objects, total)
    };
    let rest = match &page.after {
        Some((ns, name)) => &objects[objects.partition_point(|o| position(o) <= (ns, name))..],
        None => objects.as_slice(),
    };
    let mut selected: Vec<&Arc<Value>> =
        rest.iter().filter(|o| selector.matches(o)).take(wanted).collect();
    let mut meta = json!({ "resourceVersion": revision.to_string() });
    if let Some(limit) = page.limit.filter(|limit| selected.len() > *limit) {
        let listed = page.listed.saturating_add(limit);
        if selector.is_empty() {
            meta["remainingItemCount"] = json!(total.saturating_sub(listed));
        }
        selected.truncate(limit);
        if let Some(last) = selected.last() {
            let (ns, name) = position(last);
            meta["continue"] = json!(format!("{revision}~{listed}~{ns}~{name}"));
        }
    }
    let now = store.clock().now();
    Ok(match request.accept {
        Accept::Table(rows) => {
            let selected: Vec<_> = selected.into_iter().cloned().collect();
            reply::json(200, &table(r, rows, &selected, &meta, now))
        }
        Accept::Metadata => {
            let text = |it: &&Arc<Value>| store.metadata_texts.of_part(it, &PartialObject::of(it));
            let list = ListBody {
                kind: "PartialObjectMetadataList".to_owned(),
                api_version: "meta.k8s.io/v1".to_owned(),
                metadata: meta,
                items: selected.iter().map(text).collect(),
            };
            list.reply()
        }
        Accept::Object => {
            let list = ListBody {
                kind: format!("{}List", r.kind),
                api_version: r.api_version(),
                metadata: meta,
                items: selected.iter().map(|it| store.texts.of(it)).collect(),
            };
            list.reply()
        }
    })
}

#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct ListBody {
    kind: String,
    api_version: String,
    metadata: Value,
    items: Vec<Arc<RawValue>>,
}

impl ListBody {
    fn reply(&self) -> Reply {
        let items: usize = self.items.iter().map(|it| it.get().len() + 1).sum();
        reply::large_json(items + 1_000, self)
    }
}

/// The selectors of a request for a collection; a name in the path selects too.
pub(super) fn selector(request: &ApiRequest) -> Result<Selector, ApiError> {
    let by_name = request.target.name.as_ref().map(|name| format!("metadata.name={name}"));
    let fields = request.query.get("fieldSelector");
    let fields = match (by_name, fields) {
        (Some(name), Some(fields)) => Some(format!("{name},{fields}")),
        (Some(name), None) => Some(name),
        (None, fields) => fields.map(str::to_owned),
    };
    Selector::parse(request.target.resource, request.query.get("labelSelector"), fields.as_deref())
}

fn position(object: &Value) -> (&str, &str) {
    let meta = &object["metadata"];
    (meta["namespace"].as_str().unwrap_or_default(), meta["name"].as_str().unwrap_or_default())
}

/// A page of a collection at a given revision.
struct PageCursor {
    limit: Option<usize>,
    at: Option<u64>,
    at_least: Option<u64>,
    after: Option<(String, String)>,
    /// The number of objects on earlier pages.
    listed: usize,
}

impl PageCursor {
    fn parse(request: &ApiRequest) -> Result<Self, ApiError> {
        let query = &request.query;
        let limit = query
            .number("limit")?
            .filter(|n| *n > 0)
            .map(|n| usize::try_from(n).unwrap_or(usize::MAX));
        if let Some(token) = query.get("continue") {
            let mut parts = token.splitn(4, '~');
            let (Some(Ok(at)), Some(Ok(listed)), Some(ns), Some(name)) = (
                parts.next().map(str::parse),
                parts.next().map(str::parse),
                parts.next(),
                parts.next(),
            ) else {
                return Err(ApiError::bad_request("continue key is not valid"));
            };
            return Ok(Self {
                limit,
                at: Some(at),
                at_least: None,
                after: Some((ns.to_owned(), name.to_owned())),
                listed,
            });
        }
        // The watch cache answers such a list, and it knows no pages.
        let is_cached = query.get("resourceVersion") == Some("0");
        let limit = if is_cached { None } else { limit };
        let version = revision(request)?;
        let exact = query.get("resourceVersionMatch") == Some("Exact");
        Ok(Self { limit, at: version.filter(|_| exact), at_least: version, after: None, listed: 0 })
    }
}

/// The resourceVersion of the query; none when any will do.
pub(super) fn revision(request: &ApiRequest) -> Result<Option<u64>, ApiError> {
    let Some(text) = request.query.get("resourceVersion") else {
        return Ok(None);
    };
    let invalid = |_| {
        ApiError::bad_request(format!(
            "resourceVersion: Invalid value: {text:?}: strconv.ParseUint: invalid syntax"
        ))
    };
    Ok(Some(text.parse::<u64>().map_err(invalid)?).filter(|v| *v > 0))
}

fn refuse_the_future(store: &Store, at_least: Option<u64>) -> Result<(), ApiError> {
    let newest = store.revision();
    match at_least {
        Some(asked) if asked > newest => {
            let message = format!("Too large resource version: {asked}, current: {newest}");
            let cause = crate::store::StatusCause::new(
                "ResourceVersionTooLarge",
                "",
                "Too large resource version",
            );
            Err(ApiError::new(504, "Timeout", message).because(&[cause]).retry_after(1))
        }
        Some(_) | None => Ok(()),
    }
}
