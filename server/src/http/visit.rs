//! What the middleware and the login routes know about a request.

use std::sync::Arc;

use axum::extract::{Query, Request};
use axum::response::Response;
use http::uri::Authority;
use http::{HeaderMap, Method, StatusCode, Uri};

use super::listener::Arrival;
use super::login::{SessionCookie, Visitor};
use super::origin::Initiator;
use super::site::Site;
use crate::api::HttpError;
use crate::params::Params;

/// A request for one of our hosts.
pub(super) struct Visit {
    pub(super) site: Arc<Site>,
    arrival: Arrival,
    pub(super) is_post: bool,
    /// The address as the client sent it.
    pub(super) uri: Uri,
    /// The normalized path, which the router sees.
    pub(super) path: String,
    pub(super) query: Params,
    pub(super) headers: HeaderMap,
    pub(super) host: Authority,
    pub(super) initiator: Initiator,
    pub(super) cookie: SessionCookie,
}

impl Visit {
    pub(super) fn new(
        site: Arc<Site>,
        arrival: Arrival,
        host: Authority,
        request: &Request,
        path: &str,
    ) -> Result<Self, HttpError> {
        let Query(query) = Query::try_from_uri(request.uri()).map_err(|error| {
            HttpError::new(StatusCode::BAD_REQUEST, &error.body_text(), "check the address")
        })?;
        let is_secure = arrival.is_encrypted || site.url.is_https_for(&host);
        Ok(Self {
            is_post: request.method() == Method::POST,
            uri: request.uri().clone(),
            path: path.to_owned(),
            query,
            headers: request.headers().clone(),
            initiator: site.url.initiator(request.headers(), &host),
            cookie: SessionCookie::new(&host, is_secure),
            site,
            arrival,
            host,
        })
    }

    /// False on the proxy's listener, where a header names the user.
    pub(super) fn takes_tokens(&self) -> bool {
        self.arrival.user_header.is_none()
    }

    /// Who sent the request, if it has valid credentials.
    pub(super) fn visitor(&self) -> Option<Visitor> {
        let headers = &self.headers;
        let tokens = &self.site.credentials.read().tokens;
        match &self.arrival.user_header {
            Some(header) => Visitor::of_proxy(headers, header, self.arrival.groups_header.as_ref()),
            None => Visitor::of_bearer(headers, tokens)
                .or_else(|| Some(self.cookie.login(headers, tokens)?.visitor())),
        }
    }

    pub(super) fn refuse(&self, error: &HttpError) -> Response {
        error.for_path(self.uri.path())
    }
}
