//! Takes a request through the guards, in order: host, origin, login, size. Then routes it.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, ALLOW, CONTENT_TYPE, LOCATION, REFRESH, SET_COOKIE, WWW_AUTHENTICATE};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt as _, Either, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use windlass_input::limits::{REQUEST, size_text};
use windlass_runner::unblocked;

use super::events::{self, EventBody};
use super::listener::BoundListener;
use super::login::{SessionCookie, TokenLogin, Visitor};
use super::origin::{Initiator, is_private_host, is_shared_host, single};
use super::site::Site;
use crate::access::Role;
use crate::api::{self, HttpError};
use crate::call::{HttpCall, HttpReply, JSON, Params, TEXT, reply};
use crate::page::login::{LoginForm, onward};
use crate::tracker::Tracker;
use crate::{metrics, page};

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

const OWN_PAGE: &str = "use this server's own page, or send a token in the Authorization header";

type ResponseBody = Either<Full<Bytes>, EventBody>;

pub(super) async fn respond(
    site: &Site,
    listener: &BoundListener,
    local: Option<IpAddr>,
    request: Request<Incoming>,
) -> Response<ResponseBody> {
    let (head, body) = request.into_parts();
    let answer = match Visit::new(site, listener, local, &head) {
        Ok(visit) => visit.answer(body).await,
        Err(error) => Err(error),
    };
    let mut response = answer.unwrap_or_else(|error| {
        whole(if head.uri.path().starts_with("/api/") { error.json() } else { error.text() })
    });
    let status = response.status();
    let headers = response.headers_mut();
    // Status 401 means that the token is missing or not valid.
    if status == StatusCode::UNAUTHORIZED {
        let challenge = HeaderValue::from_static("Bearer realm=\"windlass\"");
        headers.insert(WWW_AUTHENTICATE, challenge);
    } else if status == StatusCode::METHOD_NOT_ALLOWED {
        let allowed = if head.method == Method::POST { "GET" } else { "GET, POST" };
        headers.entry(ALLOW).or_insert(HeaderValue::from_static(allowed));
    }
    for (name, value) in HEADERS {
        headers.entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// A request for one of our hosts.
struct Visit<'a> {
    site: &'a Site,
    listener: &'a BoundListener,
    head: &'a Parts,
    /// Without a body or a user until the guards have passed.
    call: HttpCall,
    host: Authority,
    initiator: Initiator,
    cookie: SessionCookie,
}

impl<'a> Visit<'a> {
    fn new(
        site: &'a Site,
        listener: &'a BoundListener,
        local: Option<IpAddr>,
        head: &'a Parts,
    ) -> Result<Self, HttpError> {
        let host = site.url.allowed_host(head, local).ok_or_else(|| {
            forbidden(
                "this server does not answer to that host name",
                "use the address that `windlass serve` printed, or start it with --url",
            )
        })?;
        let method = match head.method {
            // hyper leaves out the body for HEAD.
            Method::GET | Method::HEAD => Method::GET,
            Method::POST => Method::POST,
            _ => return Err(wrong_method("GET or POST")),
        };
        let segments = head.uri.path().split('/').filter(|segment| !segment.is_empty());
        let call = HttpCall {
            method,
            path: segments.map(decode).collect(),
            query: Params::parse(head.uri.query().unwrap_or_default().as_bytes()),
            body: Bytes::new(),
            caller: Arc::default(),
        };
        let is_secure = listener.is_encrypted || site.url.is_https_for(&host);
        Ok(Self {
            site,
            listener,
            head,
            call,
            initiator: site.url.initiator(&head.headers, &host),
            cookie: SessionCookie::new(&host, is_secure),
            host,
        })
    }

    async fn answer(mut self, mut body: Incoming) -> Result<Response<ResponseBody>, HttpError> {
        let is_post = self.call.method == Method::POST;
        if is_post && self.initiator == Initiator::Foreign {
            return Err(forbidden("this request comes from another site", OWN_PAGE));
        }
        if let Some(reply) = self.without_login(&mut body).await? {
            return Ok(whole(reply));
        }
        let Some(visitor) = self.visitor() else {
            return self.ask_for_login().map(whole);
        };
        self.call.caller = Arc::new(self.site.credentials.borrow().caller(&visitor));
        if !self.call.caller.may_somewhere(Role::Viewer) {
            let problem = format!("{} has no role on any cluster", visitor.name);
            let next = "ask the administrator of this server for a line in its roles file";
            if self.listener.user_header.is_some() || self.is_for_programs() {
                return Err(forbidden(&problem, next));
            }
            let problem = format!("{problem}; {next}");
            let form = self.login_form(StatusCode::FORBIDDEN, Some(&problem), &self.wanted_page());
            return Ok(whole(form));
        }
        if is_post {
            self.check_change(&visitor)?;
            self.call.body = read_body(&mut body).await?;
        }
        let seen = || self.site.tracker.seen_by(self.call.caller.clone());
        let tracker = &seen();
        if !matches!(self.call.segments().as_slice(), ["events" | "metrics"]) {
            tracker.read_ended().await;
        }
        Ok(match self.call.segments().as_slice() {
            ["api", ..] => whole(aside(seen(), self.call.clone(), api::respond).await),
            ["events" | "metrics" | "healthz" | "readyz"] if is_post => {
                return Err(wrong_method("GET"));
            }
            // `GET /events` is a stream of server-sent events. `change` has a `run` and its `seq`,
            // and `reload` means that you must read everything again.
            ["events"] => events::respond(self.site, seen())?.map(Either::Right),
            // `GET /metrics` has the metrics, in Prometheus' text format.
            ["metrics"] => {
                let text = metrics::render(tracker, &self.site.metrics);
                whole(reply(StatusCode::OK, metrics::CONTENT_TYPE, text))
            }
            ["name"] if is_post => whole(self.rename()?),
            ["login"] => whole(redirect(self.call.query.get("next"), None)),
            _ => whole(aside(seen(), self.call.clone(), page::respond).await),
        })
    }

    /// Answers the routes that are open to everyone.
    async fn without_login(&self, body: &mut Incoming) -> Result<Option<HttpReply>, HttpError> {
        let takes_tokens = self.listener.user_header.is_none();
        let query = &self.call.query;
        let answer = match (&self.call.method, self.call.segments().as_slice()) {
            // `GET /readyz` says whether the server can work, and needs no token.
            (&Method::GET, ["readyz"]) if !self.site.tracker.is_worker_responsive() => {
                reply(StatusCode::SERVICE_UNAVAILABLE, TEXT, "not ready\n")
            }
            // `GET /healthz` says whether the server lives, and needs no token.
            (&Method::GET, ["healthz" | "readyz"]) => reply(StatusCode::OK, TEXT, "ok\n"),
            (&Method::GET, ["assets", _]) => {
                let asset = page::respond(&self.site.tracker, &self.call).await;
                // An error page may show more than a stranger should see.
                if asset.status() == StatusCode::OK {
                    asset
                } else {
                    reply(StatusCode::NOT_FOUND, TEXT, "not found\n")
                }
            }
            (&Method::GET, _)
                if takes_tokens && query.get("token").or(query.get("ticket")).is_some() =>
            {
                self.log_in(query, &self.wanted_page())
            }
            (&Method::POST, ["login"]) if takes_tokens => {
                let form = Params::parse(&read_body(body).await?);
                self.log_in(&form, own_page(form.get("next")))
            }
            (&Method::POST, ["logout"]) => redirect(None, Some(self.cookie.log_out())),
            _ => return Ok(None),
        };
        Ok(Some(answer))
    }

    fn visitor(&self) -> Option<Visitor> {
        let headers = &self.head.headers;
        let tokens = &self.site.credentials.borrow().tokens;
        match &self.listener.user_header {
            Some(header) => {
                Visitor::of_proxy(headers, header, self.listener.groups_header.as_ref())
            }
            None => Visitor::of_bearer(headers, tokens)
                .or_else(|| Some(self.cookie.login(headers, tokens)?.visitor())),
        }
    }

    fn check_change(&self, visitor: &Visitor) -> Result<(), HttpError> {
        // A script behind the proxy has no token, but no foreign page can send JSON unasked.
        let media = single(&self.head.headers, CONTENT_TYPE.as_str());
        let is_script = self.listener.user_header.is_some()
            && media.is_some_and(|media| media.split(';').next() == Some(JSON));
        if visitor.is_ambient && self.initiator == Initiator::Unknown && !is_script {
            return Err(forbidden("this request does not say which site it comes from", OWN_PAGE));
        }
        if !visitor.may_steer {
            return Err(forbidden("this login is read-only", "use a token that may change runs"));
        }
        Ok(())
    }

    fn log_in(&self, fields: &Params, next: &str) -> HttpReply {
        let field = |name| fields.get(name).unwrap_or_default();
        let tokens = &self.site.credentials.borrow().tokens;
        let ticket = fields.get("ticket");
        let login = match ticket {
            Some(ticket) => TokenLogin::of_ticket(tokens, ticket),
            None => TokenLogin::new(tokens, field("token"), field("name")),
        };
        let login = match login {
            Ok(login) => login,
            Err(problem) => return self.login_form(StatusCode::UNAUTHORIZED, Some(&problem), next),
        };
        let Some(host) = self.next_host(&login, ticket.is_some()) else {
            return redirect(Some(next), Some(self.cookie.log_in(&login)));
        };
        let port = self.host.port().map_or_default(|port| format!(":{port}"));
        let separator = if next.contains('?') { '&' } else { '?' };
        let address = format!("http://{host}{port}{next}{separator}ticket={}", login.ticket());
        // The page's policy lets no form end in a redirect to another host.
        let mut page = onward(&address);
        let refresh = HeaderValue::try_from(format!("0; url={address}"));
        page.headers_mut().insert(REFRESH, refresh.expect("it is visible ASCII"));
        page
    }

    /// Where a browser's login must go before it gets its cookie. `login.rs` says why.
    fn next_host(&self, login: &TokenLogin<'_>, has_ticket: bool) -> Option<String> {
        let (url, here) = (&self.site.url, self.host.host());
        let own = login.token.private_host();
        // An older browser does not say where a link comes from, but it asks for a page.
        let accepted = single(&self.head.headers, ACCEPT.as_str());
        let is_browser = self.initiator != Initiator::Unknown
            || accepted.is_some_and(|types| types.contains("text/html"));
        if self.cookie.is_secure
            || !is_browser
            || url.is_behind_proxy(&self.head.headers)
            || here == own && (has_ticket || self.call.method == Method::POST)
        {
            return None;
        }
        if is_private_host(here) {
            return Some(url.shared_host().to_owned());
        }
        is_shared_host(here).then_some(own)
    }

    /// Gives the login of a shared token another name.
    fn rename(&self) -> Result<HttpReply, HttpError> {
        let form = Params::parse(&self.call.body);
        let tokens = &self.site.credentials.borrow().tokens;
        let login = self.cookie.login(&self.head.headers, tokens);
        let login = login.ok_or_else(|| "only a browser's login has a name".to_owned());
        let login = login
            .and_then(|login| login.named(form.get("name").unwrap_or_default()))
            .map_err(|why| HttpError::new(StatusCode::BAD_REQUEST, &why, "give another name"))?;
        Ok(redirect(None, Some(self.cookie.log_in(&login))))
    }

    fn login_form(&self, status: StatusCode, problem: Option<&str>, next: &str) -> HttpReply {
        let tokens = &self.site.credentials.borrow().tokens;
        let form = LoginForm {
            problem,
            next,
            has_names: tokens.are_named(),
            is_printed: tokens.shared().is_some(),
        };
        form.page(status)
    }

    fn is_for_programs(&self) -> bool {
        matches!(self.call.segments().as_slice(), ["api", ..] | ["events" | "metrics"])
    }

    fn ask_for_login(&self) -> Result<HttpReply, HttpError> {
        let unauthorized =
            |message, next| Err(HttpError::new(StatusCode::UNAUTHORIZED, message, next));
        if self.listener.user_header.is_some() {
            return unauthorized(
                "the proxy did not name exactly one user",
                "make it set the header that --proxy-header names",
            );
        }
        if self.is_for_programs() {
            return unauthorized(
                "the token is missing or not valid",
                "send it in the Authorization header, with the scheme Bearer",
            );
        }
        let wanted = self.wanted_page();
        let mut form = self.login_form(StatusCode::UNAUTHORIZED, None, &wanted);
        // A link on another site arrives without the cookie. A second request has it.
        if self.initiator == Initiator::Foreign && self.call.segments() != ["login"] {
            let next: String = form_urlencoded::byte_serialize(wanted.as_bytes()).collect();
            let refresh = HeaderValue::try_from(format!("0; url=/login?next={next}"));
            form.headers_mut().insert(REFRESH, refresh.expect("it is percent-encoded"));
        }
        Ok(form)
    }

    /// The page to show after a login.
    fn wanted_page(&self) -> String {
        match (&self.call.method, self.call.segments().as_slice()) {
            (&Method::POST, _) | (_, ["logout"]) => "/".to_owned(),
            (_, ["login"]) => own_page(self.call.query.get("next")).to_owned(),
            _ => own_page(Some(&without_token(&self.head.uri))).to_owned(),
        }
    }
}

/// A route may read a history from etcd, and so must not run on the thread that answers the others.
async fn aside(
    tracker: Tracker,
    call: HttpCall,
    route: impl AsyncFnOnce(&Tracker, &HttpCall) -> HttpReply + Send + 'static,
) -> HttpReply {
    if !tracker.runner().is_shared() {
        return route(&tracker, &call).await;
    }
    let runtime = tokio::runtime::Handle::current();
    unblocked(move || runtime.block_on(route(&tracker, &call))).await
}

fn forbidden(message: &str, next: &str) -> HttpError {
    HttpError::new(StatusCode::FORBIDDEN, message, next)
}

fn wrong_method(allowed: &str) -> HttpError {
    let next = format!("use {allowed}");
    HttpError::new(StatusCode::METHOD_NOT_ALLOWED, "this method is not allowed", &next)
}

fn whole(reply: HttpReply) -> Response<ResponseBody> {
    reply.map(|body| Either::Left(Full::new(body)))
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

fn redirect(target: Option<&str>, cookie: Option<HeaderValue>) -> HttpReply {
    let target = HeaderValue::try_from(own_page(target));
    let mut reply = reply(StatusCode::SEE_OTHER, TEXT, "");
    let headers = reply.headers_mut();
    headers.insert(LOCATION, target.expect("it is visible ASCII"));
    headers.extend(cookie.map(|cookie| (SET_COOKIE, cookie)));
    reply
}

fn without_token(uri: &Uri) -> String {
    let fields = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    let kept = fields.filter(|(name, _)| !["token", "ticket", "name"].contains(&name.as_ref()));
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(kept).finish();
    let separator = if query.is_empty() { "" } else { "?" };
    format!("{}{separator}{query}", uri.path())
}

/// Percent-decodes a path segment, in which the separators of a form are ordinary characters.
fn decode(segment: &str) -> String {
    let field = format!("={}", segment.replace('+', "%2B").replace('&', "%26"));
    form_urlencoded::parse(field.as_bytes()).map(|(_, value)| value).collect()
}

async fn read_body(body: &mut Incoming) -> Result<Bytes, HttpError> {
    let collected = tokio::time::timeout(BODY_LIMIT, Limited::new(body, LARGEST_BODY).collect());
    let (status, fault) = match collected.await {
        Ok(Ok(body)) => return Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => (
            // Status 413 means that the body is too large.
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("has more than {}", size_text(REQUEST.bytes)),
        ),
        Ok(Err(error)) => (StatusCode::BAD_REQUEST, format!("can't be read: {error}")),
        Err(_) => (
            // Status 408 means that the body is too slow.
            StatusCode::REQUEST_TIMEOUT,
            format!("took more than {BODY_LIMIT:?}"),
        ),
    };
    Err(HttpError::new(status, &format!("the request's body {fault}"), "send a shorter one"))
}
