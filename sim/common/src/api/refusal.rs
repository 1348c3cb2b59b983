//! The errors that scripted faults answer with.

use super::incoming::IncomingRequest;
use super::review;
use crate::store::ApiError;

pub(super) fn scripted(code: u16, retry_after_seconds: Option<u32>) -> ApiError {
    let (reason, message) = match code {
        429 => (
            "TooManyRequests",
            "the server has received too many requests and has asked us to try again later",
        ),
        500 => ("InternalError", "Internal error occurred: etcdserver: leader changed"),
        503 => ("ServiceUnavailable", "the server is currently unable to handle the request"),
        504 => (
            "Timeout",
            "the server was unable to return a response in the time allotted, but may still be \
             processing the request",
        ),
        _ => ("", "this response was injected by the simulation"),
    };
    let error = ApiError::new(code, reason, message);
    match retry_after_seconds {
        Some(seconds) => error.retry_after(seconds),
        None => error,
    }
}

pub(super) fn denied_by_webhook() -> ApiError {
    let message = "admission webhook \"guard.example.com\" denied the request: only the platform \
                   may change this object";
    ApiError::new(403, "Forbidden", message)
}

pub(super) fn forbidden(incoming: &IncomingRequest) -> ApiError {
    let subject = incoming.subject();
    let Some(target) = &incoming.target else {
        return ApiError::new(
            403,
            "Forbidden",
            format!(
                "forbidden: User \"{}\" cannot {} path \"{}\"",
                review::USER,
                subject.verb,
                incoming.path
            ),
        );
    };
    let r = target.resource;
    let name = subject.name;
    let plural = target
        .subresource
        .as_ref()
        .map_or_else(|| r.plural.to_owned(), |s| format!("{}/{s}", r.plural));
    let scope = match target.ns() {
        Some(ns) => format!("in the namespace \"{ns}\""),
        None => "at the cluster scope".to_owned(),
    };
    let named =
        if name.is_empty() { r.qualified() } else { format!("{} \"{name}\"", r.qualified()) };
    let message = format!(
        "{named} is forbidden: User \"{}\" cannot {} resource \"{plural}\" in API group \"{}\" \
         {scope}",
        review::USER,
        subject.verb,
        r.group
    );
    ApiError::new(403, "Forbidden", message).about(r, name, &[])
}
