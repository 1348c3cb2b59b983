//! Requests and responses of the cloud services.

use chrono::{DateTime, Utc};
use http::Method;
use serde_json::{Value, json};

/// One request to one service.
pub(super) struct ServiceRequest<'a> {
    pub(super) method: &'a Method,
    /// The path segments after the service prefix.
    pub(super) path: &'a [&'a str],
    pub(super) query: &'a [(String, String)],
    pub(super) body: &'a Value,
    /// Scheme and host of the request.
    pub(super) base: &'a str,
    /// The full request path.
    pub(super) whole_path: &'a str,
    /// The id returned in the response.
    pub(super) request_id: &'a str,
    pub(super) now: DateTime<Utc>,
}

impl ServiceRequest<'_> {
    /// All values of a query parameter.
    pub(super) fn values<'q>(&'q self, key: &'q str) -> impl Iterator<Item = &'q str> {
        self.query.iter().filter(move |(known, _)| known == key).map(|(_, value)| value.as_str())
    }

    /// The first value of a query parameter.
    pub(super) fn value(&self, key: &str) -> Option<&str> {
        self.query.iter().find(|(known, _)| known == key).map(|(_, value)| value.as_str())
    }
}

/// A successful response.
#[derive(Clone, Debug)]
pub(super) struct ServiceResponse {
    pub(super) code: u16,
    /// Null for no body.
    pub(super) body: Value,
    pub(super) headers: Vec<(&'static str, String)>,
}

impl ServiceResponse {
    pub(super) fn new(code: u16, body: Value) -> Self {
        Self { code, body, headers: vec![] }
    }

    /// A response without a body.
    pub(super) fn empty(code: u16) -> Self {
        Self::new(code, Value::Null)
    }
}

/// An error response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ServiceError {
    pub(super) code: u16,
    /// The error type, if the service provides one.
    pub(super) kind: &'static str,
    pub(super) message: String,
}

impl ServiceError {
    pub(super) fn new(code: u16, kind: &'static str, message: impl Into<String>) -> Self {
        Self { code, kind, message: message.into() }
    }

    /// The token is missing, unknown or expired.
    pub(super) fn unauthorized() -> Self {
        Self::new(401, "Unauthorized", "The request you have made requires authentication.")
    }

    /// No service handles this path.
    pub(super) fn no_such_path() -> Self {
        Self::new(404, "HTTPNotFound", "The resource could not be found.")
    }

    /// The path does not support this method.
    pub(super) fn no_such_method() -> Self {
        Self::new(405, "HTTPMethodNotAllowed", "The method is not allowed for this resource.")
    }
}

/// One of the cloud's services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CloudApi {
    Identity,
    Network,
    LoadBalancer,
    Compute,
}

impl CloudApi {
    pub(super) const ALL: [Self; 4] =
        [Self::Identity, Self::Network, Self::LoadBalancer, Self::Compute];

    /// Its path prefix.
    pub(super) fn prefix(self) -> &'static str {
        match self {
            Self::Identity => "identity",
            Self::Network => "network",
            Self::LoadBalancer => "load-balancer",
            Self::Compute => "compute",
        }
    }

    /// Renders an error in this service's format. Token errors come from the auth middleware, in
    /// Keystone's format.
    pub(super) fn render(self, refusal: &ServiceError) -> Value {
        let ServiceError { code, kind, message } = refusal;
        if *code == 401 || self == Self::Identity {
            return json!({ "error": { "code": code, "message": message, "title": title(*code) } });
        }
        match self {
            Self::Identity | Self::Network => {
                json!({ "NeutronError": { "type": kind, "message": message, "detail": "" } })
            }
            Self::LoadBalancer => {
                json!({ "faultcode": "Client", "faultstring": message, "debuginfo": null })
            }
            Self::Compute => json!({ kind.to_owned(): { "code": code, "message": message } }),
        }
    }
}

fn title(code: u16) -> &'static str {
    match code {
        400 => "Bad Request",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "Not Found",
        405 => "Method Not Allowed",
        _ => "Internal Server Error",
    }
}
