//! The extractor that every page takes, and the responses that pages share.

use axum::Extension;
use axum::extract::{FromRequestParts, Query};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::LOCATION;
use http::request::Parts;
use windlass_runner::Failure;

use super::layout::{self, PageContent, status_of};
use crate::params::Params;
use crate::tracker::Tracker;

/// A request for a page, from a user who is logged in.
pub(crate) struct PageRequest {
    pub(super) tracker: Tracker,
    pub(super) query: Params,
    path: String,
}

impl FromRequestParts<()> for PageRequest {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, state: &()) -> Result<Self, Response> {
        let tracker = Extension::from_request_parts(parts, state).await;
        let Extension(tracker) = tracker.map_err(IntoResponse::into_response)?;
        let Query(query) = Query::try_from_uri(&parts.uri).map_err(IntoResponse::into_response)?;
        Ok(Self { tracker, query, path: parts.uri.path().to_owned() })
    }
}

impl PageRequest {
    /// Puts the content into the layout.
    pub(super) fn render(&self, status: StatusCode, content: &PageContent) -> Response {
        layout::page(&self.tracker, &self.path, status, content)
    }

    /// Turns a failure into the error page.
    pub(super) fn respond(&self, result: Result<Response, Failure>) -> Response {
        result
            .unwrap_or_else(|failure| self.render(status_of(&failure), &layout::failure(&failure)))
    }
}

pub(crate) fn redirect(to: &str) -> Response {
    (StatusCode::SEE_OTHER, [(LOCATION, to)], "").into_response()
}
