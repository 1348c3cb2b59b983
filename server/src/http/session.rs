//! The routes that log a browser in and out, and the responses to a request without a login.

use std::sync::Arc;

use axum::Extension;
use axum::response::{IntoResponse as _, Response};
use http::header::{ACCEPT, REFRESH, SET_COOKIE};
use http::{StatusCode, Uri};

use super::login::TokenLogin;
use super::origin::{Initiator, is_private_host, is_shared_host, single};
use super::visit::Visit;
use crate::api::HttpError;
use crate::page::login::{LoginForm, onward};
use crate::page::redirect;
use crate::params::{FormFields, Params};

/// Handles the login form. On the proxy's listener, the user is logged in already.
pub(super) async fn log_in(
    Extension(visit): Extension<Arc<Visit>>,
    FormFields(form): FormFields,
) -> Response {
    if !visit.takes_tokens() {
        return redirect(own_page(visit.query.get("next")));
    }
    start_session(&visit, &form, own_page(form.get("next")))
}

/// Sends a browser that is logged in already to the page that it wanted.
pub(super) async fn continue_to_page(Extension(visit): Extension<Arc<Visit>>) -> Response {
    redirect(own_page(visit.query.get("next")))
}

pub(super) async fn log_out(Extension(visit): Extension<Arc<Visit>>) -> Response {
    ([(SET_COOKIE, visit.cookie.log_out())], redirect("/")).into_response()
}

/// Gives the login of a shared token another name.
pub(super) async fn rename(
    Extension(visit): Extension<Arc<Visit>>,
    FormFields(form): FormFields,
) -> Response {
    let tokens = &visit.site.credentials.read().tokens;
    let login = visit.cookie.login(&visit.headers, tokens);
    let login = login.ok_or_else(|| "only a browser's login has a name".to_owned());
    match login.and_then(|login| login.named(form.get("name").unwrap_or_default())) {
        Ok(login) => ([(SET_COOKIE, visit.cookie.log_in(&login))], redirect("/")).into_response(),
        Err(why) => HttpError::new(StatusCode::BAD_REQUEST, &why, "give another name").text(),
    }
}

/// Handles a `GET` whose query has a token or a ticket. Returns `None` for any other request.
pub(super) fn log_in_by_link(visit: &Visit) -> Option<Response> {
    let query = &visit.query;
    let has_secret = query.get("token").or(query.get("ticket")).is_some();
    (has_secret && !visit.is_post && visit.takes_tokens())
        .then(|| start_session(visit, query, &wanted_page(visit)))
}

/// The response to a request without valid credentials.
pub(super) fn ask_for_login(visit: &Visit) -> Response {
    let unauthorized =
        |message, next| visit.refuse(&HttpError::new(StatusCode::UNAUTHORIZED, message, next));
    if !visit.takes_tokens() {
        return unauthorized(
            "the proxy did not name exactly one user",
            "make it set the header that --proxy-header names",
        );
    }
    if is_for_programs(visit) {
        return unauthorized(
            "the token is missing or not valid",
            "send it in the Authorization header, with the scheme Bearer",
        );
    }
    let wanted = wanted_page(visit);
    let form = login_form(visit, StatusCode::UNAUTHORIZED, None, &wanted);
    // A link on another site arrives without the cookie. A second request has it.
    if visit.initiator == Initiator::Foreign && visit.path != "/login" {
        let next: String = form_urlencoded::byte_serialize(wanted.as_bytes()).collect();
        return ([(REFRESH, format!("0; url=/login?next={next}"))], form).into_response();
    }
    form
}

/// The response to a user who has valid credentials, but no role.
pub(super) fn refuse_without_role(visit: &Visit, name: &str) -> Response {
    let problem = format!("{name} has no role on any cluster");
    let next = "ask the administrator of this server for a line in its roles file";
    if !visit.takes_tokens() || is_for_programs(visit) {
        return visit.refuse(&HttpError::new(StatusCode::FORBIDDEN, &problem, next));
    }
    let problem = format!("{problem}; {next}");
    login_form(visit, StatusCode::FORBIDDEN, Some(&problem), &wanted_page(visit))
}

fn start_session(visit: &Visit, fields: &Params, next: &str) -> Response {
    let field = |name| fields.get(name).unwrap_or_default();
    let credentials = visit.site.credentials.read();
    let ticket = fields.get("ticket");
    let login = match ticket {
        Some(ticket) => TokenLogin::of_ticket(&credentials.tokens, ticket),
        None => TokenLogin::new(&credentials.tokens, field("token"), field("name")),
    };
    let login = match login {
        Ok(login) => login,
        Err(problem) => {
            // `login_form` takes the lock again.
            drop(credentials);
            return login_form(visit, StatusCode::UNAUTHORIZED, Some(&problem), next);
        }
    };
    let Some(host) = next_host(visit, &login, ticket.is_some()) else {
        return ([(SET_COOKIE, visit.cookie.log_in(&login))], redirect(next)).into_response();
    };
    let port = visit.host.port().map_or_default(|port| format!(":{port}"));
    let separator = if next.contains('?') { '&' } else { '?' };
    let address = format!("http://{host}{port}{next}{separator}ticket={}", login.ticket());
    // The page's policy lets no form end in a redirect to another host.
    ([(REFRESH, format!("0; url={address}"))], onward(&address)).into_response()
}

/// Where a browser's login must go before it gets its cookie. `login.rs` says why.
fn next_host(visit: &Visit, login: &TokenLogin<'_>, has_ticket: bool) -> Option<String> {
    let (url, here) = (&visit.site.url, visit.host.host());
    let own = login.token.private_host();
    // An older browser does not say where a link comes from, but it asks for a page.
    let accepted = single(&visit.headers, ACCEPT.as_str());
    let is_browser = visit.initiator != Initiator::Unknown
        || accepted.is_some_and(|types| types.contains("text/html"));
    if visit.cookie.is_secure
        || !is_browser
        || url.is_behind_proxy(&visit.headers)
        || here == own && (has_ticket || visit.is_post)
    {
        return None;
    }
    if is_private_host(here) {
        return Some(url.shared_host().to_owned());
    }
    is_shared_host(here).then_some(own)
}

fn login_form(visit: &Visit, status: StatusCode, problem: Option<&str>, next: &str) -> Response {
    let tokens = &visit.site.credentials.read().tokens;
    let form = LoginForm {
        problem,
        next,
        has_names: tokens.are_named(),
        is_printed: tokens.shared().is_some(),
    };
    form.page(status)
}

/// Whether the client expects an error message instead of the login form.
fn is_for_programs(visit: &Visit) -> bool {
    let path = visit.path.as_str();
    path.starts_with("/api/") || ["/api", "/events", "/metrics"].contains(&path)
}

/// The page to show after a login.
fn wanted_page(visit: &Visit) -> String {
    if visit.is_post || visit.path == "/logout" {
        "/".to_owned()
    } else if visit.path == "/login" {
        own_page(visit.query.get("next")).to_owned()
    } else {
        own_page(Some(&without_token(&visit.uri))).to_owned()
    }
}

/// The first page, instead of any target that could be another site.
fn own_page(target: Option<&str>) -> &str {
    let is_local = |target: &&str| {
        target.starts_with('/')
            && !target.starts_with("//")
            && target.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\')
    };
    target.filter(is_local).unwrap_or("/")
}

fn without_token(uri: &Uri) -> String {
    let fields = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    let kept = fields.filter(|(name, _)| !["token", "ticket", "name"].contains(&name.as_ref()));
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(kept).finish();
    let separator = if query.is_empty() { "" } else { "?" };
    format!("{}{separator}{query}", uri.path())
}
