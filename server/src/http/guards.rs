//! The middleware that checks every request, in this order: host, method, origin, login, role, and
//! the size of the body.
//!
//! Access is denied by default. `require_login` covers every route and the fallback, and skips only
//! the routes that `is_public` lists. It is also the only source of the `Extension<Tracker>` through
//! which handlers see runs, and that tracker is limited to the caller's roles.

use std::error::Error as _;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::{Body, Bytes};
use axum::extract::{DefaultBodyLimit, FromRequest as _, MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::Response;
use http::header::{ALLOW, CONTENT_TYPE, WWW_AUTHENTICATE};
use http::{HeaderValue, Method, StatusCode, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use windlass_input::limits::{REQUEST, size_text};

use super::listener::Arrival;
use super::login::Visitor;
use super::origin::{Initiator, single};
use super::session;
use super::site::Site;
use super::visit::Visit;
use crate::access::Role;
use crate::api::{HttpError, JSON};

/// The longest reason or note that a journal takes, fully percent-encoded, and the other fields.
#[expect(clippy::cast_possible_truncation, reason = "a few kilobytes")]
const LARGEST_BODY: usize = REQUEST.bytes as usize;

const BODY_LIMIT: Duration = Duration::from_secs(10);

/// Added to every response that does not have them.
const HEADERS: [(&str, &str); 7] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
         connect-src 'self'; worker-src 'self'; form-action 'self'; base-uri 'none'; \
         frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
    // With `no-referrer`, browsers would send our own forms with `Origin: null`.
    ("referrer-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// The characters that a normalized path segment has in percent-encoded form.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

const OWN_PAGE: &str = "use this server's own page, or send a token in the Authorization header";

/// Checks the host, the method and the origin, and adds the security headers to every response.
/// It normalizes the path, and gives the request its `Extension<Arc<Visit>>`.
pub(super) async fn check_request(
    State(site): State<Arc<Site>>,
    Extension(arrival): Extension<Arrival>,
    mut request: Request,
    next: Next,
) -> Response {
    let is_post = request.method() == Method::POST;
    let mut response = match admit(site, arrival, &mut request) {
        Ok(()) => next.run(request).await,
        Err(error) => error.for_path(request.uri().path()),
    };
    let status = response.status();
    let headers = response.headers_mut();
    // Status 401 means that the token is missing or not valid.
    if status == StatusCode::UNAUTHORIZED {
        let challenge = HeaderValue::from_static("Bearer realm=\"windlass\"");
        headers.insert(WWW_AUTHENTICATE, challenge);
    }
    // axum adds `Allow` whenever a route lacks the method, even to a 401 or a 404.
    if status != StatusCode::METHOD_NOT_ALLOWED {
        headers.remove(ALLOW);
    } else if is_post {
        headers.insert(ALLOW, HeaderValue::from_static("GET"));
    } else {
        headers.entry(ALLOW).or_insert(HeaderValue::from_static("GET, POST"));
    }
    for (name, value) in HEADERS {
        headers.entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

fn admit(site: Arc<Site>, arrival: Arrival, request: &mut Request) -> Result<(), HttpError> {
    let host = site.url.allowed_host(request, arrival.local).ok_or_else(|| {
        forbidden(
            "this server does not answer to that host name",
            "use the address that `windlass serve` printed, or start it with --url",
        )
    })?;
    if ![Method::GET, Method::HEAD, Method::POST].contains(request.method()) {
        return Err(wrong_method("GET or POST"));
    }
    let normal = normalized(request.uri())?;
    let visit = Visit::new(site, arrival, host, request, normal.path())?;
    if visit.is_post && visit.initiator == Initiator::Foreign {
        return Err(forbidden("this request comes from another site", OWN_PAGE));
    }
    *request.uri_mut() = normal;
    request.extensions_mut().insert(Arc::new(visit));
    Ok(())
}

/// axum compares paths byte by byte. This gives each path one spelling: without empty segments,
/// without needless percent-encoding, and in valid UTF-8.
fn normalized(uri: &Uri) -> Result<Uri, HttpError> {
    let segments = uri.path().split('/').filter(|segment| !segment.is_empty()).map(|segment| {
        utf8_percent_encode(&percent_decode_str(segment).decode_utf8_lossy(), ENCODED).to_string()
    });
    let path = segments.collect::<Vec<_>>().join("/");
    let query = uri.query().map_or_default(|query| format!("?{query}"));
    Uri::try_from(format!("/{path}{query}")).map_err(|error| {
        let message = format!("the address is not valid: {error}");
        HttpError::new(StatusCode::BAD_REQUEST, &message, "check the address")
    })
}

/// The routes that need no login. `route` is the pattern that the router has matched.
fn is_public(visit: &Visit, route: &str) -> bool {
    if visit.is_post {
        route == "/logout" || route == "/login" && visit.takes_tokens()
    } else {
        ["/healthz", "/readyz", "/assets/{name}"].contains(&route)
    }
}

/// Requires a login and a role, and gives the request its `Extension<Tracker>`.
pub(super) async fn require_login(
    Extension(visit): Extension<Arc<Visit>>,
    route: Option<MatchedPath>,
    mut request: Request,
    next: Next,
) -> Response {
    if route.is_some_and(|route| is_public(&visit, route.as_str())) {
        return next.run(request).await;
    }
    if let Some(response) = session::log_in_by_link(&visit) {
        return response;
    }
    let Some(visitor) = visit.visitor() else {
        return session::ask_for_login(&visit);
    };
    let caller = visit.site.credentials.read().caller(&visitor);
    if !caller.may_somewhere(Role::Viewer) {
        return session::refuse_without_role(&visit, &visitor.name);
    }
    if visit.is_post
        && let Err(error) = check_change(&visit, &visitor)
    {
        return visit.refuse(&error);
    }
    request.extensions_mut().insert(visit.site.tracker.seen_by(Arc::new(caller)));
    next.run(request).await
}

fn check_change(visit: &Visit, visitor: &Visitor) -> Result<(), HttpError> {
    // A script behind the proxy has no token, but no foreign page can send JSON unasked.
    let media = single(&visit.headers, CONTENT_TYPE.as_str());
    let is_script =
        !visit.takes_tokens() && media.is_some_and(|media| media.split(';').next() == Some(JSON));
    if visitor.is_ambient && visit.initiator == Initiator::Unknown && !is_script {
        return Err(forbidden("this request does not say which site it comes from", OWN_PAGE));
    }
    if !visitor.may_steer {
        return Err(forbidden("this login is read-only", "use a token that may change runs"));
    }
    Ok(())
}

/// Reads the body of a `POST` within the limits on size and time, so that no extractor waits for
/// the client. Any other request loses its body.
pub(super) async fn limit_body(
    Extension(visit): Extension<Arc<Visit>>,
    request: Request,
    next: Next,
) -> Response {
    let (head, body) = request.into_parts();
    let body = if visit.is_post { read_body(body).await } else { Ok(Bytes::new()) };
    match body {
        Ok(body) => next.run(Request::from_parts(head, body.into())).await,
        Err(error) => visit.refuse(&error),
    }
}

async fn read_body(body: Body) -> Result<Bytes, HttpError> {
    let mut request = Request::new(body);
    DefaultBodyLimit::max(LARGEST_BODY).apply(&mut request);
    let read = tokio::time::timeout(BODY_LIMIT, Bytes::from_request(request, &()));
    let (status, fault) = match read.await {
        Ok(Ok(body)) => return Ok(body),
        // Status 413 means that the body is too large.
        Ok(Err(error)) if error.status() == StatusCode::PAYLOAD_TOO_LARGE => {
            (error.status(), format!("has more than {}", size_text(REQUEST.bytes)))
        }
        Ok(Err(error)) => {
            let cause = error.source().unwrap_or(&error);
            (StatusCode::BAD_REQUEST, format!("can't be read: {cause}"))
        }
        // Status 408 means that the body is too slow.
        Err(_) => (StatusCode::REQUEST_TIMEOUT, format!("took more than {BODY_LIMIT:?}")),
    };
    Err(HttpError::new(status, &format!("the request's body {fault}"), "send a shorter one"))
}

fn forbidden(message: &str, next: &str) -> HttpError {
    HttpError::new(StatusCode::FORBIDDEN, message, next)
}

pub(super) fn wrong_method(allowed: &str) -> HttpError {
    let next = format!("use {allowed}");
    HttpError::new(StatusCode::METHOD_NOT_ALLOWED, "this method is not allowed", &next)
}
