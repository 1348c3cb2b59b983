//! A request that failed, as JSON or as text.

use http::StatusCode;
use serde_json::json;
use windlass_engine::secrets::scrub;
use windlass_runner::{Failure, FailureClass};

use crate::call::{HttpReply, JSON, TEXT, reply};

pub(crate) struct HttpError {
    pub(crate) status: StatusCode,
    message: String,
    next: String,
}

impl HttpError {
    pub(crate) fn new(status: StatusCode, message: &str, next: &str) -> Self {
        Self {
            status,
            message: scrub(message).into_owned(),
            next: scrub(next).into_owned(),
        }
    }

    pub(crate) fn json(&self) -> HttpReply {
        let body = json!({"message": self.message, "next": self.next});
        reply(self.status, JSON, format!("{body}\n"))
    }

    pub(crate) fn text(&self) -> HttpReply {
        let body = format!("error: {}\nnext: {}\n", self.message, self.next);
        reply(self.status, TEXT, body)
    }
}

impl From<Failure> for HttpError {
    fn from(failure: Failure) -> Self {
        let status = match failure.kind {
            FailureClass::Usage => StatusCode::BAD_REQUEST,
            FailureClass::Forbidden => StatusCode::FORBIDDEN,
            FailureClass::NotFound => StatusCode::NOT_FOUND,
            FailureClass::NeedsPerson | FailureClass::Busy => StatusCode::CONFLICT,
            FailureClass::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            FailureClass::Failed | FailureClass::Damaged => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::new(status, &failure.message, &failure.next)
    }
}
