//! A request that failed, as JSON or as text.

use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use serde_json::json;
use windlass_engine::secrets::scrub;
use windlass_runner::{Failure, FailureClass};

pub(crate) const JSON: &str = "application/json";

pub(crate) struct HttpError {
    pub(crate) status: StatusCode,
    message: String,
    next: String,
}

impl HttpError {
    pub(crate) fn new(status: StatusCode, message: &str, next: &str) -> Self {
        Self { status, message: scrub(message).into_owned(), next: scrub(next).into_owned() }
    }

    /// The error as JSON for a path of the API, and as text for any other.
    pub(crate) fn for_path(&self, path: &str) -> Response {
        if path.starts_with("/api/") { self.json() } else { self.text() }
    }

    fn json(&self) -> Response {
        let body = json!({"message": self.message, "next": self.next});
        (self.status, [(CONTENT_TYPE, JSON)], format!("{body}\n")).into_response()
    }

    pub(crate) fn text(&self) -> Response {
        (self.status, format!("error: {}\nnext: {}\n", self.message, self.next)).into_response()
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        self.json()
    }
}

impl From<Failure> for HttpError {
    fn from(failure: Failure) -> Self {
        let status = match failure.kind {
            // Status 400 means that a field or a parameter is bad.
            FailureClass::Usage => StatusCode::BAD_REQUEST,
            // Status 403 means that a role or an approval policy forbids it, the token is
            // read-only, or the host name or origin is not allowed.
            FailureClass::Forbidden => StatusCode::FORBIDDEN,
            // Status 404 means that there is no such route, run, open gate or step that you may
            // view.
            FailureClass::NotFound => StatusCode::NOT_FOUND,
            // Status 409 means that the run refuses the action, or has changed since you read it.
            FailureClass::NeedsPerson | FailureClass::Busy => StatusCode::CONFLICT,
            // Status 503 means that the server can't drive runs, or reach etcd or a cluster, or that
            // too many event streams are open.
            FailureClass::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            // Status 500 means that the journal can't be read, or something else has failed.
            FailureClass::Failed | FailureClass::Damaged => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::new(status, &failure.message, &failure.next)
    }
}
