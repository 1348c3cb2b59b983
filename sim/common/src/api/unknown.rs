//! Errors and warnings for unknown fields.

use http::{HeaderName, HeaderValue};
use serde_json::Value;

use super::patch;
use super::reply::Reply;
use super::request::{ApiRequest, Verb};
use super::validate::undecodable;
use crate::store::{ApiError, StatusCause};

const WARNING: HeaderName = HeaderName::from_static("warning");

/// Rejects unknown fields if the client requests it; server-side apply always does.
pub(super) fn evaluate(
    request: &ApiRequest,
    object: &Value,
    unknown: &[String],
) -> Result<(), ApiError> {
    let r = request.target.resource;
    let is_apply = request.content_type == patch::APPLY;
    let Some(first) = unknown.first() else {
        return Ok(());
    };
    if is_apply && request.verb == Verb::Patch {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        let version = r.api_version();
        let message = format!(
            "failed to create typed patch object (/{name}; {version}, Kind={}): .{first}: field \
             not declared in schema",
            r.kind
        );
        return Err(ApiError::new(500, "", message));
    }
    if request.query.get("fieldValidation") != Some("Strict") {
        return Ok(());
    }
    let fields: Vec<String> =
        unknown.iter().map(|field| format!("unknown field {field:?}")).collect();
    let why = format!("strict decoding error: {}", fields.join(", "));
    if request.verb != Verb::Patch {
        return Err(undecodable(r, &why));
    }
    // For a patch, the server's error has an empty object name.
    let message = format!("Invalid value: {:?}: {why}", object.to_string());
    let error = ApiError::new(422, "Invalid", format!(" \"\" is invalid: patch: {message}"));
    Err(error.because(&[StatusCause::new("FieldValueInvalid", "patch", message)]))
}

/// Adds a warning for each unknown field, unless the client opted out.
pub(super) fn warned(request: &ApiRequest, mut reply: Reply, unknown: &[String]) -> Reply {
    if request.query.get("fieldValidation") != Some("Ignore") {
        let warnings =
            unknown.iter().map(|field| format!("299 - \"unknown field \\\"{field}\\\"\""));
        reply.headers_mut().extend(
            warnings.filter_map(|text| Some((WARNING, HeaderValue::from_str(&text).ok()?))),
        );
    }
    reply
}
