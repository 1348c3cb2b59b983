//! API server errors.

use serde_json::{Value, json};

use super::ResourceType;

/// A refused request; renders as a `metav1.Status`.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    /// The HTTP status code.
    pub code: u16,
    /// The machine-readable reason, e.g. `NotFound`.
    pub reason: &'static str,
    /// The human-readable message.
    pub message: String,
    details: Option<Box<Value>>,
    /// Seconds after which the client may try again.
    pub retry_after: Option<u32>,
}

/// The reason of [`ApiError::no_such_path`]; never sent to clients.
const NO_SUCH_PATH: &str = "NoSuchPath";

/// One cause in a Status' details.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusCause {
    /// The machine-readable reason, e.g. `FieldValueInvalid`.
    pub reason: &'static str,
    /// The field at fault, e.g. `spec.paused`.
    pub field: String,
    /// The human-readable message.
    pub message: String,
}

impl StatusCause {
    pub fn new(reason: &'static str, field: impl Into<String>, message: impl Into<String>) -> Self {
        Self { reason, field: field.into(), message: message.into() }
    }
}

impl ApiError {
    /// An error without details.
    pub fn new(code: u16, reason: &'static str, message: impl Into<String>) -> Self {
        Self { code, reason, message: message.into(), details: None, retry_after: None }
    }

    /// 404: no such object.
    pub fn not_found(r: &ResourceType, name: &str) -> Self {
        Self::new(404, "NotFound", format!("{} \"{name}\" not found", r.qualified())).about(
            r,
            name,
            &[],
        )
    }

    /// 404: no such path. The reply is text, unlike all others.
    pub fn no_such_path() -> Self {
        Self::new(404, NO_SUCH_PATH, "404 page not found")
    }

    /// Whether nothing is served at the path.
    pub fn is_no_such_path(&self) -> bool {
        self.reason == NO_SUCH_PATH
    }

    /// 405: the path does not support this verb.
    pub fn method_not_allowed(message: impl Into<String>) -> Self {
        Self::new(405, "MethodNotAllowed", message)
    }

    /// 409: the object already exists.
    pub fn already_exists(r: &ResourceType, name: &str) -> Self {
        Self::new(409, "AlreadyExists", format!("{} \"{name}\" already exists", r.qualified()))
            .about(r, name, &[])
    }

    /// 409: the object is not the one the caller expected.
    pub fn conflict(r: &ResourceType, name: &str, why: &str) -> Self {
        let message =
            format!("Operation cannot be fulfilled on {} \"{name}\": {why}", r.qualified());
        Self::new(409, "Conflict", message).about(r, name, &[])
    }

    /// 422: the object would not be valid.
    pub fn invalid(r: &ResourceType, name: &str, causes: &[StatusCause]) -> Self {
        let list: Vec<String> =
            causes.iter().map(|c| format!("{}: {}", c.field, c.message)).collect();
        let list = if let [one] = list.as_slice() {
            one.clone()
        } else {
            format!("[{}]", list.join(", "))
        };
        let kind =
            if r.group.is_empty() { r.kind.to_owned() } else { format!("{}.{}", r.kind, r.group) };
        let mut error = Self::new(422, "Invalid", format!("{kind} \"{name}\" is invalid: {list}"))
            .about(r, name, causes);
        if let Some(details) = error.details.as_deref_mut() {
            details["kind"] = json!(r.kind);
        }
        error
    }

    /// 422: a patch that cannot be applied, with the server's terse message.
    pub fn unprocessable() -> Self {
        let mut error = Self::new(
            422,
            "Invalid",
            "the server rejected our request due to an error in our request",
        );
        error.details = Some(Box::new(json!({})));
        error
    }

    /// 422: query parameters that are not valid together.
    pub fn invalid_options(kind: &str, cause: &StatusCause) -> Self {
        let message =
            format!("{kind}.meta.k8s.io \"\" is invalid: {}: {}", cause.field, cause.message);
        let mut error = Self::new(422, "Invalid", message);
        error.details = Some(Box::new(json!({ "group": "meta.k8s.io", "kind": kind })));
        error.because(std::slice::from_ref(cause))
    }

    /// 400: a malformed request.
    pub fn bad_request(message: impl Into<String>) -> Self {
        Self::new(400, "BadRequest", message)
    }

    /// 410: the requested resourceVersion or continue token has expired.
    pub fn expired(message: impl Into<String>) -> Self {
        Self::new(410, "Expired", message)
    }

    /// Adds the affected object and the causes.
    #[must_use]
    pub fn about(mut self, r: &ResourceType, name: &str, causes: &[StatusCause]) -> Self {
        let mut details = json!({ "name": name, "kind": r.plural });
        if !r.group.is_empty() {
            details["group"] = json!(r.group);
        }
        self.details = Some(Box::new(details));
        if causes.is_empty() { self } else { self.because(causes) }
    }

    /// Adds causes.
    #[must_use]
    pub fn because(mut self, causes: &[StatusCause]) -> Self {
        let render = |c: &StatusCause| {
            let mut cause = json!({ "reason": c.reason, "message": c.message });
            if !c.field.is_empty() {
                cause["field"] = json!(c.field);
            }
            cause
        };
        let details = self.details.get_or_insert_with(|| Box::new(json!({})));
        details["causes"] = causes.iter().map(render).collect();
        self
    }

    /// Adds a retry delay.
    #[must_use]
    pub fn retry_after(mut self, seconds: u32) -> Self {
        self.retry_after = Some(seconds);
        let details = self.details.get_or_insert_with(|| Box::new(json!({})));
        details["retryAfterSeconds"] = json!(seconds);
        self
    }

    /// The reply's body.
    pub fn to_status(&self) -> Value {
        let mut status = json!({
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "message": self.message, "reason": self.reason, "code": self.code,
        });
        if let Some(details) = self.details.as_deref() {
            status["details"] = details.clone();
        }
        status
    }
}
